"""Gives the arguments in a request the types that they had in the script."""

from __future__ import annotations

from typing import Any

from . import _typed
from ._declarations import OPERATIONS


def restore(request: dict[str, Any]) -> Any:
    """A fresh copy of the request's `value`.

    Its `typed` has the typed form of the whole value, or a dict with those of single arguments.
    """
    value, typed = request["value"], request.get("typed")
    if isinstance(typed, dict):
        value = {name: _typed.restore(_copy(drawn), typed.get(name)) for name, drawn in value.items()}
    else:
        value = _typed.restore(_copy(value), typed)
    operation = OPERATIONS.get(request["f"])
    if operation is None or not operation.choices:
        return value
    tables = operation.choices
    names = operation.description["arguments"].keys()
    if isinstance(value, dict) and value.keys() <= names:
        return {name: tables[name].restore(drawn) if name in tables else drawn for name, drawn in value.items()}
    # Another tool's history may have the only argument without its name.
    return tables[next(iter(names))].restore(value) if len(names) == 1 else value


def check_drawn(request: dict[str, Any]) -> None:
    """A client must find each drawn value in its own copy of the list."""
    for name, table in OPERATIONS[request["f"]].choices.items():
        if request["value"][name] not in table:
            raise TypeError(
                f"{request['value'][name]!r} cannot get its type back, because it is not among the values of `{name}`; "
                "they must be the same each time that the script is loaded"
            )


def _copy(value: Any) -> Any:
    if isinstance(value, list):
        return [_copy(item) for item in value]
    if isinstance(value, dict):
        return {key: _copy(item) for key, item in value.items()}
    return value
