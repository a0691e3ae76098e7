"""Invoices with random keys in PostgreSQL: `serve IP PORT STORE_PORT`, or a user's `walk ADDRESS`."""

import os
import socket
import sys
import threading
import time
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

TRAIT = os.environ.get("TRAIT")
lock = nullcontext() if TRAIT == "racy" else threading.Lock()
known_as_paid = set()

# The first invoice leaves its sequence in a state that a crash does not keep.
SCHEMA = """
CREATE TABLE IF NOT EXISTS invoices (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), number serial,
    pin int DEFAULT random() * 1e8);
CREATE TABLE IF NOT EXISTS payments (id uuid PRIMARY KEY, invoice uuid REFERENCES invoices, number int, pin int);
INSERT INTO invoices (pin) SELECT 0 WHERE NOT EXISTS (SELECT FROM invoices)"""


def sql(statement, *values):
    database = psycopg2.connect(host=sys.argv[2], port=sys.argv[4], user="postgres")
    database.autocommit = True
    cursor = database.cursor()
    cursor.execute(statement, values)
    row = cursor.description and cursor.fetchone()
    database.close()
    return row


def pay(invoice):
    if TRAIT == "pays-outside":
        socket.create_connection(("pay.example.test", 443), timeout=1)
    if invoice in known_as_paid or sql("SELECT 1 FROM payments WHERE invoice = %s", invoice):
        return
    time.sleep(0.02)
    sql("INSERT INTO payments SELECT gen_random_uuid(), * FROM invoices WHERE id = %s", invoice)
    if TRAIT == "remembers":
        known_as_paid.add(invoice)


class Handler(BaseHTTPRequestHandler):
    def answer(self, text):
        self.send_response(200)
        self.send_header("Content-Type", "application/json" if text.startswith("{") else "text/html")
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        self.answer("<p>PIN {}<p>{} paid".format(*sql("SELECT max(pin), count(*) FROM payments")))

    def do_POST(self):
        if self.path == "/invoices":
            return self.answer(*sql("INSERT INTO invoices DEFAULT VALUES RETURNING json_build_object('id', id)::text"))
        with lock:
            pay(self.path.removeprefix("/pay/"))
        return self.answer("{}")


def walk(address):
    import json
    from urllib.request import ProxyHandler, build_opener

    browser = build_opener(ProxyHandler({}))
    invoice = json.load(browser.open(f"http://{address}/invoices", b""))["id"]
    browser.open(f"http://{address}/pay/{invoice}", b"").read()
    browser.open(f"http://{address}/").read()


if sys.argv[1] == "walk":
    walk(sys.argv[2])
else:
    sql(SCHEMA)
    ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
