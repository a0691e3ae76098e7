//! A server that drives raft-rs as its documentation prescribes, with a key-value store on top.
//!
//! The library never blocks on the disk. The writes of a [`Ready`](raft::Ready) are submitted, its
//! messages wait for them ([`proto::Out::send`]) unless the server leads, and `on_persist_ready` is
//! called when they are durable.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use base::{Bytes, NodeId, NodeSet, Time, mix};
use history::AdminAction;
use proto::consensus::replicas::ReplicaVoters;
use proto::{
    Access, Actor, Address, Barrier, Context, Input, Observation, RecoveredState, StateMachine, TimerId, kv::Kv,
};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, ConfState, Entry, EntryType, MessageType, Snapshot};
use raft::{Config, RawNode, SnapshotStatus, StateRole};

use crate::journal::Journal;
use crate::members;
use crate::message::{Answer, Message};
use crate::settings::Settings;

/// The length of a raft-rs tick. One timer covers all ticks until the next timeout.
const TICK: Duration = Duration::from_millis(5);
const TICKS: TimerId = TimerId(0);
/// Applies committed entries after a delay, like the apply thread of a real store.
const APPLY: TimerId = TimerId(1);

/// A read or a snapshot without a result after this long is retried.
const RETRY_AFTER: Duration = Duration::from_millis(100);

pub type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

pub struct Server {
    pub(crate) node: RawNode<Journal>,
    settings: Settings,
    /// Seeds the election timeouts.
    seed: u64,
    /// The time of the last counted tick.
    ticked: Time,
    /// The number of each unsynced `Ready`, and the barrier that it waits for.
    unsynced: VecDeque<(u64, Barrier)>,
    pub(crate) durable: Barrier,
    /// The barrier of the write that saved the current term and vote.
    pub(crate) leadership: Barrier,
    /// Committed entries that are not yet applied.
    committed: VecDeque<Entry>,
    /// The index of the last applied entry.
    pub(crate) applied: u64,
    pub(crate) store: Kv,
    pub(crate) voters: ReplicaVoters,
    /// The client that waits for each proposal, by the request id in the entry's context.
    waiting: BTreeMap<u64, Address>,
    /// Pending reads, by their ReadIndex context.
    reads: BTreeMap<u64, Read>,
    next_read: u64,
    /// The nodes to which a snapshot is in flight, and since when.
    snapshots: BTreeMap<u64, Time>,
    /// The barrier of a leader's snapshot that is applied but not yet durable. Until it is durable,
    /// the library's applied index is stale, so the server must not campaign.
    installing: Option<Barrier>,
}

struct Read {
    from: Address,
    id: u64,
    query: Bytes,
    sent_at: Time,
    /// The read index: the read can be served once this entry is applied.
    index: Option<u64>,
}

/// The library counts servers from 1.
pub fn id_of(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

pub fn node_of(id: u64) -> NodeId {
    NodeId((id - 1) as u16)
}

impl Actor for Server {
    type Message = Message;

    fn step(&mut self, ctx: Ctx<'_, '_>, input: Input<Message>) {
        self.count_ticks(ctx.now.monotonic);
        match input {
            Input::Message { message: Message::Raft(message), .. } => self.on_raft(*message),
            Input::Message { from, message: Message::Ask { id, access, .. } } => self.on_request(ctx, from, id, access),
            Input::Message { from, message: Message::Administer { id, action } } => {
                self.on_administer(ctx, from, id, action);
            }
            Input::Lost { peer: Address::Node(peer), .. } => {
                self.node.report_unreachable(id_of(peer));
                self.end_snapshot(id_of(peer));
            }
            Input::Timer(TICKS) => self.retry_overdue(ctx.now.monotonic),
            Input::Timer(APPLY) => self.apply(ctx),
            Input::Durable(barrier) => self.synced(ctx, barrier),
            Input::DiskFailed { error } => return ctx.out.halt(error),
            Input::BatchEnd => return,
            _ => {}
        }
        self.process_ready(ctx);
    }

    fn observe(&self) -> Observation {
        let role = match self.node.raft.state {
            StateRole::Follower => "follower",
            StateRole::PreCandidate => "pre-candidate",
            StateRole::Candidate => "candidate",
            StateRole::Leader => "leader",
        };
        Observation { role, epoch: self.node.raft.term, gauges: Vec::new() }
    }

    /// The abstract state for coverage guidance. It must be small and contain no counters.
    fn features(&self) -> u64 {
        let raft = &self.node.raft;
let log = &self.node.raft.raft_log;
        let flags = [
            raft.leader_id != 0,
            raft.lead_transferee.is_some(),
            !self.voters.outgoing.is_empty(),
            raft.promotable(),
            log.committed < log.last_index(),
            self.applied < log.committed,
            !self.unsynced.is_empty(),
            !self.snapshots.is_empty(),
            !self.reads.is_empty(),
        ];
        flags.iter().fold(raft.state as u64, |bits, flag| bits << 1 | u64::from(*flag))
    }
}

impl Server {
    pub fn boot(me: NodeId, settings: Settings, disk: &RecoveredState, ctx: Ctx<'_, '_>) -> Server {
        let first = NodeId::all(settings.members).map(id_of).collect::<Vec<_>>();
        let journal = Journal::recover(ConfState::from((first, vec![])), disk);
        let applied = journal.snapshot_index();
        let store = Kv::restore(&journal.snapshot_data()).expect("the disk gives back what was written");
        let config = Config { id: id_of(me), applied, ..settings.config() };
        let node = RawNode::new(&config, journal, &slog::Logger::root(slog::Discard, slog::o!()));
        let mut server = Server {
            node: node.expect("the settings are valid"),
            settings,
            seed: ctx.rng.next_u64(),
            ticked: ctx.now.monotonic,
            unsynced: VecDeque::new(),
            durable: Barrier::NONE,
            leadership: Barrier::NONE,
            committed: VecDeque::new(),
            applied,
            store,
            voters: ReplicaVoters::default(),
            waiting: BTreeMap::new(),
            reads: BTreeMap::new(),
            next_read: ctx.rng.next_u64() >> 16,
            snapshots: BTreeMap::new(),
            installing: None,
        };
        server.voters = members::voters(&server.node);
        server.process_ready(ctx);
        server
    }

    // Time.

    fn count_ticks(&mut self, now: Time) {
        let passed = now.since(self.ticked).as_nanos() / TICK.as_nanos();
        self.ticked += TICK * passed as u32;
        // Ticks that a paused process missed are not made up for.
        let max = if self.may_campaign() { self.ticks_until_timeout() } else { 0 };
        for _ in 0..max.min(passed as usize) {
            self.node.tick();
            self.set_timeout();
        }
    }

    /// The number of ticks until the next heartbeat or election timeout.
    fn ticks_until_timeout(&self) -> usize {
        let raft = &self.node.raft;
        let election = match raft.state {
            StateRole::Leader => raft.election_timeout(),
            _ if !raft.promotable() => return raft.election_timeout(),
            _ => raft.randomized_election_timeout(),
        };
        let heartbeat = match raft.state {
            StateRole::Leader => raft.heartbeat_timeout().saturating_sub(raft.heartbeat_elapsed()),
            _ => usize::MAX,
        };
        election.saturating_sub(raft.election_elapsed).min(heartbeat).max(1)
    }

    /// Replaces the election timeout with a seeded one. raft-rs draws it from a thread-local RNG,
    /// which would make runs nondeterministic.
    fn set_timeout(&mut self) {
        let (min, max) = self.settings.election;
        let drawn = mix(self.seed, self.node.raft.term) as usize % (max - min);
        self.node.raft.set_randomized_election_timeout(min + drawn);
    }

    /// Fails overdue snapshots and resends overdue reads. The library waits for the result of a
    /// snapshot, and silently drops reads that it cannot serve.
    fn retry_overdue(&mut self, now: Time) {
        let late = |since: &Time| now.since(*since) > RETRY_AFTER;
        let snapshots: Vec<u64> = self.snapshots.iter().filter(|(_, sent)| late(sent)).map(|(peer, _)| *peer).collect();
        snapshots.into_iter().for_each(|peer| self.end_snapshot(peer));
        let is_lost = |read: &Read| read.index.is_none() && late(&read.sent_at);
        let reads: Vec<u64> = self.reads.iter().filter(|(_, read)| is_lost(read)).map(|(key, _)| *key).collect();
        for key in reads {
            self.reads.remove(&key).into_iter().for_each(|read| self.read(Read { sent_at: now, ..read }));
        }
    }

    fn end_snapshot(&mut self, peer: u64) {
        if self.snapshots.remove(&peer).is_some() {
            self.node.report_snapshot(peer, SnapshotStatus::Failure);
        }
    }

    /// Whether an election is safe. A sole voter wins immediately, and the library then requires
    /// its whole log to be durable.
    fn may_campaign(&self) -> bool {
        let alone = self.voters.outgoing.is_empty() && self.voters.incoming.count() == 1;
        self.installing.is_none() && (!alone || self.unsynced.is_empty())
    }

    fn on_raft(&mut self, message: raft::eraftpb::Message) {
        if self.may_campaign() || message.get_msg_type() != MessageType::MsgTimeoutNow {
            let _ = self.node.step(message); // an error means that the message was ignored
        }
    }

    // Clients.

    /// The known leader. `None` on a non-voter, which may have missed a leader change.
    fn leader(&self) -> Option<NodeId> {
        let raft = &self.node.raft;
        (raft.leader_id != 0 && raft.promotable()).then(|| node_of(raft.leader_id))
    }

    fn on_request(&mut self, ctx: Ctx<'_, '_>, from: Address, id: u64, access: Access) {
        let raft = &self.node.raft;
let leader = self.leader();
        match access {
            // Any server serves reads if it knows a leader to get a read index from.
            Access::Query(query) if leader.is_some() => {
                self.read(Read { from, id, query, sent_at: ctx.now.monotonic, index: None });
            }
            Access::Command(command)
                if raft.state == StateRole::Leader
                    && self.node.propose(id.to_le_bytes().to_vec(), command.to_vec()).is_ok() =>
            {
                self.waiting.insert(id, from);
            }
            _ => ctx.out.send_now(from, Message::Answer { id, answer: Answer::Elsewhere(leader) }),
        }
    }

    /// Starts a ReadIndex read. Each attempt has a new context, so a late reply cannot match it.
    fn read(&mut self, read: Read) {
        self.next_read += 1;
        self.node.read_index(self.next_read.to_le_bytes().to_vec());
        self.reads.insert(self.next_read, read);
    }

    fn on_administer(&mut self, ctx: Ctx<'_, '_>, from: Address, id: u64, action: AdminAction) {
        let leader = self.leader();
let leads = self.node.raft.state == StateRole::Leader;
        let answer = match action {
            AdminAction::Compact => {
                self.take_snapshot(ctx);
                Some(Answer::Done(Bytes::new()))
            }
            AdminAction::Transfer(to) if leads => {
                self.node.transfer_leader(id_of(to));
                Some(Answer::Done(Bytes::new()))
            }
            AdminAction::Members(wanted) if leads => self.change_members(from, id, wanted),
            _ => Some(Answer::Elsewhere(leader)),
        };
        answer.into_iter().for_each(|answer| ctx.out.send_now(from, Message::Answer { id, answer }));
    }

    /// Proposes a change; the answer comes when it is applied, unless there is nothing to wait for.
    fn change_members(&mut self, from: Address, id: u64, wanted: NodeSet) -> Option<Answer> {
        let Some(change) = members::change(self.voters, wanted, self.settings) else {
            return Some(Answer::Done(Bytes::new()));
        };
        let context = id.to_le_bytes().to_vec();
        let proposed = match change {
            members::Change::One(change) => self.node.propose_conf_change(context, change),
            members::Change::Joint(change) => self.node.propose_conf_change(context, change),
        };
        // The library replaces a change that it cannot start now with an empty entry.
        let last = self.node.raft.raft_log.unstable_entries().last();
        let accepted = proposed.is_ok() && last.is_some_and(|entry| *entry.context == id.to_le_bytes());
        if accepted {
            self.waiting.insert(id, from);
        }
        (!accepted).then_some(Answer::Elsewhere(None))
    }

    // Processing `Ready`.

    fn process_ready(&mut self, ctx: Ctx<'_, '_>) {
        loop {
            self.set_timeout();
            if self.node.has_ready() {
                self.take_ready(ctx);
                self.notify_synced();
            } else if self.settings.apply_within.is_zero() && !self.committed.is_empty() {
                self.apply(ctx);
            } else {
                break;
            }
        }
        if self.node.store().wants_snapshot() {
            self.take_snapshot(ctx);
        }
        let next = self.ticked + TICK * self.ticks_until_timeout() as u32;
        // If the clock is slightly behind when the timer fires, avoid firing again immediately.
        ctx.out.set_timer(TICKS, next.since(ctx.now.monotonic).max(Duration::from_micros(10)));
    }

    fn take_ready(&mut self, ctx: Ctx<'_, '_>) {
        let mut ready = self.node.ready();
        if ready.ss().is_some() {
            self.release_clients(ctx);
        }
        if ready.snapshot().get_metadata().index > 0 {
            self.install(ctx, ready.snapshot().clone());
        }
        // Write entries first: a crash must not keep a commit index without its entries.
        self.node.mut_store().append(ctx.out, ready.entries());
        if let Some(state) = ready.hs() {
            let before = self.node.store().state();
            let changes_leadership = (before.term, before.vote) != (state.term, state.vote);
            self.node.mut_store().save_state(ctx.out, state);
            self.leadership = if changes_leadership { ctx.out.barrier() } else { self.leadership };
        }
        // A leader's messages need nothing on its disk except its term and vote, which matters for
        // a sole voter that is elected immediately.
        for message in ready.take_messages() {
            self.note_snapshot(ctx.now.monotonic, &message);
            let to = Address::Node(node_of(message.to));
            ctx.out.send_after(self.leadership, to, Message::Raft(Box::new(message)));
        }
        for message in ready.take_persisted_messages() {
            ctx.out.send(Address::Node(node_of(message.to)), Message::Raft(Box::new(message)));
        }
        for state in ready.take_read_states() {
            let key = state.request_ctx[..].try_into().map_or(0, u64::from_le_bytes);
            self.reads.entry(key).and_modify(|read| read.index = Some(state.index));
        }
        self.answer_reads(ctx);
        let committed = ready.take_committed_entries();
        if !committed.is_empty() && !self.settings.apply_within.is_zero() {
            ctx.out.set_timer(APPLY, ctx.rng.duration(Duration::ZERO..=self.settings.apply_within));
        }
        self.committed.extend(committed);
        self.unsynced.push_back((ready.number(), ctx.out.barrier()));
        self.node.advance_append_async(ready);
    }

    fn note_snapshot(&mut self, now: Time, message: &raft::eraftpb::Message) {
        if message.get_snapshot().get_metadata().index > 0 {
            self.snapshots.insert(message.to, now);
        }
    }

    /// Redirects the clients that wait for a deposed server or a lost leader.
    fn release_clients(&mut self, ctx: Ctx<'_, '_>) {
        for (_, read) in std::mem::take(&mut self.reads) {
            ctx.out.send_now(read.from, Message::Answer { id: read.id, answer: Answer::Elsewhere(None) });
        }
        if self.node.raft.state != StateRole::Leader {
            for (id, client) in std::mem::take(&mut self.waiting) {
                ctx.out.send_now(client, Message::Answer { id, answer: Answer::Unknown });
            }
        }
    }

    fn synced(&mut self, ctx: Ctx<'_, '_>, barrier: Barrier) {
        self.durable = barrier;
        self.node.mut_store().synced(ctx.out, barrier);
        self.notify_synced();
    }

    /// Tells the library which of its writes are durable.
    fn notify_synced(&mut self) {
        while let Some((number, _)) = self.unsynced.front().filter(|(_, write)| *write <= self.durable) {
            self.node.on_persist_ready(*number);
            self.unsynced.pop_front();
        }
        if self.installing.take_if(|write| *write <= self.durable).is_some() {
            self.node.advance_apply_to(self.applied);
        }
    }

    // The store.

    fn apply(&mut self, ctx: Ctx<'_, '_>) {
        for entry in std::mem::take(&mut self.committed) {
            let reply = match entry.get_entry_type() {
                EntryType::EntryNormal if entry.data.is_empty() => Bytes::new(),
                EntryType::EntryNormal => self.store.apply(&entry.data),
                _ => self.apply_change(&entry),
            };
            self.applied = entry.index;
            let id = entry.context[..].try_into().map_or(0, u64::from_le_bytes);
            if let Some(client) = self.waiting.remove(&id) {
                ctx.out.send_now(client, Message::Answer { id, answer: Answer::Done(reply) });
            }
        }
        if self.installing.is_none() {
            self.node.advance_apply_to(self.applied);
        }
        self.answer_reads(ctx);
        if self.applied >= self.node.store().snapshot_index() + self.settings.snapshot_entries {
            self.take_snapshot(ctx);
        }
    }

    fn apply_change(&mut self, entry: &Entry) -> Bytes {
        let wrong = "it was proposed like that";
        let state = match entry.get_entry_type() {
            EntryType::EntryConfChange => {
                self.node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).expect(wrong))
            }
            _ => self.node.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data).expect(wrong)),
        };
        state.expect("a change that a leader let pass is possible");
        self.voters = members::voters(&self.node);
        // The library leaves it to the application to make a removed leader step down.
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !raft.promotable() {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
        Bytes::new()
    }

    fn answer_reads(&mut self, ctx: Ctx<'_, '_>) {
        let is_ready = |read: &Read| read.index.is_some_and(|index| index <= self.applied);
        let ready: Vec<u64> = self.reads.iter().filter(|(_, read)| is_ready(read)).map(|(key, _)| *key).collect();
        for read in ready.into_iter().filter_map(|key| self.reads.remove(&key)) {
            let answer = Answer::Done(self.store.query(&read.query));
            ctx.out.send_now(read.from, Message::Answer { id: read.id, answer });
        }
    }

    fn take_snapshot(&mut self, ctx: Ctx<'_, '_>) {
        if self.applied <= self.node.store().snapshot_index() {
            return;
        }
        let mut snapshot = Snapshot { data: self.store.snapshot(), ..Snapshot::default() };
        snapshot.mut_metadata().index = self.applied;
        snapshot.mut_metadata().set_conf_state(self.node.raft.prs().conf().to_conf_state());
        self.node.mut_store().compact(ctx.out, snapshot, self.settings.snapshot_keep);
    }

    fn install(&mut self, ctx: Ctx<'_, '_>, snapshot: Snapshot) {
        self.applied = snapshot.get_metadata().index;
        self.store = Kv::restore(&Bytes::copy_from_slice(&snapshot.data)).expect("a leader sent it");
        self.committed.clear();
        self.voters = members::voters(&self.node);
        self.node.mut_store().install(ctx.out, snapshot);
        self.installing = Some(ctx.out.barrier());
    }
}
