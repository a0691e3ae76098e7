"""Performs a script's operations. `assize_client` connects again after errors, and enforces the timeout."""

from __future__ import annotations

import binascii
import json
import os
import sys
import traceback
from types import ModuleType
from typing import Any, ClassVar, TextIO

import assize_client
from assize_client import Fail, Operation, Settings, Unknown

from . import _script
from ._client import Client, UnexpectedResponse
from ._declarations import OPERATIONS, Refused


def serve_client(path: str, replies: TextIO) -> None:
    settings, is_setup = assize_client._parse_arguments()
    _ScriptClient.script = _script.load(path)
    if is_setup:
        sys.exit(assize_client._set_up(_ScriptClient, settings))
    session = assize_client._Session(_ScriptClient, settings)
    for line in sys.stdin:
        request = json.loads(line)
        # The session gives names such as `poll` a meaning, so it learns only whether this one reads.
        access = "read" if OPERATIONS[request["f"]].description.get("reads") else "write"
        reply = session.complete(Operation(access, request["key"], request))
        replies.write(json.dumps(reply) + "\n")
        replies.flush()


class _ScriptClient(assize_client.Client):
    script: ClassVar[ModuleType]
    # Outlives the errors that end a connection, so that the next operation knows to connect first.
    http_connection: ClassVar[Any] = None

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.client = Client(settings)
        self.client._connection = self.http_connection
        try:
            self.call_hook("connect")
        except Exception:
            self.close()
            raise

    def setup(self) -> None:
        self.call_hook("setup")

    def invoke(self, operation: Operation) -> Any:
        self.client._begin(f"{self.settings.prefix}{operation.key}")
        try:
            result = OPERATIONS[operation.value["f"]].function(self.client, **operation.value["value"])
        except Refused:
            raise Fail("precondition-failed") from None
        except Exception as error:
            if self.is_mistake(error):
                raise self.malformed(error) from None
            raise
        try:
            return _script.plain(result)
        except TypeError as error:
            raise self.malformed(error) from None

    def close(self) -> None:
        _ScriptClient.http_connection = self.client._connection
        for attribute in vars(self.client).values():
            if hasattr(attribute, "close"):
                attribute.close()

    def call_hook(self, name: str) -> None:
        hook = getattr(self.script, name, None)
        if hook and name not in OPERATIONS and hook.__module__ == self.script.__name__:
            hook(self.client)

    def is_mistake(self, error: Exception) -> bool:
        """Whether the script itself has stumbled, rather than the network or an SDK."""
        if isinstance(error, (UnexpectedResponse, json.JSONDecodeError, UnicodeDecodeError, binascii.Error)):
            return True
        file = traceback.extract_tb(error.__traceback__)[-1].filename
        is_own_code = os.path.dirname(file) == os.path.dirname(str(self.script.__file__))
        is_bug = isinstance(error, (*assize_client._BUGS, AssertionError, IndexError, ValueError))
        return is_bug and is_own_code

    def malformed(self, error: Exception) -> Unknown:
        sys.stderr.write(_script.own_traceback(error))
        return Unknown(f"malformed: {_script.summary(error, str(self.script.__file__))}")
