"""Finds the value of an argument's list that assize has drawn. assize knows only its JSON."""

from __future__ import annotations

import copy
import json
from collections.abc import Iterable
from typing import Any

from . import _typed, _values


class ChoiceTable:
    """The values of one argument."""

    def __init__(self, argument: str, values: Iterable[Any]) -> None:
        self.values: dict[str, Any] = {}
        for value in values:
            known = self.values.setdefault(_as_stored(value), value)
            if known is not value and _typed.encode(known) != _typed.encode(value):
                raise TypeError(f"JSON cannot tell {known!r} from {value!r}, which are both values of `{argument}`")

    def __contains__(self, drawn: Any) -> bool:
        return _as_stored(drawn) in self.values

    def restore(self, drawn: Any) -> Any:
        """A copy, since its user may change it. Another tool's history may have values that are not in the list."""
        return copy.deepcopy(self.values.get(_as_stored(drawn), drawn))


def _as_stored(value: Any) -> str:
    return json.dumps(_with_whole_numbers(_values.plain(value)), sort_keys=True)


def _with_whole_numbers(value: Any) -> Any:
    """A history has 1 for 1.0."""
    if isinstance(value, list):
        return [_with_whole_numbers(item) for item in value]
    if isinstance(value, dict):
        return {key: _with_whole_numbers(item) for key, item in value.items()}
    return int(value) if isinstance(value, float) and value.is_integer() else value
