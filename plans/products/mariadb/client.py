"""Transactions on MariaDB or Galera. Each list or register is one row."""

from typing import Any

import pymysql
from assize_client import Client, Fail, Operation, Settings, serve

LEVELS = ("serializable", "repeatable read", "read committed", "read uncommitted")

# The errors that mean a rollback even if COMMIT returns them ("MariaDB Error Codes").
ROLLED_BACK = {
    1020: "conflict",  # ER_CHECKREAD: the row has changed since the snapshot
    1047: "unavailable",  # ER_UNKNOWN_COM_ERROR: a Galera node outside the primary component
    1213: "conflict",  # ER_LOCK_DEADLOCK: a deadlock, or Galera's certification has failed
}


class MariaDB(Client):
    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        level = settings.options["isolation"].lower().replace("-", " ")
        if level not in LEVELS:
            raise NotImplementedError(f"`isolation` is `{level}`, and must be one of: {', '.join(LEVELS)}")
        self.table = f"assize.`{settings.prefix}rows`"
        self.is_committing = False
        self.db = pymysql.connect(
            host=settings.host,
            port=settings.port,
            user=settings.options.get("user", "root"),
            password=settings.options.get("password", ""),
            init_command=f"set session transaction isolation level {level}",
        )
        self.cursor = self.db.cursor()

    def setup(self) -> None:
        self.cursor.execute("create database if not exists assize")
        self.cursor.execute(f"create table if not exists {self.table} (k bigint primary key, v text) engine = InnoDB")

    def invoke(self, operation: Operation) -> Any:
        self.is_committing = False
        if operation.f != "txn":
            raise NotImplementedError("the workload must be `list-append` or `rw-register`")
        try:
            self.db.begin()
            steps = [[f, key, self.step(f, key, value)] for f, key, value in operation.value]
            self.is_committing = True
            self.db.commit()
        except pymysql.MySQLError as error:
            if error.args[0] not in ROLLED_BACK:
                raise
            self.is_committing = False
            self.db.rollback()
            raise Fail(ROLLED_BACK[error.args[0]]) from error
        return steps

    def step(self, f: str, key: int, value: int | None) -> int | str | list[str] | None:
        """A list is stored as `,1,2`, and a register as `1`."""
        if f == "r":
            self.cursor.execute(f"select v from {self.table} where k = %s", (key,))
            row = self.cursor.fetchone()
            if row is None:
                return None
            first, *elements = row[0].split(",")
            return list(elements) or str(first)
        text, update = (f",{value}", "concat(v, values(v))") if f == "append" else (str(value), "values(v)")
        upsert = f"insert into {self.table} values (%s, %s) on duplicate key update v = {update}"
        self.cursor.execute(upsert, (key, text))
        return value

    def is_definite(self, error: Exception) -> bool:
        """The server rolls back a transaction whose connection is closed before COMMIT."""
        return not self.is_committing

    def close(self) -> None:
        self.db.close()


serve(MariaDB)
