//! Describes the plan sections of scenarios for the reference pages.

use plan::reference::{Field, Section, field};

const REQUEST: Field = field(
    "request",
    "text",
    "required",
    "Method and path: `GET /items/{item}`, `GRPC package.Service/Method` or `WS /path`. Values are escaped, unless one is the whole path: `GET {next}`. Redirects are followed on our own nodes, unless \
     `check.status` is set, `refused` lists their status or `take` has the header `Location`.",
);
const HEADERS: Field = field(
    "headers",
    "a list of texts",
    "none",
    "Further header lines. Credentials belong into the environment: `\"Authorization: Bearer {env.TOKEN}\"`.",
);
const CHECK: Field = field(
    "check",
    "a section",
    "a status from 200 to 399",
    "What the answer must be: see below. Anything else makes the run `invalid`.",
);
const TAKE: Field = field(
    "take",
    "a table",
    "none",
    "Values of the answer, by the names that they get: a JSON pointer (`\"/items/0/id\"`), `\"header Location\"`, `\"cookie sid\"`, `\"body\"`, or the text \
     around it with a star in its place (`'text name=\"csrf\" value=\"*\"'`).",
);
const MEANS: Field = field(
    "means",
    "a section, or a list of them",
    "nothing",
    "Which operations on accounts, stock or other objects the step is, so that they can be checked: see [scenarios](../guides/scenarios.md).",
);

/// The settings of `[workload]` itself.
pub(super) const OPTIONS: &[Field] = &[
    field("scenario", "a list of sections", "required", "What users do: see below."),
    field("audit", "a list of sections", "none", "Requests that are sent before the load and after it: see below."),
    field("data", "sections by name", "none", "Files with values for users: see below."),
    field(
        "draw",
        "a table of ranges and lists",
        "none",
        "Values that are drawn when a scenario begins: `{ amount = \"1..50\", item = [\"tea\", \"mate\"] }`.",
    ),
];

/// The sections below `[workload]`.
pub(crate) const SECTIONS: [Section; 5] = [
    Section {
        path: "workload.scenario[]",
        when: None,
        about: "What one kind of user does: one table `[[workload.scenario]]` each ([scenarios](../guides/scenarios.md)).",
        fields: &[
            field("name", "text", "its number", "The name in reports."),
            field("weight", "a number", "1", "How often it is begun, beside the others."),
            field(
                "step",
                "a list of sections",
                "required",
                "Its steps, in order: one table `[[workload.scenario.step]]` each.",
            ),
        ],
    },
    Section {
        path: "workload.scenario[].step[]",
        when: None,
        about: "One request of a user. `{name}` stands for a value that an earlier step took or that was drawn, `{customers.email}` for a column of the row that the user has, \
                `{env.NAME}` for an environment variable, `{unique}` for a number that no other scenario has, `{user}` for the number of the process.",
        fields: &[
            field("name", "text", "the request", "The name in reports."),
            REQUEST,
            HEADERS,
            field(
                "body",
                "text",
                "empty",
                "The body; JSON is announced as such. Values are escaped in JSON, XML and forms. In JSON, a place outside quotes takes a whole value.",
            ),
            field("form", "a table", "none", "The fields of a form, in place of a body."),
            TAKE,
            CHECK,
            field("reply", "text", "any message", "Of `WS`: the response is the next message that contains this text."),
            field(
                "refused",
                "a status, or a list of them",
                "none",
                "Statuses that say no: the step certainly changed nothing, and the scenario ends. `409` when all is sold, say.",
            ),
            MEANS,
            field(
                "think",
                "a duration, or a range",
                "\"0ms\"",
                "How long the user pauses after the answer: `\"1s..3s\"`.",
            ),
            field("p50", "a duration", "none", "An objective: at most this median latency of the step."),
            field("p90", "a duration", "none", "The same of the 90th percentile."),
            field("p95", "a duration", "none", "The same of the 95th percentile."),
            field("p99", "a duration", "none", "The same of the 99th percentile."),
            field(
                "p999",
                "a duration",
                "none",
                "The same of the 99.9th. Any other percentile works too: `p75`, `p99.99`.",
            ),
        ],
    },
    Section {
        path: "workload.scenario[].step[].check",
        when: None,
        about: "What the answer to a step must be.",
        fields: &[
            field("status", "a status, or a list of them", "200 to 399", "Any other is an error."),
            field("text", "text", "none", "What the body must contain."),
            field(
                "json",
                "a table",
                "none",
                "Values by JSON pointer: `{ \"/state\" = \"paid\", \"/items/0/id\" = \"{item}\" }`.",
            ),
        ],
    },
    Section {
        path: "workload.audit[]",
        when: None,
        about: "A request that is sent once before the load and again when it is over and all faults are healed, as `[[workload.audit]]`: balances, stock. An audit has no \
                user, so it can only use the row that it is sent for.",
        fields: &[
            field("name", "text", "its number", "The name in reports."),
            field("each", "the name of data", "sent once", "The request is sent for every row of this data."),
            REQUEST,
            HEADERS,
            TAKE,
            CHECK,
            MEANS,
        ],
    },
    Section {
        path: "workload.data.NAME",
        when: None,
        about: "Values for users. A row is one user's until the scenario is over.",
        fields: &[
            field(
                "file",
                "a path",
                "required",
                "CSV with a row that names the columns, or JSON Lines; beside the plan or where assize is started. `{data.NAME}` is [generated](../guides/test-data.md).",
            ),
            field("order", "`in-order` or `random`", "\"in-order\"", "Which free row the next user gets."),
            field("share", "`true` or `false`", "`false`", "Whether several users may have the same row at once."),
            field(
                "secret",
                "a list of columns",
                "none",
                "Columns that are [redacted](../guides/secrets.md), beside those with names like `password` or `token`.",
            ),
        ],
    },
];
