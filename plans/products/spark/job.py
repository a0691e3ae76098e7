"""Sums numbers by key, with a shuffle. Usage: job.py commit|append OUTPUT

With `commit`, Spark's output committer publishes one attempt of each task. With `append`, tasks
append to their files directly, so a task that runs again writes its records again.
"""

import sys
import time
from collections.abc import Iterable, Iterator
from operator import add
from pathlib import Path

from pyspark import SparkContext

KEYS = 4_000
PARTITIONS = 8


def format_slowly(sums: Iterable[tuple[int, int]]) -> Iterator[str]:
    """Takes two seconds for a partition, so that faults hit running tasks."""
    for key, total in sums:
        time.sleep(2 * PARTITIONS / KEYS)
        yield f"{key}\t{total}"


def main(mode: str, output: str) -> None:
    def append(index: int, records: Iterable[str]) -> list[None]:
        Path(output).mkdir(exist_ok=True)
        with open(f"{output}/part-{index}", "a", buffering=1) as file:
            for record in records:
                file.write(record + "\n")
        return []

    with SparkContext(appName="sums") as spark:
        pairs = spark.range(0, 100 * KEYS, numSlices=2).map(lambda number: (number % KEYS, number))
        records = pairs.reduceByKey(add, PARTITIONS).mapPartitions(format_slowly)
        if mode == "commit":
            records.saveAsTextFile(output)
        else:
            records.mapPartitionsWithIndex(append).collect()


if __name__ == "__main__":
    main(*sys.argv[1:])
