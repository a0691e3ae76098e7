//! A PBFT server: its state, its recovery from disk, the dispatch of its inputs, and the execution
//! of committed batches.

use std::collections::{BTreeMap, VecDeque};
use std::hash::Hasher;
use std::sync::Arc;
use std::time::Duration;

use base::{Bytes, NodeId, Rng, Time, mix};
use proto::codec::{Codec, Reader, put, put_list};
use proto::{Access, Actor, Address, Barrier, Context, Input, Observation, RecoveredState, StateMachine, TimerId};

use crate::bugs::PlantedBug;
use crate::checkpoint::{Application, StableCheckpoint};
use crate::keys::{Digest, Signature, Signer};
use crate::marks::Mark;
use crate::message::{Batch, Checkpoint, Message, NewView, Proof, Proposal, Request, ViewChange, Vote};
use crate::settings::Settings;

pub(crate) type Ctx<'c, 'a> = &'c mut Context<'a, Message>;

/// Checks for timeouts, and reports the server's progress.
pub(crate) const TICK: TimerId = TimerId(0);
/// An idle server reports its progress once per this many ticks.
const IDLE_TICKS: u64 = 8;

/// The view-change timeout grows to at most 16 times its initial value. Slower networks need a
/// longer `view_timeout`.
const MAX_TIMEOUT_DOUBLINGS: u32 = 4;

const VIEW: &str = "view";
const STABLE: &str = "stable";
const ACCEPTED: u8 = 1;
const PREPARED: u8 = 2;
/// What a vote takes in a record, at most.
const MAX_VOTE_BYTES: usize = 128;

/// A server that replicates `S`.
#[derive(Clone, Debug)]
pub struct Replica<S> {
    pub(crate) me: NodeId,
    pub(crate) settings: Settings,
    pub(crate) view: u64,
    /// It has given up the primary of the view before, and waits for this view to begin.
    pub(crate) changing: bool,
    /// What is known of each place after the last stable checkpoint.
    pub(crate) slots: BTreeMap<u64, Slot>,
    /// The place that the primary gives next.
    pub(crate) next: u64,
    /// Up to where this view takes the order for settled.
    pub(crate) base: u64,
    /// Up to where batches are executed.
    pub(crate) executed: u64,
    pub(crate) application: Application<S>,
    pub(crate) stable: StableCheckpoint,
    /// Checkpoints that are not stable: what servers say of their states, and this server's own
    /// state.
    pub(crate) checkpoints: BTreeMap<u64, BTreeMap<NodeId, Checkpoint>>,
    pub(crate) own_states: BTreeMap<u64, Bytes>,
    /// The latest request of each client that is not executed.
    pub(crate) waiting: BTreeMap<u64, PendingRequest>,
    /// Clients whose requests the primary has not given a place.
    pub(crate) queue: VecDeque<u64>,
    /// Over which connection a client is answered.
    routes: BTreeMap<u64, u32>,
    /// Who wants which view.
    pub(crate) changes: BTreeMap<u64, BTreeMap<NodeId, Arc<ViewChange>>>,
    /// How the present view began.
    pub(crate) begun: Option<Arc<NewView>>,
    /// When the present change of view began, and how many there were since anything was executed.
    pub(crate) changing_since: Time,
    pub(crate) attempts: u32,
    /// How far the others were when they last said so.
    pub(crate) heard: BTreeMap<NodeId, u64>,
    ticks: u64,
    /// The records of the durable log: which place each is about, and the index of the next.
    records: VecDeque<(u64, u64)>,
    next_record: u64,
    /// What the log can do without once a stable checkpoint is on disk.
    discards: VecDeque<(Barrier, u64)>,
    /// Votes of phase 3 that count here once they are on disk: what is executed must survive.
    pub(crate) own_commits: VecDeque<(Barrier, Vote)>,
    /// Counts the messages that changed its state. Hashing the votes of hundreds of slots for each
    /// tampered message would be too slow.
    pub(crate) learned: u64,
    halted: bool,
    events: Vec<Event>,
}

/// A server's state for one slot.
#[derive(Clone, Debug, Default, Hash)]
pub struct Slot {
    /// What the primary of the present view put there.
    pub(crate) proposal: Option<Proposal>,
    /// Whether it is on disk, and this server has voted for it.
    pub(crate) accepted: bool,
    /// Batches by their digest, of all views: a later view may come back to any.
    pub(crate) batches: BTreeMap<Digest, Batch>,
    /// Votes of the present view.
    pub(crate) prepares: BTreeMap<NodeId, Vote>,
    pub(crate) commits: BTreeMap<NodeId, Vote>,
    /// The proposal of the latest view that was prepared here.
    pub(crate) prepared: Option<Proof>,
    /// What is committed here, for good.
    pub(crate) committed: Option<Proof>,
}

/// A request that is not executed.
#[derive(Clone, Debug)]
pub(crate) struct PendingRequest {
    pub(crate) request: Request,
    pub(crate) since: Time,
}

/// An event of a step, for the oracles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// It took a batch for proposed.
    Proposed(u64, u64),
    /// It executed a batch.
    Executed(u64, u64),
    /// Its state after that slot.
    State(u64, u64),
}

impl<S: StateMachine> Actor for Replica<S> {
    type Message = Message;

    fn step(&mut self, ctx: Ctx<'_, '_>, input: Input<Message>) {
        if self.halted {
            return self.events.clear();
        }
        // The end of a batch belongs to the input before it.
        if !matches!(input, Input::BatchEnd) {
            self.events.clear();
        }
        match input {
            Input::Message { from: Address::Client(client), message: Message::Request(request) } => {
                self.on_request(ctx, client, request);
            }
            Input::Message { from: Address::Node(from), message } => self.on_message(ctx, from, message),
            Input::Timer(TICK) => self.on_tick(ctx),
            Input::BatchEnd => self.propose(ctx),
            Input::Durable(barrier) => {
                while let Some(&(after, before)) = self.discards.front()
                    && after <= barrier
                {
                    self.discards.pop_front();
                    ctx.out.discard(before);
                }
                self.count_own(ctx, barrier);
            }
            Input::DiskFailed { error } => {
                ctx.out.mark(Mark::DiskRefused);
                ctx.out.halt(format!("disk failed: {error}"));
                self.halted = true;
            }
            _ => {}
        }
    }

    fn observe(&self) -> Observation {
        let (role, epoch) = self.standing();
        Observation { role, epoch, gauges: vec![("executed", self.executed), ("stable", self.stable.slot())] }
    }

    fn standing(&self) -> (&'static str, u64) {
        let role = match (self.changing, self.is_primary()) {
            (true, _) => "changing",
            (false, true) => "primary",
            (false, false) => "backup",
        };
        (role, self.view + 1)
    }

    fn features(&self) -> u64 {
        let open = self.slots.range(self.executed + 1..).next();
        let stage = open.map_or(0, |(_, slot)| {
            1 + u64::from(slot.proposal.is_some())
                + u64::from(slot.prepared.is_some())
                + u64::from(slot.committed.is_some())
        });
        let state =
            u64::from(self.changing) | u64::from(self.is_primary()) << 1 | u64::from(self.waiting.is_empty()) << 2;
        state | stage << 3 | self.view.min(3) << 6
    }

    fn heeds_disk(&self) -> bool {
        !self.own_commits.is_empty() || !self.discards.is_empty()
    }

    fn fingerprint(&self, state: &mut dyn Hasher) -> bool {
        self.hash_state(state);
        true
    }

    fn impression(&self) -> u64 {
        mix(self.learned, self.executed)
    }

    fn lie(&self, honest: &Message, rng: &mut Rng) -> Option<Message> {
        self.lie_for(honest, rng)
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts or restarts from the contents of the disk.
    pub fn boot(me: NodeId, settings: Settings, disk: RecoveredState, ctx: Ctx<'_, '_>) -> Self {
        let mut replica = Replica {
            me,
            view: 0,
            changing: false,
            slots: BTreeMap::new(),
            next: 1,
            base: 0,
            executed: 0,
            application: Application::default(),
            stable: StableCheckpoint::default(),
            checkpoints: BTreeMap::new(),
            own_states: BTreeMap::new(),
            waiting: BTreeMap::new(),
            queue: VecDeque::new(),
            routes: BTreeMap::new(),
            changes: BTreeMap::new(),
            begun: None,
            changing_since: ctx.now.monotonic,
            attempts: 0,
            heard: BTreeMap::new(),
            ticks: 0,
            records: VecDeque::new(),
            next_record: disk.first_index + disk.log.len() as u64,
            discards: VecDeque::new(),
            own_commits: VecDeque::new(),
            learned: 0,
            halted: false,
            events: Vec::new(),
            settings,
        };
        if let Err(wrong) = replica.remember(&disk) {
            ctx.out.halt(format!("what the disk kept cannot be read: {wrong}"));
            replica.halted = true;
        }
        let apart = ctx.rng.duration(Duration::ZERO..=replica.settings.status);
        ctx.out.set_timer(TICK, apart.max(Duration::from_millis(1)));
        replica
    }

    /// Takes in what the disk kept: the view, the last stable checkpoint, and what was accepted and
    /// prepared since.
    fn remember(&mut self, disk: &RecoveredState) -> Result<(), proto::DecodeError> {
        if let Some(bytes) = disk.blobs.get(VIEW) {
            let mut reader = Reader::new(bytes);
            (self.view, self.changing, self.next) = (reader.number()?, reader.flag()?, reader.number()?);
            self.base = reader.number()?;
            self.take_over(&reader.read::<Vec<_>>()?);
        }
        if let Some(bytes) = disk.blobs.get(STABLE) {
            let (proof, state): (_, Bytes) = Reader::new(bytes).read()?;
            self.application = Application::restore(&state)?;
            self.stable = StableCheckpoint { proof, state };
            self.executed = self.stable.slot();
            self.base = self.base.max(self.executed);
        }
        for (index, record) in (disk.first_index..).zip(&disk.log) {
            let mut reader = Reader::new(record);
            let place = match reader.byte()? {
                ACCEPTED => {
                    let (proposal, batch) = reader.read()?;
                    self.remember_accepted(proposal, batch)
                }
                _ => {
                    let proof = Proof::decode(&mut reader)?;
                    let place = proof.proposal.slot;
                    self.slots.entry(place).or_default().prepared = Some(proof);
                    place
                }
            };
            self.records.push_back((place, index));
        }
        let stable = self.stable.slot();
        self.slots.retain(|place, _| *place > stable);
        self.vote_again();
        let last = self.slots.keys().next_back().copied().unwrap_or(stable).max(stable);
        self.next = self.next.max(last + 1);
        Ok(())
    }

    fn remember_accepted(&mut self, proposal: Proposal, batch: Batch) -> u64 {
        let place = proposal.slot;
        let slot = self.slots.entry(place).or_default();
        slot.batches.insert(proposal.digest, batch);
        if proposal.view == self.view {
            (slot.proposal, slot.accepted) = (Some(proposal), true);
        }
        place
    }

    fn on_message(&mut self, ctx: Ctx<'_, '_>, from: NodeId, message: Message) {
        match message {
            Message::PrePrepare(proposal, batch) => self.on_pre_prepare(ctx, proposal, batch),
            Message::Prepare(vote) => self.on_vote(ctx, vote, 2),
            Message::Commit(vote) => self.on_vote(ctx, vote, 3),
            Message::Checkpoint(checkpoint) => self.on_checkpoint(ctx, checkpoint),
            Message::ViewChange(change) => self.on_view_change(ctx, from, change),
            Message::NewView(new) => self.on_new_view(ctx, new),
            Message::Status(status) => self.on_status(ctx, from, status),
            Message::Committed(proof, batch) => self.on_committed(ctx, proof, batch),
            Message::Missing { slot, digest } => self.on_missing(ctx, from, slot, &digest),
            Message::Found { slot, batch } => self.on_found(ctx, slot, batch),
            Message::State(proof, state) => self.on_state(ctx, proof, state),
            Message::Request(_) | Message::Reply { .. } => {}
        }
    }

    /// Handles a client's request. An executed one gets its cached reply. Any other waits for the
    /// primary, under the view timeout.
    fn on_request(&mut self, ctx: Ctx<'_, '_>, connection: u32, request: Request) {
        if !self.is_genuine(&request) {
            return;
        }
        let client = request.client;
        self.routes.insert(client, connection);
        if let Some((number, reply)) = self.application.replies.get(&client)
            && *number >= request.number
        {
            if *number == request.number {
                ctx.out.mark(Mark::Repeated);
                let reply = Message::Reply { client, number: *number, reply: reply.clone() };
                ctx.out.send(Address::Client(connection), reply);
            }
            return;
        }
        if self.waiting.get(&client).is_some_and(|waiting| waiting.request.number >= request.number) {
            return;
        }
        self.waiting.insert(client, PendingRequest { request, since: ctx.now.monotonic });
        self.queue.push_back(client);
    }

    /// Whether its client signed it. Verification dominates the cost, and most requests arrive
    /// twice: from the client and in a batch.
    pub(crate) fn is_genuine(&self, request: &Request) -> bool {
        let is_known = self.waiting.get(&request.client).is_some_and(|waiting| waiting.request == *request);
        is_known || request.is_signed(&*self.settings.keys)
    }

    fn on_tick(&mut self, ctx: Ctx<'_, '_>) {
        self.ticks += 1;
        ctx.out.set_timer(TICK, self.settings.status);
        let since = if self.changing {
            self.wanted_since(ctx.now.monotonic)
        } else {
            self.waiting.values().map(|waiting| waiting.since).min()
        };
        let patience = self.settings.view_timeout * 2u32.pow(self.attempts.min(MAX_TIMEOUT_DOUBLINGS));
        if since.is_some_and(|since| ctx.now.monotonic.since(since) >= patience) {
            self.start_view_change(ctx, self.view + 1);
        } else if self.changing {
            self.resend_view_change(ctx);
        }
        let is_busy =
            self.changing || !self.waiting.is_empty() || self.slots.range(self.executed + 1..).next().is_some();
        if is_busy || self.ticks.is_multiple_of(IDLE_TICKS) {
            self.broadcast_status(ctx, self.ticks);
        }
        self.take_up(ctx);
    }

    /// Executes what is committed, in order.
    pub(crate) fn execute(&mut self, ctx: Ctx<'_, '_>) {
        while let Some((digest, batch)) = self.next_committed() {
            self.executed += 1;
            self.attempts = 0;
            self.events.push(Event::Executed(self.executed, digest.short()));
            // The servers that voted for it have decoded it.
            for request in batch.requests().unwrap_or_default() {
                self.execute_request(ctx, &request);
            }
            if self.executed.is_multiple_of(self.settings.checkpoint_every) {
                self.take_checkpoint(ctx);
            }
        }
    }

    fn next_committed(&self) -> Option<(Digest, Batch)> {
        let slot = self.slots.get(&(self.executed + 1))?;
        let prepared = slot.prepared.as_ref().filter(|_| self.settings.has(PlantedBug::ExecutesPrepared));
        let digest = slot.committed.as_ref().or(prepared)?.proposal.digest;
        Some((digest, slot.batches.get(&digest)?.clone()))
    }

    /// Each operation of a client is executed once, wherever else its request turns up.
    fn execute_request(&mut self, ctx: Ctx<'_, '_>, request: &Request) {
        let Request { client, number, access, .. } = request;
        if self.application.replies.get(client).is_none_or(|(last, _)| last < number) {
            let reply = match access {
                Access::Command(command) => self.application.service.apply(command),
                Access::Query(question) => self.application.service.query(question),
            };
            self.application.replies.insert(*client, (*number, reply.clone()));
            if let Some(connection) = self.routes.get(client) {
                ctx.out.send(Address::Client(*connection), Message::Reply { client: *client, number: *number, reply });
            }
        }
        if self.waiting.get(client).is_some_and(|waiting| waiting.request.number <= *number) {
            self.waiting.remove(client);
        }
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.settings.primary(self.view) == self.me
    }

    pub(crate) fn sign(&self, text: &[u8]) -> Signature {
        self.settings.keys.sign(Signer::Node(self.me), text)
    }

    pub(crate) fn is_signed(&self, node: NodeId, text: &[u8], signature: &Signature) -> bool {
        node.index() < self.settings.nodes && self.settings.keys.is_signed(Signer::Node(node), text, signature)
    }

    /// Broadcasts a message once all writes so far are durable.
    pub(crate) fn broadcast(&self, ctx: Ctx<'_, '_>, message: &Message) {
        for node in NodeId::all(self.settings.nodes).filter(|node| *node != self.me) {
            match self.settings.has(PlantedBug::VotesNotSaved) {
                true => ctx.out.send_now(Address::Node(node), message.clone()),
                false => ctx.out.send(Address::Node(node), message.clone()),
            }
        }
    }

    /// Writes down what this server accepted at a place.
    pub(crate) fn record_accepted(&mut self, ctx: Ctx<'_, '_>, proposal: &Proposal, batch: &Batch) {
        let mut record = Vec::with_capacity(MAX_VOTE_BYTES + batch.0.len());
        record.push(ACCEPTED);
        proposal.write_to(&mut record);
        batch.write_to(&mut record);
        self.record(ctx, proposal.slot, record);
        self.events.push(Event::Proposed(proposal.slot, proposal.digest.short()));
    }

    /// Writes down what was prepared here.
    pub(crate) fn record_prepared(&mut self, ctx: Ctx<'_, '_>, proof: &Proof) {
        let mut record = Vec::with_capacity(MAX_VOTE_BYTES * (proof.votes.len() + 1));
        record.push(PREPARED);
        proof.encode(&mut record);
        self.record(ctx, proof.proposal.slot, record);
    }

    fn record(&mut self, ctx: Ctx<'_, '_>, place: u64, record: Vec<u8>) {
        ctx.out.append(record.into());
        self.records.push_back((place, self.next_record));
        self.next_record += 1;
    }

    /// Logs the view and what it inherits: up to where the order is settled, and the re-proposed
    /// batches, some of which may not have arrived. After a restart, the primary must not reassign
    /// their slots, and no server may accept a different batch for them from a Byzantine primary.
    pub(crate) fn record_view(&self, ctx: Ctx<'_, '_>, again: &[Proposal]) {
        let mut bytes = Vec::new();
        put(&mut bytes, &[self.view, u64::from(self.changing), self.next, self.base]);
        put_list(&mut bytes, again);
        ctx.out.put(VIEW, bytes.into());
    }

    /// Writes down the stable checkpoint, and forgets what came before it.
    pub(crate) fn record_stable(&mut self, ctx: Ctx<'_, '_>) {
        let mut bytes = Vec::new();
        self.stable.proof.write_to(&mut bytes);
        self.stable.state.write_to(&mut bytes);
        let saved = ctx.out.put(STABLE, bytes.into());
        let stable = self.stable.slot();
        while self.records.front().is_some_and(|(place, _)| *place <= stable) {
            self.records.pop_front();
        }
        self.discards.push_back((saved, self.records.front().map_or(self.next_record, |(_, index)| *index)));
        self.slots = self.slots.split_off(&(stable + 1));
        self.checkpoints = self.checkpoints.split_off(&(stable + 1));
        self.own_states = self.own_states.split_off(&(stable + 1));
        self.base = self.base.max(stable);
        self.next = self.next.max(stable + 1);
    }

    pub(crate) fn note(&mut self, event: Event) {
        self.events.push(event);
    }
}

/// Accessors for oracles and tests.
impl<S> Replica<S> {
    /// The events of the last step.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Its view.
    pub fn view(&self) -> u64 {
        self.view
    }

    /// Up to where it has executed.
    pub fn executed(&self) -> u64 {
        self.executed
    }
}
