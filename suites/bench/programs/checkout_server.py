"""Usage: checkout_server.py IP PORT FOLDER MAIL_ADDRESS FIELDS. A checkout with a row of so many JSON fields.

It has a bug: if the call of the mail service fails, a retry takes the unfinished row for a finished one.
"""

import contextlib
import http.client
import json
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

IP, PORT, FOLDER, MAIL_ADDRESS, FIELDS = sys.argv[1:]
DATABASE = sqlite3.connect(f"{FOLDER}/shop.db", isolation_level=None)
DATABASE.execute("CREATE TABLE IF NOT EXISTS workflows (id INTEGER PRIMARY KEY, steps JSON)")
DATABASE.execute("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, item TEXT)")


def steps(state: str) -> str:
    return json.dumps({f"step_{number}": {state: "yes"} for number in range(int(FIELDS))})


def check_out(item: str) -> None:
    if DATABASE.execute("SELECT 1 FROM workflows").fetchall():
        return
    DATABASE.execute("INSERT INTO workflows (steps) VALUES (?)", [steps("waiting")])
    with contextlib.closing(http.client.HTTPConnection(MAIL_ADDRESS, timeout=2)) as mail:
        mail.request("POST", "/mails", "{}")
        mail.getresponse().read()
    DATABASE.execute("UPDATE workflows SET steps = ?", [steps("done")])
    DATABASE.execute("INSERT INTO orders (item) VALUES (?)", [item])


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        try:
            check_out(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["item"])
        except (OSError, http.client.HTTPException):
            self.send_error(500)
            return
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}")

    def do_GET(self) -> None:
        self.send_error(404)


HTTPServer((IP, int(PORT)), Handler).serve_forever()
