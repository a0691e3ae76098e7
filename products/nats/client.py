"""Sets on NATS JetStream: one stream, with a subject for each set and a message for each element."""

import asyncio
import math
from typing import Any

import nats
from assize_client import Client, Operation, Settings, serve
from nats.js.errors import NoStreamResponseError, NotFoundError

NO_MESSAGE_FOUND = 10037


class JetStream(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.stream = f"{settings.prefix}sets"
        self.is_direct = settings.options["read"] == "direct"
        self.loop = asyncio.new_event_loop()
        url = f"nats://{settings.host}:{settings.port}"
        self.connection = self.loop.run_until_complete(nats.connect(url, allow_reconnect=False))
        self.js = self.connection.jetstream(timeout=settings.timeout / 2)

    def setup(self) -> None:
        replicas, subjects = int(self.settings.options["replicas"]), [f"{self.stream}.*"]
        self.loop.run_until_complete(
            self.js.add_stream(name=self.stream, subjects=subjects, num_replicas=replicas, allow_direct=self.is_direct)
        )

    def invoke(self, operation: Operation) -> Any:
        subject = f"{self.stream}.{operation.key}"
        if operation.f == "read":
            return self.loop.run_until_complete(self.read(subject))
        if operation.f != "add":
            raise NotImplementedError("the workload must be `set` or `set-full`")
        self.loop.run_until_complete(self.js.publish(subject, str(operation.value).encode()))
        return None

    async def read(self, subject: str) -> list[bytes]:
        """A node that believes to lead answers, or any node if the read is direct. A `quorum` read
        first publishes an empty message, and must get as far as that."""
        is_quorum = self.settings.options["read"] == "quorum"
        marker = (await self.js.publish(subject, b"")).seq if is_quorum else math.inf
        elements: list[bytes] = []
        sequence = 0
        while sequence < marker:
            try:
                message = await self.js.get_msg(self.stream, sequence + 1, subject, direct=self.is_direct, next=True)
            except NotFoundError as error:
                # A missing stream is "not found" too. Direct reads have no codes.
                if error.err_code in (NO_MESSAGE_FOUND, None) and not is_quorum:
                    return elements
                raise
            if message.data:
                elements.append(message.data)
            sequence = message.seq
        return elements

    def is_definite(self, error: Exception) -> bool:
        """With "no responders", no server has received the message."""
        return isinstance(error, NoStreamResponseError)

    def close(self) -> None:
        try:
            self.loop.run_until_complete(self.connection.close())
        finally:
            self.loop.close()


serve(JetStream)
