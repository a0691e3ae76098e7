"""The first argument of every operation."""

from __future__ import annotations

import json
import select
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any

from assize_client import Fail, Settings, Unknown

from ._declarations import Refused

if TYPE_CHECKING:
    from http.client import HTTPConnection

# Beside 5xx, these say nothing about the request itself.
_TRANSIENT_STATUSES = (408, 429)
_MAX_QUOTED_CHARACTERS = 120


class FailedRequest:
    """A response that has made `Client.request` raise `error`."""

    def __init__(self, error: Exception, status: int, response: str) -> None:
        self.error = error
        self.reply_fields = {"status": status, "response": response}


class UnexpectedResponse(Exception):
    """The script does not say what a response means."""

    __module__ = "assize_model"


class Client:
    """One client process. A script's `connect(c)` can give it more attributes, such as an SDK's connection."""

    def __init__(self, settings: Settings) -> None:
        self.host = settings.host
        self.port = settings.port
        self.peers = settings.peers
        self.process = settings.process
        self.options = settings.options
        self.headers: dict[str, str] = {}
        """Sent with every HTTP request."""
        self._connection: HTTPConnection | None = None
        self._failed_request: FailedRequest | None = None
        self._key = ""
        self._is_key_used = False

    @property
    def key(self) -> str:
        """The key of the current operation. Each has a model of its own, and begins unused."""
        self._is_key_used = True
        return self._key

    if TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any: ...
        def __setattr__(self, name: str, value: Any) -> None: ...

    def get(self, path: str, **options: Any) -> Any:
        return self.request("GET", path, **options)

    def post(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("POST", path, body, **options)

    def put(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("PUT", path, body, **options)

    def patch(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("PATCH", path, body, **options)

    def delete(self, path: str, body: Any = None, **options: Any) -> Any:
        return self.request("DELETE", path, body, **options)

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        refused: int | Collection[int] = (),
        headers: Mapping[str, str] | None = None,
    ) -> Any:
        """Sends one HTTP request to this process's node, and returns the response's JSON or text.

        A status in `refused` raises `Refused`. After a 5xx the outcome is unknown.
        """
        headers = {**self.headers, **(headers or {})}
        if body is not None and not isinstance(body, (str, bytes)):
            body = json.dumps(body)
            headers.setdefault("Content-Type", "application/json")
        connection = self._connect()
        connection.request(method, path, body.encode() if isinstance(body, str) else body, headers)
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
        if response.status in ([refused] if isinstance(refused, int) else refused):
            raise Refused(response.status)
        if response.status < 300:
            is_text = response.getheader("Content-Type", "").startswith("text/") and not text.startswith(("{", "["))
            return text if text and is_text else _parse(text)
        quote = " ".join(text.split())[:_MAX_QUOTED_CHARACTERS]
        reason = f"{method} was answered with status {response.status}: {quote}"
        error: Exception
        if response.status >= 500 or response.status in _TRANSIENT_STATUSES:
            error = Unknown(reason)
        else:
            error = UnexpectedResponse(f"{reason}; if that is a refusal, pass `refused={response.status}`")
        self._failed_request = FailedRequest(error, response.status, quote)
        raise error

    def _connect(self) -> HTTPConnection:
        # Scripts with an SDK do without this slow import.
        from http.client import HTTPConnection

        if self._connection is None:
            self._connection = HTTPConnection(self.host, self.port)
        # An idle connection is readable only if the server has closed it.
        if self._connection.sock and select.select([self._connection.sock], [], [], 0)[0]:
            self._connection.close()
        if self._connection.sock is None:
            self._connection.connect()
        return self._connection

    def _begin(self, key: str) -> None:
        """Connects before the operation, since only then does a failure prove that nothing was sent."""
        self._key = key
        self._is_key_used = False
        if self._connection is not None:
            try:
                self._connect()
            except OSError:
                raise Fail("unreachable") from None


def _parse(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text or None
