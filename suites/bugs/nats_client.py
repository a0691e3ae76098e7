"""Sets on one NATS server: a stream, with a subject for each set and a message for each element.

It speaks the text protocol itself, so it needs no SDK and starts quickly.
"""

import base64
import json
import socket
import uuid
from typing import Any

from assize_client import Client, Fail, Operation, Settings, Unknown, serve

NO_MESSAGE_FOUND = 10037
STREAM_NOT_FOUND = 10059


class JetStream(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.inbox = f"inbox.{uuid.uuid4().hex}"
        self.socket = socket.create_connection((settings.host, settings.port))
        self.lines = self.socket.makefile("rb")
        options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
        self.socket.sendall(f"CONNECT {options}\r\nSUB {self.inbox} 1\r\n".encode())

    def setup(self) -> None:
        unless_error(self.request("$JS.API.STREAM.CREATE.sets", {"name": "sets", "subjects": ["sets.*"]}))

    def invoke(self, operation: Operation) -> list[int] | None:
        subject = f"sets.{operation.key}"
        if operation.f == "read":
            return self.read(subject)
        unless_error(self.request(subject, operation.value))
        return None

    def read(self, subject: str) -> list[int]:
        elements: list[int] = []
        sequence = 0
        while True:
            answer = self.request("$JS.API.STREAM.MSG.GET.sets", {"seq": sequence + 1, "next_by_subj": subject})
            if answer.get("error", {}).get("err_code") in (NO_MESSAGE_FOUND, STREAM_NOT_FOUND):
                return elements
            message = unless_error(answer)["message"]
            elements.append(int(base64.b64decode(message["data"])))
            sequence = message["seq"]

    def request(self, subject: str, value: object) -> Any:
        body = json.dumps(value)
        self.socket.sendall(f"PUB {subject} {self.inbox} {len(body)}\r\n{body}\r\n".encode())
        for line in self.lines:
            if line.startswith(b"MSG"):
                return json.loads(self.lines.readline())
            if line.startswith(b"HMSG"):  # Only the server's status 503 has headers.
                raise Fail("no responders", reconnect=True)
            if line.startswith(b"PING"):
                self.socket.sendall(b"PONG\r\n")
        raise ConnectionError("the server has closed the connection")

    def close(self) -> None:
        self.lines.close()
        self.socket.close()


def unless_error(answer: Any) -> Any:
    if "error" in answer:
        raise Unknown(answer["error"]["description"])
    return answer


serve(JetStream)
