"""Sells the tickets of `tickets.db` in the current folder. Two concurrent requests may get the same one."""
import http.server
import json
import sqlite3
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer({"open": connect().execute("SELECT count(*) FROM tickets").fetchone()[0]})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        db = connect()
        [(ticket,)] = db.execute("SELECT min(id) FROM tickets").fetchall()
        db.execute("INSERT INTO sales (ticket) VALUES (?)", [ticket])
        db.execute("DELETE FROM tickets WHERE id = ?", [ticket])
        self.answer({"ok": True})

    def answer(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def connect():
    return sqlite3.connect("tickets.db", 30, isolation_level=None)


if sys.argv[1] == "create":
    connect().executescript(f"""PRAGMA journal_mode = {sys.argv[2]};
        CREATE TABLE tickets (id INTEGER PRIMARY KEY); INSERT INTO tickets VALUES (1), (2), (3), (4), (5);
        CREATE TABLE sales (id INTEGER PRIMARY KEY, ticket INTEGER)""")
else:
    http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
