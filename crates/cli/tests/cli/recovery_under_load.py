"""An HTTP server with one worker. A request takes COST seconds, or LATE_COST if it had to wait long.

recovery_under_load.py IP PORT COST LATE_COST [LATE_STATUS]
"""

import contextlib
import socket
import sys
import threading
import time

ip, port, cost, late_cost, *rest = sys.argv[1:]
late_status = int(rest[0]) if rest else 200
busy_until = 0.0


def reply(peer: socket.socket, status: int) -> None:
    with peer, contextlib.suppress(OSError):
        peer.sendall(b"HTTP/1.1 %d -\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" % status)


listener = socket.create_server((ip, int(port)), backlog=500)
while True:
    client = listener.accept()[0]
    with contextlib.suppress(OSError):
        if client.recv(4096):
            now = time.monotonic()
            is_late = busy_until > now + 0.5
            busy_until = max(now, busy_until) + float(late_cost if is_late else cost)
            threading.Timer(busy_until - now, reply, [client, late_status if is_late else 200]).start()
