"""Tries combinations on a broken system and on its correct twin, and lists the wrong exit codes."""

import argparse
import itertools
import shlex
import shutil
import sys
import tempfile
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock

from . import combinations, project
from .combinations import Combination
from .commands import BINARY, COMMANDS, Attempt


def right_codes(combination: Combination, is_broken: bool) -> set[int]:
    if not combination.is_default():
        return {1, 2} if is_broken else {0, 2}
    if not is_broken:
        return {0}
    # A trial checks only the plan, so it never finds a system guilty.
    return {2} if combination.command == "try" else {combination.system.exit_code}


def judge(combination: Combination, is_broken: bool) -> str | None:
    """Says what is wrong with the exit code, if anything is. Only then its folder is kept."""
    folder = Path(tempfile.mkdtemp(prefix="assize-twins-"))
    attempt = Attempt(combination, is_broken, folder / "project")
    attempt.folder.mkdir()
    project.write(attempt.folder, combination, is_broken)
    code = COMMANDS[combination.command](attempt)
    expected = right_codes(combination, is_broken)
    if code in expected:
        shutil.rmtree(folder)
        return None
    twin = "the broken system" if is_broken else "the correct twin"
    repeat = f"ASSIZE_BINARY={shlex.quote(str(BINARY))} python3 -m twins {shlex.quote(str(combination))}"
    wanted = " or ".join(map(str, sorted(expected)))
    return f"{twin} got exit code {code} instead of {wanted}; see {folder}/output.txt\n  in suites/: {repeat}"


def judge_all(chosen: Iterable[Combination], jobs: int) -> list[str]:
    remaining = enumerate(chosen, start=1)
    lock = Lock()
    failures: list[str] = []

    def work(_: int) -> None:
        while True:
            with lock:
                number, combination = next(remaining, (0, None))
            if combination is None:
                return
            start = time.monotonic()
            found = [failure for is_broken in (True, False) if (failure := judge(combination, is_broken))]
            result = "WRONG" if found else "right"
            print(f"{number:3} {result} {time.monotonic() - start:3.0f} s  {combination}", flush=True)
            failures.extend(found)

    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(work, range(jobs)))
    return failures


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m twins")
    parser.add_argument("combinations", nargs="*", help="like `system=stall,command=run`; by default all pairs")
    parser.add_argument("--seconds", type=float, help="draw combinations for so long instead")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=3, help="how many combinations are tried at once")
    arguments = parser.parse_args()
    chosen: Iterable[Combination]
    if arguments.seconds:
        end = time.monotonic() + arguments.seconds
        chosen = itertools.takewhile(lambda _: time.monotonic() < end, combinations.draw(arguments.seed))
    else:
        chosen = list(map(combinations.parse, arguments.combinations)) or combinations.cover_all_pairs(arguments.seed)
        print(f"{len(chosen)} combinations", flush=True)
    failures = judge_all(chosen, arguments.jobs)
    print(*failures, f"wrong exit codes: {len(failures)}", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
