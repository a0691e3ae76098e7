//! Turns any honest server into a Byzantine node by tampering with its outgoing messages.

use std::collections::VecDeque;

use base::{Bytes, ByzantineMode, ByzantineModes, Fingerprint, NodeId, Rng, Seed, mix};

use crate::actor::{Actor, Address, Message};
use crate::out::{Out, Output};

/// Makes an honest server Byzantine by rewriting its outgoing messages. The server's own state
/// stays correct, so oracles can treat all servers alike.
///
/// About every second message stays as it is: a node that always lies is soon ignored.
#[derive(Clone, Debug)]
pub struct ByzantineNode<M> {
    lies: ByzantineModes,
    rng: Rng,
    /// Recently sent messages, for replay.
    past: VecDeque<M>,
    sent: u64,
}

/// How many sent messages are kept for replay.
const REPLAY_BUFFER_LEN: usize = 256;
/// How often a message is corrupted in search of a result that still decodes.
const MAX_CORRUPTION_ATTEMPTS: usize = 16;

impl<M: Message> ByzantineNode<M> {
    /// A node that misbehaves in these ways. The seed determines its choices.
    pub fn new(lies: ByzantineModes, seed: Seed) -> Self {
        ByzantineNode { lies, rng: seed.rng(), past: VecDeque::new(), sent: 0 }
    }

    /// The ways in which it misbehaves.
    pub fn lies(&self) -> ByzantineModes {
        self.lies
    }

    /// How many messages it has changed, held back or added.
    pub fn told(&self) -> u64 {
        self.sent
    }

    /// Tampers with the messages that `server` is about to send.
    pub fn twist<A: Actor<Message = M>>(&mut self, server: &A, out: &mut Out<M>) {
        // Recipients of the same honest message get the same forged one.
        let seed = self.rng.next_u64();
        out.replace(|output, outputs| match output {
            Output::Send { to, message, after } => {
                let lie = self.choose(to).filter(|_| self.rng.chance(0.5));
                let said = lie.and_then(|lie| self.tamper(lie, server, to, &message, seed));
                self.remember(&message);
                let Some(said) = said else { return outputs.push(Output::Send { to, message, after }) };
                self.sent += 1;
                match said {
                    Tampering::Nothing => {}
                    Tampering::Lie(message) => outputs.push(Output::Lie { to, message, after }),
                    Tampering::Again(old) => {
                        outputs.push(Output::Send { to, message, after });
                        outputs.push(Output::Lie { to, message: old, after });
                    }
                    Tampering::Noise(bytes) => outputs.push(Output::Noise { to, bytes, after }),
                }
            }
            other => outputs.push(other),
        });
    }

    /// Chooses a way to tamper with a message to this recipient.
    fn choose(&mut self, to: Address) -> Option<ByzantineMode> {
        let fits = |lie: &ByzantineMode| match to {
            Address::Node(_) => *lie != ByzantineMode::Answer,
            Address::Client(_) => *lie == ByzantineMode::Answer,
        };
        let ways: Vec<ByzantineMode> = self.lies.iter().filter(fits).collect();
        (!ways.is_empty()).then(|| *self.rng.pick(&ways))
    }

    fn tamper<A: Actor<Message = M>>(
        &mut self,
        lie: ByzantineMode,
        server: &A,
        to: Address,
        honest: &M,
        seed: u64,
    ) -> Option<Tampering<M>> {
        let mut same = Seed(mix(seed, Fingerprint::of(honest))).rng();
        let own = |rng: &mut Rng| server.lie(honest, rng).or_else(|| garble(honest, rng)).map(Tampering::Lie);
        match lie {
            ByzantineMode::Equivocate => is_other_half(to).then(|| own(&mut same)).flatten(),
            ByzantineMode::Forge => garble(honest, &mut self.rng).map(Tampering::Lie),
            ByzantineMode::Replay => {
                let place = self.rng.below(self.past.len().max(1) as u64) as usize;
                self.past.get(place).cloned().map(Tampering::Again)
            }
            ByzantineMode::Withhold => is_other_half(to).then_some(Tampering::Nothing),
            ByzantineMode::Corrupt => Some(damage(honest, &mut self.rng)),
            _ => own(&mut same),
        }
    }

    fn remember(&mut self, message: &M) {
        if !self.lies.has(ByzantineMode::Replay) {
            return;
        }
        if self.past.len() == REPLAY_BUFFER_LEN {
            self.past.pop_front();
        }
        self.past.push_back(message.clone());
    }
}

/// What a Byzantine node sends instead of a message.
enum Tampering<M> {
    Nothing,
    Lie(M),
    /// The message, and after it an old one.
    Again(M),
    Noise(Bytes),
}

/// Every second server gets a different message, or none.
fn is_other_half(to: Address) -> bool {
    matches!(to, Address::Node(NodeId(node)) if node % 2 == 1)
}

/// A different valid message of the same kind, if one is found quickly.
fn garble<M: Message>(honest: &M, rng: &mut Rng) -> Option<M> {
    let mut bytes = Vec::new();
    honest.encode(&mut bytes);
    (0..MAX_CORRUPTION_ATTEMPTS).find_map(|_| {
        let other = M::decode(&change(&bytes, rng)?).ok()?;
        (other.kind() == honest.kind() && Fingerprint::of(&other) != Fingerprint::of(honest)).then_some(other)
    })
}

/// The encoded message with some bits flipped. It may no longer decode.
fn damage<M: Message>(honest: &M, rng: &mut Rng) -> Tampering<M> {
    let mut bytes = Vec::new();
    honest.encode(&mut bytes);
    let Some(damaged) = change(&bytes, rng) else { return Tampering::Nothing };
    match M::decode(&damaged) {
        Ok(message) => Tampering::Lie(message),
        Err(_) => Tampering::Noise(damaged),
    }
}

/// One byte is another.
fn change(bytes: &[u8], rng: &mut Rng) -> Option<Bytes> {
    let mut bytes = bytes.to_vec();
    let place = rng.below(bytes.len().max(1) as u64) as usize;
    let byte = bytes.get_mut(place)?;
    // A number that is a little off is believed sooner than any.
    *byte = if rng.chance(0.5) { byte.wrapping_add(1) } else { *byte ^ 1 << rng.below(8) };
    Some(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actor::{Context, Input};

    struct HonestServer;

    impl Actor for HonestServer {
        type Message = Bytes;

        fn step(&mut self, _ctx: &mut Context<'_, Bytes>, _input: Input<Bytes>) {}
    }

    /// What becomes of a hundred broadcasts to four servers and a client.
    fn outputs_with(lies: ByzantineModes) -> Vec<Output<Bytes>> {
        let mut byzantine_node = ByzantineNode::new(lies, Seed(1));
        let mut all = Vec::new();
        for turn in 0..100u8 {
            let mut out = Out::new();
            NodeId::all(4).for_each(|node| out.send(Address::Node(node), Bytes::from(vec![turn; 8])));
            out.send(Address::Client(0), Bytes::from(vec![turn; 8]));
            byzantine_node.twist(&HonestServer, &mut out);
            all.extend(out.drain());
        }
        assert_eq!(byzantine_node.told() == 0, lies.is_empty());
        all
    }

    fn lies_to(outputs: &[Output<Bytes>], whom: impl Fn(Address) -> bool) -> usize {
        outputs.iter().filter(|output| matches!(output, Output::Lie { to, .. } if whom(*to))).count()
    }

    #[test]
    fn a_byzantine_node_uses_only_its_modes() {
        let is_client = |to| matches!(to, Address::Client(_));
        assert!(outputs_with(ByzantineModes::NONE).iter().all(|output| matches!(output, Output::Send { .. })));
        let split = outputs_with(ByzantineModes::NONE.with(ByzantineMode::Equivocate));
        assert!(lies_to(&split, is_other_half) > 50 && lies_to(&split, |to| !is_other_half(to)) == 0);
        assert!(outputs_with(ByzantineModes::NONE.with(ByzantineMode::Withhold)).len() < 450);
        assert!(outputs_with(ByzantineModes::NONE.with(ByzantineMode::Replay)).len() > 550);
        let answers = outputs_with(ByzantineModes::NONE.with(ByzantineMode::Answer));
        assert!(lies_to(&answers, is_client) > 30 && lies_to(&answers, |to| !is_client(to)) == 0);
        assert_eq!(
            outputs_with(ByzantineModes::ALL),
            outputs_with(ByzantineModes::ALL),
            "the same seed, the same lies"
        );
    }
}
