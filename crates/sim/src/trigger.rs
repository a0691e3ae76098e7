//! Injects faults in reaction to what an actor does, instead of at random times.
//!
//! Some bugs need two rare things to coincide, such as a crash within a few milliseconds after one
//! particular write. Randomly timed faults hardly ever achieve that. A [`Trigger`] makes the
//! coincidence a single event with its own probability: *when* an actor does something, *what*
//! fault hits it. Triggers are independent of the protocol, because they observe only an actor's
//! inputs, its writes and its reported state ([`proto::Actor::standing`],
//! [`proto::Actor::features`]).
//!
//! A trigger's effect is an ordinary [`SimFault`] at an instant, so a fault script reproduces it
//! without the trigger.

use std::ops::Range;
use std::time::Duration;

use base::{NodeId, Time, mix};
use proto::TimerId;
use serde::{Deserialize, Serialize};

use crate::choices::Stream;
use crate::core::{Participant, SimCore};
use crate::event::ParticipantId;
use crate::faults::{FaultAndHeal, crash_and_restart, cut_and_mend};
use crate::sim_fault::{Pairs, SimFault};
use crate::world::World;

/// A fault that hits a server when it does something specific.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trigger {
    /// The event that fires the trigger.
    pub when: TriggerEvent,
    /// Restricts the trigger to one of eight groups of event signatures (the role taken, the
    /// message received, ...), numbered from 1 in order of first appearance. 0 means all.
    pub focus: u8,
    /// Whether the probability falls with the number of earlier events of the same signature.
    /// Frequent events then fire the trigger no more often than rare ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rare: bool,
    /// The fault to inject.
    pub what: TriggerEffect,
    /// The probability of firing.
    pub chance: f64,
    /// The maximum delay of the fault. Half of the faults have none.
    pub delay: Duration,
    /// The duration of the fault (min, max).
    pub lasts: (Duration, Duration),
}

/// An action of a server that can fire a trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerEvent {
    /// The server issued a write that is not durable yet. Messages that do not depend on it are
    /// sent.
    Wrote,
    /// The server issued several writes in one step.
    WroteMore,
    /// The server's writes are durable, but it has not been notified yet.
    Synced,
    /// The server's abstract state ([`proto::Actor::features`]) changed.
    #[serde(rename = "turned")]
    StateChanged,
    /// The server's role or epoch changed.
    Epoch,
    /// The server took a role that no other has in this or a later epoch, such as a new leader.
    #[serde(rename = "alone")]
    Elected,
    /// A timer of the server is about to fire.
    Timer,
    /// The server handled an input. The signature is the state transition.
    Step,
    /// The server received an input. The signature is the kind of input.
    #[serde(rename = "heard")]
    Received,
    /// The server sends a message to another server. The signature is the kind of message.
    #[serde(rename = "said")]
    Sent,
}

/// The fault that a trigger injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerEffect {
    /// The server crashes.
    Crash,
    /// The server crashes, and only a prefix of its unsynced writes survives.
    CrashBetween,
    /// The server crashes mid-send. That message and the later ones of the same step are lost.
    #[serde(rename = "choke")]
    CrashMidSend,
    /// The server's disk becomes slow.
    SlowDisk,
    /// The server is paused.
    Pause,
    /// The server is isolated, in both directions or one.
    Isolate,
    /// The server is partitioned from one other server.
    #[serde(rename = "part")]
    CutOneLink,
    /// The servers are partitioned into two groups. The previous such partition is healed.
    #[serde(rename = "regroup")]
    Repartition,
    /// Split brain. The server is isolated. When this effect next hits another server, the cluster
    /// is split between the two, each with some of the others. Messages in flight between the sides
    /// are lost.
    #[serde(rename = "schism")]
    SplitBrain,
    /// The server's outgoing messages are lost, and its incoming ones are delayed.
    #[serde(rename = "deafen")]
    MuteAndDelay,
    /// The clocks of all other servers run fast.
    #[serde(rename = "outrun")]
    SpeedUpOthers,
    /// The server's incoming messages are increasingly delayed. Then its outgoing messages are lost
    /// and all other clocks run fast, so it receives stale messages while the others move on.
    #[serde(rename = "usurp")]
    StaleMessages,
    /// Another server crashes.
    CrashOther,
    /// All servers crash, as when the power of a building fails.
    CrashAll,
    /// The server's timer fires late, at the same instant as another server's.
    #[serde(rename = "tie")]
    AlignTimers,
    /// An old message is redelivered to the server.
    Replay,
    /// A burst of old messages is redelivered to the server.
    #[serde(rename = "echo")]
    ReplayBurst,
    /// An idle client sends the server an operation now.
    #[serde(rename = "ask")]
    ClientRequest,
    /// An idle admin client sends the server an admin operation now.
    Administer,
    /// The server's messages of one kind are held back.
    Hold,
    /// All held-back messages are delivered.
    Release,
}

/// How many old messages are replayed at once.
const BURST_LENGTH: u32 = 8;

/// The factor by which a disk is slowed.
const DISK_SLOWDOWN: u32 = 8;

/// An event signature counts as rare for this many occurrences.
const RARE_OCCURRENCES: u32 = 3;

/// Triggers stop firing after this many faults. One that fires at boot and crashes all servers
/// briefly would otherwise fire for ever.
const MAX_TRIGGERED_FAULTS: usize = 10_000;

/// The partition that a trigger has created.
#[derive(Clone, Debug, Default)]
pub(crate) struct TriggeredPartition {
    /// The links that were cut.
    links: Pairs,
    /// The index of the scheduled action that heals them.
    heal_index: usize,
    /// The server that was isolated, and waits for a rival to be elected.
    isolated: Option<u16>,
}

/// The faults that are planned for a server that is fed delayed messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct StaleServerPlan {
    /// The indices of its scheduled actions.
    action_indices: Range<usize>,
    /// Its incoming links.
    delayed: Pairs,
    /// When its outgoing links are cut.
    cut_at: Time,
    /// When all its faults are healed.
    healed_at: Time,
}

/// What a server reported after its last step, for detecting changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastObservation {
    features: u64,
    /// Role and epoch.
    standing: (&'static str, u64),
}

/// A server's step, as seen from outside.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedStep {
    /// Identifies the kind of input.
    pub(crate) input: u32,
    /// The abstract state after it.
    pub(crate) features: u64,
    /// The number of writes.
    pub(crate) writes: u32,
}

impl SimCore {
    /// Whether triggers or coverage need the servers' steps.
    #[inline]
    pub(crate) fn is_observed(&self) -> bool {
        self.faults.has_triggers() || self.options.coverage
    }

    /// Updates coverage and triggers after a server's step.
    pub(crate) fn observe_step(
        &mut self,
        who: ParticipantId,
        step: ObservedStep,
        standing: impl FnOnce() -> (&'static str, u64),
    ) {
        let last_observed = &mut self.participants[who.index()].last_observed;
        let before = std::mem::replace(&mut last_observed.features, step.features);
        let edge = mix(mix(u64::from(step.input), before), step.features);
        if self.options.coverage {
            self.trace.cover(edge, self.now);
        }
        let state_changed = before != step.features;
        // Epochs are persisted, so an epoch changes only together with a write.
        if state_changed || step.writes > 0 {
            self.observe_role(who, standing());
        }
        if !self.faults.has_triggers() {
            return;
        }
        self.on_event(who, TriggerEvent::Step, edge);
        self.on_event(who, TriggerEvent::Received, u64::from(step.input));
        if step.writes > 0 {
            self.on_event(who, TriggerEvent::Wrote, u64::from(step.input));
        }
        if step.writes > 1 {
            self.on_event(who, TriggerEvent::WroteMore, u64::from(step.input));
        }
        if state_changed {
            self.on_event(who, TriggerEvent::StateChanged, mix(before, step.features));
        }
    }

    fn observe_role(&mut self, who: ParticipantId, (role, epoch): (&'static str, u64)) {
        let last_observed = &mut self.participants[who.index()].last_observed;
        let (old_role, old_epoch) = std::mem::replace(&mut last_observed.standing, (role, epoch));
        let same_role = str_eq(old_role, role);
        if !same_role || old_epoch != epoch {
            if self.options.coverage {
                let cluster_state_hash = self.cluster_state_hash();
                self.trace.cover(cluster_state_hash, self.now);
            }
            self.on_event(who, TriggerEvent::Epoch, mix(hash_str(old_role), hash_str(role)));
        }
        let holds_role = |other: &&Participant| {
            str_eq(other.last_observed.standing.0, role) && other.last_observed.standing.1 >= epoch
        };
        if !same_role && self.participants[..self.servers].iter().filter(holds_role).count() == 1 {
            self.on_event(who, TriggerEvent::Elected, hash_str(role));
        }
    }

    /// Hashes the multiset of the servers' roles, epoch lags and up states.
    fn cluster_state_hash(&self) -> u64 {
        let servers = &self.participants[..self.servers];
        let latest = servers.iter().map(|server| server.last_observed.standing.1).max().unwrap_or(0);
        let hash_server = |server: &Participant| {
            let (role, epoch) = server.last_observed.standing;
            let epoch_lag = latest - epoch;
            mix(hash_str(role), epoch_lag.min(2) << 1 | u64::from(server.up))
        };
        servers.iter().fold(self.servers as u64, |sum, server| sum.wrapping_add(hash_server(server)))
    }

    /// Evaluates the triggers on a send. Returns whether the sender crashes before the message
    /// leaves.
    #[inline]
    pub(crate) fn on_send(&mut self, from: ParticipantId, to: ParticipantId, kind: &'static str) -> bool {
        let has_send_trigger = self.faults.triggers.iter().any(|trigger| trigger.when == TriggerEvent::Sent);
        if has_send_trigger && from.index().max(to.index()) < self.servers {
            let signature = self.links.kind_ids.number(kind);
            self.on_event(from, TriggerEvent::Sent, signature);
        }
        self.faults.crashing_sender == Some((from, self.now))
    }

    /// Evaluates every trigger for an event, and schedules those that fire.
    fn on_event(&mut self, who: ParticipantId, when: TriggerEvent, signature: u64) {
        for index in 0..self.faults.triggers.len() {
            if let Some(mut after) = self.try_fire(index, when, signature) {
                if when == TriggerEvent::Sent && self.faults.triggers[index].what == TriggerEffect::CrashMidSend {
                    self.faults.crashing_sender = Some((who, self.now));
                    after = Duration::ZERO;
                }
                // One nanosecond later, so that a fault script reproduces the same order of events.
                self.queue.push(self.now + after + Duration::from_nanos(1), self.faults.trigger_event(who, index));
            }
        }
    }

    /// Decides whether a trigger fires, and returns its delay.
    fn try_fire(&mut self, index: usize, when: TriggerEvent, signature: u64) -> Option<Duration> {
        let trigger = self.faults.triggers.get(index)?;
        let &Trigger { focus, rare, delay, mut chance, .. } = trigger;
        if trigger.when != when || (focus > 0 && self.faults.signature_group(index, signature) != focus) {
            return None;
        }
        if rare {
            let occurrences = self.faults.count_signature(mix(signature, index as u64));
            chance *= f64::from(RARE_OCCURRENCES) / f64::from(RARE_OCCURRENCES.max(occurrences));
        }
        if !self.choices.flip(Stream::FAULTS, chance) {
            return None;
        }
        let is_delayed = !delay.is_zero() && self.choices.choose(Stream::FAULTS, 2) == 1;
        Some(if is_delayed { self.choices.duration(Stream::FAULTS, (Duration::ZERO, delay)) } else { Duration::ZERO })
    }

    /// Evaluates the `Synced` triggers for a sync that completes at `ends`. The fault is scheduled
    /// 1 ns earlier, between the writes and their notification.
    pub(crate) fn on_sync_started(&mut self, who: ParticipantId, ends: Time) {
        for index in 0..self.faults.triggers.len() {
            if ends > self.now && self.try_fire(index, TriggerEvent::Synced, 0).is_some() {
                self.queue.push(Time(ends.0 - 1), self.faults.trigger_event(who, index));
            }
        }
    }

    /// Evaluates the timer trigger. If it fires, returns the deadline of another server's timer, to
    /// which this one is postponed.
    pub(crate) fn align_timer(&mut self, who: ParticipantId, timer: TimerId) -> Option<Time> {
        let index = self.faults.triggers.iter().position(|trigger| trigger.when == TriggerEvent::Timer)?;
        let within = self.faults.triggers[index].lasts.1;
        self.try_fire(index, TriggerEvent::Timer, u64::from(timer.0))?;
        let is_rival = |other: &ParticipantId| *other != who && self.participants[other.index()].up;
        let others = (0..self.servers as u16).map(ParticipantId).filter(is_rival);
        let deadlines = others.filter_map(|other| self.timer_due(other, timer));
        let later: Vec<Time> = deadlines.filter(|due| *due > self.now && *due <= self.now + within).collect();
        (!later.is_empty()).then(|| later[self.choices.choose(Stream::FAULTS, later.len() as u32) as usize])
    }
}

impl World {
    /// Injects the fault of a trigger that fired.
    pub(crate) fn inject_triggered(&mut self, who: ParticipantId, trigger: u8) {
        let Some(&Trigger { what, lasts, .. }) = self.core.faults.triggers.get(usize::from(trigger)) else { return };
        if !self.is_up(NodeId(who.0)) || self.core.faults.injected.len() > MAX_TRIGGERED_FAULTS {
            return;
        }
        match what {
            TriggerEffect::StaleMessages => return self.feed_stale_messages(who.0, lasts),
            TriggerEffect::Repartition => return self.repartition(who.0, lasts),
            TriggerEffect::SplitBrain => return self.split_leaders(who.0, lasts),
            _ => {}
        }
        for (fault, heal) in self.expand_effect(who, what) {
            if self.permits(&fault) {
                self.apply_fault(fault);
                heal.into_iter().for_each(|heal| self.schedule_action(heal, lasts));
            }
        }
    }

    /// Implements [`TriggerEffect::StaleMessages`]. The delay grows in small steps, because a gap would
    /// alert the server. Only one server is affected at a time: a new one replaces the previous one
    /// if the links of that one are not cut yet.
    fn feed_stale_messages(&mut self, node: u16, (min, max): (Duration, Duration)) {
        let now = self.core.now;
        let previous = self.core.faults.stale_server.clone();
        if now >= previous.cut_at && now < previous.healed_at {
            return;
        }
        if now < previous.cut_at {
            previous.action_indices.for_each(|position| self.core.faults.heals[position] = SimFault::Mend(Vec::new()));
            self.apply_fault(SimFault::Mend(previous.delayed));
        }
        let first = self.core.faults.heals.len();
        let step = Duration::from_millis(20 << self.core.choices.choose(Stream::FAULTS, 3));
        let steps = 1 + self.core.choices.choose(Stream::FAULTS, 6);
        let others = NodeId::all(self.core.servers).map(|other| other.0).filter(|other| *other != node);
        let (outgoing, incoming): (Pairs, Pairs) = others.map(|other| ((node, other), (other, node))).unzip();
        for nth in 1..=steps {
            let after = step * (nth - 1);
            self.schedule_action(SimFault::Delay(incoming.clone(), step * nth, Duration::ZERO), (after, after));
        }
        let cut_after = step * (steps + 1);
        self.schedule_action(SimFault::Cut(outgoing.clone()), (cut_after, cut_after));
        // It lasts until all delayed messages have arrived.
        let ends = cut_after + step * steps;
        self.apply_fault(SimFault::Drift(node, 0));
        for (fault, heal) in self.speed_up_others(node) {
            self.schedule_action(fault, (cut_after, cut_after));
            heal.into_iter().for_each(|heal| self.schedule_action(heal, (ends + min, ends + max)));
        }
        self.schedule_action(SimFault::Mend(incoming.clone()), (ends + min, ends + max));
        self.schedule_action(SimFault::Mend(outgoing), (ends + min, ends + max));
        let action_indices = first..self.core.faults.heals.len();
        self.core.faults.stale_server =
            StaleServerPlan { action_indices, delayed: incoming, cut_at: now + cut_after, healed_at: now + ends + max };
    }

    /// Translates an effect into faults and the actions that heal them.
    fn expand_effect(&mut self, who: ParticipantId, what: TriggerEffect) -> Vec<FaultAndHeal> {
        use TriggerEffect::*;
        let node = who.0;
        match what {
            Crash | CrashBetween | CrashMidSend if !self.may_crash(NodeId(node)) => Vec::new(),
            Crash | CrashMidSend => vec![crash_and_restart(node)],
            SlowDisk => vec![(SimFault::SlowDisk(node, DISK_SLOWDOWN), Some(SimFault::SlowDisk(node, 1)))],
            CrashBetween => {
                let unsynced = self.core.participants[who.index()].disk.unsynced() as u32;
                let kept = self.core.choices.choose(Stream::FAULTS, unsynced + 1);
                vec![(SimFault::CrashBetween(node, kept), Some(SimFault::Restart(node)))]
            }
            Pause => vec![(SimFault::Pause(node), Some(SimFault::Resume(node)))],
            Isolate => vec![cut_and_mend(self.random_links_of(NodeId(node)))],
            CutOneLink => {
                let other = self.other_than(NodeId(node));
                vec![cut_and_mend(vec![(node, other.0), (other.0, node)])]
            }
            MuteAndDelay => self.mute_and_delay(node),
            SpeedUpOthers => self.speed_up_others(node),
            // These have state: see the caller.
            StaleMessages | Repartition | SplitBrain => Vec::new(),
            CrashOther => {
                let others = NodeId::all(self.core.servers).filter(|other| other.0 != node && self.may_crash(*other));
                let others: Vec<NodeId> = others.collect();
                let index = self.core.choices.choose(Stream::FAULTS, others.len() as u32) as usize;
                others.get(index).map(|other| crash_and_restart(other.0)).into_iter().collect()
            }
            CrashAll => {
                let up = NodeId::all(self.core.servers).filter(|node| self.is_up(*node));
                up.map(|node| crash_and_restart(node.0)).collect()
            }
            ClientRequest => vec![(SimFault::Ask(node), None)],
            Administer => vec![(SimFault::Administer(node), None)],
            AlignTimers => Vec::new(), // applied before the timer fires
            Replay => {
                let index = self.core.choices.choose(Stream::FAULTS, 1 << 16);
                vec![(SimFault::Replay(self.core.links.replay_index_for(who, index)), None)]
            }
            ReplayBurst => {
                let first = self.core.choices.choose(Stream::FAULTS, 1 << 16);
                let index = |position| self.core.links.replay_index_for(who, first + BURST_LENGTH * position);
                (0..BURST_LENGTH).map(index).map(|index| (SimFault::Replay(index), None)).collect()
            }
            Hold => {
                let kinds = self.core.links.kinds().len() as u32;
                let kind = self.core.choices.choose(Stream::FAULTS, kinds) as usize;
                let kind = self.core.links.kinds().get(kind).map(|kind| (*kind).to_owned());
                kind.map(|kind| (SimFault::Hold(node, kind), Some(SimFault::Release(node)))).into_iter().collect()
            }
            Release => NodeId::all(self.core.servers).map(|node| (SimFault::Release(node.0), None)).collect(),
        }
    }

    /// Partitions the server and a random group from all others. In half of the cases, messages in
    /// flight still arrive.
    fn repartition(&mut self, node: u16, lasts: (Duration, Duration)) {
        let all = 0..self.core.servers as u16;
        let joins = |other: &u16| *other != node && self.core.choices.choose(Stream::FAULTS, 2) == 1;
        let mut side: Vec<u16> = all.filter(joins).collect();
        if side.len() + 1 == self.core.servers {
            side.clear();
        }
        side.push(node);
        let drops_in_flight = self.core.choices.choose(Stream::FAULTS, 2) == 1;
        self.partition_off(&side, drops_in_flight, lasts);
    }

    /// Isolates the server, or splits the cluster between it and the previously isolated one.
    fn split_leaders(&mut self, node: u16, lasts: (Duration, Duration)) {
        let rival = self.core.faults.partition.isolated.filter(|rival| *rival != node);
        let mut side = rival.map_or(Vec::new(), |rival| self.half_of(|other| other != node && other != rival));
        side.push(node);
        self.partition_off(&side, true, lasts);
        self.core.faults.partition.isolated = rival.is_none().then_some(node);
    }

    /// A random half of these servers, rounded up or down at random.
    fn half_of(&mut self, is_candidate: impl Fn(u16) -> bool) -> Vec<u16> {
        let mut pool: Vec<u16> = (0..self.core.servers as u16).filter(|node| is_candidate(*node)).collect();
        let round_up = self.core.choices.choose(Stream::FAULTS, 2) as usize;
        let size = (pool.len() + round_up) / 2;
        (0..size).map(|_| pool.remove(self.core.choices.choose(Stream::FAULTS, pool.len() as u32) as usize)).collect()
    }

    /// Partitions `side` from the other servers, after healing the previous triggered partition.
    fn partition_off(&mut self, side: &[u16], drops_in_flight: bool, lasts: (Duration, Duration)) {
        let others = (0..self.core.servers as u16).filter(|node| !side.contains(node));
        let cut: Pairs = others.flat_map(|b| side.iter().flat_map(move |a| [(*a, b), (b, *a)])).collect();
        let before = std::mem::take(&mut self.core.faults.partition);
        if !before.links.is_empty() {
            self.core.faults.heals[before.heal_index] = SimFault::Mend(Vec::new());
            self.apply_fault(SimFault::Mend(before.links));
        }
        self.apply_fault(if drops_in_flight { SimFault::Sever(cut.clone()) } else { SimFault::Cut(cut.clone()) });
        self.core.faults.partition =
            TriggeredPartition { links: cut.clone(), heal_index: self.core.faults.heals.len(), isolated: None };
        self.schedule_action(SimFault::Mend(cut), lasts);
    }

    /// Speeds up the clocks of all other servers, within the protocol's tolerance.
    fn speed_up_others(&self, node: u16) -> Vec<FaultAndHeal> {
        let fast = self.fast_clock_ppm();
        let others = NodeId::all(self.core.servers).filter(|other| other.0 != node);
        others.map(|other| (SimFault::Drift(other.0, fast), Some(SimFault::Drift(other.0, 0)))).collect()
    }

    /// Drops a server's outgoing messages and delays its incoming ones, so that its view goes
    /// stale.
    fn mute_and_delay(&mut self, node: u16) -> Vec<FaultAndHeal> {
        let delay = Duration::from_millis(25 << self.core.choices.choose(Stream::FAULTS, 5));
        let others = NodeId::all(self.core.servers).map(|other| other.0).filter(|other| *other != node);
        let (outgoing, incoming): (Pairs, Pairs) = others.map(|other| ((node, other), (other, node))).unzip();
        vec![(SimFault::Delay(incoming.clone(), delay, delay), Some(SimFault::Mend(incoming))), cut_and_mend(outgoing)]
    }
}

/// Whether two static strings are equal. Their addresses usually match, which avoids comparing the
/// bytes.
#[inline]
pub(crate) fn str_eq(a: &'static str, b: &'static str) -> bool {
    std::ptr::eq(a, b) || a == b
}

/// The group of a signature, from 1 to 8.
pub(crate) fn hash_group(signature: u64) -> u8 {
    (mix(signature, 0) % 8) as u8 + 1
}

fn hash_str(text: &str) -> u64 {
    text.bytes().fold(0, |sum, byte| mix(sum, u64::from(byte)))
}

/// Numbers frequently used static strings, such as message kinds. A string is looked up by its
/// address.
#[derive(Clone, Debug, Default)]
pub(crate) struct StrInterner(Vec<(&'static str, u64)>);

impl StrInterner {
    #[inline]
    pub(crate) fn number(&mut self, text: &'static str) -> u64 {
        match self.0.iter().find(|(interned, _)| std::ptr::eq(*interned, text)) {
            Some((_, number)) => *number,
            None => self.add(text),
        }
    }

    #[cold]
    fn add(&mut self, text: &'static str) -> u64 {
        self.0.push((text, hash_str(text)));
        hash_str(text)
    }
}
