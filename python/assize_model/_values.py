"""Python's values as JSON has them. That is what a history stores, and what reports show."""

from __future__ import annotations

import dataclasses
import enum
import json
import math
from collections.abc import Callable, Iterable, Mapping
from typing import Any

WHOLE_NUMBERS = range(-(2**63), 2**64)
"""Those that assize reads exactly."""

TEXT_TYPES = {
    ("decimal", "Decimal"),
    ("fractions", "Fraction"),
    ("uuid", "UUID"),
    ("datetime", "datetime"),
    ("datetime", "date"),
    ("datetime", "time"),
    ("datetime", "timedelta"),
}
"""JSON has these as text. They are given by name, so that no client has to import their modules."""

Convert = Callable[[Any], Any]


class Converted:
    """The JSON of a value that has another type in Python."""

    original: Any


class Unordered(Converted, list[Any]):
    """A set."""


class _Text(Converted, str):
    pass


class _Items(Converted, list[Any]):
    pass


class _Fields(Converted, dict[str, Any]):
    pass


def plain(value: Any, convert: Convert | None = None) -> Any:
    """The value as JSON has it. `convert` gets the values of other types."""
    if value is None or type(value) in (str, bool):
        return value
    if isinstance(value, enum.Enum):
        inner = plain(value.value, convert)
        return _converted(_Text(inner), value) if isinstance(inner, str) else inner
    if isinstance(value, str):
        return value
    if isinstance(value, (int, float)):
        fits = math.isfinite(value) if isinstance(value, float) else int(value) in WHOLE_NUMBERS
        return value if fits else _converted(_Text(json.dumps(value)), value)
    if isinstance(value, list):
        return [plain(item, convert) for item in value]
    if isinstance(value, tuple):
        return _converted(_Items(plain(item, convert) for item in value), value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return _converted(_Text(bytes(value).decode(errors="backslashreplace")), value)
    if isinstance(value, Mapping):
        return _converted(_plain_mapping(value, convert), value)
    if isinstance(value, (set, frozenset)):
        return _converted(Unordered(_in_order(plain(item, convert) for item in value)), value)
    if dataclasses.is_dataclass(value):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        return _converted(_plain_mapping(fields, convert), value)
    if isinstance(value, Iterable):
        return [plain(item, convert) for item in value]
    if text_type(value):
        return _converted(_Text(value.isoformat() if hasattr(value, "isoformat") else str(value)), value)
    if convert is None:
        raise unsupported(value)
    return convert(value)


def original(value: Any) -> Any:
    """What a result of `plain` was made from."""
    return value.original if isinstance(value, Converted) else value


def text_type(value: object) -> tuple[str, str] | None:
    names = ((base.__module__, base.__name__) for base in type(value).__mro__)
    return next((name for name in names if name in TEXT_TYPES), None)


def unsupported(value: object) -> TypeError:
    return TypeError(
        f"a history cannot hold a value of the type `{type(value).__name__}`; "
        "use numbers, texts, collections, enums or dataclasses"
    )


def _converted(result: Converted, value: Any) -> Any:
    result.original = value
    return result


def _plain_mapping(mapping: Mapping[Any, Any], convert: Convert | None) -> _Fields:
    fields = _Fields()
    for key, item in mapping.items():
        name = plain(key, convert)
        if not isinstance(name, str):
            name = _converted(_Text(json.dumps(name)), key)
        if name in fields:
            raise TypeError(f"JSON cannot tell the key {key!r} of a dict from another of its keys")
        fields[name] = plain(item, convert)
    return fields


def _in_order(items: Iterable[Any]) -> list[Any]:
    """The same order in every process, and the natural one where there is one."""
    by_text = sorted(items, key=json.dumps)
    try:
        return sorted(by_text)
    except TypeError:
        return by_text
