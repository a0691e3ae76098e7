//! PBFT's view change, which replaces a faulty primary without losing any batch that may have been
//! committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{NodeId, NodeSet, Time};
use proto::{Address, StateMachine};

use crate::bugs::PlantedBug;
use crate::keys::Digest;
use crate::marks::Mark;
use crate::message::{Batch, Message, NewView, Proof, Proposal, ViewChange};
use crate::replica::{Ctx, Replica};
use crate::signed_bytes;

impl<S: StateMachine> Replica<S> {
    /// Requests this view, and broadcasts what it has prepared.
    pub(crate) fn start_view_change(&mut self, ctx: Ctx<'_, '_>, view: u64) {
        (self.view, self.changing) = (view, true);
        self.changing_since = ctx.now.monotonic;
        self.attempts += 1;
        self.record_view(ctx, &[]);
        let prepared: Vec<Proof> = self.slots.values().filter_map(|slot| slot.prepared.clone()).collect();
        let prepared = if self.settings.has(PlantedBug::DropsPrepared) { Vec::new() } else { prepared };
        let (node, stable) = (self.me, self.stable.proof.clone());
        let signature = self.sign(&signed_bytes::view_change(view, node, &stable, &prepared));
        let change = Arc::new(ViewChange { view, stable, prepared, node, signature });
        self.changes.entry(view).or_default().insert(node, Arc::clone(&change));
        self.broadcast(ctx, &Message::ViewChange(change));
        self.begin_view(ctx);
    }

    /// Since when a quorum has wanted this view, which does not begin, or a later one. Who is alone
    /// with its wish waits: running ahead, it would be missing where the others are.
    pub(crate) fn wanted_since(&mut self, now: Time) -> Option<Time> {
        let wishes = self.changes.range(self.view..).flat_map(|(_, changes)| changes.keys());
        let wanted =
            wishes.fold(NodeSet::EMPTY, |all, node| all.or(NodeSet::only(*node))).count() >= self.settings.quorum();
        if !wanted {
            self.changing_since = now;
        }
        wanted.then_some(self.changing_since)
    }

    /// The wish may have been lost.
    pub(crate) fn resend_view_change(&mut self, ctx: Ctx<'_, '_>) {
        match self.changes.get(&self.view).and_then(|changes| changes.get(&self.me)).cloned() {
            Some(change) => self.broadcast(ctx, &Message::ViewChange(change)),
            // After a restart: what it knew is on disk, and says the same.
            None => {
                self.attempts = self.attempts.saturating_sub(1);
                self.start_view_change(ctx, self.view);
            }
        }
    }

    pub(crate) fn on_view_change(&mut self, ctx: Ctx<'_, '_>, from: NodeId, change: Arc<ViewChange>) {
        let is_over = change.view < self.view || (change.view == self.view && !self.changing);
        if is_over {
            return self.send_view(ctx, from);
        }
        if !self.is_founded(&change) {
            return;
        }
        let (view, has_left) = (self.view, !self.changing && change.node == self.settings.primary(self.view));
        let (node, signature) = (change.node, change.signature.clone());
        let before = self.changes.entry(change.view).or_default().insert(node, change);
        self.learned += u64::from(before.is_none_or(|before| before.signature != signature));
        self.join(ctx);
        if has_left && !self.changing && self.view == view {
            // The primary itself has given up the view: nothing will come of it.
            self.start_view_change(ctx, self.view + 1);
        }
        self.begin_view(ctx);
    }

    /// Sends the new-view message to a server that still waits for it.
    pub(crate) fn send_view(&self, ctx: Ctx<'_, '_>, to: NodeId) {
        if let Some(begun) = self.begun.as_ref().filter(|begun| !self.changing && begun.view == self.view) {
            ctx.out.send(Address::Node(to), Message::NewView(Arc::clone(begun)));
        }
    }

    /// One of any f + 1 servers is honest, so once that many request later views, join them without
    /// waiting for the timeout.
    fn join(&mut self, ctx: Ctx<'_, '_>) {
        let later: Vec<(u64, NodeSet)> = (self.changes.range(self.view + 1..))
            .map(|(view, changes)| {
                (*view, changes.keys().fold(NodeSet::EMPTY, |set, node| set.or(NodeSet::only(*node))))
            })
            .collect();
        let all = later.iter().fold(NodeSet::EMPTY, |all, (_, nodes)| all.or(*nodes));
        if let Some((view, _)) = later.first()
            && all.count() > self.settings.liars()
        {
            ctx.out.mark(Mark::Joined);
            self.start_view_change(ctx, *view);
        }
    }

    /// Whether everything that it says is proven.
    fn is_founded(&self, change: &Arc<ViewChange>) -> bool {
        // It is repeated as long as the view does not begin, and comes once more with the new view.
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
        let text = signed_bytes::order(1, proposal.view, proposal.slot, &proposal.digest);
        self.is_signed(primary, &text, &proposal.signature)
            && self.voters(proof, 2).without(NodeSet::only(primary)).count() + 1 >= self.settings.quorum()
            && !votes.is_empty() | (self.settings.quorum() == 1)
    }

    /// Who has voted for the proposal of a proof.
    pub(crate) fn voters(&self, proof: &Proof, phase: u64) -> NodeSet {
        let Proposal { view, slot, digest, .. } = proof.proposal;
        let is_for = |vote: &&crate::message::Vote| (vote.view, vote.slot, vote.digest) == (view, slot, digest);
        let valid = proof.votes.iter().filter(is_for).filter(|vote| self.is_valid(vote, phase));
        valid.fold(NodeSet::EMPTY, |voters, vote| voters.or(NodeSet::only(vote.node)))
    }

    /// The new primary begins its view when a quorum wants it.
    fn begin_view(&mut self, ctx: Ctx<'_, '_>) {
        if !self.changing || !self.is_primary() {
            return;
        }
        let Some(changes) = self.changes.get(&self.view) else { return };
        let needed = match self.settings.has(PlantedBug::NewViewTooSoon) {
            true => self.settings.liars() + 1,
            false => self.settings.quorum(),
        };
        if changes.len() < needed || !changes.contains_key(&self.me) {
            return;
        }
        let (view, changes) = (self.view, changes.values().cloned().collect::<Vec<_>>());
        let proposals = self.selection(&changes).1.into_iter().map(|(slot, digest)| {
            let signature = self.sign(&signed_bytes::order(1, view, slot, &digest));
            Proposal { view, slot, digest, signature }
        });
        let proposals = proposals.collect();
        let signature = self.sign(&signed_bytes::new_view(view, &changes));
        let new = Arc::new(NewView { view, changes, proposals, signature });
        ctx.out.label(format!("begins view {view}"));
        self.enter(ctx, Arc::clone(&new));
        self.broadcast(ctx, &Message::NewView(new));
    }

    /// What follows from what a quorum knows: up to where the order is settled, and what is
    /// proposed again at each later place. Everybody comes to the same.
    ///
    /// A batch that is committed was prepared by a quorum, which shares an honest server with this
    /// one. A later view can only have prepared the same, so the latest is right.
    fn selection(&self, changes: &[Arc<ViewChange>]) -> (u64, Vec<(u64, Digest)>) {
        let base = changes.iter().map(|change| change.base()).max().unwrap_or(0);
        let mut latest: BTreeMap<u64, &Proposal> = BTreeMap::new();
        for proof in changes.iter().flat_map(|change| &change.prepared) {
            let found = latest.entry(proof.proposal.slot).or_insert(&proof.proposal);
            let is_better = match self.settings.has(PlantedBug::OldestViewWins) {
                true => proof.proposal.view < found.view,
                false => proof.proposal.view > found.view,
            };
            if is_better {
                *found = &proof.proposal;
            }
        }
        let nothing = self.settings.keys.digest(&[]);
        let last = latest.keys().next_back().copied().unwrap_or(base);
        let digest = |slot| (slot, latest.get(&slot).map_or(nothing, |proposal| proposal.digest));
        (base, (base + 1..=last).map(digest).collect())
    }

    pub(crate) fn on_new_view(&mut self, ctx: Ctx<'_, '_>, new: Arc<NewView>) {
        let is_over = new.view < self.view || (new.view == self.view && !self.changing);
        if !is_over && self.is_justified(&new) {
            self.enter(ctx, new);
        }
    }

    /// Whether a quorum wants the view, and its primary proposes what follows from what they know.
    fn is_justified(&self, new: &NewView) -> bool {
        let primary = self.settings.primary(new.view);
        let nodes = new.changes.iter().fold(NodeSet::EMPTY, |nodes, change| nodes.or(NodeSet::only(change.node)));
        let needed = match self.settings.has(PlantedBug::NewViewTooSoon) {
            true => self.settings.liars() + 1,
            false => self.settings.quorum(),
        };
        let is_proposed = |(proposal, (slot, digest)): (&Proposal, &(u64, Digest))| {
            let text = signed_bytes::order(1, new.view, *slot, digest);
            (proposal.view, proposal.slot, proposal.digest) == (new.view, *slot, *digest)
                && self.is_signed(primary, &text, &proposal.signature)
        };
        let selection = self.selection(&new.changes).1;
        nodes.count() >= needed
            && self.is_signed(primary, &signed_bytes::of(new), &new.signature)
            && new.changes.iter().all(|change| change.view == new.view && self.is_founded(change))
            && selection.len() == new.proposals.len()
            && new.proposals.iter().zip(&selection).all(is_proposed)
    }

    /// The view begins: votes of earlier ones count no more, and what it proposes again is voted
    /// for anew.
    fn enter(&mut self, ctx: Ctx<'_, '_>, new: Arc<NewView>) {
        ctx.out.mark(Mark::ViewBegun);
        (self.view, self.changing) = (new.view, false);
        self.changes = self.changes.split_off(&(new.view + 1));
        for slot in self.slots.values_mut() {
            (slot.proposal, slot.accepted) = (None, false);
            slot.prepares.clear();
            slot.commits.clear();
        }
        let (base, selection) = self.selection(&new.changes);
        self.base = self.base.max(base);
        self.next = selection.last().map_or(base, |(slot, _)| *slot).max(self.base) + 1;
        self.record_view(ctx, &new.proposals);
        let nothing = self.settings.keys.digest(&[]);
        for proposal in new.proposals.iter().filter(|proposal| proposal.slot > self.stable.slot()) {
            ctx.out.mark(if proposal.digest == nothing { Mark::Filled } else { Mark::Reproposed });
        }
        self.take_over(&new.proposals);
        self.begun = Some(Arc::clone(&new));
        for waiting in self.waiting.values_mut() {
            waiting.since = ctx.now.monotonic;
        }
        self.queue = self.waiting.keys().copied().collect();
        self.take_up(ctx);
    }

    /// What a view proposes again has its place, whether or not the batch is here.
    pub(crate) fn take_over(&mut self, again: &[Proposal]) {
        let nothing = self.settings.keys.digest(&[]);
        for proposal in again.iter().filter(|proposal| proposal.slot > self.stable.slot()) {
            let slot = self.slots.entry(proposal.slot).or_default();
            slot.proposal = Some(proposal.clone());
            if proposal.digest == nothing {
                slot.batches.insert(nothing, Batch::default());
            }
        }
    }
}
