"""A test bench for distributed systems.

- `check`: checks a history, given as a path, a list of operations or an Arrow table.
- `run`: runs a plan, for example in a pytest test.
- `read_table`: reads a run or a history file as an Arrow table.
- `assize.spark`: checks histories that do not fit one machine.

The library for client scripts is the module `assize_client`, and that for your own models `assize_model`.
"""

from ._binary import AssizeError
from ._check import CheckResult, Verdict, check, read_table
from ._run import RunResult, run

__all__ = ["AssizeError", "CheckResult", "RunResult", "Verdict", "check", "read_table", "run"]
