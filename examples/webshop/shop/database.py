"""Transactions on PostgreSQL, for the shop and its worker."""

import logging
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from queue import Empty, LifoQueue
from typing import Any

import psycopg2
from psycopg2.extras import RealDictCursor

Row = dict[str, Any]
Sql = Callable[..., list[Row]]

# With these, neither side waits for ever for a peer that is gone.
TIMEOUTS = {
    "connect_timeout": 3,
    "tcp_user_timeout": 5000,
    "keepalives_idle": 2,
    "keepalives_interval": 1,
    "options": "-c idle_in_transaction_session_timeout=10s",
}

idle_connections: LifoQueue[Any] = LifoQueue()


def working_connection() -> Any:
    while True:
        try:
            connection = idle_connections.get_nowait()
            connection.cursor().execute("SELECT 1")
            return connection
        except Empty:
            return psycopg2.connect(os.environ["DATABASE_URL"], cursor_factory=RealDictCursor, **TIMEOUTS)
        except psycopg2.Error:
            connection.close()


@contextmanager
def transaction() -> Iterator[Sql]:
    """Commits at the end of the block, or rolls back on an exception."""
    connection = working_connection()

    def sql(statement: str, *values: object) -> list[Row]:
        with connection.cursor() as cursor:
            cursor.execute(statement, values)
            return list(cursor) if cursor.description else []

    try:
        with connection:
            yield sql
    finally:
        idle_connections.put(connection)


def create_tables() -> None:
    while True:
        try:
            with transaction() as sql:
                sql("SELECT pg_advisory_xact_lock(1)")
                if not sql("SELECT 1 FROM pg_tables WHERE tablename = 'products'"):
                    sql(Path(__file__).with_name("schema.sql").read_text())
            return
        except psycopg2.Error as error:
            logging.warning("waiting for the database: %s", error)
            time.sleep(1)
