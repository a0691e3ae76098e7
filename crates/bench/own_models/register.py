"""A register, as a model of one's own."""

from assize_model import Model


class Register(Model):
    def __init__(self) -> None:
        self.value: object = None

    def write(self, value: int) -> None:
        self.value = value

    def read(self) -> object:
        return self.value
