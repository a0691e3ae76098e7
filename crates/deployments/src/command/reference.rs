//! The reference of the settings of these systems, from which the manual is generated.

use plan::reference::{Field, Section, field};
use sut::REQUIREMENT_FIELDS;

pub(crate) fn command_sections() -> Vec<Section> {
    let leader = Section { path: "system.leader", about: "The leader probe as a table, like `system.ready`.", ..PROBE };
    let action = Section { path: "system.actions.NAME", about: "An action as a table, like `system.ready`.", ..PROBE };
    vec![COMMAND, ROLE, PROBE, leader, REPLICA, action, LEADER_WHEN, REQUIRES]
}

pub(crate) const COMMAND: Section = Section {
    path: "system",
    when: Some(("kind", "command")),
    about: "Your own system, started by commands. Commands, files and probes are [templates](systems.md#templates).\n\n\
        Write a command as in a shell: `NAME=value program`, `cd x && program`. It runs in the folder where assize was started, and \
        [finds files beside the plan](systems.md#paths) too. `/bin/sh` \
        reads it and replaces itself with the program, so that no shell stays between them. It stays if it still has work to do (a pipe, a `trap`, \
        a job in the background). Either way kill, pause and stop reach every process of the node, the server among them.",
    fields: &[
        field(
            "start",
            "text, or a table of texts",
            "required",
            "starts or restarts a node; it must stay in the foreground. A table names several programs that run side by side",
        ),
        field("name", "text", "`command`", "the system's name in reports"),
        field(
            "ports",
            "a table of numbers",
            "only `client`",
            "the ports of a node by name: `{ client = 2379, peer = 2380 }`. On loopback each node gets free ones instead",
        ),
        field("vars", "a table of values", "none", "the text that replaces each `{vars.NAME}`, without any quoting"),
        field(
            "files",
            "a table of texts",
            "none",
            "files to write into `{dir}` before the first start: `\"a.conf\" = \"port {port}\"`, or `\"a.conf\" = { template = \"FILE\" }`",
        ),
        field(
            "setup",
            "text",
            "none",
            "a command that runs once on each node, after `files` and before the first start",
        ),
        field(
            "first_start",
            "text",
            "none",
            "what `{first_start}` is at a node's first start; at restarts it is empty",
        ),
        field(
            "start_order",
            "`parallel` or `sequential`",
            "`\"parallel\"`",
            "whether each node must be ready before the next one is set up",
        ),
        field(
            "init",
            "text",
            "none",
            "a command that forms the cluster. It runs beside the clients with the values of `n1` once all client ports are open, until it succeeds. \
             What it prints can be [a secret of the clients](../guides/start.md#tokens-and-sealed-nodes)",
        ),
        field(
            "after_start",
            "text",
            "none",
            "a command that runs beside the clients after each start of a node, until it succeeds; the first time after `init`",
        ),
        field("roles", "a table of roles", "none", "groups of nodes with settings of their own"),
        field(
            "path",
            "list of folders",
            "none",
            "where programs are searched before `PATH`; in `/usr/lib/postgresql/*/bin` the highest version wins",
        ),
        field("requires", "list of tables", "none", "what must be installed; it is checked before anything starts"),
        field("version", "text", "none", "a command that prints the version for the report"),
        field(
            "bin",
            "a program",
            "none",
            "what `{bin}` stands for in the commands: `--over system.bin=./old,./new` [compares two builds](../guides/ci.md#catch-a-slowdown)",
        ),
        field(
            "user",
            "a name",
            "whoever runs assize",
            "the user that nodes run as if root runs assize, for servers that refuse root; `{dir}` belongs to that user",
        ),
        field(
            "env",
            "a table of values",
            "none",
            "environment variables of these commands, with the same placeholders: `{ MODE = \"fast\", TOKEN = \"{env.TOKEN}\" }`. \
             In virtual time they are added to a [clean environment](virtual-time.md#what-programs-see)",
        ),
        sut::outside::ALLOW_HOSTS,
        sut::outside::ALLOW_PATHS,
        sut::outside::OUTSIDE_CA,
        sut::outside::STAND_INS,
        field("stop", "text", "none", "stops a node gracefully at the end, before the signals"),
        field(
            "restart",
            "`no`, `on-failure` or `always`",
            "`no`",
            "whether a node that ends by itself is [started again](search.md#restart-policies), as by systemd",
        ),
        field(
            "ready",
            "text, table or list",
            "an open port",
            "`GET /path`, a command that succeeds when the node serves, a table as below, or a list of tables that must all succeed",
        ),
        field(
            "leader",
            "text or table",
            "none",
            "finds the leader for faults that aim at it: `GET /path`, which only the leader answers with 2xx, or a command that exits with 0 only for the leader. Without it such faults hit a random node",
        ),
        field(
            "leader_when",
            "a table",
            "any 2xx response",
            "what the leader's response to `leader` has: `{ json = { \"/state\" = \"leader\" } }`, `{ text = \"primary\" }`, `{ status = [200] }`",
        ),
        field(
            "replica",
            "text or table",
            "none",
            "a command or `GET /path` that lists one node's own copy of the data, so that [replicas are compared](../guides/exploring.md#checks-of-the-nodes)",
        ),
        field(
            "actions",
            "a table of texts or tables",
            "none",
            "[what an operator may do](../guides/exploring.md#operators-actions) to a node, by name: a command, `POST /path`, or a table",
        ),
        field(
            "members",
            "number",
            "all, and they never change",
            "how many of the nodes are [members](systems.md#changes-of-members) at the start; the others are spare",
        ),
        field(
            "join",
            "a command",
            "none",
            "makes this node a member, unless it is one; `{member}` is the address of another",
        ),
        field("leave", "a command", "none", "removes this node from the members, unless it is none"),
        field(
            "start_limit",
            "duration",
            "`\"20s\"`",
            "how long the start of the cluster may take; with a sequential start, that of each node",
        ),
        field("settle", "duration", "`\"1s\"`", "how long it may need after a heal until every node serves"),
    ],
};

pub(crate) const ENDPOINTS: Section = Section {
    path: "system",
    when: Some(("kind", "endpoints")),
    about: "A system that runs already: every run uses keys of its own, and only `[faults.commands]` can break it.",
    fields: &[
        field(
            "endpoints",
            "list of addresses",
            "required",
            "its addresses: one `host:port`, `https://host:port` or `unix:PATH` for each node; if a name has several addresses, the first that answers is used",
        ),
        field("leader", "text or table", "none", "finds the leader, as with `kind = \"command\"`"),
        field("leader_when", "a table", "any 2xx response", "what the leader's response to `leader` has"),
    ],
};

pub(crate) const ROLE: Section = Section {
    path: "system.roles.NAME",
    when: None,
    about: "A group of nodes. Roles take the nodes in the order in which they are written.",
    fields: &[
        field("nodes", "whole number", "`1`", "how many nodes have this role"),
        field(
            "clients",
            "`true` or `false`",
            "`true`",
            "whether clients send to these nodes; roles without clients come last",
        ),
        field("start", "text, or a table of texts", "inherited", "replaces that of `[system]`"),
        field("first_start", "text", "inherited", "replaces that of `[system]`"),
        field("setup", "text", "inherited", "replaces that of `[system]`"),
        field("after_start", "text", "inherited", "replaces that of `[system]`"),
        field("stop", "text", "inherited", "replaces that of `[system]`"),
        field("restart", "`no`, `on-failure` or `always`", "inherited", "replaces that of `[system]`"),
        field("ready", "text, table or list", "inherited", "replaces that of `[system]`"),
        field("leader", "text or table", "inherited", "replaces that of `[system]`"),
        field("replica", "text or table", "inherited", "replaces that of `[system]`"),
        field("vars", "a table of values", "none", "adds to those of `[system]`"),
        field("files", "a table of texts", "none", "adds to those of `[system]`"),
        field("env", "a table of values", "none", "adds to those of `[system]`"),
        field("actions", "a table of texts or tables", "none", "adds to those of `[system]`"),
    ],
};

pub(crate) const PROBE: Section = Section {
    path: "system.ready",
    when: None,
    about: "A probe as a table: an HTTP request, an exchange of text over TCP, a command, or a line of the log. A `port` alone waits until that port is open.",
    fields: &[
        field("port", "a name in `system.ports`", "`client`", "where the probe goes"),
        field("get", "a path", "none", "an HTTP request that must be answered with 2xx"),
        field(
            "send",
            "text",
            "nothing",
            "what to send over a new TCP connection. Here, in `expect` and in `reject`, `'\\xdd'` is one byte",
        ),
        field("expect", "text", "none", "what the response must contain"),
        field("reject", "text", "none", "what makes the probe fail at once, if the server keeps the connection open"),
        field("command", "text", "none", "a command that must exit with 0"),
        field(
            "log",
            "text",
            "none",
            "what a line of the node's output must contain, since its latest start; not for containers",
        ),
    ],
};

const REPLICA: Section = Section {
    path: "system.replica",
    when: None,
    about: "The read of a replica as a table, like `system.ready`. It may have `log` too, or only that.",
    fields: &[
        PROBE.fields[0],
        PROBE.fields[1],
        PROBE.fields[2],
        PROBE.fields[3],
        PROBE.fields[4],
        PROBE.fields[5],
        field(
            "log",
            "text",
            "none",
            "a command or `GET /path` that [lists the entries](search.md#replicas) which the node has applied, as lines of `INDEX HASH`",
        ),
    ],
};

const REQUIRES_FIELDS: [Field; 6] = [
    field("program", "a name", "none", "a program on `PATH` or in `system.path`"),
    field("file", "a path", "none", "a file that must exist"),
    field("module", "a name", "none", "only for a library: a Python module that is found without `system.env`"),
    REQUIREMENT_FIELDS[0],
    REQUIREMENT_FIELDS[1],
    REQUIREMENT_FIELDS[2],
];

const REQUIRES: Section = Section {
    path: "system.requires[]",
    when: None,
    about: "One thing that must be installed. If it is missing, the run names it with the command that installs it.",
    fields: &REQUIRES_FIELDS,
};

const LEADER_WHEN: Section = Section {
    path: "system.leader_when",
    when: None,
    about: "How the leader answers the request in `system.leader`.",
    fields: drivers::http::MATCH_FIELDS,
};
