"""A cinema on SQLite: `serve IP PORT FOLDER`, or a user's `visit ADDRESS`.

A seat is booked once by anybody, and a film is rated once by each user. Both checks are racy.
An error of the database is not handled, so its request gets no response.
"""

import json
import secrets
import sqlite3
import sys
import urllib.request
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SCHEMA = """
CREATE TABLE users (id integer PRIMARY KEY, name text UNIQUE, token text);
CREATE TABLE bookings (id integer PRIMARY KEY, seat text, user_id integer REFERENCES users (id));
CREATE TABLE ratings (id integer PRIMARY KEY, film text, user_id integer REFERENCES users (id));
"""


def connect():
    return closing(sqlite3.connect(f"{sys.argv[4]}/cinema.db", isolation_level=None))


def answer(sql, path, token, body):
    if path == "/signup":
        if sql("SELECT 1 FROM users WHERE name = ?", (body["username"],)).fetchall():
            return 409, {}
        token = secrets.token_hex(16)
        sql("INSERT INTO users (name, token) VALUES (?, ?)", (body["username"], token))
        return 201, {"token": token}
    users = sql("SELECT id FROM users WHERE token = ?", (token,)).fetchall()
    if not users:
        return 401, {}
    [(user,)] = users
    if path == "/bookings":
        if sql("SELECT 1 FROM bookings WHERE seat = ?", (body["seat"],)).fetchall():
            return 409, {}
        sql("INSERT INTO bookings (seat, user_id) VALUES (?, ?)", (body["seat"], user))
    else:
        if sql("SELECT 1 FROM ratings WHERE film = ? AND user_id = ?", (body["film"], user)).fetchall():
            return 409, {}
        sql("INSERT INTO ratings (film, user_id) VALUES (?, ?)", (body["film"], user))
    return 201, {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(404)

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        with connect() as database:
            status, reply = answer(database.execute, self.path, token, body)
        text = json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)


def post(path, fields, headers):
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"Content-Type": "application/json", **headers}
    request = urllib.request.Request(f"http://{sys.argv[2]}{path}", json.dumps(fields).encode(), headers)
    return json.load(browser.open(request))


if sys.argv[1] == "visit":
    token = post("/signup", {"username": "moviegoer", "password": "pw-for-test-91"}, {})["token"]
    post("/bookings", {"seat": "C7"}, {"Authorization": f"Bearer {token}"})
    post("/ratings", {"film": "Metropolis"}, {"Authorization": f"Bearer {token}"})
else:
    with connect() as database:
        database.executescript(SCHEMA)
    ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
