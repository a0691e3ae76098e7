//! Builds the false but validly signed messages that a Byzantine PBFT server sends. Only
//! [`proto::ByzantineNode`] uses them.

use std::hash::{Hash as _, Hasher};
use std::sync::Arc;

use base::{Bytes, Rng};
use proto::StateMachine;

use crate::keys::Digest;
use crate::message::{Batch, Checkpoint, Message, NewView, Proposal, Status, ViewChange, Vote};
use crate::replica::Replica;
use crate::signed_bytes;

impl<S: StateMachine> Replica<S> {
    /// Another statement in place of an honest one; `None` for what only passes on the words of
    /// others.
    pub(crate) fn lie_for(&self, honest: &Message, rng: &mut Rng) -> Option<Message> {
        Some(match honest {
            Message::PrePrepare(proposal, batch) => {
                let batch = self.other_batch(batch, rng);
                let digest = self.settings.keys.digest(&batch.0);
                Message::PrePrepare(self.propose_otherwise(proposal, digest), batch)
            }
            Message::Prepare(vote) => Message::Prepare(self.vote_otherwise(vote, 2, rng)),
            Message::Commit(vote) => Message::Commit(self.vote_otherwise(vote, 3, rng)),
            Message::Checkpoint(checkpoint) => {
                let digest = self.other_digest(rng);
                let signature = self.sign(&signed_bytes::checkpoint(checkpoint.slot, &digest));
                Message::Checkpoint(Checkpoint { digest, signature, ..checkpoint.clone() })
            }
            // It keeps to itself what was prepared.
            Message::ViewChange(change) => {
                let ViewChange { view, ref stable, node, .. } = **change;
                let signature = self.sign(&signed_bytes::view_change(view, node, stable, &[]));
                let change = ViewChange { view, stable: stable.clone(), prepared: Vec::new(), node, signature };
                Message::ViewChange(Arc::new(change))
            }
            // It begins a view as if nothing had been prepared.
            Message::NewView(new) => {
                let nothing = self.settings.keys.digest(&[]);
                let proposals = new.proposals.iter().map(|proposal| self.propose_otherwise(proposal, nothing));
                Message::NewView(Arc::new(NewView { proposals: proposals.collect(), ..NewView::clone(new) }))
            }
            Message::Status(status) => {
                Message::Status(Status { executed: status.executed + rng.within(1..=100), ..*status })
            }
            Message::Reply { client, number, reply } => {
                let mut reply = reply.to_vec();
                match reply.last_mut() {
                    Some(byte) => *byte = byte.wrapping_add(1),
                    None => reply.push(1),
                }
                Message::Reply { client: *client, number: *number, reply: reply.into() }
            }
            _ => return None,
        })
    }

    /// Requests cannot be invented. But they can be left out, and put into another order.
    fn other_batch(&self, batch: &Batch, rng: &mut Rng) -> Batch {
        let mut requests = batch.requests().unwrap_or_default();
        if requests.len() > 1 && rng.chance(0.5) {
            requests.reverse();
        } else {
            requests.pop();
        }
        Batch::of(&requests)
    }

    fn propose_otherwise(&self, honest: &Proposal, digest: Digest) -> Proposal {
        let Proposal { view, slot, .. } = *honest;
        Proposal { view, slot, digest, signature: self.sign(&signed_bytes::order(1, view, slot, &digest)) }
    }

    fn vote_otherwise(&self, honest: &Vote, phase: u64, rng: &mut Rng) -> Vote {
        let digest = self.other_digest(rng);
        let signature = self.sign(&signed_bytes::order(phase, honest.view, honest.slot, &digest));
        Vote { digest, signature, ..honest.clone() }
    }

    fn other_digest(&self, rng: &mut Rng) -> Digest {
        self.settings.keys.digest(&Bytes::from(rng.next_u64().to_le_bytes().to_vec()))
    }

    /// Hashes what it has heard and done, but no times: whether a message made a difference.
    pub(crate) fn hash_state(&self, mut state: &mut dyn Hasher) {
        (self.view, self.changing, self.next, self.base, self.executed).hash(&mut state);
        (&self.slots, &self.checkpoints, &self.changes, &self.begun, &self.heard).hash(&mut state);
        self.waiting.iter().for_each(|(client, waiting)| (client, waiting.request.number).hash(&mut state));
        state.write_u64(self.application.service.digest());
    }
}
