"""The key-value store of Porcupine's tests, as a model of one's own."""

from assize_model import Model


class Text(Model):
    def __init__(self) -> None:
        self.text = ""

    def get(self) -> str:
        return self.text

    def put(self, value: str) -> None:
        self.text = value

    def append(self, value: str) -> None:
        self.text += value
