"""Registers with a log and a snapshot, served over HTTP: `store.py ADDRESS FOLDER`.

With `ORDER=wrong`, a compaction removes the log before the snapshot is in place. That loses writes
only if the process dies between two system calls.
"""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import ThreadingMixIn
from threading import Lock

address, folder = sys.argv[1], Path(sys.argv[2])
log, snapshot, draft = folder / "log", folder / "snapshot", folder / "snapshot.new"
LOG_LIMIT = int(os.environ.get("LOG_LIMIT", "5"))


def write_durably(path: Path, mode: str, text: str) -> None:
    with open(path, mode) as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


class Store:
    def __init__(self) -> None:
        self.values: dict[str, str] = json.loads(snapshot.read_text()) if snapshot.exists() else {}
        lines = log.read_text().splitlines() if log.exists() else []
        self.values.update(json.loads(line) for line in lines)
        self.logged = len(lines)

    def put(self, key: str, value: str) -> None:
        write_durably(log, "a", json.dumps([key, value]) + "\n")
        self.values[key] = value
        self.logged += 1
        if self.logged >= LOG_LIMIT:
            self.compact()

    def compact(self) -> None:
        write_durably(draft, "w", json.dumps(self.values))
        if os.environ.get("ORDER") == "wrong":
            log.unlink()
        draft.replace(snapshot)
        log.unlink(missing_ok=True)
        print(f"compacted {self.logged} entries", flush=True)
        self.logged = 0


store, lock = Store(), Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        with lock:
            self.answer(store.values.get(self.path))

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with lock:
            store.put(self.path, value)
        self.answer(value)

    def answer(self, value: str | None) -> None:
        self.send_response(404 if value is None else 200)
        self.send_header("Content-Length", str(len(value or "")))
        self.end_headers()
        self.wfile.write((value or "").encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


class Server(ThreadingMixIn, HTTPServer):
    request_queue_size = 128


host, port = address.split(":")
Server((host, int(port)), Handler).serve_forever()
