"""What a model leaves to the server.

A method is run once for each way through its calls of `any_of`. `any_value` gives a placeholder,
which stays in the state until an answer shows the value. The method is then run again with it.
"""

from __future__ import annotations

import linecache
import sys
from collections.abc import Iterable
from typing import Any, ClassVar, NoReturn, TypeVar

Option = TypeVar("Option")

_BELOW = -1
_ABOVE = 1


def any_of(options: Iterable[Option]) -> Option:
    """One of these, whichever the server has picked."""
    options = list(options)
    if not options:
        raise ValueError("`any_of` has nothing to choose from")
    return options[Branch.current.choose(len(options))]


def any_value() -> Any:
    """A number or a text that the server makes up, such as an id. It can be stored, compared and returned."""
    return _resolve(max(Branch.current.placeholders, default=0) + 1)


def require(condition: object) -> None:
    """The server's choices must meet this condition."""
    if not condition:
        caller = sys._getframe(1)
        raise Impossible(f"`{linecache.getline(caller.f_code.co_filename, caller.f_lineno).strip()}` fails")


class Impossible(BaseException):
    """Ends a branch. A model's `except Exception` must not catch it."""


class Branch:
    """One run of a method."""

    current: ClassVar[Branch]

    def __init__(self, choices: list[int], values: dict[int, Any]) -> None:
        self.choices = choices
        """The index to take at each choice; the first option where it has none."""
        self.values = values
        """What placeholders stand for, by their numbers."""
        self.placeholders: set[int] = set()
        self.option_counts: list[int] = []
        Branch.current = self

    def choose(self, count: int) -> int:
        depth = len(self.option_counts)
        self.option_counts.append(count)
        if depth == len(self.choices):
            self.choices.append(0)
        return self.choices[depth]

    def next_choices(self) -> list[int] | None:
        for depth in reversed(range(len(self.option_counts))):
            if self.choices[depth] + 1 < self.option_counts[depth]:
                return [*self.choices[:depth], self.choices[depth] + 1]
        return None


class Placeholder:
    """A value of `any_value` that no answer has shown yet. Each comparison is a choice, which narrows it.

    A bound is a value with `_BELOW` or `_ABOVE`: the point just beside that value.
    """

    def __init__(self, number: int, low: Any, high: Any) -> None:
        self.number = number
        self.low = low
        self.high = high

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Placeholder) and other.number == self.number

    def __hash__(self) -> int:
        return self.number

    def __gt__(self, other: object) -> bool:
        return self.exceeds(other, _ABOVE)

    def __ge__(self, other: object) -> bool:
        return self.exceeds(other, _BELOW)

    def __lt__(self, other: object) -> bool:
        return not self >= other

    def __le__(self, other: object) -> bool:
        return not self > other

    def exceeds(self, other: object, side: int) -> bool:
        if isinstance(other, Placeholder):
            return side == _BELOW if self == other else self.exceeds_placeholder(other)
        bound = (other, side)
        if self.low and self.low >= bound:
            return True
        if self.high and self.high <= bound:
            return False
        if any_of((False, True)):
            self.low = bound
            return True
        self.high = bound
        return False

    def exceeds_placeholder(self, other: Placeholder) -> bool:
        greater, less = any_of([(other, self), (self, other)])
        greater.low = max(filter(None, (greater.low, less.low)), default=None)
        return greater is self

    def __repr__(self) -> str:
        return f"<any value {self.number}>"

    def __str__(self) -> NoReturn:
        raise TypeError("the result of `any_value()` can only be stored, compared and returned")

    def __reduce__(self) -> tuple[Any, ...]:
        return _resolve, (self.number, self.low, self.high)


def _resolve(number: int, low: Any = None, high: Any = None) -> Any:
    Branch.current.placeholders.add(number)
    if number not in Branch.current.values:
        return Placeholder(number, low, high)
    value = Branch.current.values[number]
    try:
        is_within = (not low or low < (value, 0)) and (not high or (value, 0) < high)
    except TypeError:
        is_within = False
    if not is_within:
        raise Impossible(f"{value!r} does not fit the model's earlier comparisons of that value")
    return value
