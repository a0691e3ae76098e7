"""Shows a bug in an HTTP API, and exits with 1 if it does. It leaves its objects on the server.

usage: python3 THIS_FILE http://127.0.0.1:8000 ['Authorization: Bearer TOKEN' ...]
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
SETUP: list[Step] = []
REQUESTS: list[Step] = []
AFTER: list[Step] = []
READS: list[Read] = []


# The rest is the same for every finding.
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
        self.values: dict[str, Any] = {"login": LOGIN, "word": self.tag}
        self.created: list[Any] = []
        for step in SETUP:
            status, body = self.send(step)
            if status >= 300:
                print(f"{step.request} got {status} {body}\n{__doc__}")
                sys.exit(2)
        self.created.clear()

    def send(self, step: Step, delay: float = 0) -> tuple[int, Any]:
        own = {"unique": self.tag + step.suffix, "uuid": str(uuid.uuid5(uuid.NAMESPACE_URL, self.tag + step.suffix))}

        def fill(text: str) -> str:
            text = re.sub(r'"\{([\w.@$-]+)\}"', lambda it: json.dumps(select(self.values | own, it[1])[0]), text)
            return re.sub(r"\{([\w.@$-]+)\}", lambda it: str(select(self.values | own, it[1])[0]), text)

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


def main() -> int:
    print(TITLE)
    for index, request in enumerate(REQUESTS):
        print(f"{'AB'[index]}: {request.request} {request.body}")
    for read in READS:
        print(f"compared: {read.field} in {read.step.request}")
    if len(REQUESTS) == 1:
        trial = Trial()
        print("object and list before:", trial.result([]))
        after = trial.result([trial.send(REQUESTS[0])[0]])
        print("after:", after)
        return int(after[0] != after[1])
    legal = []
    for name, order in [("A then B", REQUESTS), ("B then A", REQUESTS[::-1])]:
        if not order[0].request.startswith("GET"):
            trial, began = Trial(), time.monotonic()
            statuses = [trial.send(step)[0] for step in order]
            took = time.monotonic() - began
            legal.append(trial.result(statuses))
            print(f"{name}:", *legal[-1])
            if not READS and max(statuses) < 300:
                print("the second write passes its stale precondition even in turn")
                return 1
    for attempt in range(1, 201):
        trial, delay = Trial(), took / 2 * random.uniform(-1, 1) ** 3
        with ThreadPoolExecutor(2) as pool:
            statuses = [status for status, _ in pool.map(trial.send, REQUESTS, [delay, -delay])]
        result = trial.result(statuses)
        if result not in legal and max(statuses) >= 300:
            # A request that was refused need not have an effect.
            alone = Trial()
            served = [alone.send(step)[0] for index, step in enumerate(REQUESTS) if statuses[index] < 300]
            if not READS or alone.result(served) == result:
                continue
        if result not in legal:
            print(f"at once, in attempt {attempt}:", *result, f"(statuses {statuses})")
            return 1
    print("it did not show in 200 attempts")
    return 0


sys.exit(main() if len(sys.argv) > 1 else __doc__)
