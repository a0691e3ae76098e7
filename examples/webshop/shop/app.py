"""A careful shop on Flask.

Each form is one transaction, and sending it again does no harm. A transaction locks its customer
first, and then products in the order of their ids, so there are no deadlocks.
"""

import json
import os
import secrets
from contextlib import suppress
from uuid import UUID, uuid4

import psycopg2
import redis
from database import Row, Sql, create_tables, transaction
from flask import Flask, abort, flash, redirect, render_template, request, session
from werkzeug import Response
from werkzeug.security import check_password_hash, generate_password_hash

MISTAKE = os.environ.get("MISTAKE")
# Fast, as in the test settings of most applications. Too weak for real passwords.
PASSWORD_HASH = "pbkdf2:sha256:1000"
BASKET = "SELECT * FROM basket_lines JOIN products ON id = product WHERE customer = %s ORDER BY id"
ORDER_LINES = "SELECT * FROM order_lines JOIN products ON id = product WHERE order_id = %s ORDER BY id"

app = Flask(__name__)
app.config.update(SECRET_KEY=os.environ["SECRET_KEY"], MAX_CONTENT_LENGTH=8 << 20)
cache = redis.Redis(os.environ["CACHE_HOST"], socket_timeout=0.5, socket_connect_timeout=0.5)
create_tables()


@app.before_request
def check_csrf_token() -> None:
    token = session.setdefault("csrf_token", secrets.token_hex(16))
    if request.method == "POST" and not secrets.compare_digest(request.form["csrf_token"].encode(), token.encode()):
        abort(403)


@app.errorhandler(psycopg2.Error)
def unavailable(error: Exception) -> tuple[str, int]:
    app.logger.warning("no answer from the database: %s", error)
    return "We cannot tell whether that has worked. Please try again.", 503


def go_to(path: str, message: str) -> Response:
    flash(message)
    return redirect(path, 303)


def one(rows: list[Row]) -> Row:
    return rows[0] if rows else abort(404)


def lock_customer(sql: Sql) -> Row:
    found = sql("SELECT * FROM customers WHERE id = %s FOR NO KEY UPDATE", session.get("customer"))
    return found[0] if found else abort(go_to("/login", "Please log in."))


# Accounts


@app.get("/signup")
@app.get("/login")
def account_form() -> str:
    return render_template("account.html", title="Sign up" if request.path == "/signup" else "Log in")


@app.post("/signup")
def sign_up() -> Response:
    password_hash = generate_password_hash(request.form["password"], PASSWORD_HASH)
    with transaction() as sql:
        insert = "INSERT INTO customers (email, password_hash) VALUES (%s, %s) ON CONFLICT DO NOTHING RETURNING id"
        created = sql(insert, request.form["email"], password_hash)
    if not created:
        return go_to("/login", "You already have an account.")
    return start_session(created[0])


@app.post("/login")
def log_in() -> Response:
    with transaction() as sql:
        found = sql("SELECT * FROM customers WHERE email = %s", request.form["email"])
    if not found or not check_password_hash(found[0]["password_hash"], request.form["password"]):
        return go_to("/login", "Wrong email or password.")
    return start_session(found[0])


def start_session(customer: Row) -> Response:
    session.clear()
    session["customer"] = customer["id"]
    return go_to("/", "Welcome!")


@app.post("/logout")
def log_out() -> Response:
    session.clear()
    return go_to("/", "Goodbye!")


# Products and reviews


@app.get("/")
def list_products() -> str:
    with transaction() as sql:
        products = sql("SELECT * FROM products ORDER BY id")
    return render_template("products.html", title="Products", products=products)


@app.get("/products/<int:product_id>")
def show_product(product_id: int) -> str:
    with transaction() as sql:
        product = one(sql("SELECT * FROM products WHERE id = %s", product_id))
    return render_template("product.html", title=product["name"], product=product, reviews=cached_reviews(product))


def cached_reviews(product: Row) -> list[Row]:
    # A new review changes the key, so there is no invalidation that could be lost or late.
    key = f"reviews:{product['id']}:{product['review_count']}"
    with suppress(redis.RedisError):
        if cached := cache.get(key):
            return list(json.loads(cached))
    with transaction() as sql:
        select = "SELECT id, text, photo <> '' AS has_photo FROM reviews WHERE product = %s ORDER BY id LIMIT %s"
        reviews = sql(select, product["id"], product["review_count"])
    with suppress(redis.RedisError):
        cache.set(key, json.dumps(reviews), ex=3600)
    return reviews


@app.post("/products/<int:product_id>/reviews")
def add_review(product_id: int) -> Response:
    photo = request.files["photo"].read()
    with transaction() as sql:
        customer = lock_customer(sql)
        if sql("SELECT 1 FROM reviews WHERE product = %s AND customer = %s", product_id, customer["id"]):
            return go_to(f"/products/{product_id}", "You have already reviewed this.")
        one(sql("UPDATE products SET review_count = review_count + 1 WHERE id = %s RETURNING id", product_id))
        insert = "INSERT INTO reviews (product, customer, text, photo) VALUES (%s, %s, %s, %s)"
        sql(insert, product_id, customer["id"], request.form["text"], photo)
    return go_to(f"/products/{product_id}", "Thank you for your review.")


@app.get("/reviews/<int:review_id>/photo")
def show_photo(review_id: int) -> Response:
    with transaction() as sql:
        review = one(sql("SELECT photo FROM reviews WHERE id = %s", review_id))
    # Browsers tell the formats of images apart themselves.
    return Response(bytes(review["photo"]), mimetype="image/jpeg")


# The basket


@app.get("/basket")
def show_basket() -> str:
    with transaction() as sql:
        customer = lock_customer(sql)
        lines = sql(BASKET, customer["id"])
        total = total_price(sql, lines, customer["basket_voucher"])
    return render_template("basket.html", title="Basket", lines=lines, total=total)


def total_price(sql: Sql, lines: list[Row], code: str | None) -> int:
    percent = one(sql("SELECT percent FROM vouchers WHERE code = %s", code))["percent"] if code else 0
    full_price = sum(line["price"] * line["quantity"] for line in lines)
    return int(full_price * (100 - percent) // 100)


@app.post("/basket/<int:product_id>")
def set_quantity(product_id: int) -> Response:
    quantity = request.form.get("quantity", -1, type=int)
    if not 0 <= quantity <= 99:
        abort(400)
    with transaction() as sql:
        customer = lock_customer(sql)
        one(sql("SELECT 1 FROM products WHERE id = %s", product_id))
        sql("DELETE FROM basket_lines WHERE customer = %s AND product = %s", customer["id"], product_id)
        if quantity:
            sql("INSERT INTO basket_lines VALUES (%s, %s, %s)", customer["id"], product_id, quantity)
    return go_to("/basket", "Your basket is updated.")


@app.post("/voucher")
def apply_voucher() -> Response:
    code = request.form["code"]
    with transaction() as sql:
        customer = lock_customer(sql)
        found = sql("SELECT percent FROM vouchers WHERE code = %s", code)
        if not found or sql("SELECT 1 FROM orders WHERE customer = %s AND voucher = %s", customer["id"], code):
            return go_to("/basket", "This voucher is unknown, or you have used it.")
        sql("UPDATE customers SET basket_voucher = %s WHERE id = %s", code, customer["id"])
    return go_to("/basket", f"You get {found[0]['percent']} % off.")


# Orders


@app.post("/checkout")
def check_out() -> Response:
    # Without this lock, two customers can both see the last item in stock.
    lock = "" if MISTAKE else " FOR NO KEY UPDATE OF products"
    with transaction() as sql:
        customer = lock_customer(sql)
        lines = sql(BASKET + lock, customer["id"])
        if not lines:
            return go_to("/basket", "Your basket is empty.")
        for line in lines:
            if line["stock"] < line["quantity"]:
                return go_to("/basket", f"Sorry, not enough in stock: {line['name']}.")
        order_id = place_order(sql, customer, lines)
    return go_to(f"/orders/{order_id}", "Thank you for your order.")


def place_order(sql: Sql, customer: Row, lines: list[Row]) -> str:
    order_id = str(uuid4())
    voucher = customer["basket_voucher"]
    insert = "INSERT INTO orders (id, customer, address, voucher, total) VALUES (%s, %s, %s, %s, %s)"
    sql(insert, order_id, customer["id"], request.form["address"], voucher, total_price(sql, lines, voucher))
    for line in lines:
        sql("INSERT INTO order_lines VALUES (%s, %s, %s)", order_id, line["product"], line["quantity"])
        sql("UPDATE products SET stock = stock - %s WHERE id = %s", line["quantity"], line["product"])
    sql("DELETE FROM basket_lines WHERE customer = %s", customer["id"])
    sql("UPDATE customers SET basket_voucher = NULL WHERE id = %s", customer["id"])
    # The worker's task is committed with the order, so no crash can separate them.
    sql("INSERT INTO outbox VALUES (%s, now() + interval '2 seconds')", order_id)
    return order_id


@app.get("/orders")
def list_orders() -> str:
    with transaction() as sql:
        orders = sql("SELECT * FROM orders WHERE customer = %s ORDER BY placed_at", lock_customer(sql)["id"])
    return render_template("orders.html", title="Orders", orders=orders)


@app.get("/orders/<uuid:order_id>")
def show_order(order_id: UUID) -> str:
    with transaction() as sql:
        order = own_order(sql, order_id)
        lines = sql(ORDER_LINES, order["id"])
    return render_template("order.html", title="Order", order=order, lines=lines)


@app.post("/orders/<uuid:order_id>/cancel")
def cancel_order(order_id: UUID) -> Response:
    with transaction() as sql:
        order = own_order(sql, order_id)
        if order["status"] != "cancelled":
            sql("UPDATE orders SET status = 'cancelled' WHERE id = %s", order["id"])
            for line in sql(ORDER_LINES, order["id"]):
                sql("UPDATE products SET stock = stock + %s WHERE id = %s", line["quantity"], line["product"])
    return go_to(f"/orders/{order_id}", "Your order is cancelled.")


def own_order(sql: Sql, order_id: UUID) -> Row:
    customer = lock_customer(sql)
    return one(sql("SELECT * FROM orders WHERE id = %s AND customer = %s", str(order_id), customer["id"]))
