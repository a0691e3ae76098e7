"""An HTTP store that has a defect once it has been restarted.

endings.py IP PORT FOLDER DEFECT
"""

import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

ip, port, folder, defect = sys.argv[1:]
os.chdir(folder)
if not os.path.exists("journal"):
    defect = "none"
started = time.time()
journal = os.open("journal", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
with open("journal") as lines:
    stored = [] if defect == "forgetful" else [json.loads(line) for line in lines]
hidden = len(stored)
lock = threading.Lock()
time.sleep({"slow": 3, "never-ready": 1000}.get(defect, 0))


def values(path):
    is_lagging = defect == "late" and time.time() < started + 4
    return [value for key, value in stored[hidden if is_lagging else 0 :] if key == path]


def append(path, value):
    os.write(journal, json.dumps([path, value]).encode() + b"\n")
    stored.append([path, value])
    return 200, 0


def answer(method, path, body):
    kind = path.split("/")[1]
    if kind == "health":
        return 200, 0
    if defect in ("dead", f"dead-{kind}") or (defect == "bad-key" and path.endswith("0")):
        return 500, "broken"
    if defect == f"gone-{kind}":
        return 404, "no such page"
    if kind == "job":
        return 200, {"state": "open" if defect == "no-worker" else "done"}
    if kind == "ids":
        append(path, 0)
        return 200, len(values(path))
    if kind == "login":
        return 200, {"ticket": int(started)}
    if kind == "account":
        return 200 if path.endswith(str(int(started))) else 401, 0
    if kind == "buy" and len(values(path)) == 5:
        return 409, "sold out"
    if kind == "signup" and values(path):
        return 400, "exists"
    if kind == "cas":
        path = path.replace("cas", "register")
        expected, body = body.split(",")
        if expected.strip("nul") != "".join(map(str, values(path)[-1:])):
            return 412, 0
    if kind in ("dequeue", "drain"):
        key = path.split("/")[2]
        left = [value for value in values(f"/queue/{key}") if [key, value] not in stored]
        for value in left if kind == "drain" else left[:1]:
            append(key, value)
        return (200, left) if kind == "drain" else (200, left[0]) if left else (404, 0)
    if method == "POST":
        return append(path, int(body or 0))
    if kind == "register":
        return (200, values(path)[-1]) if values(path) else (404, 0)
    return 200, values(path)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if defect == "hung" and self.path != "/health":
            time.sleep(1000)
        with lock:
            status, value = answer(self.command, self.path, body)
        text = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_GET


ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer((ip, int(port)), Handler).serve_forever()
