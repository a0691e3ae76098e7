//! The fallback for other protocols: a call is what the client sends until the server answers, or until
//! the client begins its next message.
//!
//! `brokers` knows where the messages of some protocols begin. For the others, `pauses` tells by the time.

mod brokers;
mod pauses;

use std::time::Duration;

use brokers::BrokerMessages;
use pauses::ClientPauses;

use crate::protocol::EventSink;
use crate::{Call, CallKind, CallProtocol, CallReply};

#[derive(Debug, Default)]
pub(crate) struct TurnDecoder {
    turns: u64,
    /// The position of the turn that the server has not answered.
    open_turn: Option<u64>,
    messages: BrokerMessages,
    pauses: ClientPauses,
}

impl TurnDecoder {
    pub fn awaits_reply(&self) -> bool {
        self.open_turn.is_some()
    }

    /// Takes the client's first byte.
    pub fn detect_broker(&mut self, first_byte: u8, has_server_sent: bool) {
        self.messages = BrokerMessages::detect(first_byte, has_server_sent);
    }

    /// The positions at which messages begin. This takes all of the client's data, also while another
    /// decoder is still trying it.
    pub fn find_messages(&mut self, now: Duration, data: &[u8], position: u64) -> Vec<u64> {
        let starts = self.messages.read(data, position);
        if !self.awaits_reply() {
            self.pauses = ClientPauses::default();
        }
        let follows_pause = self.pauses.begins_message(now, data.len()) && self.awaits_reply();
        if follows_pause && starts.is_empty() && !self.messages.is_recognised() { vec![position] } else { starts }
    }

    /// Takes the data from `start` on, in which messages begin at `message_starts`.
    pub fn on_client_data(&mut self, start: u64, message_starts: &[u64], events: &mut EventSink<'_>) {
        if !self.awaits_reply() {
            self.begin_turn(start, events);
        }
        for &start in message_starts {
            if self.open_turn < Some(start) {
                events.leave_unanswered(start);
                self.begin_turn(start, events);
            }
        }
    }

    /// This also ends the calls that another decoder has left open.
    pub fn on_server_data(&mut self, start: u64, events: &mut EventSink<'_>) {
        self.open_turn = None;
        for _ in 0..events.open_calls() {
            events.reply(start, CallReply::ok("reply"));
        }
    }

    fn begin_turn(&mut self, start: u64, events: &mut EventSink<'_>) {
        self.open_turn = Some(start);
        self.turns += 1;
        events.send(start, Call::new(CallProtocol::Turns, format!("turn {}", self.turns), CallKind::Unknown));
    }
}
