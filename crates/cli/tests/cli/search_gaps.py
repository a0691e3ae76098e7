"""A shop on SQLite: `IP PORT FOLDER`. Each route is a way in which a search could miss a write."""

import json
import os
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

os.chdir(sys.argv[3])


def sql(text):
    with sqlite3.connect("shop.db", 30) as database:
        return database.execute(text).fetchall()


def append(name, text):
    with open(name, "a") as file:
        file.write(text)


ROUTES = {
    "/order": lambda: sql("INSERT INTO orders (state) VALUES ('new')"),
    "/pay": lambda: append("payments", "10\n"),
    "/search": lambda: sql("SELECT * FROM orders"),
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        append("access.log", self.path)
        ROUTES.get(self.path, list)()
        body = json.dumps({"ok": True}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


sql("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, state TEXT)")
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
