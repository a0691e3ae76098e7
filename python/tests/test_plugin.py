"""The pytest plugin of the installed wheel, and Toxiproxy's clients, on the example `checkout`."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import pytest_assize
from helpers import ROOT, command, descendants, read

MISTAKES = {
    "no-timeout": "test_a_frozen_cache_does_not_block_customers",
    "stale-cache": "test_an_unreachable_cache_hides_no_charge",
    "dead-connections": "test_broken_connections_are_replaced",
    "charges-twice": "test_a_lost_reply_charges_once",
    "swallows-errors": "test_no_order_is_confirmed_without_the_database",
}

REDIS_PLAN = """
system = { kind = "command", nodes = 1, start = "redis-server --bind {ip} --port {port} --dir {dir}" }
"""

USAGE = """
import pytest
from pytest_assize import ApiError

def test_idle(assize):
    with assize.fault("partition", source="db", target="cache"):
        pass

def test_optional(assize):
    with assize.pause_faults(), assize.fault("partition", source="db", target="cache", optional=True) as fault:
        assert fault.nodes == ["cache"]
    assert not fault.proven

def test_left_in_force(assize):
    assize.fault("pause", target="cache")
    assert False

def test_restart(assize):
    assize.fault("kill", target="cache", lasts="100ms").wait()
    assert not any("Redis is starting" in line for line in assize.logs("cache"))

def test_typo(assize):
    with pytest.raises(ApiError, match="did you mean `kill`"):
        assize.fault("kil", target="db")
"""

TOXIPROXY_PYTHON = """
import os, requests, toxiproxy

def test_toxics(assize):
    server = toxiproxy.Toxiproxy()
    server.update_api_consumer("127.0.0.1", int(os.environ["TOXIPROXY_URL"].split(":")[2]))
    [database] = server.populate([{"name": "db", "listen": "localhost:15432", "upstream": "db:5432"}])
    health = lambda: requests.get(assize.url("app") + "/health")
    assert server.running() and health().ok
    database.add_toxic(type="latency", attributes={"latency": 300})
    assert health().elapsed.total_seconds() >= 0.3
    database.destroy_toxic("latency_downstream")
    with database.down():
        assert not health().ok
        assert "Connection refused" in health().text
    for toxic in ["timeout", "reset_peer", "bandwidth"]:
        database.add_toxic(type=toxic)
        assert not health().ok
        server.reset()
        assert health().ok
"""


@pytest.fixture(scope="session", autouse=True)
def images():
    if subprocess.run(["docker", "image", "inspect", "checkout-postgres"], capture_output=True).returncode != 0:
        subprocess.run([ROOT / "examples/checkout/make-images.sh"], check=True)


@pytest.fixture(autouse=True)
def example(tmp_path, monkeypatch):
    """Works in a copy of the example, with this environment activated."""
    monkeypatch.chdir(shutil.copytree(ROOT / "examples/checkout", tmp_path / "checkout"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("no_proxy", "*")


def run_pytest(*arguments, **options):
    done = subprocess.run(["pytest", *arguments], capture_output=True, text=True, **options)
    return done.returncode, done.stdout + done.stderr


def under_docker(mistake):
    return run_pytest("--assize", "compose.yaml", env={**os.environ, "MISTAKE": mistake})


def in_virtual_time(mistake, *options):
    done = command("run", "tests.toml", "--seed=1", f"--set=system.env.MISTAKE={mistake}", *options, text=True)
    return done.returncode, read("runs/latest/tests/pytest.log") + done.stderr


def failed_tests(output):
    return re.findall(r"^FAILED \S+::(\w+)", output, re.MULTILINE)


def results():
    return json.loads(read("runs/latest/results.json"))


def test_the_plugin_is_the_installed_one():
    assert Path(pytest_assize.__file__).is_relative_to(sys.prefix)


@pytest.mark.parametrize("run", [under_docker, in_virtual_time])
def test_the_correct_service_passes(run):
    code, output = run("none")
    assert code == 0 and "5 passed" in output and results()["verdict"] == "valid", output


@pytest.mark.parametrize(
    ("run", "mistake"), [(under_docker, "charges-twice"), *((in_virtual_time, mistake) for mistake in MISTAKES)]
)
def test_each_mistake_fails_its_test(run, mistake):
    code, output = run(mistake)
    assert code == 1 and failed_tests(output) == [MISTAKES[mistake]] and "- Faults -" in output, output
    assert MISTAKES[mistake] in str(results()["reasons"])


def test_a_seed_repeats():
    in_virtual_time("charges-twice")
    replay = command("replay", "runs/latest", text=True)
    assert "the same" in replay.stdout, replay


def test_faults_are_checked_and_healed():
    Path("test_usage.py").write_text(USAGE)
    _, output = run_pytest("--assize=plan.toml", "test_usage.py")
    assert failed_tests(output) == ["test_idle", "test_left_in_force", "test_restart"] and "2 passed" in output, output
    assert "met nothing" in output and output.count("pause cache, still in force") == 1
    assert re.search("s  cache: .*Redis is starting", output)


def test_the_debugger_can_start_a_fault():
    Path("redis.toml").write_text(REDIS_PLAN)
    Path("test_two.py").write_text("def test_a(assize): assert False\ndef test_b(assize): assert False")
    typed = "p assize.fault('pause', target='n1')\nc\n"
    code, output = run_pytest("--assize=redis.toml", "--pdb", "-x", "test_two.py", input=typed)
    assert code == 1 and "<Fault #1 pause n1>" in output and failed_tests(output) == ["test_a"], output


def test_a_crash_that_no_test_notices_fails_the_session():
    Path("redis.toml").write_text(REDIS_PLAN)
    shutdown = "os.system('redis-cli -u ' + assize.url('n1').replace('http', 'redis') + ' shutdown nosave')"
    Path("test_crash.py").write_text(f"import os\ndef test_it(assize): {shutdown}")
    code, output = run_pytest("--assize=redis.toml", "test_crash.py")
    assert code == 1 and "the run is invalid" in output, output


@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGKILL])
def test_nothing_outlives_pytest(signal_number):
    Path("redis.toml").write_text(REDIS_PLAN)
    Path("test_hang.py").write_text("def test_it(assize): print(assize.fault('pause', target='n1')); input()")
    # A shell's background job ignores SIGINT, and its children inherit that.
    arguments = ["env", "--default-signal=INT", "pytest", "--assize=redis.toml", "-s", "test_hang.py"]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        assert any("<Fault" in line for line in session.stdout)
        started = descendants(session.pid)
        assert len(started) >= 3
        session.send_signal(signal_number)
        session.wait()
    deadline = time.monotonic() + 60
    while any(read(f"/proc/{pid}/cmdline") for pid in started):
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.mark.parametrize(
    ("options", "hint"),
    [
        ([], "--assize compose.yaml"),
        (["--assize=missing.yaml"], "there is no Compose file `missing.yaml`"),
        (["--assize=plan.toml", "--assize-set=system.servces=[]"], "did you mean `services`"),
        (["--assize=tests.toml"], "start it with `assize run`"),
    ],
)
def test_a_wrong_start_gets_a_hint(options, hint):
    code, output = run_pytest(*options)
    assert code != 0 and hint in output, output


def test_toxiproxys_client_from_pypi():
    Path("tests/test_faults.py").write_text(TOXIPROXY_PYTHON)
    code, output = run_pytest("--assize=compose.yaml", "--assize-set=toxiproxy.port=0")
    assert code == 0, output
    code, output = in_virtual_time("none", "--set=toxiproxy={}")
    assert code == 0, output


@pytest.mark.parametrize("testbed", ["compose", "virtual"])
def test_toxiproxys_client_from_crates_io(testbed):
    target = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "toxiproxy-client"
    source = shutil.copytree(Path(__file__).with_name("toxiproxy_rust"), "client")
    subprocess.run(["cargo", "build", "--quiet", f"--target-dir={target}"], cwd=source, check=True)
    settings = [f"testbed={testbed}", "toxiproxy.port=0", f"tests.pytest.command={target}/debug/toxiproxy-client"]
    done = command("run", "tests.toml", *(f"--set={setting}" for setting in settings), text=True)
    assert done.returncode == 0 and "disabled proxy" in done.stdout, done
