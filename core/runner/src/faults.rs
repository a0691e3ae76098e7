//! What the plan lets happen beside the load, and how far that has come: faults, and what an
//! operator asks for. Every fault keeps what proves that it bit.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use base::{Lies, NodeId, Time};
use fault::{ActiveFaults, FaultAction, Injection, LinkRule, Selector};
use history::{AdminOperation, Outcome};
use sut::LinkCounters;

use crate::backend::{Cluster, FaultEvidence, Traffic};
use crate::journal::Journal;
use crate::plan::AdminStep;
use crate::record::{AdminRecord, FaultRecord, LeaderRecord};
use sut::RunError;

/// How often somebody looks who leads, and whether the operator has an answer.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a fault that aims at the leader waits until there is one.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long an operator waits for what it asked. Servers may have to catch up, and leaders to be
/// found.
const ADMIN: Duration = Duration::from_secs(8);

/// The schedule of a run.
pub struct FaultScheduler {
    /// When the load phase began, from which all times count.
    start: Option<Time>,
    next_look: Time,
    moments: VecDeque<Moment>,
    in_force: ActiveFaults,
    open: BTreeMap<u32, Open>,
    /// What the operator has still to ask, each at its time or when the one before is answered.
    admin: VecDeque<AdminStep>,
    /// What it asks, since when; again if it certainly did not happen.
    asked: Option<(AdminStep, Time)>,
}

/// A fault begins or ends.
#[derive(Clone, Debug)]
struct Moment {
    /// When, from the start of the load phase.
    at: Duration,
    begins: bool,
    injection: Injection,
}

/// A fault in force.
struct Open {
    record: FaultRecord,
    changes: Vec<FaultAction>,
    /// Every change to a process or a machine was seen.
    seen: bool,
    /// What had passed over the links before.
    before: Traffic,
    /// The nodes whose disks it makes fail, and how many calls had failed there before.
    disks: BTreeMap<NodeId, u64>,
    /// The nodes that lie for it, and how; and the lies before it began.
    liars: BTreeMap<NodeId, Lies>,
    lies: (u64, u64),
}

impl FaultScheduler {
    /// Nothing happens before [`begin`](FaultScheduler::begin).
    pub fn new(faults: &[Injection], admin: &[AdminStep]) -> FaultScheduler {
        FaultScheduler {
            start: None,
            next_look: Time::ZERO,
            moments: moments(faults).into(),
            in_force: ActiveFaults::default(),
            open: BTreeMap::new(),
            admin: admin.to_vec().into(),
            asked: None,
        }
    }

    /// The load phase begins.
    pub fn begin(&mut self, start: Time) {
        self.start = Some(start);
    }

    /// When there is something to see to next, at the latest.
    pub fn next(&self) -> Time {
        self.next_look.min(self.next_moment())
    }

    /// Whether everything has happened, and everything is healed.
    pub fn is_over(&self) -> bool {
        self.moments.is_empty() && self.open.is_empty() && self.admin.is_empty() && self.asked.is_none()
    }

    /// Does what is due.
    ///
    /// # Errors
    /// If the journal cannot be written. What cannot be done to the world is evidence that does not
    /// hold.
    pub fn run_due(&mut self, world: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let now = world.now();
        if now >= self.next_look {
            self.next_look = now + POLL_INTERVAL;
            for change in world.elected() {
                journal.leader(&change)?;
                journal.metrics.leaders.push(change);
            }
            self.administer(world, journal)?;
        }
        while self.next_moment() <= now {
            let Some(Moment { begins, injection, .. }) = self.moments.pop_front() else { break };
            if begins {
                self.begin_fault(injection, world, journal)?
            } else {
                self.end_fault(injection.id, world, journal)?
            }
        }
        Ok(())
    }

    /// Ends what is in force; nothing else happens any more.
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn cancel(&mut self, world: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        self.moments.clear();
        self.admin.clear();
        self.asked = None;
        let left: Vec<u32> = self.open.keys().copied().collect();
        left.into_iter().try_for_each(|id| self.end_fault(id, world, journal))
    }

    /// When the next fault begins or ends.
    pub fn next_moment(&self) -> Time {
        self.start.zip(self.moments.front()).map_or(Time::MAX, |(start, moment)| start + moment.at)
    }

    fn begin_fault(
        &mut self,
        mut injection: Injection,
        world: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let (now, start) = (world.now(), self.start.unwrap_or_default());
        let leader = world.leader();
        let waits = injection.fault.target == Selector::Leader && leader.is_none() && world.expects_leader();
        if waits && now < start + injection.at + PATIENCE {
            self.schedule(Moment { at: now.since(start) + POLL_INTERVAL, begins: true, injection });
            return Ok(());
        }
        // A fault that begins late still lasts its whole time.
        let began = if now.since(start) > injection.at + POLL_INTERVAL / 2 { now.since(start) } else { injection.at };
        self.schedule(Moment {
            at: began.saturating_add(injection.lasts),
            begins: false,
            injection: injection.clone(),
        });
        if matches!(injection.fault.target, Selector::Leader | Selector::Follower) && leader.is_none() {
            let why = match world.expects_leader() {
                true => "no single node said that it leads",
                false => "assize cannot see who leads this system (for `kind = \"command\"`, set `system.leader`)",
            };
            journal.note(format!(
                "fault #{} hits a random node instead of the {}: {why}",
                injection.id, injection.fault.target
            ))?;
            injection.fault.target = Selector::Random;
        }
        let changes = injection.actions(&fault::ClusterView::new(world.nodes(), leader));
        let before = if links(&changes).next().is_some() { world.traffic() } else { Traffic::new() };
        let action = &injection.fault.action;
        let disks: BTreeMap<NodeId, u64> = match action.fails_disks() {
            true => machines(&changes).map(|node| (node, world.disk_errors(node))).collect(),
            false => BTreeMap::new(),
        };
        let mut found = match disks.is_empty() {
            true => world.change(&self.in_force.begin(injection.id, &changes)),
            false => world.fail_disks(&self.failing_disks().chain(disks.keys().copied()).collect()),
        };
        let how = action.lies();
        let liars: BTreeMap<NodeId, Lies> =
            if how.is_empty() { BTreeMap::new() } else { resumed(&changes).map(|node| (node, how)).collect() };
        let lies = if liars.is_empty() { (0, 0) } else { world.lies() };
        if !liars.is_empty() {
            found.extend(world.lie(&together(self.open.values().map(|open| &open.liars).chain([&liars]))));
        }
        if action.cuts_power() {
            found.extend(world.cut_power(&killed(&changes)));
        }
        let record = FaultRecord {
            id: injection.id,
            kind: injection.fault.kind.name.to_string(),
            target: injection.fault.target.to_string(),
            nodes: struck_nodes(&changes),
            text: injection.fault.to_string(),
            start_ns: now.nanos(),
            evidence: found.iter().map(|seen| seen.text.clone()).collect(),
            ..FaultRecord::default()
        };
        journal.fault_began(&record)?;
        let seen = !changes.is_empty() && found.iter().all(|seen| seen.holds);
        self.open.insert(injection.id, Open { record, changes, seen, before, disks, liars, lies });
        Ok(())
    }

    fn schedule(&mut self, moment: Moment) {
        let place = self.moments.partition_point(|other| other.order() <= moment.order());
        self.moments.insert(place, moment);
    }

    /// The nodes whose disks the faults in force make fail.
    fn failing_disks(&self) -> impl Iterator<Item = NodeId> {
        self.open.values().flat_map(|open| open.disks.keys().copied())
    }

    fn end_fault(&mut self, id: u32, world: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let mut found = world.change(&self.in_force.end(id));
        let Some(Open { mut record, changes, seen, before, disks, liars, lies }) = self.open.remove(&id) else {
            return Ok(());
        };
        if !disks.is_empty() {
            found.extend(world.fail_disks(&self.failing_disks().collect()));
            found.extend(disks.into_iter().map(|(node, before)| disk_errors(node, world.disk_errors(node) - before)));
        }
        if !liars.is_empty() {
            found.push(lied(lies, world.lies()));
            found.extend(world.lie(&together(self.open.values().map(|open| &open.liars))));
        }
        record.proven = seen && found.iter().all(|seen| seen.holds);
        if links(&changes).next().is_some() {
            let struck = struck_links(&changes, &before, &world.traffic());
            if struck.is_empty() && world.carries_messages() {
                record.evidence.push("nobody sent anything over these links while it lasted".into());
            } else {
                record.proven &= !struck.is_empty();
            }
            record.evidence.extend(struck);
        }
        record.evidence.extend(found.into_iter().map(|FaultEvidence { text, .. }| text));
        record.end_ns = world.now().nanos();
        record.evidence.extend(elections_since(&journal.metrics.leaders, record.start_ns));
        journal.fault_ended(&record)
    }

    fn administer(&mut self, world: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let (Some(start), now) = (self.start, world.now()) else { return Ok(()) };
        if let Some((planned, since)) = self.asked {
            let Some(done) = world.administered() else { return Ok(()) };
            if done.completion.outcome == Outcome::Fail && now < since + ADMIN {
                world.administer(planned.action, since + ADMIN);
            } else {
                self.asked = None;
                journal.administered(&AdminRecord::of(&AdminOperation { sent: since, ..done }))?;
            }
        } else if self.admin.front().is_some_and(|planned| start + planned.at <= now)
            && let Some(planned) = self.admin.pop_front()
        {
            self.asked = Some((planned, now));
            world.administer(planned.action, now + ADMIN);
        }
        Ok(())
    }
}

impl Moment {
    /// At the same instant, ends come before beginnings.
    fn order(&self) -> (Duration, bool, u32) {
        (self.at, self.begins, self.injection.id)
    }
}

/// When the faults of a schedule begin, in order of time. Each is given its end when it has begun.
fn moments(schedule: &[Injection]) -> Vec<Moment> {
    let beginning = |injection: &Injection| Moment { at: injection.at, begins: true, injection: injection.clone() };
    let mut moments: Vec<Moment> = schedule.iter().map(beginning).collect();
    moments.sort_by_key(Moment::order);
    moments
}

/// Who was seen to lead since, told as evidence.
fn elections_since(leaders: &[LeaderRecord], start_ns: u64) -> Vec<String> {
    let since = leaders.iter().filter(|leader| leader.at_ns > start_ns);
    let told = |leader: &LeaderRecord| {
        format!("{} leads since {:.1} s, epoch {}", leader.node, Time(leader.at_ns).seconds(), leader.epoch)
    };
    since.map(told).collect()
}

/// The links that a fault changes, and how.
fn links(changes: &[FaultAction]) -> impl Iterator<Item = ((NodeId, NodeId), LinkRule)> + '_ {
    changes.iter().filter_map(|change| match *change {
        FaultAction::Link { from, to, rule } => Some(((from, to), rule)),
        _ => None,
    })
}

/// What was done to traffic on the links of a fault. Those that nothing happened on are not worth a
/// line.
fn struck_links(changes: &[FaultAction], before: &Traffic, after: &Traffic) -> Vec<String> {
    let count = |traffic: &Traffic, link| -> LinkCounters { traffic.get(&link).copied().unwrap_or_default() };
    let during = links(changes).map(|(link, rule)| (link, rule, count(after, link) - count(before, link)));
    let struck = during.filter(|(.., during)| during.touched() > 0);
    struck.map(|((from, to), rule, during)| format!("{from} → {to}: {rule} ended: {during}")).collect()
}

/// The proof that a disk has failed.
fn disk_errors(node: NodeId, count: u64) -> FaultEvidence {
    let calls = if count == 1 { "1 call".into() } else { format!("{count} calls") };
    FaultEvidence { text: format!("{node}: {calls} failed with an I/O error"), holds: count > 0 }
}

/// The proof that somebody has lied: nobody has until he is believed.
fn lied(before: (u64, u64), after: (u64, u64)) -> FaultEvidence {
    // A node that was killed has forgotten its count.
    let (told, believed) = (after.0.saturating_sub(before.0), after.1.saturating_sub(before.1));
    FaultEvidence { text: format!("{told} lies were told, and {believed} of them acted on"), holds: believed > 0 }
}

/// Whoever lies for any of these faults, in all of its ways.
fn together<'a>(faults: impl Iterator<Item = &'a BTreeMap<NodeId, Lies>>) -> BTreeMap<NodeId, Lies> {
    let mut all = BTreeMap::new();
    for (node, lies) in faults.flatten() {
        let ways: &mut Lies = all.entry(*node).or_default();
        *ways = ways.or(*lies);
    }
    all
}

fn resumed(changes: &[FaultAction]) -> impl Iterator<Item = NodeId> + '_ {
    changes.iter().filter_map(|change| if let FaultAction::Resume(node) = change { Some(*node) } else { None })
}

fn machines(changes: &[FaultAction]) -> impl Iterator<Item = NodeId> + '_ {
    changes.iter().filter_map(|change| if let FaultAction::Machine { node, .. } = change { Some(*node) } else { None })
}

fn killed(changes: &[FaultAction]) -> Vec<NodeId> {
    let node = |change: &FaultAction| if let FaultAction::Kill(node) = change { Some(*node) } else { None };
    changes.iter().filter_map(node).collect()
}

/// The nodes that a fault strikes: those whose processes change, or the smaller side of the links
/// that change.
fn struck_nodes(changes: &[FaultAction]) -> Vec<String> {
    let mut touched: BTreeMap<NodeId, usize> = BTreeMap::new();
    for change in changes {
        match change {
            FaultAction::Kill(node)
            | FaultAction::Start(node)
            | FaultAction::Pause(node)
            | FaultAction::Resume(node)
            | FaultAction::Wipe(node)
            | FaultAction::Machine { node, .. } => {
                *touched.entry(*node).or_default() += 1;
            }
            FaultAction::Link { from, to, .. } => {
                *touched.entry(*from).or_default() += 1;
                *touched.entry(*to).or_default() += 1;
            }
            _ => {}
        }
    }
    // Each node of the smaller side loses more links than each of the larger.
    let most = touched.values().max().copied().unwrap_or(0);
    touched.into_iter().filter(|(_, count)| *count == most).map(|(node, _)| node.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_strikes_its_smaller_side() {
        let cut = |from: u16, to: u16| FaultAction::Link { from: NodeId(from), to: NodeId(to), rule: LinkRule::CLEAR };
        let minority = [cut(0, 2), cut(0, 3), cut(0, 4), cut(1, 2), cut(1, 3), cut(1, 4)];
        assert_eq!(struck_nodes(&minority), ["n1", "n2"]);
        assert_eq!(struck_nodes(&[FaultAction::Kill(NodeId(3))]), ["n4"]);
    }
}
