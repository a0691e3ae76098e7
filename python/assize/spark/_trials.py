"""Runs the plans of `assize explore` on the executors. The search itself stays in the binary.

It sends a line of JSON for each plan, and gets one back for each run. Every run is a job of one task,
which returns its files. So Spark repeats the runs of a lost executor, and none is lost or counted twice.
"""

import json
import os
import queue
import signal
import subprocess
import sys
import tempfile
import threading
import time
from functools import partial
from pathlib import Path
from typing import Any

from pyspark.sql import SparkSession

from .._binary import BINARY, EXIT_CODES
from ._seeds import SeedResult, _pack

# How long a run that was told to stop may take for that.
STOP_SECONDS = 10


def serve(spark: SparkSession, runs: Path) -> None:
    """Answers the requests on standard input until it ends. Raises if Spark gives up on a run."""
    context = spark.sparkContext
    endings: queue.Queue[Exception | None] = queue.Queue()
    lock = threading.Lock()

    def answer(request: dict[str, Any]) -> None:
        task = partial(_run, os.getcwd(), request["seconds"])
        try:
            result, seconds = context.parallelize([request["plan"]], 1).map(task).collect()[0]
            with lock:
                folder = result.unpack(runs)
                _send(id=request["id"], folder=folder and str(folder), error=result.reason, seconds=seconds)
        except Exception as error:
            endings.put(error)

    def read_requests() -> None:
        # Not `sys.stdin`, whose lock would keep Python from ending.
        for line in open(os.dup(0), encoding="utf-8"):  # noqa: SIM115
            threading.Thread(target=answer, args=[json.loads(line)], daemon=True).start()
        endings.put(None)

    # Ctrl-C reaches the search too, which then closes the input.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    # Until executors have registered, Spark does not know how many cores they have.
    context.parallelize([0], 1).count()
    _send(cores=context.defaultParallelism)
    threading.Thread(target=read_requests, daemon=True).start()
    error = endings.get()
    # Cancelled jobs are no errors.
    context.setLogLevel("OFF")
    context.cancelAllJobs()
    if error:
        raise error


def _send(**message: object) -> None:
    sys.stdout.write(json.dumps(message) + "\n")
    sys.stdout.flush()


def _run(driver_folder: str, limit: float, plan: str) -> tuple[SeedResult, float]:
    """One run and its seconds. Raises if it was killed, so that Spark tries again."""
    with tempfile.TemporaryDirectory(prefix="assize-") as scratch:
        file, runs = Path(scratch, "plan.toml"), Path(scratch, "runs")
        file.write_text(plan, encoding="utf-8")
        start_in = driver_folder if os.path.isdir(driver_folder) else None
        start, command = time.monotonic(), [str(BINARY), "run", str(file), "--quiet", f"--runs={runs}"]
        null = subprocess.DEVNULL
        with subprocess.Popen(command, cwd=start_in, stdin=null, stdout=null, stderr=subprocess.PIPE) as process:
            try:
                errors = process.communicate(timeout=limit)[1]
            except subprocess.TimeoutExpired:
                process.terminate()
                threading.Timer(STOP_SECONDS, process.kill).start()
                errors = process.communicate()[1]
        seconds, code = time.monotonic() - start, process.returncode
        if (code < 0 or code > 128) and seconds <= limit:
            raise RuntimeError(f"assize ended with {code}")
        folder = (runs / "latest").resolve()
        reason = "" if code in EXIT_CODES.values() else errors.decode(errors="replace").strip().removeprefix("error: ")
        return SeedResult(0, 1, "", code, reason, _pack(folder) if folder.is_dir() else None, folder.name), seconds
