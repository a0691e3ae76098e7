"""What a script declares: operations, a model and rules."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Collection
from typing import Any, TypeVar, overload

from . import _typed
from ._choice_table import ChoiceTable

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
        self.choices: dict[str, ChoiceTable] = {}
        """For the arguments whose values have types that JSON lacks."""


class ArgumentSource:
    """Where the values of an argument come from."""

    def __init__(self, description: object) -> None:
        self.description = description


OPERATIONS: dict[str, Declared] = {}
RULES: dict[str, Declared] = {}
INVARIANTS: list[Callable[..., Any]] = []
UNUSED_DECORATORS: dict[object, str] = {}
"""The results of `operation(...)` and `rule(...)` that have got no function yet, each with its place."""

_is_loaded = False

unique = ArgumentSource("unique")
"""A whole number that no other argument of the run gets."""


def earlier(*operations: Callable[..., Any]) -> ArgumentSource:
    """What one of these operations has returned on the same key, other than `None`."""
    if not all(map(callable, operations)):
        raise TypeError("`earlier` takes the functions of operations, as in `earlier(reserve)`")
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
        _check_function("operation", function)
        signature = inspect.signature(function)
        options = {name: arguments[name] for name in _OPTIONS if name in arguments and name not in signature.parameters}
        sources = {name: _source(name, values) for name, values in arguments.items() if name not in options}
        try:
            signature.bind("client", **sources)
        except TypeError as error:
            raise TypeError(f"`{function.__name__}` must take the client and the drawn arguments: {error}") from None
        declared = Declared(function, arguments=sources, **options)
        for name, source in sources.items():
            values = source.get("choice", ()) if isinstance(source, dict) else ()
            if not all(map(_typed.is_plain, values)):
                declared.choices[name] = ChoiceTable(name, values)
        OPERATIONS[function.__name__] = declared
        return function

    return _decorator("operation", declare) if function is None else declare(function)


@overload
def rule(function: Function, /) -> Function: ...
@overload
def rule(*, eventually: bool = False) -> Callable[[Function], Function]: ...
def rule(function: Any = None, /, *, eventually: bool = False) -> Any:
    """Declares a rule: a function over the history that yields a message and the operations to blame.

    With `eventually=True` the final reads are repeated until it holds, for up to `recovery.timeout`.
    """

    def declare(function: Function) -> Function:
        _check_function("rule", function)
        _check_one_parameter("rule", function, "the history")
        RULES[function.__name__] = Declared(function, eventually=eventually)
        return function

    return _decorator("rule", declare) if function is None else declare(function)


@overload
def invariant(method: Function, /) -> Function: ...
@overload
def invariant() -> Callable[[Function], Function]: ...
def invariant(method: Any = None, /) -> Any:
    """Marks a method of the model. An answer after which it returns `False` is wrong."""

    def declare(method: Function) -> Function:
        _check_decorated("invariant", method)
        _check_one_parameter("invariant", method, "`self`")
        # A decorator that uses `functools.wraps` copies the mark to its wrapper.
        vars(method)["as_invariant"] = method
        INVARIANTS.append(method)
        return method

    return _decorator("invariant", declare) if method is None else declare(method)


def end_script() -> None:
    global _is_loaded
    _is_loaded = True


def _decorator(kind: str, declare: Callable[[Function], Function]) -> Callable[[Function], Function]:
    def decorate(function: Function) -> Function:
        UNUSED_DECORATORS.pop(decorate, None)
        return declare(function)

    UNUSED_DECORATORS[decorate] = f"`{kind}(...)` in line {sys._getframe(2).f_lineno}"
    return decorate


def _check_decorated(kind: str, target: Any) -> None:
    if inspect.isclass(target) or isinstance(target, (staticmethod, classmethod)) or not callable(target):
        raise TypeError(f"`@{kind}` goes on a plain function and takes only named options, but it got {target!r}")
    name = target.__name__
    if _is_loaded:
        raise TypeError(f"`@{kind}` on `{name}` comes too late; it must be applied when the script is loaded")
    if inspect.iscoroutinefunction(target) or inspect.isasyncgenfunction(target):
        raise TypeError(f"`@{kind}` `{name}` is async; make it a plain function that calls `asyncio.run`")
    functions = [declared.function for declared in (*OPERATIONS.values(), *RULES.values())]
    if target in functions or target in INVARIANTS:
        raise TypeError(f"`{name}` can have only one `@operation`, `@rule` or `@invariant`")


def _check_function(kind: str, function: Any) -> None:
    _check_decorated(kind, function)
    name = function.__name__
    if name in OPERATIONS or name in RULES:
        raise TypeError(f"`{name}` is declared twice; each `@operation` and `@rule` needs a name of its own")
    if next(iter(inspect.signature(function).parameters), None) in ("self", "cls"):
        raise TypeError(f"`@{kind}` goes on a function, not on the method `{function.__qualname__}`")


def _check_one_parameter(kind: str, function: Callable[..., Any], parameter: str) -> None:
    try:
        inspect.signature(function, follow_wrapped=False).bind(parameter)
    except TypeError:
        raise TypeError(f"the `@{kind}` `{function.__name__}` must take {parameter}, and nothing else") from None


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
