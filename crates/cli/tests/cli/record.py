"""`record.py IP PORT` logs what is posted, and returns it compressed. `record.py ADDRESS` is its client."""

import gzip
import os
import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Echo(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        print(body, flush=True)
        packed = gzip.compress(body)
        self.send_response(200)
        self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Length", str(len(packed)))
        self.end_headers()
        self.wfile.write(packed)


if len(sys.argv) == 3:
    ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Echo).serve_forever()

by_argument = HTTPConnection(sys.argv[1])
by_variables = HTTPConnection(os.environ["ASSIZE_N1_HOST"], int(os.environ["ASSIZE_N1_PORT"]))
for connection, body in [(by_argument, b"password=hunter2"), (by_variables, b"\xff\x00"), (by_argument, b"")]:
    connection.request("POST", "/login", body, {"Host": "shop.test"})
    assert gzip.decompress(connection.getresponse().read()) == body
