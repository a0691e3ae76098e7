"""`assize load` and `assize proxy`, beside the fastest usual tool for each protocol."""

import subprocess
from dataclasses import replace

from .processes import ASSIZE, MEASURED_CORE, PROGRAMS, SERVER_CORE, Cost, Failure, Missing, assize, run, serving
from .row import Baseline, Job, Row, Setup, write
from .web import CONNECTIONS, HTTP, HTTP2, K6, TLS, k6, start_nginx

WRK = Baseline("wrk", max_ratio=1)
H2LOAD = Baseline("h2load", max_ratio=1)

PROXY_PORT = 8090
PROXY = f"127.0.0.1:{PROXY_PORT}"
WEBSOCKET_PORT = 8091
# Debian's `python3-websockets` is installed for this interpreter.
SYSTEM_PYTHON = "/usr/bin/python3"


def load(url: str, requests: int, *options: str) -> Cost:
    cost = assize("load", url, "--processes", CONNECTIONS, "--requests", requests, "--json", *options)
    return cost.expect(rf'"answered":{requests}\b')


def wrk(url: str, requests: int) -> Cost:
    """wrk takes a duration and no count, so its time is scaled."""
    cost = run("wrk", "--threads=1", f"--connections={CONNECTIONS}", "--duration=1s", url)
    if "Non-2xx" in cost.output or "Socket errors" in cost.output:
        raise Failure(f"wrk had errors: {cost.output}")
    return cost.times(requests / int(cost.find(r"(\d+) requests in")))


def h2load(url: str, requests: int) -> Cost:
    return run("h2load", f"--clients={CONNECTIONS}", f"--requests={requests}", url).expect(rf" {requests} succeeded")


def http(name: str, size: int, url: str, peer: Baseline) -> Row:
    options = ["--insecure"] if url.startswith("https") else []
    options += ["--http2"] if peer == H2LOAD else []
    run_peer = h2load if peer == H2LOAD else wrk

    def prepare(setup: Setup) -> Job:
        start_nginx(setup)
        return Job(lambda: load(url, setup.size, *options), lambda: run_peer(url, setup.size))

    return Row(f"load: {name}", size, "requests", peer, prepare)


GRPC_SCHEMA = """
syntax = "proto3";
package bench;
service Echo { rpc Call(Message) returns (Message); }
message Message { string text = 1; }
"""

# Like `assize load`, it does not decode the responses.
GRPC_SCRIPT = """
import grpc from 'k6/net/grpc';
const client = new grpc.Client();
client.load([], 'echo.proto');
export default function () {
  if (__ITER === 0) client.connect('ADDRESS', { plaintext: true });
  const response = client.invoke('bench.Echo/Call', { text: 'hello' }, { discardResponseMessage: true });
  check(response, { ok: (r) => r.status === grpc.StatusOK });
}
"""


def grpc(setup: Setup) -> Job:
    start_nginx(setup)
    options = ["--proto", write("echo.proto", GRPC_SCHEMA), "--data", '{"text": "hello"}']
    return Job(
        lambda: load(f"grpc://{HTTP2}/bench.Echo/Call", setup.size, *options),
        lambda: k6(GRPC_SCRIPT.replace("ADDRESS", HTTP2), setup.size),
    )


WEBSOCKET_SCRIPT = """
import ws from 'k6/ws';
export default function () {
  let received = 0;
  ws.connect('URL', (socket) => {
    socket.on('open', () => socket.send('hello'));
    socket.on('message', () => (++received < MESSAGES ? socket.send('hello') : socket.close()));
  });
  check(received, { all: (count) => count === MESSAGES });
}
"""


def websocket(setup: Setup) -> Job:
    if subprocess.call(["env", SYSTEM_PYTHON, "-c", "import websockets"], stderr=subprocess.DEVNULL) != 0:
        raise Missing("`python3-websockets` is missing")
    setup.servers.enter_context(serving(WEBSOCKET_PORT, SYSTEM_PYTHON, PROGRAMS / "echo_server.py", WEBSOCKET_PORT))
    url = f"ws://127.0.0.1:{WEBSOCKET_PORT}/"
    # Each of k6's users opens one socket, as ours do. The run that measures k6's start sends one message on each.
    script = WEBSOCKET_SCRIPT.replace("URL", url).replace("MESSAGES", f"(__ITER ? {setup.size // CONNECTIONS} : 1)")
    return Job(lambda: load(url, setup.size, "--data", "hello"), lambda: k6(script, CONNECTIONS))


HAPROXY_CONFIGURATION = f"""
global
    nbthread 1
    maxconn 200
listen proxy
    mode http
    timeout connect 5s
    timeout client 5s
    timeout server 5s
    bind {PROXY}
    server nginx {HTTP}
"""


def proxy(setup: Setup) -> Job:
    def cost_of(*command: str) -> Cost:
        with serving(PROXY_PORT, *command, core=MEASURED_CORE) as server:
            start = server.cost()
            sender = ["taskset", "-c", SERVER_CORE, ASSIZE, "load", f"http://{PROXY}/small"]
            run(*sender, "--processes", CONNECTIONS, "--requests", setup.size)
            whole = server.cost()
        return replace(whole, cpu_seconds=whole.cpu_seconds - start.cpu_seconds)

    start_nginx(setup)
    configuration = write("haproxy.cfg", HAPROXY_CONFIGURATION)
    return Job(lambda: cost_of(ASSIZE, "proxy", PROXY, HTTP), lambda: cost_of("haproxy", "-db", "-f", configuration))


ROWS = [
    http("HTTP/1.1, 64 bytes", 50_000, f"http://{HTTP}/small", WRK),
    http("HTTP/1.1, 100 kB", 20_000, f"http://{HTTP}/page.html", WRK),
    http("HTTP/1.1 with TLS, 64 bytes", 40_000, f"https://{TLS}/small", WRK),
    http("HTTP/2 with TLS, 64 bytes", 30_000, f"https://{TLS}/small", H2LOAD),
    http("HTTP/2 with TLS, 100 kB", 5000, f"https://{TLS}/page.html", H2LOAD),
    Row("load: gRPC", 10_000, "calls", K6, grpc),
    Row("load: WebSocket", 16_000, "messages", K6, websocket),
    Row("proxy: 64 bytes", 20_000, "requests", Baseline("haproxy"), proxy),
]
