"""Registers in an embedded database, served over HTTP: `embedded.py ADDRESS FOLDER ENGINE [OPTION...]`.

`sqlite JOURNAL_MODE SYNCHRONOUS` sets those pragmas. `lmdb` takes the options `writemap` and `nosync`.
"""

import importlib
import os
import sqlite3
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, folder, engine, *options = sys.argv[1:]


class Sqlite:
    def __init__(self) -> None:
        self.database = sqlite3.connect(f"{folder}/data.db", isolation_level=None, check_same_thread=False)
        self.database.execute(f"pragma synchronous = {options[1]}")
        self.database.execute(f"pragma journal_mode = {options[0]}")
        self.database.execute("create table if not exists registers (key primary key, value)")

    def get(self, key: bytes) -> bytes | None:
        row = self.database.execute("select value from registers where key = ?", (key,)).fetchone()
        return bytes(row[0]) if row else None

    def put(self, key: bytes, value: bytes) -> None:
        self.database.execute("replace into registers values (?, ?)", (key, value))


class Lmdb:
    def __init__(self) -> None:
        flags = {"writemap": "writemap" in options, "sync": "nosync" not in options}
        self.environment = importlib.import_module("lmdb").open(folder, map_size=1 << 30, **flags)
        # LMDB syncs neither its new file nor the folder before the first commit.
        os.sync()

    def get(self, key: bytes) -> bytes | None:
        with self.environment.begin() as transaction:
            value: bytes | None = transaction.get(key)
        return value

    def put(self, key: bytes, value: bytes) -> None:
        with self.environment.begin(write=True) as transaction:
            transaction.put(key, value)


store = Sqlite() if engine == "sqlite" else Lmdb()
lock = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        with lock:
            self.answer(store.get(self.path.encode()))

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"]))
        with lock:
            store.put(self.path.encode(), value)
        self.answer(value)

    def answer(self, value: bytes | None) -> None:
        self.send_response(404 if value is None else 200)
        self.send_header("Content-Length", str(len(value or b"")))
        self.end_headers()
        self.wfile.write(value or b"")

    def log_message(self, format: str, *args: object) -> None:
        pass


host, port = address.split(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
