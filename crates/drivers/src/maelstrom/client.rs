//! The sans-IO client of Maelstrom nodes. It has one request pending at a time, and matches replies
//! by `msg_id`.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, ErrorKind, Invocation, Request};
use proto::client::{Client, Effects};
use proto::{Target, Token};

use super::MaelstromWorkload;

/// Writes request bodies as lines and reads reply bodies. The router adds the envelopes.
pub(super) struct MaelstromClient {
    workload: MaelstromWorkload,
    group: u32,
    last_msg_id: i64,
    pending: Option<(Token, i64, Invocation)>,
}

impl MaelstromClient {
    pub(super) fn new(workload: MaelstromWorkload, group: u32) -> MaelstromClient {
        MaelstromClient { workload, group, last_msg_id: 0, pending: None }
    }
}

impl Client for MaelstromClient {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.ask(now, token, &(*request).into(), target, effects);
    }

    fn ask(&mut self, _: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        self.last_msg_id += 1;
        let Some(mut fields) = self.workload.request(invocation, (self.group, self.last_msg_id)) else {
            // The request was never sent, so this is no failed precondition.
            return effects.complete(token, Completion::fail(ErrorKind::Other));
        };
        fields.push(("msg_id", self.last_msg_id.into()));
        self.pending = Some((token, self.last_msg_id, invocation.clone()));
        let node = target.node_or(NodeId(0));
        effects.write(node, |buffer| {
            buffer.extend_from_slice(Datum::map(fields).to_string().as_bytes());
            buffer.push(b'\n');
        });
    }

    fn abandon(&mut self, token: Token, _: &mut Effects) {
        self.pending.take_if(|(pending, ..)| *pending == token);
    }

    fn receive(&mut self, _: Time, _: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let mut consumed = 0;
        while let Some(length) = bytes[consumed..].iter().position(|byte| *byte == b'\n') {
            let line = String::from_utf8_lossy(&bytes[consumed..consumed + length]);
            consumed += length + 1;
            let Ok(reply) = Datum::parse(&line) else { continue };
            // Late and duplicate replies are ignored.
            let number = reply.get("in_reply_to").and_then(Datum::integer);
            if let Some((token, _, invocation)) = self.pending.take_if(|(_, pending, _)| Some(*pending) == number) {
                effects.answer(token, self.workload.answer(&invocation, &reply));
            }
        }
        consumed
    }

    fn lost(&mut self, _: Time, _: NodeId, _: bool, effects: &mut Effects) {
        if let Some((token, ..)) = self.pending.take() {
            effects.answer(token, Answer::from(Completion::info(ErrorKind::Disconnected)));
        }
    }
}
