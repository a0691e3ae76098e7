"""Writes seeded histories of four concurrent clients into the current folder, for the models beside it.

    histories.py register|fifo-queue small COUNT    so many short ones, half of them with one changed answer
    histories.py register|fifo-queue long LENGTH    a valid one, with 100 operations a key and 2 % unknown outcomes
"""

import itertools
import json
import random
import sys
from typing import Any

CLIENTS = 4
FUNCTIONS = {"register": ("write", "read"), "fifo-queue": ("enqueue", "dequeue")}

Event = dict[str, Any]


def apply(values: list[int], operation: Event) -> Any:
    if operation["f"] == "read":
        return values[-1] if values else None
    if operation["f"] == "dequeue":
        return values.pop(0) if values else None
    values.append(operation["value"])
    return operation["value"]


def simulate(kind: str, length: int, unknown_share: float, rng: random.Random) -> list[Event]:
    """A client takes three turns for an operation: it is invoked, takes effect, and is completed."""
    events: list[Event] = []
    keys: dict[int, list[int]] = {}
    processes = itertools.count()
    numbers = iter(range(length))

    def client() -> Any:
        process = next(processes)
        for number in numbers:
            function, value = rng.choice(list(zip(FUNCTIONS[kind], (number + 1, None), strict=True)))
            operation: Event = {"process": process, "f": function, "key": number // 100, "value": value}
            events.append({"type": "invoke", **operation})
            yield True
            is_unknown = rng.random() < unknown_share
            if not is_unknown or rng.random() < 0.5:
                value = apply(keys.setdefault(operation["key"], []), operation)
            yield True
            events.append({"type": "info", **operation} if is_unknown else {"type": "ok", **operation, "value": value})
            process = next(processes) if is_unknown else process
            yield True

    clients = [client() for _ in range(CLIENTS)]
    while clients:
        chosen = rng.choice(clients)
        if not next(chosen, False):
            clients.remove(chosen)
    return events


def write(name: str, events: list[Event]) -> None:
    with open(f"{name}.jsonl", "w") as file:
        file.writelines(json.dumps(event) + "\n" for event in events)


def main(kind: str, size: str, count: str) -> None:
    if size == "long":
        write(f"{kind}-long-{count}", simulate(kind, int(count), 0.02, random.Random(1)))
        return
    for seed in range(int(count)):
        rng = random.Random(seed)
        events = simulate(kind, 24, 0.05, rng)
        reads = [event for event in events if event["type"] == "ok" and event["f"] == FUNCTIONS[kind][1]]
        if seed % 2:
            rng.choice(reads)["value"] = rng.choice(reads)["value"]
        write(f"{kind}-{seed}", events)


main(*sys.argv[1:])
