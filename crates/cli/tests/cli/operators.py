"""A node that serves registers while it leads, and otherwise refuses. n1 leads, and sends heartbeats to the others.

Its arguments are its address, its index, its folder, how it reacts to silence, and the addresses of all nodes.
"""

import os
import socket
import sys
import time

ip, port = sys.argv[1].split(":")
index, folder, reaction = int(sys.argv[2]), sys.argv[3], sys.argv[4]
peers = [(peer.split(":")[0], int(peer.split(":")[1])) for peer in sys.argv[5].split(",")]
heartbeats = socket.socket(type=socket.SOCK_DGRAM)
heartbeats.bind((ip, int(port)))
heartbeats.setblocking(False)
server = socket.create_server((ip, int(port)))
server.settimeout(0.2)
leads, registers, last_heartbeat = index == 1, {}, time.monotonic()


def answer(method, path):
    key, _, value = path.removeprefix("/kv/").partition("=")
    if path == "/dump":
        return 200, "version 1"
    if path == "/member":
        return (200 if index <= 2 or os.path.exists(f"{folder}/joined") else 503), ""
    if not leads:
        return 503, ""
    if method == "PUT":
        registers[key] = value
    return (200, registers.get(key, "")) if key in registers or path == "/leader" else (404, "")


time.sleep(1)
print("the node is up", flush=True)
while True:
    try:
        with server.accept()[0] as connection:
            status, body = answer(*connection.recv(4096).decode().split()[:2])
            head = f"HTTP/1.1 {status} .\r\nConnection: close\r\nContent-Length: {len(body)}"
            connection.sendall(f"{head}\r\n\r\n{body}".encode())
    except (OSError, TypeError):
        pass
    for peer in peers if index == 1 else []:
        heartbeats.sendto(b".", peer)
    try:
        while heartbeats.recv(1):
            last_heartbeat = time.monotonic()
    except BlockingIOError:
        pass
    if index > 1 and time.monotonic() > last_heartbeat + 2.5:
        if reaction == "exit":
            sys.exit("no heartbeat")
        leads = leads or (reaction == "lead" and index == 2)
