"""A rule of the ticket shop that is no state machine: every ticket is mailed in the end."""

from collections.abc import Iterator

from assize_model import Client, History, operation, rule, unique


@operation(seat=unique)
def reserve(c: Client, seat: int) -> object:
    return c.post(f"/shows/{c.key}/tickets", {"seat": seat})["ticket"]


@operation(reads=True, weight=0)
def mails(c: Client) -> object:
    return c.get(f"/shows/{c.key}/mails")


@rule(eventually=True)
def every_ticket_is_mailed(history: History) -> Iterator[object]:
    for show in history.by_key():
        for read in show.final:
            for sale in show.of(reserve):
                if sale.ok and sale.result not in read.result:
                    yield f"The ticket {sale.result} was never mailed.", sale, read
