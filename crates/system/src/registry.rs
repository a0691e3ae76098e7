use std::sync::LazyLock;

use plan::Table;
use plan::reference::{Field, Section, field};

use crate::contract::{Missing, System};
use crate::etcd::{self, Etcd};
use crate::http_template;
use crate::maelstrom::{self, Maelstrom};
use crate::own::Own;
use crate::specimen::{Specimen, SpecimenInfo};

/// Reads `[system]`, and of `[client]` what belongs to the system's client.
type FromPlan = fn(&Table<'_>, Option<&Table<'_>>) -> Option<Box<dyn System>>;

/// A kind of system, as plans and `assize list systems` know it.
pub struct SystemInfo {
    /// `kind` in the plan.
    pub name: &'static str,
    /// What it is, in one sentence.
    pub about: &'static str,
    /// What is needed and not here.
    pub missing: fn() -> Vec<Missing>,
    from_plan: FromPlan,
}

/// Makes the lists of all systems: our own protocols, which are specimens too, and the others.
macro_rules! systems {
    (specimens { $($protocol:ty,)+ } others { $($other:expr,)+ }) => {
        /// Every protocol that can be served.
        pub static SPECIMENS: &[SpecimenInfo] = &[$(SpecimenInfo::of::<$protocol>(),)+];

        /// Every kind of system.
        pub static SYSTEMS: &[SystemInfo] = &[$(SystemInfo::of::<$protocol>(),)+ $($other,)+];
    };
}

systems! {
    specimens {
        raft::RaftKv,
        paxos::PaxosRegister,
        pbft::PbftKv,
        commit::CommitKv,
        locks::Locks,
        ring_kv::RingKv,
        gossip::Gossip,
    }
    others {
    SystemInfo {
        name: "etcd",
        about: "an etcd 3.4 cluster, asked through its JSON gateway",
        missing: etcd::missing,
        from_plan: |system, _| Etcd::from_plan(system),
    },
    SystemInfo {
        name: "maelstrom",
        about: "nodes in any language that speak Maelstrom's protocol",
        missing: Vec::new,
        from_plan: |system, _| Maelstrom::from_plan(system),
    },
    SystemInfo {
        name: "command",
        about: "your own system, started by commands of the plan and asked by HTTP templates",
        missing: Vec::new,
        from_plan: Own::command,
    },
    SystemInfo {
        name: "endpoints",
        about: "a system that runs already, asked by HTTP templates; no process faults",
        missing: Vec::new,
        from_plan: Own::attached,
    },
    }
}

impl SystemInfo {
    const fn of<P: proto::Specimen>() -> SystemInfo {
        let from_plan: FromPlan = |system, _| Specimen::from_plan(P::NAME, system);
        SystemInfo { name: P::NAME, about: P::ABOUT, missing: Vec::new, from_plan }
    }
}

/// Reads `[system]` (and of `[client]` what belongs to the system's client). Problems are left in
/// the tables' document.
pub fn from_plan(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
    let names: Vec<(&str, &SystemInfo)> = SYSTEMS.iter().map(|info| (info.name, info)).collect();
    let attached = system.keys().contains(&"endpoints");
    let has_kind = system.keys().contains(&"kind");
    let info = if attached && !has_kind { SYSTEMS.last() } else { system.choice_needed("kind", &names) };
    let Some(info) = info else {
        // Without a system nobody asks for its client's settings.
        client.inspect(|client| client.give_up());
        return None;
    };
    (info.from_plan)(system, client)
}

/// What the sections `[system]` and `[client]` take, for the reference pages.
pub fn sections() -> Vec<Section> {
    let mut sections = vec![SYSTEM];
    for specimen in SPECIMENS {
        let about = "Settings of our own systems.";
        sections.push(Section {
            path: "system",
            when: Some(("kind", specimen.name)),
            about,
            fields: specimen.parameters,
        });
    }
    sections.extend([ETCD, maelstrom::SECTION, COMMAND, ENDPOINTS, CLIENT, STDIO, template(), CLASSIFY, LEADER_WHEN]);
    sections
}

const SYSTEM: Section = Section {
    path: "system",
    when: None,
    about: "The system under test.",
    fields: &[
        field("kind", "the name of a system", "required", "which system (`assize list systems`)"),
        field("nodes", "number", "`5`; `3` for etcd, `1` for a command", "how many servers"),
        field(
            "disk",
            "`durable` or `volatile:20ms`",
            "`\"durable\"`",
            "our own systems: whether unsynced writes survive a kill",
        ),
    ],
};

const ETCD: Section = Section {
    path: "system",
    when: Some(("kind", "etcd")),
    about: "Settings of etcd.",
    fields: &[
        field("heartbeat", "duration", "`\"50ms\"`", "`--heartbeat-interval`"),
        field("election_timeout", "duration", "`\"500ms\"`", "`--election-timeout`"),
        field(
            "serializable_reads",
            "true or false",
            "`false`",
            "reads are answered by the asked member alone, and may be stale",
        ),
        field("arguments", "list of texts", "none", "further arguments of every node"),
        field("bin", "a program", "`\"etcd\"`", "the server; a path, or a name on PATH"),
    ],
};

const COMMAND: Section = Section {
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
        field("stop", "text", "none", "asks a node to stop at the end, before the signals"),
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

const ENDPOINTS: Section = Section {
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

const CLIENT: Section = Section {
    path: "client",
    when: Some(("kind", "http")),
    about: "The client of your own system: a template for each function that the workload asks (`assize list workloads`).",
    fields: &[
        field("kind", "`http`", "`\"http\"`", "how it is asked"),
        field("tls", "`true` or `false`", "`true` with `https://` endpoints", "whether to use TLS"),
        field("ca", "a file", "this machine's", "the certificates to trust (PEM); a node's own certificate works too"),
        field("insecure", "`true` or `false`", "`false`", "accepts any certificate"),
        field(
            "get",
            "a section",
            "none",
            "reads a register; `read` is the same, and reads sets, counters and accounts",
        ),
        field("put", "a section", "none", "writes a register; `write` is the same"),
        field("cas", "a section", "none", "writes a register if it holds what is expected"),
        field("txn", "a section", "none", "does several reads and writes as one"),
        field("add", "a section", "none", "puts an element into a set, or adds to a counter"),
        field("enqueue", "a section", "none", "puts a value into a queue"),
        field("dequeue", "a section", "none", "takes a value out of a queue"),
        field("drain", "a section", "none", "takes all values out of a queue; without it, they are dequeued"),
        field("acquire", "a section", "none", "takes a lock"),
        field("release", "a section", "none", "gives a lock back"),
        field("send", "a section", "none", "appends a value to a log"),
        field("poll", "a section", "none", "reads logs from an offset on"),
        field("commit", "a section", "none", "commits the offset of a consumer"),
        field("transfer", "a section", "none", "moves money between accounts"),
        field("generate", "a section", "none", "asks for a new id"),
    ],
};

const STDIO: Section = Section {
    path: "client",
    when: Some(("kind", "stdio")),
    about: "A client of your own, in any language: a program for each process, which reads an operation a line from its standard input and prints \
        what came of it. Both are JSON, in the fields of a [history](histories.md): `{\"process\":3,\"f\":\"enqueue\",\"value\":5}` is answered by \
        `{\"outcome\":\"ok\"}`. A `cas` that finds another value answers `fail` without an `error`, or with `precondition-failed`; any other `error` \
        says nothing about the value. A node that leaves reads to the leader answers `fail` with `no-leader`. A value of the wrong shape makes the verdict \
        `unknown`. What a program was asked when it ended or hung is `info`, and it is started again. What it prints on standard error \
        is in `clients/` of the run folder. `examples/sqlite` has one of 30 lines.",
    fields: &[
        field("kind", "`stdio`", "required", "how it is asked"),
        field(
            "command",
            "text",
            "required",
            "starts the program; the places of `system.start` and `{process}` are filled in",
        ),
    ],
};

/// One function of the plan's client, with an example of each.
fn template() -> Section {
    static ABOUT: LazyLock<String> = LazyLock::new(|| TEMPLATE_ABOUT.replace("EXAMPLES", &http_template::examples()));
    Section { path: "client.get", when: None, about: &ABOUT, fields: TEMPLATE }
}

const TEMPLATE_ABOUT: &str = "How your own system is asked; the same for every other function. Only what the workload asks for is needed. Each can be a line \
    of `[client]`:\n\n```toml\nEXAMPLES```\n\n\
    These are filled in, in the path, the headers and the body:\n\n\
    | place | |\n| --- | --- |\n\
    | `{key}` | which register, set, counter, queue, lock or log, with a prefix that is the run's own |\n\
    | `{value}` | what is written, added, enqueued or sent. Of a transaction, a transfer, a poll or a commit, all of it as JSON: `[[\"append\",\"r1-7\",12],[\"r\",\"r1-9\",null]]` |\n\
    | `{expected}` | what a compare-and-set wants to find; if that is nothing, it is empty, or `null` outside quotes |\n\
    | `{from}`, `{to}`, `{amount}` | of a transfer. Accounts are numbered from 0, and the system has them from the start |\n\
    | `{offset}` | from where on a log is polled, or how far a consumer has come. Logs are polled in turn |\n\
    | `{token}` | what the process was answered when it last acquired a lock |\n\
    | `{process}` | who asks. A process that holds a lock and gets no answer goes on under another name |\n\n\
    In a JSON body, a place outside quotes takes a whole value: `{\"value\": {value}}`. In text, a number is followed by dots up to \
    `workload.value_size` if that is more than 16 bytes.\n\n\
    Answers may hold a value as a number or as text, alone or in JSON:\n\n\
    | function | answer | an empty answer, `null`, or a status in `missing` |\n| --- | --- | --- |\n\
    | `get`, `dequeue` | the value | there is none |\n\
    | `read` of a set, `drain` | a list of values | there are none |\n\
    | `read` of a counter | a whole number | 0 |\n\
    | `read` of a bank | an object of balances, or a list of `[account, balance]` | not understood |\n\
    | `acquire` | the fencing token, a whole number | not understood |\n\
    | `txn` | the steps that were asked, with what was read in the place of `null` | not understood |\n\
    | `send` | the offset | it is not known |\n\
    | `poll` | a list of `[offset, value]`; without `{key}`, an object of them by log | there are none |\n\
    | `generate` | the id | not understood |\n\
    | all others | anything | |\n\n\
    Without `drain`, what is left in queues at the end is dequeued until they are empty. An answer that is not understood is never taken for another \
    value: its outcome is unknown (of a read: `fail`), and so is the verdict, which says what was expected.\n\n\
    An empty body means that there is no value only if the answer has `Content-Length: 0`. Without it, the server may have been killed before it sent the body.\n\n\
    A read is asked again if the server closes a kept connection instead of answering. A write may have happened then, so it ends as `info`.";

const STATUS: Field = field("status", "list of numbers", "any", "the response has one of these statuses");
const TEXT: Field = field("text", "text", "any", "its body contains this text");
const JSON: Field = field(
    "json",
    "a table",
    "any",
    "its body is JSON with these values, by JSON pointer; `\"null\"` also matches a value that is left out",
);

const LEADER_WHEN: Section = Section {
    path: "system.leader_when",
    when: None,
    about: "How the leader answers the request in `system.leader`.",
    fields: &[STATUS, TEXT, JSON],
};

const CLASSIFY: Section = Section {
    path: "client.get.classify[]",
    when: None,
    about: "For servers that report errors in the body. The first rule that matches decides; if none does, the status lists do.\n\n\
        ```toml\n[client.cas]\nrequest = \"POST /kv/{key}\"\nbody = '{\"from\": {expected}, \"to\": {value}}'\nclassify = [\n  \
        { json = { \"/swapped\" = false }, outcome = \"precondition-failed\" },\n  \
        { status = [500], text = \"no quorum\", outcome = \"fail\" },\n]\n```",
    fields: &[
        STATUS,
        TEXT,
        JSON,
        field(
            "outcome",
            "`ok`, `missing`, `fail`, `precondition-failed`, `no-leader` or `info`",
            "required",
            "it happened; there is no value; it certainly did not happen; it did not, because the key held another value or the lock was taken; it did not, because only the leader serves it; nobody knows",
        ),
    ],
};

const TEMPLATE: &[Field] = &[
    field("request", "text", "required", "method and path: `GET /kv/{key}`"),
    field("body", "text", "empty", "the body; JSON is announced as `Content-Type: application/json`"),
    field(
        "headers",
        "list of texts",
        "none",
        "further header lines; `Host: name` replaces the address as the plan has it",
    ),
    field("ok", "list of numbers", "`[200, 201, 204]`", "statuses that say that it happened"),
    field(
        "fail",
        "list of numbers",
        "none",
        "statuses that say that it certainly did not. Of `cas`, 409 and 412 also say that the key held another value",
    ),
    field("classify", "list of tables", "none", "rules that decide the outcome by the body: see below"),
    field("missing", "list of numbers", "none", "statuses that say that there is nothing: no such key, an empty queue"),
    field("json", "text", "the body is the value", "JSON pointer to the value in the answer: `/value`"),
    field(
        "items",
        "list of texts",
        "the elements are the values",
        "of a list of objects, where in each the value stands: `[\"/id\"]`, `[\"/id\", \"/balance\"]`, `[\"/offset\", \"/value\"]`",
    ),
];
