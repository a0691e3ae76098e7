"""A server whose `/flaky` fails every second request, and a client that forgets some transactions."""

import http.server
import itertools
import json
import sys

requests = itertools.count()


class Server(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(500 if self.path == "/flaky" and next(requests) % 2 else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()


def forgetful_client():
    lists = {}
    for number, line in enumerate(sys.stdin):
        steps = json.loads(line)["value"]
        is_lost = 20 < number < 50 and all(function == "append" for function, _, _ in steps)
        for step in [] if is_lost else steps:
            if step[0] == "r":
                step[2] = list(lists.get(step[1], []))
            else:
                lists.setdefault(step[1], []).append(step[2])
        print(json.dumps({"outcome": "ok", "value": steps}), flush=True)


if sys.argv[1] == "client":
    forgetful_client()
else:
    http.server.HTTPServer((sys.argv[1], int(sys.argv[2])), Server).serve_forever()
