//! Recovers from message loss: servers periodically report their progress, and the others send what
//! they lack.

use base::NodeId;
use proto::{Address, StateMachine};

use crate::marks::Mark;
use crate::message::{Batch, Message, Proof, Status};
use crate::replica::{Ctx, Replica};
use crate::signed_bytes::COMMIT;

/// The maximum number of batches sent to a lagging server at once.
const MAX_CATCH_UP_BATCHES: usize = 16;

impl<S: StateMachine> Replica<S> {
    /// Reports its progress. Large items are requested from one server, a different one each time.
    pub(crate) fn broadcast_status(&self, ctx: Ctx, turn: u64) {
        let nodes = self.settings.nodes as u64;
        let others = nodes.saturating_sub(1).max(1);
        let helper = NodeId(((u64::from(self.me.0) + 1 + turn % others) % nodes) as u16);
        let Replica { view, changing, executed, .. } = *self;
        self.broadcast(ctx, &Message::Status(Status { view, changing, executed, helper }));
    }

    pub(crate) fn on_status(&mut self, ctx: Ctx, from: NodeId, status: Status) {
        let to = Address::Node(from);
        if status.view < self.view || (status.view == self.view && status.changing) {
            self.send_view(ctx, from);
        }
        let stalled = self.peer_executed.insert(from, status.executed) == Some(status.executed);
        self.state_changes += u64::from(!stalled);
        if !stalled {
            return;
        }
        if status.executed < self.stable.slot() {
            if status.helper == self.me {
                ctx.out.send(to, Message::State(self.stable.proof.clone(), self.stable.state.clone()));
            }
            return;
        }
        // Resend checkpoint messages too, because the watermarks advance only with a stable one.
        let own_checkpoints = self.checkpoints.values().filter_map(|by_node| by_node.get(&self.me));
        for checkpoint in self.stable.proof.iter().chain(own_checkpoints) {
            ctx.out.send(to, Message::Checkpoint(checkpoint.clone()));
        }
        let missing_slots = self.slots.range(status.executed + 1..).take(MAX_CATCH_UP_BATCHES);
        for (_, slot) in missing_slots {
            if let Some(proof) = slot.committed.as_ref().filter(|_| status.helper == self.me)
                && let Some(batch) = slot.batches.get(&proof.proposal.digest)
            {
                ctx.out.send(to, Message::Committed(proof.clone(), batch.clone()));
            }
            if self.changing || status.view != self.view || status.changing {
                continue;
            }
            // Resend this view's messages, which may have been lost.
            if let Some(proposal) = slot.proposal.as_ref().filter(|_| self.is_primary())
                && let Some(batch) = slot.batches.get(&proposal.digest)
            {
                ctx.out.send(to, Message::PrePrepare(proposal.clone(), batch.clone()));
            }
            slot.prepares.get(&self.me).into_iter().for_each(|vote| ctx.out.send(to, Message::Prepare(vote.clone())));
            slot.commits.get(&self.me).into_iter().for_each(|vote| ctx.out.send(to, Message::Commit(vote.clone())));
        }
    }

    /// Accepts a batch with a valid commit proof, from any view.
    pub(crate) fn on_committed(&mut self, ctx: Ctx, proof: Proof, batch: Batch) {
        let slot_number = proof.proposal.slot;
        let digest = proof.proposal.digest;
        let is_new =
            slot_number > self.executed && self.slots.get(&slot_number).is_none_or(|slot| slot.committed.is_none());
        let is_proven = || self.voters(&proof, COMMIT).count() >= self.settings.quorum();
        if !is_new || self.settings.keys.digest(&batch.0) != digest || !is_proven() {
            return;
        }
        ctx.out.mark(Mark::CaughtUp);
        let slot = self.slots.entry(slot_number).or_default();
        slot.batches.insert(digest, batch);
        slot.committed = Some(proof);
        self.state_changes += 1;
        self.execute(ctx);
    }
}
