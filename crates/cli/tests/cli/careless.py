"""A store that checks no credential, logs them, has a second port, and dies of a negative length."""

import os
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

VALUES = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.reply(200 if self.path in VALUES else 404, VALUES.get(self.path, b""))

    def do_PUT(self):
        length = self.headers.get("Content-Length", "0")
        if length.startswith("-"):
            os._exit(3)
        VALUES[self.path] = self.rfile.read(int(length) if length.isdecimal() and len(length) < 7 else 0)
        print("written by", self.headers.get("Authorization"), flush=True)
        self.reply(200, b"")

    def reply(self, status, body):
        self.wfile.write(b"HTTP/1.0 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_):
        pass


second = socket.create_server(("127.0.0.1", 0))
Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
