"""Prints what a service sees of the network. Docker and virtual time must print the same."""

import fcntl
import os
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

PORT = 8000
STRANGER = "10.213.3.10"


def forever(step: Callable[[], object]) -> None:
    def repeat() -> None:
        while True:
            attempt(step)

    threading.Thread(target=repeat).start()


def attempt(function: Callable[..., object], *arguments: object) -> object:
    try:
        return function(*arguments)
    except OSError as error:
        return type(error).__name__


def answer_datagrams(port: int, answer: Callable[[bytes, str], bytes]) -> None:
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("0.0.0.0", port))

    def step() -> None:
        request, sender = server.recvfrom(512)
        Path(f"/shared/datagram-{port}-{request.hex()}").touch()
        server.sendto(answer(request, sender[0]), sender)

    forever(step)


def answer_connections(listener: socket.socket, answer: Callable[[socket.socket], object]) -> None:
    def step() -> None:
        with listener.accept()[0] as connection:
            connection.sendall(str(answer(connection)).encode())

    forever(step)


def answer_query(query: bytes, _sender: str) -> bytes:
    """A name server that knows only `forwarded.test`."""
    if b"\x09forwarded" not in query:
        return query[:2] + b"\x85\x83" + query[4:]
    record = struct.pack("!HHHIH4B", 0xC00C, 1, 1, 60, 4, 10, 213, 1, 77)
    return query[:2] + struct.pack("!5H", 0x8580, 1, 1, 0, 0) + query[12:] + record


def credentials(connection: socket.socket) -> object:
    return struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))


def serve() -> None:
    answer_datagrams(PORT, lambda _, sender: sender.encode())
    answer_connections(socket.create_server(("0.0.0.0", PORT)), lambda connection: connection.getpeername()[0])
    Path(f"/shared/ready-{socket.gethostname()}").touch()


def serve_all() -> None:
    answer_datagrams(53, answer_query)
    for path, mode in ("/shared/open", 0o666), ("/shared/private", 0o660):
        answer_connections(socket.create_server(path, family=socket.AF_UNIX), credentials)
        os.chmod(path, mode)
    os.mkfifo("/shared/fifo")
    with open("/shared/lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        serve()
        Path("/shared/fifo").write_text("through a pipe")
        time.sleep(0.1)


def show_routes() -> None:
    rows = [line.split() for line in Path("/proc/net/route").read_text().splitlines()[1:]]
    for route in sorted((row[1], row[7], row[2]) for row in rows):
        print("route", *(socket.inet_ntoa(bytes.fromhex(address)[::-1]) for address in route))
    print("devices", sorted(name for _, name in socket.if_nameindex() if name.startswith("eth")))
    addresses = [path.read_text() for path in Path("/sys/class/net").glob("eth*/address")]
    print("has the fixed MAC address:", "02:00:00:00:00:07\n" in addresses)


def look_up(name: str) -> list[str]:
    return socket.gethostbyname_ex(name)[2]


def show_names() -> None:
    names = "peer PEER peer. named peer-host dotted.alias behind linked peer.outer peer.inner named.inner behind.outer"
    for name in [*names.split(), "dotted.alias.outer", "stranger", "listed", "forwarded.test"]:
        print(name, attempt(look_up, name))
    print("replicas", sorted({tuple(look_up("replica")) for _ in range(30)}))
    hostnames = [path.name.removeprefix("ready-") for path in Path("/shared").glob("ready-*")]
    print("by hostname", sorted(str(attempt(look_up, name)) for name in hostnames))
    for address in "10.213.1.10", "10.213.2.10", "10.213.2.3":
        print("there and back", address, look_up(socket.gethostbyaddr(address)[0]))
    print("back from a stranger", attempt(socket.gethostbyaddr, STRANGER))
    print("addresses of the host:", len(look_up("machine")))
    print(sorted(line for line in Path("/etc/hosts").read_text().splitlines() if "own" in line))
    print([line for line in Path("/etc/resolv.conf").read_text().splitlines() if line[:1].isalpha()])


def exchange(kind: socket.SocketKind, host: str, port: int = PORT) -> object:
    """Our address, as each end sees it."""
    with socket.socket(type=kind) as client:
        client.settimeout(5)
        client.connect((host, port))
        if kind == socket.SOCK_DGRAM:
            client.send(b"\x01")
        return client.getsockname()[0], client.recv(64).decode()


def show_traffic() -> None:
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        for host in "10.213.2.10", "10.213.1.10", "replica":
            print(kind.name, host, attempt(exchange, kind, host), attempt(exchange, kind, host, PORT + 1))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect((STRANGER, PORT))
        print("the default route begins at", client.getsockname()[0])
        client.send(b"\x02")
    time.sleep(0.2)
    print("datagrams that arrived:", sorted(path.name for path in Path("/shared").glob(f"datagram-{PORT}-*")))


def read_socket(path: str) -> object:
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(path)
        return credentials(client), client.recv(64).decode()


def show_volume() -> None:
    for path in "/shared/open", "/shared/private":
        print(path, attempt(read_socket, path))
    print(Path("/shared/fifo").read_text())
    with open("/shared/lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        print("has the lock")


def probe() -> None:
    while len(list(Path("/shared").glob("ready-*"))) < 4:
        time.sleep(0.1)
    show_routes()
    show_names()
    show_traffic()
    show_volume()


globals()[sys.argv[1]]()
