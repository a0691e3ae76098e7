"""A row is one job at three sizes, with a baseline that does similar work on the largest."""

import contextlib
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from .processes import Cost, Failure, Missing

MAX_TRIES = 3
# A measurement is repeated only while all its tries fit into this CPU time.
SECONDS_FOR_TRIES = 5.0


@dataclass(frozen=True)
class Baseline:
    name: str
    max_ratio: float = 10
    """The goal: assize takes at most this multiple of the baseline's CPU time."""


@dataclass(frozen=True)
class Setup:
    """What a row gets to prepare one size. The current folder is empty, and is removed afterwards."""

    size: int
    seed: int
    random: Random
    servers: contextlib.ExitStack
    """What is entered here ends after the measurements of this size."""


@dataclass(frozen=True)
class Job:
    """Each function does its work once, and raises `Failure` unless the result is right."""

    ours: Callable[[], Cost]
    baseline: Callable[[], Cost]


@dataclass(frozen=True)
class Row:
    name: str
    size: int
    """The largest size. The others are a tenth and a hundredth of it."""
    unit: str
    baseline: Baseline
    prepare: Callable[[Setup], Job]
    is_exponential: bool = False
    """Whether the manual documents the job as an exponential search, whose growth has no goal."""

    def matches(self, word: str) -> bool:
        return word.lower() in self.name.lower()


@dataclass
class Result:
    row: Row
    size: int
    costs: list[Cost] = field(default_factory=list)
    """From the smallest size up. A failure or a missing program ends the list early."""
    baseline: Cost | None = None
    failure: str | None = None
    missing: str | None = None

    def has_figures(self) -> bool:
        return len(self.costs) == 3 and not self.failure


def measure(row: Row, largest: int, seed: int) -> Result:
    result = Result(row, largest)
    for size in (max(1, largest // 100), max(1, largest // 10), largest):
        try:
            with (
                tempfile.TemporaryDirectory(prefix="assize-bench-") as folder,
                contextlib.chdir(folder),
                contextlib.ExitStack() as servers,
            ):
                job = row.prepare(Setup(size, seed, Random(f"{seed} {row.name} {size}"), servers))
                _measure_job(job, result)
        except Failure as failure:
            result.failure = f"with {size} {row.unit}, {failure}"
            break
        except Missing as missing:
            result.missing = str(missing)
            break
    return result


def write(name: str, text: str) -> str:
    """Writes an input of a job, and returns its name."""
    Path(name).write_text(text)
    return name


def _measure_job(job: Job, result: Result) -> None:
    """Adds the median of some tries to the result. At the largest size, they alternate with the baseline's."""
    is_largest = len(result.costs) == 2
    ours: list[Cost] = []
    baseline: list[Cost] = []
    while not ours or _has_time_for_another_try(ours, baseline):
        ours.append(job.ours())
        if is_largest:
            try:
                baseline.append(job.baseline())
            except Missing as missing:
                result.missing = str(missing)
    result.costs.append(_median(ours))
    result.baseline = _median(baseline) if baseline else None


def _has_time_for_another_try(ours: list[Cost], baseline: list[Cost]) -> bool:
    seconds_a_try = sum(cost.cpu_seconds for cost in ours + baseline) / len(ours)
    return len(ours) < MAX_TRIES and seconds_a_try * MAX_TRIES <= SECONDS_FOR_TRIES


def _median(costs: list[Cost]) -> Cost:
    return sorted(costs, key=lambda cost: cost.cpu_seconds)[(len(costs) - 1) // 2]
