"""What a script declares: operations, a model and rules."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection
from typing import Any, TypeVar, overload

Function = TypeVar("Function", bound=Callable[..., Any])

# The options of an operation, unless its function has a parameter of that name.
_OPTIONS = ("reads", "first", "weight", "modeled")


class Refused(Exception):
    """The system says no. That is an answer: the model must refuse the operation too."""


class Model:
    """The state of one key, with a method for each operation that returns its answer."""


class Declared:
    """A function of the script, with its entry in the reply to `describe`."""

    def __init__(self, function: Callable[..., Any], **fields: Any) -> None:
        self.function = function
        self.description = {"name": function.__name__, **fields}


class ArgumentSource:
    """Where the values of an argument come from."""

    def __init__(self, description: object) -> None:
        self.description = description


OPERATIONS: dict[str, Declared] = {}
RULES: dict[str, Declared] = {}

unique = ArgumentSource("unique")
"""A whole number that no other argument of the run gets."""


def earlier(*operations: Callable[..., Any]) -> ArgumentSource:
    """What one of these operations has returned on the same key, other than `None`."""
    return ArgumentSource({"earlier": [function.__name__ for function in operations]})


@overload
def operation(function: Function, /) -> Function: ...
@overload
def operation(**arguments: Any) -> Callable[[Function], Function]: ...
def operation(function: Any = None, /, **arguments: Any) -> Any:
    """Declares an operation. Each argument is drawn from a list, a `range`, `unique` or `earlier(...)`.

    `reads=True`: it changes nothing. `first=True`: it sets each fresh key up. `weight=3`: it is sent
    three times as often. `modeled=False`: only rules look at it.
    """

    def declare(function: Function) -> Function:
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"`{function.__name__}` is async; make it a plain function that calls `asyncio.run`")
        signature = inspect.signature(function)
        options = {name: arguments[name] for name in _OPTIONS if name in arguments and name not in signature.parameters}
        sources = {name: _source(name, values) for name, values in arguments.items() if name not in options}
        try:
            signature.bind("client", **sources)
        except TypeError as error:
            raise TypeError(f"`{function.__name__}` must take the client and the drawn arguments: {error}") from None
        OPERATIONS[function.__name__] = Declared(function, arguments=sources, **options)
        return function

    return declare(function) if function else declare


@overload
def rule(function: Function, /) -> Function: ...
@overload
def rule(*, eventually: bool = False) -> Callable[[Function], Function]: ...
def rule(function: Any = None, /, *, eventually: bool = False) -> Any:
    """Declares a rule: a function over the history that yields a message and the operations to blame.

    With `eventually=True` the final reads are repeated until it holds, for up to `recovery.timeout`.
    """

    def declare(function: Function) -> Function:
        RULES[function.__name__] = Declared(function, eventually=eventually)
        return function

    return declare(function) if function else declare


def invariant(method: Function) -> Function:
    """Marks a method of the model. An answer after which it returns `False` is wrong."""
    vars(method)["is_invariant"] = True
    return method


def _source(name: str, values: object) -> object:
    if isinstance(values, ArgumentSource):
        return values.description
    if isinstance(values, range) and values.step == 1:
        return {"range": [values.start, values.stop - 1]}
    if isinstance(values, (set, frozenset)):
        return {"choice": values}
    if isinstance(values, Collection) and not isinstance(values, (str, bytes)):
        return {"choice": list(values)}
    raise TypeError(f"`{name}` must be drawn from a list, a range, `unique` or `earlier(...)`, not {values!r}")
