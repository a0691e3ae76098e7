"""Loads a user's script, and turns its values and exceptions into JSON."""

from __future__ import annotations

import dataclasses
import json
import os
import sys
import traceback
import types
from collections.abc import Callable, Iterable, Mapping
from typing import Any

_LIBRARY = os.path.dirname(__file__)


class Unordered(list[Any]):
    """A set as JSON has it."""


def load(path: str) -> types.ModuleType:
    # Last, so that a script named `queue.py` or `redis.py` hides no module.
    sys.path.append(os.path.dirname(os.path.abspath(path)))
    module = types.ModuleType("assize_script")
    module.__file__ = path
    sys.modules[module.__name__] = module
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(module))
    return module


def plain(value: Any, convert: Callable[[Any], Any] | None = None) -> Any:
    """The value as JSON has it. `convert` gets the values of other types."""
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (list, tuple)):
        return [plain(item, convert) for item in value]
    if isinstance(value, (bytes, bytearray)):
        return value.decode(errors="backslashreplace")
    if isinstance(value, Mapping):
        return {as_key(plain(key, convert)): plain(item, convert) for key, item in value.items()}
    if isinstance(value, (set, frozenset)):
        return Unordered(sorted((plain(item, convert) for item in value), key=json.dumps))
    if isinstance(value, Iterable):
        return [plain(item, convert) for item in value]
    if dataclasses.is_dataclass(value):
        return {field.name: plain(getattr(value, field.name), convert) for field in dataclasses.fields(value)}
    if convert is None:
        raise TypeError(f"JSON cannot hold a {type(value).__name__}; return a number, a text, a list or a dict")
    return convert(value)


def as_key(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def summary(error: BaseException, path: str) -> str:
    """One line, with the innermost place in the script."""
    text = "".join(traceback.format_exception_only(type(error), error)).strip().splitlines()[-1]
    if isinstance(error, ImportError) and error.name == "assize":
        text += "; import from `assize_model`"
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == path]
    return f"{text} ({os.path.basename(path)}, line {lines[-1]})" if lines else text


def own_traceback(error: BaseException) -> str:
    """The traceback without the frames of this library."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith(_LIBRARY)]
    stack = ["Traceback (most recent call last):\n", *traceback.format_list(frames)] if frames else []
    return "".join(stack + traceback.format_exception_only(type(error), error))
