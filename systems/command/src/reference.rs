//! The reference of the settings of these systems, from which the manual is generated.

use plan::reference::{Section, field};

pub(crate) const COMMAND: Section = Section {
    path: "system",
    when: Some(("kind", "command")),
    about: "Your own system, started by commands. `{bin}`, `{node}`, `{addr}` (or `{ip}` and `{port}`), `{dir}` and `{peers}` are filled in, each as one word.\n\n\
        Write a command as in a shell, in the folder where assize was started: `NAME=value program`, `cd x && program`. `/bin/sh` \
        reads it and replaces itself with the program, so that no shell stays between them. It stays if it still has work to do (a pipe, a `trap`, \
        a job in the background). Either way kill, pause and stop reach every process of the node, the server among them.",
    fields: &[
        field("start", "text", "required", "starts or restarts a node; it must stay in the foreground"),
        field(
            "bin",
            "a program",
            "none",
            "what `{bin}` stands for in the commands: `--over system.bin=./old,./new` [compares two builds](../guides/ci.md#a-job-that-fails-when-it-gets-slower)",
        ),
        field(
            "user",
            "a name",
            "whoever runs assize",
            "the user that nodes run as if root runs assize, for servers that refuse root; `{dir}` belongs to that user",
        ),
        field(
            "env",
            "a table of texts",
            "none",
            "environment variables of these commands, with the same placeholders: `{ MODE = \"fast\", TOKEN = \"{env.TOKEN}\" }`. \
             In virtual time they are added to a [clean environment](../guides/virtual-time.md#the-world)",
        ),
        field("stop", "text", "none", "stops a node gracefully at the end, before the signals"),
        field("ready", "text", "an open port", "`GET /path`, or a command that succeeds when the node serves"),
        field(
            "leader",
            "text",
            "none",
            "finds the leader for faults that aim at it: `GET /path`, which only the leader answers with 2xx, or a command that exits with 0 only for the leader. Without it such faults hit a random node",
        ),
        field(
            "leader_when",
            "a table",
            "any 2xx response",
            "what the leader's response to `leader` has: `{ json = { \"/state\" = \"leader\" } }`, `{ text = \"primary\" }`, `{ status = [200] }`",
        ),
        field("start_limit", "duration", "`\"20s\"`", "how long a start may take"),
        field("settle", "duration", "`\"1s\"`", "how long it may need after a heal until every node serves"),
    ],
};

pub(crate) const ENDPOINTS: Section = Section {
    path: "system",
    when: Some(("kind", "endpoints")),
    about: "A system that runs already: every run uses keys of its own, and its processes are left alone.",
    fields: &[field(
        "endpoints",
        "list of addresses",
        "required",
        "its addresses: one `host:port` or `https://host:port` for each node; if a name has several addresses, the first that answers is used",
    )],
};

pub(crate) const LEADER_WHEN: Section = Section {
    path: "system.leader_when",
    when: None,
    about: "How the leader answers the request in `system.leader`.",
    fields: http_driver::MATCH_FIELDS,
};
