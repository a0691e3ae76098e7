CREATE TABLE products (
    id int PRIMARY KEY,
    name text NOT NULL,
    price int NOT NULL,
    stock int NOT NULL,
    review_count int NOT NULL DEFAULT 0
);
CREATE TABLE vouchers (code text PRIMARY KEY, percent int NOT NULL);
CREATE TABLE customers (
    id serial PRIMARY KEY,
    email text NOT NULL UNIQUE,
    password_hash text NOT NULL,
    basket_voucher text REFERENCES vouchers
);
CREATE TABLE basket_lines (
    customer int REFERENCES customers,
    product int REFERENCES products,
    quantity int NOT NULL,
    PRIMARY KEY (customer, product)
);
CREATE TABLE orders (
    id uuid PRIMARY KEY,
    customer int NOT NULL REFERENCES customers,
    address text NOT NULL,
    voucher text REFERENCES vouchers,
    total int NOT NULL,
    status text NOT NULL DEFAULT 'placed',
    placed_at timestamptz NOT NULL DEFAULT now()
);
CREATE TABLE order_lines (
    order_id uuid REFERENCES orders,
    product int REFERENCES products,
    quantity int NOT NULL,
    PRIMARY KEY (order_id, product)
);
CREATE TABLE outbox (order_id uuid PRIMARY KEY REFERENCES orders, due_at timestamptz NOT NULL);
CREATE TABLE reviews (
    id serial PRIMARY KEY,
    product int NOT NULL REFERENCES products,
    customer int NOT NULL REFERENCES customers,
    text text NOT NULL,
    photo bytea NOT NULL,
    UNIQUE (product, customer)
);

INSERT INTO products VALUES (1, 'Mug', 10, 50), (2, 'Antique teapot', 80, 1);
INSERT INTO vouchers VALUES ('WELCOME', 10);
