"""Shows a bug in an HTTP API. It leaves its objects on the server.

usage: python3 THIS_FILE http://127.0.0.1:8000 ['Authorization: Bearer TOKEN' ...]

The exit code is 1 if the bug shows, and 0 if it does not. It is 125 if nothing could be tested,
so that `git bisect run` skips the commit.
"""

import http.client
import json
import random
import re
import string
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from urllib.parse import urlsplit


class CannotTest(Exception):
    """The server or the arguments allow no verdict."""


def give_up(kind: type, error: BaseException, _traceback: object) -> None:
    """Python would exit with 1, which blames the server."""
    print("could not test:", error if kind is CannotTest else f"{kind.__name__}: {error}", file=sys.stderr)
    sys.exit(130 if kind is KeyboardInterrupt else 125)


sys.excepthook = give_up


class Step(NamedTuple):
    request: str
    body: str = ""
    headers: str = ""
    creates: str = ""
    suffix: str = ""  # of its {unique}


class Read(NamedTuple):
    step: Step
    field: str
    in_list: bool = False
    each: str = ""  # reads each created object of this kind


# The finding.
TITLE = ""
LOGIN = ""
IDS: dict[str, Any] = {}
SETUP: list[Step] = []
REQUESTS: list[Step] = []
AFTER: list[Step] = []
READS: list[Read] = []


# The rest is the same for every finding.
# These say nothing about an object: the login has failed, or the server is busy or gone.
INCONCLUSIVE = (401, 408, 429, 502, 503, 504)
MAY_REMOVE = any(it.request.startswith("DELETE") for it in REQUESTS) or any(it.field == "(status)" for it in READS)
# The requests and reads that have worked at least once, and the last response of the others.
worked: set[Step] = set()
refusals: dict[Step, str] = {}


def select(value: Any, field: str) -> list[Any]:
    """The values at a path like `labels[].name`."""
    values = [value]
    for key in re.findall(r"\[\]|[^.\[\]]+", "" if field.startswith("(") else field):
        if key == "[]":
            values = [item for it in values if isinstance(it, list) for item in it]
        else:
            values = [it[key] for it in values if isinstance(it, dict) and it.get(key) is not None]
    return values


def entries(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return [entry for inner in value.values() for entry in entries(inner)]
    return value if isinstance(value, list) else []


class Trial:
    """Fresh objects."""

    def __init__(self) -> None:
        self.tag = "az" + "".join(random.choices(string.ascii_lowercase, k=8))
        self.values: dict[str, Any] = IDS | {"login": LOGIN, "word": self.tag}
        self.created: list[Any] = []
        for step in SETUP:
            status, body = self.send(step)
            if status >= 300:
                raise CannotTest(f"{step.request} got {status} {body}")
        self.created.clear()

    def send(self, step: Step) -> tuple[int, Any]:
        is_read = step.request.startswith("GET") or any(step == it.step for it in READS)
        status, body = self.exchange(step, 0)
        if is_read and status >= 500:
            status, body = self.exchange(step, 0.1)
        if status in INCONCLUSIVE:
            raise CannotTest(f"{step.request} got {status} {body}")
        if status < 300 or (is_read and MAY_REMOVE and status in (403, 404, 410)):
            worked.add(step)
        else:
            refusals[step] = f"{status} {body}"
        return status, body

    def exchange(self, step: Step, delay: float) -> tuple[int, Any]:
        own = {"unique": self.tag + step.suffix, "uuid": str(uuid.uuid5(uuid.NAMESPACE_URL, self.tag + step.suffix))}

        def value(name: str) -> Any:
            found = select(self.values | own, name.replace(".last_segment.", "."))
            if not found:
                raise CannotTest(f"no response had the {{{name}}} that {step.request} needs")
            return found[0].rstrip("/").split("/")[-1] if ".last_segment." in name else found[0]

        def fill(text: str) -> str:
            text = re.sub(r'"\{([\w.@$-]+)\}"', lambda it: json.dumps(value(it[1])), text)
            return re.sub(r"\{([\w.@$-]+)\}", lambda it: str(value(it[1])), text)

        url = urlsplit(sys.argv[1])
        connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        connection = connect(url.netloc, timeout=30)
        lines = ["Content-Type: application/json", *fill(step.headers).splitlines(), *sys.argv[2:]]
        method, path = fill(step.request).split()
        time.sleep(max(delay, 0))
        connection.request(method, path, fill(step.body).encode(), dict(line.split(": ", 1) for line in lines))
        response = connection.getresponse()
        text = response.read().decode()
        body = json.loads(text) if text.lstrip().startswith(("{", "[", '"')) else text
        if method == "GET":
            self.values.setdefault("etag", response.getheader("ETag"))
        if step.creates and response.status < 300:
            sent = json.loads(fill(step.body)) if step.body.startswith("{") else None
            location = response.getheader("Location", "").rstrip("/").split("/")[-1]
            fields = own | {"sent": sent, "location": location} | (body if isinstance(body, dict) else {"body": body})
            if isinstance(body, list) and len(body) == 1 and isinstance(body[0], dict):
                fields |= body[0]
            self.values.setdefault(step.creates, fields)
            self.created += [] if fields in self.created else [fields]
        return response.status, body

    def read(self, read: Read) -> str:
        found = []
        for created in self.created if read.each else [None]:
            self.values[read.each] = created
            status, body = self.send(read.step)
            if status < 300:
                found += [it for it in entries(body) if self.tag in str(it)] if read.in_list else [body]
        if read.field == "(status)" or not found:
            return f"{len(found)} found"
        values = [value for body in found for value in select(body, read.field)]
        shown = ", ".join(sorted(f"a list of {len(it)}" if isinstance(it, list) else json.dumps(it) for it in values))
        is_id = re.search(r"(?i:\bid|_id)s?(\[\])?$|Id$", read.field)
        shown = shown.replace(self.tag, "az~")
        return re.sub(r"\w{2,}|[1-9]" if is_id else r"\d\d:\d\d:[\d.]+", "*", shown) or "absent"

    def result(self, statuses: list[int]) -> list[str]:
        for step in AFTER:
            self.send(step)
        return [self.read(read) for read in READS] or [str(sorted(statuses))]


def in_turn(order: list[Step]) -> tuple[list[int], list[str], float]:
    """The statuses, the result, and the seconds that the requests took."""
    trial, began = Trial(), time.monotonic()
    statuses = [trial.send(step)[0] for step in order]
    took = time.monotonic() - began
    return statuses, trial.result(statuses), took


def require_worked(steps: list[Step]) -> None:
    for step in steps:
        if step not in worked:
            raise CannotTest(f"{step.request} has never worked; it got {refusals.get(step, 'no object to read')}")


def test_list(request: Step) -> bool:
    """Whether a write makes an object differ from its entry in a list."""
    trial = Trial()
    before = trial.result([])
    print("object and list before:", before)
    after = trial.result([trial.send(request)[0]])
    print("after:", after)
    require_worked([request, *(read.step for read in READS)])
    if refusals or before[0] != before[1]:
        raise CannotTest("a read has failed, or the object and the list differ even before the request")
    return after[0] != after[1]


def test_pair() -> bool:
    """Whether two requests at once leave a state that they never leave in turn."""
    orders = {"A then B": REQUESTS, "B then A": REQUESTS[::-1]}
    orders = {name: order for name, order in orders.items() if not order[0].request.startswith("GET")}
    legal = []
    for name, order in orders.items():
        statuses, result, took = in_turn(order)
        if statuses[0] >= 500:
            raise CannotTest(f"{order[0].request} got {refusals[order[0]]}, even alone")
        legal.append(result)
        print(f"{name}:", *result)
        if not READS and max(statuses) < 300:
            print("the second write passes its stale precondition even in turn")
            return True
    for attempt in range(1, 201):
        trial, delay = Trial(), took / 2 * random.uniform(-1, 1) ** 3
        with ThreadPoolExecutor(2) as pool:
            statuses = [status for status, _ in pool.map(trial.exchange, REQUESTS, [delay, -delay])]
        result = trial.result(statuses)
        if result not in legal and max(statuses) >= 300:
            # A request that was refused need not have an effect.
            served = [step for index, step in enumerate(REQUESTS) if statuses[index] < 300]
            if not READS or in_turn(served)[1] == result:
                continue
        if result not in legal:
            print(f"at once, in attempt {attempt}:", *result, f"(statuses {statuses})")
            # The server may have broken down meanwhile.
            if any(in_turn(order)[1] not in legal for order in orders.values()):
                raise CannotTest("in turn, the requests no longer leave what they left at first")
            return True
    require_worked([*REQUESTS, *(read.step for read in READS)])
    print("it did not show in 200 attempts")
    return False


def main() -> int:
    url = urlsplit(sys.argv[1] if len(sys.argv) > 1 else "")
    if url.scheme not in ("http", "https") or not url.netloc or not all(": " in line for line in sys.argv[2:]):
        raise CannotTest(f"the arguments are a URL, and then headers\n\n{__doc__}")
    print(TITLE)
    for index, request in enumerate(REQUESTS):
        print(f"{'AB'[index]}: {request.request} {request.body}")
    for read in READS:
        print(f"compared: {read.field} in {read.step.request}")
    return int(test_list(REQUESTS[0]) if len(REQUESTS) == 1 else test_pair())


sys.exit(main())
