//! The line protocol to a client program of the user's own, in any language. The program reads
//! operations from its standard input and prints their completions, each as a line of JSON.
//!
//! ```text
//! < {"process":3,"f":"txn","value":[["append",7,12],["r",9,null]]}
//! > {"outcome":"ok","value":[["append",7,12],["r",9,[4,12]]]}
//! ```
//!
//! The fields are those of a history in JSON Lines. Each process has its own program, which
//! therefore has one operation at a time and can keep a connection or session as real clients do.
//! If it exits or times out, the outcome is unknown and it is restarted.
//!
//! A shared program serves all processes instead. Each line then has an `id`, which its answer repeats.

use base::{NodeId, Time};
use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, Request};
use proto::client::{Client, Effect, Effects, SETUP, fail_or_info};
use proto::padding::{self, BadValue, Padding};
use proto::values::history_value;
use proto::{Target, Token};

use crate::stdio::custom;

/// The client of one process. It talks to one program for each node that the process uses.
pub struct StdioClient {
    process: u32,
    nodes: usize,
    is_shared: bool,
    open: Vec<PendingOperation>,
    /// Set if the program takes padded values.
    padding: Option<Padding>,
}

struct PendingOperation {
    token: Token,
    node: NodeId,
    invocation: Invocation,
}

impl StdioClient {
    /// The client of this process.
    pub fn new(process: u32, nodes: usize) -> StdioClient {
        StdioClient { process, nodes, is_shared: false, open: Vec::new(), padding: None }
    }

    /// Makes it send the operations of all processes to one program.
    pub(crate) fn shared(self) -> StdioClient {
        StdioClient { is_shared: true, ..self }
    }

    /// Makes it send the values of registers with their padding, and verify those that are read.
    pub(crate) fn with_padding(self, padding: Padding) -> StdioClient {
        StdioClient { padding: Some(padding), ..self }
    }

    /// The operation that a reply ends. One without an `id` cannot be understood, and ends the oldest.
    fn take_answered(&mut self, node: NodeId, reply: &Datum) -> Option<PendingOperation> {
        let id = if self.is_shared { reply.get("id").and_then(Datum::integer) } else { None };
        let is_answered =
            |open: &PendingOperation| open.node == node && id.is_none_or(|id| id == i64::from(open.token.0));
        let index = self.open.iter().position(is_answered)?;
        Some(self.open.remove(index))
    }

    fn line(&self, token: Token, invocation: &Invocation) -> String {
        if invocation.object == custom::NAME {
            return custom::request_line(self.process, invocation);
        }
        let Request { function, key, expected, size, .. } = invocation.request;
        let name = if invocation.object == SETUP { SETUP } else { function.name() };
        let mut fields = Vec::from_iter(self.is_shared.then(|| ("id", token.0.into())));
        fields.extend([("process", self.process.into()), ("f", name.into())]);
        if invocation.object == "log" && size > 0 {
            fields.push(("size", size.into()));
        }
        // Transactions, transfers and logs name their keys in the value, and ids have none.
        if !matches!(invocation.object, "txn" | "bank" | "log" | "ids" | SETUP) || key > 0 {
            fields.push(("key", key.into()));
        }
        match (function, invocation.value()) {
            (Function::Cas, pair) => {
                let [old, new] = [0, 1].map(|index| pair.items().get(index).cloned().unwrap_or_default());
                debug_assert_eq!(old.is_nil(), expected == history::NIL);
                fields.extend([("value", self.padded(new, size)), ("expected", self.padded(old, size))]);
            }
            (_, value) => fields.push(("value", self.padded(value, size))),
        }
        Datum::map(fields).to_string()
    }

    fn padded(&self, value: Datum, size: u32) -> Datum {
        match (&self.padding, value) {
            (Some(padding), Datum::Integer(number)) if padding.length(number as u64, size) > 0 => {
                let mut text = String::new();
                padding.write(&mut text, number as u64, size);
                Datum::from(&*text)
            }
            (_, value) => value,
        }
    }

    /// The answer to an operation that the program reports as `ok` with this value.
    fn read_value(&self, invocation: &Invocation, value: &Datum) -> Answer {
        let function = invocation.request.function;
        let reads_register = invocation.is_plain() && function == Function::Read;
        let result = match invocation.object {
            "watch" => crate::stdio::watch::history_value(invocation, value),
            _ => history_value(invocation, value),
        };
        if reads_register
            && let Some(padding) = &self.padding
            && !value.is_nil()
        {
            let bytes = bytes_of(result.as_ref().unwrap_or(value));
            return padding.read(&bytes).map_or_else(|bad| bad.into_answer(&bytes), |it| Completion::ok(it).into());
        }
        let expected = match result {
            Ok(value) => return Answer::ok(value),
            Err(expected) => expected,
        };
        let is_binary = has_binary_text(value);
        if reads_register && is_binary {
            return BadValue::Foreign.into_answer(&bytes_of(value));
        }
        let error = if reads_register || is_binary { ErrorKind::ForeignValue } else { ErrorKind::Malformed };
        let reason = format!("`{function}`: {expected}");
        Answer { completion: fail_or_info(&invocation.request, error), body: Datum::from(&*reason) }
    }

    fn read(&self, invocation: &Invocation, reply: &Datum, line: &str) -> Answer {
        if invocation.object == custom::NAME
            && let Some(answer) = custom::answer(reply)
        {
            return answer;
        }
        let reason = reply.get("error").and_then(Datum::text);
        let error = reason.and_then(ErrorKind::find);
        // Keeps an error text that is not one of our error kinds.
        let with_reason = |completion| Answer {
            completion,
            body: reason.filter(|_| error.is_none()).map(|reason| error_body(reason, reply)).unwrap_or_default(),
        };
        match reply.get("outcome").and_then(Datum::text) {
            // Our own client programs serve these objects.
            Some("ok") if matches!(invocation.object, "files" | "job" | SETUP) => {
                Answer::ok(reply.get("value").cloned().unwrap_or_default())
            }
            Some("ok") => self.read_value(invocation, reply.get("value").unwrap_or(&Datum::Nil)),
            // With any other error, a failed compare-and-set says nothing about the value.
            Some("fail")
                if invocation.request.function == Function::Cas && reply.get("error").is_none_or(Datum::is_nil) =>
            {
                Completion::fail(ErrorKind::Precondition).into()
            }
            Some("fail") => with_reason(Completion::fail(error.unwrap_or(ErrorKind::Other))),
            Some("info") => with_reason(Completion::info(error.unwrap_or(ErrorKind::Other))),
            _ => malformed(line, "says no `outcome`"),
        }
    }
}

/// The body of an answer that is not `ok`, with the response that has caused the error if the reply has one.
pub(super) fn error_body(message: &str, reply: &Datum) -> Datum {
    let status = reply.get("status").and_then(Datum::integer).and_then(|status| u16::try_from(status).ok());
    let response = reply.get("response").and_then(Datum::text).unwrap_or_default();
    status.map_or_else(|| message.into(), |status| Datum::from_error_response(message, status, response))
}

fn malformed(line: &str, problem: &str) -> Answer {
    let shown: String = plan::secret::redact_response(line.trim()).chars().take(80).collect();
    let reason = format!("the client program printed `{shown}`, which {problem}");
    Answer { completion: Completion::info(ErrorKind::Malformed), body: Datum::from(&*reason) }
}

/// JSON has no bytes, so programs pass each as the character of the same number (Latin-1).
fn bytes_of(value: &Datum) -> Vec<u8> {
    let Some(text) = value.text() else { return value.to_string().into_bytes() };
    text.chars().map(u8::try_from).collect::<Result<_, _>>().unwrap_or_else(|_| text.into())
}

fn has_binary_text(value: &Datum) -> bool {
    value.text().is_some_and(|text| padding::is_binary(text.as_bytes())) || value.items().iter().any(has_binary_text)
}

impl Client for StdioClient {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.ask(now, token, &(*request).into(), target, effects);
    }

    fn ask(&mut self, _: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        // The program finds the leader itself, starting from this node.
        let node = target.node_or(NodeId((self.process as usize % self.nodes) as u16));
        let node = if self.is_shared { NodeId(0) } else { node };
        let line = self.line(token, invocation);
        self.open.push(PendingOperation { token, node, invocation: invocation.clone() });
        effects.write(node, |buffer| {
            buffer.extend_from_slice(line.as_bytes());
            buffer.push(b'\n');
        });
    }

    fn set_process(&mut self, process: u32) {
        if self.is_shared {
            self.process = process;
        }
    }

    fn abandon(&mut self, token: Token, effects: &mut Effects) {
        for open in self.open.extract_if(.., |open| open.token == token) {
            // Its answer may still come, and without an id would be taken for that of the next operation.
            if !self.is_shared {
                effects.close(open.node);
            }
        }
    }

    fn receive(&mut self, _: Time, node: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let mut consumed = 0;
        while let Some(length) = bytes[consumed..].iter().position(|byte| *byte == b'\n') {
            let line = String::from_utf8_lossy(&bytes[consumed..consumed + length]);
            consumed += length + 1;
            if line.trim().is_empty() {
                continue;
            }
            let reply = Datum::parse(&line).unwrap_or_default();
            let Some(open) = self.take_answered(node, &reply) else { continue };
            let lacks_id = self.is_shared && reply.get("id").and_then(Datum::integer).is_none();
            let answer =
                if lacks_id { malformed(&line, "has no `id`") } else { self.read(&open.invocation, &reply, &line) };
            effects.answer(open.token, answer);
            let peer = reply.get("peer").and_then(Datum::integer).and_then(|index| u16::try_from(index).ok());
            effects.effects.extend(peer.map(|index| Effect::AnsweredBy(NodeId(index))));
        }
        consumed
    }

    fn lost(&mut self, _: Time, node: NodeId, unsent: bool, effects: &mut Effects) {
        for open in self.open.extract_if(.., |open| open.node == node) {
            let completion = match (unsent, open.invocation.request.function.is_mutation()) {
                (true, _) => Completion::fail(ErrorKind::Unreachable),
                (false, true) => Completion::info(ErrorKind::Disconnected),
                (false, false) => Completion::fail(ErrorKind::Disconnected),
            };
            effects.complete(open.token, completion);
        }
    }

    fn concurrency(&self) -> usize {
        if self.is_shared { usize::MAX } else { 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(invocation: Invocation, then: impl FnOnce(&mut StdioClient, &mut Effects)) -> (String, Option<Answer>) {
        let mut client = StdioClient::new(3, 2);
        let mut effects = Effects::default();
        client.ask(Time::ZERO, Token(1), &invocation, Target::Leader, &mut effects);
        let line = String::from_utf8(std::mem::take(&mut effects.bytes)).expect("text");
        effects.clear();
        then(&mut client, &mut effects);
        let answer = effects.effects.into_iter().find_map(|effect| match effect {
            Effect::Complete(_, completion) => Some(completion.into()),
            Effect::Answer(_, answer) => Some(*answer),
            _ => None,
        });
        (line, answer)
    }

    fn round_trip(invocation: Invocation, answer: &str) -> (String, String) {
        let (line, answer) = after(invocation, |client, effects| {
            let line = format!("{answer}\n");
            assert_eq!(client.receive(Time::ZERO, NodeId(1), line.as_bytes(), effects), line.len());
        });
        let answer = answer.expect("it is over");
        (line, format!("{} {} {}", answer.completion.outcome, answer.value(), answer.completion.error))
    }

    #[test]
    fn operations_are_lines_and_lines_are_answers() {
        let json = |text| Datum::parse(text).expect(text);
        let txn = Invocation::new("txn", Function::Txn, 0, json(r#"[["r",1,null]]"#));
        let (line, answer) = round_trip(txn, r#"{"outcome":"ok","value":[["r",1,[2]]]}"#);
        assert_eq!(line, "{\"process\":3,\"f\":\"txn\",\"value\":[[\"r\",1,null]]}\n");
        assert_eq!(answer, r#"ok [["r",1,[2]]] none"#);
        let (line, answer) = round_trip(Request::cas(7, 1, 2).into(), r#"{"outcome":"fail"}"#);
        assert_eq!(line, "{\"process\":3,\"f\":\"cas\",\"key\":7,\"value\":2,\"expected\":1}\n");
        assert_eq!(answer, "fail null precondition-failed");
        let refused = round_trip(Request::cas(7, 1, 2).into(), r#"{"outcome":"fail","error":"connection refused"}"#).1;
        assert_eq!(refused, r#"fail "connection refused" other"#);
        assert_eq!(round_trip(Request::read(0).into(), r#"{"outcome":"ok","value":5}"#).1, "ok 5 none");
        assert_eq!(round_trip(Request::write(0, 5).into(), r#"{"outcome":"ok","value":5}"#).1, "ok null none");
        let traceback = round_trip(Request::write(0, 5).into(), "Traceback (most recent call last):").1;
        assert!(traceback.starts_with("info ") && traceback.contains("Traceback"), "{traceback}");
        let locked = round_trip(Request::write(0, 5).into(), r#"{"outcome":"fail","error":"database is locked"}"#).1;
        assert_eq!(locked, r#"fail "database is locked" other"#);
    }

    #[test]
    fn a_shared_program_answers_in_any_order_and_outlives_a_timeout() {
        let mut client = StdioClient::new(0, 3).shared();
        let mut effects = Effects::default();
        for process in 0..3 {
            client.set_process(process);
            client.ask(Time::ZERO, Token(10 + process), &Request::read(0).into(), Target::Leader, &mut effects);
        }
        let lines = String::from_utf8(effects.bytes.clone()).expect("text");
        assert_eq!(lines.lines().nth(2), Some(r#"{"id":12,"process":2,"f":"read","key":0,"value":null}"#));
        effects.clear();
        client.abandon(Token(11), &mut effects);
        let replies = "{\"id\":11,\"outcome\":\"ok\",\"value\":1}\n{\"id\":12,\"outcome\":\"ok\",\"value\":2}\n";
        client.receive(Time::ZERO, NodeId(0), replies.as_bytes(), &mut effects);
        assert_eq!(effects.effects, [Effect::Complete(Token(12), Completion::ok(2))]);
        effects.clear();
        client.receive(Time::ZERO, NodeId(0), b"{\"outcome\":\"ok\",\"value\":3}\n", &mut effects);
        assert!(matches!(&effects.effects[..], [Effect::Answer(Token(10), answer)] if !answer.is_ok()));
    }

    #[test]
    fn a_mutation_is_unknown_if_its_program_exits() {
        let lost =
            |invocation| after(invocation, |client, effects| client.lost(Time::ZERO, NodeId(1), false, effects)).1;
        assert_eq!(lost(Request::write(0, 1).into()), Some(Completion::info(ErrorKind::Disconnected).into()));
        assert_eq!(lost(Request::read(0).into()), Some(Completion::fail(ErrorKind::Disconnected).into()));
    }
}
