"""A small forum on SQLite. Usage: forum.py IP PORT FOLDER

It is correct unless the variable MISTAKE names one of these:

  lost-update   an update reads the post, and later writes all of it back, without the lock
  like-twice    a like is checked and counted without the lock
  stale-cache   a read fills the cache without the lock
  stale-list    an update leaves the cached list as it is
  late-commit   the background job commits, long after the response
"""

import hashlib
import json
import os
import re
import secrets
import sqlite3
import sys
import threading
import time
from collections import Counter
from contextlib import AbstractContextManager, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

MISTAKE = os.environ.get("MISTAKE", "")
TOKEN_SECONDS = 20
JOB_SECONDS = 2
Row = dict[str, Any]
Response = tuple[int, Any]

database = sqlite3.connect(Path(sys.argv[3], "forum.db"), check_same_thread=False)
database.row_factory = sqlite3.Row
database.executescript("""
    PRAGMA journal_mode = WAL;
    PRAGMA foreign_keys = ON;
    CREATE TABLE IF NOT EXISTS users (name PRIMARY KEY, password);
    CREATE TABLE IF NOT EXISTS posts (
        id INTEGER PRIMARY KEY, title, hidden, created, version DEFAULT 1, likes DEFAULT 0, comments DEFAULT 0);
    CREATE TABLE IF NOT EXISTS likes (post_id REFERENCES posts ON DELETE CASCADE, name);
    CREATE TABLE IF NOT EXISTS comments (id INTEGER PRIMARY KEY, post_id REFERENCES posts ON DELETE CASCADE, text);
""")
lock = threading.RLock()
cache: dict[int | str, list[Row]] = {}
views: Counter[int] = Counter()
sessions: dict[str, tuple[str, float]] = {}


def sql(statement: str, *values: object) -> list[Row]:
    with lock:
        rows = [dict(row) for row in database.execute(statement, values)]
    time.sleep(0.001)  # as if the database were on another host
    return rows


def commit(*outdated: int | str) -> None:
    with lock:
        if MISTAKE != "late-commit":
            database.commit()
        for key in outdated:
            cache.pop(key, None)


def locked(unless: str) -> AbstractContextManager[object]:
    return nullcontext() if MISTAKE == unless else lock


def count_comments() -> None:
    """The background job."""
    count = "(SELECT count(*) FROM comments WHERE post_id = posts.id)"
    while True:
        time.sleep(JOB_SECONDS)
        with lock:
            for post in sql(f"UPDATE posts SET comments = {count} WHERE comments != {count} RETURNING id"):
                commit(post["id"], "list")
            database.commit()


def read_post(number: int) -> Response:
    with locked(unless="stale-cache"):
        found = cache.get(number)
        if found is None:
            found = sql("SELECT * FROM posts WHERE id = ?", number)
            time.sleep(0.004)  # rendering it
            cache[number] = found
        views[number] += 1
    return (200, found[0] | {"views": views[number]}) if found else (404, {})


def update_post(number: int, body: Row, if_match: str | None) -> Response:
    with locked(unless="lost-update"):
        found = sql("SELECT * FROM posts WHERE id = ?", number)
        if not found:
            return 404, {}
        if if_match not in (None, f'"{found[0]["version"]}"'):
            return 412, {}
        post = found[0] | body
        update = "UPDATE posts SET title = ?, hidden = ?, version = version + 1 WHERE id = ?"
        sql(update, post["title"], post["hidden"], number)
        commit(number, "" if MISTAKE == "stale-list" else "list")
    return 200, {}


def set_like(number: int, user: str, wanted: bool) -> Response:
    with locked(unless="like-twice"):
        if bool(sql("SELECT * FROM likes WHERE post_id = ? AND name = ?", number, user)) != wanted:
            change = "INSERT INTO likes VALUES (?, ?)" if wanted else "DELETE FROM likes WHERE (post_id, name) = (?, ?)"
            with lock:
                sql(change, number, user)
                sql("UPDATE posts SET likes = likes + ? WHERE id = ?", 1 if wanted else -1, number)
                commit(number, "list")
    return 204, None


def log_in(route: str, body: Row) -> Response:
    name = body["username"]
    password = hashlib.sha256(body["password"].encode()).hexdigest()
    if route == "POST /signup":
        sql("INSERT INTO users VALUES (?, ?)", name, password)
        commit()
        return 201, {}
    if not sql("SELECT * FROM users WHERE name = ? AND password = ?", name, password):
        return 401, {}
    token = secrets.token_hex(16)
    sessions[f"Bearer {token}"] = (name, time.monotonic() + TOKEN_SECONDS)
    return 200, {"token": token}


def serve_with_lock(route: str, number: int, body: Row) -> Response:
    if route == "GET /posts":
        if "list" not in cache:
            cache["list"] = sql("SELECT * FROM posts ORDER BY id DESC LIMIT 10")
        return 200, {"items": cache["list"]}
    if route == "GET /posts/N/comments":
        return 200, sql("SELECT * FROM comments WHERE post_id = ? LIMIT 10", number)
    if route == "POST /posts/N/notify":
        print("mail to all readers", flush=True)
        return 204, None
    statements: dict[str, tuple[str, list[object]]] = {
        "POST /posts": (
            "INSERT INTO posts (title, hidden, created) VALUES (?, ?, datetime()) RETURNING *",
            [body.get("title"), body.get("hidden", False)],
        ),
        "DELETE /posts": ("DELETE FROM posts RETURNING id", []),
        "DELETE /posts/N": ("DELETE FROM posts WHERE id = ? RETURNING id", [number]),
        "POST /posts/N/comments": ("INSERT INTO comments VALUES (NULL, ?, ?) RETURNING *", [number, body.get("text")]),
        "GET /comments/N": ("SELECT * FROM comments WHERE id = ?", [number]),
        "DELETE /comments/N": ("DELETE FROM comments WHERE id = ? RETURNING id", [number]),
    }
    statement, values = statements.get(route, ("", []))
    rows = sql(statement, *values)
    commit("list", *(row["id"] for row in rows))
    if not rows:
        return 404, {}
    return (204, None) if route.startswith("DELETE") else (201 if route.startswith("POST") else 200, rows[0])


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def route(self, body: Row) -> Response:
        route = self.command + " " + re.sub(r"\d+", "N", self.path)
        number = int(re.sub(r"\D", "", self.path) or 0)
        if route == "GET /openapi.yaml":
            return 200, Path(__file__).with_name("openapi.yaml").read_bytes()
        if route in ("POST /signup", "POST /login"):
            with lock:
                return log_in(route, body)
        user, expires = sessions.get(self.headers.get("Authorization", ""), ("", 0.0))
        if expires <= time.monotonic():
            return 401, {}
        if route == "GET /posts/N":
            return read_post(number)
        if route == "PATCH /posts/N":
            return update_post(number, body, self.headers["If-Match"])
        if route in ("PUT /posts/N/like", "DELETE /posts/N/like"):
            return set_like(number, user, wanted=self.command == "PUT")
        with lock:
            return serve_with_lock(route, number, body)

    def serve(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            status, value = self.route(body)
        except sqlite3.IntegrityError as error:
            status, value = 409, {"error": str(error)}
        content = value if isinstance(value, bytes) else b"" if value is None else json.dumps(value).encode()
        self.send_response_only(status)
        if isinstance(value, dict) and "version" in value:
            self.send_header("ETag", f'"{value["version"]}"')
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve


threading.Thread(target=count_comments, daemon=True).start()
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
