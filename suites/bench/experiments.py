"""Commands that make runs of their own: `compare`, `capacity` and `audit`."""

import json
from pathlib import Path

from .processes import OUT, Cost, assize
from .row import Baseline, Job, Row, Setup, write
from .runs import SEPARATE_RUNS, simulated_plan
from .scenarios import run_plan
from .web import HTTP, start_nginx

ROUNDS = 6


def compare(setup: Setup) -> Job:
    plan = simulated_plan(setup.size)
    options = ["--over=workload.keys=16,32", f"--times={ROUNDS}", f"--seed={setup.seed}", f"--runs={OUT}"]
    return Job(
        lambda: assize("compare", plan, *options),
        lambda: run_plan(plan, setup.seed, setup.size).times(2 * ROUNDS),
    )


CAPACITY_PLAN = """
system.endpoints = ["{address}"]
load.rate = "{rate}/s"
phases = {{ warmup = "0s", load = "4s", settle = "0s" }}
workload = {{ kind = "scenario", scenario = [{{ step = [{{ request = "GET /small" }}] }}] }}
"""


def capacity(setup: Setup) -> Job:
    """The search stops at a rate that nginx can serve. Its baseline is one run, scaled to as many requests."""
    start_nginx(setup)
    plan = write("plan.toml", CAPACITY_PLAN.format(address=HTTP, rate=setup.size))
    requests: list[int] = []

    def search() -> Cost:
        rates = [f"--from={setup.size // 2}/s", f"--to={setup.size}/s"]
        cost = assize("capacity", plan, *rates, "--each=1s", f"--seed={setup.seed}", f"--runs={OUT}")
        requests.append(completed_operations())
        return cost

    def single_run() -> Cost:
        return run_plan(plan, setup.seed, setup.size).times(requests.pop() / completed_operations())

    return Job(search, single_run)


def completed_operations() -> int:
    """Of all runs that the last command has made."""
    files = {file.resolve() for file in Path(OUT).rglob("results.json")}
    return sum(json.loads(file.read_text())["operations"]["ok"] for file in files)


def audit(setup: Setup) -> Job:
    options = ["security/redis-open", "--set=testbed=loopback", f"--seed={setup.seed}", f"--runs={OUT}"]
    malformed = ["--only=malformed", f"--set=security.malformed.count={setup.size}"]
    return Job(lambda: assize("audit", *options, *malformed), lambda: assize("run", *options))


ROWS = [
    Row("compare: two plans in six rounds", 1000, "seconds", SEPARATE_RUNS, compare),
    Row("capacity: a search up to a rate", 10_000, "requests a second", Baseline("one run"), capacity),
    Row("audit: malformed requests to Redis", 10_000, "requests", Baseline("a run of the plan"), audit),
]
