"""With `HOST PORT`, a server that counts requests. Without, tests of what each toxic does to its traffic."""

import http.client
import json
import os
import socket
import socketserver
import sys
import time
import unittest


class CountingHandler(socketserver.StreamRequestHandler):
    count = 0

    def handle(self):
        for size in self.rfile:
            CountingHandler.count += 1
            self.wfile.write(b"%*d\n" % (int(size), CountingHandler.count))


def api(method, path, **body):
    connection = http.client.HTTPConnection(os.environ["TOXIPROXY_URL"].removeprefix("http://"))
    connection.request(method, path, json.dumps(body))
    answer = json.loads(connection.getresponse().read() or "{}")
    connection.close()
    assert "error" not in answer, answer
    return answer


def add(toxic, stream="downstream", **attributes):
    api("POST", "/proxies/store/toxics", name="it", type=toxic, stream=stream, attributes=attributes)


def ask(connection, size=0):
    connection.sendall(b"%d\n" % size)
    with connection.makefile() as replies:
        return int(replies.readline())


class Toxics(unittest.TestCase):
    def setUp(self):
        api("POST", "/reset")
        self.address = tuple(api("GET", "/proxies/store")["listen"].split(":"))
        self.open = self.connect()
        self.count = ask(self.open)

    def connect(self):
        return self.enterContext(socket.create_connection(self.address, timeout=10))

    def requests_that_arrived(self):
        api("POST", "/reset")
        return ask(self.connect()) - 1 - self.count

    def assert_took(self, seconds, start):
        """Only virtual time has an upper bound, because the machine may be busy."""
        self.assertGreater(time.monotonic() - start, seconds * 0.95)
        if "IS_VIRTUAL" in os.environ:
            self.assertLess(time.monotonic() - start, seconds * 1.2)

    def test_disabling_closes_and_refuses_connections(self):
        api("POST", "/proxies/store", enabled=False)
        self.assertRaises(ConnectionResetError, self.open.recv, 1)
        self.assertRaises(ConnectionRefusedError, self.connect)
        api("POST", "/proxies/store", enabled=True)
        self.assertEqual(ask(self.connect()), self.count + 1)

    def test_latency_delays_one_direction_and_no_handshake(self):
        for stream in ["upstream", "downstream"]:
            add("latency", stream, latency=5000)
            api("PATCH", "/proxies/store/toxics/it", attributes={"latency": 300})
            start = time.monotonic()
            ask(self.connect())
            self.assert_took(0.3, start)
            api("DELETE", "/proxies/store/toxics/it")

    def test_bandwidth_is_in_kilobytes(self):
        add("bandwidth", rate=100)
        start = time.monotonic()
        ask(self.open, 50_000)
        self.assert_took(0.5, start)

    def test_a_timeout_of_zero_drops_data_and_its_removal_closes(self):
        for stream, arrived in [("upstream", 0), ("downstream", 1)]:
            self.setUp()
            add("timeout", stream)
            connection = self.connect()
            connection.settimeout(0.3)
            self.assertRaises(TimeoutError, ask, connection, 100_000)
            self.assertEqual(self.requests_that_arrived(), arrived)
            connection.settimeout(10)
            self.assertRaises(ConnectionResetError, connection.recv, 1)

    def test_a_timeout_closes_idle_connections_and_later_ones(self):
        add("timeout", timeout=300)
        self.assertRaises(ConnectionResetError, self.open.recv, 1)
        api("GET", "/version")
        start = time.monotonic()
        self.assertRaises(ConnectionResetError, ask, self.connect())
        self.assert_took(0.3, start)

    def test_reset_peer_waits_for_data(self):
        for stream, arrived in [("upstream", 0), ("downstream", 1)]:
            self.setUp()
            add("reset_peer", stream, timeout=300)
            start = time.monotonic()
            self.assertRaises(ConnectionResetError, ask, self.open)
            self.assert_took(0.3, start)
            self.assertEqual(self.requests_that_arrived(), arrived)

    def test_latency_delays_a_large_reply_once(self) -> None:
        add("latency", latency=400)
        start = time.monotonic()
        ask(self.open, 300_000)
        self.assert_took(0.4, start)
        self.assertLess(time.monotonic() - start, 1.9, "a delay for each window takes five times as long")

    def test_held_data_arrives_after_the_removal(self) -> None:
        add("latency", latency=60_000)
        self.open.sendall(b"1000000\n")
        time.sleep(0.1)
        api("POST", "/reset")
        with self.open.makefile("rb") as replies:
            self.assertEqual(len(replies.readline()), 1_000_001)
        self.assertEqual(ask(self.open), self.count + 2)

    def test_limit_data_closes_a_share_of_the_connections_in_order(self) -> None:
        api("POST", "/proxies/store/toxics", Type="limit_data", Toxicity=0.5, Attributes={"Bytes": 3000})
        lengths = set()
        for _ in range(24):
            with self.connect().makefile("rwb") as stream:
                stream.write(b"5000\n")
                stream.flush()
                lengths.add(len(stream.readline()))
        self.assertEqual(lengths, {3000, 5001})

    def test_two_proxies_of_a_link_are_independent(self) -> None:
        def connect(name: str) -> socket.socket:
            host, port = api("GET", "/proxies")[name]["listen"].split(":")
            return self.enterContext(socket.create_connection((host, port), timeout=10))

        for broken, spared in [("store", "twin"), ("twin", "store")]:
            kept = connect(spared)
            api("POST", f"/proxies/{broken}/toxics", type="reset_peer")
            self.assertRaises(ConnectionResetError, ask, connect(broken))
            api("POST", f"/proxies/{broken}", enabled=False)
            self.assertRaises(ConnectionRefusedError, connect, broken)
            self.assertEqual(ask(kept) + 1, ask(connect(spared)))
            api("POST", "/reset")

    def test_a_slicer_pauses_between_its_pieces(self) -> None:
        add("slicer", average_size=10, delay=20_000)
        start = time.monotonic()
        self.assertEqual(ask(self.open, 79), self.count + 1)
        self.assert_took(0.14, start)

    def test_slow_close_delays_only_the_end(self) -> None:
        add("slow_close", delay=200)
        start = time.monotonic()
        ask(self.open)
        self.open.shutdown(socket.SHUT_WR)
        self.assertEqual(self.open.recv(1), b"")
        self.assert_took(0.2, start)


if len(sys.argv) == 3:
    server = socketserver.ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), CountingHandler)
    server.handle_error = lambda *_: None
    server.serve_forever()
else:
    unittest.main()
