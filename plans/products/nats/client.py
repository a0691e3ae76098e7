"""Sets on NATS JetStream: one stream, with a subject for each set and a message for each element.

It speaks the text protocol itself. The start of an SDK costs more than the servers' work in a short run.
"""

import base64
import json
import math
import os
import socket
from typing import Any, NamedTuple

from assize_client import Client, Fail, Operation, Settings, Unknown, serve

NO_MESSAGE_FOUND = 10037
# So many requests are sent before their replies are read.
BATCH = 256


class Reply(NamedTuple):
    status: str
    headers: dict[str, str]
    body: bytes


class Message(NamedTuple):
    sequence: int
    data: bytes


# The sequence numbers that reads have met, by subject. They only say what to request at once.
known_sequences: dict[str, set[int]] = {}


class JetStream(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.stream = f"{settings.prefix}sets"
        self.is_direct = settings.options["read"] == "direct"
        self.inbox = f"_INBOX.{os.urandom(12).hex()}"
        self.sent = 0
        self.socket = socket.create_connection((settings.host, settings.port), settings.timeout / 2)
        self.lines = self.socket.makefile("rb")
        options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
        self.lines.readline()  # INFO
        self.socket.sendall(f"CONNECT {options}\r\nSUB {self.inbox}.* 1\r\n".encode())

    def setup(self) -> None:
        config = {
            "name": self.stream,
            "subjects": [f"{self.stream}.*"],
            "num_replicas": int(self.settings.options["replicas"]),
            "allow_direct": self.is_direct,
        }
        self.call(f"$JS.API.STREAM.CREATE.{self.stream}", json.dumps(config))

    def invoke(self, operation: Operation) -> Any:
        subject = f"{self.stream}.{operation.key}"
        if operation.f == "read":
            return self.read(subject)
        if operation.f != "add":
            raise NotImplementedError("the workload must be `set` or `set-full`")
        self.call(subject, str(operation.value))
        return None

    def read(self, subject: str) -> list[bytes]:
        """A node that believes to lead answers, or any node if the read is direct. A `quorum` read
        first publishes an empty message, and must get as far as that."""
        is_quorum = self.settings.options["read"] == "quorum"
        marker = self.call(subject, "")["seq"] if is_quorum else math.inf
        known = known_sequences.setdefault(subject, {0})
        following = self.get_following(subject, sorted(known))
        chain = [Message(0, b"")]
        while (sequence := chain[-1].sequence) < marker:
            if sequence not in following:
                following.update(self.get_following(subject, [sequence]))
            message = following[sequence]
            if message is None and is_quorum:
                raise Fail(f"no message was found between {sequence} and {marker}")
            if message is None:
                break
            chain.append(message)
            known.add(message.sequence)
        return [message.data for message in chain if message.data]

    def get_following(self, subject: str, sequences: list[int]) -> dict[int, "Message | None"]:
        """The subject's next message after each of these."""
        api = f"$JS.API.{'DIRECT' if self.is_direct else 'STREAM.MSG'}.GET.{self.stream}"
        bodies = [json.dumps({"seq": sequence + 1, "next_by_subj": subject}) for sequence in sequences]
        replies: list[Reply] = []
        for start in range(0, len(bodies), BATCH):
            replies += self.request_all(api, bodies[start : start + BATCH])
        parse = direct_message if self.is_direct else stored_message
        return {sequence: parse(replies[index]) for index, sequence in enumerate(sequences)}

    def call(self, subject: str, body: str) -> Any:
        return unless_error(json.loads(self.request_all(subject, [body])[0].body))

    def request_all(self, subject: str, bodies: list[str]) -> list[Reply]:
        requests = {f"{self.inbox}.{number}": body for number, body in enumerate(bodies, self.sent)}
        self.sent += len(bodies)
        commands = (f"PUB {subject} {inbox} {len(body)}\r\n{body}\r\n" for inbox, body in requests.items())
        self.socket.sendall("".join(commands).encode())
        replies: dict[str, Reply] = {}
        while len(replies) < len(requests):
            inbox, reply = self.receive()
            # Two nodes that believe to lead both reply.
            if inbox in requests:
                replies.setdefault(inbox, reply)
        if any(reply.status == "503" for reply in replies.values()):
            raise Fail("no responders")
        return [replies[inbox] for inbox in requests]

    def receive(self) -> tuple[str, Reply]:
        """The next message, and its subject."""
        for line in self.lines:
            verb, *fields = line.decode().split()
            if verb == "PING":
                self.socket.sendall(b"PONG\r\n")
            elif verb == "-ERR":
                raise ConnectionError(" ".join(fields))
            elif verb in ("MSG", "HMSG"):
                length = int(fields[-1])
                content = self.lines.read(length + 2)
                if len(content) < length:
                    break
                header_length = int(fields[-2]) if verb == "HMSG" else 0
                return fields[0], parse_reply(content[:header_length].decode(), content[header_length:length])
        raise ConnectionError("the server has closed the connection")

    def close(self) -> None:
        self.lines.close()
        self.socket.close()


def parse_reply(head: str, body: bytes) -> Reply:
    first, *lines = head.split("\r\n")
    status = "".join(first.split()[1:2])
    return Reply(status, dict(line.split(": ", 1) for line in lines if ": " in line), body)


def stored_message(reply: Reply) -> "Message | None":
    answer = json.loads(reply.body)
    if answer.get("error", {}).get("err_code") == NO_MESSAGE_FOUND:
        return None
    message = unless_error(answer)["message"]
    return Message(message["seq"], base64.b64decode(message.get("data", "")))


def direct_message(reply: Reply) -> "Message | None":
    if reply.status == "404":
        return None
    if reply.status:
        raise Fail(f"status {reply.status}")
    return Message(int(reply.headers["Nats-Sequence"]), reply.body)


def unless_error(answer: Any) -> Any:
    if "error" in answer:
        raise Unknown(answer["error"]["description"])
    return answer


serve(JetStream)
