//! Linearizable reads that bypass the log (ReadIndex, dissertation §6.4).
//!
//! A leader that replied from its own state might have been deposed without knowing, and miss its
//! successor's writes. It therefore notes its commit index, and replies only after a quorum has
//! confirmed its leadership *since* the read arrived. Reads that arrive together share one
//! heartbeat round, and a later round also confirms the earlier ones.
//!
//! A follower that must serve a read requests such an index from the leader, and waits until it has
//! applied it.

use std::collections::VecDeque;

use base::{Bytes, NodeId, NodeSet, Rng, Time};
use proto::{Address, StateMachine};

use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::{Answer, Message};
use crate::replica::{Ctx, Replica, Role, answer};

/// A requester that waits for a read round.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Reader {
    /// A client that waits for its query's result.
    Client { client: u32, id: u64, query: Bytes },
    /// A follower that waits for a read index.
    Node { node: NodeId, context: u64 },
}

/// The read rounds of a leader.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ReadRounds {
    /// Numbers the rounds of this term: an acknowledgement carries it, so that a late one of an
    /// earlier round does not confirm a later one (etcd-io/etcd #20418).
    context: u64,
    /// Readers that arrived since the last round started.
    queued: Vec<Reader>,
    /// The unconfirmed rounds, oldest first.
    open: VecDeque<ReadRound>,
    /// Readers in `open`.
    waiting: usize,
    /// The start time of each recent round, from which a lease is counted.
    start_times: VecDeque<(u64, Time)>,
}

/// How many start times are kept. Replies to older rounds are too late to extend a lease.
const MAX_TRACKED_ROUNDS: usize = 64;

#[derive(Clone, Debug, Hash)]
struct ReadRound {
    context: u64,
    /// The commit index when the round started.
    index: u64,
    acks: NodeSet,
    readers: Vec<Reader>,
}

impl ReadRounds {
    /// The latest round, which heartbeats carry.
    pub fn context(&self) -> u64 {
        self.context
    }

    pub fn is_busy(&self) -> bool {
        self.len() > 0
    }

    /// An acknowledgement confirms its round and all earlier ones.
    pub fn acknowledged(&mut self, from: NodeId, context: u64) {
        for round in self.open.iter_mut().take_while(|round| round.context <= context) {
            round.acks.insert(from);
        }
    }

    /// Starts the next round, whether or not a read waits for it.
    fn next(&mut self, now: Time) {
        self.context += 1;
        self.start_times.push_back((self.context, now));
        if self.start_times.len() > MAX_TRACKED_ROUNDS {
            self.start_times.pop_front();
        }
    }

    pub fn into_readers(self) -> impl Iterator<Item = Reader> {
        self.open.into_iter().flat_map(|round| round.readers).chain(self.queued)
    }

    fn len(&self) -> usize {
        self.waiting + self.queued.len()
    }

    fn start(&mut self, index: u64, me: NodeId) {
        let readers = std::mem::take(&mut self.queued);
        self.waiting += readers.len();
        self.open.push_back(ReadRound { context: self.context, index, acks: NodeSet::only(me), readers });
    }

    fn pop_confirmed(&mut self, is_quorum: impl Fn(NodeSet) -> bool) -> Option<ReadRound> {
        self.open.front().filter(|round| is_quorum(round.acks))?;
        let round = self.open.pop_front()?;
        self.waiting -= round.readers.len();
        Some(round)
    }
}

/// The reads that a follower serves itself.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct FollowerReads {
    /// Numbers the ReadIndex requests. It starts at a random value, so that a reply from before a
    /// restart is not mistaken for a current one.
    context: u64,
    queued: Vec<PendingRead>,
    /// Sent to the leader, in order.
    requested: VecDeque<ReadIndexRequest>,
    /// Requests whose read index is known but not applied yet.
    ready: Vec<ReadIndexRequest>,
    waiting: usize,
}

#[derive(Clone, Debug, Hash)]
struct PendingRead {
    client: u32,
    id: u64,
    query: Bytes,
}

#[derive(Clone, Debug, Hash)]
struct ReadIndexRequest {
    context: u64,
    since: Time,
    /// The read index, once the leader has replied.
    index: u64,
    reads: Vec<PendingRead>,
}

impl FollowerReads {
    pub fn new(rng: &mut Rng) -> Self {
        FollowerReads { context: rng.next_u64(), ..FollowerReads::default() }
    }

    pub fn is_busy(&self) -> bool {
        self.len() > 0
    }

    fn len(&self) -> usize {
        self.waiting + self.queued.len()
    }
}

/// The leader's part.
impl<S: StateMachine> Replica<S> {
    pub(crate) fn on_read(&mut self, ctx: Ctx, reader: Reader, here: bool) {
        let Reader::Client { client, id, query } = reader else { return };
        let limit = self.settings.reads;
        match &mut self.role {
            Role::Leader(leader) if leader.rounds.len() >= limit => answer(ctx, client, id, Answer::Overloaded),
            Role::Leader(leader) => leader.rounds.queued.push(Reader::Client { client, id, query }),
            _ if self.settings.has(PlantedBug::StaleRead) => {
                answer(ctx, client, id, Answer::Done(self.state.query(&query)));
            }
            _ if !here => answer(ctx, client, id, Answer::NotLeader(self.leader)),
            _ if self.follower_reads.len() >= limit => answer(ctx, client, id, Answer::Overloaded),
            _ => self.follower_reads.queued.push(PendingRead { client, id, query }),
        }
    }

    /// A follower requests the index at which it may read.
    pub(crate) fn on_read_index(&mut self, node: NodeId, context: u64) {
        let limit = self.settings.reads;
        if let Role::Leader(leader) = &mut self.role
            && leader.rounds.len() < limit
        {
            leader.rounds.queued.push(Reader::Node { node, context });
        }
    }

    /// Starts a round for the queued reads. It waits until an entry of this term is committed,
    /// because only then is the commit index current (dissertation §6.4, step 1).
    pub(crate) fn start_round(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.rounds.queued.is_empty() {
            return;
        }
        if self.commit < leader.term_start && !self.settings.has(PlantedBug::ReadBeforeNoop) {
            return ctx.out.mark(Mark::HeldUntilNoop);
        }
        if self.holds_lease(ctx) {
            ctx.out.mark(Mark::LeaseRead);
            return self.answer_queued(ctx);
        }
        let Role::Leader(leader) = &mut self.role else { return };
        if !self.settings.has(PlantedBug::ReadContextReused) {
            leader.rounds.next(ctx.now.monotonic);
        }
        leader.rounds.start(self.commit, self.me);
        self.send_heartbeats(ctx);
        self.confirm_rounds(ctx);
    }

    /// With leases, every heartbeat starts a read round.
    pub(crate) fn start_lease_round(&mut self, ctx: Ctx) {
        if let Role::Leader(leader) = &mut self.role
            && self.settings.lease().is_some()
        {
            leader.rounds.next(ctx.now.monotonic);
        }
    }

    /// Whether no other leader can have been elected yet (dissertation §6.4.1). That holds if a
    /// quorum acknowledged a heartbeat so recently that, despite clock drift, each of them still
    /// refuses to vote, and no node was told to campaign.
    fn holds_lease(&self, ctx: Ctx) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let Some(lease) = self.settings.lease() else { return false };
        if leader.lease_revoked && !self.settings.has(PlantedBug::LeaseOutlivesTransfer) {
            return false;
        }
        if self.settings.has(PlantedBug::LeaseByTicks) {
            let ack_tick =
                |node: NodeId| if node == self.me { leader.ticks } else { leader.progress[node.index()].heard_tick };
            let ticks = lease.as_nanos() / self.settings.heartbeat.as_nanos().max(1);
            let last = self.log.members().quorum_value(ack_tick);
            return last > 0 && u128::from(leader.ticks - last) < ticks;
        }
        let acked_round = |node: NodeId| if node == self.me { u64::MAX } else { leader.progress[node.index()].beat };
        let round = self.log.members().quorum_value(acked_round);
        let Some(&(_, started)) = leader.rounds.start_times.iter().find(|(context, _)| *context == round) else {
            return round == u64::MAX;
        };
        ctx.now.monotonic.since(started) < lease
    }

    /// Answers the queued reads without a round.
    fn answer_queued(&mut self, ctx: Ctx) {
        let index = self.commit;
        let Role::Leader(leader) = &mut self.role else { return };
        for reader in std::mem::take(&mut leader.rounds.queued) {
            self.answer_reader(ctx, reader, index);
        }
    }

    /// Answers the reads of every round that a quorum has confirmed.
    pub(crate) fn confirm_rounds(&mut self, ctx: Ctx) {
        let members = self.log.members();
        let unconfirmed = self.settings.has(PlantedBug::ReadUnconfirmed);
        while let Role::Leader(leader) = &mut self.role
            && let Some(round) = leader.rounds.pop_confirmed(|acks| unconfirmed || members.has_quorum(acks))
        {
            for reader in round.readers {
                self.answer_reader(ctx, reader, round.index);
            }
        }
    }

    fn answer_reader(&mut self, ctx: Ctx, reader: Reader, index: u64) {
        match reader {
            Reader::Client { client, id, query } => {
                debug_assert!(index <= self.applied, "committed entries are applied at once");
                answer(ctx, client, id, Answer::Done(self.state.query(&query)));
            }
            Reader::Node { node, context } => {
                let Role::Leader(leader) = &self.role else { return };
                // Send the commit index first, so that the follower can apply up to it.
                if leader.progress[node.index()].told_commit < index {
                    self.send_heartbeat(ctx, node);
                }
                let message = Message::ReadIndexReply { term: self.term, context, index };
                // The index is committed, so the reply need not wait for the disk.
                ctx.out.send_now(Address::Node(node), message);
            }
        }
    }
}

/// The follower's part.
impl<S: StateMachine> Replica<S> {
    /// Requests a read index from the leader for the new reads, and fails those that have timed
    /// out.
    pub(crate) fn request_read_index(&mut self, ctx: Ctx) {
        if !self.follower_reads.is_busy() {
            return;
        }
        self.expire_reads(ctx);
        if self.follower_reads.queued.is_empty() {
            return;
        }
        let Some(leader) = self.leader.filter(|&leader| leader != self.me) else { return self.drop_reads(ctx) };
        let reads = std::mem::take(&mut self.follower_reads.queued);
        self.follower_reads.context = self.follower_reads.context.wrapping_add(1);
        self.follower_reads.waiting += reads.len();
        let context = self.follower_reads.context;
        let since = ctx.now.monotonic;
        self.follower_reads.requested.push_back(ReadIndexRequest { context, since, index: 0, reads });
        // A request promises nothing, so it need not wait for the disk.
        ctx.out.send_now(Address::Node(leader), Message::ReadIndex { term: self.term, context });
    }

    pub(crate) fn on_read_index_reply(&mut self, ctx: Ctx, from: NodeId, context: u64, index: u64) {
        let requested = &mut self.follower_reads.requested;
        let Some(position) = requested.iter().position(|request| request.context == context) else { return };
        if self.leader != Some(from) {
            return;
        }
        let request = requested.remove(position).expect("just found");
        self.follower_reads.ready.push(ReadIndexRequest { index, ..request });
        self.serve_reads(ctx);
    }

    /// Answers the reads whose index is applied.
    #[inline]
    pub(crate) fn serve_reads(&mut self, ctx: Ctx) {
        if !self.follower_reads.ready.is_empty() {
            self.serve_ready(ctx);
        }
    }

    fn serve_ready(&mut self, ctx: Ctx) {
        let mut position = 0;
        while let Some(request) = self.follower_reads.ready.get(position) {
            if request.index > self.applied {
                position += 1;
                continue;
            }
            let request = self.follower_reads.ready.swap_remove(position);
            self.follower_reads.waiting -= request.reads.len();
            for PendingRead { client, id, query } in request.reads {
                answer(ctx, client, id, Answer::Done(self.state.query(&query)));
            }
        }
    }

    /// Rejects all waiting reads, because this node no longer follows the leader that it asked.
    pub(crate) fn drop_reads(&mut self, ctx: Ctx) {
        if !self.follower_reads.is_busy() {
            return;
        }
        ctx.out.mark(Mark::FollowerReadsDropped);
        let FollowerReads { queued, requested, ready, waiting, .. } = &mut self.follower_reads;
        let reads = requested.drain(..).chain(ready.drain(..)).flat_map(|request| request.reads);
        for PendingRead { client, id, .. } in reads.chain(queued.drain(..)) {
            answer(ctx, client, id, Answer::Unavailable);
        }
        *waiting = 0;
    }

    /// Fails the waiting reads after an election timeout, because messages may be lost.
    fn expire_reads(&mut self, ctx: Ctx) {
        let timeout = *self.settings.election_timeout.start();
        let expired = |request: &ReadIndexRequest| ctx.now.monotonic.since(request.since) >= timeout;
        if self.follower_reads.requested.front().is_some_and(expired) || self.follower_reads.ready.iter().any(expired) {
            self.drop_reads(ctx);
        }
    }
}
