"""A client program that keeps the registers in its own memory, so that only the interface costs time."""

from typing import Any

from assize_client import Client, Operation, serve

REGISTERS: dict[int, Any] = {}


class MemoryClient(Client):
    def invoke(self, operation: Operation) -> Any:
        if operation.f == "read":
            return REGISTERS.get(operation.key)
        REGISTERS[operation.key] = operation.value
        return None


serve(MemoryClient)
