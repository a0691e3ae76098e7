"""Network scenarios. Each runs on n1, the server, and on n2, the client."""

import errno
import fcntl
import os
import select
import signal
import socket
import struct
import sys
import time
from collections.abc import Callable

SERVER = socket.gethostname() == "n1"
ADDRESS = ("10.0.0.1", 7000)
START = time.monotonic()
SOCKET, TCP = socket.SOL_SOCKET, socket.IPPROTO_TCP


def now() -> float:
    return time.monotonic() - START


def until(second: float) -> None:
    time.sleep(max(0, second - now()))


def fails(code: int, call: Callable[[], object]) -> None:
    try:
        result = call()
    except OSError as error:
        result = error.errno
    assert result == code, f"{result!r} instead of {errno.errorcode[code]} at {now()}"


def connections(count: int = 1) -> list[socket.socket]:
    if SERVER:
        with socket.create_server(ADDRESS) as listener:
            return [listener.accept()[0] for _ in range(count)]
    until(1)
    return [socket.create_connection(ADDRESS) for _ in range(count)]


def drain(receiver: socket.socket) -> bytes:
    return b"".join(iter(lambda: receiver.recv(1 << 20), b""))


def idle() -> None:
    until(100)


def stall(sender: socket.socket) -> None:
    """Fills the buffers of a peer that reads from second 5 on."""
    sender.setsockopt(SOCKET, socket.SO_SNDBUF, 10_000)
    sender.setsockopt(SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 1, 0))
    assert sender.getsockopt(SOCKET, socket.SO_SNDBUF) == 20_000
    assert sender.send(bytes(10 << 20)) == 20_000 + 8192
    fails(errno.EAGAIN, lambda: sender.send(b"x", socket.MSG_DONTWAIT))
    edges = select.epoll()
    edges.register(sender, select.EPOLLOUT | select.EPOLLET)
    assert not select.select([], [sender], [], 1)[1]
    assert edges.poll() and 5 < now() < 5.1
    sender.sendall(bytes(1 << 20))
    sender.close()


def small_listener(address: tuple[str, int]) -> socket.socket:
    listener = socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
    listener.setsockopt(SOCKET, socket.SO_RCVBUF, 4096)
    listener.bind(address)
    listener.listen()
    return listener


def read_late(listener: socket.socket) -> None:
    receiver = listener.accept()[0]
    until(5)
    assert len(drain(receiver)) == 20_000 + 8192 + (1 << 20) and now() < 6


def backpressure() -> None:
    if SERVER:
        read_late(small_listener(ADDRESS))
    else:
        stall(connections()[0])


def backpressure_within_a_node() -> None:
    address = ("127.0.0.1" if SERVER else "::1", 7000)
    listener = small_listener(address)
    if os.fork() == 0:
        read_late(listener)
    else:
        stall(socket.create_connection(address))
        assert os.wait()[1] == 0


def transfer() -> None:
    data = bytes(range(251)) * 20_000
    [peer] = connections()
    if SERVER:
        assert drain(peer) == data * 3
        return
    with open("/tmp/data", "w+b") as file:
        file.write(data)
        file.seek(0)
        peer.sendmsg([data[:1000], data[1000:]])
        peer.sendfile(file)
        peer.sendall(data)


def one_way() -> None:
    [peer] = connections()
    until(3)
    if SERVER:
        received = 0
        while select.select([peer], [], [], 1)[0]:
            received += len(peer.recv(1 << 20))
        assert received == 2 << 20, "one window arrives without acknowledgements"
        assert received + len(drain(peer)) == 8 << 20
    else:
        peer.sendall(bytes(8 << 20))
        assert 5 < now() < 7


def power_cut() -> None:
    silent, probing, limited = connections(3)
    if SERVER:
        idle()
    probing.setsockopt(SOCKET, socket.SO_KEEPALIVE, 1)
    for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT:
        probing.setsockopt(TCP, option, 2)
    fails(errno.ETIMEDOUT, lambda: probing.recv(1))
    assert round(now()) == 7
    limited.setsockopt(TCP, socket.TCP_USER_TIMEOUT, 3000)
    limited.send(b"x")
    select.select([limited], [], [])
    assert limited.getsockopt(SOCKET, socket.SO_ERROR) == errno.ETIMEDOUT
    assert round(now()) == 10
    fails(errno.ECONNREFUSED, lambda: socket.create_connection(ADDRESS))
    assert round(now()) == 25, "the first SYN after the restart is answered"
    assert not select.select([silent], [], [], 0)[0]
    silent.send(b"x")
    fails(errno.ECONNRESET, lambda: silent.recv(1))


def interrupted_connect() -> None:
    if SERVER:
        connections()
        return
    client = socket.socket()
    client.setsockopt(SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 1, 0))
    fails(errno.EINPROGRESS, lambda: client.connect(ADDRESS))
    client.setsockopt(SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 0, 0))
    signal.signal(signal.SIGALRM, lambda *_: fails(errno.ENOTCONN, client.getpeername))
    signal.alarm(1)
    client.connect(ADDRESS)
    assert round(now()) == 7 and client.getpeername() == ADDRESS


def full_backlog() -> None:
    if SERVER and os.fork() == 0:
        listener = socket.create_server(ADDRESS, backlog=1)
        until(3.5)
        accepted = [listener.accept() for _ in range(3)]
        assert {peer[0] for _, peer in accepted} == {"10.0.0.1", "10.0.0.2"}
        listener.accept()
        return
    until(1)
    kept = [socket.create_connection(ADDRESS)]
    until(1.1 if SERVER else 1.2)
    kept.append(socket.create_connection(ADDRESS))
    assert round(now()) == 4
    assert not SERVER or os.wait()[1] == 0


def closing() -> None:
    half, aborted, closed = connections(3)
    if SERVER:
        assert drain(half) == b"request"
        half.sendall(b"response")
        half.close()
        aborted.setsockopt(SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        aborted.close()
        closed.close()
        return
    half.sendall(b"request")
    half.shutdown(socket.SHUT_WR)
    fails(errno.EPIPE, lambda: half.send(b"x"))
    assert drain(half) == b"response"
    fails(errno.ECONNRESET, lambda: aborted.recv(1))
    assert closed.recv(1) == b"" and closed.send(b"x") == 1
    time.sleep(1)
    fails(errno.EPIPE, lambda: closed.send(b"x"))


def kernel_timers() -> None:
    if not SERVER:
        [client] = connections()
        until(2)
        client.send(b"x", socket.MSG_MORE)
        drain(client)
        return
    with socket.socket() as listener:
        listener.setsockopt(TCP, socket.TCP_DEFER_ACCEPT, 10)
        listener.bind(ADDRESS)
        listener.listen()
        with listener.accept()[0] as accepted:
            assert accepted.recv(1, socket.MSG_DONTWAIT) == b"x"
    assert round(now(), 1) == 2.2, "corked data leaves after 200 ms"
    until(60)
    fails(errno.EADDRINUSE, lambda: socket.socket().bind(ADDRESS))
    until(63)
    socket.socket().bind(ADDRESS)


def addresses() -> None:
    unbound, ipv6 = socket.socket(), socket.socket(socket.AF_INET6)
    unbound.listen()
    ipv6.bind(("::1", 0))
    assert (unbound.getsockname()[1], ipv6.getsockname()[1]) == (40_001, 40_002)
    fails(errno.EADDRINUSE, lambda: socket.create_server(("", 40_001)))
    if SERVER:
        listener = socket.create_server(
            ("", 7000), family=socket.AF_INET6, dualstack_ipv6=True
        )
        accepted, peer = listener.accept()
        assert peer == accepted.getpeername() == ("::ffff:10.0.0.2", 40_003, 0, 0)
        assert accepted.getsockname()[:2] == ("::ffff:10.0.0.1", 7000)
        return
    fails(errno.EADDRNOTAVAIL, lambda: socket.socket().bind(ADDRESS))
    [client] = connections()
    assert (client.getsockname(), client.getpeername()) == (("10.0.0.2", 40_003), ADDRESS)
    socket.socket().bind(("", 7000))
    if "eth0" in dict(socket.if_nameindex()).values():
        answer = fcntl.ioctl(client, 0x8915, struct.pack("40s", b"eth0"))  # SIOCGIFADDR
        assert socket.inet_ntoa(answer[20:24]) == "10.0.0.2"


def datagrams() -> None:
    udp = socket.socket(type=socket.SOCK_DGRAM)
    if SERVER:
        until(2)
        udp.bind(("", 7000))
        for expected in b"", b"one", bytes(65_507):
            assert udp.recvfrom(1 << 16) == (expected, ("10.0.0.2", 40_001))
        udp.sendto(b"reply", ("10.0.0.2", 40_001))
        return
    udp.connect(ADDRESS)
    assert udp.getsockname() == ("10.0.0.2", 40_001)
    udp.send(b"too early")
    fails(errno.ECONNREFUSED, lambda: udp.recv(1))
    until(3)
    fails(errno.EMSGSIZE, lambda: udp.send(bytes(65_508)))
    udp.send(b"")
    udp.sendmsg([b"o", b"ne"])
    os.write(udp.fileno(), bytes(65_507))
    assert udp.recv(10) == b"reply"


def shared_port() -> None:
    if SERVER:
        listeners = [socket.create_server(ADDRESS, reuse_port=True) for _ in range(2)]
        until(3)
        assert select.select(listeners, [], [], 0)[0] == listeners
        fails(errno.EADDRINUSE, lambda: socket.create_server(ADDRESS))
    else:
        connections(20)


def unix_sockets() -> None:
    os.chdir(os.environ["HOME"])
    listener = socket.socket(socket.AF_UNIX)
    listener.bind("socket")
    listener.listen()
    until(1)
    own, other = ("n1", "n2") if SERVER else ("n2", "n1")
    socket.socket(socket.AF_UNIX).connect(f"../{own}/socket")
    stranger = socket.socket(socket.AF_UNIX)
    fails(errno.ECONNREFUSED, lambda: stranger.connect(f"../{other}/socket"))
    until(2)


globals()[sys.argv[1]]()
