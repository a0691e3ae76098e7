"""A web service on Flask that accepts orders, and leaves their invoices to the worker.

    POST /orders      accepts the order whose number is the body
    GET  /invoices    lists the order of each invoice

An order is pending until it has its invoice. Its task is sent again if that takes too long.
"""

import json
import threading
import time

from celery.exceptions import OperationalError
from flask import Flask, Response, request
from redis import RedisError
from worker import MISTAKE, invoice_task, store

RESEND_SECONDS = 10
# Behind a longer queue, overdue tasks are probably just waiting, and copies would add to the backlog.
MAX_QUEUE_LENGTH = 100

app = Flask(__name__)


@app.post("/orders")
def accept_order() -> tuple[str, int]:
    order = int(request.get_data())
    store.zadd("pending", {order: time.time()})
    invoice_task.delay(order)
    return "accepted", 202


@app.get("/invoices")
def invoices() -> Response:
    orders = [int(order) for order in store.lrange("invoices", 0, -1)]
    return Response(json.dumps(orders), mimetype="application/json")


@app.errorhandler(RedisError)
@app.errorhandler(OperationalError)
def unavailable(error: Exception) -> tuple[str, int]:
    return f"try again: {error}", 503


def resend_overdue_tasks() -> None:
    while True:
        time.sleep(1)
        try:
            if store.llen("celery") > MAX_QUEUE_LENGTH:
                continue
            for order in store.zrangebyscore("pending", 0, time.time() - RESEND_SECONDS):
                invoice_task.delay(int(order))
                store.zadd("pending", {order: time.time()}, xx=True)
        except Exception as error:  # Any error that ended this thread would lose tasks.
            app.logger.warning("could not resend: %s", error)


if MISTAKE != "trusts-the-queue":
    threading.Thread(target=resend_overdue_tasks, daemon=True).start()
