//! Which nodes were members of the cluster at each time of a run, by its admin operations.

use base::{NodeId, NodeSet, Time};
use history::AdminAction;
use sut::DeploymentInfo;

use crate::run_folder::folder::Folder;
use crate::run_folder::record::AdminRecord;

pub(crate) struct MemberHistory {
    first_members: usize,
    /// From each time on, these nodes are certainly members. Sorted by time.
    changes: Vec<(Time, NodeSet)>,
}

impl MemberHistory {
    pub fn read(folder: &Folder, info: &DeploymentInfo) -> MemberHistory {
        MemberHistory::from_records(&folder.read_lines(AdminRecord::FILE), info.first_members())
    }

    pub fn from_records(records: &[AdminRecord], first_members: usize) -> MemberHistory {
        let mut changes: Vec<(Time, NodeSet)> = Vec::new();
        for record in records {
            let Ok(AdminAction::Members(goal)) = record.action.parse() else { continue };
            let before =
                changes.last().map_or(NodeSet::first(first_members.min(NodeSet::LIMIT)), |(_, members)| *members);
            changes.push((Time(record.sent_ns), before.and(goal)));
            if record.is_ok() {
                changes.extend(record.done_ns.map(|done| (Time(done), goal)));
            }
        }
        MemberHistory { first_members, changes }
    }

    /// Whether the node is certainly a member at this time. `Time::MAX` is the end of the run.
    pub fn is_member(&self, node: NodeId, at: Time) -> bool {
        let earlier = &self.changes[..self.changes.partition_point(|(since, _)| *since <= at)];
        earlier.last().map_or(node.index() < self.first_members, |(_, members)| members.contains(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_no_certain_member_while_it_joins_or_leaves() {
        let record = |action: &str, sent_ns, done_ns: Option<u64>| {
            let outcome = if done_ns.is_some() { "ok" } else { "info" }.into();
            AdminRecord { action: action.into(), sent_ns, done_ns, outcome, error: String::new() }
        };
        let records = [
            record("members n2 n3 n4", 10, Some(20)),
            record("compact", 25, None),
            record("members n3 n4 n5", 30, None),
        ];
        let history = MemberHistory::from_records(&records, 3);
        let members = |at| NodeSet::from_iter(NodeId::all(5).filter(|node| history.is_member(*node, at))).to_string();
        assert_eq!([Time(5), Time(15), Time(27), Time::MAX].map(members), ["n1 n2 n3", "n2 n3", "n2 n3 n4", "n3 n4"]);
    }
}
