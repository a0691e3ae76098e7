"""Usage: echo_server.py PORT. Sends each message of a WebSocket back."""

import asyncio
import sys
from typing import Any

import websockets


async def echo(socket: Any) -> None:
    async for message in socket:
        await socket.send(message)


async def main() -> None:
    async with websockets.serve(echo, "127.0.0.1", int(sys.argv[1]), compression=None):
        await asyncio.Event().wait()


asyncio.run(main())
