"""Serves an embedded store on the stdio protocol, over TCP.

    host.py ADDRESS FOLDER MODE TARGET [MODULE_FOLDER...]

MODE is a value of `system.concurrency`, and TARGET a script; or MODE is `command`, and TARGET a shell
command. The store is opened once before the port, so a store that cannot recover ends the node.

A search starts this program thousands of times under ptrace. So it imports the C modules behind `json`,
`signal`, `socket` and `threading`, which load no further files.
"""

import _json
import _signal  # type: ignore[import-not-found]
import _socket
import _thread
import os
import select
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

# How long a process may go on after its client has left.
GRACE_SECONDS = 5
MAX_ERROR_CHARACTERS = 400
CHUNK_BYTES = 1 << 16
CRASH_SIGNALS = (_signal.SIGABRT, _signal.SIGBUS, _signal.SIGFPE, _signal.SIGILL, _signal.SIGTRAP)

ALIASES = {"read": "get", "write": "put"}
# What other functions return is ignored.
HAS_RESULT = ("read", "txn", "dequeue", "drain", "acquire", "generate", "send", "poll", "assign")
# These return False if their precondition does not hold.
CONDITIONAL = ("cas", "transfer", "acquire", "release", "write")
# Errors that are more likely a mistake in the script than a failure of the store.
BUGS = (AttributeError, ImportError, KeyError, NameError, TypeError)


def main() -> None:
    address, folder, mode, target, *module_folders = sys.argv[1:]
    if mode == "command":
        Program(target).check_start()
        serve_in_threads(listen(address), lambda connection: relay(connection, target))
        return
    # The script's folder comes last, so that a script may have the name of its library.
    sys.path = [path for path in sys.path if path != os.path.dirname(__file__)]
    sys.path = [*module_folders, *sys.path, os.path.dirname(target)]
    script = Script(target, folder)
    if mode == "processes":
        # A handle must not cross a fork, and neither must the threads that it has started.
        if wait_for(fork(script.check_start)) != 0:
            os._exit(1)
        serve_in_processes(listen(address), script)
    elif mode == "threads":
        script.check_start()
        serve_in_threads(listen(address), script.serve_with_own_handle)
    else:
        shared = SharedHandle(script, is_serial=mode == "serial")
        serve_in_threads(listen(address), shared.serve)


class Script:
    """The user's functions. They have a module of their own, so their `open` does not replace ours."""

    def __init__(self, path: str, folder: str) -> None:
        self.folder = folder
        self.logged: set[str] = set()
        self.module = type(sys)("assize_script")
        self.module.__file__ = path
        sys.modules[self.module.__name__] = self.module
        with open(path, "rb", buffering=0) as file:
            code = compile(file.read(), path, "exec")
        exec(code, vars(self.module))

    def open(self) -> object:
        return self.module.open(self.folder)

    def close(self, handle: object) -> None:
        if hasattr(self.module, "close"):
            self.module.close(handle)
        elif hasattr(handle, "close"):
            handle.close()

    def check_start(self) -> None:
        self.close(self.open())

    def serve_with_own_handle(self, connection: _socket.socket) -> None:
        """Another client may have the store locked, so an `open` that raises fails only one operation."""
        requests = read_requests(connection)
        for first in requests:
            try:
                handle = self.open()
            except Exception as error:
                send(connection, reply("fail", error=self.describe("open", error)))
                continue
            send(connection, self.complete(handle, first))
            for request in requests:
                send(connection, self.complete(handle, request))
            self.close(handle)

    def complete(self, handle: object, request: "dict[str, Any]") -> bytes:
        name, arguments = self.resolve(request)
        try:
            result = getattr(self.module, name)(handle, *arguments)
            if name == "cas" and not isinstance(result, bool):
                raise TypeError(f"`cas` must return True or False, not {result!r}")
            if result is False and arguments and name in CONDITIONAL:
                return reply("fail", error="precondition-failed")
            if result is False and name == "put":
                return reply("info", error="`put` returned False")
            return reply("ok", value=result if request["f"] in HAS_RESULT else None)
        except BaseException as error:  # The panic of an extension in Rust is no `Exception`.
            return reply("fail" if only_reads(request) else "info", error=self.describe(name, error))

    def resolve(self, request: "dict[str, Any]") -> "tuple[str, list[object]]":
        """The name of the function for a request, and its arguments after the handle."""
        name = request["f"]
        value = request.get("value")
        arguments: list[object] = [str(request["key"])] if "key" in request else []
        if name == "write" and value is None:
            return "delete", arguments
        if name == "cas":
            arguments += [as_text(request["expected"]), as_text(value)]
        elif name == "write":
            arguments.append(as_text(value))
        elif value is not None:
            arguments.append(value)
        if name in ALIASES and not hasattr(self.module, name):
            name = ALIASES[name]
        return name, arguments

    def describe(self, function: str, error: BaseException) -> str:
        """One line for the history. Each distinct error also goes to the log, for `check.log_patterns`."""
        message = str(error).strip().partition("\n")[0]
        if len(message) > MAX_ERROR_CHARACTERS:
            message = message[:MAX_ERROR_CHARACTERS] + "..."
        text = f"{type(error).__name__}: {message}"
        if text not in self.logged:
            self.logged.add(text)
            sys.stderr.write(f"`{function}` raised {text}\n")
            if isinstance(error, BUGS):
                print_traceback(error)
        return text


class SharedHandle:
    """One handle for the threads of all clients."""

    def __init__(self, script: Script, is_serial: bool) -> None:
        self.script = script
        self.handle = script.open()
        self.lock = _thread.allocate_lock() if is_serial else None

    def serve(self, connection: _socket.socket) -> None:
        for request in read_requests(connection):
            # Threads must not pile up behind an operation that hangs.
            while self.lock and not self.lock.acquire(timeout=1):
                if has_hung_up(connection, timeout_ms=0):
                    return
            line = self.script.complete(self.handle, request)
            if self.lock:
                self.lock.release()
            send(connection, line)


class Program:
    """One process of the plan's command, with pipes as its standard input and output."""

    def __init__(self, command: str) -> None:
        stdin, self.input = os.pipe()
        self.output, stdout = os.pipe()
        streams = [(os.POSIX_SPAWN_DUP2, stdin, 0), (os.POSIX_SPAWN_DUP2, stdout, 1)]
        arguments = ["sh", "-c", command]
        self.pid = os.posix_spawn("/bin/sh", arguments, os.environ, file_actions=streams, setsigdef=[_signal.SIGPIPE])
        os.close(stdin)
        os.close(stdout)

    def check_start(self) -> None:
        """Only `system.start_limit` bounds how long the store takes to open."""
        os.close(self.input)
        while os.read(self.output, CHUNK_BYTES):
            pass
        os.close(self.output)
        code = wait_for(self.pid)
        if code not in (0, -_signal.SIGKILL):
            sys.stderr.write(f"`system.command` ended with {code} before its first operation\n")
            os._exit(1)

    def write(self, data: bytes) -> None:
        while data:
            data = data[os.write(self.input, data) :]

    def finish(self) -> None:
        """Ends its input, and kills it unless it then exits."""
        os.close(self.input)
        if not has_hung_up(self.output, timeout_ms=GRACE_SECONDS * 1000):
            os.kill(self.pid, _signal.SIGKILL)
        os.close(self.output)
        wait_for(self.pid)


def relay(connection: _socket.socket, command: str) -> None:
    """Copies bytes between a client and a program of its own, until either ends."""
    first = receive(connection)
    if not first:
        return  # A readiness probe.
    program = Program(command)
    poller = select.poll()
    poller.register(connection, select.POLLIN)
    poller.register(program.output, select.POLLIN)
    try:
        program.write(first)
        while True:
            source, _ = poller.poll()[0]
            data = os.read(source, CHUNK_BYTES)
            if not data:
                return
            if source == program.output:
                connection.sendall(data)
            else:
                program.write(data)
    except OSError:
        return
    finally:
        program.finish()


# Workers.


def serve_in_threads(listener: _socket.socket, serve: "Callable[[_socket.socket], None]") -> None:
    def work(connection: _socket.socket) -> None:
        try:
            serve(connection)
        finally:
            connection.close()

    while True:
        _thread.start_new_thread(work, (accept(listener),))


def serve_in_processes(listener: _socket.socket, script: Script) -> None:
    def work(connection: _socket.socket) -> None:
        listener.close()
        _signal.signal(_signal.SIGCHLD, _signal.SIG_DFL)
        _thread.start_new_thread(exit_when_abandoned, (connection,))
        script.serve_with_own_handle(connection)

    _signal.signal(_signal.SIGCHLD, lambda *_: reap_workers())
    while True:
        connection = accept(listener)
        fork(work, connection)
        # Only the worker has it now, so it closes if the worker is killed.
        connection.close()


def exit_when_abandoned(connection: _socket.socket) -> None:
    """Ends a worker process whose operation hangs."""
    if has_hung_up(connection, timeout_ms=None):
        time.sleep(GRACE_SECONDS)
        os._exit(0)


def fork(function: "Callable[..., None]", *arguments: object) -> int:
    pid = os.fork()
    if pid == 0:
        run_and_exit(function, *arguments)
    return pid


def run_and_exit(function: "Callable[..., None]", *arguments: object) -> None:
    """Exits without waiting for the library's threads."""
    try:
        function(*arguments)
        os._exit(0)
    except BaseException as error:
        print_traceback(error)
    finally:
        os._exit(1)


def reap_workers() -> None:
    try:
        while True:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if pid == 0:
                return
            log_crash(status)
    except ChildProcessError:
        return


def wait_for(pid: int) -> int:
    _, status = os.waitpid(pid, 0)
    log_crash(status)
    return os.waitstatus_to_exitcode(status)


def log_crash(status: int) -> None:
    """Writes a line that the scan of the node's log knows."""
    signal = os.WTERMSIG(status) if os.WIFSIGNALED(status) else None
    if signal == _signal.SIGSEGV:
        sys.stderr.write("Segmentation fault\n")
    elif signal in CRASH_SIGNALS:
        sys.stderr.write(f"fatal error: a worker has died: {_signal.strsignal(signal)}\n")


def print_traceback(error: BaseException) -> None:
    sys.__excepthook__(type(error), error, error.__traceback__)


# Connections.


def listen(address: str) -> _socket.socket:
    host, _, port = address.rpartition(":")
    listener = _socket.socket()
    ignore_default_timeout(listener)
    listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    listener.bind((host, int(port)))
    listener.listen(_socket.SOMAXCONN)
    return listener


def accept(listener: "Any") -> _socket.socket:
    descriptor, _ = listener._accept()
    connection = _socket.socket(_socket.AF_INET, _socket.SOCK_STREAM, 0, descriptor)
    ignore_default_timeout(connection)
    connection.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
    return connection


def ignore_default_timeout(socket: _socket.socket) -> None:
    """The script may have called `socket.setdefaulttimeout`."""
    if socket.gettimeout() is not None:
        socket.settimeout(None)


def receive(connection: _socket.socket) -> bytes:
    try:
        return connection.recv(CHUNK_BYTES)
    except OSError:
        return b""


def send(connection: _socket.socket, line: bytes) -> None:
    try:
        connection.sendall(line)
    except OSError:
        pass  # The next `receive` finds that the client has left.


def has_hung_up(peer: "_socket.socket | int", timeout_ms: "int | None") -> bool:
    poller = select.poll()
    poller.register(peer, select.POLLRDHUP)
    return bool(poller.poll(timeout_ms))


# The protocol.


class ScannerSettings:
    """What the scanner of `_json` expects of a `json.JSONDecoder`."""

    strict = True
    object_hook = None
    object_pairs_hook = None
    parse_int = int
    parse_float = float
    parse_constant = float


def read_requests(connection: _socket.socket) -> "Iterator[dict[str, Any]]":
    """A client sends one line, and then waits for the reply."""
    settings: Any = ScannerSettings
    scan = _json.make_scanner(settings)
    line = bytearray()
    while chunk := receive(connection):
        line += chunk
        if line.endswith(b"\n"):
            request, _ = scan(line.decode(), 0)
            line.clear()
            yield request


def only_reads(request: "dict[str, Any]") -> bool:
    if request["f"] == "txn":
        return all(step[0] == "r" for step in request["value"])
    return request["f"] in ("read", "poll")


def as_text(value: object) -> object:
    """A register's value without padding comes as a number."""
    return str(value) if isinstance(value, int) else value


def reply(outcome: str, **fields: object) -> bytes:
    return (to_json({"outcome": outcome, **fields}) + "\n").encode()


def to_json(value: "Any") -> str:
    if value is None:
        return "null"
    if isinstance(value, (bytes, bytearray, memoryview)):
        # Latin-1 keeps each byte, so assize can show a damaged value as it is.
        value = bytes(value).decode("latin-1")
    if isinstance(value, str):
        return _json.encode_basestring_ascii(value)
    if isinstance(value, (bool, int, float)):
        return str(value).lower()
    if isinstance(value, dict):
        return "{" + ",".join(f"{to_json(str(key))}:{to_json(item)}" for key, item in value.items()) + "}"
    if not hasattr(value, "__iter__") and not hasattr(value, "__getitem__"):
        return to_json(str(value))
    return "[" + ",".join(map(to_json, value)) + "]"


if __name__ == "__main__":
    run_and_exit(main)
