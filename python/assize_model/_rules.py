"""The history as rules see it. Times are seconds since the start of the run."""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Iterable
from typing import Any, ClassVar

from . import _arguments, _typed
from ._declarations import OPERATIONS

_MAX_VIOLATIONS = 100


class Op:
    """One operation of the history."""

    _is_key_used: ClassVar[bool] = False

    def __init__(self, fields: dict[str, Any], key_prefix: str | None = None) -> None:
        self.index: int = fields["index"]
        self.name: str = fields["f"]
        self._key = fields["key"] if key_prefix is None else f"{key_prefix}{fields['key']}"
        self.process: int = fields["process"]
        self.node: str = fields["node"]
        self.args = _arguments.restore(fields)
        self.result = _typed.restore(fields["result"], fields.get("typed_result"))
        self.ok: bool = fields["outcome"] == "ok"
        self.refused: bool = fields["outcome"] == "refused"
        self.failed: bool = fields["outcome"] == "fail"
        """It certainly had no effect, and got no answer."""
        self.unknown: bool = fields["outcome"] == "info"
        """It may take effect at any time after `start`, or never. Its `end` is infinite."""
        self.start: float = fields["start"]
        self.end: float = math.inf if fields["end"] is None else fields["end"]
        self.is_final: bool = fields["final"]

    @property
    def key(self) -> Any:
        """In a run, the text that the operation had as `c.key`."""
        Op._is_key_used = True
        return self._key

    def __repr__(self) -> str:
        return f"{self.name}({self.args})"


class Fault:
    """A fault that has taken effect."""

    def __init__(self, fields: dict[str, Any]) -> None:
        self.kind: str = fields["kind"]
        self.nodes: list[str] = fields["nodes"]
        self.start: float = fields["start"]
        self.end: float = fields["end"]


class History(list[Op]):
    """Operations in the order of their start."""

    def __init__(self, operations: Iterable[Op], faults: list[Fault] | None) -> None:
        super().__init__(operations)
        self._faults = faults

    @property
    def faults(self) -> list[Fault]:
        if self._faults is None:
            raise LookupError("only a run folder has the faults, and this history is a file")
        return self._faults

    def of(self, operation: str | Callable[..., Any]) -> History:
        """The calls of one operation, which is given as its function or its name."""
        name = operation if isinstance(operation, str) else operation.__name__
        if OPERATIONS and name not in OPERATIONS:
            raise LookupError(f"there is no operation `{name}`")
        return History((op for op in self if op.name == name), self._faults)

    def by_key(self) -> list[History]:
        """The history of each key."""
        keys: dict[str, History] = {}
        for op in self:
            keys.setdefault(repr(op.key), History((), self._faults)).append(op)
        return list(keys.values())

    @property
    def final(self) -> History:
        """The last answer of each node to each final read."""
        return History((op for op in self if op.is_final), self._faults)


def apply(rule: Callable[[History], Any], request: dict[str, Any]) -> dict[str, Any]:
    """The reply to a `rule` request."""
    faults = request["faults"] and [Fault(fields) for fields in request["faults"]]
    history = History((Op(fields, request.get("key_prefix")) for fields in request["operations"]), faults)
    Op._is_key_used = False
    found = rule(history)
    if isinstance(found, (bool, str, tuple)):
        raise TypeError(f"a rule must `yield` a message and the operations to blame, not return {found!r}")
    violations = [_violation(parts) for parts in itertools.islice(found or (), _MAX_VIOLATIONS)]
    return {"violations": violations, "uses_keys": Op._is_key_used}


def _violation(parts: Any) -> dict[str, Any]:
    messages = []
    operations = []
    for part in [parts] if isinstance(parts, (str, Op)) else parts:
        if isinstance(part, str):
            messages.append(part)
        else:
            operations += [part] if isinstance(part, Op) else list(part)
    return {"message": " ".join(messages), "operations": [op.index for op in operations]}
