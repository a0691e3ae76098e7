"""List-append transactions on MariaDB, one for each line of standard input: `mariadb.py IP PORT`."""

import importlib
import json
import sys
import time
from typing import Any

pymysql = importlib.import_module("pymysql")

APPEND = "insert into test.lists values (%s, %s) on duplicate key update list = concat(list, ',', values(list))"
SERIALIZABLE = "set session transaction isolation level serializable"


def execute(cursor: Any, function: str, key: int, value: int | None) -> list[object]:
    if function == "append":
        cursor.execute(APPEND, (key, value))
        return [function, key, value]
    cursor.execute("select list from test.lists where id = %s", (key,))
    row = cursor.fetchone()
    return [function, key, json.loads(f"[{row[0]}]") if row else []]


def main() -> None:
    settings = {"host": sys.argv[1], "port": int(sys.argv[2]), "connect_timeout": 0.3, "read_timeout": 0.3}
    connection = None
    for line in sys.stdin:
        outcome_of_error = "fail"
        try:
            connection = connection or pymysql.connect(user="root", init_command=SERIALIZABLE, **settings)
            steps = [execute(connection.cursor(), *step) for step in json.loads(line)["value"]]
            outcome_of_error = "info"
            connection.commit()
            answer = {"outcome": "ok", "value": steps}
        except pymysql.Error as error:
            connection = None
            answer = {"outcome": outcome_of_error, "error": type(error).__name__}
            time.sleep(0.05)
        print(json.dumps(answer), flush=True)


main()
