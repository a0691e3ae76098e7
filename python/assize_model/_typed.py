"""Carries a value with its types from a client to the model, the rules and other clients.

A history has every value as JSON. If that loses a type, the field `typed` has the value once more.
There a scalar stands for itself, and all else is a list that begins with a tag: `["tuple", "A", 1]`.

Unlike `pickle`, decoding imports nothing that a history names, and calls no constructor of a class.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import enum
import functools
import importlib
import math
import re
import sys
from collections.abc import Callable, Iterable, Mapping, MappingView, ValuesView
from typing import Any

from . import _values

_COLLECTIONS: dict[str, Any] = {
    "list": list,
    "tuple": tuple,
    "set": set,
    "frozenset": frozenset,
    "deque": collections.deque,
}
# A subclass comes before its base.
_MAPPINGS: dict[str, Any] = {"Counter": collections.Counter, "OrderedDict": collections.OrderedDict, "dict": dict}
# assize reads such a key as a number, so "007" would come back as "7".
_PADDED_NUMBER = re.compile(r"(\+\d+|-?0\d+|-0)N?|-?\d+N")


def is_plain(value: Any) -> bool:
    """Whether a history gives the value back as it is."""
    kind = type(value)
    if kind is list:
        return all(map(is_plain, value))
    if kind is dict:
        has_plain_keys = all(type(key) is str and not _PADDED_NUMBER.fullmatch(key) for key in value)
        return has_plain_keys and all(map(is_plain, value.values()))
    if kind is float:
        # A history has 1 for 1.0.
        return math.isfinite(value) and not value.is_integer()
    if kind is int:
        return value in _values.WHOLE_NUMBERS
    return value is None or kind in (str, bool)


def answer_fields(result: Any) -> dict[str, Any]:
    """The fields of a client's reply that have the result of an operation."""
    if is_plain(result):
        return {"value": result}
    typed = encode(result)
    # Encoding has used up any iterator. Decoding here also shows at once what cannot be restored.
    result = decode(typed)
    return {"value": result} if is_plain(result) else {"value": _values.plain(result), "typed": typed}


def restore(value: Any, typed: Any) -> Any:
    return value if typed is None else decode(typed)


def encode(value: Any) -> Any:
    if isinstance(value, enum.Enum):
        return ["enum", *_class_name(value), encode(value.value)]
    if value is None or isinstance(value, (str, bool)):
        return value
    if isinstance(value, int):
        return value if is_plain(int(value)) else ["int", str(int(value))]
    if isinstance(value, float):
        return value if is_plain(float(value)) else ["float", repr(float(value))]
    if isinstance(value, (bytes, bytearray, memoryview)):
        return ["bytearray" if isinstance(value, bytearray) else "bytes", bytes(value).decode("latin-1")]
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return ["namedtuple", *_class_name(value), encode(dict(zip(value._fields, value)))]  # noqa: B905
    if dataclasses.is_dataclass(value):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        return ["dataclass", *_class_name(value), encode(fields)]
    if isinstance(value, Mapping):
        return [_tag(value, _MAPPINGS, "dict"), *(encode(part) for pair in value.items() for part in pair)]
    if isinstance(value, MappingView) and not isinstance(value, ValuesView):
        # Python compares `keys()` and `items()` as sets, if their items can be in one.
        with contextlib.suppress(TypeError):
            value = set(value)  # type: ignore[call-overload]
    if isinstance(value, (set, frozenset)):
        return [_tag(value, _COLLECTIONS, "set"), *sorted(map(encode, value), key=repr)]
    if isinstance(value, Iterable):
        return [_tag(value, _COLLECTIONS, "list"), *map(encode, value)]
    name = _values.text_type(value)
    if name is None:
        raise _values.unsupported(value)
    if name == ("datetime", "timedelta"):
        return ["timedelta", value.days, value.seconds, value.microseconds]
    return ["text", *name, str(_values.plain(value))]


def decode(typed: Any) -> Any:
    if not isinstance(typed, list):
        return typed
    tag, *parts = typed
    parts = [decode(part) for part in parts]
    if tag in _COLLECTIONS:
        return _COLLECTIONS[tag](parts)
    if tag in _MAPPINGS:
        return _MAPPINGS[tag]({parts[index]: parts[index + 1] for index in range(0, len(parts), 2)})
    return _DECODERS[tag](*parts)


def _tag(value: object, types: dict[str, Any], default: str) -> str:
    return next((tag for tag, kind in types.items() if isinstance(value, kind)), default)


def _class_name(value: object) -> tuple[str, str]:
    return type(value).__module__, type(value).__qualname__


def _find_class(module: str, name: str) -> Any:
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    return found if isinstance(found, type) else None


def _missing_class(name: str) -> TypeError:
    return TypeError(f"a value of the type `{name}` cannot be restored; define or import it at the script's top level")


def _decode_enum(module: str, name: str, value: Any) -> Any:
    kind = _find_class(module, name)
    if not isinstance(kind, enum.EnumMeta):
        raise _missing_class(name)
    return kind(value)


def _decode_dataclass(module: str, name: str, fields: dict[str, Any]) -> Any:
    kind = _find_class(module, name)
    if not dataclasses.is_dataclass(kind):
        raise _missing_class(name)
    value = object.__new__(kind)  # type: ignore[arg-type]
    for field in dataclasses.fields(kind):
        object.__setattr__(value, field.name, fields[field.name])
    return value


def _decode_named_tuple(module: str, name: str, fields: dict[str, Any]) -> Any:
    kind = _find_class(module, name)
    if getattr(kind, "_fields", None) != tuple(fields):
        # Database drivers make a class for the rows of each query.
        kind = _row_class(tuple(fields))
    return tuple.__new__(kind, fields.values())


@functools.cache
def _row_class(fields: tuple[str, ...]) -> Any:
    return collections.namedtuple("Row", fields, rename=True)


def _decode_text(module: str, name: str, text: str) -> Any:
    if (module, name) not in _values.TEXT_TYPES:
        raise _missing_class(name)
    kind = getattr(importlib.import_module(module), name)
    return getattr(kind, "fromisoformat", kind)(text)


_DECODERS: dict[str, Callable[..., Any]] = {
    "int": int,
    "float": float,
    "bytes": lambda text: text.encode("latin-1"),
    "bytearray": lambda text: bytearray(text, "latin-1"),
    "timedelta": lambda *parts: importlib.import_module("datetime").timedelta(*parts),
    "text": _decode_text,
    "enum": _decode_enum,
    "dataclass": _decode_dataclass,
    "namedtuple": _decode_named_tuple,
}
