"""A client program that keeps the registers in a file, so that little but the interface costs time."""

import os
from typing import Any

from assize_client import Client, Operation, Settings, serve

REGISTER_BYTES = 24


class FileClient(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.file = os.open(settings.options["file"], os.O_RDWR | os.O_CREAT)

    def invoke(self, operation: Operation) -> Any:
        offset = operation.key * REGISTER_BYTES
        if operation.f == "read":
            return os.pread(self.file, REGISTER_BYTES, offset).strip(b"\0 ") or None
        os.pwrite(self.file, str(operation.value).ljust(REGISTER_BYTES).encode(), offset)
        return None


serve(FileClient)
