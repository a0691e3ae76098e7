"""A slowly starting database, or an application that needs it at its start: drafts.py PORT USE"""

import socket
import sys
import threading
import time

PORT = int(sys.argv[1])
USE = sys.argv[2]


def query() -> bool:
    try:
        with socket.create_connection(("db", 5432), 1) as db:
            db.sendall(b"?")
            return bool(db.recv(100))
    except OSError:
        return False


def poll() -> None:
    while True:
        query()
        time.sleep(1)


if USE == "is-database":
    time.sleep(0.5)
elif not query():
    sys.exit("no database")
if USE == "in-background":
    threading.Thread(target=poll).start()
listener = socket.create_server(("", PORT))
while True:
    with listener.accept()[0] as peer:
        try:
            if peer.recv(1000) and USE == "in-requests":
                query()
            peer.sendall(b"HTTP/1.1 204 -\r\nConnection: close\r\n\r\n")
        except OSError:
            pass
