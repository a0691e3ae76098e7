"""Reports each line to the tracer before it runs, while the process has several threads.

A report is a system call, so it releases the interpreter's lock, and the tracer can let another
thread go first. This file runs while `threading` is imported, so it imports only built-in modules.
It has its own copies of their functions and of the builtins, which a test may replace with mocks.
It must be ASCII, and work from Python 3.6 on.
"""

import sys
from errno import EBADF
from posix import getcwd, write
from sys import _getframe, getprofile, gettrace, setprofile, settrace

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, FrameType
    from typing import Any

# Their lines would only thin out those of the test.
SKIPPED = ("/_pytest/", "/pluggy/", "/coverage/", "/unittest/", "/importlib/", "/_weakrefset.py")
# Beyond its limit a line still reports now and then, since its loop may wait for another thread.
LATE_INTERVAL = 256
# Debuggers, coverage, profilers and optimisers have 0, 1, 2 and 5.
TOOL_ID = 4


def refresh_closure(frame: "FrameType") -> None:
    """After a trace function, Python writes its copy of the variables back, which would undo other threads' work."""
    if frame.f_code.co_freevars or frame.f_code.co_cellvars:
        _ = frame.f_locals


class LineHook:
    def __init__(self, threading: "dict[str, Any]", fd: int, limit: int) -> None:
        self.threading = threading
        self.fd = fd
        self.limit = limit
        self.library = threading["__file__"].rpartition("/")[0] + "/"
        try:
            self.project = getcwd() + "/"
        except OSError:
            self.project = ""
        self.monitoring: Any = getattr(sys, "monitoring", None)
        self.get_ident = threading["get_ident"]
        self.passes: dict[tuple[int, str, int], int] = {}
        self.skipped_files = {threading["__file__"]: True}

    def install(self) -> None:
        if self.monitoring:
            if self.monitoring.get_tool(TOOL_ID):
                # `threading` has been imported a second time.
                return
            self.monitoring.use_tool_id(TOOL_ID, "assize")
            self.monitoring.register_callback(TOOL_ID, self.monitoring.events.LINE, self.on_line)
        self.watch_from("start")
        self.watch_from("_bootstrap")

    def watch_from(self, method: str) -> None:
        original = getattr(self.threading["Thread"], method)

        def watched(thread: object) -> None:
            self.watch(_getframe())
            original(thread)

        setattr(self.threading["Thread"], method, watched)

    def watch(self, frame: "FrameType | None") -> None:
        # Each test of a suite gets the whole limit.
        self.passes = {}
        if self.monitoring:
            self.monitoring.set_events(TOOL_ID, self.monitoring.events.LINE)
        elif gettrace() in (None, self.on_trace) and not self.threading["_trace_hook"]:
            settrace(self.on_trace)
            while frame:
                frame.f_trace = None if self.is_skipped(frame.f_code) else self.on_trace
                frame = frame.f_back
        elif not getprofile():
            # Coverage has the only trace function. That leaves the calls and returns.
            setprofile(self.on_profile)

    def on_line(self, code: "CodeType", _line: int) -> object:
        if self.is_skipped(code):
            return self.monitoring.DISABLE
        self.report(_getframe(1))
        return None

    def on_trace(self, frame: "FrameType", event: str, _argument: object) -> "Any":
        if event == "line":
            self.report(frame)
        is_new_frame = event == "call" and not self.is_skipped(frame.f_code)
        refresh_closure(frame)
        # None leaves the frame's trace function as it is.
        return self.on_trace if is_new_frame else None

    def on_profile(self, frame: "FrameType", _event: str, _argument: object) -> None:
        if not self.is_skipped(frame.f_code):
            self.report(frame)
        refresh_closure(frame)

    def is_skipped(self, code: "CodeType") -> bool:
        file = code.co_filename
        if file not in self.skipped_files:
            is_internal = file.startswith(("<frozen", "<assize"))
            self.skipped_files[file] = is_internal or any(part in file for part in SKIPPED)
        return self.skipped_files[file]

    def report(self, frame: "FrameType") -> None:
        if len(self.threading.get("_active") or ()) + len(self.threading.get("_limbo") or ()) < 2:
            self.stop_watching(frame)
            return
        key = (self.get_ident(), frame.f_code.co_filename, frame.f_lineno)
        passes = self.passes[key] = self.passes.get(key, 0) + 1
        if passes <= self.limit or passes % LATE_INTERVAL == 0:
            try:
                write(self.fd, self.describe(frame).encode(errors="replace"))
            except OSError as error:
                # The tracer ignores threads from before the import. Other errors are those of signal handlers.
                if error.errno != EBADF:
                    raise

    def stop_watching(self, frame: "FrameType | None") -> None:
        if self.monitoring:
            self.monitoring.set_events(TOOL_ID, 0)
        if gettrace() == self.on_trace:
            settrace(None)
            # Before Python 3.10, a frame with a trace function would keep its line number.
            while frame:
                frame.f_trace = None
                frame = frame.f_back
        if getprofile() == self.on_profile:
            setprofile(None)

    def describe(self, frame: "FrameType") -> str:
        """A line of a library comes with the user's line that has led to it."""
        caller: FrameType | None = frame
        while caller and self.is_library(caller.f_code):
            caller = caller.f_back
        if caller is None or caller is frame:
            return self.place(frame)
        return f"{self.place(frame)}, from {self.place(caller)}"

    def is_library(self, code: "CodeType") -> bool:
        return code.co_filename.startswith(self.library) or "-packages/" in code.co_filename or self.is_skipped(code)

    def place(self, frame: "FrameType") -> str:
        """Saved plans have this text, so it has no path of this machine where that can be avoided."""
        file = frame.f_code.co_filename.rpartition("-packages/")[2]
        for folder in (self.library, self.project):
            if file.startswith(folder):
                file = file[len(folder) :]
        return f"{frame.f_code.co_name} at {file}:{frame.f_lineno}"
