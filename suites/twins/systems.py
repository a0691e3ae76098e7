"""The table of systems. Each is `server.py` with one switch that breaks it, and a plan that should notice."""

from dataclasses import dataclass, field

# The commands that run a plan, and those that also find a failure which needs no fault.
WITH_FAULTS = ("run", "check", "suite", "compare", "explore")
WITHOUT_FAULTS = (*WITH_FAULTS, "capacity")
SEARCHES = ("explore", "saved-failure", "saved-failure-in-suite")

WORK = '{ request = "POST /work", body = \'{"query": "mutation { order { state } }"}\' }'
STORE = {
    "client.get": '{ request = "GET /registers/{key}", missing = [404] }',
    "client.put": '{ request = "PUT /registers/{key}", body = "{value}" }',
    "workload.keys": "10",
}
COUNTERS = {
    "client.read": '{ request = "GET /counters/{key}" }',
    "client.add": '{ request = "POST /counters/{key}", body = "{value}" }',
    "workload": '{ kind = "counter", keys = 1 }',
}


def call(path: str) -> str:
    """A command that fails unless the node answers this path with a success."""
    return f'"curl --silent --fail --noproxy \'*\' http://{{addr}}{path}"'


@dataclass(frozen=True)
class System:
    # The value of BUG that breaks it.
    name: str
    commands: tuple[str, ...]
    # The exit code of the broken system under the defaults, through every command but `try`.
    exit_code: int = 1
    # The steps of the transaction that can be broken, if the load is a visit.
    steps: str = WORK
    # The objective of that transaction, as the name of a percentile and its limit.
    objective: tuple[str, str] | None = None
    # Further settings of the plan, as TOML.
    settings: dict[str, str] = field(default_factory=dict)
    # The rest of its one fault, if the bug needs one.
    fault: str = ""
    # Whether the bug answers with errors, which have several forms.
    has_errors: bool = False
    # The path of its one recorded write, if a search starts from a recording.
    recorded_write: str = ""
    has_openapi: bool = False


KILL = 'kind = "kill", target = "n1"'

SYSTEMS = [
    System("errors", (*WITHOUT_FAULTS, "load"), has_errors=True),
    # Too few users explain the requests that were never sent as well.
    System("overloaded", WITH_FAULTS, exit_code=2, settings={"load.rate": '"80/s"'}),
    System("stall", ("run", "check", "suite", "compare", "load"), objective=("p75", "500ms")),
    # Most visitors wait for a free user, and that time is booked on their first step.
    System(
        "stall-of-all-users",
        ("run", "check", "suite"),
        exit_code=2,
        objective=("p75", "500ms"),
        settings={"load.rate": '"40/s"', "client.timeout": '"10s"'},
    ),
    System(
        "late-slowdown",
        ("run", "check", "suite", "compare"),
        steps='{ request = "GET /work", think = "2s" }, { request = "GET /receipt" }',
        objective=("p90", "1s"),
        settings={"client.processes": "200"},
    ),
    System(
        "slow-job",
        WITHOUT_FAULTS,
        steps='{ request = "POST /jobs", take.job = { json = "/job" } }, '
        '{ request = "GET /jobs/{job}", until.json."/state" = "done", every = "500ms" }',
        objective=("p90", "1s"),
        settings={"client.processes": "200"},
    ),
    System("graphql-errors", (*WITHOUT_FAULTS, "load", "try")),
    System("redirect", (*WITHOUT_FAULTS, "load", "try"), exit_code=2),
    System("login-wall", WITHOUT_FAULTS, exit_code=2),
    System("wrong-answer", (*WITHOUT_FAULTS, "try"), steps='{ request = "GET /work", check.text = "done" }'),
    System("crash", (*WITHOUT_FAULTS, "load", "pytest")),
    System("bad-log-line", (*WITHOUT_FAULTS, "pytest"), settings={"check.log_patterns": '["FATAL"]'}),
    System("dead-worker", (*WITHOUT_FAULTS, "pytest")),
    System("dead-after-restart", WITH_FAULTS, fault=KILL, has_errors=True),
    System("half-broken-after-restart", WITH_FAULTS, fault=KILL, has_errors=True),
    System("rare-errors-after-restart", WITH_FAULTS, fault=KILL, has_errors=True),
    System(
        "failed-hook",
        WITH_FAULTS,
        exit_code=2,
        fault=KILL,
        settings={"system.after_start": call("/first-start"), "system.start_limit": '"5s"'},
    ),
    System(
        "failed-action",
        (*WITH_FAULTS, "try"),
        exit_code=2,
        fault='kind = "action", name = "backup", target = "n1"',
        settings={"system.actions.backup": call("/backup")},
    ),
    System("lost-writes", (*WITH_FAULTS, *SEARCHES[1:]), steps="", settings=STORE, fault=KILL),
    System("stale-reads", WITHOUT_FAULTS, steps="", settings=STORE),
    System("lost-update", (*WITHOUT_FAULTS, *SEARCHES[1:]), steps="", settings=COUNTERS),
    System("oversell", SEARCHES, steps="", recorded_write="/buy"),
    System("double-charge", SEARCHES, steps="", recorded_write="/pay"),
    System("refused-write", ("explore",), exit_code=2, steps="", has_openapi=True, settings={"explore.faults": "[]"}),
]
