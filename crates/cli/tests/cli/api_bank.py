"""A bank that had two accounts before the run: `api_bank.py IP PORT [TRAIT...]`.

racy: a transfer holds no lock. envelope: all answers have status 200. fee: a new account costs the first one 1.
"""

import contextlib
import itertools
import json
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def write(**fields):
    schema = {"type": "object", "required": list(fields), "properties": {k: {"type": v} for k, v in fields.items()}}
    return {"requestBody": {"content": {"application/json": {"schema": schema}}}}


PATHS = {
    "/accounts": {"post": write(name="string", balance="integer"), "get": {}},
    "/accounts/{id}": {"get": {}, "delete": {}},
    "/transfers": {"post": write(payer="integer", payee="integer", amount="integer")},
}
traits = sys.argv[3:]
lock = contextlib.nullcontext() if "racy" in traits else threading.Lock()
accounts = {number: {"id": number, "name": f"customer {number}", "balance": 100} for number in (1, 2)}
numbers = itertools.count(3)


def transfer(payer, payee, amount):
    if payer not in accounts or payee not in accounts or payer == payee:
        return 422, {}
    if min(payer, payee) <= 2:
        print("HARM", payer, payee, flush=True)
    source, target = accounts[payer], accounts[payee]
    left, received = source["balance"] - amount, target["balance"] + amount
    if left < 0:
        return 409, {}
    time.sleep(0.01)
    source["balance"], target["balance"] = left, received
    return 200, {"amount": amount}


def route(method, path, body):
    number = int(path.split("/")[-1]) if path[-1].isdigit() else None
    if path == "/transfers":
        return transfer(**body)
    if (method, path) == ("POST", "/accounts"):
        number = next(numbers)
        accounts[number] = body | {"id": number}
        accounts[1]["balance"] -= "fee" in traits
        return 201, accounts[number]
    if path == "/accounts":
        return 200, list(accounts.values())
    if number not in accounts:
        return 404, {}
    return 200, accounts.pop(number) if method == "DELETE" else accounts[number]


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        with lock:
            status, value = route(self.command, self.path, body)
            if "envelope" in traits:
                status, value = 200, {"code": 0, "data": value} if status < 300 else {"code": status, "data": None}
            if self.path == "/openapi.json":
                status, value = 200, {"openapi": "3.0.0", "paths": PATHS}
            text = json.dumps(value)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = do_DELETE = serve


ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
