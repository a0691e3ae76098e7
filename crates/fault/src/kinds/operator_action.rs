//! The `action` fault: something that an operator may do to a running node, such as a compaction.
//! The system says what its actions are.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind};
use plan::Table;
use plan::reference::field;
use std::any::Any;
use std::fmt;
use std::sync::Arc;

/// Sends one of the system's actions to each target.
pub static ACTION: FaultKind = FaultKind {
    name: "action",
    about: "one of the system's [actions](../guides/exploring.md#operators-actions) is sent to the node; if it takes longer than `lasts`, other faults wait for it",
    effect: "whatever the action does: a compaction, a snapshot, a reload, a change of leader",
    reveals: "maintenance that races with requests, or that a crash leaves half done",
    evidence: "the command or request succeeded, or the node went down while it worked on it",
    phrase: None,
    impact: FaultImpact::Other,
    needs: &[],
    options: &[field("name", "text", "each in turn", "which action")],
    read,
    draw: |table, _| read(table),
};

/// The options of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorAction {
    /// Its name; `None` leaves the choice to the fault's id.
    pub name: Option<String>,
}

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(OperatorAction { name: table.get("name") }))
}

impl OperatorAction {
    /// Which of a system's actions the fault with this id is. `None` if there is no such action.
    pub fn choose(&self, actions: Vec<String>, id: u32) -> Option<String> {
        let mut candidates = actions.into_iter().filter(|it| self.name.as_ref().is_none_or(|name| name == it)).cycle();
        candidates.nth(id.saturating_sub(1) as usize)
    }
}

impl FaultEffect for OperatorAction {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for OperatorAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.as_deref().unwrap_or(ACTION.name))
    }
}
