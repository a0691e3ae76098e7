//! Faults that a plan defines by shell commands, in `[faults.commands.NAME]`. They need no control
//! of the nodes, so they also work on a cluster that runs already.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::Table;
use plan::reference::{Section, field};
use std::fmt;
use std::time::Duration;

/// The kind of all command faults. It is not in the registry, because plans give each its own name.
pub(crate) static COMMAND: FaultKind = FaultKind {
    name: "command",
    about: "a command of the plan breaks the node, and another heals it",
    effect: "whatever `inject` does",
    reveals: "whatever that fault reveals",
    evidence: "`prove` failed before `inject`, succeeded after it, and failed again after `heal`",
    // A command may take a node down, so random schedules must leave a majority alone.
    phrase: None,
    impact: FaultImpact::Other,
    needs: &[Requirement::ProcessControl],
    options: SECTION.fields,
    read: |_| None,
    draw: |_, _| None,
};

pub(crate) const SECTION: Section = Section {
    path: "faults.commands.NAME",
    when: None,
    about: "A kind of fault that [commands inject and heal](testbeds.md#faults-by-commands). They run on this machine, once for each \
        target, with `{node}`, `{index}`, `{host}`, `{ip}`, `{port}` and `{addr}` filled in. `NAME` replaces a built-in kind of that name.",
    fields: &[
        field("inject", "a command", "required", "breaks the node"),
        field("heal", "a command", "required", "undoes that; it also runs if `inject` has failed"),
        field("prove", "a command", "required", "exits with 0 while the fault is in force, and only then"),
        field("timeout", "duration", "`60s`", "how long `inject` may take, and how long until the node is healed"),
    ],
};

/// The command templates of one fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandFault {
    /// Its name in the plan.
    pub name: String,
    /// Breaks a node.
    pub inject: String,
    /// Heals the node.
    pub heal: String,
    /// Succeeds while the node is broken.
    pub prove: String,
    /// The time limit of injecting, and that of healing.
    pub timeout: Duration,
}

impl CommandFault {
    /// Reads `[faults.commands]`. Errors are reported to the table.
    pub fn all_from_plan(faults: &Table<'_>) -> Vec<CommandFault> {
        let Some(commands) = faults.table("commands") else { return Vec::new() };
        let read = |name: &str| {
            let table = commands.table(name)?;
            let [inject, heal, prove] =
                ["inject", "heal", "prove"].map(|key| table.unexpanded().need(key).unwrap_or_default());
            let timeout = table.or_declared::<Duration>(SECTION.fields, "timeout");
            if timeout.is_zero() {
                table.error("timeout", "no command can run in no time", "write it like `60s`");
            }
            Some(CommandFault { name: name.to_string(), inject, heal, prove, timeout })
        };
        commands.keys().into_iter().filter_map(read).collect()
    }
}

impl FaultEffect for CommandFault {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn commands(&self) -> Option<&CommandFault> {
        Some(self)
    }
}

impl fmt::Display for CommandFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
