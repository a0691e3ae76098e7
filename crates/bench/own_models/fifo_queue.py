"""A queue, as a model of one's own."""

from assize_model import Model


class Queue(Model):
    def __init__(self) -> None:
        self.values: list[int] = []

    def enqueue(self, value: int) -> None:
        self.values.append(value)

    def dequeue(self) -> object:
        return self.values.pop(0) if self.values else None
