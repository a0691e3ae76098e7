"""Checks and seed searches on Spark.

- `check`: splits a DataFrame of register operations by key, and checks the keys in the executors.
- `check_path`: the same for Parquet, JSON Lines, a run folder or another history file.
- `session`: starts Spark as `--spark MASTER` does.

`_models` says which models may be split, `_executor` runs in the executors, `_seeds` spreads
seed searches, and `_trials` the runs of `assize explore`.
"""

from importlib.util import find_spec

from .._binary import UNAVAILABLE, AssizeError

for _module in ("pyspark", "pyarrow"):
    if find_spec(_module) is None:
        _hint = "install it with `pip install 'pyspark[sql]>=4.0'`"
        raise AssizeError(f"Spark needs the Python package `{_module}`; {_hint}", UNAVAILABLE)

from ._check import SparkResult, check  # noqa: E402
from ._inputs import check_path  # noqa: E402
from ._session import session  # noqa: E402

__all__ = ["SparkResult", "check", "check_path", "session"]
