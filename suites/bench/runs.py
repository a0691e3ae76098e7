"""Long runs, their logs and reports, and jobs of many runs."""

from pathlib import Path

from .histories import JSON_PARSER, parse_lines
from .processes import OUT, Cost, assize, run, start_command
from .row import Baseline, Job, Row, Setup, write
from .scenarios import run_plan

# Without snapshots, each restart would replay the whole log, and Raft's own work would grow with the square.
SIMULATED_PLAN = """
testbed = "simulated"
system = {{ kind = "raft-kv", nodes = 3, heartbeat = "300ms", election_timeout = "1s..2s", snapshot_entries = 1000 }}
workload = {{ kind = "register", keys = 16 }}
load.rate = "20/s"
phases.load = "{seconds}s"
"""

SEPARATE_RUNS = Baseline("separate runs")


def simulated_plan(seconds: int) -> str:
    return write(f"simulated-{seconds}.toml", SIMULATED_PLAN.format(seconds=seconds))


def faults(setup: Setup) -> Job:
    calm = simulated_plan(setup.size)
    # Among hundreds of faults, some have no effect. Unless they are optional, that makes the run `unknown`.
    plan = write("faults.toml", f'extends = "{calm}"\nfaults = {{ random.gap = "2s..4s", optional = true }}')
    return Job(lambda: run_plan(plan, setup.seed, setup.size), lambda: run_plan(calm, setup.seed, setup.size))


def finished_run(name: str, *command: str) -> Row:
    """A command on the folder of a run, beside parsing that run's history as JSON."""

    def prepare(setup: Setup) -> Job:
        assize("run", simulated_plan(setup.size // 20), "--quiet", "--seed", setup.seed)
        history = write("history.jsonl", assize("export").output)
        return Job(lambda: assize(*command), lambda: parse_lines(history))

    return Row(name, 100_000, "operations", JSON_PARSER, prepare)


def separate_runs(plan: str, setup: Setup) -> Cost:
    """What `setup.size` commands would cost, from ten of them."""
    costs = [run_plan(plan, setup.seed + number, operations=1) for number in range(10)]
    return Cost(sum(cost.cpu_seconds for cost in costs), costs[0].peak_megabytes).times(setup.size / len(costs))


def suite(setup: Setup) -> Job:
    plan = simulated_plan(seconds=1)
    command = ["suite", plan, "--times", setup.size, "--seed", setup.seed, "--jobs", 1, "--runs", OUT]
    return Job(lambda: assize(*command), lambda: separate_runs(plan, setup))


def site(setup: Setup) -> Job:
    assize("suite", simulated_plan(seconds=1), "--times", setup.size, "--seed", setup.seed, "--jobs", 1)
    return Job(lambda: assize("serve", "--export", OUT), lambda: run("cp", "--recursive", "runs", OUT))


def seed_search(setup: Setup) -> Job:
    """Each of its runs has ten simulated seconds."""
    plan = simulated_plan(seconds=10)
    command = ["sim", "raft-kv", "--whole", "--times", setup.size, "--seed", setup.seed]
    return Job(lambda: assize(*command), lambda: separate_runs(plan, setup))


NOTES_PLAN = """
system = {{ kind = "command", nodes = 1, settle = "0s", start = "{start} {{ip}} {{port}}" }}
workload = {{ kind = "scenario", scenario = [{{ step = [{{ request = "GET /notes" }}] }}] }}
load = {{ profile = "closed", processes = 4, count = {count} }}
"""

START_NOTES = start_command("notes_server.py")
LOG_PATTERNS = ["(?i)checksum mismatch", "panicked at", "Exception|FATAL"]


def log_patterns(setup: Setup) -> Job:
    """The node prints the log before it serves. Only the last line matches, so all must be read to find it."""
    lines = [
        f"2025-01-01T10:00:00Z INFO request {setup.random.randbytes(16).hex()} took {number} ms, and returned 200\n"
        for number in range(10_000)
    ]
    megabyte = "".join(lines).ljust(10**6 - 1)[: 10**6 - 1] + "\n"
    log = write("node.log", megabyte * setup.size + "FATAL: the end\n")
    text = NOTES_PLAN.format(start=f"cat {Path(log).absolute()}; exec {START_NOTES}", count=10)
    plan = write("plan.toml", f'testbed = "loopback"\ncheck.log_patterns = {LOG_PATTERNS}{text}')
    pattern = "|".join(LOG_PATTERNS).removeprefix("(?i)")
    return Job(
        lambda: assize("run", plan, "--runs", OUT, exit_code=1).expect("FATAL: the end"),
        lambda: run("env", "LC_ALL=C", "grep", "--extended-regexp", "--ignore-case", pattern, log),
    )


def virtual_time(setup: Setup) -> Job:
    text = NOTES_PLAN.format(start=START_NOTES, count=setup.size)
    virtual = write("virtual.toml", f'testbed = "virtual"{text}')
    real = write("real.toml", f'testbed = "loopback"{text}')
    return Job(lambda: run_plan(virtual, setup.seed, setup.size), lambda: run_plan(real, setup.seed, setup.size))


ROWS = [
    Row("run: simulated, with faults", 10_800, "seconds", Baseline("the run without faults"), faults),
    Row("run: a server in virtual time", 5000, "requests", Baseline("the run in real time"), virtual_time),
    Row("run: three log patterns", 100, "MB", Baseline("grep"), log_patterns),
    finished_run("report of a run", "report"),
    finished_run("export of a run as CSV", "export", "--format=csv"),
    Row("suite of short cases", 500, "cases", SEPARATE_RUNS, suite),
    Row("serve: a site of all runs", 200, "runs", Baseline("copying the runs"), site),
    Row("sim: a seed search in Raft", 300, "seeds", SEPARATE_RUNS, seed_search),
]
