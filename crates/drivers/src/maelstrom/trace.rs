//! Selects the few messages that explain a counterexample: which nodes received the missing value,
//! and where it was lost.
//!
//! The [router](crate::maelstrom::router) logs every message. This module keeps the operations' requests and
//! replies, and the messages that first delivered the value to a node or were lost on the way.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use serde_json::Value;
use sut::{MessageRecord, MessageTrace, SentOperation};

mod describe;

/// The most messages that a report draws.
const MAX_MESSAGES: usize = 36;
/// The most values that are traced at once.
const MAX_VALUES: usize = 3;

/// Selects the messages related to these operations. Without operations, it traces the first value
/// that a client wrote after `start_ns`, or else takes the first messages.
pub(crate) fn choose(log: &[MessageRecord], operations: &[SentOperation], start_ns: u64) -> MessageTrace {
    let later = |message: &&MessageRecord| message.sent_ns >= start_ns;
    let first = log.iter().filter(later).find(|message| is_request(message) && !values(&message.body).is_empty());
    let first = first.map(|message| (Time(message.sent_ns), message.to.clone()));
    let is_example = operations.is_empty();
    let operations = if is_example { first.as_slice() } else { operations };
    let spread = ValueSpread::follow(log, operations);
    let mut chosen: Vec<&MessageRecord> = spread.chosen.iter().map(|index| &log[*index]).collect();
    if chosen.len() < 3 && is_example {
        chosen = log.iter().filter(later).collect();
    }
    chosen.truncate(MAX_MESSAGES);
    let mut trace = MessageTrace::default();
    let labelled = |message: &MessageRecord| (message.clone(), describe::text(&message.body, &spread.values));
    trace.messages = chosen.into_iter().map(labelled).collect();
    trace.explanation = if is_example { Vec::new() } else { describe::explain(log, &spread) };
    trace
}

/// How the written values spread from node to node.
struct ValueSpread {
    /// What the operations wrote.
    values: Vec<Value>,
    /// The indices of the messages that matter.
    chosen: BTreeSet<usize>,
    /// For each node, the first message that delivered the value since its last start.
    received: BTreeMap<String, usize>,
    /// Messages with the value that were lost while the receiver did not have it.
    lost: Vec<usize>,
    /// The nodes that got the operations.
    targets: Vec<String>,
}

impl ValueSpread {
    fn follow(log: &[MessageRecord], operations: &[SentOperation]) -> ValueSpread {
        let mut chosen = BTreeSet::new();
        let mut end = 0;
        for operation in operations {
            let Some(request) = request(log, operation, &chosen) else { continue };
            let reply = reply(log, request);
            end = end.max(log[reply.unwrap_or(request)].sent_ns);
            chosen.extend([Some(request), reply].into_iter().flatten());
        }
        let mut written: Vec<Value> = chosen.iter().flat_map(|index| values(&log[*index].body)).collect();
        written.dedup();
        written.truncate(MAX_VALUES);
        let mut spread = ValueSpread {
            values: written,
            chosen,
            received: BTreeMap::new(),
            lost: Vec::new(),
            targets: operations.iter().map(|(_, node)| node.clone()).collect(),
        };
        if !spread.values.is_empty() {
            spread.replay(log, end);
        }
        spread
    }

    /// Replays the messages in order of arrival, until `end`.
    fn replay(&mut self, log: &[MessageRecord], end: u64) {
        let begin = self.chosen.first().map_or(0, |first| log[*first].sent_ns);
        let arrives = |index: &usize| log[*index].came_ns.unwrap_or(log[*index].sent_ns);
        let mut indices: Vec<usize> = (0..log.len()).filter(|index| (begin..=end).contains(&arrives(index))).collect();
        indices.sort_by_key(|index| (arrives(index), *index));
        for index in indices {
            let message = &log[index];
            if message.body["type"] == "init" && self.received.remove(&message.to).is_some() {
                // The node was restarted, and may have lost the value.
                self.chosen.insert(index);
            }
            let has_value = self.values.iter().any(|value| mentions(&message.body, value));
            if !has_value || self.received.contains_key(&message.to) || is_client(&message.to) {
                continue;
            }
            if message.came_ns.is_some() {
                self.received.insert(message.to.clone(), index);
                self.chosen.insert(index);
            } else {
                // Only the first loss on a link is drawn, since many nodes retry.
                let same = |other: &&usize| (&log[**other].from, &log[**other].to) == (&message.from, &message.to);
                if !self.lost.iter().any(|other| same(&other)) {
                    self.chosen.insert(index);
                }
                self.lost.push(index);
            }
        }
    }
}

/// The request that a client sent for this operation.
fn request(log: &[MessageRecord], (sent, node): &SentOperation, taken: &BTreeSet<usize>) -> Option<usize> {
    let first = log.partition_point(|message| message.sent_ns < sent.nanos());
    let matches = |index: &usize| is_request(&log[*index]) && log[*index].to == *node && !taken.contains(index);
    (first..log.len()).find(matches)
}

fn reply(log: &[MessageRecord], request: usize) -> Option<usize> {
    let sent = &log[request];
    let matches = |index: &usize| {
        let message = &log[*index];
        message.to == sent.from && message.body["in_reply_to"] == sent.body["msg_id"]
    };
    (request + 1..log.len()).find(matches)
}

/// Whether the name is a client's. This includes `c0`, which is assize itself.
fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u32>().is_ok())
}

fn is_request(message: &MessageRecord) -> bool {
    is_client(&message.from) && message.from != "c0"
}

/// The values that a request writes. A counter's deltas are not unique, so they are not traced.
fn values(body: &Value) -> Vec<Value> {
    let field = |name: &str| body.get(name).cloned().into_iter().collect();
    match body["type"].as_str().unwrap_or_default() {
        "broadcast" => field("message"),
        "add" => field("element"),
        "write" => field("value"),
        "cas" => field("to"),
        "send" => field("msg"),
        "txn" => {
            let steps = body["txn"].as_array().into_iter().flatten();
            steps.filter(|step| step[0] != "r").map(|step| step[2].clone()).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a value occurs anywhere in a body, apart from message ids.
fn mentions(body: &Value, value: &Value) -> bool {
    match body {
        Value::Array(items) => items.iter().any(|item| mentions(item, value)),
        Value::Object(fields) => fields.iter().any(|(name, field)| {
            !["type", "msg_id", "in_reply_to"].contains(&name.as_str())
                && (value.as_i64().is_some_and(|value| name.parse() == Ok(value)) || mentions(field, value))
        }),
        other => other == value,
    }
}

fn at(nanos: u64) -> Time {
    Time(nanos)
}

#[cfg(test)]
mod tests;
