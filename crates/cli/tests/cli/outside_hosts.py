"""An application that writes to an outside store, and a name server for that store."""

import http.server
import os
import socket
import sys


def write(host, text):
    with socket.create_connection((host, int(os.environ["STORE_PORT"])), 3) as store:
        store.sendall(text.encode())


class Application(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        """`GET /HOST` writes the name of that host to it."""
        host = self.path[1:]
        try:
            if host:
                write(host, host)
        except OSError as error:
            print(host, error, flush=True)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


def serve_names(address):
    """Gives every name this IPv4 address."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("0.0.0.0", 53))
    while True:
        query, sender = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        is_ipv4 = question[-4:-2] == b"\0\1"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(address) if is_ipv4 else b""
        server.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([is_ipv4]) + bytes(4) + question + record, sender)


if sys.argv[1] == "names":
    serve_names(sys.argv[2])
if os.environ.get("NEEDED"):
    write(os.environ["NEEDED"], "start")
if os.environ.get("WANTED"):
    try:
        write(os.environ["WANTED"], "start")
    except OSError as error:
        print(error, flush=True)
http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Application).serve_forever()
