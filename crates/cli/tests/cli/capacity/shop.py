"""A shop with one till, which takes 50 ms: `serve IP PORT`, or `walk`.

STOCK is how many it can sell. A sale calls the server MAIL, and the shop refuses all further ones if that has worked.
"""

import os
import socket
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

customers = set()
shelf = {"stock": int(os.environ.get("STOCK", "100000"))}
till = threading.Lock()


def join(email, password):
    is_new = email not in customers
    customers.add(email)
    return "Welcome!" if is_new and password == "correct-horse-7" else "We know you."


def buy():
    with suppress(KeyError, OSError), socket.create_connection(os.environ["MAIL"].split(":"), timeout=0.01):
        shelf["stock"] = 0
    with till:
        if shelf["stock"] <= 0:
            return "Sold out."
        time.sleep(0.05)
        shelf["stock"] -= 1
    return "Thank you."


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        text = {"/join": join, "/buy": buy}.get(self.path, lambda: "Our mugs")(**form)
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(f"<p>{text}</p>".encode())

    do_POST = do_GET


if sys.argv[1] == "walk":
    browser = build_opener(HTTPCookieProcessor(), ProxyHandler({}))
    for path, form in ("/", None), ("/join", b"email=ann%40example.test&password=correct-horse-7"), ("/buy", b""):
        browser.open(os.environ["BASE_URL"] + path, form).read()
else:
    ThreadingHTTPServer.request_queue_size = 512
    ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
