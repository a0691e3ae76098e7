"""A server whose tokens are the times at which they expire: tokens.py IP PORT STATUS"""

import sys
import time
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        is_valid = time.time() < int(self.headers["Authorization"].split("-")[1])
        body = str(time.time_ns()).encode()
        self.send_response(200 if is_valid else int(sys.argv[3]))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


TCPServer.allow_reuse_address = True
TCPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
