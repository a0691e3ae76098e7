//! The `[recovery]` section of a plan: how long a system gets to work again after the load.

use std::time::Duration;

use plan::reference::{Section, field};
use plan::{Document, Table};

use crate::plan::Plan;

/// How the end of a run is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoverySettings {
    /// Whether the system must accept a write and answer a read at the end.
    pub required: bool,
    /// How long final reads and probes are retried while none succeeds.
    pub timeout: Duration,
    /// Whether each node must answer the final reads, or one is enough.
    pub every_node: bool,
}

impl RecoverySettings {
    /// The settings of a plan, from its effective text: [`Plan`] itself cannot gain fields.
    pub fn from_plan(plan: &Plan) -> RecoverySettings {
        let timeout = plan.system.start_limit();
        match Document::parse("plan.toml", &plan.effective) {
            Ok(document) => RecoverySettings::from_table(&document.root().section(SECTION.path), timeout),
            Err(_) => RecoverySettings { required: true, timeout, every_node: true },
        }
    }

    /// Reports what is wrong in the section. Its defaults stay out of the effective plan.
    pub(crate) fn validate(root: &Table<'_>) {
        RecoverySettings::from_table(&root.section(SECTION.path), Duration::ZERO);
    }

    fn from_table(table: &Table<'_>, timeout: Duration) -> RecoverySettings {
        RecoverySettings {
            required: table.get("required").unwrap_or(true),
            timeout: table.get("timeout").unwrap_or(timeout),
            every_node: table.choice("nodes", &[("all", true), ("any", false)]).unwrap_or(true),
        }
    }
}

/// For the reference pages.
pub(crate) const SECTION: Section = Section {
    when: None,
    path: "recovery",
    about: "What the system must do once all faults are healed: answer the final reads, then accept one more write and answer one more read \
        of the workload ([what a pass needs](reports.md#what-a-pass-needs)).",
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
            "`system.start_limit`; `\"5s\"` for endpoints",
            "how long final reads and probes are retried while none succeeds",
        ),
        field(
            "nodes",
            "`all` or `any`",
            "`\"all\"`",
            "whether every node must answer the final reads, or one is enough",
        ),
    ],
};
