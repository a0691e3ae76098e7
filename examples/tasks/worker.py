"""A Celery worker that writes an invoice for each order. Redis is the broker, and also has the data.

The variable MISTAKE turns on one of two usual mistakes:

- `trusts-the-queue`: each task is sent once, and nothing looks for orders without an invoice.
- `not-idempotent`: the task does not check whether its order has an invoice already.
"""

import os
import pathlib
import socket
import time
from typing import Any

import redis
from celery import Celery, signals

MISTAKE = os.environ.get("MISTAKE", "")
REDIS_URL = os.environ["REDIS_URL"]
RENDER_SECONDS = 0.1
# Without keepalive, a worker waits for ever on a connection that a restarted broker has forgotten.
SOCKET_OPTIONS: dict[str, Any] = {
    "socket_timeout": 2,
    "socket_connect_timeout": 2,
    "socket_keepalive": True,
    "socket_keepalive_options": {socket.TCP_KEEPIDLE: 2, socket.TCP_KEEPINTVL: 1, socket.TCP_KEEPCNT: 3},
}
# One script, so that no crash comes between the check and the invoice.
ADD_IF_PENDING = "if redis.call('ZREM', KEYS[1], ARGV[1]) == 1 then redis.call('RPUSH', KEYS[2], ARGV[1]) end"

store: Any = redis.Redis.from_url(REDIS_URL, **SOCKET_OPTIONS)
app = Celery("invoices", broker=REDIS_URL)
app.conf.update(broker_transport_options=SOCKET_OPTIONS, worker_enable_remote_control=False)


def write_invoice(order: int) -> None:
    time.sleep(RENDER_SECONDS)
    if MISTAKE == "not-idempotent":
        store.rpush("invoices", order)
        store.zrem("pending", order)
    else:
        store.eval(ADD_IF_PENDING, 2, "pending", "invoices", order)


def mark_ready(**_: object) -> None:
    """For the healthcheck."""
    pathlib.Path("/ready").touch()


invoice_task = app.task(write_invoice)
signals.worker_ready.connect(mark_ready)
