//! The protocol-independent part of the simulator: time, the event queue, network, disks, clocks,
//! operations and the trace.
//!
//! It is not generic, so it is compiled once. It refers to messages by slot number; the typed
//! messages are kept by [`Actors`](crate::actors::Actors).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Seed, Time};
use history::Completion;
use proto::{Address, Barrier, Now, Observation, TimerId, Token};

use crate::actors::DynActors;
use crate::byzantine::TamperedMessages;
use crate::choices::{Choices, Stream};
use crate::disk::{Disk, DiskState};
use crate::event::{Event, PackedEvent, ParticipantId};
use crate::faults::FaultScheduler;
use crate::network::{Delivery, Links, Network};
use crate::operations::Operations;
use crate::queue::{Queue, Ties};
use crate::sim_fault::SimFault;
use crate::trace::TranscriptLine;
use crate::trace::{Trace, Transcript};
use crate::trigger::LastObservation;
use crate::world::World;

/// The behaviour of a simulated world in the absence of faults.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed that determines the run.
    pub seed: Seed,
    /// The network.
    pub network: Network,
    /// The disks of the servers.
    pub disk: Disk,
    /// How far the servers' clocks are from true time at the start.
    pub clocks: Clocks,
    /// How long an operation may take before it ends as `info`.
    pub operation_timeout: Duration,
    /// Whether participants are notified of lost connections ([`proto::Input::Lost`]), as with TCP.
    pub connections: bool,
    /// Whether simultaneous events happen in the order in which they were caused, instead of in a
    /// seeded order.
    pub fifo_ties: bool,
    /// The share of messages that are encoded and decoded again, to test the codec.
    pub codec_share: f64,
    /// Whether the content of messages is part of the trace hash (slower; for tests of
    /// determinism).
    pub hash_messages: bool,
    /// Whether to record decisions, so that the run can be replayed.
    pub record: bool,
    /// Whether to collect [`World::coverage`](crate::World::coverage).
    pub coverage: bool,
    /// The transcript's level of detail.
    pub transcript: Transcript,
    /// This many messages and timers within this time count as a livelock, which is a violation:
    /// the run would never end, and its messages would fill the memory. Zero disables the check.
    pub livelock: (u32, Duration),
    /// Whether the first violation stops the run. If not, it is kept and the run continues, to show
    /// its effect on clients.
    pub stop_at_violation: bool,
    /// The protocol's name for the leader's role, or empty if it has no leader.
    pub leader: &'static str,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            seed: Seed(1),
            network: Network::reliable(),
            disk: Disk::default(),
            clocks: Clocks::default(),
            operation_timeout: Duration::from_secs(1),
            connections: true,
            fifo_ties: false,
            codec_share: 0.0,
            hash_messages: false,
            record: false,
            coverage: false,
            transcript: Transcript::Off,
            livelock: (0, Duration::ZERO),
            stop_at_violation: true,
            leader: "leader",
        }
    }
}

/// A violated invariant. It stops the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property: `election-safety`.
    pub oracle: String,
    /// When, in simulated time.
    pub at: Time,
    /// The server whose step caused it.
    pub node: NodeId,
    /// A description in one sentence.
    pub sentence: String,
    /// The seed that determines the run.
    pub seed: Seed,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Violation { oracle, at, node, sentence, seed } = self;
        write!(f, "{oracle}: {sentence} (step of {node} at {at}, seed {seed})")
    }
}

impl std::error::Error for Violation {}

/// The offset and drift of one node's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// How far the wall clock is ahead, in nanoseconds; negative when behind.
    pub wall_offset_ns: i64,
    /// How much faster both clocks run, in parts per million; negative when slower. At least -900
    /// 000.
    pub drift_ppm: i32,
}

/// How far the servers' clocks are from true time at the start: each differs at random within these
/// bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    /// The maximum offset of wall clocks.
    pub ahead: Duration,
    /// The maximum drift of clocks, in parts per million.
    pub drift_ppm: u32,
}

/// The simulator's state for one server or client. The fields that every message and timer needs
/// come first, in one cache line.
#[derive(Clone, Debug, Default)]
#[repr(C, align(64))]
pub(crate) struct Participant {
    pub(crate) up: bool,
    pub(crate) paused: bool,
    /// The number of boots so far.
    pub(crate) incarnation: u32,
    pub(crate) busy_until: Time,
    /// The last synced write. Invariant: every output in `waiting` needs a later barrier.
    pub(crate) durable: Barrier,
    pub(crate) booted: Time,
    pub(crate) clock: Clock,
    /// The accumulated drift when `clock` was set, in ns.
    drift_before: i64,
    /// The accumulated drift at boot, which the monotonic clock excludes.
    drift_at_boot: i64,
    /// When `clock` was set.
    clock_set: Time,
    timers: Vec<TimerState>,
    /// The events that arrived while the participant was paused or busy.
    pub(crate) held: VecDeque<Event>,
    pub(crate) waiting: VecDeque<DeferredOutput>,
    pub(crate) disk: DiskState,
    pub(crate) seen: Observation,
    pub(crate) last_observed: LastObservation,
    pub(crate) halted: Option<String>,
}

impl Participant {
    /// The accumulated drift of its clocks, in ns.
    #[inline]
    fn drift(&self, now: Time) -> i64 {
        if self.clock.drift_ppm == 0 {
            return self.drift_before;
        }
        let span = i128::from(now.0 - self.clock_set.0);
        self.drift_before + (span * i128::from(self.clock.drift_ppm) / 1_000_000) as i64
    }
}

/// An output that waits for a disk sync.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DeferredOutput {
    Send { after: Barrier, to: ParticipantId, kind: &'static str, slot: u32 },
    Complete { after: Barrier, token: Token, completion: Completion },
}

impl DeferredOutput {
    fn after(&self) -> Barrier {
        match self {
            DeferredOutput::Send { after, .. } | DeferredOutput::Complete { after, .. } => *after,
        }
    }
}

/// A timer. Postponing it leaves the queued event, which requeues itself when it is popped.
/// Heartbeats that reset an election timer therefore cost no queue operation.
#[derive(Clone, Copy, Debug)]
struct TimerState {
    timer: TimerId,
    /// When it fires; `None` when it is not set.
    due: Option<Time>,
    /// The time of its queued event. Invariant: not after `due`.
    queued: Option<Time>,
}

/// The result of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendOutcome {
    Sent,
    /// Queued. The caller must queue a duplicate for this time.
    Twice(Time),
    /// Dropped, for this reason.
    Dropped(&'static str),
}

#[derive(Clone)]
pub(crate) struct SimCore {
    pub(crate) now: Time,
    pub(crate) servers: usize,
    pub(crate) options: Options,
    pub(crate) queue: Queue,
    pub(crate) choices: Choices,
    pub(crate) links: Links,
    pub(crate) participants: Vec<Participant>,
    pub(crate) operations: Operations,
    pub(crate) trace: Trace,
    pub(crate) faults: FaultScheduler,
    pub(crate) tampered: TamperedMessages,
    pub(crate) violation: Option<Violation>,
    pub(crate) messages: u64,
    /// The total encoded size of messages, if it is being counted.
    pub(crate) bytes: Option<u64>,
    /// The number of messages and timers left until the next livelock check.
    livelock_budget: u32,
    /// When `livelock_budget` was last reset.
    livelock_since: Time,
    /// Returns true when the caller's time budget is used up.
    pub(crate) is_late: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Whether an actor has requested to halt in this step.
    pub(crate) halting: bool,
    /// Whether the transcript names clients by their process in the history.
    pub(crate) names_processes: bool,
}

impl SimCore {
    pub(crate) fn new(servers: usize, options: Options, mut choices: Choices) -> Self {
        let ties = if options.fifo_ties { Ties::Fifo } else { Ties::Seeded(choices.choose(Stream::TIES, u32::MAX)) };
        let mut core = SimCore {
            now: Time::ZERO,
            servers,
            queue: Queue::new(ties),
            choices,
            links: Links::new(servers),
            participants: Vec::new(),
            operations: Operations::default(),
            trace: Trace::new(options.transcript, options.coverage),
            faults: FaultScheduler::default(),
            tampered: TamperedMessages::default(),
            violation: None,
            messages: 0,
            bytes: None,
            livelock_budget: options.livelock.0,
            livelock_since: Time::ZERO,
            is_late: None,
            halting: false,
            names_processes: false,
            options,
        };
        for _ in 0..servers {
            let who = core.add_participant();
            let clock = core.draw_clock();
            core.set_clock(who, clock);
        }
        core
    }

    fn draw_clock(&mut self) -> Clock {
        let Clocks { ahead, drift_ppm } = self.options.clocks;
        let max = i64::from(drift_ppm.min(900_000));
        let wall = self.choices.between(Stream::FAULTS, 0, ahead.as_nanos() as u64) as i64;
        let drift = self.choices.between(Stream::FAULTS, 0, 2 * max as u64) as i64 - max;
        Clock { wall_offset_ns: wall, drift_ppm: drift as i32 }
    }

    /// Adds a participant, initially down.
    pub(crate) fn add_participant(&mut self) -> ParticipantId {
        self.participants.push(Participant::default());
        self.links.reserve(self.participants.len());
        ParticipantId(self.participants.len() as u16 - 1)
    }

    /// Starts the clocks of a booting participant, and returns the seed of its random stream.
    pub(crate) fn begin_boot(&mut self, who: ParticipantId) -> Seed {
        let participant = &mut self.participants[who.index()];
        participant.up = true;
        participant.incarnation += 1;
        participant.booted = self.now;
        participant.drift_at_boot = participant.drift(self.now);
        participant.durable = Barrier::NONE;
        participant.halted = None;
        Seed(u64::from(self.choices.choose(Stream::boot(who.0), u32::MAX)))
    }

    /// Whether a participant can take an input now.
    #[inline]
    pub(crate) fn is_ready(&self, who: ParticipantId) -> bool {
        let participant = &self.participants[who.index()];
        participant.up && !participant.paused && participant.busy_until <= self.now
    }

    pub(crate) fn address(&self, who: ParticipantId) -> Address {
        who.address(self.servers)
    }

    /// A participant's name in the transcript. See `names_processes`.
    pub(crate) fn name(&self, who: ParticipantId) -> String {
        match self.address(who) {
            Address::Client(client) if self.names_processes => self.operations.process(client).to_string(),
            address => address.to_string(),
        }
    }

    /// The readings of a participant's clocks.
    #[inline]
    pub(crate) fn clocks(&self, who: ParticipantId) -> Now {
        let participant = &self.participants[who.index()];
        let ahead = participant.drift(self.now);
        let since_boot = Time(self.now.0 - participant.booted.0);
        Now {
            monotonic: Time(since_boot.0.saturating_add_signed(ahead - participant.drift_at_boot)),
            wall: Time(self.now.0.saturating_add_signed(ahead + participant.clock.wall_offset_ns)),
        }
    }

    /// Sets a participant's clock, keeping the drift accumulated so far.
    pub(crate) fn set_clock(&mut self, who: ParticipantId, clock: Clock) {
        let now = self.now;
        let participant = &mut self.participants[who.index()];
        participant.drift_before = participant.drift(now);
        participant.clock = clock;
        participant.clock_set = now;
    }

    /// Prefetches the state needed to deliver to a participant and to send its replies.
    #[inline]
    pub(crate) fn touch(&self, who: ParticipantId) -> u64 {
        self.participants[who.index()].busy_until.0 ^ self.choices.touch(Stream::network(who.0))
    }

    // The outputs of actors.

    /// Sends a message to an existing participant: decides its delivery and queues it.
    #[inline(always)]
    pub(crate) fn send(
        &mut self,
        from: ParticipantId,
        to: ParticipantId,
        kind: &'static str,
        slot: u32,
    ) -> SendOutcome {
        self.messages += 1;
        self.count_activity(from);
        if self.faults.has_triggers() {
            self.links.note_kind(from, kind);
            if self.on_send(from, to, kind) {
                return SendOutcome::Dropped("cut short");
            }
        }
        let send_time = self.now.max(self.participants[from.index()].busy_until);
        match self.links.decide_delivery(&self.options.network, &mut self.choices, from, to, kind, send_time) {
            Delivery::Arrives(at) => {
                self.count_sent(from, to);
                self.queue.push_packed(at, PackedEvent::delivery(from, to, slot));
                SendOutcome::Sent
            }
            Delivery::Twice(first, second) => {
                self.count_sent(from, to);
                self.queue.push(first, Event::Deliver { from, to, slot });
                SendOutcome::Twice(second)
            }
            Delivery::Lost => SendOutcome::Dropped("lost"),
            Delivery::Cut => SendOutcome::Dropped("dropped"),
        }
    }

    /// Counts a message or timer towards the livelock limit.
    #[inline]
    fn count_activity(&mut self, who: ParticipantId) {
        self.livelock_budget = self.livelock_budget.wrapping_sub(1);
        if self.livelock_budget == 0 {
            self.check_livelock(who);
        }
    }

    #[cold]
    fn check_livelock(&mut self, who: ParticipantId) {
        let (max, span) = self.options.livelock;
        let elapsed = self.now.since(self.livelock_since);
        self.livelock_budget = max;
        self.livelock_since = self.now;
        self.end_if_late(who);
        if max > 0 && elapsed < span {
            let elapsed = base::units::show_duration(elapsed);
            self.violate("livelock", who, format!("{max} messages and timers within {elapsed}, with no end in sight"));
        }
    }

    /// Ends the run if the caller's time budget is used up.
    #[cold]
    pub(crate) fn end_if_late(&mut self, who: ParticipantId) {
        if self.is_late.as_ref().is_some_and(|is_late| is_late()) {
            self.violate(World::CUT_SHORT, who, "nobody waits for the end".to_string());
        }
    }

    /// Counts a message in flight, for the `unsent` flag of lost connections.
    #[inline]
    pub(crate) fn count_sent(&mut self, from: ParticipantId, to: ParticipantId) {
        if self.options.connections {
            self.links.count_sent(from, to);
        }
    }

    /// Defers an output until its barrier is durable. Outputs stay sorted by barrier, then FIFO.
    pub(crate) fn defer(&mut self, who: ParticipantId, output: DeferredOutput) {
        let waiting = &mut self.participants[who.index()].waiting;
        if waiting.back().is_none_or(|last| last.after() <= output.after()) {
            return waiting.push_back(output);
        }
        let index = waiting.partition_point(|other| other.after() <= output.after());
        waiting.insert(index, output);
    }

    /// The next deferred output whose barrier is durable.
    pub(crate) fn next_released(&mut self, who: ParticipantId) -> Option<DeferredOutput> {
        let participant = &mut self.participants[who.index()];
        if participant.waiting.front()?.after() <= participant.durable { participant.waiting.pop_front() } else { None }
    }

    /// Starts a sync of a step's writes, unless one is in progress.
    pub(crate) fn sync(&mut self, who: ParticipantId) {
        let participant = &mut self.participants[who.index()];
        if !participant.disk.start_sync() {
            return;
        }
        let is_client = who.index() >= self.servers;
        let ends_at = if is_client {
            self.now // a client has no disk: its writes are durable at once
        } else {
            let latency = self.choices.duration(Stream::disk(who.0), self.options.disk.sync);
            self.now + latency * participant.disk.slowness()
        };
        self.queue.push(ends_at, Event::Synced { who, incarnation: participant.incarnation });
        if !is_client {
            self.on_sync_started(who, ends_at);
        }
    }

    pub(crate) fn set_timer(&mut self, who: ParticipantId, timer: TimerId, after: Duration) {
        self.count_activity(who);
        let participant = &mut self.participants[who.index()];
        let drift = participant.clock.drift_ppm;
        let after = match drift {
            0 => after,
            _ => Duration::from_nanos((after.as_nanos() * 1_000_000 / (1_000_000 + i128::from(drift)) as u128) as u64),
        };
        let due = self.now + after;
        let state = timer_state(&mut participant.timers, timer);
        state.due = Some(due);
        if state.queued.is_none_or(|queued| queued > due) {
            state.queued = Some(due);
            self.queue.push(due, Event::Timer { who, timer });
        }
    }

    /// When a timer will fire, if it is set.
    pub(crate) fn timer_due(&self, who: ParticipantId, timer: TimerId) -> Option<Time> {
        self.participants.get(who.index())?.timers.iter().find(|state| state.timer == timer)?.due
    }

    /// Requeues a participant's timers after the queue was emptied.
    pub(crate) fn queue_timers(&mut self, who: ParticipantId) {
        for state in &mut self.participants[who.index()].timers {
            let due = state.due.map(|due| due.max(self.now));
            state.due = due;
            state.queued = due;
            due.into_iter().for_each(|due| self.queue.push(due, Event::Timer { who, timer: state.timer }));
        }
    }

    /// Postpones a set timer to at least `until`.
    pub(crate) fn delay_timer(&mut self, who: ParticipantId, timer: TimerId, until: Time) {
        let state = timer_state(&mut self.participants[who.index()].timers, timer);
        if state.due.is_some_and(|due| due < until) {
            state.due = Some(until);
        }
    }

    pub(crate) fn cancel_timer(&mut self, who: ParticipantId, timer: TimerId) {
        timer_state(&mut self.participants[who.index()].timers, timer).due = None;
    }

    /// Whether a popped timer event fires. A postponed timer is requeued.
    #[inline]
    pub(crate) fn timer_fires(&mut self, who: ParticipantId, timer: TimerId, queued: Time) -> bool {
        let state = timer_state(&mut self.participants[who.index()].timers, timer);
        if state.queued != Some(queued) {
            return false; // the timer was moved earlier, or was set before a restart
        }
        state.queued = None;
        match state.due {
            Some(due) if due > self.now => {
                state.queued = Some(due);
                self.queue.push(due, Event::Timer { who, timer });
                false
            }
            Some(_) => self.fire_or_align(who, timer),
            None => false,
        }
    }

    /// Fires a due timer, unless a trigger delays it to coincide with another server's.
    fn fire_or_align(&mut self, who: ParticipantId, timer: TimerId) -> bool {
        let until =
            if self.faults.has_triggers() && who.index() < self.servers { self.align_timer(who, timer) } else { None };
        let state = timer_state(&mut self.participants[who.index()].timers, timer);
        state.due = until;
        let Some(until) = until else { return true };
        state.queued = Some(until);
        self.queue.push(until, Event::Timer { who, timer });
        self.faults.injected.push((Time(self.now.0 - 1), SimFault::Late(who.0, timer.0, until.0)));
        false
    }

    /// Whether a timer that was held during a pause or a busy period still fires.
    pub(crate) fn late_timer_fires(&mut self, who: ParticipantId, timer: TimerId) -> bool {
        match timer_state(&mut self.participants[who.index()].timers, timer).queued {
            Some(queued) if queued <= self.now => self.timer_fires(who, timer, queued),
            _ => false, // it was reset meanwhile, and has a new event
        }
    }

    pub(crate) fn busy(&mut self, who: ParticipantId, span: Duration) {
        let participant = &mut self.participants[who.index()];
        participant.busy_until = self.now.max(participant.busy_until) + span;
        self.queue.push(participant.busy_until, Event::Wake { who });
    }

    /// Completes an operation as soon as `after` is durable.
    #[inline]
    pub(crate) fn complete_after(&mut self, who: ParticipantId, after: Barrier, token: Token, completion: Completion) {
        if after <= self.participants[who.index()].durable {
            self.complete(token, completion);
        } else {
            self.defer(who, DeferredOutput::Complete { after, token, completion });
        }
    }

    /// Adds what a participant has done to the transcript.
    pub(crate) fn log_action(&mut self, who: ParticipantId, action: &str) {
        if self.trace.records(Transcript::Story) {
            self.trace.add_line(TranscriptLine::from_action(self.now, &self.name(who).to_string(), action));
        }
    }

    /// Completes a pending operation, and schedules a driven client's next one.
    pub(crate) fn complete(&mut self, token: Token, completion: Completion) {
        let Some(client) = self.operations.complete(token, completion, self.now) else { return };
        if self.trace.records(Transcript::Story) {
            let text = self.operations.describe_completion(token, self.names_processes);
            self.trace.log(self.now, text);
        }
        if let Some(think) = self.operations.think(client) {
            let span = self.choices.duration(Stream::LOAD, think);
            self.queue.push(self.now + span, Event::Think { client });
        }
    }

    /// Requests that the node be stopped after the current step.
    pub(crate) fn halt(&mut self, who: ParticipantId, reason: String) {
        self.participants[who.index()].halted = Some(reason);
        self.halting = true;
    }

    // Faults of participants.

    /// Simulates a power loss: drops timers, deferred outputs, held inputs and some unsynced
    /// writes, and frees their messages.
    pub(crate) fn crash(&mut self, who: ParticipantId, actors: &mut dyn DynActors) {
        let participant = &mut self.participants[who.index()];
        let unsynced = participant.disk.unsynced();
        let lost = participant.disk.crash(self.options.disk.unsynced, &mut self.choices, Stream::disk(who.0));
        participant.up = false;
        participant.paused = false;
        participant.busy_until = Time::ZERO;
        participant.seen = Observation::default();
        participant.last_observed = LastObservation::default();
        participant.timers.clear();
        for output in participant.waiting.drain(..) {
            if let DeferredOutput::Send { slot, .. } = output {
                actors.free(slot);
            }
        }
        for event in participant.held.drain(..) {
            if let Event::Deliver { slot, .. } = event {
                actors.free(slot);
            }
        }
        self.break_connections(who);
        if self.trace.records(Transcript::Story) {
            let who = self.name(who);
            let text = match (unsynced, lost) {
                (0, _) => format!("{who} crashes"),
                _ => format!("{who} crashes, its disk loses {lost} of {unsynced} unsynced writes"),
            };
            self.trace.log(self.now, text);
        }
    }

    /// Notifies every peer of `who` that the connection broke, unless a partition separates them.
    fn break_connections(&mut self, who: ParticipantId) {
        if !self.options.connections {
            return;
        }
        for peer in (0..self.participants.len() as u16).map(ParticipantId).filter(|peer| *peer != who) {
            let open = self.links.set_open(peer, who, false) | self.links.set_open(who, peer, false);
            if open && !self.links.is_cut(who, peer) {
                self.notify_lost(peer, who, false);
            }
        }
    }

    /// Notifies `who`, after a short delay, that its connection to `peer` is lost.
    pub(crate) fn notify_lost(&mut self, who: ParticipantId, peer: ParticipantId, unsent: bool) {
        let after = self.options.network.latency.0;
        self.queue.push(self.now + after, Event::Lost { who, peer, unsent });
    }

    /// Refuses the connection of a message that reached a server that is down.
    pub(crate) fn refuse(&mut self, from: ParticipantId, to: ParticipantId) {
        if self.options.connections && !self.links.is_cut(to, from) {
            let unsent = self.links.close(from, to);
            self.notify_lost(from, to, unsent);
        }
    }

    pub(crate) fn violate(&mut self, oracle: &str, who: ParticipantId, sentence: String) {
        if self.violation.is_none() {
            let at = self.now;
            let seed = self.options.seed;
            self.violation = Some(Violation { oracle: oracle.to_owned(), at, node: NodeId(who.0), sentence, seed });
        }
    }
}

fn timer_state(timers: &mut Vec<TimerState>, timer: TimerId) -> &mut TimerState {
    // Actors have a handful of timers: a scan is faster than a map.
    let index = timers.iter().position(|state| state.timer == timer).unwrap_or_else(|| {
        timers.push(TimerState { timer, due: None, queued: None });
        timers.len() - 1
    });
    &mut timers[index]
}
