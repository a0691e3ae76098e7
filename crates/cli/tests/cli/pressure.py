"""Hands out unique ids. A request holds a lease on the counter while it reads an index file.

    pressure.py IP PORT FOLDER trusting|fenced

The lease is far longer than that takes, as long as the file is cached and a processor is free.
A `trusting` server counts on that. A `fenced` one checks that it still has the lease.
"""

import http.server
import os
import sys
import tempfile
import threading
import time

IP, PORT, FOLDER, MODE = sys.argv[1:]
LEASE_SECONDS = 0.04
BLOCK_BYTES = 64 << 10
BLOCKS = 1024
AUDIT_BYTES = 512 << 10


class Counter:
    def __init__(self):
        self.changed = threading.Condition()
        # The ids of a later start are higher.
        self.value = time.time_ns() // 1000
        self.token = 0
        self.expires = 0.0

    def acquire(self):
        with self.changed:
            while (left := self.expires - time.monotonic()) > 0:
                self.changed.wait(left)
            self.token += 1
            self.expires = time.monotonic() + LEASE_SECONDS
            return self.token, self.value

    def commit(self, token, value):
        with self.changed:
            if MODE == "fenced" and token != self.token:
                return False
            self.value = value
            self.expires = 0.0
            self.changed.notify()
            return True


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        # The server keeps needing more memory, so a tight limit kills it.
        audit_trail.append(b"x" * AUDIT_BYTES)
        token, value = counter.acquire()
        for block in reversed(range(BLOCKS)):
            os.pread(index.fileno(), BLOCK_BYTES, block * BLOCK_BYTES)
        is_committed = counter.commit(token, value + 1)
        self.send_response(200 if is_committed else 409)
        self.end_headers()
        self.wfile.write(str(value).encode())

    def log_message(self, *_):
        pass


counter = Counter()
audit_trail = []
with tempfile.TemporaryFile(dir=FOLDER, buffering=0) as index:
    for _ in range(BLOCKS):
        index.write(b"x" * BLOCK_BYTES)
    os.fsync(index)
    os.posix_fadvise(index.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
    http.server.ThreadingHTTPServer((IP, int(PORT)), Handler).serve_forever()
