//! Carries the messages of nodes that have no sockets but read and write lines of JSON, as
//! Maelstrom does: to each other, to their clients, and to the services that they may ask. Pure:
//! who runs the nodes hands over what they wrote, and takes what they get.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use base::{NodeId, Rng, Seed, Time};
use fault::{Fate, LinkRule};
use serde_json::{Value, json};
use sut::{LinkCounters, MessageRecord, MessageRouter};

use self::body::{Body, RawFields};
use self::commits::Commits;
use self::convergence::Convergence;
use self::figures::Tally;
use self::freshness::Freshness;
use self::services::{Service, Services};
use self::storm::StormDetector;
use self::success::Success;
use crate::calls::MaelstromWorkload;
use crate::settings::{LatencyDistribution, NetworkSettings};

mod body;
mod commits;
mod convergence;
mod figures;
mod freshness;
mod reply;
mod services;
mod storm;
mod success;

/// Who sends or gets a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Participant {
    Node(usize),
    /// A client, by its number. The first is the bench, which greets new nodes.
    Client(u32),
    Service(Service),
}

/// The client that greets nodes, and the numbers of what it tells them.
const BENCH: Participant = Participant::Client(0);
const INIT: i64 = 1;
const TOPOLOGY: i64 = 2;
/// Its probes of convergence have the numbers from here on.
const FIRST_PROBE: i64 = 3;

/// A longer line ends the run: it is no message, and would fill the memory.
const MAX_LINE_BYTES: usize = 16 << 20;
/// So many lines that are no messages end the run.
const MAX_STRAY_LINES: u64 = 100_000;
/// Different problems of one node that are reported.
const MAX_BREACHES: usize = 5;

const ONLY_MESSAGES: &str =
    "standard output is for messages, one JSON object with `src`, `dest` and `body` a line; log to standard error";

/// A message on its way.
struct InFlightMessage {
    sent: Time,
    from: Participant,
    to: Participant,
    /// The `src` that the receiver sees.
    source: String,
    body: Body,
}

/// A request of a client that waits for its reply.
struct OpenRequest {
    sent: Time,
    node: usize,
    body: Value,
}

/// A violation of the protocol by a node, and how often it was seen.
struct ProtocolViolation {
    node: NodeId,
    text: String,
    times: u64,
}

/// A node, as far as it speaks.
#[derive(Default)]
struct NodeState {
    runs: bool,
    /// It has answered `init`, and was told its neighbours.
    knows: bool,
    /// It has answered all greetings.
    ready: bool,
    /// What it has written of a line that is not complete.
    partial: Vec<u8>,
}

/// The post between nodes, clients and services.
pub(crate) struct MaelstromRouter {
    speech: NetworkSettings,
    names: Vec<String>,
    rng: Rng,
    seats: Vec<NodeState>,
    /// By the time of arrival, then in the order in which they were sent.
    due: BTreeMap<(Time, u64), InFlightMessage>,
    sent: u64,
    rules: BTreeMap<(usize, usize), LinkRule>,
    counters: BTreeMap<(usize, usize), LinkCounters>,
    services: Services,
    replies: Vec<(u32, String)>,
    /// By client.
    open: BTreeMap<u32, OpenRequest>,
    /// How long clients wait for a reply.
    timeout: Duration,
    /// The share of requests that must succeed.
    availability: Option<f64>,
    convergence: Convergence,
    probes: i64,
    stray_lines: u64,
    /// Why the run cannot go on, because of a node's output.
    fatal: Option<String>,
    freshness: Freshness,
    success: Success,
    tally: Tally,
    commits: Commits,
    rush: StormDetector,
    breaches: Vec<ProtocolViolation>,
    /// What became of messages since that was last asked.
    carried: Vec<MessageRecord>,
}

impl MaelstromRouter {
    /// The post for these nodes. `availability` is the share of requests that must succeed within
    /// `timeout`.
    pub fn new(speech: &NetworkSettings, availability: Option<f64>, timeout: Duration, seed: Seed) -> MaelstromRouter {
        let nodes = speech.names.len();
        MaelstromRouter {
            speech: speech.clone(),
            names: speech.names.clone(),
            rng: seed.derive("messages").rng(),
            seats: (0..nodes).map(|_| NodeState::default()).collect(),
            due: BTreeMap::new(),
            sent: 0,
            rules: BTreeMap::new(),
            counters: BTreeMap::new(),
            services: Services::new(seed.derive("services").rng()),
            replies: Vec::new(),
            open: BTreeMap::new(),
            timeout,
            availability,
            convergence: Convergence::default(),
            probes: 0,
            stray_lines: 0,
            fatal: None,
            freshness: Freshness::default(),
            success: Success::default(),
            tally: Tally::default(),
            commits: Commits::default(),
            rush: StormDetector::new(nodes),
            breaches: Vec::new(),
            carried: Vec::new(),
        }
    }

    fn read(&mut self, now: Time, node: usize, line: &str) {
        if line.is_empty() {
            return;
        }
        let fields: RawFields<'_> = serde_json::from_str(line).unwrap_or_default();
        let Some(body) = fields.get("body").and_then(|body| Body::parse(body.get())) else {
            self.stray_lines += 1;
            if self.stray_lines >= MAX_STRAY_LINES {
                let name = &self.names[node];
                self.fatal = Some(format!("{name} prints lines like `{}` without end; {ONLY_MESSAGES}", short(line)));
            }
            return self.breach(node, format!("printed `{}`, which is no message; {ONLY_MESSAGES}", short(line)));
        };
        let text = |name: &str| fields.get(name).map_or("null", |value| value.get());
        let party = |name: &str| self.find(&serde_json::from_str::<String>(text(name)).ok()?);
        // Some pass a message on as it came, so `src` need not be the sender.
        let (source, to) = (party("src"), party("dest"));
        let nodes = || format!("the nodes are {} to {}", self.names[0], self.names[self.names.len() - 1]);
        let Some(to) = to else {
            return self
                .breach(node, format!("wrote to {}, and nobody is called so; {}", short(text("dest")), nodes()));
        };
        if source.is_none() {
            self.breach(node, format!("wrote as `src` {}, and nobody is called so; {}", short(text("src")), nodes()));
        }
        if let Some(extra) = fields.keys().find(|name| !["id", "src", "dest", "body"].contains(&name.as_str())) {
            self.breach(node, format!("sent `{}` beside `body`, which Maelstrom refuses; put it inside", short(extra)));
        }
        self.post(now, Participant::Node(node), to, source.map(|source| self.name(source)), body);
    }

    fn find(&self, name: &str) -> Option<Participant> {
        if let Some(node) = self.names.iter().position(|known| known == name) {
            return Some(Participant::Node(node));
        }
        let client = || name.strip_prefix('c')?.parse().ok().map(Participant::Client);
        Service::find(name).map(Participant::Service).or_else(client)
    }

    fn name(&self, party: Participant) -> String {
        match party {
            Participant::Node(node) => self.names[node].clone(),
            Participant::Client(client) => format!("c{client}"),
            Participant::Service(service) => service.name().into(),
        }
    }

    /// Sends a body. Clients are at their nodes; everything else takes its time.
    fn post(&mut self, now: Time, from: Participant, to: Participant, source: Option<String>, body: Body) {
        let near = matches!(from, Participant::Client(_)) || matches!(to, Participant::Client(_));
        if self.rush.has_no_end(now, matches!(from, Participant::Client(_))) {
            let (from, to, kind) = (self.name(from), self.name(to), short(body.value["type"].as_str().unwrap_or("?")));
            self.rush.name(format!("{from} sent `{kind}` to {to}"));
        }
        let mut after = if near { Duration::ZERO } else { self.latency() };
        match (from, to) {
            (Participant::Node(from), Participant::Node(to)) => {
                self.tally.nodes += u64::from(from != to);
                let rule = self.rules.get(&(from, to)).copied().unwrap_or_default();
                // Whether the link is cut is seen at the other end.
                match (LinkRule { cut: false, ..rule }).fate(&mut self.rng) {
                    Fate::Drop => {
                        self.count(from, to).dropped += 1;
                        let (from, to) = (Participant::Node(from), Participant::Node(to));
                        return self.note(now, from, to, Err("the network lost it"), body.value);
                    }
                    Fate::Deliver { after: longer } => {
                        self.count(from, to).delayed += u64::from(!longer.is_zero());
                        after += longer;
                    }
                }
            }
            _ if near => self.tally.clients += 1,
            _ => self.tally.services += 1,
        }
        self.sent += 1;
        let source = source.unwrap_or_else(|| self.name(from));
        self.due.insert((now + after, self.sent), InFlightMessage { sent: now, from, to, source, body });
    }

    /// Writes down what became of a message: when it came, or why not.
    fn note(&mut self, sent: Time, from: Participant, to: Participant, came: Result<Time, &str>, body: Value) {
        self.carried.push(MessageRecord::new(sent, came, self.name(from), self.name(to), body));
    }

    fn latency(&mut self) -> Duration {
        match self.speech.spread {
            _ if self.speech.latency.is_zero() => Duration::ZERO,
            LatencyDistribution::Constant => self.speech.latency,
            LatencyDistribution::Uniform => self.speech.latency.mul_f64(2.0 * self.rng.unit()),
            LatencyDistribution::Exponential => self.speech.latency.mul_f64(-(1.0 - self.rng.unit()).ln()),
        }
    }

    fn count(&mut self, from: usize, to: usize) -> &mut LinkCounters {
        self.counters.entry((from, to)).or_default()
    }

    /// Whether the link on which a message comes to this node is cut now; counts the message.
    fn is_cut(&mut self, from: Participant, node: usize) -> bool {
        let Participant::Node(from) = from else { return false };
        let cut = self.rules.get(&(from, node)).is_some_and(|rule| rule.cut);
        let counters = self.count(from, node);
        *(if cut { &mut counters.dropped } else { &mut counters.forwarded }) += 1;
        cut
    }

    /// A node answers a greeting.
    fn greeted(&mut self, now: Time, from: Participant, body: &Value) {
        let Participant::Node(node) = from else { return };
        let number = body["in_reply_to"].as_i64();
        if number.is_some_and(|number| (FIRST_PROBE..FIRST_PROBE + self.probes).contains(&number)) {
            return self.convergence.probed(node, body);
        }
        let is_topology = number == Some(TOPOLOGY) || (number != Some(INIT) && self.seats[node].knows);
        let (asked, wanted) = if is_topology { ("topology", "topology_ok") } else { ("init", "init_ok") };
        if body["type"] != wanted {
            return self.breach(
                node,
                format!("answered `{asked}` with `{}`, and not with `{wanted}`", short(&body.to_string())),
            );
        }
        if !matches!(number, Some(INIT | TOPOLOGY)) {
            return self
                .breach(node, format!("answered `{asked}` without the `msg_id` of the request as `in_reply_to`"));
        }
        if number == Some(TOPOLOGY)
            && let Err(problem) = reply::check(self.speech.dialect, &json!({ "type": asked }), body)
        {
            self.breach(node, problem);
        }
        match &self.speech.neighbours {
            Some(neighbours) if number == Some(INIT) && !self.seats[node].ready => {
                let names =
                    |places: &Vec<usize>| places.iter().map(|place| self.names[*place].clone()).collect::<Vec<_>>();
                let topology: BTreeMap<&String, Vec<String>> =
                    self.names.iter().zip(neighbours.iter().map(names)).collect();
                let body = json!({ "type": "topology", "msg_id": TOPOLOGY, "topology": topology });
                self.seats[node].knows = true;
                self.post(now, BENCH, Participant::Node(node), None, body.into());
            }
            _ => self.seats[node].ready = true,
        }
    }

    /// A client gets a message. Late replies and second ones are dropped.
    fn reply(&mut self, now: Time, from: Participant, client: u32, reply: &Body) {
        let Entry::Occupied(open) = self.open.entry(client) else { return };
        if open.get().body["msg_id"] != reply.value["in_reply_to"] || now.since(open.get().sent) > self.timeout {
            return;
        }
        let OpenRequest { sent, node, body: request } = open.remove();
        let dialect = self.speech.dialect;
        self.success.answered(dialect, node, &request, &reply.value);
        if let Err(problem) = reply::check(dialect, &request, &reply.value) {
            // To the client it is an error without a code: the request may have taken effect.
            let error = json!({ "type": "error", "in_reply_to": request["msg_id"], "text": "malformed reply" });
            self.replies.push((client - 1, format!("{error}\n")));
            return self.breach(if let Participant::Node(sender) = from { sender } else { node }, problem);
        }
        if matches!(dialect, MaelstromWorkload::Broadcast | MaelstromWorkload::GSet) {
            self.freshness.answered(now, sent, &request, &reply.value);
        }
        self.convergence.answered(&request, &reply.value);
        self.commits.answered(client, &request, &reply.value);
        self.replies.push((client - 1, format!("{}\n", reply.text)));
    }

    fn breach(&mut self, node: usize, text: String) {
        let node = NodeId(node as u16);
        // Problems that differ only in numbers, or in the value that was found, are the same.
        let shape = |text: &str| {
            text.split(reply::FOUND).take(1).flat_map(|text| text.split(char::is_numeric)).collect::<String>()
        };
        let of_node = self.breaches.iter().filter(|known| known.node == node).count();
        match self.breaches.iter_mut().find(|known| known.node == node && shape(&known.text) == shape(&text)) {
            Some(known) => known.times += 1,
            None if of_node < MAX_BREACHES => self.breaches.push(ProtocolViolation { node, text, times: 1 }),
            None => {}
        }
    }
}

impl MessageRouter for MaelstromRouter {
    fn node_started(&mut self, now: Time, node: usize) {
        self.seats[node] = NodeState { runs: true, ..NodeState::default() };
        let body = json!({ "type": "init", "msg_id": INIT, "node_id": self.names[node], "node_ids": self.names });
        self.post(now, BENCH, Participant::Node(node), None, body.into());
    }

    fn node_stopped(&mut self, node: usize) {
        self.seats[node] = NodeState::default();
    }

    fn ready(&self, node: usize) -> Result<(), String> {
        let NodeState { ready, knows, .. } = self.seats[node];
        let asked = if knows { "topology" } else { "init" };
        let wrong = self.breaches.iter().rfind(|breach| breach.node.index() == node);
        let why =
            || wrong.map_or_else(|| format!("it has not answered `{asked}`"), |wrong| format!("it {}", wrong.text));
        if ready { Ok(()) } else { Err(why()) }
    }

    fn client_request(&mut self, now: Time, client: u32, node: usize, body: &str) {
        let Some(body) = Body::parse(body) else { return };
        let client = client + 1;
        self.open.insert(client, OpenRequest { sent: now, node, body: body.value.clone() });
        self.success.sent(node, &body.value);
        self.convergence.sent(&body.value);
        self.post(now, Participant::Client(client), Participant::Node(node), None, body);
    }

    fn probe_convergence(&mut self, now: Time) -> bool {
        if !Convergence::applies_to(self.speech.dialect) {
            return false;
        }
        if self.convergence.is_reached(self.speech.dialect, self.seats.len()) {
            return true;
        }
        for node in 0..self.seats.len() {
            if self.seats[node].ready {
                let read = json!({ "type": "read", "msg_id": FIRST_PROBE + self.probes });
                self.probes += 1;
                self.post(now, BENCH, Participant::Node(node), None, read.into());
            }
        }
        false
    }

    fn node_output(&mut self, now: Time, node: usize, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.fatal.is_some() {
                return;
            }
            let line = &mut self.seats[node].partial;
            line.extend_from_slice(piece);
            if line.len() > MAX_LINE_BYTES {
                let (name, limit) = (&self.names[node], MAX_LINE_BYTES >> 20);
                self.fatal = Some(format!("{name} printed a line of more than {limit} MB; {ONLY_MESSAGES}"));
            } else if piece.ends_with(b"\n") {
                let line = std::mem::take(line);
                self.read(now, node, String::from_utf8_lossy(&line).trim());
            }
        }
    }

    fn take_log(&mut self) -> Vec<MessageRecord> {
        std::mem::take(&mut self.carried)
    }

    fn next_delivery(&self) -> Option<Time> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    fn deliver(&mut self, now: Time) -> Vec<(usize, String)> {
        let mut lines = Vec::new();
        while let Some(parcel) = self.due.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, id), InFlightMessage { sent, from, to, source, body }) = parcel.remove_entry();
            let mut came = Ok(now);
            match to {
                Participant::Node(node) if self.is_cut(from, node) => came = Err("the link was cut"),
                Participant::Node(node) if !self.seats[node].runs => came = Err("nobody was there"),
                Participant::Node(node) => {
                    // Names need no escapes.
                    let (dest, body) = (&self.names[node], &body.text);
                    lines.push((
                        node,
                        format!(r#"{{"id":{id},"src":"{source}","dest":"{dest}","body":{body}}}"#) + "\n",
                    ));
                }
                Participant::Client(0) => self.greeted(now, from, &body.value),
                Participant::Client(client) => self.reply(now, from, client, &body),
                Participant::Service(service) => {
                    let answer = self.services.answer(service, &source, &body);
                    let back = self.find(&source).unwrap_or(from);
                    self.post(now, to, back, None, answer);
                }
            }
            self.note(sent, from, to, came, body.value);
        }
        lines
    }

    fn take_replies(&mut self) -> Vec<(u32, String)> {
        std::mem::take(&mut self.replies)
    }

    fn violations(&self) -> Vec<(NodeId, String)> {
        let counted = self.breaches.iter().map(|ProtocolViolation { node, text, times }| match times {
            1 => (*node, text.clone()),
            _ => (*node, format!("{text} ({times} times)")),
        });
        let unavailable = self.availability.and_then(|required| self.success.below(required));
        counted
            .chain(self.success.missing().chain(unavailable).map(|(node, text)| (NodeId(node as u16), text)))
            .collect()
    }

    fn fatal_error(&self) -> Option<String> {
        self.fatal.clone().or_else(|| self.rush.told())
    }

    fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        self.rules.insert((from, to), rule);
    }

    fn counters(&self, from: usize, to: usize) -> LinkCounters {
        self.counters.get(&(from, to)).cloned().unwrap_or_default()
    }

    fn statistics(&self, operations: u64) -> Vec<String> {
        let mut told = vec![self.tally.told(operations)];
        told.extend(self.availability.map(|_| format!("availability: {}", self.success.availability())));
        told.extend(self.commits.told());
        if let Some(lateness) = self.freshness.lateness() {
            told.push(lateness.told());
            let is_challenge = self.seats.len() == 25 && self.speech.latency == Duration::from_millis(100);
            if is_challenge && self.speech.dialect == MaelstromWorkload::Broadcast {
                told.extend(figures::challenges(&self.tally, operations, &lateness));
            }
        }
        told
    }
}

fn short(text: &str) -> String {
    let shown: String = text.chars().take(80).collect();
    if shown.len() < text.len() { format!("{shown}...") } else { shown }
}

#[cfg(test)]
mod tests;
