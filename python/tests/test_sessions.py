"""The pytest plugin beside other plugins, and what its run guarantees."""

from pathlib import Path

import pytest
from test_plugin import REDIS_PLAN, example, images, run_pytest  # noqa: F401

CRASH = """
def test_crash(assize):
    os.system(f"redis-cli -u {assize.url('n1').replace('http', 'redis')} shutdown nosave")
"""
PASS = "def test_pass(assize): assize.fault('pause', target='n1').heal()\n"
SKIP = "def test_skip(): pytest.skip()\n"
REFUSED = """
def test_refused(assize):
    try: assize.fault("power-cut", target="n1")
    except Exception: """

SLOW_REDIS = """
services:
  app: { image: checkout-python, command: python3 -m http.server, dns: 127.0.0.1, ports: ["8000"], depends_on: [cache] }
  cache:
    image: checkout-redis
    dns: 127.0.0.1
    ports: ["6379"]
    healthcheck: { test: "true", interval: 500ms }
    command: >
      redis-server --requirepass open-sesame --enable-debug-command yes --rdbcompression no
      --key-load-delay 20000 --loading-process-events-interval-bytes 1024
"""

RESTARTED_REDIS = """
services:
  cache:
    image: checkout-redis
    dns: 127.0.0.1
    ports: ["6379"]
    restart: always
    command: sh -c 'redis-server --protected-mode no; exit $CODE'
"""

RECOVERY = """
import socket

def send(assize, command):
    with socket.create_connection((assize.host("cache"), 6379), 5) as redis, redis.makefile() as replies:
        redis.sendall(f"AUTH open-sesame\\r\\n{command}\\r\\n".encode())
        return [replies.readline().strip() for _ in range(2)][1]

def test_it(assize):
    assert send(assize, "DEBUG POPULATE 200 key 1000") == send(assize, "SAVE") == "+OK"
    with assize.fault("lost-reply", source="clients", target="cache"):
        assize.fault("kill", target="cache").heal()
        pytest.raises(ConnectionResetError, send, assize, "PING")
        assert send(assize, "DBSIZE") == ":200"
"""


def check(tests, code, text, *options):
    Path("redis.toml").write_text(REDIS_PLAN)
    Path("test_it.py").write_text(f"import os, pytest\n{tests}")
    actual, output = run_pytest("--assize=redis.toml", "test_it.py", *options)
    assert actual == code and text in output, output


def test_the_start_is_no_time_of_a_test():
    start = "sleep 4; exec redis-server --bind {ip} --port {port} --dir {dir}"
    check(PASS, 0, "1 passed", "--timeout=3", f"--assize-set=system.start={start}")


@pytest.mark.parametrize(
    "last", ["pytest.xfail()", "pytest.exit('', 0)", "assize.fault('kill', target='n1', optional=True)"]
)
def test_the_last_test_hides_no_crash(last):
    check(f"{CRASH}def test_last(assize): {last}", 1, "the run is invalid")


@pytest.mark.parametrize(
    ("exit_code", "code", "text"), [(0, 0, "the run is valid"), (3, 1, "exit code 3"), (139, 1, "exit code 139")]
)
def test_a_restart_policy_hides_no_crash(exit_code, code, text):
    Path("restarted.yaml").write_text(RESTARTED_REDIS.replace("$CODE", str(exit_code)))
    options = ["--assize=restarted.yaml", "--assize-set=system.keep_restart_policy=true"]
    check(CRASH.replace("n1", "cache"), code, text, *options)


def test_only_a_skip_excuses_a_refused_fault():
    check(PASS + REFUSED + "pytest.skip()", 0, "the run is valid")
    check(REFUSED + "pass\n" + SKIP, 1, "without a fault that it requested")
    check(PASS + REFUSED + "pytest.xfail()", 1, "without a fault that it requested")


def test_the_session_is_the_test_pytest():
    check(PASS, 0, "1 passed", "--assize-set=tests.pytest.timeout=1h")
    assert "1 passed" in Path("runs/latest/tests/pytest.log").read_text()


def test_a_cassette_does_not_see_the_plugin():
    check("@pytest.mark.vcr\ndef test_it(assize): assert not assize.fault('pause', target='n1')", 1, "- Faults -")


def test_a_ban_on_sockets_is_for_the_tests():
    unit_test = "import socket\ndef test_unit(): pytest.raises(RuntimeError, socket.socket)"
    check(PASS + unit_test, 0, "2 passed", "--disable-socket")


def test_workers_are_judged_together():
    check(PASS + SKIP, 0, "1 passed, 1 skipped", "-n2")
    check(PASS + CRASH, 1, "the run is invalid", "-n2")


def test_only_marks_may_skip_a_whole_session():
    check(SKIP, 1, "skipped all")
    check("@pytest.mark.skip\n" + PASS, 0, "1 skipped")


def test_addopts_work_in_a_subfolder():
    Path("redis.toml").write_text(REDIS_PLAN)
    Path("pytest.ini").write_text("[pytest]\naddopts = --assize redis.toml")
    Path("tests/test_faults.py").write_text(PASS)
    code, output = run_pytest(cwd="tests")
    assert code == 0 and "valid: ../runs/" in output, output


def test_a_heal_waits_until_the_database_serves():
    Path("slow.yaml").write_text(SLOW_REDIS)
    check(RECOVERY, 0, "1 passed", "--assize=slow.yaml")
