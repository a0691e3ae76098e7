"""The table of what must not change the answer. The first value of each variation is its default."""

from collections.abc import Callable
from dataclasses import dataclass

from .systems import SEARCHES, System


@dataclass(frozen=True)
class Variation:
    name: str
    # The values that fit a system and a command. Without any, the variation does not apply.
    values: Callable[[System, str], list[str]]


def has_load(system: System, command: str) -> bool:
    return not system.recorded_write and not system.has_openapi and command not in ("try", "pytest")


def has_enough_users_anyway(system: System, command: str) -> bool:
    """The overloaded system is only slow, so with more users it keeps up."""
    return has_load(system, command) and system.name != "overloaded"


def has_timed_fault(system: System, command: str) -> bool:
    return bool(system.fault) and has_load(system, command)


def is_visit(system: System, command: str) -> bool:
    return bool(system.steps) and command not in ("load", "pytest")


def only_if(applies: Callable[[System, str], bool], *values: str) -> Callable[[System, str], list[str]]:
    return lambda system, command: list(values) if applies(system, command) else []


def testbeds(_: System, command: str) -> list[str]:
    if command in (*SEARCHES, "load"):
        return []
    in_real_time = ["auto", "loopback"]
    return in_real_time if command in ("capacity", "compare", "pytest") else ["virtual", *in_real_time]


def options(system: System, command: str) -> list[str]:
    """Those that narrow or extend a test. `commands.OPTIONS` has their arguments."""
    # A closed loop waits for the system, so it cannot overload it, and has no visitors who wait for a user.
    loops = [] if system.name in ("overloaded", "stall-of-all-users") else ["closed-loop"]
    ramps = ["ramp-of-rates", "ramp-of-users"] if system.fault and system.has_errors else []
    if command == "explore":
        return ["none", "two-jobs", *ramps, *(["aimed"] if system.recorded_write else [])]
    if command == "run":
        return ["none", "strict", "twice", "stop-early", "no-online-check", *loops, *ramps, "warm-up"]
    return ["none", *loops] if command == "load" and system.name != "stall" else []


VARIATIONS = [
    Variation("testbed", testbeds),
    Variation("seconds", only_if(has_load, "5", "9")),
    Variation("users", only_if(has_enough_users_anyway, "default", "100")),
    Variation("position", only_if(is_visit, "middle", "first", "last")),
    Variation("name", only_if(is_visit, "checkout", "01", "Größe: 1")),
    Variation("fault", only_if(has_timed_fault, "middle", "early", "late")),
    Variation("reply", only_if(lambda system, _: system.has_errors, "json", "html", "none")),
    Variation("option", options),
]
