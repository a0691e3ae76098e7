"""Sells seats, and mails each ticket a little later. Usage: server.py HOST:PORT FOLDER [MISTAKE]

The mistakes are `sells-twice` and `forgets-mail`.
"""

import json
import sqlite3
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

ADDRESS, FOLDER, *MISTAKES = sys.argv[1:]
MAIL_SECONDS = 2.0

database = sqlite3.connect(f"{FOLDER}/seats.db", isolation_level=None, check_same_thread=False)
lock = threading.RLock()


def sql(statement: str, *values: object) -> list[Any]:
    with lock:
        return database.execute(statement, values).fetchall()


def reserve(show: str, seat: int) -> tuple[int, object]:
    if sql("select 1 from tickets where show = ? and seat = ?", show, seat):
        return 409, "the seat is taken"
    ticket = f"T{uuid.uuid4().hex[:8]}"
    sql("insert into tickets values (?, ?, ?, false)", ticket, show, seat)
    mail_later(ticket)
    return 201, {"ticket": ticket}


def mail_later(ticket: str) -> None:
    threading.Timer(MAIL_SECONDS, sql, ["update tickets set mailed = true where ticket = ?", ticket]).start()


def route(method: str, path: list[str], body: Any) -> tuple[int, object]:
    match method, path:
        case "POST", ["shows", show, "tickets"] if "sells-twice" in MISTAKES:
            return reserve(show, body["seat"])
        case "POST", ["shows", show, "tickets"]:
            with lock:
                return reserve(show, body["seat"])
        case "GET", ["shows", show, "tickets"]:
            return 200, dict(sql("select ticket, seat from tickets where show = ?", show))
        case "GET", ["shows", show, "mails"]:
            return 200, [ticket for (ticket,) in sql("select ticket from tickets where show = ? and mailed", show)]
        case "DELETE", ["shows", _, "tickets", ticket]:
            if sql("delete from tickets where ticket = ? returning 1", ticket):
                return 200, "cancelled"
    return 404, "not found"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def answer(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        status, result = route(self.command, self.path.strip("/").split("/"), body)
        text = json.dumps(result).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_DELETE = answer


sql("pragma journal_mode = wal")
sql("create table if not exists tickets (ticket, show, seat, mailed)")
if "forgets-mail" not in MISTAKES:
    for (unmailed,) in sql("select ticket from tickets where not mailed"):
        mail_later(unmailed)
host, _, port = ADDRESS.rpartition(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
