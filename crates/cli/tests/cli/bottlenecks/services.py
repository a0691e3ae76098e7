"""A shop and its stock: services.py MISTAKE ADDRESS [STOCK]. Without STOCK it is the stock."""

import contextlib
import http.client
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MISTAKE, ADDRESS, *STOCK = sys.argv[1:]
pool = threading.Semaphore(2 if MISTAKE == "pool" else 100)
few_workers = {"workers": 2} if STOCK else {"cpu": 1}
workers = ThreadPoolExecutor(few_workers.get(MISTAKE, 200))


def call(path):
    with pool, contextlib.closing(http.client.HTTPConnection(STOCK[0])) as stock:
        stock.request("GET", path)
        stock.getresponse().read()


def poll():
    while True:
        with contextlib.suppress(OSError):
            call("/news")
        time.sleep(0.02)


def serve_as_shop(path):
    if path == "/basket":
        call("/items/73519")
        for item in range(7 if MISTAKE == "loop" else 0):
            call(f"/prices/{item}")


def serve_as_stock(path):
    if MISTAKE == "cpu":
        end = time.thread_time() + 0.05
        while time.thread_time() < end:
            sum(range(1000))
    elif path.startswith("/items"):
        time.sleep(0.8 if MISTAKE == "dependency" else 0.1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if MISTAKE == "streams" and STOCK:
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\n")
            serve_as_shop(self.path)
            self.wfile.write(b".")
            return
        (serve_as_shop if STOCK else serve_as_stock)(self.path)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 512

    def process_request(self, request, client):
        workers.submit(self.process_request_thread, request, client)


if MISTAKE == "polls" and STOCK:
    threading.Thread(target=poll, daemon=True).start()
host, port = ADDRESS.split(":")
Server((host, int(port)), Handler).serve_forever()
