"""A library for writing an assize client with a product's own SDK.

Subclass `Client` and pass the class to `serve`. The library reads operations, connects again after
errors and reports the outcomes. An operation that raises has an unknown outcome, unless it is a
read or the client says that the error is definite.
"""

from __future__ import annotations

import argparse
import contextlib
import gc
import json
import os
import signal
import sys
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NoReturn

__all__ = ["Client", "Fail", "Operation", "Settings", "Unknown", "serve"]

# assize runs the setup again after this exit code (EX_TEMPFAIL).
_TRY_AGAIN = 75
# Keeps a closed loop from flooding a node that is down.
_RECONNECT_PAUSE_SECONDS = 0.05
# Shares of `client.timeout`. Together they leave time to answer before assize restarts the script.
_OPERATION_SHARE = 0.7
_CLOSE_SHARE = 0.1
# A setup that hangs is tried again after this time, or after that of an operation if it is longer.
_MIN_SETUP_SECONDS = 20.0
# Errors that are more likely a mistake in the client than a failure of the system.
_BUGS = (AttributeError, ImportError, KeyError, NameError, NotImplementedError, TypeError)


@dataclass(frozen=True)
class Settings:
    """Where and how to connect."""

    host: str
    port: int
    peers: list[str]
    """`host:port` of every node that serves clients."""
    process: int
    prefix: str
    """Put it before keys and table names, so that runs against one cluster stay apart."""
    timeout: float
    """Seconds that an operation may take, connecting included. Then it gets a `TimeoutError`."""
    options: dict[str, str]
    """`client.options` of the plan."""


@dataclass(frozen=True)
class Operation:
    """One operation, with the fields of the stdio protocol."""

    f: str
    key: int = 0
    value: Any = None
    expected: Any = None


class Fail(Exception):
    """The operation certainly had no effect. The connection is kept unless `reconnect` is set."""

    def __init__(self, error: str, *, reconnect: bool = False) -> None:
        super().__init__(error)
        self.reconnect = reconnect


class Unknown(Exception):
    """The operation may have an effect, now or later. The connection is kept."""


class Client:
    """One connection to the system."""

    answered_by: str | None = None
    """If the SDK chooses the node, `invoke` sets this to the one of `settings.peers` that it used."""

    def __init__(self, settings: Settings) -> None:
        """Connects. If it raises, the operation fails and the next one tries again."""
        self.settings = settings

    def setup(self) -> None:
        """Creates tables or queues, once before the load. It is retried if it raises."""

    def invoke(self, operation: Operation) -> Any:
        """Performs an operation and returns its value. A `cas` returns whether it has swapped.

        Return a stored value as it is, as text or bytes: assize parses and verifies it.
        """
        raise NotImplementedError(f"{type(self).__name__} does not define `invoke`")

    def is_definite(self, error: Exception) -> bool:
        """Whether this error of the SDK proves that the operation had no effect."""
        return False

    def close(self) -> None:
        """Closes the connection after an error, before a new one is made."""


def serve(client_class: type[Client]) -> None:
    """Answers the operations on standard input until it is closed."""
    settings, is_setup = _parse_arguments()
    # Whatever the client or its SDK prints must not be taken for an outcome.
    outcomes, sys.stdout = sys.stdout, sys.stderr
    if is_setup:
        sys.exit(_set_up(client_class, settings))
    session = _Session(client_class, settings)
    for line in sys.stdin:
        fields = json.loads(line)
        operation = Operation(fields["f"], fields.get("key", 0), fields.get("value"), fields.get("expected"))
        print(json.dumps(session.complete(operation), default=_bytes_as_text), file=outcomes, flush=True)


class _Session:
    """The connection of one process, which is made when an operation needs it."""

    def __init__(self, client_class: type[Client], settings: Settings) -> None:
        self.client_class = client_class
        self.settings = settings
        self.client: Client | None = None

    def complete(self, operation: Operation) -> dict[str, Any]:
        outcome, is_usable = self.attempt(operation)
        if self.client is not None and self.client.answered_by in self.settings.peers:
            outcome["peer"] = self.settings.peers.index(self.client.answered_by)
            self.client.answered_by = None
        if not is_usable:
            self.disconnect()
        return outcome

    def attempt(self, operation: Operation) -> tuple[dict[str, Any], bool]:
        """The outcome, and whether the connection can be kept."""
        try:
            with _deadline(self.settings.timeout):
                if self.client is None:
                    self.client = self.client_class(self.settings)
                return _success(operation, self.client.invoke(operation)), True
        except Exception as error:
            if self.client is None:
                time.sleep(_RECONNECT_PAUSE_SECONDS)
                return {"outcome": "fail", "error": f"cannot connect: {_describe(error)}"}, False
            if isinstance(error, Fail):
                return {"outcome": "fail", "error": str(error)}, not error.reconnect
            if isinstance(error, Unknown):
                return {"outcome": "fail" if _only_reads(operation) else "info", "error": str(error)}, True
            has_no_effect = _only_reads(operation) or self.client.is_definite(error)
            return {"outcome": "fail" if has_no_effect else "info", "error": _describe(error)}, False

    def disconnect(self) -> None:
        if self.client is None:
            return
        try:
            with _deadline(self.settings.timeout / _OPERATION_SHARE * _CLOSE_SHARE):
                self.client.close()
            is_closed = True
        except Exception:
            is_closed = False
        self.client = None
        if not is_closed:
            # An abandoned socket would keep its locks and unacknowledged messages on the server.
            gc.collect()


@contextlib.contextmanager
def _deadline(seconds: float) -> Iterator[None]:
    """Raises `TimeoutError` in the block once it has taken so long. Many SDKs can wait forever."""

    def expire(*_: object) -> NoReturn:
        raise TimeoutError(f"no answer within {seconds:.3g} s")

    signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def _success(operation: Operation, value: Any) -> dict[str, Any]:
    if operation.f != "cas":
        return {"outcome": "ok", "value": value}
    if not isinstance(value, bool):
        raise TypeError(f"a `cas` must return True or False, not {value!r}")
    return {"outcome": "ok"} if value else {"outcome": "fail", "error": "precondition-failed"}


def _bytes_as_text(value: object) -> str:
    """JSON has no bytes. Latin-1 keeps each of them, so assize can show a damaged value as it is."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value).decode("latin-1")
    raise TypeError(f"`invoke` returned a {type(value).__name__}, which JSON cannot hold")


def _only_reads(operation: Operation) -> bool:
    if operation.f == "txn":
        return all(step[0] == "r" for step in operation.value)
    return operation.f in ("read", "poll")


def _describe(error: Exception) -> str:
    """One line for the history. The traceback of a likely bug goes to the client's log."""
    if isinstance(error, _BUGS):
        traceback.print_exception(type(error), error, error.__traceback__)
    lines = str(error).strip().splitlines()
    return f"{type(error).__name__}: {lines[0][:200]}" if lines else type(error).__name__


def _set_up(client_class: type[Client], settings: Settings) -> int:
    try:
        with _deadline(max(settings.timeout, _MIN_SETUP_SECONDS)):
            client = client_class(settings)
            client.setup()
    except Exception as error:
        print(_describe(error), file=sys.stderr)
        return 1 if isinstance(error, _BUGS) else _TRY_AGAIN
    with contextlib.suppress(Exception), _deadline(settings.timeout):
        client.close()
    return 0


def _parse_arguments() -> tuple[Settings, bool]:
    parser = argparse.ArgumentParser(description="A client that assize starts.")
    parser.add_argument("--address", required=True, metavar="HOST:PORT")
    parser.add_argument("--peers", default="")
    parser.add_argument("--process", type=int, default=0)
    parser.add_argument("--prefix", default="")
    parser.add_argument("--timeout", type=float, default=2.0, metavar="SECONDS")
    parser.add_argument("--option", action="append", default=[], metavar="NAME=VALUE")
    parser.add_argument("--setup", action="store_true")
    arguments = parser.parse_args()
    # Options with secrets come in the environment, since other users can read a command line.
    secret_options = [value for name, value in os.environ.items() if name.startswith("ASSIZE_OPTION_")]
    host, _, port = arguments.address.rpartition(":")
    settings = Settings(
        host=host.strip("[]"),
        port=int(port),
        peers=(arguments.peers or arguments.address).split(","),
        process=arguments.process,
        prefix=arguments.prefix,
        timeout=arguments.timeout * _OPERATION_SHARE,
        options=dict(option.split("=", 1) for option in arguments.option + secret_options),
    )
    return settings, arguments.setup
