"""A log server that forgets something at a restart: `serve IP PORT FOLDER MISTAKE`, or its `client IP PORT`."""

import json
import os
import socket
import sys
from pathlib import Path

ADDRESS = (sys.argv[2], int(sys.argv[3]))


def answer(state, function, value):
    if function == "commit":
        return state["offsets"].update(value)
    if function == "assign":
        return state["offsets"]
    if function == "poll":
        return [["poll", {"0": [record for record in state["records"] if record[0] >= value[0][1]["0"]]}]]
    state["records"].append([state["next"], value[0][2]])
    state["next"] += 1
    return [["send", 0, state["records"][-1]]]


def serve(file, mistake):
    state = json.loads(file.read_text()) if file.exists() else {"records": [], "offsets": {}, "next": 0}
    kept = {"head": slice(5, None), "tail": slice(-5)}.get(mistake, slice(None))
    state["records"] = state["records"][kept]
    if mistake == "offsets":
        state["offsets"] = {}
    server = socket.create_server(ADDRESS)
    while True:
        with server.accept()[0] as link:
            if line := link.recv(4096):
                request = json.loads(line)
                value = answer(state, request["f"], request["value"])
                file.with_name("new").write_text(json.dumps(state))
                os.rename(file.with_name("new"), file)
                link.sendall(json.dumps({"outcome": "ok", "value": value}).encode())


def client():
    for line in sys.stdin.buffer:
        try:
            with socket.create_connection(ADDRESS) as link:
                link.sendall(line)
                reply = link.makefile().read()
        except ConnectionRefusedError:
            reply = '{"outcome":"fail","error":"unreachable"}'
        except OSError:
            reply = ""
        print(reply or '{"outcome":"info","error":"disconnected"}', flush=True)


if sys.argv[1] == "serve":
    serve(Path(sys.argv[4], "state"), sys.argv[5])
else:
    client()
