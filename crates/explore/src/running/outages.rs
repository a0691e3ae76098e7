//! Reads from a run whether its faults have caused failovers, and how long those and the catch-ups took.
//!
//! The leader probe is one source. It is slow, and sees nothing in a system without one or with a leader
//! for each shard. So the clients' writes are a second one.

use std::collections::BTreeMap;
use std::ops::Range;

use history::{History, Operation, Outcome};
use report::{Fault, Leader, RunResults};
use run::Folder;

use crate::coverage::failovers::{Outage, Takeover};
use crate::search_run::SearchRun;
use crate::space::BasePlan;

/// If writes to the other nodes stop for longer, they have depended on the node that was hit.
const MIN_STALL_SECONDS: f64 = 0.5;
/// Keys have owners if so many writes have followed the first of their key, all at the same node.
const MIN_REPEATED_WRITES: usize = 6;
/// For so long after its heal, a deposed leader may still be the last one that the probe has seen.
const PROBE_LAG_SECONDS: f64 = 3.0;

/// Gives a run its failovers and outages.
pub(super) fn read(run: &mut SearchRun, plan: &BasePlan, results: &RunResults, folder: &Folder) {
    let faults = Vec::from_iter(results.scope.faults.iter().filter(|fault| fault.proven && !fault.nodes.is_empty()));
    if faults.is_empty() || plan.nodes.count < 2 {
        return;
    }
    let history = History::open(folder.path()).unwrap_or_default();
    let requests = history.iter().filter_map(|operation| SentRequest::from_operation(&operation, plan)).collect();
    let observed = ObservedRun { faults, leaders: &results.performance.leaders, requests };
    for fault in &observed.faults {
        let drawn = (fault.id as usize).checked_sub(1).and_then(|index| run.case.faults.get(index));
        if let Some(drawn) = drawn.filter(|drawn| drawn.is_outage() && observed.is_alone(fault)) {
            let catch_up_ms = observed.catch_up_ms(fault);
            run.effects.outages.push(Outage { kind: drawn.kind, takeover: observed.takeover(fault), catch_up_ms });
        }
    }
    let changes = results.performance.leaders.windows(2).filter(|pair| observed.is_failover(&pair[0], &pair[1]));
    let takeovers = run.effects.outages.iter().filter(|outage| outage.has_failover());
    run.effects.failovers = changes.count().max(takeovers.count());
}

/// All its times are seconds of the run.
struct ObservedRun<'a> {
    faults: Vec<&'a Fault>,
    leaders: &'a [Leader],
    requests: Vec<SentRequest<'a>>,
}

struct SentRequest<'a> {
    node: &'a String,
    key: u32,
    is_write: bool,
    sent: f64,
    acknowledged: Option<f64>,
}

impl<'a> SentRequest<'a> {
    fn from_operation(operation: &Operation, plan: &'a BasePlan) -> Option<SentRequest<'a>> {
        Some(SentRequest {
            node: plan.nodes.names.get(operation.node.index())?,
            key: operation.request.key,
            is_write: operation.request.function.is_mutation(),
            sent: operation.sent.seconds(),
            acknowledged: (operation.completion.outcome == Outcome::Ok).then(|| operation.done.seconds()),
        })
    }
}

impl ObservedRun<'_> {
    /// Whether a fault has hit the old leader and spared the new one. The probe also sees a change if two
    /// nodes claim to lead, as those of two roles may.
    fn is_failover(&self, old: &Leader, new: &Leader) -> bool {
        let is_between = |fault: &&&Fault| fault.start < new.at && fault.end > old.at;
        let mut faults = self.faults.iter().filter(is_between);
        faults.any(|fault| fault.nodes.contains(&old.node) && !fault.nodes.contains(&new.node))
    }

    fn is_alone(&self, fault: &Fault) -> bool {
        let is_apart = |other: &&Fault| other.id == fault.id || other.end < fault.start || other.start > fault.end;
        fault.nodes.len() == 1 && self.faults.iter().all(is_apart)
    }

    fn takeover(&self, fault: &Fault) -> Takeover {
        if fault.target != "leader" && self.was_just_hit(fault) {
            return Takeover::NotNeeded;
        }
        let (before, after) = self.leaders.split_at(self.leaders.partition_point(|leader| leader.at <= fault.start));
        let has_hit_leader = before.last().is_some_and(|leader| fault.nodes.contains(&leader.node));
        let successor = after.iter().find(|leader| !fault.nodes.contains(&leader.node));
        // The probe may see the new leader only after the heal.
        let elected = successor.map(|leader| leader.at).filter(|at| has_hit_leader && *at < self.next_start(fault));

        let owned = self.keys_owned_by_target(fault);
        let mut writes = Vec::from_iter(self.writes(fault.start..fault.end));
        writes.retain(|write| !fault.nodes.contains(write.node) && (owned.is_empty() || owned.contains(&write.key)));
        let resumed = first_acknowledged(writes.iter().copied()).filter(|at| *at < fault.end);
        // Writes that wait until the heal need the node, also if it is only a dependency of the others.
        let may_have_led = has_hit_leader || (before.is_empty() && (resumed.is_none() || self.was_serving(fault)));
        let did_writes_need_it = !owned.is_empty() || (may_have_led && have_stalled(&writes, fault));

        let taken_over = if did_writes_need_it { resumed.or(elected) } else { elected };
        match taken_over {
            Some(at) => Takeover::After(millis(at - fault.start)),
            None if self.have_keys_moved(fault, &owned) => Takeover::Within(millis(fault.end - fault.start)),
            None if has_hit_leader || did_writes_need_it => Takeover::NotWithin(millis(fault.end - fault.start)),
            None => Takeover::NotNeeded,
        }
    }

    /// Whether clients use the fault's node, and their writes had not stalled already.
    fn was_serving(&self, fault: &Fault) -> bool {
        let mut last_writes = BTreeMap::from_iter(self.writes(0.0..fault.start).map(|it| (it.node, it))).into_values();
        self.requests.iter().any(|request| fault.nodes.contains(request.node))
            && last_writes.any(|write| write.acknowledged.is_some_and(|at| at - write.sent <= MIN_STALL_SECONDS))
    }

    /// A new leader that waits for its only replica acknowledges nothing until the old leader is back.
    fn have_keys_moved(&self, fault: &Fault, owned: &[u32]) -> bool {
        let mut writes = self.writes(fault.start..self.next_start(fault)).filter(|write| write.acknowledged.is_some());
        writes.any(|write| owned.contains(&write.key) && !fault.nodes.contains(write.node))
    }

    fn was_just_hit(&self, fault: &Fault) -> bool {
        let recently = fault.start - PROBE_LAG_SECONDS..fault.start;
        self.faults.iter().any(|other| other.nodes == fault.nodes && recently.contains(&other.end))
    }

    /// The keys whose writes only the fault's node has acknowledged since the last heal. There are none if
    /// several nodes accept the writes of a key.
    fn keys_owned_by_target(&self, fault: &Fault) -> Vec<u32> {
        let healed = self.faults.iter().map(|other| other.end).filter(|end| *end < fault.start).fold(0.0, f64::max);
        let mut writes = Vec::from_iter(self.writes(healed..fault.start));
        writes.retain(|write| write.acknowledged.is_some_and(|at| at <= fault.start));
        let owners = BTreeMap::from_iter(writes.iter().map(|write| (write.key, write.node)));
        if writes.len() < owners.len() + MIN_REPEATED_WRITES || writes.iter().any(|it| owners[&it.key] != it.node) {
            return Vec::new();
        }
        owners.into_iter().filter(|(_, node)| fault.nodes.contains(node)).map(|(key, _)| key).collect()
    }

    fn catch_up_ms(&self, fault: &Fault) -> Option<u64> {
        let calm = fault.end..self.next_start(fault);
        let requests = self.requests.iter().filter(|it| calm.contains(&it.sent) && fault.nodes.contains(it.node));
        let served = first_acknowledged(requests).filter(|at| calm.contains(at))?;
        Some(millis(served - fault.end))
    }

    fn next_start(&self, fault: &Fault) -> f64 {
        self.faults.iter().map(|other| other.start).filter(|start| *start > fault.end).fold(f64::INFINITY, f64::min)
    }

    fn writes(&self, sent: Range<f64>) -> impl Iterator<Item = &SentRequest<'_>> {
        self.requests.iter().filter(move |request| request.is_write && sent.contains(&request.sent))
    }
}

/// Whether these writes, from during a fault, have stalled at each node. A standby refuses them anyway.
fn have_stalled(writes: &[&SentRequest<'_>], fault: &Fault) -> bool {
    let acknowledged = writes.iter().filter_map(|write| Some((write.acknowledged?, write.node)));
    let resumed = acknowledged.filter(|(at, _)| *at < fault.end).min_by(|one, other| one.0.total_cmp(&other.0));
    let first = writes.iter().find(|write| resumed.is_none_or(|(_, node)| write.node == node));
    first.is_some_and(|write| resumed.map_or(fault.end, |(at, _)| at) - write.sent > MIN_STALL_SECONDS)
}

fn first_acknowledged<'a>(requests: impl Iterator<Item = &'a SentRequest<'a>>) -> Option<f64> {
    requests.filter_map(|request| request.acknowledged).reduce(f64::min)
}

fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node has a character for each second: `+` is an acknowledged write, `-` a failed one, and `L`
    /// its election. `n1` is down from 7.5 s to 13.5 s.
    fn observe(lanes: [&str; 2]) -> (Takeover, Option<u64>) {
        let nodes = ["n1", "n2"].map(String::from);
        let fault = Fault { nodes: vec!["n1".into()], start: 7.5, end: 13.5, ..Fault::default() };
        let mut leaders = Vec::new();
        let mut requests = Vec::new();
        for (node, lane) in nodes.iter().zip(lanes) {
            for (mark, at) in lane.chars().zip((0u32..).map(f64::from)) {
                let acknowledged = (mark == '+').then_some(at);
                match mark {
                    'L' => leaders.push(Leader { at, node: node.clone(), term: 0 }),
                    '+' | '-' => requests.push(SentRequest { node, key: 0, is_write: true, sent: at, acknowledged }),
                    _ => {}
                }
            }
        }
        let run = ObservedRun { faults: vec![&fault], leaders: &leaders, requests };
        (run.takeover(&fault), run.catch_up_ms(&fault))
    }

    #[test]
    fn the_probe_shows_a_failover_and_writes_show_it_sooner() {
        assert_eq!(observe(["L", "            L"]), (Takeover::After(4_500), None));
        assert_eq!(observe(["L+++++++--------+", "++++++++--++L"]), (Takeover::After(2_500), Some(2_500)));
        assert_eq!(observe(["L", ""]).0, Takeover::NotWithin(6_000));
    }

    #[test]
    fn without_a_probe_writes_stall_or_move() {
        assert_eq!(observe(["++++++++", "++++++++---+"]).0, Takeover::After(3_500));
        assert_eq!(observe(["++++++++", "           +"]).0, Takeover::After(3_500));
        assert_eq!(observe(["++++++++", "++++++++------+"]).0, Takeover::NotWithin(6_000));
    }

    #[test]
    fn writes_may_show_the_new_leader_only_after_the_heal() {
        assert_eq!(observe(["++++++++------", "               +"]).0, Takeover::Within(6_000));
        assert_eq!(observe(["++++++++-------+", ""]).0, Takeover::NotWithin(6_000));
    }

    #[test]
    fn a_stall_is_no_failover_if_the_node_serves_no_client() {
        assert_eq!(observe(["", "++++++++---+"]).0, Takeover::NotNeeded);
        assert_eq!(observe(["-+-+----", "-+-+-------+"]).0, Takeover::NotNeeded, "it had begun before");
        assert_eq!(observe(["", "++++++++------+"]).0, Takeover::NotWithin(6_000), "nothing replaces it");
    }

    #[test]
    fn a_change_of_leader_is_a_failover_only_if_a_fault_has_hit_the_old_one() {
        let fault = Fault { nodes: vec!["n1".into()], start: 5.0, end: 9.0, ..Fault::default() };
        let run = ObservedRun { faults: vec![&fault], leaders: &[], requests: Vec::new() };
        let leader = |at, node: &str| Leader { at, node: node.into(), term: 0 };
        assert!(run.is_failover(&leader(1.0, "n1"), &leader(7.0, "n2")));
        assert!(!run.is_failover(&leader(1.0, "n2"), &leader(7.0, "n3")));
        assert!(!run.is_failover(&leader(10.0, "n1"), &leader(12.0, "n2")));
    }

    #[test]
    fn the_loss_of_a_follower_is_no_failover() {
        assert_eq!(observe(["++++++++", "++++++++++++"]).0, Takeover::NotNeeded);
        assert_eq!(observe(["++++++++", "L+++++++---+"]).0, Takeover::NotNeeded);
    }
}
