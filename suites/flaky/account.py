"""The race of account.c."""

import os
import threading

IS_FIXED = "FIXED" in os.environ


class Account:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.balance = 100

    def has_enough(self) -> bool:
        with self.lock:
            return self.balance >= 100

    def withdraw(self) -> None:
        if self.has_enough():
            with self.lock:
                if not IS_FIXED or self.balance >= 100:
                    self.balance -= 100


def test_is_never_overdrawn() -> None:
    account = Account()
    threads = [threading.Thread(target=account.withdraw) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert account.balance == 0
