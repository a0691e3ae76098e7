"""Adds a member of staff, three books and a single-use voucher to a migrated database."""

from datetime import UTC, datetime
from typing import Any

import django
from django.apps import apps
from django.contrib.auth import get_user_model
from django.db import transaction
from oscar.core.loading import get_class


def main() -> None:
    django.setup()
    with transaction.atomic():
        get_user_model().objects.create_superuser("staff", "staff@example.com", "staff-password-1")
        make(
            "address.Country",
            iso_3166_1_a2="GB",
            iso_3166_1_a3="GBR",
            iso_3166_1_numeric="826",
            name="United Kingdom",
            printable_name="United Kingdom",
            is_shipping_country=True,
        )
        add_books()
        add_voucher()
        make("order.PaymentEventType", name="Paid")
        make("order.ShippingEventType", name="Shipped")


def add_books() -> None:
    create_category = get_class("catalogue.categories", "create_from_breadcrumbs")
    category = create_category("Books")
    kind = make("catalogue.ProductClass", name="Book")
    partner = make("partner.Partner", name="Warehouse")
    for n, (title, stock) in enumerate([("Common Book", 50), ("Rare Book", 1), ("Sold Out Book", 0)], 1):
        product = make("catalogue.Product", title=title, product_class=kind, upc=f"book-{n}")
        make("catalogue.ProductCategory", product=product, category=category)
        make(
            "partner.StockRecord",
            product=product,
            partner=partner,
            partner_sku=f"sku-{n}",
            price=10 * n,
            num_in_stock=stock,
        )


def add_voucher() -> None:
    everything = make("offer.Range", name="Everything", includes_all_products=True)
    offer = make(
        "offer.ConditionalOffer",
        name="Ten percent off",
        offer_type="Voucher",
        condition=make("offer.Condition", range=everything, type="Count", value=1),
        benefit=make("offer.Benefit", range=everything, type="Percentage", value=10),
    )
    make(
        "voucher.Voucher",
        name="Welcome",
        code="WELCOME",
        usage="Single use",
        start_datetime=datetime(1970, 1, 1, tzinfo=UTC),
        end_datetime=datetime(2100, 1, 1, tzinfo=UTC),
    ).offers.add(offer)


def make(model: str, **fields: object) -> Any:
    return apps.get_model(model).objects.create(**fields)


if __name__ == "__main__":
    main()
