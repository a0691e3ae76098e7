"""Environments and carts. `store` keeps them in a file, and `app` is in front of it.

The arguments of `app` after the store's address are:
  memory=NAME  it keeps the collection NAME to itself, and in memory
  fixed        an update holds a lock, and sealing takes one write
"""

import json
import os
import sys
import threading
import uuid
from contextlib import nullcontext
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ROLE, IP, PORT, PLACE, *OPTIONS = sys.argv[1:]
FILE = f"{PLACE}/data.json"
DATA = json.load(open(FILE)) if ROLE == "store" and os.path.exists(FILE) else {}
LOCK = threading.Lock()
PROCESS = uuid.uuid4().hex


def store(method, path, body):
    with LOCK:
        if method == "GET":
            return 200, DATA.get(path)
        DATA[path] = body
        with open(f"{FILE}.new", "w") as file:
            json.dump(DATA, file)
        os.replace(f"{FILE}.new", FILE)
        return 200, body


def call(path, body=None):
    if f"memory={path.split('/')[1]}" in OPTIONS:
        return DATA.update({path: body}) or body if body else DATA.get(path)
    connection = HTTPConnection(PLACE, timeout=2)
    connection.request("PUT" if body else "GET", path, json.dumps(body) if body else None)
    return json.load(connection.getresponse())


def seal(path, item):
    if item.get("sealed"):
        return 409, {}
    if "fixed" not in OPTIONS:
        call(path, item | {"sealed": True})
    return 200, call(path, item | {"sealed": True, "seals": 1})


def app(method, path, body):
    if path.count("/") == 1:
        return 201, call(f"{path}/{body['name']}", body)
    path = path.removesuffix("/seal")
    with LOCK if "fixed" in OPTIONS else nullcontext():
        item = call(path)
        if not item:
            return 404, {}
        if method == "GET":
            return 200, item | {"served_by": PROCESS}
        return seal(path, item) if method == "POST" else (200, call(path, item | body))


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            status, answer = (app if ROLE == "app" else store)(self.command, self.path, body)
        except (OSError, KeyError):
            status, answer = 500, {}
        text = json.dumps(answer)
        self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

    do_GET = do_POST = do_PATCH = do_PUT = serve


ThreadingHTTPServer((IP, int(PORT)), Handler).serve_forever()
