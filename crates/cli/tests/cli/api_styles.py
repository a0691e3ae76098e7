"""One API in many styles, each with updates that take no lock: `api_styles.py IP PORT`."""

import itertools
import json
import re
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

paths, routes = {}, []
TEXTS = {"title": "string", "text": "string"}


class Refused(Exception):
    pass


def route(line, handler, fields=None, required=(), media="application/json"):
    """The handler gets the values of the path, the query and the body."""
    method, target = line.split()
    path, _, query = target.partition("?")
    operation = paths.setdefault(path, {})[method.lower()] = {}
    if query:
        operation["parameters"] = [{"in": "query", "name": query, "schema": {"type": "string"}}]
    if fields is not None:
        properties = {name: {"type": kind} for name, kind in fields.items()}
        schema = {"type": "object", "required": list(required), "properties": properties}
        operation["requestBody"] = {"content": {media: {"schema": schema}}}
    routes.append((method + " " + re.sub(r"{(\w+)}", r"(?P<\1>[^/]+)", path), handler))


class Table:
    def __init__(self):
        self.rows, self.ids = {}, itertools.count(1)

    def create(self, values):
        row = {"title": "", "text": ""} | values | {"id": next(self.ids)}
        return self.rows.setdefault(str(row["id"]), row)

    def read(self, values):
        return self.rows[str(values["id"])]

    def list(self, _):
        return list(self.rows.values())

    def update(self, values):
        row = self.read(values) | {name: values[name] for name in TEXTS if name in values}
        time.sleep(0.01)
        self.read(values).update(row)
        return row

    def delete(self, values):
        return self.rows.pop(str(values["id"]))


def collection(path, create, fields=TEXTS, required=()):
    table = Table()
    route(f"POST {path}", lambda values: create(table, values), fields, required)
    route(f"GET {path}", table.list)
    route(f"GET {path}/{{id}}", table.read)
    route(f"DELETE {path}/{{id}}", table.delete)
    return table


# Only POST, and a creation that returns a bare id.
notes = Table()
route("POST /notes.create", lambda values: {"result": notes.create(values)["id"]}, TEXTS)
route("POST /notes.info", notes.read, {"id": "integer"})
route("POST /notes.update", notes.update, {"id": "integer"} | TEXTS)
route("POST /notes.delete", notes.delete, {"id": "integer"})

# A resource name, and an update mask.
books = collection("/books", lambda table, values: {"name": f"books/{table.create(values)['id']}"})
route("PATCH /books/{id}?update_mask", lambda v: books.update({k: v[k] for k in ("id", v["update_mask"])}), TEXTS)

# No id in the response, and JSON Patch.
pages = collection("/pages", lambda table, values: table.create(values) and {})
route(
    "PATCH /pages/{id}", lambda v: pages.update(v | {v["path"][1:]: v["value"]}), {}, (), "application/json-patch+json"
)


def create_movie(table, values):
    if "genre" not in values:
        raise Refused({"genre": ["This field is required."]})
    if values["genre"] not in ("drama", "comedy"):
        raise Refused({"genre": ["must be one of: drama, comedy"]})
    return table.create(values)


# A field that the file lacks, and a PUT with some of the fields.
movies = collection("/movies", create_movie)
route("PUT /movies/{id}", movies.update, TEXTS)
paths["/movies"]["post"]["summary"] = "Create a movie"

# A reference whose name says nothing. All tables count from 1.
zorks = collection(
    "/zorks", lambda table, v: movies.rows[str(v["blip"])] and table.create(v), TEXTS | {"blip": "integer"}, ["blip"]
)
route("PATCH /zorks/{id}", zorks.update, TEXTS)

# A parent that nothing creates or lists.
jobs = collection("/dags/{dag_id}/jobs", lambda table, values: {"nightly": table}[values["dag_id"]].create(values))
route("PATCH /dags/{dag_id}/jobs/{id}", jobs.update, TEXTS)

routes.append(("GET /openapi.json", lambda _: {"openapi": "3.0.0", "paths": paths}))


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def answer(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        path, _, query = self.path.partition("?")
        values = (body[0] if isinstance(body, list) else body) | dict(parse_qsl(query))
        for pattern, handler in routes:
            if found := re.fullmatch(pattern, f"{self.command} {path}"):
                return handler(values | found.groupdict())
        raise KeyError(path)

    def serve(self):
        try:
            status, value = 200, self.answer()
        except KeyError:
            status, value = 404, {}
        except Refused as refusal:
            status, value = 400, refusal.args[0]
        content = json.dumps(value).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve


ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
