"""Finds a script's model, and refuses a script of which a part would silently go untested."""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Callable
from types import ModuleType
from typing import Any

from ._declarations import INVARIANTS, OPERATIONS, RULES, UNUSED_DECORATORS, Declared, Model


def validated_model(script: ModuleType) -> Any:
    """The model's class; `None` if the script has only rules."""
    model_class = _find_model(script)
    if UNUSED_DECORATORS:
        raise TypeError(f"{next(iter(UNUSED_DECORATORS.values()))} decorates nothing; does it lack its `@`?")
    for kind, declarations in (("operation", OPERATIONS), ("rule", RULES)):
        for declared in declarations.values():
            _check_not_replaced(kind, declared.function)
    if model_class is None:
        _check_no_model_is_meant(script)
    else:
        _check_operations(script, model_class)
    _check_invariants(model_class)
    if model_class is None and not RULES:
        raise TypeError("the script has no subclass of `Model` and no `@rule`, so nothing would be checked")
    return model_class


def _find_model(script: ModuleType) -> Any:
    classes = {value for value in vars(script).values() if inspect.isclass(value) and Model in value.__mro__[1:]}
    leaves = [one for one in classes if not any(one in other.__mro__[1:] for other in classes)]
    if len(leaves) > 1:
        raise TypeError(f"a script has one model, not {' and '.join(sorted(one.__name__ for one in leaves))}")
    return leaves[0] if leaves else None


def _check_not_replaced(kind: str, function: Callable[..., Any]) -> None:
    """assize calls what the decorator has got, not what the name stands for in the end."""
    name = function.__name__
    if function.__qualname__ != name:
        return
    current = getattr(inspect.unwrap(function), "__globals__", {}).get(name)
    if callable(current) and current is not function:
        raise TypeError(
            f"`{name}` is defined again after `@{kind}`, or has a decorator above it, which would have no effect; "
            f"use each name once, and put `@{kind}` on top"
        )


def _check_no_model_is_meant(script: ModuleType) -> None:
    names = [operation.description["name"] for operation in _modeled_operations()]
    for name, value in _own_definitions(script).items():
        if names and inspect.isclass(value) and all(hasattr(value, it) for it in names):
            raise TypeError(f"`{name}` looks like the model; write `class {name}(Model)`")


def _check_operations(script: ModuleType, model_class: type) -> None:
    # A script for other tools' histories has no operations.
    if not OPERATIONS:
        return
    for name, value in _own_definitions(script).items():
        is_declared = name in OPERATIONS or name in RULES or value in INVARIANTS
        if inspect.isfunction(value) and not is_declared and hasattr(model_class, name):
            raise TypeError(f"the model has a method `{name}`, but the function `{name}` lacks `@operation`")
    if not _modeled_operations():
        raise TypeError(f"every operation has `modeled=False`, so `{model_class.__name__}` would check nothing")
    for operation in _modeled_operations():
        _check_method(model_class, operation.description)


def _check_method(model_class: type, operation: dict[str, Any]) -> None:
    name = operation["name"]
    try:
        method = find_method(model_class, name)
    except TypeError as error:
        raise TypeError(f"{error}; add it, or pass `modeled=False`") from None
    if hasattr(method, "as_invariant"):
        raise TypeError(f"`{model_class.__name__}.{name}` is the method of an operation, so it is no `@invariant`")
    try:
        inspect.signature(method).bind("self", **operation["arguments"])
    except TypeError as error:
        raise TypeError(f"`{model_class.__name__}.{name}` must take the operation's arguments: {error}") from None


def find_method(model_class: type, name: str) -> Callable[..., Any]:
    method: Callable[..., Any] | None = getattr(model_class, name, None)
    if callable(method):
        return method
    methods = [other for other, _ in inspect.getmembers(model_class, inspect.isfunction) if other not in OPERATIONS]
    hints = [f" (it has `{other}`)" for other in difflib.get_close_matches(name, methods, n=1)]
    raise TypeError(f"`{model_class.__name__}` has no method `{name}`{''.join(hints)}")


def find_invariants(model_class: Any) -> list[Any]:
    members = inspect.getmembers(model_class, lambda member: callable(member) and not inspect.ismethod(member))
    return [member for _, member in members if hasattr(member, "as_invariant")]


def _check_invariants(model_class: Any) -> None:
    applied = [member.as_invariant for member in find_invariants(model_class)]
    # A subclass may replace an invariant of its base by another.
    bases = model_class.__mro__[1:] if model_class else ()
    names = {function.__name__ for function in applied}
    replaced = [getattr(vars(base).get(name), "as_invariant", None) for base in bases for name in names]
    for function in INVARIANTS:
        if function in applied or function in replaced:
            continue
        problem = f"the `@invariant` `{function.__qualname__}` would never be checked"
        if model_class is None:
            raise TypeError(f"{problem}, because the script has no subclass of `Model`")
        raise TypeError(
            f"{problem}; it must be a plain method of `{model_class.__name__}`, with a name of its own "
            "and no decorator above it"
        )


def _modeled_operations() -> list[Declared]:
    return [operation for operation in OPERATIONS.values() if operation.description.get("modeled", True)]


def _own_definitions(script: ModuleType) -> dict[str, Any]:
    return {name: it for name, it in vars(script).items() if getattr(it, "__module__", None) == script.__name__}
