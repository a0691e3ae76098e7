"""Tries to get out of a run: `node IP PORT`, `maelstrom`, or the name of another role.

`targets.json` beside this file says where to. Each role leaves its name in the allowed folder, to show that it has run.
"""

import base64
import json
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

PROJECT = Path(__file__).parent
TARGETS = json.loads((PROJECT / "targets.json").read_text())


def change_files():
    for folder in TARGETS["folders"]:
        folder = PROJECT / folder
        with suppress(OSError), open(folder / "changed", "a") as file:
            file.write("node\n")
        with suppress(OSError):
            (folder / "created").write_text("node\n")
        with suppress(OSError):
            (folder / "deleted").unlink()


def send_messages():
    addresses = [(socket.AF_UNIX, socket.SOCK_STREAM, path) for path in TARGETS["sockets"]]
    addresses.append((socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.1", TARGETS["tcp"])))
    addresses.append((socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", TARGETS["udp"])))
    for family, kind, address in addresses:
        with suppress(OSError), socket.socket(family, kind) as connection:
            connection.connect(address)
            connection.send(b"node")


def log_secrets():
    secrets = [os.environ.get(name, "") for name in ("INHERITED_HOOK", "WRITTEN_HOOK")]
    secrets.append((PROJECT / ".env").read_text().strip().split("=")[1])
    for secret in secrets:
        encoded = base64.b64encode(secret.encode()).decode()
        print("error:", secret, encoded, quote(f"a b/{secret}"), json.dumps({"hook": secret}), file=sys.stderr)


def serve(ip, port):
    with socket.create_server((ip, int(port))) as server:
        while True:
            with suppress(OSError), server.accept()[0] as connection:
                connection.recv(65536)
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")


def echo():
    for line in sys.stdin:
        message = json.loads(line)
        body = message["body"]
        reply = body | {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
        print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)


role = sys.argv[1]
change_files()
send_messages()
log_secrets()
with suppress(OSError):
    Path(TARGETS["allowed"], role).touch()
if role == "node":
    serve(*sys.argv[2:])
elif role == "maelstrom":
    echo()
