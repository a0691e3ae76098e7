"""A shop and its payment provider. `POST /CUSTOMER/ORDER` pays, and `GET /CUSTOMER` lists the payments.

    app.py provider IP PORT FOLDER
    app.py shop IP PORT PROVIDER wrong|right

The shop retries after a 503. The wrong one assumes that the provider has then done nothing. The right
one sends an idempotency key, by which the provider recognises a retry.
"""

import http.client
import json
import socketserver
import sqlite3
import sys
import threading
import traceback
from http.server import BaseHTTPRequestHandler

ATTEMPTS = 3


class Handler(BaseHTTPRequestHandler):
    def reply(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Shop(Handler):
    provider: str
    sends_key: bool

    def do_GET(self) -> None:
        self.reply(*self.call_provider({}))

    def do_POST(self) -> None:
        headers = {"Idempotency-Key": self.path} if self.sends_key else {}
        for _ in range(ATTEMPTS):
            status, body = self.call_provider(headers)
            if status != 503:
                break
        self.reply(status, body)

    def call_provider(self, headers: dict[str, str]) -> tuple[int, bytes]:
        connection = http.client.HTTPConnection(self.provider, timeout=1)
        try:
            connection.request(self.command, self.path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException):
            return 502, b"no answer from the provider"
        finally:
            connection.close()


class Provider(Handler):
    database: sqlite3.Connection
    lock = threading.Lock()

    def do_GET(self) -> None:
        with self.lock:
            rows = self.database.execute("SELECT id FROM payments WHERE customer = ?", [self.path[1:]]).fetchall()
        self.reply(200, json.dumps([order for (order,) in rows]).encode())

    def do_POST(self) -> None:
        _, customer, order = self.path.split("/")
        payment = [customer, int(order), self.headers["Idempotency-Key"]]
        with self.lock, self.database:
            self.database.execute("INSERT OR IGNORE INTO payments VALUES (?, ?, ?)", payment)
        self.reply(200)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128

    def handle_error(self, request: object, client_address: object) -> None:
        """A client that has gone away is no error of the server."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            traceback.print_exc()


def main(role: str, ip: str, port: str, *settings: str) -> None:
    if role == "shop":
        Shop.provider = settings[0]
        Shop.sends_key = settings[1] == "right"
    else:
        Provider.database = sqlite3.connect(f"{settings[0]}/payments.db", check_same_thread=False)
        Provider.database.execute("CREATE TABLE IF NOT EXISTS payments (customer, id, idempotency_key UNIQUE)")
    Server((ip, int(port)), Shop if role == "shop" else Provider).serve_forever()


main(*sys.argv[1:])
