"""A Redis stream with a consumer group: each entry goes to one consumer, and is pending until acknowledged."""

import redis
from assize_model import Client, Model, Refused, any_value, earlier, operation, unique
from redis.backoff import NoBackoff
from redis.retry import Retry

GROUP = "workers"
CONSUMERS = ["first", "second"]


def connect(c: Client) -> None:
    # A command that is sent again could take effect twice.
    c.redis = redis.Redis(c.host, c.port, decode_responses=True, retry=Retry(NoBackoff(), 0))
    c.redis.ping()


@operation(first=True, modeled=False)
def create(c: Client) -> None:
    c.redis.xgroup_create(c.key, GROUP, mkstream=True)


@operation(job=unique, weight=2)
def add(c: Client, job: int) -> object:
    return c.redis.xadd(c.key, {"job": job})


@operation(consumer=CONSUMERS, weight=2)
def take(c: Client, consumer: str) -> object:
    for _, [(entry, _)] in c.redis.xreadgroup(GROUP, consumer, {c.key: ">"}, count=1):
        return entry
    raise Refused


@operation(entry=earlier(take), consumer=CONSUMERS)
def claim(c: Client, entry: str, consumer: str) -> None:
    if not c.redis.xclaim(c.key, GROUP, consumer, 0, [entry]):
        raise Refused


@operation(entry=earlier(take))
def acknowledge(c: Client, entry: str) -> None:
    if not c.redis.xack(c.key, GROUP, entry):
        raise Refused


@operation(reads=True)
def pending(c: Client) -> object:
    return {it["message_id"]: it["consumer"] for it in c.redis.xpending_range(c.key, GROUP, "-", "+", 1000)}


@operation(reads=True)
def entries(c: Client) -> object:
    return [(entry, int(fields["job"])) for entry, fields in c.redis.xrange(c.key)]


class Stream(Model):
    def __init__(self) -> None:
        self.log: list[tuple[str, int]] = []
        self.delivered = 0
        self.owners: dict[str, str] = {}

    def add(self, job: int) -> object:
        entry = any_value()
        self.log.append((entry, job))
        return entry

    def take(self, consumer: str) -> object:
        if self.delivered == len(self.log):
            raise Refused
        entry, _ = self.log[self.delivered]
        self.delivered += 1
        self.owners[entry] = consumer
        return entry

    def claim(self, entry: str, consumer: str) -> None:
        if entry not in self.owners:
            raise Refused
        self.owners[entry] = consumer

    def acknowledge(self, entry: str) -> None:
        if self.owners.pop(entry, None) is None:
            raise Refused

    def pending(self) -> object:
        return self.owners

    def entries(self) -> object:
        return self.log
