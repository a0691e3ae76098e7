//! A server of the transactional store: its state and the dispatch of its inputs.
//!
//! Every server coordinates the transactions that its clients send
//! ([`coordinator`](super::coordinator)), and participates in those that touch its keys
//! ([`participant`](super::participant)). This module connects both roles to the disk, the network
//! and the clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use base::{NodeId, NodeSet, Time};
use proto::{Actor, Address, Barrier, Context, Input, Observation, RecoveredState, TimerId};

use crate::bugs::PlantedBug;
use crate::coordinator::{CoordinatorPhase, CoordinatorTxn};
use crate::id::{Decision, TxnId};
use crate::journal::Journal;
use crate::locks::{LockTable, Rank};
use crate::marks::Mark;
use crate::message::{Message, Work};
use crate::outcomes::TxnOutcomes;
use crate::participant::{ParticipantPhase, ParticipantTxn};
use crate::reachability::Reachability;
use crate::replicated::{Instance, RecoveryRound};
use crate::settings::Settings;
use crate::store::Store;
use crate::termination::Termination;

/// Set while there is pending work. It triggers resends and timeouts.
pub(crate) const TICK: TimerId = TimerId(0);

pub(crate) type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

/// One server of a cluster.
#[derive(Clone, Debug)]
pub struct Server {
    pub(crate) me: NodeId,
    pub(crate) settings: Settings,
    /// The boot count, which is part of the server's transaction ids.
    pub(crate) life: u64,
    /// The boot count is durable, so ids can be issued.
    pub(crate) serving: bool,
    /// A Lamport clock (Lamport 1978).
    pub(crate) clock: u64,
    /// The sequence number of the last transaction that it started.
    pub(crate) sequence: u64,

    // As a participant.
    pub(crate) store: Store,
    pub(crate) locks: LockTable,
    /// The undecided transactions that this server participates in.
    pub(crate) parts: BTreeMap<TxnId, ParticipantTxn>,
    /// Waiting transactions whose locks may be free now.
    pub(crate) candidates: BTreeSet<Rank>,
    pub(crate) outcomes: TxnOutcomes,
    /// Three-phase commit: the termination protocols that this server runs.
    pub(crate) terminations: BTreeMap<TxnId, Termination>,

    // As a coordinator.
    pub(crate) coordinating: BTreeMap<TxnId, CoordinatorTxn>,
    pub(crate) reachability: Reachability,

    // As one of several coordinators.
    pub(crate) instances: BTreeMap<TxnId, Instance>,
    pub(crate) rounds: BTreeMap<TxnId, RecoveryRound>,

    pub(crate) journal: Journal,
    /// Everything up to here is durable.
    pub(crate) durable: Barrier,
    /// Messages to itself: those for this step, and those that wait for a barrier.
    self_immediate: VecDeque<Message>,
    self_durable: VecDeque<(Barrier, Message)>,
    ticking: bool,
    pub(crate) now: Time,
    pub(crate) counters: TxnCounters,
    /// What the last step did, for oracles.
    pub(crate) events: Vec<Event>,
    /// Events that are reported once their barrier is durable.
    pending_events: VecDeque<(Barrier, Event)>,
    halted: bool,
}

/// The counters that a server reports to operators.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TxnCounters {
    /// Counts the transactions that it coordinated.
    pub(crate) committed: u64,
    pub(crate) aborted: u64,
    /// The longest time that a transaction was in doubt here while its coordinator was silent.
    pub(crate) blocked: Duration,
}

/// An event of a step that the oracles check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The server votes yes. The vote is sent only once it is durable, and a crash before that
    /// allows a new vote.
    Voted {
        /// The transaction.
        id: TxnId,
        /// The logical time of its vote.
        at: u64,
    },
    /// The server decided, durably.
    Decided {
        /// The transaction.
        id: TxnId,
        /// The decision.
        decision: Decision,
        /// All participants.
        participants: NodeSet,
    },
}

impl Actor for Server {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        if self.halted || matches!(input, Input::BatchEnd) {
            return; // nothing is batched
        }
        self.events.clear();
        self.now = ctx.now.monotonic;
        match input {
            Input::Message { from: Address::Client(client), message: Message::Request { id, steps } } => {
                self.on_request(ctx, client, id, &steps);
            }
            Input::Message { from: Address::Node(from), message }
                if from.index() < self.settings.nodes && self.is_well_formed(&message) =>
            {
                self.reachability.on_message(from);
                self.on_peer(ctx, from, message);
            }
            Input::Lost { peer: Address::Node(node), .. } => self.on_lost(ctx, node),
            Input::Timer(TICK) => self.on_tick(ctx),
            Input::Durable(barrier) => self.on_durable(ctx, barrier),
            Input::DiskFailed { error } => {
                ctx.out.mark(Mark::DiskFailed);
                self.halt(ctx, format!("disk failed: {error}"));
            }
            _ => {}
        }
        self.finish_step(ctx);
    }

    fn standing(&self) -> (&'static str, u64) {
        ("participant", if self.serving { self.life } else { 0 })
    }

    fn observe(&self) -> Observation {
        let (role, epoch) = self.standing();
        let in_doubt = self.parts.values().filter(|part| part.stage != ParticipantPhase::Waiting);
        let longest = in_doubt.clone().map(|part| self.now.since(part.last_contact)).max().unwrap_or_default();
        let TxnCounters { committed, aborted, blocked } = self.counters;
        let gauges = vec![
            ("in_doubt", in_doubt.count() as u64),
            ("longest_blocked_ms", blocked.max(longest).as_millis() as u64),
            ("locked_keys", self.locks.held() as u64),
            ("committed", committed),
            ("aborted", aborted),
        ];
        Observation { role, epoch, gauges }
    }

    fn features(&self) -> u64 {
        let stage = |part: &ParticipantTxn| match part.stage {
            ParticipantPhase::Waiting => 1,
            ParticipantPhase::Prepared => 2 << u64::from(part.recovered),
            ParticipantPhase::PreCommitted(_) => 8,
        };
        let phase = |txn: &CoordinatorTxn| match txn.phase {
            CoordinatorPhase::Voting => 16 << u64::from(!txn.responded.is_empty()),
            CoordinatorPhase::PreCommitting => 64,
            CoordinatorPhase::Proposing => 128,
            CoordinatorPhase::InDoubt => 256,
            CoordinatorPhase::Committing => 512 << u64::from(txn.waiter.is_none()),
        };
        let recovery_bits = u64::from(!self.terminations.is_empty()) | u64::from(!self.rounds.is_empty()) << 1;
        let bits = self.parts.values().fold(recovery_bits << 11, |bits, part| bits | stage(part));
        self.coordinating.values().fold(bits, |bits, txn| bits | phase(txn))
    }

    #[rustfmt::skip]
    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        // Events, counters and the log's length are not state.
        let Server {
            me: _, settings: _, journal: _, now: _, counters: _, events: _,
            life, serving, clock, sequence, store, locks, parts, candidates, outcomes, terminations, coordinating, reachability, instances, rounds,
            durable, self_immediate, self_durable, ticking, pending_events, halted,
        } = self;
        (life, serving, clock, sequence, store, locks, parts, candidates, outcomes, terminations).hash(&mut state);
        (coordinating, reachability, instances, rounds, durable, self_immediate, self_durable, ticking, pending_events.len(), halted).hash(&mut state);
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl Server {
    /// Starts or restarts from the contents of the disk.
    pub fn boot(me: NodeId, settings: Settings, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Self {
        let mut server = Server {
            me,
            settings,
            life: 0,
            serving: false,
            clock: 0,
            sequence: 0,
            store: Store::default(),
            locks: LockTable::default(),
            parts: BTreeMap::new(),
            candidates: BTreeSet::new(),
            outcomes: TxnOutcomes::default(),
            terminations: BTreeMap::new(),
            coordinating: BTreeMap::new(),
            reachability: Reachability::default(),
            instances: BTreeMap::new(),
            rounds: BTreeMap::new(),
            journal: Journal::default(),
            durable: Barrier::NONE,
            self_immediate: VecDeque::new(),
            self_durable: VecDeque::new(),
            ticking: false,
            now: ctx.now.monotonic,
            counters: TxnCounters::default(),
            events: Vec::new(),
            pending_events: VecDeque::new(),
            halted: false,
        };
        match server.recover(ctx, disk) {
            Ok(()) => server.finish_step(ctx),
            Err(malformed) => server.halt(ctx, format!("the disk holds malformed data: {malformed}")),
        }
        server
    }

    /// The events of the last step.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Whether a message names only existing servers. Other messages are ignored.
    fn is_well_formed(&self, message: &Message) -> bool {
        let all = NodeSet::first(self.settings.nodes);
        let knows_participants =
            |work: &Work| !work.participants.is_empty() && work.participants.without(all).is_empty();
        message.transaction().is_some_and(|id| all.contains(id.node))
            && !matches!(message, Message::Prepare { work, .. } if !knows_participants(work))
    }

    fn on_peer(&mut self, ctx: Ctx, from: NodeId, message: Message) {
        match message {
            Message::Prepare { id, work } => self.on_prepare(ctx, from, id, work),
            Message::Yes { id, at, reads } => self.on_yes(ctx, from, id, at, &reads),
            Message::No { id, precondition } => self.on_no(ctx, id, precondition),
            Message::Wound { id } => self.on_wound(ctx, id),
            Message::PreCommit { id, at } => self.on_pre_commit(ctx, from, id, at),
            Message::PreCommitted { id } => self.on_pre_committed(ctx, from, id),
            Message::Decided { id, decision } => self.on_decided(ctx, id, decision),
            Message::Done { id } => self.on_done(ctx, from, id),
            Message::Inquire { id } => self.on_inquire(ctx, from, id),
            Message::Wait { id } => self.on_wait(id),
            Message::Collect { id } => self.on_collect(ctx, from, id),
            Message::Stage { id, pre_committed } => self.on_stage(ctx, from, id, pre_committed),
            Message::Recover { id, ballot } => self.on_recover(ctx, from, id, ballot),
            Message::Promise { id, ballot, accepted } => self.on_promise(ctx, from, id, ballot, accepted),
            Message::Refused { id, promised } => self.on_refused(id, promised),
            Message::Accept { id, ballot, decision, oldest } => {
                if from == id.node {
                    self.forget(id.node, oldest);
                }
                self.on_accept(ctx, from, id, ballot, decision);
            }
            Message::Accepted { id, ballot } => self.on_accepted(ctx, from, id, ballot),
            Message::Request { .. } | Message::Reply { .. } => {}
        }
    }

    /// Handles a decision as participant, and as coordinator if another server made it.
    pub(crate) fn on_decided(&mut self, ctx: Ctx, id: TxnId, decision: Decision) {
        if id.node == self.me {
            self.learn(ctx, id, decision);
        }
        self.decide(ctx, id, decision);
    }

    fn on_durable(&mut self, ctx: Ctx, barrier: Barrier) {
        self.durable = self.durable.max(barrier);
        self.journal.log.on_durable(ctx.out, barrier);
        // The first write after a boot is the boot count.
        self.serving = true;
    }

    fn on_tick(&mut self, ctx: Ctx) {
        self.ticking = false;
        self.tick_coordinator(ctx);
        self.tick_participant(ctx);
    }

    /// Ends a step: grants free locks, delivers messages to itself, and checkpoints if that is due.
    fn finish_step(&mut self, ctx: Ctx) {
        loop {
            self.serve_candidates(ctx);
            let Some(message) = self.next_self_message() else { break };
            self.on_peer(ctx, self.me, message);
        }
        let durable_count = self.pending_events.iter().take_while(|(after, _)| *after <= self.durable).count();
        self.events.extend(self.pending_events.drain(..durable_count).map(|(_, event)| event));
        if self.journal.needs_checkpoint(self.settings.checkpoint, self.store.cells.len()) {
            self.write_checkpoint(ctx);
        }
        let is_busy = !self.parts.is_empty() || !self.coordinating.is_empty();
        if is_busy && !self.ticking {
            self.ticking = true;
            ctx.out.set_timer(TICK, self.settings.repeat);
        }
    }

    /// The next deliverable message to itself.
    fn next_self_message(&mut self) -> Option<Message> {
        if let Some(message) = self.self_immediate.pop_front() {
            return Some(message);
        }
        let is_durable = self.self_durable.front().is_some_and(|(after, _)| *after <= self.durable);
        if is_durable { self.self_durable.pop_front().map(|(_, message)| message) } else { None }
    }

    /// Sends a message once all writes so far are durable.
    pub(crate) fn send_durably(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        if to == self.me {
            self.self_durable.push_back((ctx.out.barrier(), message));
        } else {
            ctx.out.send(Address::Node(to), message);
        }
    }

    /// Sends a message that promises nothing: a request, or an abort, which is presumed anyway.
    pub(crate) fn send_immediately(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        if to == self.me {
            self.self_immediate.push_back(message);
        } else {
            ctx.out.send_now(Address::Node(to), message);
        }
    }

    /// Reports an event to the oracles once all writes so far are durable. An event that a crash
    /// undoes does not count.
    pub(crate) fn emit_when_durable(&mut self, ctx: Ctx, event: Event) {
        self.pending_events.push_back((ctx.out.barrier(), event));
    }

    pub(crate) fn has(&self, bug: PlantedBug) -> bool {
        self.settings.has(bug)
    }

    fn halt(&mut self, ctx: Ctx, reason: String) {
        self.halted = true;
        ctx.out.halt(reason);
    }
}
