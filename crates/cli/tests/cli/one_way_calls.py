"""A sender of five messages in an unknown protocol, each in two pieces, and a receiver that never answers."""

import socket
import sys
import time
from contextlib import suppress

IP, PORT, *RECEIVER = sys.argv[1:]
listener = socket.create_server((IP, int(PORT)))
if RECEIVER:
    time.sleep(1)
    peer = socket.create_connection(RECEIVER[0].split(":"))
    with suppress(OSError):
        for number in range(1, 6):
            peer.sendall(b"event ")
            time.sleep(0.0005)
            peer.sendall(b"%d\n" % number)
            time.sleep(0.3)
    time.sleep(60)
while True:
    with listener.accept()[0] as peer, suppress(OSError):
        while peer.recv(100):
            pass
