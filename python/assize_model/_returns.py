"""Tells from a model's code which methods never return a value.

Only those may answer `None` where a history repeats the argument in place of an answer.
"""

from __future__ import annotations

import dis
import functools
import inspect
from types import FunctionType


def by_method(model_class: type) -> dict[str, bool]:
    """Whether each method can return a value. Those whose code does not show it are left out."""
    methods = inspect.getmembers(model_class, inspect.isfunction)
    verdicts = {name: _returns_value(inspect.unwrap(method)) for name, method in methods if not name.startswith("_")}
    return {name: verdict for name, verdict in verdicts.items() if verdict is not None}


@functools.cache
def only_answers(method: object) -> bool:
    """Whether the method takes no argument, and may return a value."""
    if not isinstance(method, FunctionType):
        return False
    parameters = list(inspect.signature(method, follow_wrapped=False).parameters)
    return parameters == ["self"] and _returns_value(method) is not False


def _returns_value(function: FunctionType) -> bool | None:
    """`None` if it only passes on the results of calls."""
    if inspect.isgeneratorfunction(function):
        return True
    passes_on = False
    instructions = list(dis.get_instructions(function))
    for index, instruction in enumerate(instructions):
        if instruction.opname == "RETURN_CONST" and instruction.argval is not None:
            return True
        if instruction.opname != "RETURN_VALUE":
            continue
        source = instructions[index - 1]
        is_none = source.opname == "LOAD_CONST" and source.argval is None
        is_call = source.opname.startswith("CALL")
        # After a jump, the value comes from somewhere else than `source`.
        if instruction.is_jump_target or not (is_none or is_call):
            return True
        passes_on |= is_call
    return None if passes_on else False
