"""Checks and seed searches on two executor processes."""

import json
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path
from subprocess import PIPE

import assize
import assize.spark
import pyarrow
import pytest
from assize._binary import BINARY
from assize.spark import _seeds
from helpers import FRESH, ROOT, STALE, command, descendants, executor_killed, operation, read
from pyarrow import parquet

SCHEMA = (
    "run string, process long, f string, key long, value long, expected long, sent long, done long, outcome string, "
)
SCHEMA += "error string"


@pytest.fixture(scope="module")
def spark():
    with assize.spark.session("local-cluster[2,1,1024]") as session:
        session.conf.set("spark.sql.shuffle.partitions", 2)
        # Keys must span batches.
        session.conf.set("spark.sql.execution.arrow.maxRecordsPerBatch", 7)
        yield session


def write_lines(path, operations):
    path.write_text("".join(json.dumps(operation) + "\n" for operation in operations))
    return path


def random_history(seed):
    """Short, with ties in time, unknown outcomes and failed compare-and-sets."""
    draw = random.Random(seed)
    history = []
    for process in range(draw.randint(1, 7)):
        f, outcome = draw.choice(["read", "write", "write", "cas"]), draw.choice(["ok", "ok", "fail", "info"])
        more = {"process": process, "expected": draw.randint(0, 1) if f == "cas" else None}
        more["error"] = "precondition-failed" if (f, outcome) == ("cas", "fail") else None
        history.append(operation(f, draw.randint(0, 1), draw.randint(0, 1), 5 * draw.randint(0, 4), outcome, **more))
    return history


def test_verdicts_equal_those_of_one_machine(spark):
    histories = {str(seed): random_history(seed) for seed in range(150)}
    rows = [{"run": run, **operation} for run, history in histories.items() for operation in history]
    result = assize.spark.check(spark.createDataFrame(rows, SCHEMA), settings={"initial": 0})
    expected = {run: assize.check(history, settings={"initial": 0}).verdict for run, history in histories.items()}
    assert {run: history.verdict for run, history in result.histories.items()} == expected
    assert set(expected.values()) == {"valid", "invalid", "unknown"}


@pytest.mark.parametrize(
    ("model", "settings"), [("2-atomicity", {}), ("bounded-staleness", {"max-versions": 1})], ids=["two", "bounded"]
)
def test_weaker_local_models(spark, model, settings):
    writes = [operation("write", key, value, 10 * value) for key in (1, 2) for value in (1, 2, 3)]
    rows = [*writes, operation("read", 1, 2, 50), operation("read", 2, 1, 50)]
    result = assize.spark.check(spark.createDataFrame(rows, SCHEMA), model=model, settings=settings)
    assert {row.key: row.verdict for row in result.keys.collect()} == {"1": "valid", "2": "invalid"}


def test_a_key_that_is_too_large_is_unknown_and_named(spark):
    rows = FRESH + [operation("write", 7, value, 10 * value) for value in range(20)]
    result = assize.spark.check(spark.createDataFrame(rows, SCHEMA), settings={"max-key-operations": 19})
    assert result.verdict == "unknown" and result.histories[None].reason.startswith("key 7: it has 20 operations")


def test_what_cannot_be_split_is_refused(spark):
    rows = spark.createDataFrame(FRESH, SCHEMA)
    for model in ("sequential", "causal", "eventual-convergence", "serializable"):
        with pytest.raises(assize.AssizeError, match="cannot be split by key"):
            assize.spark.check(rows, model=model)
    with pytest.raises(assize.AssizeError, match="no column `sent`"):
        assize.spark.check(rows.drop("sent"))
    assert assize.spark.check(rows.limit(0)).verdict == "unknown"


@pytest.mark.parametrize(
    "wrong", [{"key": None}, {"outcome": "maybe"}, {"done": 0}, {"f": "txn"}, {"value": -1}], ids=str
)
def test_a_malformed_row_ends_the_check(spark, wrong):
    with pytest.raises(assize.AssizeError):
        assize.spark.check(spark.createDataFrame([*FRESH, {**operation("write", 2, 1, 50), **wrong}], SCHEMA))


def test_json_lines(spark, tmp_path):
    two_keys = write_lines(tmp_path / "two.jsonl", [STALE[0], {**STALE[1], "key": "1"}])
    assert assize.spark.check_path(spark, two_keys) and assize.check(two_keys)
    (tmp_path / "parts").mkdir()
    for part, line in enumerate(STALE):
        write_lines(tmp_path / "parts" / f"{part}.jsonl", [line])
    found = assize.spark.check_path(spark, tmp_path / "parts").histories[None]
    assert found.counterexample == assize.check(STALE).counterexample
    two_keys.write_text(two_keys.read_text() + '{"process": 1, "key": 1')
    with pytest.raises(assize.AssizeError):
        assize.spark.check_path(spark, two_keys)


def test_parquet_in_subfolders(spark, tmp_path):
    def check(parts):
        for name, rows in parts.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            parquet.write_table(pyarrow.Table.from_pylist(rows), tmp_path / name)
        return assize.spark.check_path(spark, tmp_path / next(iter(parts)).split("/")[0])

    stale = [operation("write", 1, 6, 40), operation("read", 1, 5, 60)]
    assert check({"a=b/0.parquet": FRESH, "a=b/more/1.parquet": stale}).verdict == "invalid"
    assert set(check({"runs/run=a/0.parquet": FRESH, "runs/run=b/0.parquet": FRESH}).histories) == {"a", "b"}
    with pytest.raises(assize.AssizeError, match="mixes partitions"):
        check({"runs/1.parquet": stale})


def test_a_run_needs_its_evidence_and_exports_to_parquet(spark, tmp_path):
    run = assize.run("raft-kv", seed=1, runs=tmp_path, settings={"testbed": "simulated", "load.rate": "20/s"})
    assert assize.spark.check_path(spark, run.folder).verdict == assize.check(run.folder).verdict == "valid"
    parquet.write_table(assize.read_table(run.folder), tmp_path / "run.parquet")
    assert assize.spark.check_path(spark, tmp_path / "run.parquet").histories[run.folder.name]
    (run.folder / "results.json").unlink()
    assert assize.spark.check_path(spark, run.folder).verdict == "unknown"


def test_a_killed_run_does_not_pass(spark, tmp_path):
    arguments = [BINARY, "run", "raft-kv", "--json", "--runs", tmp_path, "--set", "load.rate=50/s"]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True) as process:
        next(line for line in process.stdout if json.loads(line)["event"] == "fault-began")
        process.kill()
    subprocess.run([BINARY, "clean"], check=True)
    folder = tmp_path / "latest"
    assert assize.spark.check_path(spark, folder).verdict == "unknown"
    assert subprocess.run([BINARY, "report", folder], check=False).returncode == 2
    assert "did not finish" in assize.spark.check_path(spark, folder).histories[None].reason


def test_failing_virtual_runs_come_back(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(ROOT)
    results = list(_seeds.virtual_runs(spark, "examples/race/racy.toml", [], range(1, 3)))
    assert [result.seed for result in results] == [1, 2]
    failed = next(result for result in results if result.verdict == "invalid")
    assert assize.check(failed.unpack(tmp_path)).verdict == "invalid"


def test_a_lost_executor_loses_no_seed(spark):
    with executor_killed(spark, after_tasks=1):
        results = list(_seeds.simulations(spark, "paxos-register", ["--whole"], range(1, 401)))
    assert [seed for result in results for seed in range(result.seed, result.seed + result.runs)] == list(range(1, 401))


def test_a_search_loses_no_run_with_its_executor(tmp_path):
    plan = ROOT / "examples/compaction/right.toml"
    arguments = ["explore", plan, "--times", "24", "--spark", "local-cluster[2,1,1024]", "--json"]
    trials = tmp_path / "runs/explore/latest/trials.jsonl"
    with subprocess.Popen([Path(sys.executable).with_name("assize"), *arguments], cwd=tmp_path, stdout=PIPE) as search:
        while read(trials).count("\n") < 4 and search.poll() is None:
            time.sleep(0.1)
        executor = next(pid for pid in descendants(search.pid) if "ExecutorBackend" in read(f"/proc/{pid}/cmdline"))
        os.kill(executor, signal.SIGKILL)
        summary = json.load(search.stdout)
    assert (search.returncode, summary["runs"], summary["passed"]) == (0, 24, 24)
    assert sorted(json.loads(line)["number"] for line in read(trials).splitlines()) == list(range(24))


def test_the_command_line(tmp_path):
    stale = write_lines(tmp_path / "stale.jsonl", STALE)
    checked = command("check", "--spark", "local[1]", stale, text=True)
    assert checked.returncode == 1 and "stale read, key 1" in checked.stdout, checked.stderr
    no_java = command("check", "--spark", "local[1]", stale, text=True, env={**os.environ, "JAVA_HOME": str(tmp_path)})
    assert no_java.returncode == 69 and "needs Java" in no_java.stderr
    search = ["sim", "paxos-register", "--bug", "own-value-first", "--times", "40", "--spark", "local[1]", "--json"]
    found = json.loads(command(*search, cwd=tmp_path).stdout.splitlines()[0])
    assert command("sim", "--replay", found["folder"], cwd=tmp_path).returncode == 1
