"""Your own operations, model and rules, for the workload `custom`: docs/guides/own-models.md.

- `operation`, `unique`, `earlier`: what clients do. Each operation gets a `Client`.
- `Model`, `Refused`: what one copy without concurrency would answer.
- `any_of`, `any_value`, `require`, `invariant`: what the model leaves to the server.
- `rule`, `History`: what must hold of the whole history.
"""

from assize_client import Fail, Unknown

from ._choices import any_of, any_value, require
from ._client import Client
from ._declarations import Model, Refused, earlier, invariant, operation, rule, unique
from ._rules import Fault, History, Op

__all__ = [
    "Client",
    "Fail",
    "Fault",
    "History",
    "Model",
    "Op",
    "Refused",
    "Unknown",
    "any_of",
    "any_value",
    "earlier",
    "invariant",
    "operation",
    "require",
    "rule",
    "unique",
]
