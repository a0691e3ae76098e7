"""A billing service on Flask and PostgreSQL. It has one bug, which the application tutorial finds."""

import os
import uuid
from typing import Any

import psycopg2
from flask import Flask, Response, abort, request, send_file
from psycopg2.extras import RealDictCursor
from psycopg2.pool import ThreadedConnectionPool

Row = dict[str, Any]

app = Flask(__name__)
pool = ThreadedConnectionPool(2, 16, os.environ["DATABASE_URL"], cursor_factory=RealDictCursor)


def sql(statement: str, *values: object) -> list[Row]:
    connection = pool.getconn()
    try:
        connection.autocommit = True
        with connection.cursor() as cursor:
            cursor.execute(statement, values)
            return list(cursor) if cursor.description else []
    finally:
        pool.putconn(connection)


sql("CREATE TABLE IF NOT EXISTS customers (id serial PRIMARY KEY, name text)")
sql("CREATE TABLE IF NOT EXISTS charges (key text PRIMARY KEY, customer int REFERENCES customers, amount int)")


@app.post("/customers")
def create_customer() -> tuple[Row, int]:
    created = sql("INSERT INTO customers (name) VALUES (%s) RETURNING *", request.get_json()["name"])
    return created[0], 201


@app.get("/customers/<int:customer>")
def read_customer(customer: int) -> Row:
    charged = "SELECT coalesce(sum(amount), 0) FROM charges WHERE customer = id"
    found = sql(f"SELECT *, ({charged}) AS charged FROM customers WHERE id = %s", customer)
    if not found:
        abort(404)
    return found[0]


@app.post("/customers/<int:customer>/charge")
def charge(customer: int) -> Row:
    amount = request.get_json()["amount"]
    for attempt in (1, 2, 3):
        key = uuid.uuid4().hex
        try:
            sql("INSERT INTO charges VALUES (%s, %s, %s) ON CONFLICT DO NOTHING", key, customer, amount)
            return {"amount": amount}
        except psycopg2.OperationalError as error:
            app.logger.warning("attempt %d failed: %s", attempt, error)
    abort(503)


@app.get("/openapi.json")
def openapi() -> Response:
    return send_file("openapi.json")


@app.errorhandler(psycopg2.Error)
def unavailable(error: Exception) -> tuple[Row, int]:
    return {"error": str(error)}, 503
