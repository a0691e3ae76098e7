//! PBFT's checkpoints and state transfer (paper §4.3). Once a quorum has signed a state, the log
//! before it can be discarded, and a lagging server can adopt that state.

use std::collections::BTreeMap;

use base::{Bytes, NodeSet};
use proto::codec::{Reader, put, put_bytes};
use proto::{DecodeError, StateMachine};

use crate::bugs::PlantedBug;
use crate::marks::Mark;
use crate::message::{Checkpoint, Message};
use crate::replica::{Ctx, Event, Replica};
use crate::signed_bytes;

/// The replicated state: the service, and the last reply to each client, which keeps a
/// retransmitted request from being executed twice.
#[derive(Clone, Debug, Default)]
pub(crate) struct Application<S> {
    pub(crate) service: S,
    pub(crate) replies: BTreeMap<u64, (u64, Bytes)>,
}

impl<S: StateMachine> Application<S> {
    fn snapshot(&self) -> Bytes {
        let mut bytes = Vec::new();
        put(&mut bytes, &[self.replies.len() as u64]);
        for (client, (number, reply)) in &self.replies {
            put(&mut bytes, &[*client, *number]);
            put_bytes(&mut bytes, reply);
        }
        bytes.extend_from_slice(&self.service.snapshot());
        bytes.into()
    }

    pub(crate) fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(snapshot);
        let count = reader.number()?;
        let mut replies = BTreeMap::new();
        for _ in 0..count {
            replies.insert(reader.number()?, (reader.number()?, Bytes::copy_from_slice(&reader.bytes()?)));
        }
        Ok(Application { service: S::restore(&reader.rest())?, replies })
    }
}

/// The last checkpoint that a quorum has signed, with the signatures and the state. Both are empty
/// at the start.
#[derive(Clone, Debug, Default)]
pub(crate) struct StableCheckpoint {
    pub(crate) proof: Vec<Checkpoint>,
    pub(crate) state: Bytes,
}

impl StableCheckpoint {
    /// The last slot that it covers.
    pub(crate) fn slot(&self) -> u64 {
        self.proof.first().map_or(0, |checkpoint| checkpoint.slot)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Signs and broadcasts the digest of the current state.
    pub(crate) fn take_checkpoint(&mut self, ctx: Ctx) {
        let state = self.application.snapshot();
        let slot = self.executed;
        let digest = self.settings.keys.digest(&state);
        self.events.push(Event::State(slot, digest.short()));
        self.own_states.insert(slot, state);
        let signature = self.sign(&signed_bytes::checkpoint(slot, &digest));
        let checkpoint = Checkpoint { slot, digest, node: self.me, signature };
        self.broadcast(ctx, &Message::Checkpoint(checkpoint.clone()));
        self.on_checkpoint(ctx, checkpoint);
    }

    pub(crate) fn on_checkpoint(&mut self, ctx: Ctx, checkpoint: Checkpoint) {
        let slot = checkpoint.slot;
        if slot <= self.stable.slot()
            || slot > self.executed + 2 * self.settings.window()
            || !self.is_checkpoint_signed(&checkpoint)
        {
            return;
        }
        let digest = checkpoint.digest;
        let before = self.checkpoints.entry(slot).or_default().insert(checkpoint.node, checkpoint);
        self.state_changes += u64::from(before.is_none_or(|before| before.digest != digest));
        let Some(state) = self.own_states.get(&slot) else { return };
        let digest = self.settings.keys.digest(state);
        let matching = self.checkpoints[&slot].values().filter(|checkpoint| checkpoint.digest == digest);
        let proof: Vec<Checkpoint> = matching.cloned().collect();
        if proof.len() >= self.settings.quorum() {
            self.stable = StableCheckpoint { proof, state: state.clone() };
            self.record_stable(ctx);
        }
    }

    fn is_checkpoint_signed(&self, checkpoint: &Checkpoint) -> bool {
        let Checkpoint { slot, digest, node, signature } = checkpoint;
        self.is_signed(*node, &signed_bytes::checkpoint(*slot, digest), signature)
    }

    /// Whether a quorum signed the same checkpoint.
    pub(crate) fn is_stable(&self, proof: &[Checkpoint]) -> bool {
        let Some(first) = proof.first() else { return false };
        let matching = proof.iter().filter(|other| {
            (other.slot, other.digest) == (first.slot, first.digest) && self.is_checkpoint_signed(other)
        });
        matching.map(|other| other.node).collect::<NodeSet>().count() >= self.settings.quorum()
    }

    /// Installs a stable checkpoint from another server.
    pub(crate) fn on_state(&mut self, ctx: Ctx, proof: Vec<Checkpoint>, state: Bytes) {
        let Some(&Checkpoint { slot, digest, .. }) = proof.first() else { return };
        if slot <= self.executed || !self.is_stable(&proof) || self.settings.keys.digest(&state) != digest {
            return;
        }
        let Ok(mut application) = Application::restore(&state) else { return };
        if self.settings.has(PlantedBug::ForgetsReplies) {
            application.replies.clear();
        }
        ctx.out.mark(Mark::StateTransferred);
        self.application = application;
        self.executed = slot;
        self.stable = StableCheckpoint { proof, state };
        self.record_stable(ctx);
        let replies = &self.application.replies;
        self.waiting
            .retain(|client, waiting| replies.get(client).is_none_or(|(number, _)| *number < waiting.request.number));
        self.execute(ctx);
    }
}
