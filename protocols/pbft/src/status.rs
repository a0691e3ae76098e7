//! Recovers from message loss: servers periodically report their progress, and the others send what
//! they lack.

use base::NodeId;
use proto::{Address, StateMachine};

use crate::marks::Mark;
use crate::message::{Batch, Message, Proof, Status};
use crate::replica::{Ctx, Replica};

/// The maximum number of batches sent to a lagging server at once.
const MAX_CATCH_UP_BATCHES: usize = 16;

impl<S: StateMachine> Replica<S> {
    /// Reports its progress. Large items are requested from one server, a different one each time.
    pub(crate) fn broadcast_status(&self, ctx: Ctx<'_, '_>, turn: u64) {
        let nodes = self.settings.nodes as u64;
        let others = nodes.saturating_sub(1).max(1);
        let helper = NodeId(((u64::from(self.me.0) + 1 + turn % others) % nodes) as u16);
        let Replica { view, changing, executed, .. } = *self;
        self.broadcast(ctx, &Message::Status(Status { view, changing, executed, helper }));
    }

    pub(crate) fn on_status(&mut self, ctx: Ctx<'_, '_>, from: NodeId, status: Status) {
        let to = Address::Node(from);
        if status.view < self.view || (status.view == self.view && status.changing) {
            self.send_view(ctx, from);
        }
        let stands_still = self.heard.insert(from, status.executed) == Some(status.executed);
        self.learned += u64::from(!stands_still);
        if !stands_still {
            return;
        }
        if status.executed < self.stable.slot() {
            if status.helper == self.me {
                ctx.out.send(to, Message::State(self.stable.proof.clone(), self.stable.state.clone()));
            }
            return;
        }
        // Words about checkpoints may have been lost, too: without a stable one no more places are
        // given.
        let own = self.checkpoints.values().filter_map(|words| words.get(&self.me));
        for checkpoint in self.stable.proof.iter().chain(own) {
            ctx.out.send(to, Message::Checkpoint(checkpoint.clone()));
        }
        let behind = self.slots.range(status.executed + 1..).take(MAX_CATCH_UP_BATCHES);
        for (_, slot) in behind {
            if let Some(proof) = &slot.committed {
                let batch = slot.batches.get(&proof.proposal.digest).filter(|_| status.helper == self.me);
                batch.into_iter().for_each(|batch| {
                    ctx.out.send(to, Message::Committed(proof.clone(), batch.clone()));
                });
            }
            if self.changing || status.view != self.view || status.changing {
                continue;
            }
            // What was said in this view may have been lost.
            if let Some(proposal) = slot.proposal.as_ref().filter(|_| self.is_primary())
                && let Some(batch) = slot.batches.get(&proposal.digest)
            {
                ctx.out.send(to, Message::PrePrepare(proposal.clone(), batch.clone()));
            }
            slot.prepares.get(&self.me).into_iter().for_each(|vote| ctx.out.send(to, Message::Prepare(vote.clone())));
            slot.commits.get(&self.me).into_iter().for_each(|vote| ctx.out.send(to, Message::Commit(vote.clone())));
        }
    }

    /// A batch is committed if a quorum says so, whatever view this server is in.
    pub(crate) fn on_committed(&mut self, ctx: Ctx<'_, '_>, proof: Proof, batch: Batch) {
        let (place, digest) = (proof.proposal.slot, proof.proposal.digest);
        let is_new = place > self.executed && self.slots.get(&place).is_none_or(|slot| slot.committed.is_none());
        let is_proven = || self.voters(&proof, 3).count() >= self.settings.quorum();
        if !is_new || self.settings.keys.digest(&batch.0) != digest || !is_proven() {
            return;
        }
        ctx.out.mark(Mark::CaughtUp);
        let slot = self.slots.entry(place).or_default();
        slot.batches.insert(digest, batch);
        slot.committed = Some(proof);
        self.learned += 1;
        self.execute(ctx);
    }
}
