//! Raft's log replication (paper §5.3): sending and accepting entries, advancing the commit index,
//! and applying committed entries.

use base::{Bytes, NodeId, NodeSet};
use proto::{Address, Event, Records, StateMachine};

use crate::bugs::PlantedBug;
use crate::log::{Entry, EntryKind, RECORD_HEADER};
use crate::marks::Mark;
use crate::message::{Answer, Message};
use crate::progress::{Progress, ReplicationMode};
use crate::replica::{Ctx, HEARTBEAT, LeaderState, Replica, Role, answer};

/// The leader's part.
impl<S: StateMachine> Replica<S> {
    /// Adds entries to the leader's own log. `bytes` is the total size of the commands.
    ///
    /// The records of a batch are slices of one buffer: one allocation and one copy for all of
    /// them.
    pub(crate) fn append<'a>(
        &mut self,
        ctx: Ctx,
        bytes: usize,
        commands: impl ExactSizeIterator<Item = (EntryKind, &'a [u8])> + Clone,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        let mut buffer = Vec::with_capacity(bytes + commands.len() * RECORD_HEADER);
        for (kind, command) in commands.clone() {
            Entry::encode(&mut buffer, self.term, kind, command);
        }
        leader.uncommitted_bytes += buffer.len() as u64;
        let mut rest = Bytes::from(buffer);
        let records: Records = commands.map(|(_, command)| rest.split_to(RECORD_HEADER + command.len())).collect();
        self.log.push(records.clone());
        ctx.out.append_all(records);
        leader.unsynced.push_back((ctx.out.barrier(), self.log.last_index()));
        // A leader counts itself when its disk has the entries, not before (dissertation §10.2.1).
        let early_ack_bugs = [PlantedBug::Forgets, PlantedBug::LostWrite, PlantedBug::LeaderCountsUnsynced];
        if early_ack_bugs.iter().any(|bug| self.settings.has(*bug)) || self.disk_ignored {
            leader.progress[self.me.index()].matched = self.log.last_index();
            self.advance_commit(ctx);
        }
    }

    /// Sends each follower its missing entries, as far as its window allows.
    ///
    /// It does not wait for the leader's disk (dissertation §10.2.1): an entry counts only where it
    /// is durable, and the term was durable before the election.
    pub(crate) fn replicate(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &mut self.role else { return };
        let last_index = self.log.last_index();
        let mut sending_snapshot = false;
        for node in self.log.members().all().iter().filter(|&node| node != self.me) {
            let peer = &mut leader.progress[node.index()];
            while peer.next <= last_index && peer.has_room(self.settings.in_flight, self.settings.in_flight_bytes) {
                let prev_index = peer.next - 1;
                let Some(prev_term) = self.log.term(prev_index) else {
                    peer.send_snapshot(self.snapshots.latest.as_ref().map_or(0, |snapshot| snapshot.index));
                    break;
                };
                let (entries, bytes) = self.log.take(peer.next, self.settings.append_bytes);
                peer.sent(prev_index + entries.len() as u64, bytes, ctx.now.monotonic);
                peer.told_commit = self.commit;
                let term = self.term;
                let commit = self.commit;
                let session = peer.session;
                let message = Message::Append { term, prev_index, prev_term, commit, entries, session };
                ctx.out.send_now(Address::Node(node), message);
            }
            sending_snapshot |= matches!(peer.sending, ReplicationMode::Snapshot { .. });
        }
        if sending_snapshot {
            self.send_chunks(ctx);
        }
    }

    /// Sends heartbeats with the latest read round to all followers. They promise nothing, so they
    /// do not wait for the disk.
    pub(crate) fn send_heartbeats(&mut self, ctx: Ctx) {
        let me = self.me;
        for node in self.log.members().all().iter().filter(|&node| node != me) {
            self.send_heartbeat(ctx, node);
        }
    }

    /// Like `send_heartbeats`, but skips followers that recently got entries (paper figure 2:
    /// "during idle periods"), as long as one more heartbeat can be lost without an election. None
    /// is skipped while read rounds or leases need replies.
    fn send_due_heartbeats(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &self.role else { return };
        let max_idle = self.settings.election_timeout.start().saturating_sub(self.settings.heartbeat * 2);
        let needs_replies = leader.rounds.is_busy() || self.settings.lease().is_some();
        let is_due = |node: NodeId| {
            let peer = &leader.progress[node.index()];
            needs_replies || peer.sending != ReplicationMode::Replicate || ctx.now.monotonic.since(peer.fed) > max_idle
        };
        let due: NodeSet = self.log.members().all().iter().filter(|&node| node != self.me && is_due(node)).collect();
        due.iter().for_each(|node| self.send_heartbeat(ctx, node));
    }

    pub(crate) fn send_heartbeat(&mut self, ctx: Ctx, node: NodeId) {
        let Role::Leader(leader) = &mut self.role else { return };
        let peer = &mut leader.progress[node.index()];
        // Capped at the match index, because later entries may be another leader's.
        let commit = self.commit.min(peer.matched);
        peer.told_commit = peer.told_commit.max(commit);
        let message = Message::Heartbeat { term: self.term, commit, context: leader.rounds.context() };
        ctx.out.send_now(Address::Node(node), message);
    }

    pub(crate) fn on_heartbeat_timer(&mut self, ctx: Ctx) {
        if self.has_lost_quorum(ctx) {
            ctx.out.mark(Mark::LostQuorum);
            ctx.out.label(format!("lost its quorum at term {}", self.term));
            return self.become_follower(ctx, self.term);
        }
        let Role::Leader(leader) = &mut self.role else { return };
        leader.ticks += 1;
        ctx.out.set_timer(HEARTBEAT, self.settings.heartbeat);
        self.start_lease_round(ctx);
        self.send_due_heartbeats(ctx);
        self.probe_stalled(ctx);
        self.drive_change(ctx);
        self.drive_transfer(ctx);
        self.propose_awaited_time(ctx);
    }

    /// Sends an empty append to followers that made no progress for a heartbeat. A follower notices
    /// a lost append only when the next one arrives.
    fn probe_stalled(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &mut self.role else { return };
        for node in self.log.members().all().iter() {
            let peer = &mut leader.progress[node.index()];
            if peer.is_stalled() {
                let prev_index = peer.next - 1;
                let Some(prev_term) = self.log.term(prev_index) else {
                    peer.probe(peer.matched + 1, false); // the entry is gone: a snapshot is due
                    continue;
                };
                let term = self.term;
                let commit = self.commit;
                let session = peer.session;
                let entries = Records::default();
                let message = Message::Append { term, prev_index, prev_term, commit, entries, session };
                ctx.out.send_now(Address::Node(node), message);
            }
        }
    }

    /// A follower's progress, if this node leads and `session` is the follower's current one.
    pub(crate) fn peer(&mut self, from: NodeId, session: u64) -> Option<&mut Progress> {
        let Role::Leader(leader) = &mut self.role else { return None };
        Some(&mut leader.progress[from.index()]).filter(|peer| peer.session == session)
    }

    pub(crate) fn on_accepted(&mut self, ctx: Ctx, from: NodeId, index: u64, session: u64) {
        let last_index = self.log.last_index();
        let goes_back = self.settings.has(PlantedBug::MatchGoesBack);
        let Some(peer) = self.peer(from, session) else {
            if self.is_leader() {
                ctx.out.mark(Mark::OldSession);
            }
            return;
        };
        peer.heard = ctx.now.monotonic;
        // A follower cannot match more than the leader's log.
        let index = index.min(last_index);
        peer.accepted(index);
        if goes_back {
            peer.matched = index;
        }
        self.reorder_voters(from);
        if index > self.commit {
            self.advance_commit(ctx);
        }
        self.drive_change(ctx);
        self.drive_transfer(ctx);
    }

    /// A planted bug: keeps the voters sorted by match index, but never moves one that is already
    /// above the median.
    pub(crate) fn reorder_voters(&mut self, node: NodeId) {
        let Role::Leader(leader) = &mut self.role else { return };
        if !self.settings.has(PlantedBug::StaleOrder) {
            return;
        }
        let LeaderState { order, progress, .. } = &mut **leader;
        let matched = |node: NodeId| progress[node.index()].matched;
        let Some(mut position) = order.iter().position(|other| *other == node) else { return };
        if position < order.len() / 2 {
            return;
        }
        while position > 0 && matched(order[position - 1]) < matched(node) {
            order.swap(position - 1, position);
            position -= 1;
        }
    }

    /// The follower's log does not match at `index`, so back off to where it may.
    pub(crate) fn on_rejected(&mut self, ctx: Ctx, from: NodeId, index: u64, hint: (u64, u64), session: u64) {
        let (match_hint, _) = self.log.back_off(hint.0.min(index.saturating_sub(1)), hint.1);
        let Some(peer) = self.peer(from, session) else { return };
        peer.heard = ctx.now.monotonic;
        match peer.sending {
            ReplicationMode::Snapshot { .. } => return, // the snapshot repairs the log
            // A stale rejection: the follower has since acknowledged the entry. Otherwise its disk
            // lost acknowledged entries, which cannot be repaired here, and probing would loop.
            _ if index <= peer.matched => return ctx.out.mark(Mark::LateRejection),
            ReplicationMode::Probe { .. } if index + 1 != peer.next => return, // the answer to an earlier probe
            _ => {}
        }
        peer.probe(match_hint + 1, false);
    }

    /// A channel broke, and the messages in flight on it may be lost.
    pub(crate) fn on_lost(&mut self, peer: NodeId) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(progress) = leader.progress.get_mut(peer.index())
        {
            progress.probe(progress.matched + 1, true);
        }
    }

    pub(crate) fn on_heartbeat_reply(&mut self, ctx: Ctx, from: NodeId, context: u64) {
        let Role::Leader(leader) = &mut self.role else { return };
        let peer = &mut leader.progress[from.index()];
        peer.heard = ctx.now.monotonic;
        peer.unpause();
        peer.beat = peer.beat.max(context);
        peer.heard_tick = leader.ticks;
        leader.rounds.acknowledged(from, context);
        self.confirm_rounds(ctx);
    }

    /// Commits what a quorum has on disk, if it is of this term: an older entry can be on a
    /// majority and still be overwritten (paper §5.4.2 and figure 8).
    pub(crate) fn advance_commit(&mut self, ctx: Ctx) {
        let Role::Leader(leader) = &self.role else { return };
        if self.commit == self.log.last_index() {
            return;
        }
        let index = if self.settings.has(PlantedBug::LostWrite) {
            leader.progress[self.me.index()].matched
        } else if self.settings.has(PlantedBug::StaleOrder) {
            leader.progress[leader.order[leader.order.len() / 2].index()].matched
        } else {
            self.log.members().quorum_value(|node| leader.progress[node.index()].matched)
        };
        if index <= self.commit {
            return;
        }
        if self.log.term(index) == Some(self.term) || self.settings.has(PlantedBug::OldTermCommit) {
            self.commit_to(ctx, index);
        } else {
            ctx.out.mark(Mark::OldTermNotCounted);
        }
    }
}

/// The follower's part.
impl<S: StateMachine> Replica<S> {
    /// Appends the leader's entries if the logs match at `prev_index`. By induction they then match
    /// up to it (log matching, paper §5.3).
    pub(crate) fn on_append(
        &mut self,
        ctx: Ctx,
        from: NodeId,
        (prev_index, prev_term): (u64, u64),
        commit: u64,
        entries: &Records,
        session: u64,
    ) {
        self.save(ctx); // the term must be written before its entries
        let matched = prev_index + entries.len() as u64;
        let discarded = self.log.base().saturating_sub(prev_index);
        if self.settings.has(PlantedBug::AppendsBlindlyAtZero) && prev_index == 0 && discarded > 0 {
            return self.append_blindly(ctx, from, entries, session);
        }
        let off_by_one = self.settings.has(PlantedBug::BoundaryOffByOne) && prev_index == self.log.base() + 1;
        if discarded == 0 && self.log.term(prev_index) != Some(prev_term) && !off_by_one {
            return self.reject(ctx, from, (prev_index, prev_term), session);
        }
        if matched < self.log.last_index() {
            ctx.out.mark(Mark::LateAppend);
        }
        self.merge_entries(ctx, prev_index, entries);
        if self.settings.has(PlantedBug::TruncatesAlways) && self.log.last_index() > matched {
            self.truncate(ctx, matched + 1);
        }
        self.learn_commit(ctx, commit, matched);
        self.accept(ctx, from, matched, session);
    }

    /// A planted bug: an append after entry 0 always matches, even if the log is compacted.
    fn append_blindly(&mut self, ctx: Ctx, from: NodeId, entries: &Records, session: u64) {
        let matched = self.log.last_index() + entries.len() as u64;
        ctx.out.append_all(entries.clone());
        self.log.push(entries.clone());
        self.accept(ctx, from, matched, session);
    }

    /// Appends the entries after `prev_index` that the log lacks. An append may be late or
    /// duplicated, so the log is truncated only at a conflicting term (paper figure 2,
    /// AppendEntries 3).
    fn merge_entries(&mut self, ctx: Ctx, prev_index: u64, entries: &Records) {
        // Discarded entries are committed, so they match.
        let is_present = |(index, record): &(u64, &Bytes)| {
            *index <= self.log.base() || self.log.term(*index) == Some(Entry::from_valid(record).term)
        };
        let present = (prev_index + 1..).zip(&entries[..]).take_while(is_present).count();
        let first = prev_index + 1 + present as u64;
        if present == entries.len() {
            return;
        }
        if first <= self.log.last_index() {
            self.truncate(ctx, first);
        }
        let new = entries.clone().after(present);
        ctx.out.append_all(new.clone());
        self.log.push(new);
    }

    fn truncate(&mut self, ctx: Ctx, index: u64) {
        ctx.out.mark(Mark::ConflictTruncated);
        if index <= self.commit {
            self.uncommit(ctx, index);
        }
        self.log.truncate(index);
        ctx.out.truncate(index - 1);
    }

    /// Acknowledges up to `matched` once it is durable. Later entries may be another leader's.
    fn accept(&mut self, ctx: Ctx, from: NodeId, matched: u64, session: u64) {
        let index = if self.settings.has(PlantedBug::AcksUnchecked) { self.log.last_index() } else { matched };
        let message = Message::Accepted { term: self.term, index, session };
        if self.settings.has(PlantedBug::Forgets) {
            return ctx.out.send_now(Address::Node(from), message);
        }
        self.send_durable(ctx, from, message);
    }

    fn reject(&mut self, ctx: Ctx, from: NodeId, (index, term): (u64, u64), session: u64) {
        let (hint_index, hint_term) = self.log.back_off(index, term);
        self.send_durable(ctx, from, Message::Rejected { term: self.term, index, hint_index, hint_term, session });
    }

    /// Replies without waiting for the term to be durable. The reply only says that no later leader
    /// was known at this time, which a crash cannot make false.
    pub(crate) fn on_heartbeat(&mut self, ctx: Ctx, from: NodeId, commit: u64, context: u64) {
        self.learn_commit(ctx, commit, self.log.last_index());
        ctx.out.send_now(Address::Node(from), Message::HeartbeatReply { term: self.term, context });
    }

    /// The leader has committed up to `commit`, and this log agrees with the leader's up to
    /// `matched`.
    pub(crate) fn learn_commit(&mut self, ctx: Ctx, commit: u64, matched: u64) {
        let matched = if self.settings.has(PlantedBug::CommitUnchecked) { self.log.last_index() } else { matched };
        let commit = commit.min(matched);
        if self.settings.has(PlantedBug::CommitGoesBack) {
            self.commit = self.commit.min(commit);
        }
        if commit > self.commit {
            self.commit_to(ctx, commit);
        }
    }
}

/// Applying entries, in any role.
impl<S: StateMachine> Replica<S> {
    /// Commits and applies up to `index`, and replies to the waiting clients and reads.
    fn commit_to(&mut self, ctx: Ctx, index: u64) {
        self.commit = index;
        self.apply_committed(ctx);
        self.serve_reads(ctx);
        self.snapshot_if_due(ctx);
        self.drive_change(ctx);
    }

    fn apply_committed(&mut self, ctx: Ctx) {
        while self.applied < self.commit && self.halted().is_none() {
            let mut count = self.commit - self.applied;
            if self.settings.has(PlantedBug::IndexBeforeApply) {
                count = 1;
                self.applied += 1;
                self.snapshot_if_due(ctx);
                self.applied -= 1;
            }
            self.apply(ctx, count as usize);
        }
    }

    /// Applies up to `count` entries of the next batch.
    fn apply(&mut self, ctx: Ctx, count: usize) {
        let Some(batch) = self.log.batch(self.applied + 1) else {
            return self.halt(ctx, format!("committed entry {} is not in the log", self.applied + 1));
        };
        for entry in batch.iter().take(count).map(Entry::from_valid) {
            self.applied += 1;
            self.snapshots.applied_bytes += entry.record.len() as u64;
            let early_results = take_early_result(&mut self.role, &self.state, self.applied, entry.command());
            let reply = match entry.kind() {
                EntryKind::Command => self.state.apply(entry.command()),
                EntryKind::Noop | EntryKind::Members => Bytes::new(),
            };
            // Only a leader's first entry is a no-op.
            if entry.kind() == EntryKind::Noop && self.settings.has(PlantedBug::LostElement) {
                self.state.lose_prefetched();
            }
            if let Role::Leader(leader) = &mut self.role {
                leader.uncommitted_bytes = leader.uncommitted_bytes.saturating_sub(entry.record.len() as u64);
                if leader.waiters.front().is_some_and(|waiter| waiter.index == self.applied)
                    && let Some(waiter) = leader.waiters.pop_front()
                {
                    if let Some(listener) = S::listener(entry.command()) {
                        leader.listeners.insert(listener, (waiter.client, waiter.id));
                    }
                    answer(ctx, waiter.client, waiter.id, Answer::Done(early_results.unwrap_or(reply)));
                }
            }
            push_events(ctx, &self.role, self.state.take_events());
        }
    }

    /// The leader overwrites an entry that this node considers committed. That is impossible, so
    /// the node halts. With a planted bug it continues, so that the checkers can see the
    /// consequences.
    fn uncommit(&mut self, ctx: Ctx, index: u64) {
        if self.settings.bug.is_none() {
            return self.halt(ctx, format!("committed entry {index} is overruled at term {}", self.term));
        }
        let base = self.snapshots.latest.as_ref().filter(|snapshot| snapshot.index < index);
        let restored = base.and_then(|snapshot| Some((snapshot.index, S::restore(&snapshot.state()).ok()?)));
        if restored.is_none() && self.log.base() > 0 {
            return self.halt(ctx, format!("committed entry {index} is overruled, and the log before it is gone"));
        }
        self.commit = index - 1;
        (self.applied, self.state) = restored.unwrap_or_default();
        self.apply_committed(ctx);
    }
}

/// Pushes events to their listeners if this server leads. Otherwise the leader at the time did.
#[inline]
fn push_events(ctx: Ctx, role: &Role, events: Vec<Event>) {
    let Role::Leader(leader) = role else { return };
    for Event { listener, body } in events {
        if let Some(&(client, id)) = leader.listeners.get(&listener) {
            answer(ctx, client, id, Answer::Done(body));
        }
    }
}

/// A planted bug's reply for the entry at this index: what it read when the entry arrived, unless
/// its write set was written since. Its read set is not validated.
fn take_early_result(role: &mut Role, state: &impl StateMachine, index: u64, command: &[u8]) -> Option<Bytes> {
    let Role::Leader(leader) = role else { return None };
    let (old_version, answer) = leader.early_results.remove(&index)?;
    state.foresee(command).is_some_and(|(version, _)| version == old_version).then_some(answer)
}
