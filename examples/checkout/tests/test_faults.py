"""One test for each mistake of app.py. From the example's folder:

pytest --assize compose.yaml
MISTAKE=charges-twice pytest --assize compose.yaml
"""

import json
import uuid
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import pytest

TIMEOUT_SECONDS = 10
# The services are on this machine, whatever `http_proxy` says.
http = build_opener(ProxyHandler({}))


def test_a_frozen_cache_does_not_block_customers(assize, customer):
    with assize.fault("pause", target="cache"):
        assert charges(customer) == []


def test_an_unreachable_cache_hides_no_charge(assize, customer):
    assert charges(customer) == []
    # On an open connection, TCP would deliver the invalidation after the heal.
    assize.fault("reset", source="app", target="cache").heal()
    # Optional, because a charge need not call the cache at all.
    with assize.fault("partition", source="app", target="cache", optional=True):
        assert place_order(customer, 1)
    assert charges(customer) == [1]


def test_broken_connections_are_replaced(assize, customer):
    assize.fault("reset", source="app", target="db").heal()
    assert any(place_order(customer, order) for order in range(5))


def test_a_lost_reply_charges_once(assize, customer):
    with assize.fault("lost-reply", source="app", target="db"):
        place_order(customer, 1)
    assert charges(customer) == [1]


def test_no_order_is_confirmed_without_the_database(assize, customer):
    with assize.fault("kill", target="db"):
        assert not place_order(customer, 1)


@pytest.fixture
def customer(assize):
    """The URL of a new customer. The health check creates the table, and opens the connections."""
    http.open(f"{assize.url('app')}/health", timeout=TIMEOUT_SECONDS).close()
    return f"{assize.url('app')}/customers/{uuid.uuid4()}"


def place_order(customer, order):
    """Whether the order was confirmed."""
    try:
        with http.open(f"{customer}/charges", str(order).encode(), TIMEOUT_SECONDS):
            return True
    except HTTPError:
        return False


def charges(customer):
    with http.open(f"{customer}/charges", timeout=TIMEOUT_SECONDS) as response:
        return json.load(response)
