"""The operations of a ticket shop, and its model: a seat is sold once."""

from assize_model import Client, Model, Refused, any_value, earlier, operation


@operation(seat=range(1, 5))
def reserve(c: Client, seat: int) -> object:
    return c.post(f"/shows/{c.key}/tickets", {"seat": seat}, refused=409)["ticket"]


@operation(ticket=earlier(reserve))
def cancel(c: Client, ticket: str) -> None:
    c.delete(f"/shows/{c.key}/tickets/{ticket}", refused=404)


@operation(reads=True)
def tickets(c: Client) -> object:
    return c.get(f"/shows/{c.key}/tickets")


class Show(Model):
    """What one copy without concurrency would answer. Each key has its own."""

    def __init__(self) -> None:
        self.seats: dict[str, int] = {}

    def reserve(self, seat: int) -> object:
        if seat in self.seats.values():
            raise Refused
        ticket = any_value()  # the server makes it up
        self.seats[ticket] = seat
        return ticket

    def cancel(self, ticket: str) -> None:
        if ticket not in self.seats:
            raise Refused
        del self.seats[ticket]

    def tickets(self) -> object:
        return self.seats
