"""Applies one operation to a state of the model, and lists the answers that it allows."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from . import _arguments, _matching, _returns, _typed, _validation, _values
from ._choices import Branch, Impossible, Placeholder
from ._declarations import Refused
from ._states import StateTable

_MAX_BRANCHES = 20_000
_MAX_GUESSED_PLACEHOLDERS = 5


class Step:
    """One `step` request."""

    def __init__(self, states: StateTable, request: dict[str, Any]) -> None:
        self.states = states
        self.request = request
        self.answer = request.get("answer") or {}
        self.actual = _actual_answer(self.answer)
        self.allowed: list[dict[str, Any]] = []
        self.is_explained = not self.answer
        self.notes: set[str] = set()
        self.placeholders: set[int] = set()
        self.tried: set[frozenset[tuple[int, Any]]] = set()
        self.branches = 0

    def reply(self) -> dict[str, Any]:
        self.explore({})
        notes = sorted(self.notes)
        if self.placeholders and not self.is_explained:
            self.guess_equal_values()
        return {"next": self.allowed, "notes": notes}

    def guess_equal_values(self) -> None:
        """A placeholder equals no other value. But a server may use an id again, and `require` may ask for one."""
        values = _matching.values_in(_values.plain(_arguments.restore(self.request)))
        if not self.allowed:
            values += _matching.values_in(self.actual.get("value"))
        for number in sorted(self.placeholders)[-_MAX_GUESSED_PLACEHOLDERS:]:
            for value in values:
                # An argument may be of any type.
                with contextlib.suppress(TypeError):
                    self.explore({number: value})

    def explore(self, values: dict[int, Any]) -> None:
        """Runs every branch with these values of placeholders."""
        if frozenset(values.items()) in self.tried:
            return
        self.tried.add(frozenset(values.items()))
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
            self.placeholders |= branch.placeholders
            choices = branch.next_choices()

    def run(self, branch: Branch) -> None:
        model = self.states.copy(self.request["state"])
        method = _validation.find_method(type(model), self.request["f"].replace("-", "_"))
        arguments = None if self.has_result_as_argument(method) else _arguments.restore(self.request)
        shown: list[int] = []
        try:
            result = _call(model, method, arguments)
            answer = {"value": _values.plain(result, lambda value: _show(value, shown))}
        except Refused:
            answer = {"refused": True}
        _check_invariants(model)
        if _matching.matches(answer, self.actual):
            self.is_explained = True
            self.allowed.append({**self.answer, "state": self.states.add(model)})
            return
        if not branch.values:
            self.allowed.append({**answer, "state": self.states.add(model)})
        if shown and "value" in self.answer:
            for values in _matching.bindings(answer["value"], self.actual["value"], shown):
                self.explore({**branch.values, **values})

    def has_result_as_argument(self, method: Callable[..., Any]) -> bool:
        """A history with one `value` for each operation has a read's result in its invocation too."""
        value = self.request["value"]
        return _returns.only_answers(method) and bool(self.answer.get("value", value) == value)


def _actual_answer(answer: dict[str, Any]) -> dict[str, Any]:
    if "typed" not in answer:
        return answer
    return {"value": _values.plain(_typed.decode(answer["typed"]))}


def _show(value: object, shown: list[int]) -> Any:
    if not isinstance(value, Placeholder):
        raise _values.unsupported(value)
    shown.append(value.number)
    text = _matching.ShownPlaceholder(repr(value))
    text.number = value.number
    return text


def _call(model: object, method: Callable[..., Any], value: Any) -> Any:
    """Other tools' histories have no named arguments: theirs are one value, or a list."""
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


_invariants = functools.cache(_validation.find_invariants)


def _check_invariants(model: Any) -> None:
    for holds in _invariants(model.__class__):
        result = holds(model)
        # A message, a pair of condition and message, and a generator would always count as true.
        if result is None or isinstance(result, (str, tuple, Iterator)) or callable(result):
            raise TypeError(f"the invariant `{holds.__name__}` must return True or False, not {result!r}")
        if not result:
            raise Impossible(f"the invariant `{holds.__name__}` would not hold")
