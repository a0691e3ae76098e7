"""Tickets with forms, sessions and a plain file: `serve IP PORT FOLDER`, or a user's `walk ADDRESS`."""

import os
import re
import secrets
import socket
import sys
import threading
import time
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode

TRAIT = os.environ.get("TRAIT")
lock = nullcontext() if TRAIT == "racy" else threading.Lock()
csrf_tokens = {}


def sold():
    return os.path.getsize(f"{sys.argv[4]}/tickets")


def append(text):
    with open(f"{sys.argv[4]}/tickets", "a") as file:
        file.write(text)


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, text="", **headers):
        self.send_response(status)
        for name, value in {"Content_Type": "text/html", "Content_Length": len(text), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        token = csrf_tokens.get(self.headers["Cookie"])
        self.answer(200, f'<p>{sold()} sold<input type="hidden" name="t" value="{token}">')

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.path == "/login":
            if TRAIT == "no-account" or form["pass1"][::-1] != "7-esroh-tcerroc":
                return self.answer(200, f"<p>Nobody has the password {form['pass1']}")
            cookie = f"session={secrets.token_hex()}"
            csrf_tokens[cookie] = secrets.token_hex()
            return self.answer(303, Location="/", Set_Cookie=f"{cookie}; Path=/")
        if form["t"] != csrf_tokens.get(self.headers["Cookie"]):
            return self.answer(403)
        if TRAIT == "mails":
            socket.getaddrinfo("mail.invalid", 25)
        if TRAIT == "outside-socket":
            socket.socket(socket.AF_UNIX).connect("owner.sock")
        with lock:
            if not sold():
                time.sleep(0.02)
                append("x")
        return self.answer(303, Location="/")


def walk(address):
    from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

    browser = build_opener(HTTPCookieProcessor(), ProxyHandler({}))
    page = browser.open(f"http://{address}/login", b"user=ann&pass1=correct-horse-7").read().decode()
    form = {"t": re.findall('value="(.*)"', page)[0], "number": "4242 4242 4242 4242"}
    browser.open(f"http://{address}/buy?key=AIzaSyD4x9QmT2vLp", urlencode(form).encode()).read()


if sys.argv[1] == "walk":
    walk(sys.argv[2])
else:
    append("")
    ThreadingHTTPServer((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
