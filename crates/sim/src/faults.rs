//! The random fault scheduler of a simulation, and the two-phase run that checks safety under
//! faults and then progress without them.

use std::time::Duration;

use base::{NodeId, Seed, Time};
use serde::{Deserialize, Serialize};

use crate::choices::Stream;
use crate::core::{SimCore, Violation};
use crate::event::{Event, ParticipantId};
use crate::sim_fault::{Pairs, SimFault};
use crate::trace::Transcript;
use crate::trigger::{StaleServerPlan, Trigger, TriggerEffect, TriggerEvent, TriggeredPartition, hash_group};
use crate::world::World;

/// Mean time between faults of a kind, and how long one lasts (from, to). A mean of zero means
/// never.
pub type Rate = (Duration, (Duration, Duration));

/// Which faults are injected, how often and for how long. Faults that the protocol does not claim
/// to tolerate are omitted ([`World::permits`]).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultMix {
    /// Crashes, and how long a node stays down.
    pub crash: Rate,
    /// Partitions.
    pub partition: Rate,
    /// Pauses.
    pub pause: Rate,
    /// Periods in which a server's clocks run three times as fast.
    pub drift: Rate,
    /// Jumps of a server's wall clock.
    pub jump: Rate,
    /// Periods in which a server's links are slow, in one or both directions.
    pub slow_link: Rate,
    /// Periods in which a server's links lose many messages.
    pub flaky_link: Rate,
    /// Replays of old messages.
    pub replay: Rate,
    /// Periods in which a server's disk is slow.
    pub slow_disk: Rate,
    /// Failed syncs, and how long the halted server stays down.
    pub fail_disk: Rate,
    /// Full disks.
    pub fill_disk: Rate,
    /// Servers that lose their disk, and how long they stay down.
    pub wipe: Rate,
    /// Bit rot, and the time until the machine is replaced, if the protocol tolerates that.
    pub rot: Rate,
    /// The share of writing steps after which the node crashes, at once or within two syncs. This
    /// finds durability bugs far sooner than randomly timed crashes.
    pub crash_after_write: f64,
    /// The faults that are triggered by what servers do.
    pub triggers: Vec<Trigger>,
    /// The maximum number of nodes that are down at once.
    pub most_down: usize,
}

impl FaultMix {
    /// No faults.
    pub fn none() -> Self {
        let never = (Duration::ZERO, (Duration::ZERO, Duration::ZERO));
        FaultMix {
            crash: never,
            partition: never,
            pause: never,
            drift: never,
            jump: never,
            slow_link: never,
            flaky_link: never,
            replay: never,
            slow_disk: never,
            fail_disk: never,
            fill_disk: never,
            wipe: never,
            rot: never,
            crash_after_write: 0.0,
            triggers: Vec::new(),
            most_down: usize::MAX,
        }
    }

    /// A crash about every 2 s (down 50 ms to 1 s), a partition about every 3 s (100 ms to 2 s), a
    /// pause about every 5 s (50 ms to 1 s), and now and then a crash right after a write.
    pub fn rough() -> Self {
        let ms = Duration::from_millis;
        FaultMix {
            crash: (ms(2000), (ms(50), ms(1000))),
            partition: (ms(3000), (ms(100), ms(2000))),
            pause: (ms(5000), (ms(50), ms(1000))),
            crash_after_write: 0.002,
            ..Self::none()
        }
    }

    /// Adds the trigger that implements `crash_after_write`.
    fn set_trigger_after_write(&mut self, sync: Duration) {
        if self.crash_after_write > 0.0 {
            let chance = self.crash_after_write;
            let delay = sync * 2;
            let lasts = self.crash.1;
            let when = TriggerEvent::Wrote;
            let what = TriggerEffect::Crash;
            self.triggers.push(Trigger { when, focus: 0, rare: false, what, chance, delay, lasts });
        }
    }

    fn rate(&self, kind: RandomFaultKind) -> Rate {
        match kind {
            RandomFaultKind::Crash => self.crash,
            RandomFaultKind::Partition => self.partition,
            RandomFaultKind::Pause => self.pause,
            RandomFaultKind::Drift => self.drift,
            RandomFaultKind::Jump => self.jump,
            RandomFaultKind::SlowLink => self.slow_link,
            RandomFaultKind::FlakyLink => self.flaky_link,
            RandomFaultKind::Replay => self.replay,
            RandomFaultKind::SlowDisk => self.slow_disk,
            RandomFaultKind::FailDisk => self.fail_disk,
            RandomFaultKind::FillDisk => self.fill_disk,
            RandomFaultKind::Wipe => self.wipe,
            RandomFaultKind::Rot => self.rot,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RandomFaultKind {
    Crash,
    Partition,
    Pause,
    Drift,
    Jump,
    SlowLink,
    FlakyLink,
    Replay,
    SlowDisk,
    FailDisk,
    FillDisk,
    Wipe,
    Rot,
}

const KINDS: [RandomFaultKind; 13] = {
    use RandomFaultKind::*;
    [Crash, Partition, Pause, Drift, Jump, SlowLink, FlakyLink, Replay, SlowDisk, FailDisk, FillDisk, Wipe, Rot]
};

/// A fault, and the action that heals it unless it ends by itself.
pub(crate) type FaultAndHeal = (SimFault, Option<SimFault>);

pub(crate) fn crash_and_restart(node: u16) -> FaultAndHeal {
    (SimFault::Crash(node), Some(SimFault::Restart(node)))
}

pub(crate) fn cut_and_mend(links: Pairs) -> FaultAndHeal {
    (SimFault::Cut(links.clone()), Some(SimFault::Mend(links)))
}

/// How far a wall clock jumps, at most: 10 s.
const MAX_CLOCK_JUMP_NS: u64 = 10_000_000_000;

/// The active faults and the scheduled ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultScheduler {
    mix: Option<FaultMix>,
    /// The triggers of the mix. Every step checks whether there are any.
    pub(crate) triggers: Vec<Trigger>,
    /// Counts fault phases. Events queued by an earlier phase are ignored.
    round: u32,
    /// The action that heals each fault so far.
    pub(crate) heals: Vec<SimFault>,
    /// The faults so far, with their times.
    pub(crate) injected: Vec<(Time, SimFault)>,
    /// The faults of a fault script.
    script: Vec<SimFault>,
    /// The senders and kinds of messages that are being held back.
    pub(crate) holds: Vec<(ParticipantId, String)>,
    /// The held-back messages.
    pub(crate) held: Vec<Event>,
    /// The state of [`TriggerEffect::StaleMessages`].
    pub(crate) stale_server: StaleServerPlan,
    /// The links on which messages in flight are lost too.
    pub(crate) severed: Pairs,
    /// The last partition by [`TriggerEffect::Repartition`] or [`TriggerEffect::SplitBrain`].
    pub(crate) partition: TriggeredPartition,
    /// A server whose remaining messages at this instant are dropped.
    pub(crate) crashing_sender: Option<(ParticipantId, Time)>,
    /// How often each event signature occurred, indexed by its hash.
    signature_counts: Vec<u32>,
    /// For each trigger, the signatures of its events in order of first appearance.
    signatures: Vec<Vec<u64>>,
}

/// How many event signatures are distinguished.
const MAX_SIGNATURES: usize = 1024;
/// A trigger numbers this many signatures in order of appearance, and the others by a hash.
const ORDERED_SIGNATURES: usize = 24;

impl FaultScheduler {
    #[inline]
    pub(crate) fn has_triggers(&self) -> bool {
        !self.triggers.is_empty()
    }

    /// Counts an occurrence of a signature, and returns the new count.
    pub(crate) fn count_signature(&mut self, signature: u64) -> u32 {
        self.signature_counts.resize(MAX_SIGNATURES, 0);
        let count = &mut self.signature_counts[signature as usize % MAX_SIGNATURES];
        *count += 1;
        *count
    }

    /// The group of this signature among the trigger's events, from 1 to 8.
    pub(crate) fn signature_group(&mut self, trigger: usize, signature: u64) -> u8 {
        if self.signatures.len() <= trigger {
            self.signatures.resize(trigger + 1, Vec::new());
        }
        let signatures = &mut self.signatures[trigger];
        if signatures.len() < ORDERED_SIGNATURES && !signatures.contains(&signature) {
            signatures.push(signature);
        }
        let position = signatures.iter().position(|other| *other == signature);
        position.map_or_else(|| hash_group(signature), |position| (position % 8) as u8 + 1)
    }

    /// The event for a trigger that fired.
    pub(crate) fn trigger_event(&self, who: ParticipantId, trigger: usize) -> Event {
        Event::Triggered { who, trigger: trigger as u8, round: self.round }
    }

    /// Whether this fault phase is still the current one.
    pub(crate) fn is_round(&self, round: u32) -> bool {
        self.round == round
    }
}

/// A run in two phases: faults for a while, then no faults and a check for progress.
#[derive(Clone, Debug)]
pub struct TwoPhaseRun {
    /// The faults of the first phase.
    pub faults: FaultMix,
    /// The duration of the first phase, in which faults are injected.
    pub storm: Duration,
    /// The time after the fault phase within which each driven client must get an `ok` for a new
    /// operation.
    pub progress_within: Duration,
}

/// Why a two-phase run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An invariant was violated.
    Unsafe(Violation),
    /// Some clients got no `ok` in time after the faults.
    Stuck {
        /// The clients without progress, from 0.
        clients: Vec<u32>,
        /// How long they waited.
        waited: Duration,
        /// The seed that determines the run.
        seed: Seed,
    },
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Failure::Unsafe(violation) => violation.fmt(f),
            Failure::Stuck { clients, waited, seed } => {
                let waited = base::units::show_duration(*waited);
                write!(f, "no progress: {} clients got no `ok` in {waited} without faults (seed {seed})", clients.len())
            }
        }
    }
}

impl std::error::Error for Failure {}

impl From<Violation> for Failure {
    fn from(violation: Violation) -> Self {
        Failure::Unsafe(violation)
    }
}

impl World {
    /// Runs both phases. The world must have driven clients ([`World::drive`]), whose load must
    /// last until the end.
    pub fn run_two_phase(&mut self, run: &TwoPhaseRun) -> Result<(), Failure> {
        self.start_faults(run.faults.clone());
        self.run_for(run.storm)?;
        self.stop_faults();
        let healed_at = self.now();
        if self.run_until(run.progress_within, progress_check(healed_at))? {
            return Ok(());
        }
        let clients = self.core.operations.without_progress(healed_at);
        Err(Failure::Stuck { clients, waited: run.progress_within, seed: self.core.options.seed })
    }

    /// Starts injecting random faults.
    pub fn start_faults(&mut self, mut mix: FaultMix) {
        mix.set_trigger_after_write(self.core.options.disk.sync.1);
        self.core.faults.triggers = std::mem::take(&mut mix.triggers);
        self.core.faults.mix = Some(mix);
        self.core.faults.round += 1;
        (0..KINDS.len() as u8).for_each(|kind| self.schedule_random_fault(kind));
    }

    /// Runs a fault script: applies each fault at its time.
    pub fn schedule_faults(&mut self, script_faults: &[(Time, SimFault)]) {
        for (at, fault) in script_faults {
            let index = self.core.faults.script.len() as u32;
            self.core.faults.script.push(fault.clone());
            self.core.queue.push((*at).max(self.core.now), Event::Act { index });
        }
    }

    /// The faults injected so far, as a script for [`schedule_faults`](Self::schedule_faults).
    pub fn injected_faults(&self) -> &[(Time, SimFault)] {
        &self.core.faults.injected
    }

    /// Heals all faults, including manual ones: restores links, disks and clocks, resumes paused
    /// nodes and restarts crashed ones.
    pub fn stop_faults(&mut self) {
        let faults = &mut self.core.faults;
        faults.mix = None;
        faults.round += 1;
        faults.triggers.clear();
        faults.heals.clear();
        faults.stale_server = StaleServerPlan::default();
        faults.partition = TriggeredPartition::default();
        faults.script.clear();
        self.heal();
        for node in NodeId::all(self.core.servers) {
            self.release_held(ParticipantId(node.0));
            self.apply_as_step(SimFault::Drift(node.0, 0));
            self.slow_disk(node, 1);
            self.core.participants[node.index()].disk.clear_fail_next();
            self.apply_as_step(SimFault::FreeDisk(node.0));
            self.resume(node);
            self.apply_as_step(SimFault::Restart(node.0));
        }
    }

    /// Switches to another fault mix. Active faults still end as scheduled.
    pub(crate) fn change_fault_mix(&mut self, mut mix: FaultMix) {
        mix.set_trigger_after_write(self.core.options.disk.sync.1);
        self.core.faults.triggers = std::mem::take(&mut mix.triggers);
        let Some(before) = self.core.faults.mix.replace(mix) else { return };
        self.core.faults.signatures.clear(); // they belonged to the old triggers
        // Kinds that were already active have a queued event, which will use the new rate.
        let is_new = |kind: &u8| before.rate(KINDS[usize::from(*kind)]).0.is_zero();
        (0..KINDS.len() as u8).filter(is_new).for_each(|kind| self.schedule_random_fault(kind));
    }

    fn schedule_random_fault(&mut self, kind: u8) {
        let Some(mix) = &self.core.faults.mix else { return };
        let mean = mix.rate(KINDS[usize::from(kind)]).0.as_nanos() as u64;
        if mean > 0 {
            let after = self.core.choices.between(Stream::FAULTS, 0, 2 * mean);
            let round = self.core.faults.round;
            self.core.queue.push(self.core.now + Duration::from_nanos(after), Event::RandomFault { kind, round });
        }
    }

    pub(crate) fn inject_random(&mut self, kind: u8, round: u32) {
        if self.core.faults.round != round {
            return;
        }
        let fault_kind = KINDS[usize::from(kind)];
        if let Some((fault, heal)) = self.choose_fault(fault_kind).filter(|(fault, _)| self.permits(fault)) {
            self.apply_fault(fault);
            if let (Some(heal), Some(mix)) = (heal, &self.core.faults.mix) {
                self.schedule_action(heal, mix.rate(fault_kind).1);
            }
        }
        self.schedule_random_fault(kind);
    }

    /// Schedules an action, usually a heal, after a random delay in this range.
    pub(crate) fn schedule_action(&mut self, heal: SimFault, delay: (Duration, Duration)) {
        let after = self.core.choices.duration(Stream::FAULTS, delay);
        let fault = self.core.faults.heals.len() as u32;
        let round = self.core.faults.round;
        self.core.faults.heals.push(heal);
        self.core.queue.push(self.core.now + after, Event::Scheduled { fault, round });
    }

    /// Applies a scheduled action, unless its fault phase is over.
    pub(crate) fn apply_scheduled(&mut self, fault: u32, round: u32) {
        if self.core.faults.round == round {
            self.apply_fault(self.core.faults.heals[fault as usize].clone());
        }
    }

    /// Applies the next fault of the script, unless the script has ended.
    pub(crate) fn inject_scripted(&mut self, index: u32) {
        if let Some(fault) = self.core.faults.script.get(index as usize).cloned() {
            self.apply_fault(fault);
        }
    }

    fn choose_fault(&mut self, kind: RandomFaultKind) -> Option<FaultAndHeal> {
        if kind == RandomFaultKind::Partition {
            return self.choose_cut();
        }
        let node = self.random_server();
        let NodeId(n) = node;
        let fast = self.fast_clock_ppm();
        let mut draw = |min: u64, max: u64| self.core.choices.between(Stream::FAULTS, min, max);
        match kind {
            RandomFaultKind::Crash => self.may_crash(node).then_some(crash_and_restart(n)),
            RandomFaultKind::Pause => self.is_up(node).then_some((SimFault::Pause(n), Some(SimFault::Resume(n)))),
            RandomFaultKind::Drift => Some((SimFault::Drift(n, fast), Some(SimFault::Drift(n, 0)))),
            RandomFaultKind::Jump => {
                Some((SimFault::Jump(n, draw(0, 2 * MAX_CLOCK_JUMP_NS) as i64 - MAX_CLOCK_JUMP_NS as i64), None))
            }
            RandomFaultKind::SlowLink => {
                let delay = Duration::from_millis(draw(5, 500));
                let links = self.random_links_of(node);
                Some((SimFault::Delay(links.clone(), delay, delay / 2), Some(SimFault::Mend(links))))
            }
            RandomFaultKind::FlakyLink => {
                let ppm = draw(50_000, 600_000) as u32;
                let links = self.random_links_of(node);
                Some((SimFault::Lose(links.clone(), ppm), Some(SimFault::Mend(links))))
            }
            RandomFaultKind::Replay => Some((SimFault::Replay(draw(0, 1 << 16) as u32), None)),
            RandomFaultKind::SlowDisk => {
                Some((SimFault::SlowDisk(n, draw(2, 40) as u32), Some(SimFault::SlowDisk(n, 1))))
            }
            RandomFaultKind::FailDisk => Some((SimFault::FailDisk(n), Some(SimFault::Restart(n)))),
            RandomFaultKind::FillDisk => Some((SimFault::FillDisk(n), Some(SimFault::FreeDisk(n)))),
            RandomFaultKind::Wipe if draw(0, 2) == 0 => Some((SimFault::Wipe(n), Some(SimFault::Restart(n)))),
            RandomFaultKind::Wipe => Some((SimFault::Replace(n), None)),
            RandomFaultKind::Rot => {
                let fault = SimFault::Rot(n, draw(0, 1 << 16) as u32);
                let replace = Some(SimFault::Replace(n)).filter(|replace| self.permits(replace));
                Some((fault, replace))
            }
            RandomFaultKind::Partition => None,
        }
    }

    /// All links of a server, or one direction of them.
    pub(crate) fn random_links_of(&mut self, node: NodeId) -> Pairs {
        let shape = self.core.choices.choose(Stream::FAULTS, 3);
        let others = NodeId::all(self.core.servers).filter(|other| *other != node);
        let out: Pairs = others.map(|other| (node.0, other.0)).collect();
        directions(out, shape)
    }

    /// Isolates one node or a random group, in one or both directions, or cuts a single link.
    fn choose_cut(&mut self) -> Option<FaultAndHeal> {
        let shape = self.core.choices.choose(Stream::FAULTS, 5);
        let victim = self.random_server();
        if shape == 4 {
            let other = self.other_than(victim);
            return Some(cut_and_mend(vec![(victim.0, other.0), (other.0, victim.0)]));
        }
        let all = NodeId::all(self.core.servers);
        let (group, others): (Vec<NodeId>, Vec<NodeId>) = match shape {
            1 => all.partition(|_| self.core.choices.choose(Stream::FAULTS, 2) == 1),
            _ => all.partition(|node| *node == victim),
        };
        let out: Pairs = group.iter().flat_map(|a| others.iter().map(move |b| (a.0, b.0))).collect();
        let cut = directions(out, shape.saturating_sub(1));
        (!cut.is_empty()).then(|| cut_and_mend(cut))
    }

    /// A random other server, or `node` if there is none.
    pub(crate) fn other_than(&mut self, node: NodeId) -> NodeId {
        let others = self.core.servers as u32 - 1;
        let step = 1 + self.core.choices.choose(Stream::FAULTS, others);
        NodeId((u32::from(node.0) + step.min(others)) as u16 % self.core.servers as u16)
    }

    fn random_server(&mut self) -> NodeId {
        NodeId(self.core.choices.choose(Stream::FAULTS, self.core.servers as u32) as u16)
    }

    pub(crate) fn may_crash(&self, node: NodeId) -> bool {
        let down = NodeId::all(self.core.servers).filter(|node| !self.is_up(*node)).count();
        self.is_up(node) && self.core.faults.mix.as_ref().is_some_and(|mix| down < mix.most_down)
    }
}

impl SimCore {
    pub(crate) fn log_dropped(&mut self, from: ParticipantId, to: ParticipantId, description: &str, why: &str) {
        if self.trace.records(Transcript::Story) {
            let text = format!("{} ⇥ {}  {description}  ({why})", self.name(from), self.name(to));
            self.trace.log(self.now, text);
        }
    }
}

/// The links unchanged (`shape` 1), reversed (2), or in both directions (otherwise).
fn directions(out: Pairs, shape: u32) -> Pairs {
    match shape {
        1 => out,
        2 => out.into_iter().map(|(a, b)| (b, a)).collect(),
        _ => out.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect(),
    }
}

/// Whether every driven client got an `ok` for an operation invoked since `healed_at`. It is checked
/// once per simulated millisecond.
fn progress_check(healed_at: Time) -> impl FnMut(&World) -> bool {
    let mut next = healed_at;
    move |world| {
        if world.now() < next {
            return false;
        }
        next = world.now() + Duration::from_millis(1);
        world.core.operations.without_progress(healed_at).is_empty()
    }
}
