"""Compares the results with the goals, and writes them as Markdown, the worst row first."""

from itertools import pairwise

from .row import Result

# The goal for ten times the input. It leaves room for `n log n`, and for caches.
MAX_GROWTH = 15

HEADER = """\
| row | largest size | CPU-seconds | peak memory | baseline | ratio | goal | growth of time | of memory |
| --- | ---: | ---: | ---: | --- | ---: | ---: | ---: | ---: |"""


def report(results: list[Result]) -> str:
    measured = sorted(filter(Result.has_figures, results), key=_share_of_goals, reverse=True)
    lists: dict[str, list[tuple[Result, str | None]]] = {
        "These rows have failed:": [(result, result.failure) for result in results],
        "These rows are left out:": [(result, result.missing) for result in results if not result.has_figures()],
        "These rows have no baseline:": [(result, result.missing) for result in measured],
        "These rows miss a goal:": [(result, " and ".join(misses(result))) for result in measured],
    }
    parts = ["\n".join([HEADER, *map(_line, measured)])]
    for title, entries in lists.items():
        if lines := [f"- {result.row.name}: {reason}" for result, reason in entries if reason]:
            parts += [title, "\n".join(lines)]
    if measured and not any(map(misses, measured)):
        parts.append("No row of the table misses a goal.")
    return "\n\n".join(parts)


def progress(result: Result) -> str:
    if not result.has_figures():
        return f"FAILED {result.failure}" if result.failure else f"left out, because {result.missing}"
    times = ", ".join(f"{cost.cpu_seconds:.3f} s" for cost in result.costs)
    baseline = f"{result.baseline.cpu_seconds:.3f} s" if result.baseline else result.missing
    return f"{times}; {result.row.baseline.name}: {baseline}"


def misses(result: Result) -> list[str]:
    if not result.has_figures():
        return []
    baseline = result.row.baseline
    found = []
    if _ratio(result) > baseline.max_ratio:
        found.append(f"{_ratio(result):.2f} times the CPU time of {baseline.name} (goal: {baseline.max_ratio:g})")
    if _growth(result) > MAX_GROWTH and not result.row.is_exponential:
        found.append(f"{_growth(result):.1f} times the CPU time for ten times the input (goal: {MAX_GROWTH})")
    return found


def _line(result: Result) -> str:
    row = result.row
    _, middle, largest = result.costs
    cells = [
        row.name,
        f"{result.size:,} {row.unit}".replace(",", " "),
        ", ".join(f"{cost.cpu_seconds:.2f}" for cost in result.costs),
        f"{largest.peak_megabytes:.0f} MB",
        row.baseline.name,
        f"{_ratio(result):.2f}" if result.baseline else "missing",
        f"{row.baseline.max_ratio:g}",
        f"{_growth(result):.1f}" + (" (search)" if row.is_exponential else ""),
        f"{largest.peak_megabytes / middle.peak_megabytes:.1f}",
    ]
    return f"| {' | '.join(cells)} |"


def _share_of_goals(result: Result) -> float:
    """Above 1 for a miss. Growth counts only if it misses, since any linear job is at two thirds of that goal."""
    growth = _growth(result) / MAX_GROWTH
    has_grown_too_fast = growth > 1 and not result.row.is_exponential
    return max(_ratio(result) / result.row.baseline.max_ratio, growth if has_grown_too_fast else 0)


def _ratio(result: Result) -> float:
    """The slowest size counts, because a search with a budget can take longest on a small input."""
    slowest = max(cost.cpu_seconds for cost in result.costs)
    return slowest / result.baseline.cpu_seconds if result.baseline else 0


def _growth(result: Result) -> float:
    """The larger of the two steps from one size to the next."""
    return max(larger.cpu_seconds / smaller.cpu_seconds for smaller, larger in pairwise(result.costs))
