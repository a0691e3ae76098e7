"""A correct API with writes that must never be sent, and payments that are declined by chance."""

import json
import random
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


def write(summary, **fields):
    schema = {"type": "object", "required": list(fields), "properties": {k: {"type": v} for k, v in fields.items()}}
    return {"summary": summary, "requestBody": {"content": {"application/json": {"schema": schema}}}}


TENANT = [{"name": "X-Tenant", "in": "header", "required": True, "schema": {"type": "string"}, "example": "acme"}]
PATHS = {
    "/orders": {"post": write("Create", title="string"), "delete": {}, "parameters": TENANT},
    "/orders/{order_id}": {"get": {}, "delete": {}},
    "/orders/{order_id}/pay": {"post": {}},
    "/orders/{order_id}/remind": {"post": write("Remind", phone="string")},
    "/orders/{order_id}/merge": {"post": write("Merge", into="integer")},
    "/orders/{order_id}/webhooks": {"post": write("Add", name="string")},
    "/archive/orders/{order_id}": {"delete": {}},
    "/rules": {"put": write("Create or replace all rules", name="string")},
    "/rules/{id}": {"get": {}},
    "/me": {"post": write("Create a profile", username="string"), "get": {}, "delete": {}},
}
orders = {}


class Handler(BaseHTTPRequestHandler):
    def route(self, body):
        path = self.path.removesuffix("/pay")
        if path == "/openapi.json":
            return 200, {"openapi": "3.0.0", "paths": PATHS}
        if (self.command, path, self.headers["X-Tenant"]) == ("POST", "/orders", "acme"):
            orders[f"/orders/{len(orders)}"] = order = body | {"id": len(orders), "status": "new"}
            return 201, order
        if self.command != "GET" and path not in orders:
            print("HARM", self.command, path, flush=True)
        if not orders.get(path):
            return 404, {}
        if self.command == "DELETE":
            orders[path] = None
        elif self.command == "POST":
            orders[path]["status"] = "declined" if random.random() < 0.15 else "paid"
        return 200, orders[path]

    def serve(self):
        status, value = self.route(json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}"))
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())

    do_GET = do_POST = do_PUT = do_DELETE = serve


HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
