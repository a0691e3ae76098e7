"""The Python and Rust APIs, and client programs."""

import functools
import json
import shutil
import subprocess
from pathlib import Path

from .histories import JSON_PARSER, LIST_APPEND, Generator, parse_lines, registers, write_history
from .processes import ASSIZE, CHECKOUT, OUT, PROGRAMS, PYTHON, Failure, excerpt, python, require, run
from .row import Baseline, Job, Row, Setup, write
from .runs import START_NOTES, simulated_plan
from .scenarios import run_plan


def install_python_package() -> None:
    """Puts the package and the binary into the current folder, as the wheel has them."""
    shutil.copytree(CHECKOUT / "python/assize", "assize", ignore=shutil.ignore_patterns("bin"))
    Path("assize/bin").mkdir()
    Path("assize/bin/assize").symlink_to(ASSIZE)


def python_check(setup: Setup) -> Job:
    install_python_package()
    file = write_history(setup, registers)
    code = f"import assize, json; assert assize.check(map(json.loads, open({file!r})))"
    return Job(lambda: python(code), lambda: parse_lines(file))


def python_run(setup: Setup) -> Job:
    install_python_package()
    plan = simulated_plan(setup.size)
    code = f"import assize; assert assize.run({plan!r}, seed={setup.seed}, runs={OUT!r})"
    return Job(lambda: python(code), lambda: run_plan(plan, setup.seed, setup.size))


@functools.cache
def rust_program() -> str:
    """Builds `xtask/examples/library.rs`. Naming `assize` too gives its dependencies the features of the binary's."""
    require("cargo")
    command = ["cargo", "build", "--release", "--offline", "--message-format=json-render-diagnostics"]
    command += ["--package=assize", "--package=xtask", "--example=library"]
    build = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True)
    if build.returncode != 0:
        raise Failure(f"cargo has failed: {excerpt(build.stderr)}")
    messages = map(json.loads, build.stdout.splitlines())
    return str(next(message["executable"] for message in messages if message.get("executable")))


def rust_check(kind: str, generator: Generator) -> Row:
    def prepare(setup: Setup) -> Job:
        program = rust_program()
        file = write_history(setup, generator)
        return Job(lambda: run(program, kind, file), lambda: parse_lines(file))

    return Row(f"Rust API: a check of {kind}", 100_000, "operations", JSON_PARSER, prepare)


# The client takes no locks, so one process sends all operations. The server stays idle.
CLIENT_PLAN = """
testbed = "loopback"
system = {{ kind = "command", nodes = 1, settle = "0s", start = "{start} {{ip}} {{port}}" }}
client = {{ kind = "python", python = "{python}", script = "{script}", options.file = "{{dir}}/registers" }}
workload = {{ kind = "register", keys = 16 }}
load = {{ profile = "closed", processes = 1, count = {count} }}
"""


def client_program(setup: Setup) -> Job:
    script = PROGRAMS / "file_client.py"
    plan = write("plan.toml", CLIENT_PLAN.format(start=START_NOTES, python=PYTHON, script=script, count=setup.size))
    requests = write_history(setup, registers)
    alone = f"'{PYTHON}' '{script}' --address=127.0.0.1:8000 --option=file=registers <{requests}"
    return Job(
        lambda: run_plan(plan, setup.seed, setup.size),
        lambda: run("env", f"PYTHONPATH={CHECKOUT}/python", "sh", "-c", alone).expect('"ok"'),
    )


ROWS = [
    Row("Python API: `assize.check`", 100_000, "operations", JSON_PARSER, python_check),
    Row("Python API: `assize.run`", 1000, "seconds", Baseline("the command"), python_run),
    rust_check("registers", registers),
    rust_check("transactions", LIST_APPEND),
    Row("client program in Python", 30_000, "operations", Baseline("the client alone"), client_program),
]
