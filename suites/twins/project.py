"""Writes the files of a combination, as a user would have them."""

import json
import shutil
from pathlib import Path
from typing import Any

from .combinations import Combination

PYTHON = "/usr/bin/python3"
SERVER = f"{PYTHON} -S server.py {{ip}} {{port}} {{dir}}"
RATE = "20/s"
# When the fault begins, as a share of the load. It lasts half a second.
FAULT_TIMES = {"early": 0.1, "middle": 0.5, "late": 0.85}


def write(folder: Path, combination: Combination, is_broken: bool) -> None:
    shutil.copy(Path(__file__).with_name("server.py"), folder)
    settings = plan(combination, is_broken)
    (folder / "plan.toml").write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
    if combination.system.recorded_write:
        (folder / "visit.har").write_text(json.dumps(recording(combination.system.recorded_write)))
    if combination.system.has_openapi:
        (folder / "openapi.json").write_text(json.dumps(openapi()))


def environment(combination: Combination, is_broken: bool) -> dict[str, str]:
    """The variables of `server.py`."""
    return {
        "BUG": combination.system.name if is_broken else "",
        "LOAD_SECONDS": combination.values.get("seconds", "5"),
        "REPLY": combination.values.get("reply", "json"),
        "HAS_DATABASE": "yes" if combination.system.recorded_write else "",
    }


def plan(combination: Combination, is_broken: bool) -> dict[str, str]:
    system, values = combination.system, combination.values
    settings = {"seed": "1", "testbed": json.dumps(values.get("testbed", "virtual")), "system.kind": '"command"'}
    if system.name == "dead-worker":
        settings["system.roles.app.start"] = json.dumps(SERVER)
        settings["system.roles.worker"] = f'{{ start = "env IS_WORKER=yes {SERVER}", clients = false }}'
    else:
        settings["system.start"] = json.dumps(SERVER)
    variables = environment(combination, is_broken)
    settings |= {f"system.env.{name}": json.dumps(value) for name, value in variables.items() if value}
    settings["recovery.timeout"] = '"4s"'
    if system.recorded_write or system.has_openapi:
        return settings | system.settings
    if combination.command not in ("pytest", "load"):
        settings |= load(combination)
    settings |= system.settings
    # A search draws its own faults, of the kind that the bug needs.
    kinds = [kind for kind in ("kill", "action") if f'"{kind}"' in system.fault]
    settings["explore.faults"] = json.dumps(kinds)
    if "fault" in values:
        start_ms = round(1000 * FAULT_TIMES[values["fault"]] * int(values["seconds"]))
        settings["faults.at"] = f'[{{ at = "{start_ms}ms", lasts = "500ms", {system.fault} }}]'
    return settings


def load(combination: Combination) -> dict[str, str]:
    values = combination.values
    settings = {"load.rate": f'"{RATE}"', "phases.warmup": '"0s"', "phases.settle": '"100ms"'}
    settings["phases.load"] = f'"{values.get("seconds", "5")}s"'
    if values.get("users", "default") != "default":
        settings["client.processes"] = values["users"]
    if combination.system.steps:
        settings["workload"] = f'{{ kind = "scenario", scenario = [{{ step = [{visit(combination)}] }}] }}'
    return settings


def visit(combination: Combination) -> str:
    system, values = combination.system, combination.values
    objective = f'{system.objective[0]} = "{system.objective[1]}", ' if system.objective else ""
    name = json.dumps(values["name"], ensure_ascii=False)
    steps = ['{ request = "GET /home" }', '{ request = "GET /help" }']
    position = ["first", "middle", "last"].index(values["position"])
    steps.insert(position, f"{{ name = {name}, {objective}step = [{system.steps}] }}")
    return ", ".join(steps)


def recording(path: str) -> dict[str, Any]:
    entries = [entry(f"http://127.0.0.1:8000{path}", "{}", '{"state": "done"}', milliseconds=0, lasts=20)]
    if path == "/pay":
        charge = entry("http://provider.test/charges", '{"amount": 41}', '{"id": "ch_8Kq5Zt2Jm7Xr"}', 5, 5)
        entries.append(charge | {"_outgoing": True})
    return {"log": {"version": "1.2", "entries": entries}}


def entry(url: str, body: str, response: str, milliseconds: int, lasts: int) -> dict[str, Any]:
    kind = "application/json"
    common = {"httpVersion": "HTTP/1.1", "cookies": [], "headers": [{"name": "Content-Type", "value": kind}]}
    return {
        "startedDateTime": f"2026-01-01T00:00:00.{milliseconds:03}Z",
        "time": lasts,
        "request": {**common, "method": "POST", "url": url, "postData": {"mimeType": kind, "text": body}},
        "response": {**common, "status": 200, "content": {"mimeType": kind, "text": response}},
    }


def openapi() -> dict[str, Any]:
    fields = {"type": "object", "properties": {"title": {"type": "string"}, "hidden": {"type": "boolean"}}}
    read = {"responses": {"200": {"description": "done"}}}
    write = {**read, "requestBody": {"content": {"application/json": {"schema": fields}}}}
    parameters = [{"in": "path", "name": "id", "required": True, "schema": {"type": "integer"}}]
    paths = {
        "/notes": {"get": read, "post": write},
        "/notes/{id}": {"parameters": parameters, "get": read, "patch": write, "delete": read},
    }
    return {"openapi": "3.0.3", "info": {"title": "notes", "version": "1"}, "paths": paths}
