"""Each kind of scenario step, from the start of `assize run` to its report, beside the same script in k6."""

import json
from pathlib import Path

from .processes import OUT, Cost, Failure, assize
from .row import Job, Row, Setup, write
from .web import CONNECTIONS, HTTP, K6, k6, start_nginx

PLAN = """
system.endpoints = ["{address}"]
load = {{ profile = "closed", processes = {processes}, count = {count} }}
phases.settle = "0s"
workload.kind = "scenario"
workload.scenario = [{{ step = [{steps}] }}]
"""

SCRIPT = """
import http from 'k6/http';
const base = 'http://{address}';
const expect = (value) => check(value, {{ ok: Boolean }});
export default function () {{ {code} }}
"""

# k6 is slow enough to show its cost in fewer iterations, so its time is scaled from a part of them.
K6_SHARE = 0.25


def run_plan(plan: str, seed: int, operations: int) -> Cost:
    """Runs a plan that must be valid, and complete at least so many operations."""
    cost = assize("run", plan, "--quiet", "--seed", seed, "--runs", OUT)
    completed = json.loads(Path(OUT, "latest/results.json").read_text())["operations"]["ok"]
    if completed < operations:
        raise Failure(f"only {completed} of {operations} operations have succeeded")
    return cost


def scenario(name: str, size: int, steps: str, code: str) -> Row:
    def prepare(setup: Setup) -> Job:
        start_nginx(setup)
        plan = write("plan.toml", PLAN.format(address=HTTP, processes=CONNECTIONS, count=setup.size, steps=steps))
        script = SCRIPT.format(address=HTTP, code=code)
        iterations = int(setup.size * K6_SHARE)
        return Job(
            lambda: run_plan(plan, setup.seed, setup.size * steps.count("request =")),
            lambda: k6(script, iterations).times(setup.size / iterations),
        )

    return Row(f"scenario: {name}", size, "iterations", K6, prepare)


def large_response(name: str, path: str, setting: str, expression: str, size: int = 8000) -> Row:
    """One step with this setting. In k6, the expression does the same to the response `r`."""
    step = f'{{ request = "GET {path}", {setting} }}'
    return scenario(f"{name} 100 kB", size, step, f"const r = http.get(base + '{path}'); expect({expression});")


FIVE_STEPS = """
  { request = "GET /small", check = { status = 200 } },
  { request = "POST /api/login", body = '{"user": "{uuid}"}', take = { session = "/session" } },
  { request = "GET /api/items", headers = ["X-Session: {session}"], take = { item = "/item" } },
  { request = "POST /api/cart/{item}", body = '{"count": 1}', check = { json = { "/item" = 7 } } },
  { request = "GET /small", check = { text = "xx" } },
"""

FIVE_STEPS_IN_K6 = """
  const json = { headers: { 'Content-Type': 'application/json' } };
  expect(http.get(base + '/small').status === 200);
  const session = http.post(base + '/api/login', `{"user": "${crypto.randomUUID()}"}`, json).json('session');
  const item = http.get(base + '/api/items', { headers: { 'X-Session': session } }).json('item');
  expect(http.post(base + '/api/cart/' + item, '{"count": 1}', json).json('item') === 7);
  expect(http.get(base + '/small').body.includes('xx'));
"""

ROWS = [
    scenario(
        "a long load of one request",
        200_000,
        '{ request = "GET /small" }',
        "expect(http.get(base + '/small').status === 200);",
    ),
    scenario("five steps with a login", 5000, FIVE_STEPS, FIVE_STEPS_IN_K6),
    large_response("`text` in", "/page.html", 'check = { text = "csrf" }', "r.body.includes('csrf')"),
    large_response(
        "`not_regex` in",
        "/page.html",
        'check = { not_regex = "Exception|Error" }',
        "!/Exception|Error/.test(r.body)",
    ),
    large_response(
        "a value by regex from",
        "/page.html",
        """take = { csrf = 'regex name="csrf" value="(.+?)"' }""",
        """/name="csrf" value="(.+?)"/.exec(r.body)[1]""",
    ),
    large_response(
        "a value by CSS from",
        "/page.html",
        'take = { csrf = "css input[name=csrf] @value" }',
        "r.html().find('input[name=csrf]').attr('value')",
        size=2000,
    ),
    large_response("a value of JSON from", "/list.json", 'take = { token = "/token" }', "r.json('token')"),
]
