//! PBFT's normal case: the pre-prepare, prepare and commit phases that assign a batch to a slot.

use base::NodeId;
use proto::{Barrier, StateMachine};

use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::{Batch, Message, Proof, Proposal, Vote};
use crate::replica::{Ctx, Replica};
use crate::signed_bytes;

impl<S: StateMachine> Replica<S> {
    /// Phase 1 at the primary: turns pending requests into batches, up to the limit of batches in
    /// flight.
    pub(crate) fn propose(&mut self, ctx: Ctx<'_, '_>) {
        while !self.changing && self.is_primary() && self.next <= self.executed.max(self.base) + self.settings.in_flight
        {
            let Some(batch) = self.gather() else { return };
            let (view, slot, digest) = (self.view, self.next, self.settings.keys.digest(&batch.0));
            let signature = self.sign(&signed_bytes::order(1, view, slot, &digest));
            let proposal = Proposal { view, slot, digest, signature };
            self.next += 1;
            let kept = self.slots.entry(slot).or_default();
            kept.batches.insert(digest, batch.clone());
            kept.proposal = Some(proposal.clone());
            self.consider(ctx, slot);
            self.broadcast(ctx, &Message::PrePrepare(proposal, batch));
        }
    }

    /// Requests that have no place, up to the size of a batch.
    fn gather(&mut self) -> Option<Batch> {
        let (mut requests, mut bytes) = (Vec::new(), 0);
        while bytes < self.settings.batch_bytes
            && let Some(client) = self.queue.pop_front()
        {
            if let Some(waiting) = self.waiting.get(&client) {
                bytes += 64 + size(&waiting.request.access);
                requests.push(waiting.request.clone());
            }
        }
        (!requests.is_empty()).then(|| Batch::of(&requests))
    }

    /// Phase 1, the part of the others: the first batch that the primary puts at a place stays
    /// there, for this view.
    pub(crate) fn on_pre_prepare(&mut self, ctx: Ctx<'_, '_>, proposal: Proposal, batch: Batch) {
        let Proposal { view, slot, digest, .. } = proposal;
        let is_ours = !self.changing && view == self.view && self.is_open(slot);
        if !is_ours || self.slots.get(&slot).is_some_and(|known| known.proposal.is_some()) {
            return;
        }
        let is_meant = self.is_signed(
            self.settings.primary(view),
            &signed_bytes::order(1, view, slot, &digest),
            &proposal.signature,
        );
        if is_meant && self.settings.keys.digest(&batch.0) == digest && self.is_asked(&batch) {
            let known = self.slots.entry(slot).or_default();
            known.batches.insert(digest, batch);
            known.proposal = Some(proposal);
            self.consider(ctx, slot);
        }
    }

    /// Whether clients signed all of its requests.
    fn is_asked(&self, batch: &Batch) -> bool {
        batch.requests().is_ok_and(|requests| requests.iter().all(|request| self.is_genuine(request)))
    }

    /// Whether a place may be given now: not settled, and not too far ahead of the last stable
    /// checkpoint.
    pub(crate) fn is_open(&self, slot: u64) -> bool {
        slot > self.base && slot <= self.base + self.settings.window()
    }

    /// Phase 2: a proposal whose batch is here is written down and voted for.
    pub(crate) fn consider(&mut self, ctx: Ctx<'_, '_>, slot: u64) {
        // A batch may arrive after its view was abandoned. The view-change message already sent
        // must not miss a later vote.
        if self.changing {
            return;
        }
        let Some(known) = self.slots.get_mut(&slot) else { return };
        let Some(proposal) = known.proposal.clone().filter(|_| !known.accepted) else { return };
        let Some(batch) = known.batches.get(&proposal.digest).cloned() else { return };
        known.accepted = true;
        self.record_accepted(ctx, &proposal, &batch);
        // The primary's proposal is its vote.
        if !self.is_primary() {
            let vote = self.vote(2, &proposal);
            self.slots.entry(slot).or_default().prepares.insert(self.me, vote.clone());
            self.broadcast(ctx, &Message::Prepare(vote));
        }
        self.count(ctx, slot);
    }

    /// After a restart: the votes that were given in this view are given still.
    pub(crate) fn vote_again(&mut self) {
        let (me, view, is_primary) = (self.me, self.view, self.is_primary());
        let given = |(place, slot): (&u64, &crate::replica::Slot)| {
            let proposal = slot.proposal.clone().filter(|_| slot.accepted)?;
            let is_prepared = slot.prepared.as_ref().is_some_and(|proof| proof.proposal.view == view);
            Some((*place, proposal, is_prepared))
        };
        let given: Vec<_> = self.slots.iter().filter_map(given).collect();
        for (place, proposal, is_prepared) in given {
            let (prepare, commit) = (self.vote(2, &proposal), self.vote(3, &proposal));
            let Some(slot) = self.slots.get_mut(&place) else { continue };
            slot.prepares.extend((!is_primary).then_some((me, prepare)));
            slot.commits.extend(is_prepared.then_some((me, commit)));
        }
    }

    fn vote(&self, phase: u64, proposal: &Proposal) -> Vote {
        let Proposal { view, slot, digest, .. } = *proposal;
        Vote {
            view,
            slot,
            digest,
            node: self.me,
            signature: self.sign(&signed_bytes::order(phase, view, slot, &digest)),
        }
    }

    /// A vote of phase 2 or 3. It may come before the proposal that it is for.
    pub(crate) fn on_vote(&mut self, ctx: Ctx<'_, '_>, vote: Vote, phase: u64) {
        let Vote { view, slot, node, .. } = vote;
        if self.changing || view != self.view || !self.is_open(slot) {
            return;
        }
        // Signatures are dear, and a quorum is enough.
        let is_needed = self.slots.get(&slot).is_none_or(|known| match phase {
            2 => {
                let is_prepared = known.prepared.as_ref().is_some_and(|proof| proof.proposal.view == view);
                !is_prepared && !known.prepares.contains_key(&node)
            }
            _ => known.committed.is_none() && !known.commits.contains_key(&node),
        });
        if !is_needed || !self.is_valid(&vote, phase) {
            return;
        }
        let known = self.slots.entry(slot).or_default();
        let votes = if phase == 2 { &mut known.prepares } else { &mut known.commits };
        votes.entry(node).or_insert(vote);
        self.learned += 1;
        self.count(ctx, slot);
    }

    /// Own votes count once they are on disk.
    pub(crate) fn count_own(&mut self, ctx: Ctx<'_, '_>, barrier: Barrier) {
        while let Some((after, vote)) = self.own_commits.pop_front() {
            if after > barrier {
                return self.own_commits.push_front((after, vote));
            }
            if vote.view == self.view && !self.changing && self.is_open(vote.slot) {
                let slot = vote.slot;
                self.slots.entry(slot).or_default().commits.insert(self.me, vote);
                self.count(ctx, slot);
            }
        }
    }

    pub(crate) fn is_valid(&self, vote: &Vote, phase: u64) -> bool {
        self.is_signed(vote.node, &signed_bytes::order(phase, vote.view, vote.slot, &vote.digest), &vote.signature)
    }

    /// Whether a place has come a phase further.
    fn count(&mut self, ctx: Ctx<'_, '_>, slot: u64) {
        let (quorum, primary) = (self.settings.quorum(), self.settings.primary(self.view));
        let Some(known) = self.slots.get_mut(&slot) else { return };
        let Some(proposal) = known.proposal.as_ref().filter(|_| known.accepted) else { return };
        if known.prepared.as_ref().is_none_or(|proof| proof.proposal.view < proposal.view) {
            let votes = known.prepares.values().filter(|vote| vote.digest == proposal.digest && vote.node != primary);
            if votes.clone().count() + 1 < quorum {
                return;
            }
            let proof = Proof { proposal: proposal.clone(), votes: votes.cloned().collect() };
            known.prepared = Some(proof.clone());
            self.record_prepared(ctx, &proof);
            let vote = self.vote(3, &proof.proposal);
            self.broadcast(ctx, &Message::Commit(vote.clone()));
            self.own_commits.push_back((ctx.out.barrier(), vote));
            if self.settings.has(PlantedBug::VotesNotSaved) {
                self.count_own(ctx, ctx.out.barrier());
            }
        }
        let Some(known) = self.slots.get_mut(&slot) else { return };
        if let (None, Some(proposal)) = (&known.committed, &known.proposal) {
            let votes = known.commits.values().filter(|vote| vote.digest == proposal.digest);
            if votes.clone().count() >= quorum {
                known.committed = Some(Proof { proposal: proposal.clone(), votes: votes.cloned().collect() });
            }
        }
        self.execute(ctx);
    }

    /// What the view has put in order and is not voted for: the batch never came here, or was not
    /// on disk when the server restarted.
    pub(crate) fn take_up(&mut self, ctx: Ctx<'_, '_>) {
        let open = |(slot, known): (&u64, &crate::replica::Slot)| {
            let digest = known.proposal.as_ref().filter(|_| !known.accepted)?.digest;
            Some((*slot, digest, known.batches.contains_key(&digest)))
        };
        let open: Vec<_> = self.slots.iter().filter_map(open).collect();
        for (slot, digest, is_here) in open {
            if is_here {
                self.consider(ctx, slot);
            } else {
                ctx.out.mark(Mark::BodyMissing);
                self.broadcast(ctx, &Message::Missing { slot, digest });
            }
        }
    }

    pub(crate) fn on_missing(&mut self, ctx: Ctx<'_, '_>, from: NodeId, slot: u64, digest: &crate::keys::Digest) {
        if let Some(batch) = self.slots.get(&slot).and_then(|known| known.batches.get(digest)) {
            ctx.out.send(proto::Address::Node(from), Message::Found { slot, batch: batch.clone() });
        }
    }

    pub(crate) fn on_found(&mut self, ctx: Ctx<'_, '_>, slot: u64, batch: Batch) {
        let digest = self.settings.keys.digest(&batch.0);
        let Some(known) = self.slots.get_mut(&slot) else { return };
        if known.proposal.as_ref().is_some_and(|proposal| proposal.digest == digest) {
            known.batches.insert(digest, batch);
            self.learned += 1;
            self.consider(ctx, slot);
            self.execute(ctx);
        }
    }
}

fn size(access: &proto::Access) -> usize {
    match access {
        proto::Access::Command(bytes) | proto::Access::Query(bytes) => bytes.len(),
    }
}
