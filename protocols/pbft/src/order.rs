//! PBFT's normal case (paper §4.2): the pre-prepare, prepare and commit phases that assign a batch
//! to a slot.

use base::NodeId;
use proto::{Access, Address, Barrier, StateMachine};

use crate::bugs::PlantedBug;
use crate::keys::Digest;
use crate::marks::Mark;
use crate::message::{Batch, Message, Proof, Proposal, Vote};
use crate::replica::{Ctx, Replica, Slot};
use crate::signed_bytes::{self, COMMIT, PRE_PREPARE, PREPARE};

impl<S: StateMachine> Replica<S> {
    /// Phase 1 at the primary: turns pending requests into batches, up to the limit of batches in
    /// flight.
    pub(crate) fn propose(&mut self, ctx: Ctx) {
        while !self.changing && self.is_primary() && self.next <= self.executed.max(self.base) + self.settings.in_flight
        {
            let Some(batch) = self.next_batch() else { return };
            let slot = self.next;
            let digest = self.settings.keys.digest(&batch.0);
            let proposal = self.signed_proposal(self.view, slot, digest);
            self.next += 1;
            let entry = self.slots.entry(slot).or_default();
            entry.batches.insert(digest, batch.clone());
            entry.proposal = Some(proposal.clone());
            self.accept_proposal(ctx, slot);
            self.broadcast(ctx, &Message::PrePrepare(proposal, batch));
        }
    }

    pub(crate) fn signed_proposal(&self, view: u64, slot: u64, digest: Digest) -> Proposal {
        Proposal { view, slot, digest, signature: self.sign(&signed_bytes::order(PRE_PREPARE, view, slot, &digest)) }
    }

    /// Whether the primary of the proposal's view signed it.
    pub(crate) fn is_proposal_signed(&self, proposal: &Proposal) -> bool {
        let text = signed_bytes::order(PRE_PREPARE, proposal.view, proposal.slot, &proposal.digest);
        self.is_signed(self.settings.primary(proposal.view), &text, &proposal.signature)
    }

    /// Takes queued requests, up to the size of a batch.
    fn next_batch(&mut self) -> Option<Batch> {
        let mut requests = Vec::new();
        let mut bytes = 0;
        while bytes < self.settings.batch_bytes
            && let Some(client) = self.queue.pop_front()
        {
            if let Some(waiting) = self.waiting.get(&client) {
                let (Access::Command(body) | Access::Query(body)) = &waiting.request.access;
                bytes += 64 + body.len();
                requests.push(waiting.request.clone());
            }
        }
        (!requests.is_empty()).then(|| Batch::from_requests(&requests))
    }

    /// Phase 1 at a backup: accepts only the primary's first proposal for a slot in this view.
    pub(crate) fn on_pre_prepare(&mut self, ctx: Ctx, proposal: Proposal, batch: Batch) {
        let Proposal { view, slot, digest, .. } = proposal;
        let is_current = !self.changing && view == self.view && self.in_window(slot);
        if !is_current || self.slots.get(&slot).is_some_and(|entry| entry.proposal.is_some()) {
            return;
        }
        let is_signed = self.is_proposal_signed(&proposal);
        if is_signed && self.settings.keys.digest(&batch.0) == digest && self.is_batch_authentic(&batch) {
            let entry = self.slots.entry(slot).or_default();
            entry.batches.insert(digest, batch);
            entry.proposal = Some(proposal);
            self.accept_proposal(ctx, slot);
        }
    }

    /// Whether clients signed all of its requests.
    fn is_batch_authentic(&self, batch: &Batch) -> bool {
        batch.requests().is_ok_and(|requests| requests.iter().all(|request| self.is_authentic(request)))
    }

    /// Whether the slot is between the watermarks.
    pub(crate) fn in_window(&self, slot: u64) -> bool {
        slot > self.base && slot <= self.base + self.settings.window()
    }

    /// Phase 2: logs the slot's proposal and votes for it, once its batch has arrived.
    pub(crate) fn accept_proposal(&mut self, ctx: Ctx, slot: u64) {
        // A batch may arrive after its view was abandoned. The view-change message already sent
        // must not miss a later vote.
        if self.changing {
            return;
        }
        let Some(entry) = self.slots.get_mut(&slot) else { return };
        let Some(proposal) = entry.proposal.clone().filter(|_| !entry.accepted) else { return };
        let Some(batch) = entry.batches.get(&proposal.digest).cloned() else { return };
        entry.accepted = true;
        self.record_accepted(ctx, &proposal, &batch);
        // The primary's proposal is its vote.
        if !self.is_primary() {
            let vote = self.vote(PREPARE, &proposal);
            self.slots.entry(slot).or_default().prepares.insert(self.me, vote.clone());
            self.broadcast(ctx, &Message::Prepare(vote));
        }
        self.count_votes(ctx, slot);
    }

    /// Restores this server's votes in the current view after a restart.
    pub(crate) fn restore_votes(&mut self) {
        let me = self.me;
        let view = self.view;
        let is_primary = self.is_primary();
        let voted = |(number, slot): (&u64, &Slot)| {
            let proposal = slot.proposal.clone().filter(|_| slot.accepted)?;
            let is_prepared = slot.prepared.as_ref().is_some_and(|proof| proof.proposal.view == view);
            Some((*number, proposal, is_prepared))
        };
        let voted: Vec<_> = self.slots.iter().filter_map(voted).collect();
        for (number, proposal, is_prepared) in voted {
            let prepare = self.vote(PREPARE, &proposal);
            let commit = self.vote(COMMIT, &proposal);
            let Some(slot) = self.slots.get_mut(&number) else { continue };
            slot.prepares.extend((!is_primary).then_some((me, prepare)));
            slot.commits.extend(is_prepared.then_some((me, commit)));
        }
    }

    fn vote(&self, phase: u64, proposal: &Proposal) -> Vote {
        let Proposal { view, slot, digest, .. } = *proposal;
        let signature = self.sign(&signed_bytes::order(phase, view, slot, &digest));
        Vote { view, slot, digest, node: self.me, signature }
    }

    /// Handles a prepare or commit. It may arrive before its proposal.
    pub(crate) fn on_vote(&mut self, ctx: Ctx, vote: Vote, phase: u64) {
        let Vote { view, slot, node, .. } = vote;
        if self.changing || view != self.view || !self.in_window(slot) {
            return;
        }
        // Verification is expensive, so skip votes beyond the quorum.
        let is_needed = self.slots.get(&slot).is_none_or(|entry| match phase {
            PREPARE => {
                let is_prepared = entry.prepared.as_ref().is_some_and(|proof| proof.proposal.view == view);
                !is_prepared && !entry.prepares.contains_key(&node)
            }
            _ => entry.committed.is_none() && !entry.commits.contains_key(&node),
        });
        if !is_needed || !self.is_valid(&vote, phase) {
            return;
        }
        let entry = self.slots.entry(slot).or_default();
        let votes = if phase == PREPARE { &mut entry.prepares } else { &mut entry.commits };
        votes.entry(node).or_insert(vote);
        self.state_changes += 1;
        self.count_votes(ctx, slot);
    }

    /// Counts this server's own commits once they are durable.
    pub(crate) fn count_own_commits(&mut self, ctx: Ctx, barrier: Barrier) {
        while let Some((after, vote)) = self.own_commits.pop_front() {
            if after > barrier {
                return self.own_commits.push_front((after, vote));
            }
            if vote.view == self.view && !self.changing && self.in_window(vote.slot) {
                let slot = vote.slot;
                self.slots.entry(slot).or_default().commits.insert(self.me, vote);
                self.count_votes(ctx, slot);
            }
        }
    }

    pub(crate) fn is_valid(&self, vote: &Vote, phase: u64) -> bool {
        self.is_signed(vote.node, &signed_bytes::order(phase, vote.view, vote.slot, &vote.digest), &vote.signature)
    }

    /// Marks the slot prepared or committed if it has a quorum of votes.
    fn count_votes(&mut self, ctx: Ctx, slot: u64) {
        let quorum = self.settings.quorum();
        let primary = self.settings.primary(self.view);
        let Some(entry) = self.slots.get_mut(&slot) else { return };
        let Some(proposal) = entry.proposal.as_ref().filter(|_| entry.accepted) else { return };
        if entry.prepared.as_ref().is_none_or(|proof| proof.proposal.view < proposal.view) {
            let votes = entry.prepares.values().filter(|vote| vote.digest == proposal.digest && vote.node != primary);
            if votes.clone().count() + 1 < quorum {
                return;
            }
            let proof = Proof { proposal: proposal.clone(), votes: votes.cloned().collect() };
            entry.prepared = Some(proof.clone());
            self.record_prepared(ctx, &proof);
            let vote = self.vote(COMMIT, &proof.proposal);
            self.broadcast(ctx, &Message::Commit(vote.clone()));
            self.own_commits.push_back((ctx.out.barrier(), vote));
            if self.settings.has(PlantedBug::VotesNotSaved) {
                self.count_own_commits(ctx, ctx.out.barrier());
            }
        }
        let Some(entry) = self.slots.get_mut(&slot) else { return };
        if let (None, Some(proposal)) = (&entry.committed, &entry.proposal) {
            let votes = entry.commits.values().filter(|vote| vote.digest == proposal.digest);
            if votes.clone().count() >= quorum {
                entry.committed = Some(Proof { proposal: proposal.clone(), votes: votes.cloned().collect() });
            }
        }
        self.execute(ctx);
    }

    /// Accepts this view's remaining proposals, and fetches their batches if those never arrived or
    /// were lost in a restart.
    pub(crate) fn accept_pending(&mut self, ctx: Ctx) {
        let pending = |(slot, entry): (&u64, &Slot)| {
            let digest = entry.proposal.as_ref().filter(|_| !entry.accepted)?.digest;
            Some((*slot, digest, entry.batches.contains_key(&digest)))
        };
        let pending: Vec<_> = self.slots.iter().filter_map(pending).collect();
        for (slot, digest, has_batch) in pending {
            if has_batch {
                self.accept_proposal(ctx, slot);
            } else {
                ctx.out.mark(Mark::BatchMissing);
                self.broadcast(ctx, &Message::Missing { slot, digest });
            }
        }
    }

    pub(crate) fn on_missing(&mut self, ctx: Ctx, from: NodeId, slot: u64, digest: &Digest) {
        if let Some(batch) = self.slots.get(&slot).and_then(|entry| entry.batches.get(digest)) {
            ctx.out.send(Address::Node(from), Message::Found { slot, batch: batch.clone() });
        }
    }

    pub(crate) fn on_found(&mut self, ctx: Ctx, slot: u64, batch: Batch) {
        let digest = self.settings.keys.digest(&batch.0);
        let Some(entry) = self.slots.get_mut(&slot) else { return };
        if entry.proposal.as_ref().is_some_and(|proposal| proposal.digest == digest) {
            entry.batches.insert(digest, batch);
            self.state_changes += 1;
            self.accept_proposal(ctx, slot);
            self.execute(ctx);
        }
    }
}
