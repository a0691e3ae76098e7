"""`assize check` on histories of each kind of object.

A generator yields the operations of a correct object, one after the other. `concurrent` then gives them to clients
whose requests overlap, so the history is linearizable unless the generator has added a stale read.
"""

import heapq
import json
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from .processes import CHECKOUT, Cost, assize, python
from .row import Baseline, Job, Row, Setup, write

Operation = dict[str, Any]
Generator = Callable[[Setup], Iterator[Operation]]

JSON_PARSER = Baseline("Python's JSON parser")
CLIENTS = 10
# Operations take effect this far apart, and each is sent and answered within `MAX_DELAY_NS` of that instant.
INTERVAL_NS = 1000
MAX_DELAY_NS = 4000
LIVE_KEYS = 10
WRITES_PER_KEY = 32


def registers(setup: Setup, keys: int = 1, has_stale_read: bool = False) -> Iterator[Operation]:
    versions: dict[int, list[int | None]] = {key: [None] for key in range(keys)}
    for number in range(setup.size):
        key = setup.random.randrange(keys)
        if setup.random.random() < 0.5:
            yield {"f": "read", "key": key, "value": versions[key][-1]}
        else:
            versions[key].append(number)
            yield {"f": "write", "key": key, "value": number}
    if has_stale_read:
        yield {"f": "read", "key": 0, "value": versions[0][-20]}


def compare_and_set(setup: Setup) -> Iterator[Operation]:
    """It has only five values, so a search must find out which write a read saw."""
    current = None
    for _ in range(setup.size):
        function = setup.random.choice(["read", "read", "write", "cas"])
        expected = setup.random.randrange(5)
        new = setup.random.randrange(5)
        if function == "read":
            yield {"f": "read", "value": current}
        elif function == "cas" and expected != current:
            yield {"f": "cas", "value": [expected, new], "outcome": "fail", "error": "precondition-failed"}
        else:
            current = new
            yield {"f": function, "value": new if function == "write" else [expected, new]}


def transactions(setup: Setup, function: str, has_stale_read: bool = False) -> Iterator[Operation]:
    """`function` is `append` for lists, or `w` for registers. A new key replaces each one that is full."""
    live = list(range(LIVE_KEYS))
    written: dict[int, list[int]] = defaultdict(list)

    def read(key: int, values: list[int]) -> list[object]:
        if function == "append":
            return ["r", key, list(values)]
        return ["r", key, values[-1] if values else None]

    for number in range(setup.size):
        steps = []
        for slot in setup.random.sample(range(LIVE_KEYS), setup.random.randint(1, 4)):
            key = live[slot]
            if setup.random.random() < 0.5:
                steps.append(read(key, written[key]))
                continue
            steps.append([function, key, number])
            written[key].append(number)
            if len(written[key]) == WRITES_PER_KEY:
                live[slot] = max(live) + 1
        yield {"f": "txn", "value": steps}
    if has_stale_read:
        *others, busiest = sorted(live, key=lambda key: len(written[key]))
        fresh_reads = [read(key, written[key]) for key in others[-2:]]
        yield {"f": "txn", "value": [*fresh_reads, read(busiest, written[busiest][:1])]}


def strings(setup: Setup) -> Iterator[Operation]:
    texts: dict[int, str] = defaultdict(str)
    for number in range(setup.size):
        key = setup.random.randrange(LIVE_KEYS)
        function = setup.random.choices(["get", "append", "put"], [5, 4, 1])[0]
        word = f"{number} "
        if function != "get":
            texts[key] = word if function == "put" else texts[key] + word
        yield {"f": function, "key": key, "value": texts[key] if function == "get" else word}


def queue(setup: Setup, is_stack: bool = False) -> Iterator[Operation]:
    items: deque[int] = deque()
    for number in range(setup.size):
        if not items or setup.random.random() < 0.55:
            items.append(number)
            yield {"f": "push" if is_stack else "enqueue", "value": number}
        elif is_stack:
            yield {"f": "pop", "value": items.pop()}
        else:
            yield {"f": "dequeue", "value": items.popleft()}


def priority_queue(setup: Setup) -> Iterator[Operation]:
    heap: list[int] = []
    for value in setup.random.sample(range(setup.size), setup.size):
        if not heap or setup.random.random() < 0.55:
            heapq.heappush(heap, value)
            yield {"f": "enqueue", "value": value}
        else:
            yield {"f": "dequeue", "value": heapq.heappop(heap)}


def growing_set(setup: Setup) -> Iterator[Operation]:
    """It is read ten times at every size, so that the file grows linearly."""
    for count in range(1, setup.size + 1):
        yield {"f": "add", "value": count - 1}
        if count % (setup.size // 10) == 0:
            yield {"f": "read", "value": list(range(count))}


def counter(setup: Setup) -> Iterator[Operation]:
    total = 0
    for _ in range(setup.size):
        if setup.random.random() < 0.3:
            yield {"f": "read", "value": total}
        else:
            amount = setup.random.randint(1, 3)
            total += amount
            yield {"f": "add", "value": amount}
    yield {"f": "read", "value": total}


def bank(setup: Setup) -> Iterator[Operation]:
    balances = dict.fromkeys("abcdefgh", 100)
    for _ in range(setup.size):
        payer, payee = setup.random.sample(list(balances), 2)
        if balances[payer] == 0 or setup.random.random() < 0.5:
            yield {"f": "read", "value": dict(balances)}
        else:
            balances[payer] -= 1
            balances[payee] += 1
            yield {"f": "transfer", "value": {"from": payer, "to": payee, "amount": 1}}


def logs(setup: Setup) -> Iterator[Operation]:
    """Kafka's logs. Each client polls from the offset that it has reached."""
    records: dict[str, list[list[int]]] = defaultdict(list)
    offsets: dict[tuple[int, str], int] = defaultdict(int)
    for number in range(setup.size):
        client = number % CLIENTS
        name = setup.random.choice("abcd")
        log = records[name]
        if setup.random.random() < 0.6:
            log.append([len(log), number])
            yield {"process": client, "f": "txn", "value": [["send", name, log[-1]]]}
        else:
            yield {"process": client, "f": "txn", "value": [["poll", {name: log[offsets[client, name] :]}]]}
            offsets[client, name] = len(log)


def concurrent(setup: Setup, operations: Iterable[Operation], unknown_share: float) -> Iterator[Operation]:
    """Adds clients, times and outcomes. A client gets a new process after an unknown outcome, as in Jepsen."""
    processes = list(range(CLIENTS))
    busy_until = [0] * CLIENTS
    for number, operation in enumerate(operations):
        instant = MAX_DELAY_NS + (number + 1) * INTERVAL_NS
        idle = [client for client in range(CLIENTS) if busy_until[client] < instant]
        client = operation.get("process", setup.random.choice(idle))
        sent = max(busy_until[client] + 1, instant - setup.random.randrange(MAX_DELAY_NS))
        busy_until[client] = instant + setup.random.randrange(1, MAX_DELAY_NS)
        timed = {"outcome": "ok", **operation, "process": processes[client], "sent": sent, "done": busy_until[client]}
        is_write = timed["outcome"] == "ok" and operation["f"] not in ("read", "get")
        if is_write and setup.random.random() < unknown_share:
            timed.update(outcome="info", value=without_result(operation))
            processes[client] += CLIENTS
        yield timed


def without_result(operation: Operation) -> object:
    """The value of an operation as its request has it."""
    if operation["f"] == "txn":
        return [[function, key, None if function == "r" else value] for function, key, value in operation["value"]]
    return None if operation["f"] in ("read", "dequeue", "pop") else operation["value"]


def write_history(setup: Setup, generator: Generator, unknown_share: float = 0) -> str:
    operations = concurrent(setup, generator(setup), unknown_share)
    return write("history.jsonl", "".join(json.dumps(operation) + "\n" for operation in operations))


def parse_lines(file: str) -> Cost:
    return python(f"import json\nfor line in open({file!r}): json.loads(line)")


def jepsen_file(setup: Setup) -> Job:
    events = []
    for operation in concurrent(setup, registers(setup), unknown_share=0):
        common = f":process {operation['process']}, :f :{operation['f']}"
        for time, kind, value in [
            (operation["sent"], "invoke", without_result(operation)),
            (operation["done"], "ok", operation["value"]),
        ]:
            events.append((time, f"{{:type :{kind}, {common}, :value {'nil' if value is None else value}}}\n"))
    # At the same instant, `:invoke` sorts before `:ok`, so such operations are concurrent.
    file = write("history.edn", "".join(line for _, line in sorted(events)))
    lines = write_history(setup, registers)
    return Job(lambda: assize("check", "--quiet", file), lambda: parse_lines(lines))


def check(
    name: str,
    generator: Generator,
    *options: object,
    size: int = 100_000,
    unknown_percent: int = 0,
    is_valid: bool = True,
    is_exponential: bool = False,
) -> Row:
    def prepare(setup: Setup) -> Job:
        file = write_history(setup, generator, unknown_percent / 100)
        exit_code = 0 if is_valid else 1
        return Job(lambda: assize("check", "--quiet", *options, file, exit_code=exit_code), lambda: parse_lines(file))

    unknown = f", {unknown_percent} % unknown" if unknown_percent else ""
    return Row(f"check: {name}{unknown}", size, "operations", JSON_PARSER, prepare, is_exponential)


FIVE_REGISTERS = partial(registers, keys=5)
LIST_APPEND = partial(transactions, function="append")
RW_REGISTER = partial(transactions, function="w")
REGISTER_MODEL = CHECKOUT / "crates/bench/own_models/register.py"

ROWS = [
    check("register", registers, unknown_percent=5),
    check("register, one stale read", partial(registers, has_stale_read=True), is_valid=False),
    Row("check: register in Jepsen's EDN", 100_000, "operations", JSON_PARSER, jepsen_file),
    check("compare-and-set of five values", compare_and_set, unknown_percent=2, is_exponential=True),
    check("sequential", FIVE_REGISTERS, "--model=sequential", unknown_percent=2, is_exponential=True),
    check("causal-memory", FIVE_REGISTERS, "--model=causal-memory", unknown_percent=2),
    check("list-append", LIST_APPEND, unknown_percent=2),
    check("list-append, one stale read", partial(LIST_APPEND, has_stale_read=True), is_valid=False),
    check("rw-register, serializable", RW_REGISTER, "--model=serializable", unknown_percent=2, is_exponential=True),
    check(
        "rw-register, read-committed, one stale read",
        partial(RW_REGISTER, has_stale_read=True),
        "--model=read-committed",
    ),
    check("kv", strings, unknown_percent=1, is_exponential=True),
    check("fifo-queue", queue, unknown_percent=2),
    check("stack", partial(queue, is_stack=True), unknown_percent=1, is_exponential=True),
    check("priority-queue", priority_queue, "--workload=priority-queue", unknown_percent=1),
    check("set-full", growing_set, "--workload=set-full", unknown_percent=2),
    check("linearizable counter", counter, "--model=linearizable", size=10_000, unknown_percent=2, is_exponential=True),
    check("bank", bank, unknown_percent=2),
    check("logs of the workload `kafka`", logs),
    check("a model in Python", FIVE_REGISTERS, "--model", REGISTER_MODEL, size=10_000, is_exponential=True),
]
