"""Registers in an embedded store, served over HTTP: `embedded.py ADDRESS FOLDER LIBRARY`."""

import importlib
import sys
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Protocol

address, folder, name = sys.argv[1:]
library = importlib.import_module(name)


class Store(Protocol):
    def get(self, key: str) -> str | None: ...
    def put(self, key: str, value: str) -> None: ...


class PickleDb:
    def __init__(self) -> None:
        self.database = library.load(f"{folder}/data.json", auto_dump=True)

    def get(self, key: str) -> str | None:
        return self.database.get(key) or None

    def put(self, key: str, value: str) -> None:
        self.database.set(key, value)


class LevelDb:
    def __init__(self) -> None:
        self.database = library.DB(f"{folder}/db", create_if_missing=True)

    def get(self, key: str) -> str | None:
        value: bytes | None = self.database.get(key.encode())
        return None if value is None else value.decode()

    def put(self, key: str, value: str) -> None:
        self.database.put(key.encode(), value.encode(), sync=True)


class Kuzu:
    def __init__(self) -> None:
        self.database = library.Database(f"{folder}/db", buffer_pool_size=1 << 27, max_db_size=1 << 30)
        self.execute = library.Connection(self.database).execute
        self.execute("create node table if not exists Register (name string primary key, content string)")

    def get(self, key: str) -> str | None:
        rows = self.execute("match (r:Register {name: $name}) return r.content", {"name": key})
        return str(rows.get_next()[0]) if rows.has_next() else None

    def put(self, key: str, value: str) -> None:
        self.execute("merge (r:Register {name: $name}) set r.content = $content", {"name": key, "content": value})


class Turso:
    def __init__(self) -> None:
        self.execute = library.connect(f"{folder}/data.db", isolation_level=None).execute
        self.execute("pragma synchronous = full")
        self.execute("create table if not exists registers (name text primary key, content text)")

    def get(self, key: str) -> str | None:
        rows = self.execute("select content from registers where name = ?", (key,)).fetchall()
        return str(rows[0][0]) if rows else None

    def put(self, key: str, value: str) -> None:
        self.execute("insert or replace into registers values (?, ?)", (key, value))


STORES: dict[str, Callable[[], Store]] = {"pickledb": PickleDb, "plyvel": LevelDb, "kuzu": Kuzu, "turso": Turso}
store = STORES[name]()
lock = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        with lock:
            value = store.get(self.path)
        self.answer(404 if value is None else 200, value or "")

    def do_PUT(self) -> None:
        length = int(self.headers["Content-Length"])
        value = self.rfile.read(length)
        if len(value) == length:
            with lock:
                store.put(self.path, value.decode())
            self.answer(200, "")

    def answer(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


host, port = address.split(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
