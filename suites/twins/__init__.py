"""Tests assize itself: a broken system never gets exit code 0, and its correct twin never gets 1.

Three tables make the tests: `systems`, `commands` and `variations`. `combinations` draws from them, `project` writes
the files of one combination, and `server` is the program of all systems.
"""
