"""A store with watches, in the client's memory. It compacts often, and `options.bug` plants a bug."""

from assize_client import Client, Operation, Settings, serve


class Watches(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.bug = settings.options["bug"]
        self.changes: list[tuple[int, object]] = []
        self.revision = 0
        self.compacted = 0

    def invoke(self, operation: Operation) -> object:
        return self.write(operation.value) if operation.f == "write" else self.poll(operation.value)

    def write(self, value: object) -> int:
        if self.bug != "reuses-revision" or len(self.changes) != 20:
            self.revision += 1
        if self.revision % 5 == 0 and self.revision < 50:
            self.compacted = self.revision
        self.changes.append((self.revision, value))
        return self.revision

    def poll(self, start: int) -> object:
        if start < self.compacted and self.bug != "hides-compaction":
            return {"compacted": self.compacted}
        events = [change for change in self.changes if change[0] >= max(start, self.compacted)]
        return {
            "compacts-delete": [event for event in events if event != (self.compacted, None)],
            "sees-nothing": [],
            "repeats": events + events[-1:],
            "reorders": events[::-1],
            "reuses-revision": list(dict(events).items()),
            "stalls": [event for event in events if event[0] < 50],
        }.get(self.bug, events)


serve(Watches)
