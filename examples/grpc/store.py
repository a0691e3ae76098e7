"""A key-value store over gRPC (needs grpcio) or WebSocket (needs websockets).

Usage: store.py grpc|websocket ADDRESS FOLDER [stale]
With `stale` it is wrong on purpose: reads come from a cache that writes do not invalidate.
"""

import asyncio
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

protocol, address, folder = sys.argv[1:4]
CACHE_SECONDS = 0.3 if "stale" in sys.argv[4:] else 0.0
log = Path(folder, "writes")
log.touch()
values: dict[str, str] = dict(json.loads(line) for line in log.read_text().splitlines())
cache: dict[str, tuple[float, str]] = {}
lock = threading.Lock()


def apply(method: str, key: str, value: str, expected: str) -> tuple[str, str]:
    """Returns the name of a gRPC status, and the value."""
    with lock:
        if method == "Get":
            if key not in cache or time.monotonic() >= cache[key][0]:
                cache[key] = (time.monotonic() + CACHE_SECONDS, values.get(key, ""))
            return "OK" if cache[key][1] else "NOT_FOUND", cache[key][1]
        if method == "Swap" and values.get(key, "") != expected:
            return "FAILED_PRECONDITION", ""
        with log.open("a") as file:
            file.write(json.dumps([key, value]) + "\n")
        values[key] = value
        return "OK", value


def decode(message: bytes) -> list[str]:
    """The fields of a `Request`. Strings below 128 bytes need no generated code."""
    fields = ["", "", ""]
    while message:
        end = 2 + message[1]
        fields[(message[0] >> 3) - 1], message = message[2:end].decode(), message[end:]
    return fields


def serve_grpc() -> None:
    import grpc

    def handler(method: str) -> Any:
        def call(request: bytes, context: Any) -> bytes:
            status, value = apply(method, *decode(request))
            if status != "OK":
                context.abort(grpc.StatusCode[status], status.lower())
            return bytes([10, len(value)]) + value.encode()

        return grpc.unary_unary_rpc_method_handler(call)

    methods = {method: handler(method) for method in ("Get", "Put", "Swap")}
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("kv.Store", methods)])
    server.add_insecure_port(address)
    server.start()
    server.wait_for_termination()


async def serve_websocket() -> None:
    import websockets

    async def talk(socket: Any) -> None:
        await socket.send('{"hello": true}')
        async for text in socket:
            request = json.loads(text)
            status, value = apply(*(request.get(name, "") for name in ("method", "key", "value", "expected")))
            await socket.send(json.dumps({"status": status, "value": value}))

    host, port = address.rsplit(":", 1)
    async with websockets.serve(talk, host, int(port)):
        await asyncio.Future()


if protocol == "grpc":
    serve_grpc()
else:
    asyncio.run(serve_websocket())
