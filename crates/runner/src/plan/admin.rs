//! The `[[admin.at]]` tables of a plan: membership changes and other admin operations.

use std::time::Duration;

use base::NodeId;
use history::AdminAction;
use plan::Table;

/// One scheduled admin operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdminStep {
    /// From the start of the load phase.
    pub at: Duration,
    /// The operation.
    pub action: AdminAction,
}

impl AdminStep {
    /// Reads the entries `[[admin.at]]` for a cluster of `nodes` nodes, sorted by time.
    pub fn from_plan(admin: &Table<'_>, load: Duration, nodes: usize) -> Vec<AdminStep> {
        let mut steps: Vec<AdminStep> =
            admin.tables("at").iter().filter_map(|entry| read(entry, load, nodes)).collect();
        steps.sort_by_key(|step| step.at);
        steps
    }
}

fn read(entry: &Table<'_>, load: Duration, nodes: usize) -> Option<AdminStep> {
    let at = entry.need::<Duration>("at");
    let text = entry.need::<String>("do");
    let at = at?;
    let text = text?;
    if at >= load {
        entry.error("at", format!("`{}.at` is after the end of the load phase", entry.path()), "schedule it earlier");
    }
    let exists = |node: NodeId| node.index() < nodes;
    let action = text.parse::<AdminAction>().and_then(|action| match action {
        AdminAction::Members(members) if !members.iter().all(exists) => Err(format!("there are {nodes} nodes")),
        AdminAction::Transfer(node) if !exists(node) => Err(format!("there are {nodes} nodes")),
        action => Ok(action),
    });
    match action {
        Ok(action) => Some(AdminStep { at, action }),
        Err(error) => {
            entry.error("do", error, "write `members n1 n2 n3`, `transfer n2` or `compact`");
            None
        }
    }
}
