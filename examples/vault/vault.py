"""A replicated bank with tokens and signed transfers, and three security defects to choose from.

    vault.py ADDRESS PEERS FOLDER [DEFECT ...]

Every node keeps the same log of changes. The first reachable node with a majority leads: it orders
a change and copies its log to the others. Before a node answers, it fetches the longest log of a
majority. That is enough for a kill of the leader, but it is no consensus protocol.

- `open-start`: the port opens before the tokens are loaded, and until then anybody may read.
- `lost-revocation`: the leader keeps revocations in its memory, and not in the log.
- `double-pay`: each node remembers the nonces that it has received itself, and no others.
"""

import hashlib
import hmac
import json
import os
import ssl
import sys
import threading
import time
from http.client import HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

Change = dict[str, Any]
Reply = tuple[int, Any]

ADDRESS, PEERS, FOLDER, DEFECTS = sys.argv[1], sys.argv[2].split(","), Path(sys.argv[3]), sys.argv[4:]
ADMIN_TOKEN, SIGNING_KEY = os.environ["ADMIN_TOKEN"], os.environ["SIGNING_KEY"].encode()
ACCOUNTS, OPENING_BALANCE, MAX_BODY_BYTES = 4, 1000, 1 << 20
LOADING_SECONDS = 0.5


def tls_context(purpose: ssl.Purpose) -> ssl.SSLContext:
    context = ssl.create_default_context(purpose, cafile=os.environ["TLS_CA"])
    context.load_cert_chain(os.environ["TLS_CERT"], os.environ["TLS_KEY"])
    return context


CLIENT_TLS, SERVER_TLS = tls_context(ssl.Purpose.SERVER_AUTH), tls_context(ssl.Purpose.CLIENT_AUTH)


class UnavailableError(Exception):
    """No majority answers."""


class Peer:
    """Another node, with a pool of connections to it."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.idle: list[HTTPSConnection] = []

    def call(self, path: str, body: Any) -> Reply | None:
        try:
            connection = self.idle.pop()
        except IndexError:
            connection = HTTPSConnection(self.address, timeout=2, context=CLIENT_TLS)
        try:
            connection.request("POST", path, json.dumps(body).encode(), {"Authorization": f"Bearer {ADMIN_TOKEN}"})
            response = connection.getresponse()
            reply = response.status, json.loads(response.read())
        except (OSError, HTTPException):
            self.idle.clear()
            return None
        self.idle.append(connection)
        return reply


class Vault:
    """The log, and the state that follows from it."""

    def __init__(self) -> None:
        self.others = [Peer(address) for address in PEERS if address != ADDRESS]
        self.lock, self.leading = threading.RLock(), threading.Lock()
        self.is_loaded = False
        self.log: list[Change] = []
        self.banks: dict[str, list[int]] = {}
        self.tokens: dict[str, str] = {}
        self.rights: set[tuple[str, str, str]] = set()
        self.nonces: set[str] = set()

    def load(self) -> None:
        time.sleep(LOADING_SECONDS)
        self.file = (FOLDER / "log").open("a+")
        self.file.seek(0)
        for line in self.file.readlines():
            self.apply(json.loads(line))
        self.is_loaded = True

    def apply(self, change: Change) -> None:
        self.log.append(change)
        if change["kind"] == "create":
            self.tokens[change["token"]] = change["user"]
        elif change["kind"] == "grant":
            self.rights.add((change["user"], change["action"], change["prefix"]))
        elif change["kind"] == "revoke":
            self.revoke(change["user"])
        else:
            balances = self.banks.setdefault(change["bank"], [OPENING_BALANCE] * ACCOUNTS)
            balances[change["from"]] -= change["amount"]
            balances[change["to"]] += change["amount"]
            if "double-pay" not in DEFECTS:
                self.nonces.add(change["nonce"])

    def revoke(self, user: str) -> None:
        self.tokens = {token: owner for token, owner in self.tokens.items() if owner != user}

    def extend(self, start: int, changes: list[Change]) -> list[Change]:
        """Adds those of the changes from `start` on that the log lacks. Returns its own from there."""
        with self.lock:
            for change in changes[len(self.log) - start :] if start <= len(self.log) else []:
                self.file.write(json.dumps(change) + "\n")
                self.file.flush()
                self.apply(change)
            return self.log[start:]

    def synchronize(self) -> list[Peer]:
        """Exchanges logs with a majority. Returns the peers that have answered."""
        reached = []
        for peer in self.others:
            start = max(len(self.log) - 1, 0)
            reply = peer.call("/peer/log", [start, self.log[start:]])
            if reply and reply[0] == 200:
                length, changes = reply[1]
                self.extend(start, changes)
                if length >= start or peer.call("/peer/log", [length, self.log[length:]]):
                    reached.append(peer)
        if 2 * (len(reached) + 1) <= len(PEERS):
            raise UnavailableError
        return reached

    def submit(self, change: Change) -> Reply:
        """Lets the leader add a change to the log."""
        for peer in self.others[: PEERS.index(ADDRESS)]:
            if (reply := peer.call("/peer/ping", None)) and reply[0] == 200:
                return peer.call("/peer/submit", change) or (504, "the leader does not answer")
        with self.leading:
            self.synchronize()
            if change["kind"] == "revoke" and "lost-revocation" in DEFECTS:
                self.revoke(change["user"])
                return 200, "revoked"
            if change["kind"] == "transfer":
                if change["nonce"] in self.nonces and "double-pay" not in DEFECTS:
                    return 409, "this transfer was seen before"
                if self.balances(change["bank"])[change["from"]] < change["amount"]:
                    return 409, "the account holds too little"
            self.extend(len(self.log), [change])
            self.synchronize()
            return 200, "done"

    def balances(self, bank: str) -> list[int]:
        with self.lock:
            return list(self.banks.get(bank, [OPENING_BALANCE] * ACCOUNTS))

    def may(self, token: str, action: str, bank: str) -> bool:
        """The leader decides, so that a revocation holds on every node at once."""
        if is_admin(token):
            return True
        if not token:
            return False
        for peer in self.others[: PEERS.index(ADDRESS)]:
            if (reply := peer.call("/peer/may", [token, action, bank])) and reply[0] == 200:
                return reply[1] is True
        self.synchronize()
        with self.lock:
            user = self.tokens.get(digest(token))
            return any(right[:2] == (user, action) and bank.startswith(right[2]) for right in self.rights)


def is_admin(token: str) -> bool:
    return hmac.compare_digest(token.encode(), ADMIN_TOKEN.encode())


def digest(token: str) -> str:
    return hashlib.sha256(token.encode()).hexdigest()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        try:
            length = int(self.headers.get("Content-Length", "0"))
            if not 0 <= length <= MAX_BODY_BYTES:
                raise ValueError(length)
            status, value = self.route(self.path.split("/")[1:], self.rfile.read(length))
        except UnavailableError:
            status, value = 504, "no majority"
        except (ValueError, LookupError, TypeError, RecursionError):
            status, value, self.close_connection = 400, "malformed request", True
        body = json.dumps(value).encode()
        self.wfile.write(b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    def do_POST(self) -> None:
        self.do_GET()

    def route(self, path: list[str], body: bytes) -> Reply:
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        if not VAULT.is_loaded:
            is_open = "open-start" in DEFECTS and self.command == "GET" and path[0] == "banks" and not token
            return (200, dict(enumerate(VAULT.balances(path[1])))) if is_open else (503, "starting")
        if path == ["health"]:
            return 200, "ok"
        if path[0] == "banks":
            if not VAULT.may(token, "read" if self.command == "GET" else "write", path[1]):
                return 403, "no right to that"
            if self.command == "POST":
                return self.transfer(path[1], body)
            VAULT.synchronize()
            return 200, dict(enumerate(VAULT.balances(path[1])))
        return self.administer(path, json.loads(body)) if is_admin(token) else (403, "only for the administrator")

    def transfer(self, bank: str, body: bytes) -> Reply:
        nonce = self.headers.get("X-Nonce", "")
        signature = hmac.new(SIGNING_KEY, f"POST\n{self.path}\n{nonce}\n".encode() + body, "sha256").hexdigest()
        if not hmac.compare_digest(signature.encode(), self.headers.get("X-Signature", "").encode()):
            return 403, "wrong signature"
        order = {name: json.loads(body)[name] for name in ("from", "to", "amount")}
        if not {order["from"], order["to"]} <= set(range(ACCOUNTS)) or order["amount"] not in range(OPENING_BALANCE):
            return 400, "no such account or amount"
        if "double-pay" in DEFECTS:
            if nonce in VAULT.nonces:
                return 409, "this transfer was seen before"
            VAULT.nonces.add(nonce)
        return VAULT.submit({"kind": "transfer", "bank": bank, "nonce": nonce, **order})

    def administer(self, path: list[str], body: Any) -> Reply:
        match path:
            case ["users", "create"]:
                return VAULT.submit({"kind": "create", "user": body["user"], "token": digest(body["token"])})
            case ["users", "grant"]:
                return VAULT.submit({"kind": "grant", **{name: body[name] for name in ("user", "action", "prefix")}})
            case ["users", "revoke"]:
                return VAULT.submit({"kind": "revoke", "user": body["user"]})
            case ["peer", "submit"]:
                return VAULT.submit(body)
            case ["peer", "log"]:
                changes = VAULT.extend(*body)
                return 200, [len(VAULT.log), changes]
            case ["peer", "may"]:
                return 200, VAULT.may(*body)
            case ["peer", "ping"]:
                return 200, "here"
        return 404, "no such path"

    def log_message(self, *_: Any) -> None:
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def finish_request(self, request: Any, client_address: Any) -> None:
        try:
            with SERVER_TLS.wrap_socket(request, server_side=True) as connection:
                Handler(connection, client_address, self)
        except OSError:
            pass  # The client has gone, or speaks no TLS.


if __name__ == "__main__":
    VAULT = Vault()
    host, port = ADDRESS.rsplit(":", 1)
    server = Server((host, int(port)), Handler)
    threading.Thread(target=VAULT.load).start()
    server.serve_forever()
