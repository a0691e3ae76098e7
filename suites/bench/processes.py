"""Runs commands and servers in the current folder, and measures their CPU time and peak memory."""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import resource
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

ASSIZE = os.environ["ASSIZE_BINARY"]
PYTHON = sys.executable
CHECKOUT = Path(__file__).parents[2]
PROGRAMS = Path(__file__).parent / "programs"

SERVER_CORE = min(os.sched_getaffinity(0))
MEASURED_CORE = max(os.sched_getaffinity(0))

# A row that has become far too slow must not hold up the others, or fill the machine's memory.
MAX_CPU_SECONDS = 40
MAX_WALL_SECONDS = 300
MAX_DATA_BYTES = 6 << 30

# Where a command may write. It is removed before each command, so that a repetition does the same work.
OUT = "out"

PR_SET_CHILD_SUBREAPER = 36


class Failure(Exception):
    """A command has failed or given a wrong result, so its cost means nothing."""


class Missing(Exception):
    """A program that a row needs is not installed."""


@dataclass(frozen=True)
class Cost:
    cpu_seconds: float
    peak_megabytes: float
    output: str = ""

    def times(self, factor: float) -> Cost:
        """The cost of `factor` times as much work, for a program that cannot be given the exact amount."""
        return replace(self, cpu_seconds=self.cpu_seconds * factor)

    def find(self, pattern: str) -> str:
        """The last group of the first match in the output, which must have one."""
        match = re.search(pattern, self.output)
        if not match:
            raise Failure(f"the output lacks `{pattern}`: {excerpt(self.output)}")
        return match[match.lastindex or 0]

    def expect(self, pattern: str) -> Cost:
        self.find(pattern)
        return self


def run(*command: object, exit_code: int = 0) -> Cost:
    """The cost includes all processes that the command has started. The peak is that of the largest."""
    words = [str(word) for word in command]
    require(words[0])
    shutil.rmtree(OUT, ignore_errors=True)
    # A child of Python would report Python's peak memory as its own, so GNU time starts the command.
    wrappers = ["time", "--format=%M", "--output=peak"]
    wrappers += ["timeout", "--foreground", "--kill-after=10", str(MAX_WALL_SECONDS)]
    wrappers += ["prlimit", f"--cpu={MAX_CPU_SECONDS}", f"--data={MAX_DATA_BYTES}", "--core=0"]
    require("time")
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    servers = _children()
    before = _children_cpu_seconds()
    with open("output", "wb") as log:
        status = subprocess.call(wrappers + words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    # Spark's JVM ends after its parent, and so becomes our child.
    orphan_peaks = [os.wait4(orphan, 0)[2].ru_maxrss for orphan in _children() - servers]
    cpu_seconds = _children_cpu_seconds() - before
    output = Path("output").read_text(errors="replace")
    if status != exit_code:
        name = " ".join([Path(words[0]).name, *words[1:2]])
        if status == 128 + signal.SIGKILL:
            raise Failure(f"`{name}` was killed after {cpu_seconds:.0f} CPU-seconds")
        raise Failure(f"`{name}` ended with {status} instead of {exit_code}: {excerpt(output)}")
    peak_kilobytes = max([int(Path("peak").read_text().split()[-1]), *orphan_peaks])
    return Cost(cpu_seconds, peak_kilobytes / 1024, output)


def assize(*arguments: object, exit_code: int = 0) -> Cost:
    return run(ASSIZE, *arguments, exit_code=exit_code)


def python(code: str) -> Cost:
    return run(PYTHON, "-S", "-c", code)


@dataclass(frozen=True)
class Server:
    pid: int

    def cost(self) -> Cost:
        """What it has used so far."""
        # The clock of a process's CPU time, as `clock_getcpuclockid` computes it; Python lacks that function.
        cpu_seconds = time.clock_gettime(~self.pid << 3 | 2)
        status = Path(f"/proc/{self.pid}/status").read_text()
        peak_kilobytes = int(status.partition("VmHWM:")[2].split()[0])
        return Cost(cpu_seconds, peak_kilobytes / 1024)


@contextlib.contextmanager
def serving(port: int, *command: object, core: int = SERVER_CORE) -> Iterator[Server]:
    """Runs a server, from the moment at which it listens on this port of loopback."""
    words = [str(word) for word in command]
    require(words[0])
    log = Path(f"server-{port}.log")
    with log.open("wb") as file:
        process = subprocess.Popen(["taskset", "-c", str(core), *words], stdout=file, stderr=file)
    try:
        deadline = time.monotonic() + MAX_WALL_SECONDS
        while not _is_listening(port):
            if process.poll() is not None or time.monotonic() > deadline:
                raise Failure(f"`{words[0]}` does not listen: {excerpt(log.read_text())}")
            time.sleep(0.02)
        yield Server(process.pid)
    finally:
        process.kill()
        process.wait()


def start_command(program: str) -> str:
    """How a plan starts a file of `programs`."""
    return shlex.join([PYTHON, "-S", str(PROGRAMS / program)])


def require(program: str) -> None:
    if not shutil.which(program):
        raise Missing(f"`{program}` is missing")


def excerpt(output: str) -> str:
    """The beginning and the end of an output, on one line."""
    line = " ".join(output.split())
    return line if len(line) <= 600 else f"{line[:300]} ... {line[-300:]}"


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _children() -> set[int]:
    return {int(pid) for pid in Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()}


def _children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
