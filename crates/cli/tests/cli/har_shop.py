"""A shop on SQLite, and the service that gets its mail: `shop IP PORT FOLDER MAIL`, `mail IP PORT`, or `walk`.

BUGS names the checks that it leaves out.
"""

import json
import os
import secrets
import sqlite3
import sys
import threading
import time
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import ProxyHandler, Request, build_opener

BUGS = os.environ.get("BUGS", "").split()
SCHEMA = """
CREATE TABLE IF NOT EXISTS users (id INTEGER PRIMARY KEY, email TEXT UNIQUE);
CREATE TABLE IF NOT EXISTS tokens (token TEXT, user_id INT);
CREATE TABLE IF NOT EXISTS outbox (token TEXT);
CREATE TABLE IF NOT EXISTS products (id INTEGER PRIMARY KEY, stock INT, price INT);
CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, state TEXT);
CREATE TABLE IF NOT EXISTS refunds (id INTEGER PRIMARY KEY, order_id INT REFERENCES orders, amount INT);
INSERT OR IGNORE INTO products VALUES (1, 100, 20)"""
cache = {}
cache_lock = threading.Lock()
mails = []


def send(url, session="", **body):
    data = json.dumps(body).encode() if body else None
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {session}"} if session else {})
    return json.load(build_opener(ProxyHandler({})).open(Request(url, data, headers), timeout=2))


def connect():
    return closing(sqlite3.connect(f"{sys.argv[4]}/shop.db", isolation_level=None))


class Shop:
    """Each method is a path, and returns JSON or a status."""

    def __init__(self, database, token):
        self.database = database
        self.user = self.one("SELECT user_id FROM tokens WHERE token = ?", f"session {token}")

    def one(self, statement, *values):
        return next((row[0] for row in self.database.execute(statement, values).fetchall()), None)

    def begin(self, unless=""):
        if unless not in BUGS:
            self.one("BEGIN IMMEDIATE")

    def post_join(self, email, password):
        self.begin()
        user = self.one("INSERT OR IGNORE INTO users (email) VALUES (?) RETURNING id", email)
        if not user:
            return 409
        token = secrets.token_hex()
        self.one("INSERT INTO tokens VALUES (?, ?)", token, user)
        self.one("INSERT INTO outbox VALUES (?)", token)
        return {"id": user}

    def post_confirm(self, token):
        self.begin(unless="link")
        user = self.one("SELECT user_id FROM tokens WHERE token = ?", token)
        if not user:
            return 403
        session = secrets.token_hex()
        self.one("DELETE FROM tokens WHERE token = ?", token)
        self.one("INSERT INTO tokens VALUES (?, ?)", f"session {session}", user)
        return {"access_token": session}

    def post_checkout(self, product_id):
        if self.one("SELECT stock FROM products") < 1:
            return 409
        return {"id": self.one("INSERT INTO orders (user_id, state) VALUES (?, 'open') RETURNING id", self.user)}

    def post_pay(self, order_id):
        self.begin()
        if "stock" not in BUGS and self.one("SELECT stock FROM products") < 1:
            return 409
        update = "UPDATE orders SET state = 'paid' WHERE id = ? AND user_id = ? AND state = 'open' RETURNING 1"
        if not self.one(update, order_id, self.user):
            return 409
        self.one("UPDATE products SET stock = stock - 1")
        return {"state": "paid"}

    def post_refunds(self, order_id, amount):
        self.begin(unless="refund")
        is_paid = self.one("SELECT 1 FROM orders WHERE id = ? AND state = 'paid'", order_id)
        if not is_paid or self.one("SELECT total(amount) FROM refunds WHERE order_id = ?", order_id) + amount > 20:
            return 409
        return {"id": self.one("INSERT INTO refunds (order_id, amount) VALUES (?, ?) RETURNING id", order_id, amount)}

    def post_state(self, order_id, state):
        update = "UPDATE orders SET state = ?1 WHERE id = ?2 AND state != ?1 RETURNING 1"
        return {} if self.one(update, state, order_id) else 409

    def post_email(self, email):
        self.one("UPDATE users SET email = ? WHERE id = ?", email, self.user)
        return {}

    def post_price(self, price):
        if "cache" in BUGS:
            cache.clear()
        self.one("UPDATE products SET price = ?", price)
        if "cache" not in BUGS:
            with cache_lock:
                cache.clear()
        return {}

    def get_price(self):
        with cache_lock:
            return {"price": cache.get(1) or cache.setdefault(1, self.one("SELECT price FROM products"))}


def deliver():
    while True:
        time.sleep(0.5)
        with connect() as database:
            for (token,) in database.execute("SELECT token FROM outbox").fetchall():
                with suppress(OSError):
                    if "outbox" in BUGS:
                        database.execute("DELETE FROM outbox WHERE token = ?", [token])
                    send(f"http://{sys.argv[5]}/messages", text=token)
                    database.execute("DELETE FROM outbox WHERE token = ?", [token])


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        if sys.argv[1] == "mail":
            mails.extend(body.values())
            answer = {"latest": mails[-1] if mails and not body else None}
        else:
            with connect() as database:
                shop = Shop(database, self.headers.get("Authorization", "").removeprefix("Bearer "))
                answer = getattr(shop, self.command.lower() + self.path.replace("/", "_"), lambda: 404)(**body)
                database.commit()
        self.send_response(answer if isinstance(answer, int) else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(json.dumps(answer)))
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_POST = do_GET


def walk(shop, mail):
    send(f"{shop}/join", email="ann@example.test", password="correct-horse-7")
    while not (link := send(f"{mail}/messages")["latest"]):
        time.sleep(0.3)
    token = send(f"{shop}/confirm", token=link)["access_token"]
    order = send(f"{shop}/checkout", token, product_id=1)["id"]
    send(f"{shop}/pay", token, order_id=order)
    send(f"{shop}/refunds", token, order_id=order, amount=8)
    send(f"{shop}/price", price=18)
    send(f"{shop}/price")
    if "edits" in sys.argv:
        send(f"{shop}/state", token, order_id=order, state="shipped")
        send(f"{shop}/email", token, email="anna@example.test")


if sys.argv[1] == "walk":
    walk(os.environ["BASE_URL"], "http://{ASSIZE_N2_HOST}:{ASSIZE_N2_PORT}".format(**os.environ))
else:
    if sys.argv[1] == "shop":
        with connect() as first:
            first.executescript(SCHEMA)
        threading.Thread(target=deliver).start()
    ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
