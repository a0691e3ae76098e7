"""The table of commands. Each judges the project in a folder, and returns its exit code."""

import os
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from . import project
from .combinations import Combination

CHECKOUT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ.get("ASSIZE_BINARY", CHECKOUT / "target/debug/assize")).resolve()
TIMEOUT_SECONDS = 300

OPTIONS = {
    "none": [],
    "strict": ["--strict"],
    "twice": ["--times=2"],
    "stop-early": ["--set=objectives.stop_early=true"],
    "no-online-check": ["--set=check.online=false"],
    "closed-loop": ['--set=load={ profile = "closed", processes = 4, think = "200ms" }'],
    "ramp-of-rates": ['--set=load={ stages = [{ rate = "20/s", over = "1s" }, { rate = "2/s", over = "4s" }] }'],
    "ramp-of-users": [
        '--set=load={ profile = "closed", think = "200ms" }',
        '--set=load.stages=[{ users = 4, over = "1s" }, { users = 1, over = "4s" }]',
    ],
    "warm-up": ["--set=phases.warmup=200ms"],
    "two-jobs": ["--jobs=2"],
}

PYTEST_FILE = """
import time, urllib.request

def test_pages_load(assize):
    for _ in range(15):
        time.sleep(0.2)
        try:
            urllib.request.urlopen(assize.url(assize.nodes()[0]) + "/work").read()
        except OSError:
            pass
"""


@dataclass(frozen=True)
class Attempt:
    """A combination with one of its twins, in its folder."""

    combination: Combination
    is_broken: bool
    folder: Path

    def execute(self, *words: str) -> int:
        """Runs a program in the folder. Its output is added to `output.txt`."""
        variables = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        variables |= {"PATH": f"{BINARY.parent}:{variables['PATH']}", "PYTHONPATH": str(CHECKOUT / "python")}
        # The state and the caches of one attempt must not reach another.
        variables |= {f"XDG_{name}_HOME": str(self.folder.parent / name.lower()) for name in ("STATE", "CACHE")}
        with open(self.folder.parent / "output.txt", "a") as output:
            print("$", *words, file=output, flush=True)
            limited = ["timeout", str(TIMEOUT_SECONDS), *words]
            return subprocess.call(
                limited, cwd=self.folder, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def assize(self, *words: str) -> int:
        return self.execute(str(BINARY), *words)

    def option(self) -> str:
        return self.combination.values.get("option", "none")

    def suite(self, plan: str) -> int:
        (self.folder / "suite.toml").write_text(f'[[case]]\nid = "case"\nplan = "{plan}"\n')
        return self.assize("suite", "suite.toml")


def check(attempt: Attempt) -> int:
    attempt.assize("run", "plan.toml")
    return attempt.assize("check", "runs/latest")


def explore(attempt: Attempt) -> int:
    system = attempt.combination.system
    words = ["explore", "plan.toml", "--until-invalid", "--minimize-for=0s", "--seed=1"]
    if attempt.option() == "aimed":
        write = f'"POST {system.recorded_write}"'
        words.append(f"--set=api.pairs=[[{write}, {write}]]")
    else:
        words += OPTIONS[attempt.option()]
    words += [] if attempt.option() == "two-jobs" else ["--jobs=1"]
    if system.recorded_write:
        return attempt.assize(*words, "--har=visit.har", "--times=8")
    if system.has_openapi:
        return attempt.assize(*words, "--openapi=openapi.json", "--times=8")
    return attempt.assize(*words, "--times=4" if system.fault else "--times=2")


def save_failure(attempt: Attempt) -> bool:
    """Searches the broken system. A later commit then moves the bug, or fixes it in the correct twin."""
    project.write(attempt.folder, attempt.combination, is_broken=True)
    if explore(attempt) != 1:
        return False
    shutil.copy(attempt.folder / "runs/explore/latest/failures/1.toml", attempt.folder / "saved.toml")
    server = attempt.folder / "server.py"
    start = 'print("starting", flush=True)\ntime.sleep(0.013)\n' + ("" if attempt.is_broken else 'BUG = ""\n')
    server.write_text(server.read_text().replace("\nmain()\n", f"\n{start}main()\n"))
    return True


def load(attempt: Attempt) -> int:
    combination = attempt.combination
    command = [project.PYTHON, "-S", "server.py", "127.0.0.1", "0", "."]
    variables = project.environment(combination, attempt.is_broken)
    words = ["--warmup=0s", f"--for={combination.values['seconds']}s", '--data={"query": "mutation { order }"}']
    words += ["--think=200ms"] if attempt.option() == "closed-loop" else [f"--rate={project.RATE}"]
    words += [] if combination.values["users"] == "default" else [f"--processes={combination.values['users']}"]
    words += [f"--objective={' < '.join(combination.system.objective)}"] if combination.system.objective else []
    with subprocess.Popen(command, cwd=attempt.folder, env=variables, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            return attempt.assize("load", f"http://127.0.0.1:{server.stdout.readline().strip()}/work", *words)
        finally:
            server.kill()


def capacity(attempt: Attempt) -> int:
    rates = [f"--from={project.RATE}", f"--to={project.RATE}"]
    return attempt.assize("capacity", "plan.toml", *rates, "--each=3s", "--set=objectives.p99=1s")


def pytest(attempt: Attempt) -> int:
    (attempt.folder / "test_pages.py").write_text(PYTEST_FILE)
    return attempt.execute(project.PYTHON, "-B", "-m", "pytest", "-p", "pytest_assize", "--assize", "plan.toml")


# What a command returns if the search before it has found nothing to save.
NO_FAILURE_TO_SAVE = -1

COMMANDS: dict[str, Callable[[Attempt], int]] = {
    "run": lambda it: it.assize("run", "plan.toml", *OPTIONS[it.option()]),
    "check": check,
    "suite": lambda it: it.suite("plan.toml"),
    "compare": lambda it: it.assize("compare", "plan.toml", "plan.toml", "--times=1"),
    "explore": explore,
    "saved-failure": lambda it: it.assize("run", "saved.toml") if save_failure(it) else NO_FAILURE_TO_SAVE,
    "saved-failure-in-suite": lambda it: it.suite("saved.toml") if save_failure(it) else NO_FAILURE_TO_SAVE,
    "capacity": capacity,
    "load": load,
    "try": lambda it: it.assize("try", "plan.toml"),
    "pytest": pytest,
}
