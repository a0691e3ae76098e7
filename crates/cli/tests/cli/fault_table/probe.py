"""Exchanges UDP and TCP with all other hosts of a run, and logs what it observes as lines of JSON.

    probe.py TICK node IP CLIENT_PORT PEER_PORT OTHER_PORT [DIR]    with DIR, it also watches its machine
    probe.py TICK client IP,PEER_PORT,OTHER_PORT...                 a client program whose ids are its clock

Hosts are numbered: the nodes, then the client. Port 0 is `peer`, and port 1 is `other`. A datagram
goes from one of them to the opposite one, and carries all addresses, so that nodes learn them.
If the variable NAMES lists the nodes, they keep looking each other up instead.
"""

import errno
import json
import os
import random
import select
import signal
import socket
import sys
import threading
import time

TICK = float(sys.argv[1])
TICKS_PER_REQUEST = 2
# Less than the second after which a SYN is sent again.
TIMEOUT = 0.7
DATAGRAM_BYTES = 1000
LEADER = 2
CONTENT = b"x" * 32768
# A power cut may spare nine pages in ten, so it takes many to be sure of a loss.
UNSYNCED = CONTENT * 16
OUTCOMES = {b"HTTP/1.1 200": "reply", b"HTTP/1.1 503": "503", b"": "closed"}
STARTED = time.monotonic()

lines: list[str] = []


def log(event, **fields):
    lines.append(json.dumps({"event": event, "at": time.monotonic(), **fields}) + "\n")


def note(what):
    log("note", what=what)


def flush():
    taken = [lines.pop(0) for _ in range(len(lines))]
    os.write(2, "".join(taken).encode())


class Connection:
    """Sends one request and logs its outcome, or stays idle and logs that it broke."""

    def __init__(self, probe, peer, port, is_idle):
        self.probe = probe
        self.path = {"peer": peer, "port": port}
        self.is_idle = is_idle
        self.is_open = False
        self.sent = time.monotonic()
        self.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        probe.connections.append(self)
        probe.watch(self.socket, self.on_ready, select.POLLOUT)
        error = self.socket.connect_ex(probe.address(peer, port))
        if error not in (0, errno.EINPROGRESS):
            self.end(errno.errorcode[error])

    def on_ready(self, _):
        try:
            if self.is_open:
                self.end(OUTCOMES.get(self.socket.recv(100)[:12], "garbage"))
            elif error := self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                self.end(errno.errorcode[error])
            else:
                self.is_open = True
                self.probe.watch(self.socket, self.on_ready)
                if not self.is_idle:
                    self.socket.send(f"ECHO /{self.sent} HTTP/1.1\r\n\r\n".encode())
        except OSError as error:
            self.end(errno.errorcode[error.errno])

    def end(self, outcome):
        if not self.is_idle:
            log("request", what=outcome, sent=self.sent, **self.path)
        elif self.is_open:
            log("broken", **self.path)
        self.close()

    def close(self):
        self.probe.connections.remove(self)
        self.probe.close(self.socket)


class Probe:
    def __init__(self, ip, ports):
        self.poll = select.poll()
        self.handlers = {}
        self.connections = []
        self.hosts = []
        self.index = None
        self.starts = {}
        self.resolved = {}
        self.udp = [socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) for _ in ports]
        for udp, port in zip(self.udp, ports, strict=True):
            # Datagrams for a stopped container wait in this buffer for ARP.
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
            udp.bind((ip, port))
            self.watch(udp, self.on_datagram)

    def address(self, host, port):
        return self.resolved.get(host, self.hosts[host][0]), int(self.hosts[host][1 + port])

    def watch(self, file, handler, events=select.POLLIN):
        self.handlers[file.fileno()] = lambda: handler(file)
        self.poll.register(file, events)

    def close(self, file):
        del self.handlers[file.fileno()]
        self.poll.unregister(file)
        file.close()

    def on_datagram(self, udp):
        self.hosts, self.index, peer, started, sent = json.loads(udp.recv(DATAGRAM_BYTES))
        log("datagram", peer=peer, port=self.udp.index(udp), sent=sent)
        if self.starts.setdefault(peer, started) != started:
            # A node that has lost power has closed nothing.
            self.starts[peer] = started
            for connection in [it for it in self.connections if it.path["peer"] == peer]:
                connection.close()

    def on_connect(self, listener):
        self.watch(listener.accept()[0], self.on_request)

    def on_request(self, client):
        try:
            method, argument = client.recv(1000).decode().split()[:2]
            if method == "ECHO":
                log("served", sent=float(argument[1:]))
                client.send(b"HTTP/1.1 200 OK\r\n\r\n")
                return
            if argument != "/leader":
                note(argument[1:])
            status = 503 if argument == "/leader" and self.index != LEADER else 200
            client.send(f"HTTP/1.1 {status} X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())
        except (OSError, ValueError):
            pass
        self.close(client)

    def send_datagrams(self, paths):
        sent = time.monotonic()
        log("tick", sent=sent)
        for peer, port in paths:
            message = json.dumps([self.hosts, peer, self.index, STARTED, sent]).ljust(DATAGRAM_BYTES)
            try:
                self.udp[1 - port].sendto(message.encode(), self.address(peer, port))
            except BlockingIOError:
                pass
            except OSError as error:
                note(f"cannot send: {error}")

    def connect(self, paths, with_requests):
        for peer, port in paths:
            if with_requests:
                Connection(self, peer, port, is_idle=False)
            if not any(it.is_idle and it.path == {"peer": peer, "port": port} for it in self.connections):
                Connection(self, peer, port, is_idle=True)

    def tick(self, count):
        paths = [(peer, port) for peer in range(len(self.hosts)) for port in (0, 1) if peer != self.index]
        # Otherwise a full queue would always drop the same ones.
        random.shuffle(paths)
        # Any jitter could swap the two of a path.
        self.send_datagrams(paths)
        self.send_datagrams(paths)
        expired = time.monotonic() - TIMEOUT
        for connection in list(self.connections):
            if connection.sent < expired and not (connection.is_idle and connection.is_open):
                connection.end("timeout")
        to_nodes = [(peer, port) for peer, port in paths if peer < len(self.hosts) - 1]
        self.connect(to_nodes, with_requests=count % TICKS_PER_REQUEST == 0)
        flush()

    def run(self):
        for count in range(round(600 / TICK)):
            due = time.monotonic() + TICK
            self.tick(count)
            while (left := due - time.monotonic()) > 0:
                # A kill must not take more than the last moments of the log.
                ready = self.poll.poll(1000 * (min(left, 0.02) if lines else left))
                if lines and not ready:
                    flush()
                for handler, descriptor in [(self.handlers[it], it) for it, _ in ready]:
                    if self.handlers.get(descriptor) is handler:
                        handler()


def write(name, content, sync):
    with open(os.open(name, os.O_WRONLY | os.O_CREAT), "wb", buffering=0) as file:
        file.write(content)
        if sync:
            os.fsync(file)


def inspect_files():
    try:
        with open("kept", "rb") as kept, open("cached", "rb") as cached:
            content = kept.read()
            if content != CONTENT:
                note("truncated" if len(content) < len(CONTENT) else "corrupt")
            if cached.read() != UNSYNCED:
                note("unsynced data lost")
    except FileNotFoundError:
        note("no files")
    write("kept", CONTENT, sync=True)
    write("cached", UNSYNCED.upper(), sync=True)
    write("cached", UNSYNCED, sync=False)


def watch_machine():
    offset = time.time() - time.monotonic()
    calls = {"slow sync": lambda: write("scratch", b"x", sync=True), "held": lambda: os.access(".", os.R_OK)}
    while not time.sleep(0.4):
        if step := round(time.time() - time.monotonic() - offset):
            note(f"clock {step:+} s")
        for name, call in calls.items():
            began = time.monotonic()
            try:
                call()
            except OSError as error:
                note(errno.errorcode[error.errno])
            # Anything longer is a pause.
            if 0.15 < time.monotonic() - began < 1:
                note(name)


def watch_worker():
    while True:
        _, status = os.waitpid(os.posix_spawn("/bin/sleep", ["sleep", "9999"], {}), 0)
        if status != signal.SIGKILL:
            return
        note("worker killed")


def watch_name(probe: Probe, host: int, name: str) -> None:
    errors = {socket.EAI_AGAIN: "lookup failed", socket.EAI_NONAME: "name not found"}
    while True:
        began = time.monotonic()
        try:
            probe.resolved[host] = socket.gethostbyname(f"{name}.")
        except socket.gaierror as error:
            # Another node may have no name because it is down.
            if host == probe.index:
                has_waited = time.monotonic() - began > TIMEOUT
                note("lookup timed out" if has_waited else errors.get(error.args[0], str(error)))
        time.sleep(TICK)


def inspect_address() -> None:
    """Compares its address in /etc/hosts with those of earlier starts."""
    address = socket.gethostbyname(socket.gethostname())
    if not os.path.exists(address):
        note("new address")
        write(address, b"", sync=False)


def terminate(*_):
    note("SIGTERM")
    flush()
    os._exit(0)


def node(ip, client_port, peer_port, other_port, folder=None):
    signal.signal(signal.SIGTERM, terminate)
    note("start")
    if folder:
        os.chdir(folder)
        inspect_files()
        threading.Thread(target=watch_machine, daemon=True).start()
        threading.Thread(target=watch_worker, daemon=True).start()
    probe = Probe(ip, [int(peer_port), int(other_port)])
    if names := os.environ.get("NAMES"):
        inspect_address()
        for host, name in enumerate(names.split()):
            threading.Thread(target=watch_name, args=(probe, host, name), daemon=True).start()
    for port in (peer_port, other_port, client_port):
        probe.watch(socket.create_server((ip, int(port)), backlog=1024), probe.on_connect)
    probe.run()


def answer(requests):
    if not requests.readline():
        sys.exit()
    print(json.dumps({"outcome": "ok", "value": time.monotonic_ns()}), flush=True)


def client(*nodes):
    hosts = [text.split(",") for text in nodes]
    with socket.socket(type=socket.SOCK_DGRAM) as route:
        route.connect((hosts[0][0], int(hosts[0][1])))
        ip = route.getsockname()[0]
    probe = Probe(ip, [0, 0])
    probe.hosts = [*hosts, [ip, *(udp.getsockname()[1] for udp in probe.udp)]]
    probe.index = len(hosts)
    probe.watch(sys.stdin, answer)
    probe.run()


{"node": node, "client": client}[sys.argv[2]](*sys.argv[3:])
