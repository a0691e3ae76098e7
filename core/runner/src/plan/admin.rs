//! The `[[admin.at]]` tables of a plan: membership changes and other admin operations.

use std::time::Duration;

use base::NodeId;
use history::Action;
use plan::Table;

/// One action at its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdminStep {
    /// From the start of the load phase.
    pub at: Duration,
    /// What is asked.
    pub action: Action,
}

impl AdminStep {
    /// Reads the entries `[[admin.at]]`, sorted by time. `nodes`: how many there are.
    pub fn from_plan(admin: &Table<'_>, load: Duration, nodes: usize) -> Vec<AdminStep> {
        let mut planned: Vec<AdminStep> =
            admin.tables("at").iter().filter_map(|entry| read(entry, load, nodes)).collect();
        planned.sort_by_key(|planned| planned.at);
        planned
    }
}

fn read(entry: &Table<'_>, load: Duration, nodes: usize) -> Option<AdminStep> {
    let (at, text) = (entry.need::<Duration>("at"), entry.need::<String>("do"));
    let (at, text) = (at?, text?);
    if at >= load {
        entry.error("at", format!("`{}.at` is after the end of the load phase", entry.path()), "ask for it earlier");
    }
    let known = |node: NodeId| node.index() < nodes;
    let action = text.parse::<Action>().and_then(|action| match action {
        Action::Members(members) if !members.iter().all(known) => Err(format!("there are {nodes} nodes")),
        Action::Transfer(node) if !known(node) => Err(format!("there are {nodes} nodes")),
        action => Ok(action),
    });
    match action {
        Ok(action) => Some(AdminStep { at, action }),
        Err(wrong) => {
            entry.error("do", wrong, "write `members n1 n2 n3`, `transfer n2` or `compact`");
            None
        }
    }
}
