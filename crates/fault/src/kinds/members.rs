//! The `members` fault: an operator adds, removes or replaces members of the cluster, while other faults go on.
//! The change is not undone.

use std::fmt;
use std::sync::Arc;

use base::{NodeId, NodeSet, Rng};
use plan::Table;
use plan::reference::field;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind};
use crate::target::random_subset;

/// Changes which nodes are members.
pub static MEMBERS: FaultKind = FaultKind {
    name: "members",
    about: "spare nodes join the cluster, the targets leave it, or both; it needs [`system.members`](systems.md#changes-of-members). The fault ends when the change is done, whatever `lasts` says, and the new members stay",
    effect: "the quorum changes while requests and other faults go on",
    reveals: "two quorums that do not overlap, new members that vote or serve before they have the data, removed leaders that go on",
    evidence: "the cluster has accepted the change, and the nodes that have joined are ready",
    phrase: Some("the membership of {nodes} was changed"),
    impact: FaultImpact::Other,
    needs: &[],
    options: &[field(
        "change",
        "`grow`, `shrink` or `replace`",
        "any that is possible",
        "as many nodes join or leave as the target has; a spare node that is the target joins. `random`, `minority` and `majority` prefer members that are down, or cut off from the leader",
    )],
    read,
    draw: |table, _| read(table),
};

/// A change that the seed chooses keeps so many members, if there are more nodes than that.
const MIN_DRAWN_MEMBERS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeKind {
    Grow,
    Shrink,
    Replace,
}

const CHANGES: [(&str, ChangeKind); 3] =
    [("grow", ChangeKind::Grow), ("shrink", ChangeKind::Shrink), ("replace", ChangeKind::Replace)];

/// The options of a change of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberChange(Option<ChangeKind>);

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(MemberChange(table.choice("change", &CHANGES))))
}

impl MemberChange {
    /// The members after the change, in a system of so many `nodes`. `None` if it is not possible.
    pub fn new_members(self, members: NodeSet, nodes: usize, targets: &[NodeId], rng: &mut Rng) -> Option<NodeSet> {
        let spares = Vec::from_iter(NodeSet::first(nodes).without(members).iter());
        let (leaving, named_spares): (Vec<NodeId>, _) = targets.iter().partition(|node| members.contains(**node));
        let joining = if named_spares.is_empty() { random_subset(&spares, targets.len(), rng) } else { named_spares };
        let min_members = if self.0.is_some() { 1 } else { MIN_DRAWN_MEMBERS.min(nodes - 1).max(1) };
        let result = |kind: ChangeKind| {
            let (joining, leaving) = match kind {
                ChangeKind::Grow => (&joining[..], &[][..]),
                ChangeKind::Shrink => {
                    (&[][..], &leaving[..leaving.len().min(members.count().saturating_sub(min_members))])
                }
                ChangeKind::Replace => {
                    let count = joining.len().min(leaving.len());
                    (&joining[..count], &leaving[..count])
                }
            };
            members.or(joining.iter().copied().collect()).without(leaving.iter().copied().collect())
        };
        let kinds =
            CHANGES.into_iter().map(|(_, kind)| kind).filter(|kind| self.0.is_none_or(|wanted| wanted == *kind));
        let possible = Vec::from_iter(kinds.map(result).filter(|new| *new != members));
        (!possible.is_empty()).then(|| *rng.pick(&possible))
    }
}

impl FaultEffect for MemberChange {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn member_change(&self) -> Option<MemberChange> {
        Some(*self)
    }
}

impl fmt::Display for MemberChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = CHANGES.iter().find(|(_, kind)| Some(*kind) == self.0).map_or("change", |(name, _)| name);
        write!(f, "{name} the members at")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::Seed;

    use super::*;

    /// All the members that a change can lead to, in a system of five nodes.
    fn outcomes(kind: Option<ChangeKind>, members: &str, targets: &str) -> Vec<String> {
        let [members, targets] = [members, targets].map(|names| names.parse::<NodeSet>().unwrap());
        let draw =
            |seed| MemberChange(kind).new_members(members, 5, &Vec::from_iter(targets.iter()), &mut Seed(seed).rng());
        Vec::from_iter(BTreeSet::from_iter((0..50).filter_map(draw).map(|new| new.to_string())))
    }

    #[test]
    fn the_targets_leave_and_as_many_spare_nodes_join() {
        use ChangeKind::*;
        assert_eq!(outcomes(Some(Grow), "n1 n2 n3", "n1"), ["n1 n2 n3 n4", "n1 n2 n3 n5"]);
        assert_eq!(outcomes(Some(Grow), "n1 n2 n3", "n5"), ["n1 n2 n3 n5"]);
        assert_eq!(outcomes(Some(Shrink), "n1 n2 n3", "n1 n2 n3"), ["n3"]);
        assert_eq!(outcomes(Some(Replace), "n1 n2 n3", "n1 n2 n3"), ["n3 n4 n5"]);
        assert_eq!(outcomes(Some(Replace), "n1 n2 n3 n4 n5", "n1"), [""; 0]);
        assert_eq!(outcomes(Some(Shrink), "n1 n2 n3", "n4"), [""; 0]);
    }

    #[test]
    fn a_drawn_change_keeps_three_members() {
        assert_eq!(outcomes(None, "n1 n2 n3", "n1 n2"), ["n1 n2 n3 n4 n5", "n3 n4 n5"]);
        assert_eq!(outcomes(None, "n1 n2 n3 n4 n5", "n1 n2 n3"), ["n3 n4 n5"]);
    }
}
