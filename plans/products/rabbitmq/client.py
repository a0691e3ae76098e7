"""Queues on RabbitMQ, with publisher confirms and manual acknowledgements."""

import contextlib
from typing import Any

import pika
from assize_client import Client, Fail, Operation, Settings, Unknown, serve
from pika.exceptions import AMQPError, NackError, UnroutableError

PERSISTENT = pika.BasicProperties(delivery_mode=2)


class RabbitMQ(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.declared: set[str] = set()
        self.may_have_effect = False
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(settings.host, settings.port))
        self.channel = self.connection.channel()
        if settings.options["confirms"] == "true":
            self.channel.confirm_delivery()

    def setup(self) -> None:
        self.declare(0)

    def declare(self, key: int) -> str:
        queue = f"{self.settings.prefix}{key}"
        if queue not in self.declared:
            self.channel.queue_declare(queue, durable=True, arguments={"x-queue-type": self.settings.options["type"]})
            self.declared.add(queue)
        return queue

    def invoke(self, operation: Operation) -> Any:
        self.may_have_effect = False
        queue = self.declare(operation.key)
        if operation.f == "enqueue":
            return self.enqueue(queue, operation.value)
        if operation.f == "dequeue":
            return self.dequeue(queue)
        if operation.f == "drain":
            return self.drain(queue)
        raise NotImplementedError("the workload must be `total-queue`")

    def enqueue(self, queue: str, value: int) -> None:
        self.may_have_effect = True
        try:
            self.channel.basic_publish("", queue, str(value).encode(), PERSISTENT, mandatory=True)
        except UnroutableError as error:
            raise Fail("unroutable") from error
        except NackError as error:
            # The broker takes no responsibility for the message, but may deliver it all the same.
            raise Unknown("nack") from error

    def dequeue(self, queue: str) -> int | None:
        """A message that is not acknowledged returns to its queue, so an error takes nothing."""
        delivery, _, body = self.channel.basic_get(queue)
        if delivery is None:
            return None
        self.acknowledge(delivery.delivery_tag)
        return int(body)

    def drain(self, queue: str) -> list[int]:
        """Acknowledges only at the end, so that the next drain gets what a failed one has taken."""
        values, last_tag = [], None
        # A connection that broke while it was idle fails here, before anything is taken.
        self.channel.queue_declare(queue, passive=True)
        # Taken messages may return too late for the next drain, and must not count as lost then.
        self.may_have_effect = True
        while (message := self.channel.basic_get(queue))[0] is not None:
            last_tag = message[0].delivery_tag
            values.append(int(message[2]))
        if last_tag is not None:
            self.acknowledge(last_tag)
        return values

    def acknowledge(self, tag: int) -> None:
        """The delivery counts even if this fails: a queue may deliver a message twice."""
        self.may_have_effect = True
        with contextlib.suppress(AMQPError):
            self.channel.basic_ack(tag, multiple=True)

    def is_definite(self, error: Exception) -> bool:
        return not self.may_have_effect

    def close(self) -> None:
        self.connection.close()


serve(RabbitMQ)
