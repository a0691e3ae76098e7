"""Measures the rows that the arguments choose, and prints their table."""

import argparse
import os
import random
import resource
import sys

from . import experiments, files, histories, interfaces, kafka, requests, runs, scenarios, searches, spark, table
from .processes import MEASURED_CORE
from .row import Result, Row, measure

GROUPS = [histories, interfaces, files, requests, scenarios, runs, experiments, searches, kafka, spark]
ROWS: list[Row] = [row for group in GROUPS for row in group.ROWS]


def main() -> int:
    parser = argparse.ArgumentParser(prog="cargo xtask bench")
    parser.add_argument("words", nargs="*", metavar="WORD", help="measure only the rows whose names have one of these")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the inputs; by default a new one")
    parser.add_argument("--quick", action="store_true", help="use a tenth of each size, to see whether the rows work")
    arguments = parser.parse_intermixed_args()
    for word in arguments.words:
        if not any(row.matches(word) for row in ROWS):
            parser.error(f"no row has `{word}` in its name; the rows are:\n" + "\n".join(row.name for row in ROWS))
    rows = [row for row in ROWS if not arguments.words or any(map(row.matches, arguments.words))]

    os.sched_setaffinity(0, {MEASURED_CORE})
    print(f"Seed {arguments.seed}; `--seed {arguments.seed}` generates the same inputs again.\n", flush=True)
    results: list[Result] = []
    for number, row in enumerate(rows, start=1):
        print(f"[{number}/{len(rows)}] {row.name}: ", end="", file=sys.stderr, flush=True)
        results.append(measure(row, row.size // 10 if arguments.quick else row.size, arguments.seed))
        print(table.progress(results[-1]), file=sys.stderr)
    print(f"The benchmark took {total_cpu_seconds():.0f} CPU-seconds.\n", file=sys.stderr)
    print(table.report(results))
    return 1 if any(result.failure or table.misses(result) for result in results) else 0


def total_cpu_seconds() -> float:
    usages = map(resource.getrusage, [resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN])
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
