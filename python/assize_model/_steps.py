"""Applies one operation to a state of the model, and lists the answers that it allows."""

from __future__ import annotations

import functools
import inspect
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from . import _script
from ._choices import Branch, Impossible, Placeholder
from ._declarations import Refused
from ._states import StateTable

_MAX_BRANCHES = 20_000


class Step:
    """One `step` request."""

    def __init__(self, states: StateTable, request: dict[str, Any]) -> None:
        self.states = states
        self.request = request
        self.answer = request.get("answer")
        self.allowed: list[dict[str, Any]] = []
        self.notes: set[str] = set()
        self.tried: list[dict[int, Any]] = []
        self.branches = 0

    def reply(self) -> dict[str, Any]:
        self.explore({})
        return {"next": self.allowed, "notes": sorted(self.notes)}

    def explore(self, values: dict[int, Any]) -> None:
        """Runs every branch with these values of placeholders."""
        if values in self.tried:
            return
        self.tried.append(values)
        choices: list[int] | None = []
        while choices is not None:
            self.branches += 1
            if self.branches > _MAX_BRANCHES:
                raise RuntimeError(f"too many states: one operation has more than {_MAX_BRANCHES} outcomes")
            branch = Branch(choices, values)
            try:
                self.run(branch)
            except Impossible as reason:
                # With an open placeholder, some branch always fails.
                if branch.placeholders <= values.keys():
                    self.notes.add(str(reason))
            choices = branch.next_choices()

    def run(self, branch: Branch) -> None:
        model = self.states.copy(self.request["state"])
        shown: list[int] = []

        def show(value: object) -> Any:
            if not isinstance(value, Placeholder):
                return _script.plain(value)
            shown.append(value.number)
            return repr(value)

        try:
            answer = {"value": _script.plain(_call(model, self.request["f"], self.request["value"]), show)}
        except Refused:
            answer = {"refused": True}
        _check_invariants(model)
        if answer == self.answer or not branch.values:
            self.allowed.append({**answer, "state": self.states.add(model)})
        if shown and self.answer and "value" in self.answer:
            for value in _unexplained(self.answer["value"], answer["value"], len(shown)):
                self.explore({**branch.values, shown[0]: value})


class _Guess:
    """JSON has made a text of each number that was a key, so both are tried until a comparison tells."""

    def __lt__(self, other: object) -> Any:
        return self.compare("__lt__", other)

    def __gt__(self, other: object) -> Any:
        return self.compare("__gt__", other)

    def compare(self, operator: str, other: object) -> Any:
        result = getattr(super(), operator)(other)
        if result is NotImplemented and isinstance(other, (str, int)):
            raise Impossible(f"{self!r} cannot be compared with {other!r}")
        return result


class _GuessedText(_Guess, str):
    pass


class _GuessedNumber(_Guess, int):
    pass


def _call(model: object, name: str, value: Any) -> Any:
    """Other tools' histories have no named arguments: theirs are one value, or a list."""
    name = name.replace("-", "_")
    method = getattr(type(model), name)
    parameters = _parameters(method)
    if isinstance(value, dict) and (len(parameters) != 1 or value.keys() <= set(parameters)):
        return method(model, **value)
    if isinstance(value, list) and len(parameters) > 1:
        return method(model, *value)
    return method(model) if value is None and not parameters else method(model, value)


@functools.cache
def _parameters(method: Callable[..., Any]) -> list[str]:
    specification = inspect.getfullargspec(method)
    return [] if specification.varkw else specification.args[1:]


@functools.cache
def _invariants(model_class: Any) -> list[Callable[[object], object]]:
    return [member for _, member in inspect.getmembers(model_class) if hasattr(member, "is_invariant")]


def _check_invariants(model: Any) -> None:
    for holds in _invariants(model.__class__):
        result = holds(model)
        if result is None:
            raise TypeError(f"the invariant `{holds.__name__}` must return True or False")
        if not result:
            raise Impossible(f"the invariant `{holds.__name__}` would not hold")


def _unexplained(actual: Any, expected: Any, placeholders: int) -> list[Any]:
    """The values that a placeholder in `expected` may stand for: those that only `actual` has."""
    surplus = Counter(_scalars(actual)) - Counter(_scalars(expected))
    if sum(surplus.values()) > placeholders:
        return []
    values: list[Any] = []
    for value, is_key in surplus:
        if is_key and value.isdecimal():
            values += [_GuessedText(value), _GuessedNumber(value)]
        elif value is not None:
            values.append(value)
    return values


def _scalars(value: Any) -> Iterator[tuple[Any, bool]]:
    """Each number and text in the value, and whether it is a key."""
    if isinstance(value, dict):
        yield from ((key, True) for key in value)
        value = list(value.values())
    if not isinstance(value, list):
        yield value, False
        return
    for item in value:
        yield from _scalars(item)
