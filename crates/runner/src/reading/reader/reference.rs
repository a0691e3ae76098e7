//! The reference of the plan sections that the runner reads, from which the manual is generated.

use plan::reference::{Section, field};

pub(super) const SECTIONS: &[Section] = &[
    Section {
        when: None,
        path: "admin.at[]",
        about: "Admin operations that are sent while the load runs, beside the faults: one table `[[admin.at]]` for each action. An action that does not end `ok` makes the verdict `unknown`.",
        fields: &[
            field("at", "duration", "required", "when, from the start of the load phase"),
            field(
                "do",
                "`members n1 n2 n3`, `transfer n2` or `compact`",
                "required",
                "what: other members, another leader, a snapshot now",
            ),
        ],
    },
    crate::plan::build::SECTION,
    FIXTURE,
    crate::coverage::SECTION,
    PHASES,
    crate::plan::recovery::SECTION,
    crate::plan::tasks::SECTION,
    Section {
        when: None,
        path: "report",
        about: "What the report of a run has.",
        fields: &[
            field(
                "logs",
                "true or false",
                "`true`",
                "whether it quotes the nodes' logs, in its timeline and its problems",
            ),
            field(
                "diagnosis",
                "true or false",
                "`true`",
                "whether calls and threads are watched, to [name the bottleneck](performance.md#bottlenecks)",
            ),
        ],
    },
    CHECK,
    Section {
        when: None,
        path: "objectives",
        about: "What the run must reach. A missed objective ends it with exit code 1.",
        fields: &[
            field("model", "a consistency model", "`\"linearizable\"`", "what the history must satisfy"),
            field("other_models", "list of models", "none", "further models that it must satisfy"),
            field("lost_writes", "number, or `any`", "`0`", "at most this many acknowledged writes are lost"),
            field("p50", "duration", "none", "at most this median latency"),
            field("p90", "duration", "none", "at most this 90th percentile"),
            field("p95", "duration", "none", "at most this 95th percentile"),
            field("p99", "duration", "none", "at most this 99th percentile"),
            field(
                "p999",
                "duration",
                "none",
                "at most this 99.9th percentile; any other works too: `p75`, `p99.99`, `p100`",
            ),
            field("mean", "duration", "none", "at most this mean latency of the answered operations"),
            field("rate", "rate", "none", "at least this many `ok` per second"),
            field("errors", "number", "none", "at most this many operations without an answer"),
            field(
                "error_share",
                "share",
                "1 % [outside faults](reports.md#losses-and-errors)",
                "at most this share of operations without an answer",
            ),
            field(
                "calls",
                "a whole number, or a table of them",
                "none",
                "at most [so many calls](performance.md#calls-of-a-request) serve one request; a table has a limit by step, scenario or function",
            ),
            field("recovery", "duration", "none", "from every fault the system recovers within this time"),
            field(
                "memory_growth",
                "growth",
                "none",
                "no node's memory grows by more than this: `5MB/min`, or `0` for no leak",
            ),
            field("files_growth", "rate", "none", "no node's open files grow by more than this: `2/min`, or `0/min`"),
            field("disk_growth", "growth", "none", "no node's data on disk grows by more than this: `1GB/h`"),
            field("slowdown", "share", "none", "the median latency grows by at most this over the run"),
            field(
                "stop_early",
                "true or false",
                "`false`",
                "whether the load [ends once an objective can no longer be met](load.md#stopping-early)",
            ),
        ],
    },
];

pub(super) const FIXTURE: Section = Section {
    when: None,
    path: "fixture",
    about: "[Prepares the system](systems.md#test-data) for the load, and cleans up. Commands run beside the clients, or in `service`. They are [templates](systems.md#templates) of `n1` that also have `{data.NAME}`, and `{prefix}`, with which the run's keys begin.",
    fields: &[
        field("setup", "a command, or a list of them", "none", "run once the system serves; a failure ends the run"),
        field(
            "teardown",
            "a command, or a list of them",
            "none",
            "run before the nodes stop, however the run ends; a failure keeps the run from passing",
        ),
        field(
            "service",
            "text",
            "none",
            "the Compose service [in which the commands run](systems.md#inside-a-service), for migrations and seed data; they reach only the run's services",
        ),
        field("timeout", "duration", "`\"10m\"`", "how long each command may take"),
        field(
            "snapshots",
            "a folder",
            "none",
            "keeps the nodes' data after the setup there, and starts every run from a copy",
        ),
    ],
};

pub(super) const PHASES: Section = Section {
    when: None,
    path: "phases",
    about: "How long each phase of the run is.",
    fields: &[
        field("warmup", "duration", "`\"2s\"`", "load before measuring, without faults"),
        field("load", "duration", "`\"30s\"`", "load with faults: what is measured"),
        field("until", "duration", "none", "ends the load early; faults that would begin later are left out"),
        field("settle", "duration", "the system's own", "quiet time after the heal, before the final reads"),
        field(
            "final_reads",
            "true or false",
            "`true`",
            "whether everything is read again at the end, on every node; `false` also sends no recovery probes, and compares no replicas",
        ),
    ],
};

pub(super) const CHECK: Section = Section {
    when: None,
    path: "check",
    about: "How the run is checked while the load runs, and [what is checked beside the history](../guides/exploring.md#checks-of-the-nodes). The whole history is checked afterwards in any case.",
    fields: &[
        field("online", "true or false", "`true`", "whether violations are looked for while the load runs"),
        field(
            "stop",
            "`never` or `first-violation`",
            "`\"never\"`",
            "whether the first violation ends the run: faults are healed, nothing more is sent, and there are no final reads",
        ),
        field(
            "log_patterns",
            "list of regular expressions",
            "none",
            "a line in a node's log that matches one fails the run",
        ),
        field(
            "command",
            "text",
            "none",
            "a command that checks the data once the nodes are gone, and fails the run unless it exits with 0: once for each node if it \
             has `{dir}` or `{node}`, else once; `{run_dir}` is the run folder",
        ),
        field("command_timeout", "duration", "`\"10m\"`", "how long each such command may take"),
    ],
};
