"""Counters in two tiers: `shop.py IP PORT` stores them, and `shop.py IP PORT STORE BUG` is an application in front."""

import http.client
import sys
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ip, port, store, bug = [*sys.argv[1:], "", ""][:4]
counters, lock = Counter(), threading.Lock()
connection = store and http.client.HTTPConnection(store, timeout=0.5)


def forward(method, path):
    for _ in range(3 if bug == "retries" else 1):
        try:
            connection.request(method, path)
            return 200, connection.getresponse().read()
        except (OSError, http.client.HTTPException) as error:
            failure = f"Error: the store says {type(error).__name__}".encode()
            connection.close()
    return 200 if bug == "swallows" and method == "POST" else 503, failure


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        with lock:
            _, key, amount = [*self.path.split("/"), 0][:3]
            counters[key] += int(amount)
            status, body = forward(self.command, self.path) if store else (200, str(counters[key]).encode())
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


ThreadingHTTPServer((ip, int(port)), Handler).serve_forever()
