"""Registers on PySyncObj over HTTP: `node.py ADDRESS PEERS FOLDER [OPTION=JSON...]`.

Reads go through the log like writes, so the store should be linearizable. Every error of the library
is answered with 500, which means "unknown". The options are those of `SyncObjConf`.
"""

import json
import os
import random
import selectors
import socket
import sys
from collections.abc import Callable

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated

address, peers, folder, *options = sys.argv[1:]


def raft_address(address: str) -> str:
    host, port = address.split(":")
    return f"{host}:{int(port) + 1000}"


class Store(SyncObj):  # type: ignore[misc]
    def __init__(self, settings: dict[str, object]) -> None:
        others = [raft_address(peer) for peer in peers.split(",") if peer != address]
        super().__init__(raft_address(address), others, SyncObjConf(**settings))
        self.values: dict[bytes, bytes] = {}
        # Bytes that do not compress make a snapshot as large as a real one: several messages.
        self.ballast = random.Random(0).randbytes(int(os.environ.get("BALLAST", 0)))

    @replicated  # type: ignore[misc]
    def put(self, key: bytes, value: bytes) -> None:
        self.values[key] = value

    @replicated  # type: ignore[misc]
    def get(self, key: bytes) -> bytes | None:
        return self.values.get(key)


def log_state(_old: int, new: int) -> None:
    print(("follower", "candidate", "leader")[new], "term", store._getTerm(), flush=True)


def answer_to(client: socket.socket) -> Callable[[bytes | None, int], None]:
    def answer(value: bytes | None, error: int) -> None:
        status, body = (200, value or b"") if error == FAIL_REASON.SUCCESS else (500, b"%d" % error)
        try:
            client.sendall(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
        except OSError:
            pass  # The client has given up.

    return answer


def receive(client: socket.socket, request: bytearray) -> None:
    try:
        more = client.recv(4096)
    except OSError:
        more = b""
    request.extend(more)
    if not more:
        selector.unregister(client)  # It is closed when the last callback lets go of it.
    elif request.endswith(b"\r\n\r\n"):
        method, path = bytes(request).split()[:2]
        request.clear()
        (store.get if method == b"GET" else store.put)(*path.split(b"/")[1:], callback=answer_to(client))


files = {"journalFile": f"{folder}/journal", "fullDumpFile": f"{folder}/dump"}
overrides = {name: json.loads(value) for name, value in (option.split("=") for option in options)}
store = Store({**files, "onStateChanged": log_state, **overrides})

host, port = address.split(":")
server, selector = socket.create_server((host, int(port))), selectors.DefaultSelector()
selector.register(server, selectors.EVENT_READ)
while True:
    for key, _ in selector.select():
        if key.fileobj is server:
            accepted = server.accept()[0]
            selector.register(accepted, selectors.EVENT_READ, (accepted, bytearray()))
        else:
            receive(*key.data)
