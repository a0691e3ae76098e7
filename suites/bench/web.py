"""The web server of the loads, its pages, and k6 as a baseline."""

import json
import os
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from .processes import Cost, Failure, run, serving
from .row import Baseline, Setup, write

HTTP_PORT = 8080
HTTP = f"127.0.0.1:{HTTP_PORT}"
HTTP2 = "127.0.0.1:8081"
TLS = "127.0.0.1:8443"
CONNECTIONS = 16

K6 = Baseline("k6", max_ratio=0.5)

# The location of gRPC answers every call with an empty message.
NGINX_CONFIGURATION = """
daemon off;
master_process off;
user root;
pid nginx.pid;
events {{ }}
http {{
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    keepalive_requests 1000000000;
    sendfile on;
    types {{ text/html html; application/json json; }}
    ssl_certificate certificate.pem;
    ssl_certificate_key key.pem;
    ssl_protocols TLSv1.3;
    server {{
        listen {http};
        listen {http2} http2;
        listen {tls} ssl http2;
        root .;
        location /small {{ return 200 {small}; }}
        location /api {{ default_type application/json; return 200 '{{"session": "s1", "item": 7}}'; }}
        location /bench.Echo {{ add_trailer grpc-status 0; default_type application/grpc; error_page 405 =200 $uri; }}
    }}
}}
"""


def start_nginx(setup: Setup) -> None:
    """Serves 64 bytes at `/small`, a short object at `/api`, and 100 kB at `/page.html` and `/list.json`."""
    token = setup.random.randbytes(8).hex()
    write("page.html", page(setup.random.sample(range(1000, 10_000), 200), token))
    items = [
        {"id": setup.random.randbytes(16).hex(), "title": f"Product {number}", "price": number / 4, "tags": ["a", "b"]}
        for number in range(1000)
    ]
    write("list.json", json.dumps({"items": items, "token": token}))
    Path("bench.Echo").mkdir()
    Path("bench.Echo/Call").write_bytes(bytes(5))
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key.pem"]
    run("openssl", "req", "-x509", *key, "-subj", "/CN=bench", "-out", "certificate.pem")
    file = write("nginx.conf", NGINX_CONFIGURATION.format(http=HTTP, http2=HTTP2, tls=TLS, small="x" * 64))
    setup.servers.enter_context(serving(HTTP_PORT, "nginx", "-p", os.getcwd(), "-e", "stderr", "-c", file))


def page(products: Iterable[int], token: str) -> str:
    """A page of a shop, with 500 bytes for each product, and then a form."""
    description = "Each one is made by hand, and leaves our workshop within a week. " * 6
    cards = "".join(
        f'<div class="card"><a href="/products/{product}"><img src="/media/{product}.jpg" alt="Product"></a>'
        f"<p>{description}</p></div>\n"
        for product in products
    )
    form = f'<form method="post" action="/cart"><input type="hidden" name="csrf" value="{token}"></form>'
    return f"<html><head><title>Shop</title></head><body>{cards}{form}</body></html>"


def k6(script: str, iterations: int) -> Cost:
    """The cost of so many iterations without k6's start. Each must pass a check, and none may fail one."""
    file = write("script.js", "import { check } from 'k6';\n" + script)

    def run_script(count: int) -> Cost:
        options = ["--quiet", "--no-usage-report", "--address=", "--summary-export=summary.json"]
        cost = run("k6", "run", *options, f"--vus={CONNECTIONS}", f"--iterations={count}", file)
        checks = json.loads(Path("summary.json").read_text())["metrics"].get("checks", {})
        if checks.get("passes", 0) < count or checks["fails"]:
            raise Failure(f"k6 has not passed the checks of {count} iterations: {checks}")
        return cost

    start = run_script(CONNECTIONS)
    whole = run_script(CONNECTIONS + iterations)
    return replace(whole, cpu_seconds=whole.cpu_seconds - start.cpu_seconds)
