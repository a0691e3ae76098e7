"""Does each task half a second after its submission. The arguments after the address are defects."""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

DEFECTS = sys.argv[3:]
# For each of the first tasks: a defect, and the delays in seconds after which the task is then done.
FIRST_TASKS: list[tuple[str, list[float]]] = [("lost", []), ("late", [9]), ("repeated", [0.5, 6])]
submitted: list[int] = []
results: list[tuple[float, int]] = []
reads: list[float] = []


def delays(index: int) -> list[float]:
    if "idle" in DEFECTS:
        return []
    if "backlog" in DEFECTS:
        return [2 * index]
    if index < len(FIRST_TASKS) and FIRST_TASKS[index][0] in DEFECTS:
        return FIRST_TASKS[index][1]
    return [0.5]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        task = int(self.path.split("/")[-1])
        results.extend((time.monotonic() + delay, task) for delay in delays(len(submitted)))
        submitted.append(task)
        self.answer(202, [])

    def do_GET(self) -> None:
        reads.append(time.monotonic())
        done = [task for at, task in results if at <= reads[-1]]
        self.answer(200, done[1:] if "flickers" in DEFECTS and len(reads) == 2 else done)

    def answer(self, status: int, tasks: list[int]) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(tasks).encode())


HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
