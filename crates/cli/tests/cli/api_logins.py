"""Notes behind one of many kinds of login. Its OpenAPI file is split in two.

usage: api_logins.py IP PORT STYLE
"""

import base64
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

STYLE = sys.argv[3]
SECRET = "open-sesame"
TOKEN = "f00dfeedc0ffee42"
notes = {}


def body(*names):
    schema = {"properties": {name: {"type": "string"} for name in names}}
    return {"requestBody": {"content": {"application/json": {"schema": schema}}}}


def basic(pair):
    return "Basic " + base64.b64encode(pair.encode()).decode()


class Listed:
    """The styles below differ from this one."""

    path, is_listed, is_form = "/api/login", True, False
    fields = ("username", "password")
    flows = None
    session = ("Authorization", f"Bearer {TOKEN}")
    granted = (200, {"access_token": TOKEN})
    refusal = (401, {"error": "who are you?"})

    def intercept(self, request):
        return None

    def credentials(self, request):
        return [request.sent.get(name) for name in self.fields]

    def log_in(self, request):
        if request.is_form != self.is_form:
            return 415, {}
        if self.credentials(request) != ["ann", SECRET]:
            print("WRONG PASSWORD", flush=True)
            return 401, {"error": "wrong password"}
        return self.granted


class PasswordFlow(Listed):
    path, is_listed, is_form = "/api/o/grant", False, True
    flows = ("password", "o/grant")

    def intercept(self, request):
        return (400, {"error": "invalid_scope"}) if "scope" in request.sent else None


class JsonFlow(Listed):
    path, is_listed = "/o/grant", False
    flows = ("password", "http://localhost:8000/o/grant")


class ClientFlow(PasswordFlow):
    flows = ("clientCredentials", "/api/o/grant")

    def credentials(self, request):
        return base64.b64decode(request.headers.get("Authorization", "")[6:]).decode().split(":")


class ForeignFlow(Listed):
    path, is_listed = None, False
    flows = ("password", "https://accounts.invalid/grant")


class TokenInHeader(Listed):
    session = ("X-Ticket", TOKEN)
    granted = (200, {}, f"X-Ticket: {TOKEN}")


class OddNames(Listed):
    path, fields = "/api/enter", ("handle", "pwd")
    granted = (200, {"data": {"ticket": TOKEN}})


class Unlisted(Listed):
    path, is_listed, fields = "/auth/login", False, ("user", "password")


class Always200(Listed):
    session = ("Authorization", f"Token {TOKEN}")
    refusal = (200, {"code": 7, "data": None})


class Sanctum(Listed):
    session = ("Cookie", f"session={TOKEN}")
    granted = (200, {}, f"Set-Cookie: session={TOKEN}; Path=/")

    def intercept(self, request):
        if request.path == "/sanctum/csrf-cookie":
            return 200, {}, "Set-Cookie: XSRF-TOKEN=c2VhbGVk%3D; Path=/"
        is_right = request.headers["X-XSRF-TOKEN"] == "c2VhbGVk=" and "X-CSRF-TOKEN" not in request.headers
        return None if request.command == "GET" or is_right else (419, {})


class Express(Sanctum):
    """The cookie has only the secret, and the login needs no token."""

    def intercept(self, request):
        if request.path == "/api/csrf-token":
            return 200, {"csrfToken": "salted-hash"}, "Set-Cookie: _csrf=seed-of-hash; Path=/"
        is_exempt = request.command == "GET" or request.path == self.path
        return None if is_exempt or request.headers["CSRF-Token"] == "salted-hash" else (403, {})


class FlaskJwt(Sanctum):
    granted = (*Sanctum.granted, "Set-Cookie: csrf_refresh_token=r-12345", "Set-Cookie: csrf_access_token=a-12345")

    def intercept(self, request):
        is_exempt = request.command == "GET" or request.path == self.path
        return None if is_exempt or request.headers["X-CSRF-TOKEN"] == "a-12345" else (401, {})


class LoginPage(Sanctum):
    """The login replaces the token in the page."""

    path, is_listed, is_form = "/people/sign_in", False, True
    refusal = (302, "", "Location: /people/sign_in?next=1")
    granted = (302, "", "Location: /", Sanctum.granted[2])

    def intercept(self, request):
        token = "of-the-user" if request.headers["Cookie"] else "of-a-guest"
        if request.command == "GET":
            return (200, f'<input name="_csrf" value="{token}">') if request.path == self.path else None
        return None if request.headers["X-CSRF-TOKEN"] == token else (403, {})


class NamedKey(Listed):
    session = ("X-Shop-Key", SECRET)
    refusal = (400, {"error": "send X-Shop-Key"})


class BasicKey(Listed):
    session = ("Authorization", basic(f"{SECRET}:"))


def describe():
    paths = {"/api/me": {"get": {}}, "/api/notes": {"$ref": "parts/notes.json"}}
    paths["/api/notes/{id}"] = {"get": {}, "delete": {}}
    paths["/api/private"] = {"$ref": "file:///private.json"}
    if style.is_listed:
        paths[style.path] = {"post": body(*style.fields)}
    flows = {style.flows[0]: {"tokenUrl": style.flows[1], "scopes": {"root": ""}}} if style.flows else {}
    return {"openapi": "3.0.3", "paths": paths, "components": {"securitySchemes": {"oauth": {"flows": flows}}}}


def respond(request):
    files = {"/openapi.json": describe(), "/parts/notes.json": {"get": {}, "post": body("title")}}
    if request.path in files:
        return 200, files[request.path]
    if (request.command, request.path) == ("POST", style.path):
        return style.log_in(request)
    header, value = style.session
    if value not in request.headers.get(header, "").split("; "):
        return style.refusal
    if request.path == "/api/me":
        return 200, {"data": {"id": 71, "username": "ann"}}
    if (request.command, request.path) == ("POST", "/api/notes"):
        note = {**request.sent, "id": len(notes) + 1}
        notes[f"/api/notes/{note['id']}"] = note
        return 201, note
    if request.path == "/api/notes":
        return 200, [note for note in notes.values() if note]
    note = notes.get(request.path)
    if note and request.command == "DELETE":
        notes[request.path] = None
    return (200, note) if note else (404, {})


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        text = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.is_form = "form" in self.headers.get("Content-Type", "")
        self.sent = dict(parse_qsl(text)) if self.is_form else json.loads(text or "{}")
        status, content, *headers = style.intercept(self) or respond(self)
        content = (content if isinstance(content, str) else json.dumps(content)).encode()
        self.send_response(status)
        for line in [*headers, f"Content-Length: {len(content)}"]:
            self.send_header(*line.split(": ", 1))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_DELETE = do_GET


style = globals()[STYLE]()
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
