"""The acceptance runs of load agents: lost agents and controllers, skewed clocks, and cost.

    examples/hosts/with-hosts 5 python3 agents.py ASSIZE FOLDER RUNS [PART...]

The parts are `losses`, `clocks`, `cost` and `spark`. The last checks the largest history of `cost`,
and needs the Python package with Spark in the interpreter that `ASSIZE_PYTHON` names.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

Json = dict[str, Any]

ASSIZE, FOLDER, RUNS = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
HOSTS = Path("/run/hosts")
CONTROLLER = "10.77.0.254"
CLUSTER = """
testbed = "ssh"
ssh = { hosts = ["h1", "h2", "h3"], max_silence = "3s" }
system = { kind = "raft-kv", nodes = 3 }
workload = { kind = "cas-register", keys = 4 }
client.target = "any"
load = { rate = "400/s", agents = ["h4", "h5"] }
phases = { warmup = "1s", load = "6s", settle = "200ms" }
"""
REDIS = f"""
system = {{ endpoints = ["{CONTROLLER}:6379"] }}
workload = {{ kind = "register", keys = 1000 }}
client = {{ kind = "resp", processes = 256 }}
phases = {{ warmup = "1s", load = "15s", settle = "200ms" }}
"""
misses: list[str] = []


def report(holds: bool, text: str) -> None:
    print(("  " if holds else "MISSED ") + text, flush=True)
    if not holds:
        misses.append(text)


class Run:
    """A run in the background."""

    def __init__(self, plan: str, *settings: str) -> None:
        (FOLDER / "plan.toml").write_text(plan)
        command = [ASSIZE, "run", str(FOLDER / "plan.toml"), "--json", "--runs", str(FOLDER / "runs")]
        command += [f"--set={setting}" for setting in settings]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.folder = FOLDER / "runs" / self.wait_for(lambda event: event["event"] == "started")["run"]

    def wait_for(self, is_it: Callable[[Json], bool]) -> Json:
        assert self.process.stdout
        events: Iterator[Json] = map(json.loads, self.process.stdout)
        return next(filter(is_it, events))

    def wait_for_load(self) -> None:
        self.wait_for(lambda event: event["event"] == "tick" and event["phase"] == "load")

    def results(self) -> Json:
        self.process.communicate()
        results: Json = json.loads((self.folder / "results.json").read_text())
        return results


def check(path: Path, *options: str) -> int:
    return subprocess.run([ASSIZE, "check", *options, str(path)], capture_output=True).returncode


def agents_on(host: str) -> list[int]:
    first = (HOSTS / host / "pid").read_text().strip()
    command = ["pgrep", "--ns", first, "--nslist", "pid", "-f", "^/tmp/assize[^ ]*/assize agent"]
    return [int(pid) for pid in subprocess.run(command, capture_output=True).stdout.split()]


def is_clean_within(seconds: float) -> bool:
    """Whether the agents' hosts come to have no agent and no file."""
    deadline = time.monotonic() + seconds
    while any(agents_on(host) or any((HOSTS / host / "tmp").iterdir()) for host in ["h4", "h5"]):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


def losses() -> None:
    for how, workload in [("killed", "cas-register"), ("silent", "cas-register"), ("killed", "list-append")]:
        run = Run(CLUSTER, f"workload.kind={workload}")
        run.wait_for_load()
        [agent] = agents_on("h5")
        os.kill(agent, signal.SIGKILL if how == "killed" else signal.SIGSTOP)
        if how == "silent":
            # It wakes up after it was given up, and may still send.
            run.wait_for(lambda event: "is lost" in event.get("text", ""))
            os.kill(agent, signal.SIGCONT)
        results = run.results()
        honest = results["verdict"] == "unknown" and results["checks"][0]["verdict"] == "valid"
        holds = honest and check(run.folder) == 2 and is_clean_within(5)
        report(holds, f"{workload}, agent {how}: {results['verdict']}: {results['reasons'][:1]}")
    for how in ["killed", "silent"]:
        run = Run(CLUSTER)
        run.wait_for_load()
        run.process.send_signal(signal.SIGKILL if how == "killed" else signal.SIGSTOP)
        is_clean = is_clean_within(8)
        run.process.send_signal(signal.SIGCONT)
        run.process.communicate()
        code = check(run.folder)
        report(is_clean and code == 2, f"controller {how}: hosts clean: {is_clean}; `check` exits with {code}")


@contextmanager
def skewed_clocks() -> Iterator[None]:
    """The clocks of h4 and h5 begin 50 ms apart, and part by another 0.8 ms each second."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    profiles = {HOSTS / "h4/home/.bashrc": "+0.025 x1.0004", HOSTS / "h5/home/.bashrc": "-0.025 x0.9996"}
    for profile, clock in profiles.items():
        profile.write_text(f"export LD_PRELOAD={library} FAKETIME='{clock}'\n")
    yield
    for profile in profiles:
        profile.unlink()


def check_by_agents_clocks(run: Run, offsets_us: list[float]) -> int:
    """Checks the history with the times that the agents' own clocks have shown."""
    lines = subprocess.check_output([ASSIZE, "export", str(run.folder), "--format", "jsonl"]).splitlines()
    operations = [json.loads(line) for line in lines]
    for operation in operations:
        if operation.get("phase") != "final" and "process" in operation:
            for field in operation.keys() & {"due", "sent", "done"}:
                if operation[field] is not None:
                    operation[field] += int(offsets_us[operation["process"] % 2] * 1000)
    (FOLDER / "uncorrected.jsonl").write_text("".join(json.dumps(line) + "\n" for line in operations))
    return check(FOLDER / "uncorrected.jsonl")


def clocks() -> None:
    with skewed_clocks():
        for seed in range(RUNS):
            run = Run(CLUSTER, f"seed={seed}", "phases.load=4s")
            results = run.results()
            agents = results["load_agents"]["agents"]
            offsets = [agent["clock_offset_us"] for agent in agents]
            uncorrected = check_by_agents_clocks(run, offsets)
            holds = results["verdict"] == "valid" and uncorrected == 1 and offsets[0] - offsets[1] > 45_000
            report(
                holds,
                f"seed {seed}: {results['verdict']}; offsets {offsets} us, drift "
                f"{[agent['clock_drift_ppm'] for agent in agents]} ppm; uncorrected: exit code {uncorrected}",
            )
        cut = "{ at = '1s', lasts = '2s', kind = 'partition', shape = 'isolate', target = 'follower' }"
        for seed in range(min(RUNS, 5)):
            results = Run(CLUSTER, f"seed={seed}", "system.bug=stale-read", f"faults.at=[{cut}]").results()
            report(results["verdict"] == "invalid", f"stale reads, seed {seed}: {results['reasons'][:1]}")


def cpu_seconds(pid: int) -> float:
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def private_mb(pid: int) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("RssAnon")) / 1000


def measure(agents: int, rate: int, online: bool) -> Run:
    hosts = json.dumps([f"h{1 + agent % 5}" for agent in range(agents)])
    run = Run(REDIS, f"load.agents={hosts}", f"load.rate={rate}/s", f"check.online={json.dumps(online)}")
    start = run.wait_for(lambda event: event["event"] == "phase" and event["phase"] == "load")["at"]
    pid = run.process.pid
    ssh = [int(child) for child in subprocess.check_output(["pgrep", "--parent", str(pid), "-x", "ssh"]).split()]
    began, before = time.monotonic(), [cpu_seconds(pid), sum(map(cpu_seconds, ssh))]
    run.wait_for(lambda event: event["at"] > start + 12)
    seconds, after = time.monotonic() - began, [cpu_seconds(pid), sum(map(cpu_seconds, ssh))]
    cpu = [1000 * (end - start) / seconds for start, end in zip(before, after, strict=True)]
    memory = [private_mb(pid), sum(map(private_mb, ssh))]
    results = run.results()
    operations = results["checks"][0]["operations"]
    received = sum(agent["reported_bytes"] for agent in results["load_agents"]["agents"])
    stored = sum(file.stat().st_size for file in (run.folder / "history").iterdir())
    report(
        results["verdict"] == "valid" and operations > 15 * rate,
        f"| {agents} | {rate} | {'on' if online else 'off'} | {cpu[0]:.1f} + {cpu[1]:.1f} ms/s "
        f"| {memory[0]:.0f} + {memory[1]:.0f} MB | {received / 16_000:.0f} kB/s "
        f"| {stored / operations:.0f} B | {results['verdict']}, {operations} operations",
    )
    return run


def cost() -> None:
    print("  | agents | operations/s | online check | CPU: assize + ssh | memory | received | stored each |")
    # The agents have real-time priority, and would starve the server on a small machine.
    redis = ["chrt", "--fifo", "1", "redis-server", "--bind", CONTROLLER, "--protected-mode", "no", "--save", ""]
    with subprocess.Popen(redis, stdout=subprocess.DEVNULL, cwd=FOLDER) as server:
        try:
            time.sleep(0.5)
            for agents in [1, 4, 16]:
                measure(agents, 160, online=False)
            measure(4, 20_000, online=False)
            measure(16, 20_000, online=False)
            largest = measure(16, 20_000, online=True)
        finally:
            server.kill()
    shutil.rmtree(FOLDER / "largest", ignore_errors=True)
    largest.folder.rename(FOLDER / "largest")


def spark() -> None:
    command = [ASSIZE, "check", "--spark", "local[2]", str(FOLDER / "largest")]
    checked = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    report(checked.returncode == 0, f"on Spark: {checked.stdout.strip()}")


PARTS = {"losses": losses, "clocks": clocks, "cost": cost, "spark": spark}
for name in sys.argv[4:] or PARTS:
    print(name, flush=True)
    PARTS[name]()
sys.exit(1 if misses else 0)
