//! A Raft server: its state, its roles, and the dispatch of its inputs.
//!
//! The rules are in [`election`](super::election), [`replication`](super::replication) and
//! [`read`](super::read).

use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::time::Duration;

use base::{Bytes, NodeId, NodeSet, Time};
use proto::{Access, Actor, Address, Barrier, Context, Input, Observation, RecoveredState, StateMachine, TimerId};

use crate::admin::{LeadershipTransfer, MembershipChange, finish_admin_requests};
use crate::bugs::PlantedBug;
use crate::log::{Entry, EntryKind, Log};
use crate::marks::Mark;
use crate::members::Members;
use crate::message::{Answer, Message};
use crate::progress::{Progress, ReplicationMode};
use crate::read::{FollowerReads, ReadRounds, Reader};
use crate::replicated_clock::ReplicatedClock;
use crate::settings::Settings;
use crate::snapshot::{Chunk, SNAPSHOT, Snapshot, Snapshots};

/// The election timer. It is set in every role.
pub(crate) const ELECTION: TimerId = TimerId(0);
/// Set while leading.
pub(crate) const HEARTBEAT: TimerId = TimerId(1);

/// The blob that holds term and vote. They are one blob, written in one piece: a crash between two
/// writes would leave a new term with an old vote.
const VOTE: &str = "vote";
/// The blob in which a planted bug keeps the commit index.
const COMMIT: &str = "commit";

pub(crate) type Ctx<'a, 'b> = &'a mut Context<'b, Message>;

/// One server of a cluster.
#[derive(Clone, Debug)]
pub struct Replica<S> {
    pub(crate) me: NodeId,
    pub(crate) settings: Settings,

    // On disk (paper figure 2, "persistent state"), with the log.
    pub(crate) term: u64,
    /// The candidate that the node voted for in `term`.
    pub(crate) vote: Option<NodeId>,
    pub(crate) log: Log,
    /// `term` or `vote` changed and has not been written yet. False between steps.
    pub(crate) unsaved: bool,
    /// For a planted bug: the term was written without the vote.
    half_saved: bool,

    // In memory.
    pub(crate) role: Role,
    /// The leader of `term`, if known.
    pub(crate) leader: Option<NodeId>,
    /// When the node last heard from `leader`.
    pub(crate) heard: Time,
    /// The election timeout. It is redrawn when the role changes, not at each heartbeat, so the
    /// deadline only moves later and heartbeats need not reset the timer.
    timeout: Duration,
    /// When the election timeout expires.
    deadline: Time,
    /// Entries up to here are committed.
    pub(crate) commit: u64,
    /// Entries up to here are in `state`. Invariant: equals `commit` between steps.
    pub(crate) applied: u64,
    pub(crate) state: S,
    /// The latest snapshot, and one that is being received.
    pub(crate) snapshots: Snapshots,
    /// Commands that arrived in the current batch.
    proposals: Vec<Proposal>,
    proposed_bytes: usize,
    /// Reads that this node serves itself although it does not lead.
    pub(crate) follower_reads: FollowerReads,
    /// A leadership transfer is pending, regardless of the role. Only a planted bug uses this.
    pub(crate) transferring: bool,
    /// For a planted bug: the node continued after a disk failure.
    pub(crate) disk_ignored: bool,
    disk_failed: bool,
    /// Why the node halted, if it did.
    halted: Option<String>,
}

#[derive(Clone, Debug, Hash)]
pub(crate) enum Role {
    Follower,
    /// Runs a pre-vote (dissertation §9.6).
    PreCandidate {
        votes: NodeSet,
    },
    Candidate {
        votes: NodeSet,
        /// When this is durable, so is the node's vote for itself.
        own_vote: Barrier,
    },
    Leader(Box<LeaderState>),
}

/// The state that only a leader has.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct LeaderState {
    /// The progress of each node. The leader's own entry tracks its disk.
    pub progress: Vec<Progress>,
    /// Its own unsynced writes, each as a barrier and the last index before it.
    pub unsynced: VecDeque<(Barrier, u64)>,
    /// Clients that wait for an entry, in order of its index.
    pub waiters: VecDeque<Waiter>,
    /// The no-op that opened the term.
    pub term_start: u64,
    /// Size of the entries above the commit index.
    pub uncommitted_bytes: u64,
    pub rounds: ReadRounds,
    pub change: Option<MembershipChange>,
    pub transfer: Option<LeadershipTransfer>,
    /// A node was told to campaign, so leases are unsafe.
    pub lease_revoked: bool,
    /// Heartbeats so far.
    pub ticks: u64,
    /// The voters sorted by match index, which only a planted bug uses.
    pub order: Vec<NodeId>,
    /// For a planted bug: each uncommitted entry's result, computed when it arrived.
    pub early_results: BTreeMap<u64, (u64, Bytes)>,
    pub clock: ReplicatedClock,
    /// For each listener of the state machine, the client and request id that receive its events.
    pub listeners: BTreeMap<u64, (u32, u64)>,
}

#[derive(Clone, Debug, Hash)]
pub(crate) struct Waiter {
    pub index: u64,
    pub client: u32,
    pub id: u64,
}

#[derive(Clone, Debug, Hash)]
struct Proposal {
    client: u32,
    id: u64,
    command: Bytes,
}

impl<S: StateMachine> Actor for Replica<S> {
    type Message = Message;

    /// Inlined because `BatchEnd` follows most inputs, and is usually a no-op for a follower.
    #[inline(always)]
    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::BatchEnd if self.has_batch_work() => self.on_batch_end(ctx),
            Input::BatchEnd => {}
            input => self.dispatch(ctx, input),
        }
    }

    fn standing(&self) -> (&'static str, u64) {
        (self.role(), self.term)
    }

    fn observe(&self) -> Observation {
        Observation {
            role: self.role(),
            epoch: self.term,
            gauges: vec![
                ("commit", self.commit),
                ("applied", self.applied),
                ("last_index", self.log.last_index()),
                ("log_bytes", self.log.bytes()),
                ("snapshot", self.snapshot_index()),
                ("voters", self.log.members().voters.count() as u64),
                ("member", u64::from(self.log.members().all().contains(self.me))),
            ],
        }
    }

    /// A follower needs disk events only for snapshots and to time out its reads.
    fn heeds_disk(&self) -> bool {
        let follows = matches!(self.role, Role::Follower);
        !follows || self.half_saved || self.snapshots.is_waiting() || self.follower_reads.is_busy()
    }

    fn features(&self) -> u64 {
        let (role, busy) = match &self.role {
            Role::Follower => (0, self.follower_reads.is_busy()),
            Role::PreCandidate { votes } => (1, votes.count() > 1),
            Role::Candidate { votes, .. } => (2, votes.count() > 1),
            Role::Leader(leader) => (3, leader.rounds.is_busy()),
        };
        let mut probing = false;
        let mut behind = false;
        let mut sending_snapshot = false;
        let mut in_transfer = false;
        if let Role::Leader(leader) = &self.role {
            probing = leader.progress.iter().any(|peer| matches!(peer.sending, ReplicationMode::Probe { .. }));
            sending_snapshot =
                leader.progress.iter().any(|peer| matches!(peer.sending, ReplicationMode::Snapshot { .. }));
            behind = self.commit < leader.term_start;
            in_transfer = leader.transfer.is_some();
        }
        let members = self.log.members();
        let changing = self.log.members_since() > self.commit;
        let joint = members.is_joint();
        let learning = !members.learners.is_empty();
        let non_voter = !members.is_voter(self.me);
        let installing = self.is_installing();
        let compacted = self.log.base() > 0;
        let uncommitted = self.log.last_index() > self.commit;
        let old_tail = uncommitted && self.log.last_term() < self.term;
        let flags = [self.leader.is_some(), self.vote.is_some(), busy, probing, behind, uncommitted, old_tail];
        let more_flags = [sending_snapshot, in_transfer, changing, joint, learning, non_voter, installing, compacted];
        flags.iter().chain(&more_flags).fold(role, |word, &flag| word << 1 | u64::from(flag))
    }

    #[rustfmt::skip]
    fn fingerprint(&self, mut state: &mut dyn Hasher) -> bool {
        // Destructured in full, so that a new field cannot be forgotten.
        let Replica {
            me: _, settings: _, state: machine,
            term, vote, log, unsaved, half_saved, role, leader, heard, timeout, deadline, commit, applied, snapshots, proposals,
            proposed_bytes, follower_reads, transferring, disk_ignored, disk_failed, halted,
        } = self;
        (term, vote, log, unsaved, half_saved, role, leader, heard, timeout, deadline).hash(&mut state);
        (commit, applied, machine.digest(), snapshots, proposals, proposed_bytes, follower_reads).hash(&mut state);
        (transferring, disk_ignored, disk_failed, halted).hash(&mut state);
        true
    }

    fn fork(&self) -> Option<Self> {
        Some(self.clone())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts or restarts from the contents of the disk. The commit index is not persisted; the
    /// leader will send it.
    pub fn boot(me: NodeId, settings: Settings, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Self {
        let mut replica = Replica {
            me,
            settings,
            term: 0,
            vote: None,
            log: Log::new((0, 0), 0, Members::default()),
            unsaved: false,
            half_saved: false,
            role: Role::Follower,
            leader: None,
            heard: ctx.now.monotonic,
            timeout: Duration::ZERO,
            deadline: ctx.now.monotonic,
            commit: 0,
            applied: 0,
            state: S::default(),
            snapshots: Snapshots::default(),
            proposals: Vec::new(),
            proposed_bytes: 0,
            follower_reads: FollowerReads::new(ctx.rng),
            transferring: false,
            disk_ignored: false,
            disk_failed: false,
            halted: None,
        };
        match replica.recover(ctx, disk) {
            Ok(()) => {
                replica.save(ctx);
                replica.restart_election_timer(ctx);
            }
            Err(reason) => replica.halt(ctx, reason),
        }
        replica
    }

    fn recover(&mut self, ctx: Ctx, mut disk: RecoveredState) -> Result<(), String> {
        disk.log.iter().try_for_each(|record| Entry::decode(record).map(drop)).map_err(|error| error.to_string())?;
        self.recover_log(ctx, disk.first_index, disk.log.into(), disk.blobs.remove(SNAPSHOT))?;
        if let Some(bytes) = disk.blobs.get(VOTE) {
            (self.term, self.vote) = decode_vote(bytes).ok_or("term and vote on disk are malformed")?;
        }
        if self.settings.has(PlantedBug::CommitNotSynced) && !disk.blobs.is_empty() {
            let saved = disk.blobs.get(COMMIT).and_then(|bytes| Some(u64::from_le_bytes(*bytes.first_chunk::<8>()?)));
            let saved = saved.unwrap_or(0);
            let applied = self.commit;
            if saved < applied {
                return Err(format!("entry {applied} is applied, but the commit index is {saved}"));
            }
        }
        // A crash may keep an unsynced entry and lose the earlier write of its term. No vote or
        // other message that depended on either was sent, so it is safe to adopt that term.
        if self.log.last_term() > self.term {
            ctx.out.mark(Mark::TermRecoveredFromLog);
            self.term = self.log.last_term();
            self.vote = None;
            self.unsaved = true;
        }
        Ok(())
    }

    /// Dispatches an input, and saves the term and vote if they changed.
    #[inline(never)]
    fn dispatch(&mut self, ctx: Ctx, input: Input<Message>) {
        if self.halted.is_some() {
            return;
        }
        match input {
            Input::Message { from: Address::Node(from), ref message } => self.on_peer(ctx, from, message),
            Input::Message { from: Address::Client(client), message } => self.on_client(ctx, client, message),
            Input::Lost { peer: Address::Node(peer), .. } => self.on_lost(peer),
            Input::Timer(ELECTION) => self.on_election_timer(ctx),
            Input::Timer(HEARTBEAT) => self.on_heartbeat_timer(ctx),
            Input::Durable(barrier) => self.on_durable(ctx, barrier),
            Input::DiskFailed { error } => self.on_disk_failed(ctx, &error),
            // The other inputs are for clients. A lost client needs no cleanup: its number may be
            // reused, but with different request ids.
            _ => {}
        }
        self.save(ctx);
    }

    fn on_peer(&mut self, ctx: Ctx, from: NodeId, message: &Message) {
        let Some(term) = message.term() else { return };
        if from.index() >= self.settings.nodes || from == self.me {
            return;
        }
        match *message {
            Message::PreVote { last_index, last_term, .. } => {
                return self.on_pre_vote(ctx, from, term, (last_term, last_index));
            }
            Message::PreVoteReply { granted, .. } => return self.on_pre_vote_reply(ctx, from, term, granted),
            // Leader stickiness: ignore candidates while the leader is live (dissertation §4.2.3).
            Message::Vote { asked: false, .. } if term > self.term && self.has_live_leader(ctx) => return,
            _ => {}
        }
        if term < self.term {
            return self.on_old_term(ctx, from, message);
        }
        if term > self.term {
            self.step_down(ctx, term, Some(from));
        }
        self.on_current_term(ctx, from, message);
    }

    /// The sender is in an old term. Reply with the current one, so that a deposed leader steps
    /// down (paper §5.1).
    fn on_old_term(&mut self, ctx: Ctx, from: NodeId, message: &Message) {
        let term = self.term;
        match *message {
            Message::Append { .. } | Message::Heartbeat { .. } | Message::Snapshot { .. } => {
                self.send_durable(ctx, from, Message::HeartbeatReply { term, context: 0 });
            }
            Message::Vote { .. } => self.send_durable(ctx, from, Message::VoteReply { term, granted: false }),
            Message::VoteReply { granted, .. } if self.settings.has(PlantedBug::StaleVoteReply) => {
                self.on_vote_reply(ctx, from, granted);
            }
            _ => {}
        }
    }

    fn on_current_term(&mut self, ctx: Ctx, from: NodeId, message: &Message) {
        match *message {
            Message::Vote { last_index, last_term, .. } => self.on_vote(ctx, from, (last_term, last_index)),
            Message::VoteReply { granted, .. } => self.on_vote_reply(ctx, from, granted),
            Message::Append { prev_index, prev_term, commit, ref entries, session, .. } => {
                if self.on_leader_contact(ctx, from) && !self.is_installing() {
                    self.on_append(ctx, from, (prev_index, prev_term), commit, entries, session);
                }
            }
            Message::Snapshot { session, index, last_term, size, offset, chunk: ref bytes, .. } => {
                if self.on_leader_contact(ctx, from) {
                    self.on_chunk(ctx, from, Chunk { session, index, last_term, size, offset, bytes });
                }
            }
            Message::SnapshotReply { session, index, offset, .. } => {
                self.on_snapshot_reply(ctx, from, session, index, offset);
            }
            Message::TimeoutNow { .. } => self.on_timeout_now(ctx, from),
            Message::Heartbeat { commit, context, .. } => {
                if self.on_leader_contact(ctx, from) {
                    self.on_heartbeat(ctx, from, commit, context);
                }
            }
            Message::Accepted { index, session, .. } => self.on_accepted(ctx, from, index, session),
            Message::Rejected { index, hint_index, hint_term, session, .. } => {
                self.on_rejected(ctx, from, index, (hint_index, hint_term), session);
            }
            Message::HeartbeatReply { context, .. } => self.on_heartbeat_reply(ctx, from, context),
            Message::ReadIndex { context, .. } => self.on_read_index(from, context),
            Message::ReadIndexReply { context, index, .. } => self.on_read_index_reply(ctx, from, context, index),
            Message::Request { .. }
            | Message::Admin { .. }
            | Message::Reply { .. }
            | Message::PreVote { .. }
            | Message::PreVoteReply { .. } => {}
        }
    }

    fn on_client(&mut self, ctx: Ctx, client: u32, message: Message) {
        match message {
            Message::Request { id, access: Access::Command(command), .. } => {
                self.on_command(ctx, Proposal { client, id, command });
            }
            Message::Request { id, access: Access::Query(query), here } => {
                self.on_read(ctx, Reader::Client { client, id, query }, here);
            }
            Message::Admin { id, action } => self.on_admin(ctx, client, id, action),
            _ => {}
        }
    }

    fn on_command(&mut self, ctx: Ctx, proposal: Proposal) {
        let Role::Leader(leader) = &self.role else {
            return answer(ctx, proposal.client, proposal.id, Answer::NotLeader(self.leader));
        };
        if leader.transfer.is_some() || self.transferring {
            // The log must not grow, so that the transfer target can catch up.
            return answer(ctx, proposal.client, proposal.id, Answer::Unavailable);
        }
        let entries = self.log.last_index() - self.commit + self.proposals.len() as u64;
        let bytes = leader.uncommitted_bytes as usize + self.proposed_bytes;
        if entries >= self.settings.uncommitted as u64 || bytes >= self.settings.uncommitted_bytes {
            return answer(ctx, proposal.client, proposal.id, Answer::Overloaded);
        }
        self.proposed_bytes += proposal.command.len();
        self.proposals.push(proposal);
    }

    fn on_durable(&mut self, ctx: Ctx, barrier: Barrier) {
        self.unsaved |= std::mem::take(&mut self.half_saved);
        self.on_snapshot_durable(ctx, barrier);
        match &mut self.role {
            Role::Candidate { votes, own_vote } if barrier >= *own_vote => {
                votes.insert(self.me);
                self.count_votes(ctx);
            }
            Role::Leader(leader) => {
                while let Some(&(write, index)) = leader.unsynced.front()
                    && write <= barrier
                {
                    leader.unsynced.pop_front();
                    let matched = &mut leader.progress[self.me.index()].matched;
                    *matched = index.max(*matched);
                }
                self.reorder_voters(self.me);
                self.advance_commit(ctx);
            }
            _ => {}
        }
    }

    /// Halts after a failed write. The node would otherwise count towards quorums for entries that
    /// it does not have.
    fn on_disk_failed(&mut self, ctx: Ctx, error: &str) {
        if self.settings.has(PlantedBug::IgnoresDiskErrors) {
            self.disk_ignored = true;
            return self.on_durable(ctx, Barrier(u64::MAX));
        }
        self.disk_failed = true;
        ctx.out.mark(Mark::DiskFailed);
        self.halt(ctx, format!("disk failed: {error}"));
    }

    /// Whether there may be something to do at the end of a batch.
    #[inline]
    fn has_batch_work(&self) -> bool {
        let queued = !self.proposals.is_empty() || self.follower_reads.is_busy();
        self.halted.is_none() && (queued || self.unsaved || self.is_leader())
    }

    /// Sends what the batch has queued, in one message per follower.
    fn on_batch_end(&mut self, ctx: Ctx) {
        self.save(ctx);
        self.propose(ctx);
        self.start_round(ctx);
        self.replicate(ctx);
        self.request_read_index(ctx);
    }

    /// Appends the queued commands to the log.
    fn propose(&mut self, ctx: Ctx) {
        if self.proposals.is_empty() {
            return;
        }
        self.propose_time(ctx);
        let mut proposals = std::mem::take(&mut self.proposals);
        let bytes = std::mem::take(&mut self.proposed_bytes);
        if let Role::Leader(leader) = &mut self.role {
            let waiters = (self.log.last_index() + 1..).zip(&proposals);
            leader.waiters.extend(waiters.map(|(index, &Proposal { client, id, .. })| Waiter { index, client, id }));
            // Only once all earlier terms are applied, so that the early read is current.
            if self.settings.has(PlantedBug::WriteSkew) && self.applied >= leader.term_start {
                let indexed = (self.log.last_index() + 1..).zip(&proposals);
                let read = |(index, proposal): (u64, &Proposal)| Some((index, self.state.foresee(&proposal.command)?));
                leader.early_results.extend(indexed.filter_map(read));
            }
            self.append(ctx, bytes, proposals.iter().map(|proposal| (EntryKind::Command, &proposal.command[..])));
        } else {
            for &Proposal { client, id, .. } in &proposals {
                answer(ctx, client, id, Answer::NotLeader(self.leader));
            }
        }
        proposals.clear();
        self.proposals = proposals;
    }

    /// Becomes a follower in `term`, which is the node's own or a later one.
    pub(crate) fn become_follower(&mut self, ctx: Ctx, term: u64) {
        self.step_down(ctx, term, None);
    }

    /// Like `become_follower`, where `successor` is the node that has the later term.
    fn step_down(&mut self, ctx: Ctx, term: u64, successor: Option<NodeId>) {
        if term > self.term {
            self.term = term;
            self.vote = None;
            self.unsaved = true;
        }
        self.leader = None;
        self.drop_reads(ctx);
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Follower => {}
            Role::PreCandidate { .. } | Role::Candidate { .. } => self.restart_election_timer(ctx),
            Role::Leader(leader) => {
                ctx.out.label(format!("stepped down at term {term}"));
                ctx.out.cancel_timer(HEARTBEAT);
                self.restart_election_timer(ctx);
                finish_admin_requests(ctx, &leader, successor);
                fail_pending_requests(ctx, *leader);
            }
        }
    }

    /// Handles contact from this term's leader. Returns false if this node is the leader, which
    /// means a Byzantine sender or a planted bug.
    fn on_leader_contact(&mut self, ctx: Ctx, from: NodeId) -> bool {
        match self.role {
            Role::Leader(_) => return false,
            Role::Follower => {}
            Role::PreCandidate { .. } | Role::Candidate { .. } => self.become_follower(ctx, self.term),
        }
        self.leader = Some(from);
        self.heard = ctx.now.monotonic;
        self.deadline = ctx.now.monotonic + self.timeout;
        true
    }

    /// Whether this node leads, or heard from the leader within the shortest election timeout.
    pub(crate) fn has_live_leader(&self, ctx: Ctx) -> bool {
        let recently = ctx.now.monotonic.since(self.heard) < *self.settings.election_timeout.start();
        matches!(self.role, Role::Leader(_)) || (self.leader.is_some() && recently)
    }

    /// Draws a new election timeout and starts it.
    pub(crate) fn restart_election_timer(&mut self, ctx: Ctx) {
        self.timeout = ctx.rng.duration(self.settings.election_timeout.clone());
        self.deadline = ctx.now.monotonic + self.timeout;
        ctx.out.set_timer(ELECTION, self.timeout);
    }

    /// Restarts the current election timeout.
    pub(crate) fn postpone_election(&mut self, ctx: Ctx) {
        self.deadline = ctx.now.monotonic + self.timeout;
    }

    fn on_election_timer(&mut self, ctx: Ctx) {
        if let Role::Leader(_) = self.role {
            ctx.out.set_timer(ELECTION, self.timeout);
        } else if ctx.now.monotonic < self.deadline {
            // Wait at least 1 ms, or a timer that fires slightly early would spin.
            let rest = self.deadline.since(ctx.now.monotonic);
            ctx.out.set_timer(ELECTION, rest.max(Duration::from_millis(1)));
        } else {
            self.request_pre_votes(ctx);
        }
    }

    /// Sends to another server once every write so far, term and vote included, is durable.
    pub(crate) fn send_durable(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        self.save(ctx);
        if self.disk_ignored {
            return ctx.out.send_now(Address::Node(to), message);
        }
        ctx.out.send(Address::Node(to), message);
    }

    /// Saves the term and vote if they changed, which is rare.
    #[inline]
    pub(crate) fn save(&mut self, ctx: Ctx) {
        if self.unsaved {
            self.put_vote(ctx);
        }
    }

    /// Saves the term and vote in one write.
    fn put_vote(&mut self, ctx: Ctx) {
        self.unsaved = false;
        let vote = if self.settings.has(PlantedBug::VoteNotSaved) { None } else { self.vote };
        ctx.out.put(VOTE, encode_vote(self.term, vote));
        if self.settings.has(PlantedBug::CommitNotSynced) {
            ctx.out.put(COMMIT, Bytes::copy_from_slice(&self.commit.to_le_bytes()));
        }
    }

    /// A planted bug: the reply waits only for the term's write, and the vote is written later.
    pub(crate) fn send_before_vote_is_saved(&mut self, ctx: Ctx, to: NodeId, message: Message) {
        ctx.out.put(VOTE, encode_vote(self.term, None));
        ctx.out.send(Address::Node(to), message);
        self.unsaved = false;
        self.half_saved = true;
    }

    pub(crate) fn halt(&mut self, ctx: Ctx, reason: String) {
        ctx.out.halt(reason.clone());
        self.halted = Some(reason);
    }

    fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::PreCandidate { .. } | Role::Candidate { .. } => "candidate",
            Role::Leader(_) => "leader",
        }
    }
}

/// Accessors for oracles and tests.
impl<S> Replica<S> {
    /// The settings of the cluster.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The latest term that the node knows.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The candidate that the node voted for in its term.
    pub fn vote(&self) -> Option<NodeId> {
        self.vote
    }

    /// The log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Index up to which entries are committed, as far as the node knows.
    pub fn commit(&self) -> u64 {
        self.commit
    }

    /// Index up to which entries are in the state machine.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The state machine.
    pub fn state(&self) -> &S {
        &self.state
    }

    /// The members, as far as this node knows.
    pub fn members(&self) -> Members {
        self.log.members()
    }

    /// The latest snapshot.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshots.latest.as_ref()
    }

    /// Why the node halted, if it did.
    pub fn halted(&self) -> Option<&str> {
        self.halted.as_deref()
    }

    /// Whether it stopped because its disk refused a write.
    pub fn disk_failed(&self) -> bool {
        self.disk_failed
    }

    /// The progress of each follower, if this node leads.
    pub fn progress(&self) -> Option<&[Progress]> {
        match &self.role {
            Role::Leader(leader) => Some(&leader.progress),
            _ => None,
        }
    }

    /// Whether the node leads in its term.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }
}

/// Replies to a client immediately. The result is either committed, and thus durable at a quorum,
/// or changed nothing, so it need not wait for this node's disk.
pub(crate) fn answer(ctx: Ctx, client: u32, id: u64, answer: Answer) {
    ctx.out.send_now(Address::Client(client), Message::Reply { id, answer });
}

/// Replies to the clients of a deposed leader. An entry may still be committed by the next leader,
/// and an unanswered read changed nothing.
fn fail_pending_requests(ctx: Ctx, leader: LeaderState) {
    for Waiter { client, id, .. } in leader.waiters {
        answer(ctx, client, id, Answer::LeaderChanged);
    }
    for reader in leader.rounds.into_readers() {
        if let Reader::Client { client, id, .. } = reader {
            answer(ctx, client, id, Answer::NotLeader(None));
        }
    }
}

fn encode_vote(term: u64, vote: Option<NodeId>) -> Bytes {
    let vote = vote.map_or(0, |node| u32::from(node.0) + 1);
    [&term.to_le_bytes()[..], &vote.to_le_bytes()].concat().into()
}

fn decode_vote(bytes: &Bytes) -> Option<(u64, Option<NodeId>)> {
    let term = u64::from_le_bytes(*bytes.first_chunk::<8>()?);
    let vote = u32::from_le_bytes(bytes.get(8..)?.try_into().ok()?);
    let vote = vote.checked_sub(1).map(u16::try_from).transpose().ok()?;
    Some((term, vote.map(NodeId)))
}
