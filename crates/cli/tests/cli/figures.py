"""A server for the tests of figures: `figures.py IP PORT MODE [DATABASE_IP DATABASE_PORT]`."""

import itertools
import socket
import socketserver
import sys
import time

mode = sys.argv[3]
count = itertools.count(1)
fetched = 0.0


def status():
    global fetched
    if mode in ("computes", "forks"):
        began = time.thread_time()
        while time.thread_time() - began < 0.02:
            pass
    elif mode == "sleeps":
        time.sleep(0.5)
    elif mode == "fails" and next(count) % 4 == 0:
        return 500
    elif mode == "caches":
        try:
            socket.create_connection((sys.argv[4], int(sys.argv[5])), 0.1).close()
            fetched = time.monotonic()
        except OSError:
            return 503 if time.monotonic() - fetched > 3 else 200
    return 200


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        if not self.rfile.readline():
            return
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status())


class Server(socketserver.ForkingTCPServer if mode == "forks" else socketserver.ThreadingTCPServer):
    allow_reuse_address = True

    def handle_error(self, *_):
        pass


Server((sys.argv[1], int(sys.argv[2])), Connection).serve_forever()
