"""Performs a script's operations. `assize_client` connects again after errors, and enforces the timeout."""

from __future__ import annotations

import binascii
import inspect
import json
import os
import sys
import traceback
from types import ModuleType
from typing import Any, ClassVar, TextIO

import assize_client
from assize_client import Fail, Operation, Settings, Unknown

from . import _arguments, _script, _typed
from ._client import Client, UnexpectedResponse
from ._declarations import OPERATIONS, Refused


def serve_client(path: str, replies: TextIO) -> None:
    settings, is_setup = assize_client._parse_arguments()
    _ScriptClient.script = _script.load(path)
    if is_setup:
        sys.exit(assize_client._set_up(_ScriptClient, settings))
    session = assize_client._Session(_ScriptClient, settings)
    if settings.prefix:
        _ScriptClient.news["key_prefix"] = settings.prefix
    for line in sys.stdin:
        request = json.loads(line)
        # The session gives names such as `poll` a meaning. It would also report a read that raises as
        # failed, like one that raises `Fail`, and then nobody could count the unknown outcomes.
        reply = session.complete(Operation("write", request["key"], request))
        if reply["outcome"] == "ok":
            reply.update(reply.pop("value"))
        reply.update(_ScriptClient.error_fields)
        _ScriptClient.error_fields = {}
        replies.write(json.dumps(reply) + "\n")
        replies.flush()


class _ScriptClient(assize_client.Client):
    script: ClassVar[ModuleType]
    # Outlives the errors that end a connection, so that the next operation knows to connect first.
    http_connection: ClassVar[Any] = None
    # The operations that were answered without a look at `c.key`.
    keyless: ClassVar[set[str]] = set()
    # What the check must learn. It waits for an `ok`, since a history keeps only a text of other outcomes.
    news: ClassVar[dict[str, Any]] = {}
    # The status and the start of the response that has failed the current operation.
    error_fields: ClassVar[dict[str, Any]] = {}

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

    def invoke(self, operation: Operation) -> dict[str, Any]:
        """The fields of the reply."""
        request = operation.value
        try:
            _arguments.check_drawn(request)
            arguments = _arguments.restore(request)
        except TypeError as error:
            raise self.malformed(error) from None
        self.client._begin(f"{self.settings.prefix}{operation.key}")
        result = self.perform(request["f"], arguments)
        try:
            fields = _typed.answer_fields(result)
        except (TypeError, ValueError, RecursionError) as error:
            raise self.malformed(error) from None
        if self.news:
            fields["client"] = self.news.copy()
            self.news.clear()
        return fields

    def perform(self, name: str, arguments: dict[str, Any]) -> Any:
        try:
            result = OPERATIONS[name].function(self.client, **arguments)
            if inspect.isgenerator(result):
                result = list(result)
        except Refused:
            self.note_use_of_key(name)
            raise Fail("precondition-failed") from None
        except Exception as error:
            failed = self.client._failed_request
            if failed and failed.error is error:
                _ScriptClient.error_fields = failed.reply_fields
            if self.is_mistake(error):
                raise self.malformed(error) from None
            raise
        self.note_use_of_key(name)
        return result

    def note_use_of_key(self, name: str) -> None:
        if not self.client._is_key_used and name not in self.keyless:
            self.keyless.add(name)
            self.news.setdefault("keyless", []).append(name)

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
