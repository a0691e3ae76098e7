//! The few messages that matter to a counterexample: who was told the value that is missing, and
//! where it was lost.
//!
//! The [router](crate::router) writes down what became of every message; here is chosen what a
//! reader needs: what was asked and answered, and of the messages between nodes those that told
//! somebody something new, or would have.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use serde_json::Value;
use sut::{MessageRecord, MessageTrace, SentOperation};

mod describe;

/// Most messages that are drawn.
const MOST: usize = 36;
/// More values at once are told by nobody.
const MOST_VALUES: usize = 3;

/// The messages around these operations; without operations, those of the first value that a client
/// wrote after `start_ns`, or the first messages.
pub(crate) fn choose(all: &[MessageRecord], asked: &[SentOperation], start_ns: u64) -> MessageTrace {
    let later = |message: &&MessageRecord| message.sent_ns >= start_ns;
    let first = all.iter().filter(later).find(|message| is_request(message) && !values(&message.body).is_empty());
    let first = first.map(|message| (Time(message.sent_ns), message.to.clone()));
    let is_example = asked.is_empty();
    let asked = if is_example { first.as_slice() } else { asked };
    let news = News::follow(all, asked);
    let mut chosen: Vec<&MessageRecord> = news.chosen.iter().map(|place| &all[*place]).collect();
    if chosen.len() < 3 && is_example {
        chosen = all.iter().filter(later).collect();
    }
    chosen.truncate(MOST);
    let mut trace = MessageTrace::default();
    let labelled = |message: &MessageRecord| (message.clone(), describe::text(&message.body, &news.values));
    trace.messages = chosen.into_iter().map(labelled).collect();
    trace.explanation = if is_example { Vec::new() } else { describe::story(all, &news) };
    trace
}

/// Who learned what from which message.
struct News {
    /// What the operations wrote.
    values: Vec<Value>,
    /// The places of the messages that matter.
    chosen: BTreeSet<usize>,
    /// By party: the message that told it the value first, since it began.
    told: BTreeMap<String, usize>,
    /// Messages with the value that were lost while the other did not have it.
    lost: Vec<usize>,
    /// The nodes that were asked.
    asked: Vec<String>,
}

impl News {
    fn follow(all: &[MessageRecord], asked: &[SentOperation]) -> News {
        let mut chosen = BTreeSet::new();
        let mut end = 0;
        for asked in asked {
            let Some(request) = request(all, asked, &chosen) else { continue };
            let reply = reply(all, request);
            end = end.max(all[reply.unwrap_or(request)].sent_ns);
            chosen.extend([Some(request), reply].into_iter().flatten());
        }
        let mut written: Vec<Value> = chosen.iter().flat_map(|place| values(&all[*place].body)).collect();
        written.dedup();
        written.truncate(MOST_VALUES);
        let mut news = News {
            values: written,
            chosen,
            told: BTreeMap::new(),
            lost: Vec::new(),
            asked: asked.iter().map(|(_, node)| node.clone()).collect(),
        };
        if !news.values.is_empty() {
            news.spread(all, end);
        }
        news
    }

    /// Goes through the messages as they came, until `end`.
    fn spread(&mut self, all: &[MessageRecord], end: u64) {
        let begin = self.chosen.first().map_or(0, |first| all[*first].sent_ns);
        let arrives = |place: &usize| all[*place].came_ns.unwrap_or(all[*place].sent_ns);
        let mut places: Vec<usize> = (0..all.len()).filter(|place| (begin..=end).contains(&arrives(place))).collect();
        places.sort_by_key(|place| (arrives(place), *place));
        for place in places {
            let message = &all[place];
            if message.body["type"] == "init" && self.told.remove(&message.to).is_some() {
                // It was killed, and knows only what it had kept.
                self.chosen.insert(place);
            }
            let tells = self.values.iter().any(|value| mentions(&message.body, value));
            if !tells || self.told.contains_key(&message.to) || is_client(&message.to) {
                continue;
            }
            if message.came_ns.is_some() {
                self.told.insert(message.to.clone(), place);
                self.chosen.insert(place);
            } else {
                // Many try again and again.
                let same = |other: &&usize| (&all[**other].from, &all[**other].to) == (&message.from, &message.to);
                if !self.lost.iter().any(|other| same(&other)) {
                    self.chosen.insert(place);
                }
                self.lost.push(place);
            }
        }
    }
}

/// The request that a client sent for this operation.
fn request(all: &[MessageRecord], (sent, node): &SentOperation, taken: &BTreeSet<usize>) -> Option<usize> {
    let first = all.partition_point(|message| message.sent_ns < sent.nanos());
    let is_it = |place: &usize| is_request(&all[*place]) && all[*place].to == *node && !taken.contains(place);
    (first..all.len()).find(is_it)
}

fn reply(all: &[MessageRecord], request: usize) -> Option<usize> {
    let asked = &all[request];
    let is_it = |place: &usize| {
        let message = &all[*place];
        message.to == asked.from && message.body["in_reply_to"] == asked.body["msg_id"]
    };
    (request + 1..all.len()).find(is_it)
}

/// `c0` is the bench, which greets nodes.
fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u32>().is_ok())
}

fn is_request(message: &MessageRecord) -> bool {
    is_client(&message.from) && message.from != "c0"
}

/// What a client wrote. Counters have no values of their own.
fn values(body: &Value) -> Vec<Value> {
    let one = |name: &str| body.get(name).cloned().into_iter().collect();
    match body["type"].as_str().unwrap_or_default() {
        "broadcast" => one("message"),
        "add" => one("element"),
        "write" => one("value"),
        "cas" => one("to"),
        "send" => one("msg"),
        "txn" => {
            let steps = body["txn"].as_array().into_iter().flatten();
            steps.filter(|step| step[0] != "r").map(|step| step[2].clone()).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a value stands anywhere in a body, but for the numbers of messages.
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
