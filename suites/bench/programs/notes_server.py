"""Usage: notes_server.py IP PORT. A correct API that keeps objects in memory, in collections of any name."""

import itertools
import json
import sys
import threading
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

COLLECTIONS: dict[str, dict[str, dict[str, Any]]] = defaultdict(dict)
IDS = itertools.count(1)
LOCK = threading.Lock()


def respond(method: str, path: str, fields: dict[str, Any]) -> tuple[int, object]:
    name, _, key = path.strip("/").partition("/")
    collection = COLLECTIONS[name]
    if not key and method == "POST":
        key = str(next(IDS))
        collection[key] = {**fields, "id": int(key)}
        return 201, collection[key]
    if not key:
        return 200, list(collection.values())
    if key not in collection:
        return 404, {"error": "not found"}
    if method == "DELETE":
        return 200, collection.pop(key)
    if method == "PATCH":
        collection[key].update(fields, id=int(key))
    return 200, collection[key]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self) -> None:
        fields = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        with LOCK:
            status, value = respond(self.command, self.path.partition("?")[0], fields)
            body = json.dumps(value)
        head = f"HTTP/1.1 {status} -\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        self.wfile.write(f"{head}\r\n\r\n{body}".encode())

    do_GET = do_POST = do_PATCH = do_DELETE = answer


ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
