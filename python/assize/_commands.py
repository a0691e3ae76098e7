"""The commands that the binary hands over: `python -m assize._commands NAME ARGUMENTS_AS_JSON`.

Each returns its exit code. Spark and pyarrow are optional, so each command imports what it needs.
"""

from __future__ import annotations

import json
import os
import shlex
import sys
import textwrap
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from ._binary import EXIT_CODES, INTERRUPTED, UNAVAILABLE, USAGE, AssizeError

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

    from .spark import SparkResult
    from .spark._seeds import SeedResult

# How many keys that are not valid are printed for each path. The others are counted.
MAX_KEYS_SHOWN = 20


def check(
    master: str, paths: list[str], model: str | None, workload: str | None, settings: list[list[str]], as_json: bool
) -> int:
    from .spark import check_path
    from .spark._models import key_check

    if workload not in (None, "register", "cas-register"):
        raise AssizeError(f"only registers are split by key; check `{workload}` without `--spark`", USAGE)
    model, given = model or "linearizable", {key: value for key, value in settings}
    key_check(model, given)
    codes = []
    with _spark(master) as spark:
        for path in paths:
            try:
                result = check_path(spark, path, model=model, settings=given)
            except AssizeError as error:
                print(f"error: {path}: {error}", file=sys.stderr)
                codes.append(error.exit_code)
                continue
            _print_check(path, result, as_json)
            codes.append(EXIT_CODES[result.verdict])
    return _worst(codes)


def _print_check(path: str, result: SparkResult, as_json: bool) -> None:
    failed = result.keys.where("verdict != 'valid'").orderBy("verdict", "run", "key")
    keys = [] if result else failed.take(MAX_KEYS_SHOWN)
    for run, history in sorted(result.histories.items(), key=lambda item: item[0] or ""):
        own = [key for key in keys if key.run == run]
        if as_json:
            fields = {name: getattr(history, name) for name in ("model", "verdict", "operations", "reason")}
            print(
                json.dumps({"file": path, "run": run, **fields, **history.details, "failed": [k.asDict() for k in own]})
            )
            continue
        counts = ", ".join(f"{count} {name.replace('_', ' ')}" for name, count in history.details.items() if count)
        size = f"{history.operations} operations" + (f", {counts}" if counts else "")
        print(f"{path}{f': {run}' if run else ''}: {history.model} {history.verdict} ({size})")
        for key in own:
            print(f"  {key.reason}" if key.verdict == "invalid" else f"  key {key.key} is unknown: {key.reason}")
            if key.counterexample:
                print(textwrap.indent(key.counterexample, "    "))
        if history.reason and not own:
            print(f"  {history.reason}")


def sim(master: str, protocol: str, flags: list[str], first: int, times: int, as_json: bool) -> int:
    from .spark._seeds import simulations

    with _spark(master) as spark:
        results = simulations(spark, protocol, flags, range(first, first + times))
        return _print_seeds(results, times, Path("runs"), "assize sim --replay", as_json)


def run(master: str, plan: str, flags: list[str], first: int, times: int, runs: str, as_json: bool) -> int:
    from .spark._seeds import virtual_runs

    with _spark(master) as spark:
        results = virtual_runs(spark, plan, flags, range(first, first + times))
        return _print_seeds(results, times, Path(runs), "assize report", as_json)


def explore(master: str) -> int:
    from .spark._trials import serve

    with _spark(master) as spark:
        serve(spark, Path(os.environ["ASSIZE_RUNS"]))
    return 0


def _print_seeds(results: Iterable[SeedResult], times: int, parent: Path, viewer: str, as_json: bool) -> int:
    """Saves and prints the failures as they come, and then the totals."""
    ran, codes = 0, Counter[int]()
    for result in results:
        ran += result.runs
        codes[result.exit_code] += 1
        folder = result.unpack(parent)
        if result.exit_code and as_json:
            fields = {name: getattr(result, name) for name in ("seed", "verdict", "exit_code", "reason")}
            print(json.dumps({**fields, "folder": folder and str(folder)}), flush=True)
        elif result.exit_code:
            hint = f"\n  $ {viewer} {shlex.quote(str(folder))}" if folder else ""
            print(f"{result.verdict} seed {result.seed}: {result.reason}{hint}", flush=True)
    failed, unknown = codes[EXIT_CODES["invalid"]], codes[EXIT_CODES["unknown"]]
    totals = {"seeds": times, "runs": ran, "failed": failed, "unknown": unknown}
    print(json.dumps(totals) if as_json else f"{ran} of {times} seeds ran: {failed} failed, {unknown} unknown")
    return _worst(codes)


def export(path: str) -> int:
    if find_spec("pyarrow") is None:
        raise AssizeError(
            "Parquet needs the Python package `pyarrow`; install it with `pip install pyarrow`", UNAVAILABLE
        )
    if sys.stdout.isatty():
        raise AssizeError("Parquet is not text; send it to a file: `> run.parquet`", USAGE)
    from pyarrow import parquet

    from ._check import read_table

    parquet.write_table(read_table(path), sys.stdout.buffer, compression="zstd")
    sys.stdout.flush()
    return 0


@contextmanager
def _spark(master: str) -> Iterator[SparkSession]:
    """A session. Spark's own errors must not end Python with 1, which means `invalid`."""
    from .spark import session

    try:
        with session(master) as spark:
            yield spark
    except AssizeError:
        raise
    except Exception as error:
        cause = "\n".join(line for line in str(error).splitlines() if line and not line.startswith("\t"))
        raise AssizeError(f"Spark failed at `{master}`: {cause[:2000]}", UNAVAILABLE) from None


def _worst(codes: Iterable[int]) -> int:
    """Any error, then invalid, then unknown."""
    return max(codes, key=lambda code: {0: 0, 2: 1, 1: 2}.get(code, 3))


def main(name: str, arguments: str) -> int:
    all_commands: list[Callable[..., int]] = [check, sim, run, explore, export]
    commands = {command.__name__: command for command in all_commands}
    try:
        return commands[name](**json.loads(arguments))
    except KeyboardInterrupt:
        return INTERRUPTED
    except Exception as error:
        print(f"error: {error}", file=sys.stderr)
        return error.exit_code if isinstance(error, AssizeError) else UNAVAILABLE


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
