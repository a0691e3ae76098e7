"""Numbers the states of a model, and makes copies of them."""

from __future__ import annotations

import io
import pickle
from types import FunctionType
from typing import Any

_MAX_BYTES = 512 << 20

# Pickle finds functions by name, and a lambda, as in `defaultdict(lambda: 0)`, has none.
_LOCAL_FUNCTIONS: list[FunctionType] = []


class StateTable:
    """The states of one key."""

    def __init__(self) -> None:
        self.pickles: list[bytes] = []
        self.numbers: dict[bytes, int] = {}
        self.size = 0

    def add(self, model: object) -> int:
        try:
            # Without pickle's memo, equal states have equal bytes, whichever objects they share.
            contents = _dump(model, has_memo=False)
        except (ValueError, RecursionError):
            contents = _dump(model, has_memo=True)
        if contents not in self.numbers:
            self.numbers[contents] = len(self.pickles)
            self.pickles.append(_dump(model, has_memo=True))
            self.size += len(contents)
        if self.size > _MAX_BYTES:
            raise MemoryError(f"too many states: those of one key take more than {_MAX_BYTES >> 20} MiB")
        return self.numbers[contents]

    def copy(self, number: int) -> Any:
        return pickle.loads(self.pickles[number])


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, FunctionType) or "<" not in value.__qualname__:
            return NotImplemented
        if value not in _LOCAL_FUNCTIONS:
            _LOCAL_FUNCTIONS.append(value)
        return _local_function, (_LOCAL_FUNCTIONS.index(value),)


def _dump(model: object, *, has_memo: bool) -> bytes:
    file = io.BytesIO()
    pickler = _Pickler(file)
    pickler.fast = not has_memo
    pickler.dump(model)
    return file.getvalue()


def _local_function(index: int) -> FunctionType:
    return _LOCAL_FUNCTIONS[index]
