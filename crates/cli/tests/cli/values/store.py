"""An HTTP store that treats its values as a flaw says: `store.py IP PORT FLAW`."""

import os
import socket
import sys

ip, port, flaw = sys.argv[1:]
values = {}


def stored(key, value, is_late):
    if flaw == "crashes" and len(value) > 100:
        os._exit(3)
    if flaw == "cuts" or (flaw == "cuts-late" and is_late):
        return value[:100]
    if flaw == "tears":
        return value[:100] + values.get(key, value)[100:]
    if flaw == "parses":
        return value.rstrip(b".") if value.endswith(b".") else b"not a number"
    if flaw == "garbles" and is_late:
        return b"\x00\x9c\xfe"
    return value


missing = {"has-initial": b"3", "says-missing": b"no such key"}.get(flaw, b"null")
listener = socket.create_server((ip, int(port)))
writes = 0
while True:
    peer, _ = listener.accept()
    with peer, peer.makefile("rb") as lines:
        request = lines.readline().split()
        headers = {}
        while line := lines.readline().strip().lower():
            name, _, text = line.partition(b":")
            headers[name] = text
        if not request:
            continue
        method, key, _ = request
        if method == b"PUT":
            writes += 1
            values[key] = stored(key, lines.read(int(headers[b"content-length"])), is_late=writes > 10)
        body = values.get(key, missing) if method == b"GET" else b""
        peer.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
