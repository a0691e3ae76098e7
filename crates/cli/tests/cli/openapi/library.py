"""A server for crates/import/testdata/openapi/library.yaml: library.py IP PORT BUG"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

BUG = sys.argv[3]
ORDER_DELAY = 5
# Each book, with the time from which it can be read. Its index is its id.
BOOKS: list[tuple[float, object]] = []


class Handler(BaseHTTPRequestHandler):
    posts = 0

    def do_POST(self) -> None:
        book = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        Handler.posts += 1
        if Handler.posts == 3:
            return self.respond(500, "busy")
        if Handler.posts == 8 and BUG == "reuses-id":
            BOOKS.pop()
        if Handler.posts == 8 and BUG == "stores-twice":
            BOOKS.append((0, book))
        is_order = self.path.endswith("/orders")
        BOOKS.append((time.time() + ORDER_DELAY if is_order else 0, book))
        return self.respond(202 if is_order else 201, {"id": len(BOOKS) - 1})

    def do_GET(self) -> None:
        if self.path.endswith(("/books", "/gifts")):
            books = [{"title": "An older book"}, *(book for _, book in BOOKS)]
            return self.respond(200, books[:5] if BUG == "pages" else books)
        readable_at, book = BOOKS[int(self.path.split("/")[-1])]
        return self.respond(200 if readable_at <= time.time() else 404, book)

    def respond(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Location", f"{self.path}/{len(BOOKS) - 1}")
        if BUG == "pages":
            self.send_header("Link", '<?page=2>; rel="next"')
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
