"""Keeps registers and sets in memory, as bytes. The option `keeps` says how many of each value."""

from assize_client import Client, serve

values = {}


class Memory(Client):
    def invoke(self, operation):
        data = str(operation.value).encode()[: int(self.settings.options["keeps"])]
        if operation.f == "read":
            return values.get(operation.key)
        if operation.f == "add":
            values.setdefault(operation.key, []).append(data if operation.value < 30 else b"\0 \xff")
            return None
        if operation.f == "cas" and values.get(operation.key, b"None") != str(operation.expected).encode():
            return False
        values[operation.key] = data
        return True


serve(Memory)
