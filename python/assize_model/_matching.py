"""Compares a model's answer with the system's, and finds the values of the placeholders in it."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from typing import Any

from ._choices import Impossible
from ._script import Unordered


class ShownPlaceholder(str):
    """A placeholder in the JSON of an answer."""

    number: int


def matches(expected: Any, actual: Any) -> bool:
    if isinstance(expected, Unordered) and isinstance(actual, list):
        return expected == sorted(actual, key=json.dumps)
    if isinstance(expected, (dict, list)):
        parts = _parts(expected, actual)
        return parts is not None and all(matches(*pair) for pair in parts)
    return bool(expected == actual)


def bindings(expected: Any, actual: Any, shown: list[int]) -> list[dict[int, Any]]:
    """What the `shown` placeholders may stand for. Those in sets and keys have no position, and are guessed in turn."""
    by_position = dict(_by_position(expected, actual))
    if by_position:
        return [by_position]
    return [{shown[0]: value} for value in _unexplained(actual, expected, len(shown))]


def values_in(value: Any) -> list[Any]:
    return [scalar for scalar, is_key in _scalars(value) if not is_key and scalar is not None]


def _parts(expected: Any, actual: Any) -> list[tuple[Any, Any]] | None:
    """The pairs of items of two lists or dicts; `None` if their shapes differ."""
    if isinstance(expected, dict) and isinstance(actual, dict) and expected.keys() == actual.keys():
        return [(item, actual[key]) for key, item in expected.items()]
    if type(expected) is list and isinstance(actual, list) and len(expected) == len(actual):
        return [(item, actual[index]) for index, item in enumerate(expected)]
    return None


def _by_position(expected: Any, actual: Any) -> Iterator[tuple[int, Any]]:
    if isinstance(expected, ShownPlaceholder) and isinstance(actual, (str, int, float)):
        yield expected.number, actual
    for pair in _parts(expected, actual) or ():
        yield from _by_position(*pair)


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
