"""Compares a model's answer with the system's, and finds the values of the placeholders in it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from ._choices import Impossible
from ._values import Converted, Unordered, original, text_type


class ShownPlaceholder(str):
    """A placeholder in the JSON of an answer."""

    number: int


def matches(expected: Any, actual: Any) -> bool:
    """Whether two results of `plain` are equal in Python, or as JSON. If either is a set, the order does not count."""
    if (isinstance(expected, Converted) or isinstance(actual, Converted)) and _were_equal(expected, actual):
        return True
    if isinstance(expected, Unordered) or isinstance(actual, Unordered):
        return isinstance(expected, list) and isinstance(actual, list) and _have_same_items(expected, actual)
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
    return [original(scalar) for scalar, is_key in _scalars(value) if not is_key and scalar is not None]


def _were_equal(expected: Any, actual: Any) -> bool:
    first, second = original(expected), original(actual)
    for exact, other in ((first, second), (second, first)):
        # JSON's 0.1 is a float, which equals no `Decimal`.
        if isinstance(other, float) and text_type(exact) and hasattr(exact, "__float__"):
            return float(exact) == other
    return bool(first == second)


def _have_same_items(expected: list[Any], actual: list[Any]) -> bool:
    if len(expected) != len(actual):
        return False
    # Sorted alike, an item's match is nearly always the first one left.
    left = sorted(actual, key=repr)
    for item in sorted(expected, key=repr):
        index = next((index for index, other in enumerate(left) if matches(item, other)), None)
        if index is None:
            return False
        del left[index]
    return True


def _parts(expected: Any, actual: Any) -> list[tuple[Any, Any]] | None:
    """The pairs of items of two lists or dicts; `None` if their shapes differ, or their items have no positions."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        if expected.keys() != actual.keys():
            expected, actual = _with_original_keys(expected), _with_original_keys(actual)
        return [(item, actual[key]) for key, item in expected.items()] if expected.keys() == actual.keys() else None
    are_ordered = all(isinstance(it, list) and not isinstance(it, Unordered) for it in (expected, actual))
    if are_ordered and len(expected) == len(actual):
        return [(item, actual[index]) for index, item in enumerate(expected)]
    return None


def _with_original_keys(fields: dict[str, Any]) -> dict[Any, Any]:
    return {original(key): item for key, item in fields.items()}


def _by_position(expected: Any, actual: Any) -> Iterator[tuple[int, Any]]:
    if isinstance(expected, ShownPlaceholder) and _can_be_made_up(original(actual)):
        yield expected.number, original(actual)
    for pair in _parts(expected, actual) or ():
        yield from _by_position(*pair)


def _can_be_made_up(value: Any) -> bool:
    """A model must be able to use it as a key."""
    try:
        hash(value)
    except TypeError:
        return False
    return value is not None


def _unexplained(actual: Any, expected: Any, placeholders: int) -> list[Any]:
    """The values that a placeholder in `expected` may stand for: those that only `actual` has."""
    surplus = Counter(_scalars(actual)) - Counter(_scalars(expected))
    if sum(surplus.values()) > placeholders:
        return []
    values: list[Any] = []
    for value, is_key in surplus:
        if is_key and value.isdecimal() and isinstance(original(value), (str, int)):
            values += [_GuessedText(value), _GuessedNumber(value)]
        elif value is not None:
            values.append(original(value))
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
