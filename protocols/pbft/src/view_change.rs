//! PBFT's view change (paper §4.4), which replaces a faulty primary without losing any batch that
//! may have been committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{NodeId, NodeSet, Time};
use proto::{Address, StateMachine};

use crate::bugs::PlantedBug;
use crate::keys::Digest;
use crate::marks::Mark;
use crate::message::{Batch, Message, NewView, Proof, Proposal, ViewChange};
use crate::replica::{Ctx, Replica};
use crate::signed_bytes::{self, PREPARE};

impl<S: StateMachine> Replica<S> {
    /// Requests this view, and broadcasts what it has prepared.
    pub(crate) fn start_view_change(&mut self, ctx: Ctx, view: u64) {
        self.view = view;
        self.changing = true;
        self.changing_since = ctx.now.monotonic;
        self.attempts += 1;
        self.record_view(ctx, &[]);
        let prepared: Vec<Proof> = self.slots.values().filter_map(|slot| slot.prepared.clone()).collect();
        let prepared = if self.settings.has(PlantedBug::DropsPrepared) { Vec::new() } else { prepared };
        let node = self.me;
        let stable = self.stable.proof.clone();
        let signature = self.sign(&signed_bytes::view_change(view, node, &stable, &prepared));
        let change = Arc::new(ViewChange { view, stable, prepared, node, signature });
        self.changes.entry(view).or_default().insert(node, Arc::clone(&change));
        self.broadcast(ctx, &Message::ViewChange(change));
        self.begin_view(ctx);
    }

    /// Since when a quorum has requested this or a later view. Without a quorum the timeout does
    /// not run, or a lone server would move ever further ahead of the others.
    pub(crate) fn quorum_requested_since(&mut self, now: Time) -> Option<Time> {
        let requesters = self.changes.range(self.view..).flat_map(|(_, changes)| changes.keys());
        let has_quorum = requesters.copied().collect::<NodeSet>().count() >= self.settings.quorum();
        if !has_quorum {
            self.changing_since = now;
        }
        has_quorum.then_some(self.changing_since)
    }

    /// Resends the view-change message, which may have been lost.
    pub(crate) fn resend_view_change(&mut self, ctx: Ctx) {
        match self.changes.get(&self.view).and_then(|changes| changes.get(&self.me)).cloned() {
            Some(change) => self.broadcast(ctx, &Message::ViewChange(change)),
            // After a restart, rebuild the message from the recovered state.
            None => {
                self.attempts = self.attempts.saturating_sub(1);
                self.start_view_change(ctx, self.view);
            }
        }
    }

    pub(crate) fn on_view_change(&mut self, ctx: Ctx, from: NodeId, change: Arc<ViewChange>) {
        let is_stale = change.view < self.view || (change.view == self.view && !self.changing);
        if is_stale {
            return self.send_view(ctx, from);
        }
        if !self.is_valid_view_change(&change) {
            return;
        }
        let view = self.view;
        let is_from_primary = !self.changing && change.node == self.settings.primary(self.view);
        let node = change.node;
        let signature = change.signature.clone();
        let before = self.changes.entry(change.view).or_default().insert(node, change);
        self.state_changes += u64::from(before.is_none_or(|before| before.signature != signature));
        self.join_view_change(ctx);
        if is_from_primary && !self.changing && self.view == view {
            // The primary itself has abandoned the view.
            self.start_view_change(ctx, self.view + 1);
        }
        self.begin_view(ctx);
    }

    /// Sends the new-view message to a server that still waits for it.
    pub(crate) fn send_view(&self, ctx: Ctx, to: NodeId) {
        if let Some(new_view) = self.new_view.as_ref().filter(|new_view| !self.changing && new_view.view == self.view) {
            ctx.out.send(Address::Node(to), Message::NewView(Arc::clone(new_view)));
        }
    }

    /// One of any f + 1 servers is honest, so once that many request later views, join them without
    /// waiting for the timeout.
    fn join_view_change(&mut self, ctx: Ctx) {
        let mut later = self.changes.range(self.view + 1..);
        let requesters: NodeSet = later.clone().flat_map(|(_, changes)| changes.keys().copied()).collect();
        if let Some((view, _)) = later.next()
            && requesters.count() > self.settings.max_faulty()
        {
            ctx.out.mark(Mark::Joined);
            self.start_view_change(ctx, *view);
        }
    }

    /// Whether the message's signature and proofs are valid.
    fn is_valid_view_change(&self, change: &Arc<ViewChange>) -> bool {
        // Skip a message that was already verified: it is resent, and is part of the new-view
        // message.
        if self.changes.get(&change.view).and_then(|changes| changes.get(&change.node)) == Some(change) {
            return true;
        }
        let text = signed_bytes::view_change(change.view, change.node, &change.stable, &change.prepared);
        let is_base_proven = change.stable.is_empty() || self.is_stable(&change.stable);
        let is_later = |proof: &Proof| proof.proposal.slot > change.base() && proof.proposal.view < change.view;
        is_base_proven
            && self.is_signed(change.node, &text, &change.signature)
            && change.prepared.iter().all(|proof| is_later(proof) && self.is_prepared(proof))
    }

    /// Whether the proof shows a quorum for one proposal: the primary's pre-prepare and the others'
    /// prepares.
    fn is_prepared(&self, proof: &Proof) -> bool {
        let Proof { proposal, votes } = proof;
        let primary = self.settings.primary(proposal.view);
        self.is_proposal_signed(proposal)
            && self.voters(proof, PREPARE).without(NodeSet::only(primary)).count() + 1 >= self.settings.quorum()
            && !votes.is_empty() | (self.settings.quorum() == 1)
    }

    /// The servers with a valid vote in the proof.
    pub(crate) fn voters(&self, proof: &Proof, phase: u64) -> NodeSet {
        let Proposal { view, slot, digest, .. } = proof.proposal;
        let is_for = |vote: &&crate::message::Vote| (vote.view, vote.slot, vote.digest) == (view, slot, digest);
        let valid = proof.votes.iter().filter(is_for).filter(|vote| self.is_valid(vote, phase));
        valid.map(|vote| vote.node).collect()
    }

    /// The new primary starts its view once a quorum has requested it.
    fn begin_view(&mut self, ctx: Ctx) {
        if !self.changing || !self.is_primary() {
            return;
        }
        let Some(changes) = self.changes.get(&self.view) else { return };
        if changes.len() < self.settings.new_view_quorum() || !changes.contains_key(&self.me) {
            return;
        }
        let view = self.view;
        let changes = changes.values().cloned().collect::<Vec<_>>();
        let (_, selection) = self.select_reproposals(&changes);
        let proposals = selection.into_iter().map(|(slot, digest)| self.signed_proposal(view, slot, digest)).collect();
        let signature = self.sign(&signed_bytes::new_view(view, &changes));
        let new = Arc::new(NewView { view, changes, proposals, signature });
        ctx.out.label(format!("begins view {view}"));
        self.enter_view(ctx, Arc::clone(&new));
        self.broadcast(ctx, &Message::NewView(new));
    }

    /// Computes the low watermark and the digest to re-propose at each later slot. Every server
    /// gets the same result from the same messages.
    ///
    /// A committed batch was prepared by a quorum, which shares an honest server with this one.
    /// Later views can only have prepared the same batch, so the latest one is safe.
    fn select_reproposals(&self, changes: &[Arc<ViewChange>]) -> (u64, Vec<(u64, Digest)>) {
        let base = changes.iter().map(|change| change.base()).max().unwrap_or(0);
        let mut latest: BTreeMap<u64, &Proposal> = BTreeMap::new();
        for proof in changes.iter().flat_map(|change| &change.prepared) {
            let best = latest.entry(proof.proposal.slot).or_insert(&proof.proposal);
            let is_better = if self.settings.has(PlantedBug::OldestViewWins) {
                proof.proposal.view < best.view
            } else {
                proof.proposal.view > best.view
            };
            if is_better {
                *best = &proof.proposal;
            }
        }
        let empty_digest = self.settings.keys.digest(&[]);
        let last = latest.keys().next_back().copied().unwrap_or(base);
        let digest = |slot| (slot, latest.get(&slot).map_or(empty_digest, |proposal| proposal.digest));
        (base, (base + 1..=last).map(digest).collect())
    }

    pub(crate) fn on_new_view(&mut self, ctx: Ctx, new: Arc<NewView>) {
        let is_stale = new.view < self.view || (new.view == self.view && !self.changing);
        if !is_stale && self.is_valid_new_view(&new) {
            self.enter_view(ctx, new);
        }
    }

    /// Whether a quorum requested the view, and the proposals follow from its messages.
    fn is_valid_new_view(&self, new: &NewView) -> bool {
        let primary = self.settings.primary(new.view);
        let nodes: NodeSet = new.changes.iter().map(|change| change.node).collect();
        let is_proposed = |(proposal, (slot, digest)): (&Proposal, &(u64, Digest))| {
            (proposal.view, proposal.slot, proposal.digest) == (new.view, *slot, *digest)
                && self.is_proposal_signed(proposal)
        };
        let selection = self.select_reproposals(&new.changes).1;
        nodes.count() >= self.settings.new_view_quorum()
            && self.is_signed(primary, &signed_bytes::new_view(new.view, &new.changes), &new.signature)
            && new.changes.iter().all(|change| change.view == new.view && self.is_valid_view_change(change))
            && selection.len() == new.proposals.len()
            && new.proposals.iter().zip(&selection).all(is_proposed)
    }

    /// Enters a view: discards the votes of earlier views, and votes on the re-proposals.
    fn enter_view(&mut self, ctx: Ctx, new: Arc<NewView>) {
        ctx.out.mark(Mark::ViewStarted);
        self.view = new.view;
        self.changing = false;
        self.changes = self.changes.split_off(&(new.view + 1));
        for slot in self.slots.values_mut() {
            slot.proposal = None;
            slot.accepted = false;
            slot.prepares.clear();
            slot.commits.clear();
        }
        let (base, selection) = self.select_reproposals(&new.changes);
        self.base = self.base.max(base);
        self.next = selection.last().map_or(base, |(slot, _)| *slot).max(self.base) + 1;
        self.record_view(ctx, &new.proposals);
        let empty_digest = self.settings.keys.digest(&[]);
        for proposal in new.proposals.iter().filter(|proposal| proposal.slot > self.stable.slot()) {
            ctx.out.mark(if proposal.digest == empty_digest { Mark::Filled } else { Mark::Reproposed });
        }
        self.assign_reproposals(&new.proposals);
        self.new_view = Some(Arc::clone(&new));
        for waiting in self.waiting.values_mut() {
            waiting.since = ctx.now.monotonic;
        }
        self.queue = self.waiting.keys().copied().collect();
        self.accept_pending(ctx);
    }

    /// Assigns the re-proposals to their slots, even if their batches are missing.
    pub(crate) fn assign_reproposals(&mut self, reproposals: &[Proposal]) {
        let empty_digest = self.settings.keys.digest(&[]);
        for proposal in reproposals.iter().filter(|proposal| proposal.slot > self.stable.slot()) {
            let slot = self.slots.entry(proposal.slot).or_default();
            slot.proposal = Some(proposal.clone());
            if proposal.digest == empty_digest {
                slot.batches.insert(empty_digest, Batch::default());
            }
        }
    }
}
