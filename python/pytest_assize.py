"""A pytest plugin whose fixture `assize` breaks the system under test at one line of a test.

    def test_a_lost_reply_charges_once(assize):
        with assize.fault("lost-reply", source="app", target="db"):
            place_order(assize.url("app"), 1)
        assert charges(assize.url("app")) == [1]

`pytest --assize compose.yaml` starts the system. As a test command of a plan, pytest uses the run
that has started it. This file needs only pytest: copy it into an image, and add `-p pytest_assize`.
"""

from __future__ import annotations

import _socket
import contextlib
import importlib.util
import json
import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import IO, Any, ClassVar, TypedDict
from urllib.parse import urlsplit

import pytest

__all__ = ["ApiError", "Assize", "Fault"]

API_VARIABLE = "ASSIZE_API"
MAX_LOG_LINES = 100


class ApiError(Exception):
    """The run has refused a call, or has ended."""


class Assize:
    """The running system. Its faults are healed when the fixture ends."""

    def __init__(self) -> None:
        self._faults: list[Fault] = []
        self._start: float = call_api("GET", "/run")["time"]

    def nodes(self) -> list[str]:
        """The names of the nodes."""
        return [node["name"] for node in call_api("GET", "/nodes")]

    def url(self, node: str) -> str:
        """The URL of a node's endpoint, without a slash at its end."""
        __tracebackhide__ = True
        url: str | None = self._node(node)["url"]
        if url is None:
            raise ApiError(f"`{node}` has no endpoint; use `address({node!r}, PORT)`, or set `system.endpoints`")
        return url

    def host(self, node: str) -> str:
        """The name or address under which the test reaches a node."""
        __tracebackhide__ = True
        found = self._node(node)
        is_moved = any(name.isdigit() and int(name) != port for name, port in found["ports"].items())
        # With the container's port number, the test would reach any program of this machine.
        if found["host"] == "127.0.0.1" and (is_moved or not found["ports"]):
            raise ApiError(f"`{node}` does not have its own port numbers on 127.0.0.1; use `address({node!r}, PORT)`")
        return str(found["host"])

    def address(self, node: str, port: int) -> tuple[str, int]:
        """The host and port at which the test reaches a port of a node's container."""
        __tracebackhide__ = True
        found = self._node(node)
        reached = found["ports"].get(str(port), port)
        if found["host"] == "127.0.0.1" and reached not in found["ports"].values():
            raise ApiError(f"the port {port} of `{node}` is not published; list it under the service's `expose`")
        return found["host"], reached

    def fault(self, kind: str, *, source: str | None = None, **settings: object) -> Fault:
        """Starts a fault, and returns when it is in force.

        The settings are those of `[[faults.at]]` in a plan, with `source` for `from`.
        With `matching` or `call`, a `lost-reply`, `reset` or `delay` hits the next such call.
        """
        __tracebackhide__ = True
        if source is not None:
            settings["from"] = source
        # A plan's default is a share that suits a load, and would mostly miss a single request.
        if kind == "lost-reply" and "share" not in settings:
            settings = {"share": "100%", "limit": 1, **settings}
        names_call = "matching" in settings or "call" in settings
        has_event = "before" in settings or "after" in settings
        if kind in ("reset", "delay") and names_call and not has_event:
            settings = {"limit": 1, **settings}
        fault = Fault(call_api("POST", "/faults", {"kind": kind, **settings}))
        self._faults.append(fault)
        return fault

    @contextlib.contextmanager
    def pause_faults(self) -> Iterator[None]:
        """Heals the faults of the plan or the search, and keeps further ones out of the block."""
        __tracebackhide__ = True
        try:
            fail_on_error(call_api("POST", "/pause"))
            yield
        finally:
            call_api("DELETE", "/pause")

    def logs(self, node: str | None = None) -> list[str]:
        """The lines that a node, or all nodes, have logged since the fixture began."""
        __tracebackhide__ = True
        name = None if node is None else self._node(node)["name"]
        lines = call_api("GET", f"/logs?since={self._start}")["lines"]
        return [line["text"] for line in lines if name in (None, line["node"])]

    def _node(self, name: str) -> Any:
        """A node, or the first one of a role."""
        __tracebackhide__ = True
        for node in call_api("GET", "/nodes"):
            if name in (node["name"], node["role"]):
                return node
        raise ApiError(f"there is no node `{name}`; known: {', '.join(self.nodes())}")

    def _heal_all(self) -> None:
        """Heals the latest fault first, and goes on if one fails."""
        __tracebackhide__ = True
        with contextlib.ExitStack() as stack:
            for fault in self._faults:
                stack.push(fault)


class Fault:
    """A fault that a test has started. As a context manager, it is healed when the block ends."""

    def __init__(self, status: Any) -> None:
        self._status = status
        self._path = f"/faults/{status['id']}"
        self._has_ended = False

    @property
    def nodes(self) -> list[str]:
        """The nodes that it has hit."""
        return list(self._status["nodes"])

    @property
    def evidence(self) -> list[str]:
        """What it has affected. The list is complete after the heal."""
        return list(self._status["evidence"])

    @property
    def proven(self) -> bool:
        """Whether it has ended, and had an effect."""
        return bool(self._status["proven"])

    def heal(self) -> None:
        """Ends it, and waits until its nodes are ready. Fails the test if it met nothing."""
        __tracebackhide__ = True
        if self._has_ended:
            return
        self._end()
        fail_on_error(self._status)

    def wait(self) -> None:
        """Like `heal`, for a fault that ends by itself: a rolling restart, or one with `lasts`."""
        __tracebackhide__ = True
        call_api("GET", f"{self._path}/end")
        self.heal()

    def _end(self) -> None:
        __tracebackhide__ = True
        self._has_ended = True
        self._status = call_api("DELETE", self._path)

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        __tracebackhide__ = True
        if error_type is None:
            self.heal()
        else:
            # The block's own error says more than any that follows from it.
            with contextlib.suppress(ApiError):
                self._end()

    def __repr__(self) -> str:
        return f"<Fault #{self._status['id']} {self._status['text']}>"


@pytest.fixture
def assize() -> Iterator[Assize]:
    """The running system, whose faults last at most until the end of the test."""
    yield from system_fixture()


@pytest.fixture(scope="session")
def assize_session() -> Iterator[Assize]:
    """Like `assize`, for fixtures that several tests share."""
    yield from system_fixture()


def system_fixture() -> Iterator[Assize]:
    if not RunPlugin.api:
        hint = "run `pytest --assize compose.yaml`, or make pytest a test command of a plan"
        pytest.fail(f"this test needs a running system: {hint}", pytrace=False)
    system = Assize()
    yield system
    system._heal_all()


def call_api(method: str, path: str, body: object = None) -> Any:
    __tracebackhide__ = True
    url = urlsplit(RunPlugin.api)
    content = "" if body is None else json.dumps(body)
    request = f"{method} {url.path}{path} HTTP/1.0\r\nContent-Length: {len(content)}\r\n\r\n{content}"
    try:
        # Suites replace `http.client` and `socket` to record or forbid the traffic of their tests.
        with contextlib.closing(_socket.socket()) as connection:
            # A heal takes as long as its nodes need to start.
            connection.settimeout(None)
            connection.connect((url.hostname, url.port))
            connection.sendall(request.encode())
            response = b"".join(iter(lambda: connection.recv(1 << 16), b""))
        head, text = response.split(b"\r\n\r\n", 1)
        answer = json.loads(text)
    except (OSError, ValueError) as error:
        raise ApiError(f"the run does not answer, and may have ended: {error}") from None
    if int(head.split()[1]) >= 400:
        if "refusal" in answer:
            RunPlugin.refusals.append(answer["refusal"])
        raise ApiError(answer["error"])
    return answer


def fail_on_error(answer: Any) -> None:
    __tracebackhide__ = True
    if "error" in answer:
        pytest.fail(answer["error"])


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("assize", "faults with assize")
    group.addoption("--assize", metavar="FILE", help="start this Compose file, or this plan's system, for the tests")
    group.addoption(
        "--assize-set", metavar="KEY=VALUE", action="append", default=[], help="override a setting of that plan"
    )


def pytest_configure(config: pytest.Config) -> None:
    RunPlugin.api = os.environ.get(API_VARIABLE, "")
    if RunPlugin.api or config.getoption("assize"):
        config.pluginmanager.register(RunPlugin(), "assize-run")
    if config.getoption("assize") and not RunPlugin.api:
        config.pluginmanager.register(ChildRunPlugin(), "assize-child-run")


class RunPlugin:
    """Adds the faults and logs of the run to the report of a failed test, and tells the run of skips."""

    api = ""
    """The address of the run's fault API. Tests may clear the environment."""

    refusals: ClassVar[list[int]] = []
    """The ids of the refusals in the current setup, call or teardown of a test."""

    def __init__(self) -> None:
        self.test_start: float | None = None

    @pytest.fixture(autouse=True)
    def _assize_test(self) -> None:
        __tracebackhide__ = True
        self.test_start = call_api("GET", "/run")["time"]

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any, None]:
        report = (yield).get_result()
        if report.failed and RunPlugin.api:
            since = self.test_start or 0.0
            with contextlib.suppress(ApiError):
                sections = [("Faults", describe_faults(since)), ("Logs of the services", describe_logs(since))]
                report.sections += [(title, text) for title, text in sections if text]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.skipped and not hasattr(report, "wasxfail"):
            with contextlib.suppress(ApiError):
                for refusal in RunPlugin.refusals:
                    call_api("DELETE", f"/refusals/{refusal}")
        RunPlugin.refusals.clear()


class ChildRunPlugin:
    """Starts and ends a run outside of all tests, so that their time limits and marks do not apply to it."""

    def __init__(self) -> None:
        self.run: ChildRun | None = None
        self.outcomes: dict[str, str] = {}
        self.results: list[RunResult] = []
        self.has_begun_test = False
        self.has_failed = False

    # Not earlier: an xdist worker may get no test.
    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Iterator[None]:
        if self.run is None:
            run = ChildRun(item.config)
            item.config.add_cleanup(run.close)
            run.start()
            self.run = run
            RunPlugin.api = os.environ[API_VARIABLE]
        yield

    def pytest_fixture_setup(self) -> None:
        """Every test gets here, unless a mark skips it."""
        self.has_begun_test = True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if self.outcomes.get(report.nodeid) != "failed" and (report.when == "call" or not report.passed):
            is_expected_failure = report.skipped and hasattr(report, "wasxfail")
            self.outcomes[report.nodeid] = "xfailed" if is_expected_failure else report.outcome

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        self.results += getattr(node, "workeroutput", {}).pop("assize", [])

    # Last, because pytest may still have fixtures to end.
    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self.run is not None and self.has_begun_test and session.exitstatus != pytest.ExitCode.INTERRUPTED:
            self.results.append(self.run.finish(self.outcomes))
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["assize"] = self.results
        outcomes = {result["outcome"] for result in self.results}
        # One worker may skip all its tests, but a whole session that does has not reached the system.
        self.has_failed = "failed" in outcomes or outcomes == {"skipped"}
        if self.has_failed and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if self.results:
            terminalreporter.write_sep("-", "assize fails this session" if self.has_failed else "assize")
        for result in self.results:
            terminalreporter.write_line(result["summary"], red=self.has_failed)


class RunResult(TypedDict):
    """The end of a run, in a form that an xdist worker can send."""

    summary: str
    outcome: str
    """`passed`, `failed`, or `skipped` if all that the run lacks is a test that has passed."""


def describe_faults(since: float) -> str:
    lines = []
    for fault in call_api("GET", "/faults"):
        if fault["start"] is None or (fault["end"] is not None and fault["end"] <= since):
            continue
        end = "still in force" if fault["end"] is None else f"until {fault['end']:.3f} s"
        origin = "" if fault["requested"] else ", from the plan or the search"
        lines.append(f"{fault['start']:8.3f} s  #{fault['id']} {fault['text']}, {end}{origin}")
        lines += [f"{'':15}{evidence}" for evidence in fault["evidence"]]
    return "\n".join(lines)


def describe_logs(since: float) -> str:
    logs = call_api("GET", f"/logs?since={since}")
    shown = logs["lines"][-MAX_LOG_LINES:]
    omitted = logs["omitted"] + len(logs["lines"]) - len(shown)
    lines = [f"({omitted} earlier lines are in the run folder)"] if omitted else []
    lines += [f"{line['time']:8.3f} s  {line['node']}: {line['text']}" for line in shown]
    return "\n".join(lines)


# The test command of a child run. It hands its variables to pytest and ends with pytest's result. If
# pytest dies, the socket closes, so the run ends and removes what it has started.
STAND_IN = """
import json, os, socket, sys
connection = socket.socket(socket.AF_UNIX)
connection.connect(sys.argv[1])
names = [name for name in os.environ if name.startswith("ASSIZE_") or name == "TOXIPROXY_URL"]
connection.sendall(json.dumps({name: os.environ[name] for name in names}).encode())
connection.shutdown(socket.SHUT_WR)
output, exit_code = json.loads(connection.makefile().read() or '["pytest has died", 1]')
print(output)
sys.exit(exit_code)
"""


class ChildRun:
    """An `assize run` that lasts as long as the session. Its one test command stands in for pytest."""

    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.source: str = config.getoption("assize")
        self.settings: list[str] = config.getoption("assize_set")
        self.folder = folder_of(self.source, config)
        self.resources = contextlib.ExitStack()
        self.events = self.resources.enter_context(tempfile.TemporaryFile())
        self.errors = self.resources.enter_context(tempfile.TemporaryFile())

    def start(self) -> None:
        """Waits until the system is ready, and sets the variables of a test command."""
        with tempfile.TemporaryDirectory(prefix="assize-pytest-") as folder, socket.socket(socket.AF_UNIX) as listener:
            listener.bind(f"{folder}/socket")
            listener.listen()
            Path(folder, "stand_in.py").write_text(STAND_IN)
            command = [sys.executable, "-I", f"{folder}/stand_in.py", f"{folder}/socket"]
            settings = [f"--set={setting}" for setting in self.settings]
            self.spawn("run", "--json", "--test-name=pytest", *settings, self.source, "--", *command)
            while not select.select([listener], [], [], 0.1)[0]:
                self.check_start()
            self.check_start()
            self.connection = self.resources.enter_context(listener.accept()[0])
        self.ready_at = time.monotonic()
        patch = self.resources.enter_context(pytest.MonkeyPatch.context())
        with self.connection.makefile() as stream:
            for name, value in json.load(stream).items():
                patch.setenv(name, value)

    def finish(self, outcomes: dict[str, str]) -> RunResult:
        """Ends the run with the tests' outcomes, in the form that pytest prints."""
        failures = [f"FAILED {test}" for test, outcome in outcomes.items() if outcome == "failed"]
        results = list(outcomes.values())
        counts = ", ".join(f"{results.count(outcome)} {outcome}" for outcome in sorted(set(results)))
        output = "\n".join([*failures, f"{counts} in {time.monotonic() - self.ready_at:.2f}s"])
        with contextlib.suppress(OSError):
            self.connection.sendall(json.dumps([output, 1 if failures else 0]).encode())
            self.connection.shutdown(socket.SHUT_WR)
        exit_code = self.process.wait()
        finished = self.event("finished")
        if finished is None:
            return {"summary": self.error(), "outcome": "failed"}
        folder = Path(os.path.relpath(self.folder / finished["folder"], self.config.invocation_params.dir))
        stored = json.loads((self.folder / finished["folder"] / "results.json").read_bytes())
        reasons = stored["reasons"]
        closed_ports = [note for note in stored["notes"] if "pytest-xdist" in note]
        blocked_hosts = [note for note in stored["notes"] if "system.allow_hosts" in note]
        headline = f"the run is {finished['verdict']}: {folder / 'report.html'}"
        summary = "\n  ".join([headline, *reasons, *closed_ports, *blocked_hosts])
        if "passed" not in results and finished["verdict"] == "unknown" and len(reasons) == 1:
            return {"summary": summary, "outcome": "skipped"}
        return {"summary": summary, "outcome": "passed" if exit_code == 0 else "failed"}

    def error(self) -> str:
        return read_all(self.errors).strip() or f"assize has ended with {self.process.returncode}"

    def close(self) -> None:
        self.resources.close()

    def spawn(self, *arguments: str) -> None:
        self.process = subprocess.Popen(
            [find_binary(), *arguments],
            cwd=self.folder,
            env={"ASSIZE_PYTHON": sys.executable, **os.environ},
            stdin=subprocess.DEVNULL,
            stdout=self.events,
            stderr=self.errors,
            # Ctrl-C in the debugger must not end the run.
            start_new_session=True,
        )
        # Not `kill`: a run must heal its faults and stop its nodes.
        self.resources.callback(self.process.wait)
        self.resources.callback(self.process.terminate)

    def check_start(self) -> None:
        if self.process.poll() is not None:
            raise pytest.UsageError(f"{self.source} did not start\n{self.error()}")
        started = self.event("started")
        if started is not None and started["testbed"].startswith(("namespaces", "virtual")):
            raise pytest.UsageError(
                f"pytest cannot reach the testbed `{started['testbed']}` from outside; "
                f"start it with `assize run`, as in `assize run {self.source} -- pytest`"
            )

    def event(self, kind: str) -> Any:
        """The run's first event of a kind, if there is one yet."""
        whole_lines = read_all(self.events).split("\n")[:-1]
        events = (json.loads(line) for line in whole_lines if line.startswith("{"))
        return next((event for event in events if event["event"] == kind), None)


def folder_of(source: str, config: pytest.Config) -> Path:
    """The folder from which the path of `--assize` counts. For `addopts`, it is that of their file."""
    is_typed = any(str(word).split("=")[0] == "--assize" for word in config.invocation_params.args)
    is_configured = not {source, f"--assize={source}"}.isdisjoint(config.getini("addopts"))
    if is_configured and not is_typed and config.inipath and (config.inipath.parent / source).exists():
        return config.inipath.parent
    return config.invocation_params.dir


def find_binary() -> str:
    """The binary of the wheel, or else the one on `PATH`."""
    package = importlib.util.find_spec("assize")
    folders = [str(Path(package.origin).with_name("bin"))] if package and package.origin else []
    binary = shutil.which("assize", path=os.pathsep.join(folders + os.get_exec_path()))
    if binary is None:
        raise pytest.UsageError("`--assize` needs the program `assize`: install its wheel")
    return binary


def read_all(file: IO[bytes]) -> str:
    """Leaves the position alone, which the file's writer shares."""
    return os.pread(file.fileno(), os.fstat(file.fileno()).st_size, 0).decode(errors="replace")
