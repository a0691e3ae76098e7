"""The program of every system: `server.py IP PORT FOLDER`.

The variable BUG names the one switch that breaks it, and is empty for the correct twin. LOAD_SECONDS is the length of
the load, and REPLY the form of an error.
"""

import _thread
import itertools
import json
import os
import socket
import sys
import time
from collections.abc import Callable
from typing import Any

BUG = os.environ.get("BUG", "")
LOAD_SECONDS = float(os.environ.get("LOAD_SECONDS", "6"))
REPLY = os.environ.get("REPLY", "json")
IP, PORT, FOLDER = sys.argv[1:4]

# Without a status, the connection is closed.
Response = tuple[int | None, Any]
OK: Response = (200, {"state": "done"})

lock = _thread.allocate_lock()
request_numbers = itertools.count(1)
request_times: list[float] = []
is_restart = os.path.exists(f"{FOLDER}/started")


def error() -> Response:
    return {"json": (500, {"error": "failed"}), "html": (503, "<h1>Sorry</h1>"), "none": (None, "")}[REPLY]


def work() -> Response:
    """The one step of a visit that can be broken."""
    number = next(request_numbers)
    request_times.append(time.monotonic())
    elapsed = request_times[-1] - request_times[0]
    fails = {
        "errors": number % 3 == 0,
        "half-broken-after-restart": is_restart and number % 2 == 0,
        "rare-errors-after-restart": is_restart and number % 5 == 0,
        "dead-after-restart": is_restart,
    }
    stall = 0.7 * LOAD_SECONDS - elapsed if elapsed > 0.1 * LOAD_SECONDS else 0
    delays = {
        "overloaded": 0.8,
        "stall": stall,
        "stall-of-all-users": stall,
        "late-slowdown": 1.5 if elapsed > LOAD_SECONDS - 3 else 0,
    }
    responses: dict[str, Response] = {
        "graphql-errors": (200, {"data": None, "errors": [{"message": "no database"}]}),
        "redirect": (302, {}),
        "wrong-answer": (200, {"state": "lost"}),
    }
    if BUG == "crash" and number > 10:
        os._exit(1)
    if BUG == "bad-log-line":
        print("FATAL: the index is corrupt", flush=True)
    time.sleep(max(0, delays.get(BUG, 0)))
    return error() if fails.get(BUG) else responses.get(BUG, OK)


def job(started: str) -> Response:
    is_done = time.monotonic() - float(started) > (1.5 if BUG == "slow-job" else 0)
    return 200, {"state": "done" if is_done else "running"}


class Store:
    """Registers and counters, which a log keeps over a restart."""

    def __init__(self) -> None:
        self.log = open(f"{FOLDER}/log", "a+")
        self.log.seek(0)
        self.values: dict[str, int] = dict(json.loads(line) for line in self.log if line.endswith("]\n"))
        self.first_values = dict(self.values)

    def get(self, key: str) -> Response:
        with lock:
            values = self.first_values if BUG == "stale-reads" else self.values
            return (200, values[key]) if key in values else (404, {})

    def put(self, key: str, value: int) -> Response:
        with lock:
            self.write(key, value)
        return OK

    def add(self, key: str, amount: int) -> Response:
        seen = self.values.get(key, 0)
        time.sleep(0.05)
        with lock:
            self.write(key, amount + (seen if BUG == "lost-update" else self.values.get(key, 0)))
        return OK

    def write(self, key: str, value: int) -> None:
        self.values[key] = value
        self.first_values.setdefault(key, value)
        if BUG != "lost-writes":
            print(json.dumps([key, value]), file=self.log, flush=True)
            os.fsync(self.log)


def connect() -> Any:
    import sqlite3

    database = sqlite3.connect(f"{FOLDER}/shop.db", 20, isolation_level=None)
    database.execute("PRAGMA synchronous = off")
    return database


def create_shop() -> None:
    connect().executescript("""
        CREATE TABLE IF NOT EXISTS products (id INTEGER PRIMARY KEY, stock INT);
        CREATE TABLE IF NOT EXISTS payments (id INTEGER PRIMARY KEY, state TEXT);
        INSERT OR IGNORE INTO products VALUES (1, 50);""")


def buy() -> Response:
    database = connect()
    if database.execute("SELECT stock FROM products").fetchall()[0][0] < 1:
        return 409, {}
    condition = "" if BUG == "oversell" else "WHERE stock > 0"
    return OK if database.execute(f"UPDATE products SET stock = stock - 1 {condition}").rowcount else (409, {})


def pay() -> Response:
    """Repeats a call that has had no reply. Only the key keeps the provider from charging twice."""
    import http.client

    database = connect()
    payment = database.execute("INSERT INTO payments (state) VALUES ('open')").lastrowid
    key = {} if BUG == "double-charge" else {"Idempotency-Key": f"payment-{payment}"}
    for _ in range(3):
        try:
            provider = http.client.HTTPConnection("provider.test", timeout=2)
            provider.request("POST", "/charges", '{"amount": 41}', {"Content-Type": "application/json", **key})
            if provider.getresponse().status == 200:
                database.execute("UPDATE payments SET state = 'paid' WHERE id = ?", [payment])
                return OK
        except OSError:
            pass
    return error()


notes: dict[str, dict[str, Any]] = {}


def note(method: str, id: str, fields: dict[str, Any]) -> Response:
    """An API of notes. With the bug it refuses every update, so a search can say nothing about those."""
    with lock:
        if method == "POST":
            id = str(next(request_numbers))
            notes[id] = {"title": "", "hidden": False, **fields, "id": int(id)}
            return 201, dict(notes[id])
        if not id:
            return 200, [dict(it) for it in notes.values()]
        if id not in notes:
            return 404, {}
        if method == "PATCH" and BUG == "refused-write":
            return 400, {"message": "bad request"}
        notes[id].update(fields)
        return 200, notes.pop(id) if method == "DELETE" else dict(notes[id])


def respond(store: Store, method: str, path: str, body: Any) -> Response:
    _, resource, name = (path + "/").split("/")[:3]
    if BUG == "login-wall" and resource not in ("", "login"):
        return 303, {}
    routes: dict[str, Callable[[], Response]] = {
        "work": work,
        "jobs": lambda: job(name) if name else (200, {"job": str(time.monotonic())}),
        "registers": lambda: store.get(name) if method == "GET" else store.put(name, body),
        "counters": lambda: (200, store.values.get(name, 0)) if method == "GET" else store.add(name, body),
        "buy": buy,
        "pay": pay,
        "notes": lambda: note(method, name, body or {}),
        "first-start": lambda: error() if is_restart and BUG == "failed-hook" else OK,
        "backup": lambda: error() if BUG == "failed-action" else OK,
    }
    return routes.get(resource, lambda: OK)()


def serve_connection(store: Store, connection: socket.socket) -> None:
    with connection, connection.makefile("rb") as stream:
        while request := stream.readline().decode().split():
            length = 0
            while header := stream.readline().strip().lower():
                length = int(header[15:]) if header.startswith(b"content-length:") else length
            status, value = respond(store, request[0], request[1], json.loads(stream.read(length) or "null"))
            if status is None:
                return
            body = value if isinstance(value, str) else json.dumps(value)
            lines = [f"HTTP/1.1 {status} -", f"Content-Length: {len(body)}"]
            lines.append("Content-Type: " + ("text/html" if isinstance(value, str) else "application/json"))
            lines += {302: ["Location: https://login.test/"], 303: ["Location: /login"]}.get(status, [])
            connection.sendall("\r\n".join([*lines, "", body]).encode())


def main() -> None:
    # Clients that have given up are no news.
    sys.unraisablehook = lambda _: None
    open(f"{FOLDER}/started", "w").close()
    if os.environ.get("HAS_DATABASE"):
        create_shop()
    store = Store()
    listener = socket.create_server((IP, int(PORT)), backlog=512)
    print(listener.getsockname()[1], flush=True)
    if os.environ.get("IS_WORKER") and BUG == "dead-worker":
        _thread.start_new_thread(end_soon, ())
    while True:
        _thread.start_new_thread(serve_connection, (store, listener.accept()[0]))


def end_soon() -> None:
    time.sleep(2)
    os._exit(1)


main()
