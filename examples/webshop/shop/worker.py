"""Confirms the orders in the outbox. An entry is removed in the transaction that does its work."""

import logging
import signal
import sys
import time

import psycopg2
from database import create_tables, transaction

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
create_tables()
while True:
    try:
        with transaction() as sql:
            for entry in sql("DELETE FROM outbox WHERE due_at <= now() RETURNING order_id"):
                sql("UPDATE orders SET status = 'confirmed' WHERE id = %s AND status = 'placed'", entry["order_id"])
    except psycopg2.Error as error:
        logging.warning("trying again: %s", error)
    time.sleep(1)
