//! The `[recovery]` section of a plan: how long a system gets to work again after the load.

use std::time::Duration;

use plan::reference::{Section, field};
use plan::{Share, Table};

/// How the end of a run is tested.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RecoverySettings {
    /// Whether the system must accept a write and answer a read at the end.
    pub required: bool,
    /// How long final reads and probes are retried while none succeeds.
    pub timeout: Duration,
    /// Whether each node must answer the final reads, or one is enough.
    pub every_node: bool,
    /// The share of errors at which a load counts as recovered, if that is not the limit of the whole load.
    pub error_share: Option<f64>,
}

impl RecoverySettings {
    /// Reads the section, whose defaults stay out of the effective plan.
    pub fn from_plan(root: &Table<'_>, timeout: Duration) -> RecoverySettings {
        let table = root.section(SECTION.path);
        RecoverySettings {
            required: table.get_or_declared(SECTION.fields, "required"),
            timeout: table.get("timeout").unwrap_or(timeout),
            every_node: table.choice("nodes", &[("all", true), ("any", false)]).unwrap_or(true),
            error_share: table.get::<Share>("error_share").map(|share| share.0),
        }
    }
}

/// For the reference pages.
pub(crate) const SECTION: Section = Section {
    when: None,
    path: "recovery",
    about: "What the system must do once all faults are healed: get ready, answer the final reads, and serve each function and scenario \
        again ([how a run ends](reports.md#how-a-run-ends)).",
    fields: &[
        field(
            "required",
            "true or false",
            "`true`",
            "`false` sends no probes, and lets a system pass that ends unable to write",
        ),
        field(
            "timeout",
            "duration",
            "`system.start_limit`; `\"5s\"` for endpoints; at most `\"90s\"` on Kubernetes",
            "how long nodes may take to get ready, final reads and probes to succeed, late writes to appear, and a steady load to be served again",
        ),
        field(
            "nodes",
            "`all` or `any`",
            "`\"all\"`",
            "whether every node must get ready and answer the final reads, or one is enough",
        ),
        field(
            "error_share",
            "share",
            "`objectives.error_share`, or 1 %",
            "the share of errors at which a load counts as recovered; set it if the objective allows for an outage",
        ),
    ],
};
