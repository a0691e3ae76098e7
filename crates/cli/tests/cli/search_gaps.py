"""A shop on SQLite: `IP PORT FOLDER`. Each route is a way in which a search could miss a write."""

import json
import os
import socket
import sqlite3
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

os.chdir(sys.argv[3])


def sql(text):
    with sqlite3.connect("shop.db", 30) as database:
        return database.execute(text).fetchall()


def append(name, text):
    with open(name, "a") as file:
        file.write(text)


def redis(*words):
    with socket.create_connection((sys.argv[1], 6379)) as connection:
        connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in words))
        return connection.recv(99)


def take():
    """Loses updates of a stock that is one byte, and no UTF-8."""
    reply = redis(b"MGET", b"other", b"stock")
    left = 200 if reply.endswith(b"$-1\r\n") else reply[-3]
    time.sleep(0.02)
    ROUTES["/order"]()
    redis(b"SET", b"stock", bytes([left - 1]))


def enter(path, form):
    """`/users` creates an account in a file, and is racy. `/join` only logs in."""
    append("users", "")
    with open("users") as file:
        is_known = form["username"] in file.read().split()
    if path == "/join":
        return 200 if is_known else 401
    if is_known:
        return 409
    time.sleep(0.05)
    append("users", form["username"] + "\n")
    return 200


ROUTES = {
    "/take": take,
    "/order": lambda: sql("INSERT INTO orders (state) VALUES ('new')"),
    "/pay": lambda: append("payments", "10\n"),
    "/search": lambda: sql("SELECT * FROM orders"),
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        form = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        append("access.log", self.path)
        ROUTES.get(self.path, list)()
        status = enter(self.path, form) if form else 200
        has_members = self.path == "/members" and os.path.exists("users")
        members = {"members": open("users").read().split()} if has_members else {}
        body = json.dumps({"ok": True, **members}).encode()
        self.send_response(status)
        if form and status == 200:
            self.send_header("Set-Cookie", f"sid={os.urandom(16).hex()}; Path=/")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


sql("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, state TEXT)")
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
