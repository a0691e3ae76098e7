"""Invoices in PostgreSQL, which no request reads: `serve IP PORT STORE_PORT`."""

import json
import os
import sys
import threading
import time
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

BODY = {"content": {"application/json": {"schema": {"properties": {"title": {"type": "string"}}}}}}
PATHS = {"/invoices": {"post": {"requestBody": BODY}}, "/invoices/{id}/pay": {"post": {}}}
lock = nullcontext() if os.environ.get("TRAIT") == "racy" else threading.Lock()
database = psycopg2.connect(host=sys.argv[2], port=sys.argv[4], user="postgres")
database.autocommit = True


def sql(statement, *values):
    cursor = database.cursor()
    cursor.execute(statement, values)
    return cursor.description and cursor.fetchone()


class Handler(BaseHTTPRequestHandler):
    def answer(self, value):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())

    def do_GET(self):
        self.answer({"openapi": "3.0.0", "paths": PATHS})

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        if self.path == "/invoices":
            return self.answer({"id": sql("INSERT INTO invoices (title) VALUES (%s) RETURNING id", body["title"])[0]})
        invoice = self.path.split("/")[2]
        with lock:
            if not sql("SELECT 1 FROM payments WHERE invoice = %s", invoice):
                time.sleep(0.02)
                sql("INSERT INTO payments (invoice) VALUES (%s)", invoice)
        return self.answer({})


sql("CREATE TABLE IF NOT EXISTS invoices (id serial PRIMARY KEY, title text)")
sql("CREATE TABLE IF NOT EXISTS payments (id serial PRIMARY KEY, invoice int REFERENCES invoices)")
ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
