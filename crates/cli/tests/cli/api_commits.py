"""Counters whose application repeats a write after an error. The store imitates PostgreSQL."""

import json
import os
import re
import socket
import ssl
import struct
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

ROLE, IP, PORT, *REST = sys.argv[1:]
STORE = os.environ["STORE"]
FOLDER = os.path.dirname(__file__)
SSL_REQUEST = struct.pack(">II", 8, 80877103)
# The statements of a like. The store counts at the last one.
LIKES = {
    "function": ["SELECT add_like({})"],
    "function-in-transaction": ["BEGIN", "SELECT * FROM add_like({})", "COMMIT"],
    "view": ["SELECT * FROM liking WHERE id = {}"],
    "view-in-transaction": ["BEGIN", "SELECT * FROM liking WHERE id = {}", "COMMIT"],
    "tls": ["BEGIN", *["SELECT {}"] * 12, "COMMIT"],
}[STORE]
COUNTS = []
POOL = []


def message(tag, body):
    return tag + struct.pack(">I", len(body) + 4) + body


def receive(stream):
    """The tag and the body of one of PostgreSQL's messages."""
    header = stream.read(5)
    if not header:
        raise ConnectionError
    return header[:1], stream.read(int.from_bytes(header[1:], "big") - 4)


def serve_statements(peer):
    """A like is its statements, and `SHOW id` returns the count as the command's tag."""
    if STORE == "tls":
        peer.recv(len(SSL_REQUEST))
        peer.sendall(b"S")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{FOLDER}/server.pem")
        peer = context.wrap_socket(peer, server_side=True)
    stream = peer.makefile("rb")
    stream.read(int.from_bytes(stream.read(4), "big") - 4)
    peer.sendall(message(b"Z", b"I"))
    seen = []
    while True:
        text = receive(stream)[1].rstrip(b"\0").decode()
        seen.append(text)
        counter = re.findall(r"\d+", " ".join(seen))[:1]
        tag = "OK"
        if text.startswith("SHOW"):
            tag, seen = str(COUNTS.count(counter)), []
        elif len(seen) == len(LIKES):
            COUNTS.append(counter)
            seen = []
        peer.sendall(message(b"C", tag.encode() + b"\0") + message(b"Z", b"T" if seen else b"I"))


def store():
    def serve(peer):
        with peer, suppress(OSError):
            serve_statements(peer)

    listener = socket.create_server((IP, int(PORT)))
    while True:
        threading.Thread(target=serve, args=(listener.accept()[0],)).start()


def connect():
    peer = socket.create_connection(REST[0].split(":"), timeout=2)
    if STORE == "tls":
        peer.sendall(SSL_REQUEST)
        peer.recv(1)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        peer = context.wrap_socket(peer)
    stream = peer.makefile("rwb")
    stream.write(message(b"", b"\0\3\0\0user\0app\0\0"))
    stream.flush()
    receive(stream)
    return stream


def execute(statements):
    """Returns the last tag. The mistake is the second try."""
    for tries_left in (1, 0):
        try:
            stream = POOL.pop() if POOL else connect()
            for text in statements:
                stream.write(message(b"Q", text.encode() + b"\0"))
                stream.flush()
                tag = receive(stream)[1]
                receive(stream)
            POOL.append(stream)
            return tag.rstrip(b"\0").decode()
        except OSError:
            if not tries_left:
                raise


class Handler(BaseHTTPRequestHandler):
    last_id = 0

    def serve(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        counter = [*self.path.split("/"), ""][2]
        if not counter:
            Handler.last_id += 1
            answer = {"id": Handler.last_id}
        elif self.command == "GET":
            answer = {"likes": int(execute([f"SHOW {counter}"]))}
        else:
            execute([text.format(counter) for text in LIKES])
            answer = {}
        text = json.dumps(answer)
        self.wfile.write(f"HTTP/1.0 200 -\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

    do_GET = do_POST = serve


if ROLE == "store":
    store()
else:
    HTTPServer((IP, int(PORT)), Handler).serve_forever()
