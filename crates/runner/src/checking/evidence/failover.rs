//! Checks that each fault with `failover = true` made another node take over. A fault that ends
//! before the system notices it has an effect, and still tests no failover.
//!
//! The leader probe is one proof. It sees nothing in a system with a leader for each shard, so the
//! history is a second one.
//!
//! Both also show which nodes have [changed roles](has_changed_role), and so need not pass their probes.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, Time};
use history::{Operation, Outcome};
use report::checks::FAILOVER;
use report::{Finding, FindingKind};

use super::{Evidence, EvidenceSource};
use crate::checking::operation_tally::is_success;
use crate::run_folder::record::{FaultRecord, LeaderOverlap, LeaderRecord};

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    // A fault that was not injected is reported as such.
    let marked = |fault: &&FaultRecord| run.plan.schedule.failovers.contains(&fault.id) && !fault.nodes.is_empty();
    let faults: Vec<&FaultRecord> = run.faults.iter().filter(marked).collect();
    if faults.is_empty() {
        return;
    }
    let has_failover = |fault| {
        leader_changed(fault, run.faults, &run.metrics.leaders)
            || has_second_leader(fault, run.faults, &run.metrics.leader_overlaps)
            || writes_moved(fault, run.faults, run.history.sent())
    };
    let finding = |fault: &FaultRecord| {
        Finding::new(FindingKind::NoFailover)
            .with("id", fault.id)
            .with("fault", &fault.text)
            .with("nodes", fault.nodes.join(", "))
            .with_detail("make it last longer than the system needs to notice it")
    };
    evidence.report(FAILOVER, faults.into_iter().filter(|fault| !has_failover(fault)).map(finding).collect());
}

/// Whether a node has swapped places with one that has another readiness probe: it led at first and the
/// other does at the end, or the reverse. A node leads if the probe says so, or if it acknowledges writes.
pub(super) fn has_changed_role(run: &EvidenceSource<'_>, node: NodeId) -> bool {
    let info = run.plan.system.info();
    let named = |name: &str| NodeId::all(info.nodes).find(|node| node.to_string() == name);
    let elected = run.metrics.leaders.iter().filter_map(|leader| Some((Time(leader.at_ns), named(&leader.node)?)));
    let writes = run.history.sent().filter(|it| it.request.function.is_mutation() && is_success(&it.completion));
    let settings = run.plan.settings.values();
    let probe_of = |node: NodeId| {
        let own = format!("system.roles.{}.ready", info.role_of(node).map_or("", |role| &role.name));
        let parts =
            |path: &str| Vec::from_iter(settings.iter().filter_map(|(key, it)| Some((key.strip_prefix(path)?, it))));
        Some(parts(&own)).filter(|parts| !parts.is_empty()).unwrap_or_else(|| parts("system.ready"))
    };
    let differs = |one, other| probe_of(one) != probe_of(other);
    has_swapped(node, Vec::from_iter(elected), run.first_fault(), &differs)
        || has_swapped(node, writes.map(|write| (write.done, write.node)).collect(), run.first_fault(), &differs)
}

/// `signs` are the times at which nodes have led.
fn has_swapped(
    node: NodeId,
    mut signs: Vec<(Time, NodeId)>,
    first_fault: Time,
    has_other_probe: &dyn Fn(NodeId, NodeId) -> bool,
) -> bool {
    signs.sort_unstable();
    let Some((&(begin, _), &(_, last))) = signs.first().zip(signs.last()) else { return false };
    let early = signs.iter().take_while(|(at, _)| *at <= first_fault.max(begin));
    let first = BTreeSet::from_iter(early.map(|(_, leader)| *leader));
    let is_promoted = first.iter().all(|old| has_other_probe(*old, last));
    is_promoted && (node == last || first.contains(&node))
}

/// Whether the fault hit the leader, and another node became leader before the next fault began.
fn leader_changed(fault: &FaultRecord, all: &[FaultRecord], leaders: &[LeaderRecord]) -> bool {
    let (before, after) = leaders.split_at(leaders.partition_point(|leader| leader.at_ns <= fault.start_ns));
    let mut after = after.iter().take_while(|leader| leader.at_ns <= next_start(fault, all).nanos());
    before.last().is_some_and(|leader| fault.nodes.contains(&leader.node))
        && after.any(|leader| !fault.nodes.contains(&leader.node))
}

/// Whether another node began to lead beside the one that the fault has hit.
fn has_second_leader(fault: &FaultRecord, all: &[FaultRecord], overlaps: &[LeaderOverlap]) -> bool {
    let is_in_time =
        |overlap: &&LeaderOverlap| (fault.start_ns..=next_start(fault, all).nanos()).contains(&overlap.start_ns);
    overlaps.iter().filter(is_in_time).any(|overlap| {
        let hit = overlap.nodes.iter().filter(|node| fault.nodes.contains(node)).count();
        (1..overlap.nodes.len()).contains(&hit)
    })
}

/// Whether writes show a failover: since the previous fault, one node per key acknowledged writes,
/// and before the next fault some key moved from a faulted node to another node. If every node
/// accepts writes, they do not identify a leader.
fn writes_moved(fault: &FaultRecord, all: &[FaultRecord], history: impl Iterator<Item = Operation>) -> bool {
    let previous_end = all.iter().map(|other| other.end_ns).filter(|end| *end < fault.start_ns).max();
    let since = Time(previous_end.unwrap_or(0));
    let start = Time(fault.start_ns);
    let end = next_start(fault, all);
    let is_hit = |node: NodeId| fault.nodes.contains(&node.to_string());
    let is_acknowledged = |it: &Operation| it.request.function.is_mutation() && it.completion.outcome == Outcome::Ok;
    let mut owners = BTreeMap::new();
    for write in history.filter(is_acknowledged).filter(|write| write.sent >= since && write.done <= end) {
        let key = write.request.key;
        if write.done <= start && *owners.entry(key).or_insert(write.node) != write.node {
            return false;
        }
        if write.sent > start && !is_hit(write.node) && owners.get(&key).copied().is_some_and(is_hit) {
            return true;
        }
    }
    false
}

/// The start of the next fault. The evidence may come after the heal: a new leader that waits for a
/// replica acknowledges nothing until the old one is back.
fn next_start(fault: &FaultRecord, all: &[FaultRecord]) -> Time {
    all.iter().map(|other| other.start_ns).filter(|start| *start > fault.end_ns).min().map_or(Time::MAX, Time)
}

#[cfg(test)]
mod tests {
    use base::ProcessId;
    use history::{Completion, Phase, Request};

    use super::*;

    /// A fault on n1 from 10 to 20, and another from 30 on.
    fn faults() -> [FaultRecord; 2] {
        [10, 30].map(|at| FaultRecord {
            nodes: vec!["n1".into()],
            start_ns: at,
            end_ns: at + 10,
            ..FaultRecord::default()
        })
    }

    #[test]
    fn another_node_must_lead_before_the_next_fault() {
        let changed = |leaders: &[(u64, &str)]| {
            let record = |&(at_ns, node): &(u64, &str)| LeaderRecord { at_ns, node: node.into(), epoch: at_ns };
            leader_changed(&faults()[0], &faults(), &leaders.iter().map(record).collect::<Vec<_>>())
        };
        assert!(changed(&[(1, "n1"), (15, "n2")]));
        assert!(changed(&[(1, "n1"), (25, "n2")]));
        assert!(!changed(&[(1, "n1"), (25, "n1")]), "the same node was elected again");
        assert!(!changed(&[(1, "n1"), (35, "n2")]), "the next fault did that");
        assert!(!changed(&[(1, "n2"), (15, "n3")]), "it hit a follower");
        assert!(!changed(&[]));
    }

    #[test]
    fn only_the_nodes_that_swap_probes_have_changed_roles() {
        // The first fault comes at 10. Nodes with the same number in `probes` have the same probe.
        let changed = |probes: [u8; 3], signs: &[(u64, u16)]| {
            let signs = Vec::from_iter(signs.iter().map(|&(at, node)| (Time(at), NodeId(node))));
            let differs = |one: NodeId, other: NodeId| probes[one.index()] != probes[other.index()];
            [0, 1, 2].map(|node| has_swapped(NodeId(node), signs.clone(), Time(10), &differs))
        };
        assert_eq!(changed([1, 2, 2], &[(1, 0), (15, 1)]), [true, true, false]);
        assert_eq!(changed([1, 1, 2], &[(1, 0), (15, 1)]), [false; 3], "the second role is a monitor");
        assert_eq!(changed([1, 2, 2], &[(1, 0), (15, 1), (25, 0)]), [false; 3], "the first leads again");
        assert_eq!(changed([1, 2, 2], &[(1, 0), (2, 1), (15, 2)]), [false; 3], "both roles accept writes");
    }

    #[test]
    fn a_key_must_move_away_from_its_only_writer() {
        // Each write is its time, its key and the number of its node.
        let moved = |writes: &[(u64, u32, u16)]| {
            let write = |&(at, key, node): &(u64, u32, u16)| Operation {
                process: ProcessId(0),
                node: NodeId(node - 1),
                request: Request::write(key, at),
                due: Time(at),
                sent: Time(at),
                done: Time(at + 1),
                completion: Completion::ok(0),
                phase: Phase::Load,
            };
            writes_moved(&faults()[0], &faults(), writes.iter().map(write))
        };
        assert!(moved(&[(1, 0, 1), (2, 1, 2), (15, 0, 3)]));
        assert!(!moved(&[(1, 0, 1), (2, 1, 2), (15, 1, 2), (16, 0, 1)]), "only another shard went on");
        assert!(!moved(&[(1, 0, 1), (2, 1, 2), (3, 1, 3), (15, 0, 3)]), "every node accepts writes");
        assert!(moved(&[(1, 0, 1), (25, 0, 2)]));
        assert!(!moved(&[(1, 0, 1), (35, 0, 2)]), "the next fault did that");
    }
}
