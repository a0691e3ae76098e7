"""Loads a user's script, and describes its exceptions."""

from __future__ import annotations

import os
import sys
import traceback
import types

from . import _declarations

_LIBRARY = os.path.dirname(__file__)


def load(path: str) -> types.ModuleType:
    # Last, so that a script named `queue.py` or `redis.py` hides no module.
    sys.path.append(os.path.dirname(os.path.abspath(path)))
    module = types.ModuleType("assize_script")
    module.__file__ = path
    sys.modules[module.__name__] = module
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(module))
    _declarations.end_script()
    return module


def summary(error: BaseException, path: str) -> str:
    """One line, with the innermost place in the script."""
    text = "".join(traceback.format_exception_only(type(error), error)).strip().splitlines()[-1]
    if isinstance(error, ImportError) and error.name == "assize":
        text += "; import from `assize_model`"
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == path]
    return f"{text} ({os.path.basename(path)}, line {lines[-1]})" if lines else text


def own_traceback(error: BaseException) -> str:
    """The traceback without the frames of this library."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith(_LIBRARY)]
    stack = ["Traceback (most recent call last):\n", *traceback.format_list(frames)] if frames else []
    return "".join(stack + traceback.format_exception_only(type(error), error))
