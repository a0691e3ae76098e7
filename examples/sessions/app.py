"""A small web application with a login, a catalogue, uploads and background jobs."""

import base64
import gzip
import hashlib
import json
import sys
from email.message import Message
from email.parser import BytesParser
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

API_TOKEN = "d41c0ffee5ecret"
CSRF = "c5rf-9a8b7c6d"
ITEMS = ["tea", "mate", "cocoa"]
LOGIN_PAGE = f'<form method=post><input type=hidden name=csrf value="{CSRF}"></form>'

sessions: dict[str, str] = {}
# By job: how often its state was asked for. The third answer says that it is done.
polls: dict[str, int] = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        path = urlsplit(self.path).path
        name = path.rsplit("/", 1)[-1]
        if path == "/login":
            self.answer(200, LOGIN_PAGE)
        elif (user := self.user()) is None:
            self.answer(401, "log in first")
        elif path == "/home":
            self.answer(200, f"<h1>Welcome, {user}</h1>")
        elif path == "/items":
            self.answer(200, {"items": [{"id": item} for item in ITEMS]})
        elif path.startswith("/items/") and name in ITEMS:
            self.answer(200, {"id": name, "stock": len(name)})
        elif path.startswith("/jobs/") and name in polls:
            polls[name] += 1
            self.answer(200, {"state": "done" if polls[name] >= 3 else "running"})
        else:
            self.answer(404, "not found")

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/token":
            known = self.headers["Authorization"] == "Basic " + base64.b64encode(b"app:app-secret").decode()
            self.answer(*((200, {"access_token": API_TOKEN}) if known else (401, "unknown client")))
        elif self.path == "/login":
            self.log_in(parse_qs(body.decode()))
        elif self.user() is None:
            self.answer(401, "log in first")
        else:
            self.upload(body)

    def log_in(self, form: dict[str, list[str]]) -> None:
        if form.get("csrf") != [CSRF]:
            return self.answer(403, "wrong CSRF token")
        session = f"session-{form['user'][0]}"
        sessions[session] = form["user"][0]
        self.answer(303, "", {"Location": "/home", "Set-Cookie": f"sid={session}"})

    def upload(self, body: bytes) -> None:
        message = BytesParser().parsebytes(f"Content-Type: {self.headers['Content-Type']}\r\n\r\n".encode() + body)
        parts = {part.get_param("name", header="content-disposition"): content(part) for part in message.walk()}
        polls[parts["job"].decode()] = 0
        self.answer(202, {"sha256": hashlib.sha256(parts["picture"]).hexdigest()})

    def user(self) -> str | None:
        has_token = self.headers["Authorization"] == f"Bearer {API_TOKEN}"
        return sessions.get(self.headers.get("Cookie", "").removeprefix("sid=")) if has_token else None

    def answer(self, status: int, value: object, headers: dict[str, str] | None = None) -> None:
        body = (value if isinstance(value, str) else json.dumps(value)).encode()
        headers = {"Content-Type": "text/html" if isinstance(value, str) else "application/json", **(headers or {})}
        if "gzip" in self.headers.get("Accept-Encoding", ""):
            body, headers["Content-Encoding"] = gzip.compress(body), "gzip"
        self.send_response(status)
        for name, text in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, text)
        self.end_headers()
        self.wfile.write(body)


def content(part: Message) -> bytes:
    payload = part.get_payload(decode=True)
    return payload if isinstance(payload, bytes) else b""


host, port = sys.argv[1].rsplit(":", 1)
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
