"""Answers the requests for a script's model and rules: docs/reference/own-models.md."""

from __future__ import annotations

import inspect
import json
import sys
from types import ModuleType
from typing import Any, TextIO

from . import _rules, _script
from ._choices import Branch
from ._declarations import OPERATIONS, RULES, Model
from ._states import StateTable
from ._steps import Step


def serve_model(path: str, replies: TextIO) -> None:
    server = None
    for line in sys.stdin.buffer:
        try:
            server = server or _ModelServer(_script.load(path))
            reply = json.dumps(server.answer(json.loads(line)))
        # assize interrupts a model that hangs, to learn where.
        except (Exception, KeyboardInterrupt) as error:
            reply = json.dumps({"error": _script.summary(error, path), "traceback": _script.own_traceback(error)})
        replies.write(reply + "\n")
        replies.flush()


class _ModelServer:
    def __init__(self, script: ModuleType) -> None:
        self.model_class = _find_model(script)
        _check_declarations(script, self.model_class)
        self.class_variables = _class_variables(self.model_class)
        self.states = StateTable()

    def answer(self, request: dict[str, Any]) -> Any:
        kind = request["type"]
        if kind == "step":
            return Step(self.states, request).reply()
        Branch([], {})
        if kind == "init":
            if _class_variables(self.model_class) != self.class_variables:
                raise TypeError("it changes a class variable, which all keys share; set that in `__init__`")
            self.states = StateTable()
            return {"state": self.states.add(self.model_class())}
        if kind == "show":
            return {"text": _show(self.states.copy(request["state"]))}
        if kind == "rule":
            return {"violations": _rules.violations(RULES[request["name"]].function, request)}
        return self.describe()

    def describe(self) -> Any:
        operations = [operation.description for operation in OPERATIONS.values()]
        if self.model_class:
            for operation in operations:
                _check_method(self.model_class, operation)
        rules = [rule.description for rule in RULES.values()]
        return _script.plain({"operations": operations, "model": self.model_class is not None, "rules": rules})


def _find_model(script: ModuleType) -> Any:
    classes = {value for value in vars(script).values() if inspect.isclass(value) and Model in value.__mro__[1:]}
    leaves = [one for one in classes if not any(one in other.__mro__[1:] for other in classes)]
    if len(leaves) > 1:
        raise TypeError(f"a script has one model, not {' and '.join(sorted(one.__name__ for one in leaves))}")
    if not leaves and not RULES:
        raise TypeError("the script has no subclass of `Model` and no `@rule`, so nothing would be checked")
    return leaves[0] if leaves else None


def _check_declarations(script: ModuleType, model_class: Any) -> None:
    """Finds what would silently go untested."""
    own = {name: it for name, it in vars(script).items() if getattr(it, "__module__", None) == script.__name__}
    for name, value in own.items() if OPERATIONS else ():
        if inspect.isfunction(value) and name not in OPERATIONS and hasattr(model_class, name):
            raise TypeError(f"the model has a method `{name}`, but the function `{name}` lacks `@operation`")
        if model_class is None and inspect.isclass(value) and all(hasattr(value, it) for it in OPERATIONS):
            raise TypeError(f"`{name}` looks like the model; write `class {name}(Model)`")


def _class_variables(model_class: Any) -> str:
    members = inspect.getmembers(model_class, lambda value: isinstance(value, (list, dict, set)))
    return repr([value for name, value in members if not name.startswith("__")])


def _check_method(model_class: type, operation: dict[str, Any]) -> None:
    if not operation.get("modeled", True):
        return
    name = operation["name"]
    if not hasattr(model_class, name):
        raise TypeError(f"`{model_class.__name__}` has no method `{name}`; add it, or pass `modeled=False`")
    try:
        inspect.signature(getattr(model_class, name)).bind("self", **operation["arguments"])
    except TypeError as error:
        raise TypeError(f"`{model_class.__name__}.{name}` must take the operation's arguments: {error}") from None


def _show(model: object) -> str:
    if type(model).__repr__ is not object.__repr__:
        return repr(model)
    fields = ", ".join(f"{name}={value!r}" for name, value in vars(model).items())
    return f"{type(model).__name__}({fields})"
