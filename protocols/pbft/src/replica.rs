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
use crate::signed_bytes::{COMMIT, PREPARE};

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
/// An upper bound on the encoded size of a vote.
const MAX_VOTE_BYTES: usize = 128;

/// A server that replicates `S`.
#[derive(Clone, Debug)]
pub struct Replica<S> {
    pub(crate) me: NodeId,
    pub(crate) settings: Settings,
    pub(crate) view: u64,
    /// A view change to `view` is in progress.
    pub(crate) changing: bool,
    /// The slots after the last stable checkpoint.
    pub(crate) slots: BTreeMap<u64, Slot>,
    /// The next slot that the primary assigns.
    pub(crate) next: u64,
    /// The low watermark: slots up to here are final in this view.
    pub(crate) base: u64,
    /// The last executed slot.
    pub(crate) executed: u64,
    pub(crate) application: Application<S>,
    pub(crate) stable: StableCheckpoint,
    /// The checkpoint messages of slots that are not stable yet, and this server's state at each.
    pub(crate) checkpoints: BTreeMap<u64, BTreeMap<NodeId, Checkpoint>>,
    pub(crate) own_states: BTreeMap<u64, Bytes>,
    /// The latest request of each client that is not executed.
    pub(crate) waiting: BTreeMap<u64, PendingRequest>,
    /// Clients whose requests have no slot yet.
    pub(crate) queue: VecDeque<u64>,
    /// The connection of each client.
    routes: BTreeMap<u64, u32>,
    /// The view-change messages, by view and sender.
    pub(crate) changes: BTreeMap<u64, BTreeMap<NodeId, Arc<ViewChange>>>,
    /// The message that started the current view.
    pub(crate) new_view: Option<Arc<NewView>>,
    /// When the current view change began, and the number of view changes since the last execution.
    pub(crate) changing_since: Time,
    pub(crate) attempts: u32,
    /// The last executed slot that each peer reported.
    pub(crate) peer_executed: BTreeMap<NodeId, u64>,
    ticks: u64,
    /// The slot and log index of each record on disk.
    records: VecDeque<(u64, u64)>,
    next_record: u64,
    /// The log index to discard up to, once each stable checkpoint is durable.
    discards: VecDeque<(Barrier, u64)>,
    /// This server's commits. They count once they are durable, so that execution survives a crash.
    pub(crate) own_commits: VecDeque<(Barrier, Vote)>,
    /// Counts the messages that changed its state. Hashing the votes of hundreds of slots for each
    /// tampered message would be too slow.
    pub(crate) state_changes: u64,
    halted: bool,
    pub(crate) events: Vec<Event>,
}

/// A server's state for one slot.
#[derive(Clone, Debug, Default, Hash)]
pub struct Slot {
    /// The proposal of the current view's primary.
    pub(crate) proposal: Option<Proposal>,
    /// Whether it is on disk, and this server has voted for it.
    pub(crate) accepted: bool,
    /// Batches of all views by digest, because a later view may propose any of them again.
    pub(crate) batches: BTreeMap<Digest, Batch>,
    /// Votes of the present view.
    pub(crate) prepares: BTreeMap<NodeId, Vote>,
    pub(crate) commits: BTreeMap<NodeId, Vote>,
    /// The proposal of the latest view that was prepared here.
    pub(crate) prepared: Option<Proof>,
    /// The commit proof, which is final.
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
    /// The server accepted a proposal: its slot and short digest.
    Proposed(u64, u64),
    /// The server executed a batch: its slot and short digest.
    Executed(u64, u64),
    /// The server took a checkpoint: its slot and the state's short digest.
    State(u64, u64),
}

impl<S: StateMachine> Actor for Replica<S> {
    type Message = Message;

    fn step(&mut self, ctx: Ctx, input: Input<Message>) {
        if self.halted {
            return self.events.clear();
        }
        // Keep the events of the input that `BatchEnd` follows.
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
                self.count_own_commits(ctx, barrier);
            }
            Input::DiskFailed { error } => {
                ctx.out.mark(Mark::DiskFailed);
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
        let next_slot = self.slots.range(self.executed + 1..).next();
        let stage = next_slot.map_or(0, |(_, slot)| {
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
        mix(self.state_changes, self.executed)
    }

    fn lie(&self, honest: &Message, rng: &mut Rng) -> Option<Message> {
        self.falsify(honest, rng)
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts or restarts from the contents of the disk.
    pub fn boot(me: NodeId, settings: Settings, disk: RecoveredState, ctx: Ctx) -> Self {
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
            new_view: None,
            changing_since: ctx.now.monotonic,
            attempts: 0,
            peer_executed: BTreeMap::new(),
            ticks: 0,
            records: VecDeque::new(),
            next_record: disk.first_index + disk.log.len() as u64,
            discards: VecDeque::new(),
            own_commits: VecDeque::new(),
            state_changes: 0,
            halted: false,
            events: Vec::new(),
            settings,
        };
        if let Err(error) = replica.recover(&disk) {
            ctx.out.halt(format!("what the disk kept cannot be read: {error}"));
            replica.halted = true;
        }
        let jitter = ctx.rng.duration(Duration::ZERO..=replica.settings.status);
        ctx.out.set_timer(TICK, jitter.max(Duration::from_millis(1)));
        replica
    }

    /// Recovers the view, the last stable checkpoint, and what was accepted and prepared since.
    fn recover(&mut self, disk: &RecoveredState) -> Result<(), proto::DecodeError> {
        if let Some(bytes) = disk.blobs.get(VIEW) {
            let mut reader = Reader::new(bytes);
            self.view = reader.number()?;
            self.changing = reader.flag()?;
            self.next = reader.number()?;
            self.base = reader.number()?;
            self.assign_reproposals(&reader.read::<Vec<_>>()?);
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
            let slot_number = match reader.byte()? {
                ACCEPTED => {
                    let (proposal, batch) = reader.read()?;
                    self.recover_accepted(proposal, batch)
                }
                _ => {
                    let proof = Proof::decode(&mut reader)?;
                    let slot_number = proof.proposal.slot;
                    self.slots.entry(slot_number).or_default().prepared = Some(proof);
                    slot_number
                }
            };
            self.records.push_back((slot_number, index));
        }
        let stable = self.stable.slot();
        self.slots.retain(|slot_number, _| *slot_number > stable);
        self.restore_votes();
        let last = self.slots.keys().next_back().copied().unwrap_or(stable).max(stable);
        self.next = self.next.max(last + 1);
        Ok(())
    }

    fn recover_accepted(&mut self, proposal: Proposal, batch: Batch) -> u64 {
        let slot_number = proposal.slot;
        let slot = self.slots.entry(slot_number).or_default();
        slot.batches.insert(proposal.digest, batch);
        if proposal.view == self.view {
            slot.proposal = Some(proposal);
            slot.accepted = true;
        }
        slot_number
    }

    fn on_message(&mut self, ctx: Ctx, from: NodeId, message: Message) {
        match message {
            Message::PrePrepare(proposal, batch) => self.on_pre_prepare(ctx, proposal, batch),
            Message::Prepare(vote) => self.on_vote(ctx, vote, PREPARE),
            Message::Commit(vote) => self.on_vote(ctx, vote, COMMIT),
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
    fn on_request(&mut self, ctx: Ctx, connection: u32, request: Request) {
        if !self.is_authentic(&request) {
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
    pub(crate) fn is_authentic(&self, request: &Request) -> bool {
        let is_known = self.waiting.get(&request.client).is_some_and(|waiting| waiting.request == *request);
        is_known || request.is_signed(&*self.settings.keys)
    }

    fn on_tick(&mut self, ctx: Ctx) {
        self.ticks += 1;
        ctx.out.set_timer(TICK, self.settings.status);
        let since = if self.changing {
            self.quorum_requested_since(ctx.now.monotonic)
        } else {
            self.waiting.values().map(|waiting| waiting.since).min()
        };
        let timeout = self.settings.view_timeout * 2u32.pow(self.attempts.min(MAX_TIMEOUT_DOUBLINGS));
        if since.is_some_and(|since| ctx.now.monotonic.since(since) >= timeout) {
            self.start_view_change(ctx, self.view + 1);
        } else if self.changing {
            self.resend_view_change(ctx);
        }
        let is_busy =
            self.changing || !self.waiting.is_empty() || self.slots.range(self.executed + 1..).next().is_some();
        if is_busy || self.ticks.is_multiple_of(IDLE_TICKS) {
            self.broadcast_status(ctx, self.ticks);
        }
        self.accept_pending(ctx);
    }

    /// Executes what is committed, in order.
    pub(crate) fn execute(&mut self, ctx: Ctx) {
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

    /// Executes a request, unless an earlier batch contained it.
    fn execute_request(&mut self, ctx: Ctx, request: &Request) {
        let Request { client, number, access, .. } = request;
        if self.application.replies.get(client).is_none_or(|(last, _)| last < number) {
            let reply = match access {
                Access::Command(command) => self.application.service.apply(command),
                Access::Query(query) => self.application.service.query(query),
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
    pub(crate) fn broadcast(&self, ctx: Ctx, message: &Message) {
        for node in NodeId::all(self.settings.nodes).filter(|node| *node != self.me) {
            if self.settings.has(PlantedBug::VotesNotSaved) {
                ctx.out.send_now(Address::Node(node), message.clone())
            } else {
                ctx.out.send(Address::Node(node), message.clone())
            }
        }
    }

    /// Logs an accepted proposal.
    pub(crate) fn record_accepted(&mut self, ctx: Ctx, proposal: &Proposal, batch: &Batch) {
        let mut record = Vec::with_capacity(MAX_VOTE_BYTES + batch.0.len());
        record.push(ACCEPTED);
        proposal.write_to(&mut record);
        batch.write_to(&mut record);
        self.record(ctx, proposal.slot, record);
        self.events.push(Event::Proposed(proposal.slot, proposal.digest.short()));
    }

    /// Logs a prepare proof.
    pub(crate) fn record_prepared(&mut self, ctx: Ctx, proof: &Proof) {
        let mut record = Vec::with_capacity(MAX_VOTE_BYTES * (proof.votes.len() + 1));
        record.push(PREPARED);
        proof.encode(&mut record);
        self.record(ctx, proof.proposal.slot, record);
    }

    fn record(&mut self, ctx: Ctx, slot_number: u64, record: Vec<u8>) {
        ctx.out.append(record.into());
        self.records.push_back((slot_number, self.next_record));
        self.next_record += 1;
    }

    /// Saves the view, its low watermark and its re-proposals, whose batches may be missing. After
    /// a restart, the primary must not reassign their slots, and no server may accept a different
    /// batch for them from a Byzantine primary.
    pub(crate) fn record_view(&self, ctx: Ctx, reproposals: &[Proposal]) {
        let mut bytes = Vec::new();
        put(&mut bytes, &[self.view, u64::from(self.changing), self.next, self.base]);
        put_list(&mut bytes, reproposals);
        ctx.out.put(VIEW, bytes.into());
    }

    /// Saves the stable checkpoint, and discards everything before it.
    pub(crate) fn record_stable(&mut self, ctx: Ctx) {
        let mut bytes = Vec::new();
        self.stable.proof.write_to(&mut bytes);
        self.stable.state.write_to(&mut bytes);
        let saved = ctx.out.put(STABLE, bytes.into());
        let stable = self.stable.slot();
        while self.records.front().is_some_and(|(slot_number, _)| *slot_number <= stable) {
            self.records.pop_front();
        }
        self.discards.push_back((saved, self.records.front().map_or(self.next_record, |(_, index)| *index)));
        self.slots = self.slots.split_off(&(stable + 1));
        self.checkpoints = self.checkpoints.split_off(&(stable + 1));
        self.own_states = self.own_states.split_off(&(stable + 1));
        self.base = self.base.max(stable);
        self.next = self.next.max(stable + 1);
    }
}

/// Accessors for oracles and tests.
impl<S> Replica<S> {
    /// The events of the last step.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The current view.
    pub fn view(&self) -> u64 {
        self.view
    }

    /// The last executed slot.
    pub fn executed(&self) -> u64 {
        self.executed
    }
}
