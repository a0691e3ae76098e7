"""`assize check --spark`, beside a job of Spark's own on the same file."""

import os

from .histories import registers, write_history
from .processes import Missing, assize, run
from .row import Baseline, Job, Row, Setup

COUNT_BY_KEY = """
from pyspark.sql import SparkSession
spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").getOrCreate()
print(len(spark.read.json("{file}").groupBy("key").count().collect()), "keys")
"""


def check(setup: Setup) -> Job:
    if "ASSIZE_PYTHON" not in os.environ:
        raise Missing("`ASSIZE_PYTHON` is not set")
    file = write_history(setup, registers)
    return Job(
        lambda: assize("check", "--spark=local[1]", file),
        lambda: run(os.environ["ASSIZE_PYTHON"], "-c", COUNT_BY_KEY.format(file=file)).expect(r"\d+ keys"),
    )


ROWS = [Row("check on Spark: register", 1_000_000, "operations", Baseline("Spark's count by key"), check)]
