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
    """A value of `any_value` that no answer has shown yet. It may be less or greater than any other."""

    def __init__(self, number: int) -> None:
        self.number = number

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Placeholder) and other.number == self.number

    def __hash__(self) -> int:
        return self.number

    def __lt__(self, other: object) -> bool:
        return self != other and any_of((False, True))

    def __le__(self, other: object) -> bool:
        return self == other or any_of((False, True))

    __gt__ = __lt__
    __ge__ = __le__

    def __repr__(self) -> str:
        return f"<any value {self.number}>"

    def __str__(self) -> NoReturn:
        raise TypeError("the result of `any_value()` can only be stored, compared and returned")

    def __reduce__(self) -> tuple[Any, ...]:
        return _resolve, (self.number,)


def _resolve(number: int) -> Any:
    Branch.current.placeholders.add(number)
    return Branch.current.values.get(number, Placeholder(number))
