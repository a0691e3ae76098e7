"""An HTTP store of registers, sets and counters. A write appears after LAG seconds.

plan_mistakes.py IP PORT FOLDER LAG
"""

import socket
import sys
import time
from pathlib import Path

ip, port, folder, lag = sys.argv[1:]
pending: list[tuple[float, Path, str]] = []


def answer(kind: str, key: str, value: str = "") -> object:
    file = Path(folder, f"{kind}-{key}")
    if value:
        pending.append((time.time() + float(lag), file, value))
    while pending and pending[0][0] <= time.time():
        _, target, text = pending.pop(0)
        with target.open("a") as out:
            print(text, file=out)
    values = [int(line) for line in file.read_text().split()] if file.exists() else []
    if kind == "set":
        return sorted(set(values))
    if kind == "counter":
        return sum(values)
    return values[-1] if values else "null"


listener = socket.create_server((ip, int(port)))
while True:
    with listener.accept()[0] as peer:
        if request := peer.recv(4096).decode():
            body = str(answer(*request.split()[1].split("/")[1:]))
            peer.sendall(f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
