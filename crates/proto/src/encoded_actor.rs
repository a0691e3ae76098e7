//! Wraps an actor so that it sends and receives encoded bytes instead of typed messages.

use base::{Bytes, Seed};

use crate::actor::{Actor, Address, Context, Input, Message, Observation};
use crate::byzantine::ByzantineNode;
use crate::out::Out;

/// An actor whose messages are bytes. The real runtime hosts this type, so it is compiled once for
/// all protocols.
///
/// A message that cannot be decoded is dropped and counted: the sender is at fault, not this node.
pub struct EncodedActor<A: Actor> {
    actor: A,
    out: Out<A::Message>,
    malformed: u64,
    /// Set while it is Byzantine.
    byzantine_node: Option<ByzantineNode<A::Message>>,
    /// How many messages it tampered with earlier, how many tampered ones it received, and how many
    /// of those it acted on.
    lies_sent: u64,
    heard: u64,
    believed: u64,
}

impl<A: Actor> EncodedActor<A> {
    /// Boots an actor with `boot`, and encodes the messages that it sends meanwhile.
    pub fn boot(ctx: &mut Context<'_, Bytes>, boot: impl FnOnce(&mut Context<'_, A::Message>) -> A) -> Self {
        let mut out = Out::new();
        let actor = boot(&mut Context { now: ctx.now, rng: ctx.rng, out: &mut out });
        out.drain_into(ctx.out, encode);
        EncodedActor { actor, out, malformed: 0, byzantine_node: None, lies_sent: 0, heard: 0, believed: 0 }
    }

    /// Handles a message from a Byzantine node. It counts as acted on if it changes the actor's
    /// state or outputs.
    fn hear_lie(&mut self, ctx: &mut Context<'_, Bytes>, from: Address, message: &Bytes) {
        self.heard += 1;
        let Ok(message) = A::Message::decode(message) else {
            self.malformed += 1;
            return;
        };
        let before = self.actor.impression();
        self.hand(ctx, Input::Message { from, message });
        self.believed += u64::from(!self.out.is_empty() || self.actor.impression() != before);
        self.say(ctx);
    }

    fn hand(&mut self, ctx: &mut Context<'_, Bytes>, input: Input<A::Message>) {
        self.actor.step(&mut Context { now: ctx.now, rng: ctx.rng, out: &mut self.out }, input);
    }

    fn say(&mut self, ctx: &mut Context<'_, Bytes>) {
        if let Some(byzantine_node) = &mut self.byzantine_node {
            byzantine_node.twist(&self.actor, &mut self.out);
        }
        self.out.drain_into(ctx.out, encode);
    }
}

impl<A: Actor> Actor for EncodedActor<A> {
    type Message = Bytes;

    fn step(&mut self, ctx: &mut Context<'_, Bytes>, input: Input<Bytes>) {
        let input = match input {
            Input::Message { from, message } => match A::Message::decode(&message) {
                Ok(message) => Input::Message { from, message },
                Err(_) => {
                    self.malformed += 1;
                    return;
                }
            },
            Input::Lost { peer, unsent } => Input::Lost { peer, unsent },
            Input::Timer(timer) => Input::Timer(timer),
            Input::Durable(barrier) => Input::Durable(barrier),
            Input::DiskFailed { error } => Input::DiskFailed { error },
            Input::BatchEnd => Input::BatchEnd,
            Input::Invoke { token, request, target } => Input::Invoke { token, request, target },
            Input::Ask { token, invocation, target } => Input::Ask { token, invocation, target },
            Input::Administer { token, action, target } => Input::Administer { token, action, target },
            Input::Abandon(token) => Input::Abandon(token),
            Input::Lied { from, message } => return self.hear_lie(ctx, from, &message),
            Input::Lie(lies) => {
                self.lies_sent += self.byzantine_node.take().map_or(0, |byzantine_node| byzantine_node.told());
                let seed = Seed(ctx.rng.next_u64());
                self.byzantine_node = (!lies.is_empty()).then(|| ByzantineNode::new(lies, seed));
                return;
            }
        };
        self.hand(ctx, input);
        self.say(ctx);
    }

    fn observe(&self) -> Observation {
        let mut seen = self.actor.observe();
        seen.gauges.push(("malformed", self.malformed));
        let lies_sent = self.lies_sent + self.byzantine_node.as_ref().map_or(0, ByzantineNode::told);
        let of_lies = [("lies_told", lies_sent), ("lies_heard", self.heard), ("lies_believed", self.believed)];
        seen.gauges.extend(of_lies.into_iter().filter(|(_, count)| *count > 0));
        seen
    }

    fn features(&self) -> u64 {
        self.actor.features()
    }
}

fn encode<M: Message>(message: M) -> Bytes {
    let mut buffer = Vec::with_capacity(64);
    message.encode(&mut buffer);
    Bytes::from(buffer)
}
