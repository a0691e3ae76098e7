"""A small shop. The variable VARIANT plants one bottleneck."""
import contextlib
import http.client
import os
import queue
from collections.abc import Iterator
from typing import Any

import flask
import psycopg2

VARIANT = os.environ["VARIANT"]
app = flask.Flask(__name__)


def connect() -> Any:
    return psycopg2.connect(f"postgresql://shop:shop@{os.environ['DB']}/postgres?sslmode=disable&gssencmode=disable")


pool: queue.LifoQueue[Any] = queue.LifoQueue()
for _ in range(2 if VARIANT == "small-pool" else 16):
    pool.put(None)


@contextlib.contextmanager
def transaction() -> Iterator[Any]:
    connection = pool.get()
    try:
        connection = connection or connect()
        with connection, connection.cursor() as cursor:
            yield cursor
    finally:
        pool.put(connection)


def charge() -> None:
    with contextlib.closing(http.client.HTTPConnection(os.environ["PROVIDER"])) as provider:
        provider.request("POST", "/charges")
        provider.getresponse().read()


@app.get("/health")
def health() -> str:
    with transaction() as db:
        db.execute("SELECT 1")
    return "ok"


@app.get("/products")
def products() -> dict[str, Any]:
    with transaction() as db:
        if VARIANT == "n-plus-one":
            db.execute("SELECT id, vendor FROM products ORDER BY id")
            rows = []
            for product, vendor in db.fetchall():
                db.execute("SELECT name FROM vendors WHERE id = %s", [vendor])
                rows.append((product, db.fetchone()[0]))
        else:
            db.execute("SELECT p.id, v.name FROM products p JOIN vendors v ON v.id = p.vendor ORDER BY p.id LIMIT 20")
            rows = db.fetchall()
    return {"products": rows[:20]}


@app.get("/customers/<int:customer>/orders")
def orders(customer: int) -> dict[str, Any]:
    # Only `email` has an index.
    column = "lower(email)" if VARIANT == "missing-index" else "email"
    with transaction() as db:
        db.execute(f"SELECT id FROM orders WHERE {column} = %s", [f"customer{customer}@shop.test"])
        return {"orders": db.fetchall()}


@app.post("/orders")
def buy() -> tuple[dict[str, Any], int]:
    with transaction() as db:
        db.execute("INSERT INTO orders (email) VALUES ('guest@shop.test')")
        if VARIANT == "hot-row":
            db.execute("UPDATE products SET stock = stock - 1 WHERE id = 1")
            charge()
        else:
            charge()
            db.execute("UPDATE products SET stock = stock - 1 WHERE id = 1")
    return {}, 201
