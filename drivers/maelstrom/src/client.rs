//! A client of such nodes: one request at a time, each with a number by which its reply is known.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, ErrorKind, Invocation, Request};
use proto::client::{Client, Effects};
use proto::{Target, Token};

use super::MaelstromWorkload;

/// Writes the bodies of requests as lines, and reads those of replies. Whoever carries them adds
/// who speaks to whom.
pub(super) struct LineClient {
    dialect: MaelstromWorkload,
    group: u32,
    last: i64,
    open: Option<(Token, i64, Invocation)>,
}

impl LineClient {
    pub(super) fn new(dialect: MaelstromWorkload, group: u32) -> LineClient {
        LineClient { dialect, group, last: 0, open: None }
    }
}

impl Client for LineClient {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.ask(now, token, &(*request).into(), target, effects);
    }

    fn ask(&mut self, _: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        self.last += 1;
        let Some(mut fields) = self.dialect.request(invocation, (self.group, self.last)) else {
            // It was never asked, so nothing was refused either.
            return effects.complete(token, Completion::fail(ErrorKind::Other));
        };
        fields.push(("msg_id", self.last.into()));
        self.open = Some((token, self.last, invocation.clone()));
        let node = match target {
            Target::Node(node) | Target::Only(node) => node,
            Target::Leader => NodeId(0),
        };
        effects.write(node, |buffer| {
            buffer.extend_from_slice(Datum::map(fields).to_string().as_bytes());
            buffer.push(b'\n');
        });
    }

    fn abandon(&mut self, token: Token, _: &mut Effects) {
        self.open.take_if(|(open, ..)| *open == token);
    }

    fn receive(&mut self, _: Time, _: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let mut consumed = 0;
        while let Some(length) = bytes[consumed..].iter().position(|byte| *byte == b'\n') {
            let line = String::from_utf8_lossy(&bytes[consumed..consumed + length]);
            consumed += length + 1;
            let Ok(reply) = Datum::parse(&line) else { continue };
            // Late replies, and second ones, are for nobody.
            let number = reply.get("in_reply_to").and_then(Datum::integer);
            if let Some((token, _, asked)) = self.open.take_if(|(_, open, _)| Some(*open) == number) {
                effects.answer(token, self.dialect.answer(&asked, &reply));
            }
        }
        consumed
    }

    fn lost(&mut self, _: Time, _: NodeId, _: bool, effects: &mut Effects) {
        if let Some((token, ..)) = self.open.take() {
            effects.answer(token, Answer::from(Completion::info(ErrorKind::Disconnected)));
        }
    }
}
