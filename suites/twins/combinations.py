"""Draws combinations of a system, a command and variations."""

import itertools
import random
from collections.abc import Iterator
from dataclasses import dataclass

from .systems import SYSTEMS, System
from .variations import VARIATIONS

Choice = tuple[str, str]
# So many random combinations compete for each further place in a covering.
CANDIDATES = 200


@dataclass(frozen=True)
class Combination:
    system: System
    command: str
    # The value of each variation that applies.
    values: dict[str, str]

    def choices(self) -> list[Choice]:
        return [("system", self.system.name), ("command", self.command), *self.values.items()]

    def pairs(self) -> set[tuple[Choice, Choice]]:
        return set(itertools.combinations(self.choices(), 2))

    def is_default(self) -> bool:
        return self.values == default(self.system, self.command).values

    def __str__(self) -> str:
        return ",".join(f"{name}={value}" for name, value in self.choices())


def possible_values(system: System, command: str) -> dict[str, list[str]]:
    return {it.name: values for it in VARIATIONS if (values := it.values(system, command))}


def default(system: System, command: str) -> Combination:
    return Combination(system, command, {name: values[0] for name, values in possible_values(system, command).items()})


def defaults() -> list[Combination]:
    return [default(system, command) for system in SYSTEMS for command in system.commands]


def parse(text: str) -> Combination:
    """The reverse of `str`. Variations that the text leaves out have their defaults."""
    values = dict(choice.split("=", 1) for choice in text.split(","))
    system = {it.name: it for it in SYSTEMS}[values.pop("system")]
    command = values.pop("command")
    return Combination(system, command, default(system, command).values | values)


def vary(combination: Combination, generator: random.Random, fixed: dict[str, str]) -> Combination:
    possible = possible_values(combination.system, combination.command)
    values = {name: fixed.get(name, generator.choice(values)) for name, values in possible.items()}
    return Combination(combination.system, combination.command, values)


def draw(seed: int) -> Iterator[Combination]:
    """Combinations without an end, in virtual time where their command has it."""
    generator = random.Random(seed)
    while True:
        for base in generator.sample(defaults(), len(defaults())):
            in_virtual_time = {"testbed": "virtual"} if base.values.get("testbed") == "virtual" else {}
            yield vary(base, generator, in_virtual_time)


def cover_all_pairs(seed: int) -> list[Combination]:
    """The defaults, and enough other combinations to have every pair of values that can occur together."""
    generator = random.Random(seed)
    chosen = defaults()
    # For each pair, the defaults that can be varied to have it.
    missing: dict[tuple[Choice, Choice], list[Combination]] = {}
    for base in chosen:
        possible = possible_values(base.system, base.command)
        choices = [*base.choices()[:2], *((name, value) for name, values in possible.items() for value in values)]
        for first, second in itertools.combinations(choices, 2):
            if first[0] != second[0]:
                missing.setdefault((first, second), []).append(base)
    covered = set().union(*(it.pairs() for it in chosen))
    for pair, bases in missing.items():
        if pair not in covered:
            candidates = [vary(generator.choice(bases), generator, dict(pair)) for _ in range(CANDIDATES)]
            chosen.append(max(candidates, key=lambda it: len(it.pairs() - covered)))
            covered |= chosen[-1].pairs()
    return chosen
