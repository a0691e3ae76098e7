//! SWIM's failure detector (Das, Gupta & Motivala 2002), with the extensions of Lifeguard (Dadgar,
//! Phillips & Currey 2017).
//!
//! In each period a member probes one other member. If no acknowledgement arrives in time, it asks
//! a few others to probe indirectly, because the fault may be in one link or in itself. If none
//! reaches the target, the target becomes a suspect. All members, including the suspect, are told.
//! A suspect that does not refute within a few periods is declared dead.

use std::collections::VecDeque;
use std::time::Duration;

use base::{NodeId, Rng, Time};

use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::{MemberUpdate, Message};
use crate::permutation::{NodePermutation, pick};
use crate::server::{Ctx, Event, NACK, PERIOD, PROBE_TIMEOUT, SUSPECT, Server};
use crate::settings::ACCUSERS;
use crate::status::{Condition, MemberStatus};

/// The limit of Lifeguard's local health score. Timeouts are multiplied by the score plus one.
const MAX_HEALTH_SCORE: u32 = 8;
/// The shortest timer. On a fast clock a timer may fire just before its deadline, and would spin.
const MIN_TIMER: Duration = Duration::from_millis(1);

/// The probing state of a member.
#[derive(Clone, Debug)]
pub(crate) struct Detector {
    /// Numbers the probes. It starts at a random value, so that replies to probes from before a
    /// restart are ignored.
    number: u64,
    probe: Option<Probe>,
    round: NodePermutation,
    /// The local health score; 0 is healthy.
    pub health: u32,
    /// Probes on behalf of others, in order of time.
    relayed: VecDeque<IndirectProbe>,
}

#[derive(Clone, Copy, Debug)]
struct Probe {
    node: NodeId,
    number: u64,
    is_answered: bool,
    /// When indirect probes were requested, from how many members, and of how many candidates.
    indirect: Option<(Time, usize, usize)>,
    /// How many of those members sent a nack.
    nacks: usize,
}

#[derive(Clone, Copy, Debug)]
struct IndirectProbe {
    number: u64,
    by: NodeId,
    their_number: u64,
    due: Time,
}

/// The suspicion of an unresponsive member.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    since: Time,
    /// The members that suspect it independently.
    pub accusers: Vec<NodeId>,
    /// Whether this member has been an accuser since its last boot.
    pub is_own: bool,
    /// Whether this member has notified the suspect.
    pub is_notified: bool,
}

impl Suspicion {
    pub(crate) fn new(since: Time) -> Self {
        Suspicion { since, accusers: Vec::new(), is_own: false, is_notified: false }
    }
}

impl Detector {
    pub(crate) fn new(rng: &mut Rng) -> Self {
        let number = rng.next_u64() >> 16;
        Detector { number, probe: None, round: NodePermutation::default(), health: 0, relayed: VecDeque::new() }
    }

    pub(crate) fn features(&self) -> u64 {
        self.probe.map_or(0, |probe| 1 + u64::from(probe.is_answered) + 2 * u64::from(probe.indirect.is_some()))
    }

    fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }
}

/// Probes.
impl Server {
    /// Evaluates the finished period's probe, and starts the next.
    pub(crate) fn on_period(&mut self, ctx: Ctx) {
        let unanswered = |probe: &Probe| !probe.is_answered && self.view.get(probe.node).is_member();
        if let Some(probe) = self.detector.probe.filter(unanswered) {
            self.probe_indirectly(ctx);
            if self.extend_period(ctx) {
                return;
            }
            self.on_failure(ctx, self.detector.probe.unwrap_or(probe));
        }
        self.detector.probe = None;
        ctx.out.set_timer(PERIOD, self.settings.period * self.timeout_multiplier());
        let nodes = self.settings.nodes;
        let mut next = (0..nodes).map(|_| self.detector.round.next(ctx.rng, nodes));
        let next = next.find(|node| *node != self.me && self.view.get(*node).is_member());
        let Some(node) = next else { return };
        let number = self.detector.next_number();
        self.detector.probe = Some(Probe { node, number, is_answered: false, indirect: None, nacks: 0 });
        let news = self.updates_for(node);
        self.send_membership(ctx, node, Message::Ping { number, news });
        ctx.out.set_timer(PROBE_TIMEOUT, self.settings.timeout * self.timeout_multiplier());
    }

    /// The direct probe timed out. Requests indirect probes, once.
    pub(crate) fn probe_indirectly(&mut self, ctx: Ctx) {
        let is_due = |probe: &Probe| !probe.is_answered && probe.indirect.is_none();
        let Some(probe) = self.detector.probe.filter(is_due) else { return };
        let me = self.me;
        let Probe { node, number, .. } = probe;
        let can_help = |other: NodeId| other != me && other != node && self.view.get(other).is_member();
        let relays = if self.has(PlantedBug::NobodyElseAsked) { 0 } else { self.settings.relays };
        let helpers = pick(ctx.rng, self.settings.nodes, relays, can_help);
        let candidates = self.view.members().saturating_sub(2).min(self.settings.relays);
        self.detector.probe = Some(Probe { indirect: Some((ctx.now.monotonic, helpers.len(), candidates)), ..probe });
        for helper in helpers {
            let news = self.updates_for(helper);
            self.send_membership(ctx, helper, Message::Relay { number, node, news });
        }
    }

    /// A member that was itself delayed (a pause, a slow disk) requests indirect probes late. They
    /// still get their full timeout.
    fn extend_period(&mut self, ctx: Ctx) -> bool {
        let Some((at, 1.., _)) = self.detector.probe.and_then(|probe| probe.indirect) else { return false };
        let remaining = (at + self.settings.timeout * self.timeout_multiplier()).since(ctx.now.monotonic);
        if remaining.is_zero() {
            return false;
        }
        ctx.out.mark(Mark::Postponed);
        ctx.out.set_timer(PERIOD, remaining.max(MIN_TIMER));
        true
    }

    pub(crate) fn on_ack(&mut self, ctx: Ctx, from: NodeId, number: u64) {
        if let Some(probe) = self.detector.probe.as_mut().filter(|probe| probe.number == number) {
            if !std::mem::replace(&mut probe.is_answered, true) {
                if probe.node != from {
                    ctx.out.mark(Mark::ByRelay);
                }
                self.adjust_health(ctx, -1);
            }
        } else if let Some(position) = self.detector.relayed.iter().position(|relayed| relayed.number == number)
            && let Some(IndirectProbe { by, their_number, .. }) = self.detector.relayed.remove(position)
        {
            let news = self.updates_for(by);
            self.send_membership(ctx, by, Message::Ack { number: their_number, news });
        }
    }

    pub(crate) fn on_nack(&mut self, number: u64) {
        if let Some(probe) = self.detector.probe.as_mut().filter(|probe| probe.number == number) {
            probe.nacks += 1;
        }
    }

    /// Probes `node` on behalf of another member.
    pub(crate) fn on_relay(&mut self, ctx: Ctx, by: NodeId, their_number: u64, node: NodeId) {
        if node.index() >= self.settings.nodes || node == self.me {
            return;
        }
        let number = self.detector.next_number();
        let due = ctx.now.monotonic + self.nack_after();
        if self.detector.relayed.is_empty() {
            ctx.out.set_timer(NACK, self.nack_after());
        }
        self.detector.relayed.push_back(IndirectProbe { number, by, their_number, due });
        let news = self.updates_for(node);
        self.send_membership(ctx, node, Message::Ping { number, news });
    }

    /// Sends nacks for indirect probes that timed out. They show that this member is reachable.
    pub(crate) fn on_late_relays(&mut self, ctx: Ctx) {
        let now = ctx.now.monotonic;
        while self.detector.relayed.front().is_some_and(|relayed| relayed.due <= now)
            && let Some(expired) = self.detector.relayed.pop_front()
        {
            self.send_membership(ctx, expired.by, Message::Nack { number: expired.their_number });
        }
        if let Some(next) = self.detector.relayed.front() {
            ctx.out.set_timer(NACK, next.due.since(now).max(MIN_TIMER));
        }
    }

    /// Early enough to reach the requester before its own timeout.
    fn nack_after(&self) -> Duration {
        self.settings.timeout * 4 / 5
    }

    /// Raises or lowers the local health score.
    pub(crate) fn adjust_health(&mut self, ctx: Ctx, change: i32) {
        if !self.settings.lifeguard {
            return;
        }
        let health = &mut self.detector.health;
        *health = health.saturating_add_signed(change).min(MAX_HEALTH_SCORE);
        if *health > 1 && change > 0 {
            ctx.out.mark(Mark::HealthDegraded);
        }
    }

    /// The factor for timeouts. A slow member would otherwise suspect healthy ones.
    fn timeout_multiplier(&self) -> u32 {
        1 + self.detector.health
    }
}

/// Suspicions.
impl Server {
    fn on_failure(&mut self, ctx: Ctx, probe: Probe) {
        let (asked, others) = probe.indirect.map_or((0, 0), |(_, asked, others)| (asked, others));
        self.adjust_health(ctx, 1 + i32::from(probe.nacks < asked));
        let me = self.me;
        let node = probe.node;
        let standing = self.view.get(probe.node);
        self.events.push(Event::Accused { node, asked, others });
        let standing = standing.with_condition(Condition::Suspect);
        self.apply_update(ctx, MemberUpdate { node, standing, accusers: vec![me] });
        self.notify_suspect(ctx, node);
    }

    /// How long a suspect has to refute. Each independent accuser makes a local fault less likely,
    /// and shortens it (Lifeguard's dynamic timeout).
    fn suspicion_timeout(&self, accusers: usize) -> Duration {
        let members = self.view.members();
        let (min, max) = self.settings.suspicion_range(members);
        let needed = ACCUSERS.min(members.saturating_sub(2));
        if needed == 0 {
            return min;
        }
        let confirmations = accusers.saturating_sub(1).min(needed) as f64;
        let fraction = (confirmations + 1.0).ln() / (needed as f64 + 1.0).ln();
        max.saturating_sub((max - min).mul_f64(fraction.min(1.0))).max(min)
    }

    /// Sets the timer for the earliest suspicion deadline.
    pub(crate) fn set_suspicion_timer(&self, ctx: Ctx) {
        let remaining = |suspicion: &Suspicion| self.deadline_of(suspicion).since(ctx.now.monotonic);
        if let Some(remaining) = self.suspects.values().map(remaining).min() {
            ctx.out.set_timer(SUSPECT, remaining.max(MIN_TIMER));
        }
    }

    fn deadline_of(&self, suspicion: &Suspicion) -> Time {
        suspicion.since + self.suspicion_timeout(suspicion.accusers.len())
    }

    pub(crate) fn on_suspects_due(&mut self, ctx: Ctx) {
        let is_due = |suspicion: &Suspicion| self.deadline_of(suspicion) <= ctx.now.monotonic;
        let due = self.suspects.iter().filter(|(_, suspicion)| is_due(suspicion)).map(|(node, _)| *node);
        for node in due.collect::<Vec<_>>() {
            self.declare_dead(ctx, node);
        }
        self.set_suspicion_timer(ctx);
    }

    fn declare_dead(&mut self, ctx: Ctx, node: NodeId) {
        ctx.out.mark(Mark::DeclaredDead);
        if let Some(suspicion) = self.suspects.get(&node).filter(|suspicion| suspicion.is_own) {
            self.events.push(Event::Buried { node, was_told: suspicion.is_notified });
        }
        let incarnation = self.view.get(node).incarnation() + u32::from(self.has(PlantedBug::RaisesForOthers));
        let standing = MemberStatus::new(incarnation, Condition::Dead);
        self.apply_update(ctx, MemberUpdate { node, standing, accusers: Vec::new() });
    }
}
