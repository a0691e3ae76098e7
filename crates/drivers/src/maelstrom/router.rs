//! The network of Maelstrom nodes: routes their JSON lines to other nodes, to clients and to the
//! built-in services, applies latency and link faults, and reports violations of the protocol.
//!
//! It does no I/O. The backend passes in what nodes wrote, and takes out what they receive.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use base::{NodeId, Rng, Seed, Time};
use fault::{Delivery, LinkRule};
use serde_json::{Value, json};
use sut::{LinkCounters, MessageRecord, MessageRouter};

use self::body::{MessageBody, RawFields};
use self::convergence::ConvergenceTracker;
use self::services::{Service, Services};
use self::stable_latency::StableLatencyTracker;
use self::statistics::MessageCounts;
use self::storm::StormDetector;
use self::success::SuccessCounts;
use crate::maelstrom::settings::{LatencyDistribution, NetworkSettings};
use crate::maelstrom::workload::MaelstromWorkload;

mod body;
mod convergence;
mod reply;
mod services;
mod stable_latency;
mod statistics;
mod storm;
mod success;

/// The sender or receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Participant {
    Node(usize),
    /// A client, by its number. Client 0 is assize itself, which initializes new nodes.
    Client(u32),
    Service(Service),
}

/// The client that initializes nodes, and the `msg_id`s of its requests.
const INIT_CLIENT: Participant = Participant::Client(0);
const INIT: i64 = 1;
const TOPOLOGY: i64 = 2;
/// The first `msg_id` of its convergence probes.
const FIRST_PROBE: i64 = 3;

/// A longer line ends the run, before it fills the memory.
const MAX_LINE_BYTES: usize = 16 << 20;
/// This many lines that are not messages end the run.
const MAX_STRAY_LINES: u64 = 100_000;
/// How many different violations of one node are reported.
const MAX_VIOLATIONS: usize = 5;

const ONLY_MESSAGES: &str =
    "standard output is for messages, one JSON object with `src`, `dest` and `body` a line; log to standard error";

/// A message in flight.
struct InFlightMessage {
    sent: Time,
    from: Participant,
    to: Participant,
    /// The `src` that the receiver sees.
    source: String,
    body: MessageBody,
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

/// What the router knows of a node.
#[derive(Default)]
struct NodeState {
    running: bool,
    /// The node has answered `init` and was sent the topology.
    initialized: bool,
    /// The node has completed the handshake.
    ready: bool,
    /// An incomplete line of output.
    partial: Vec<u8>,
}

/// Routes messages between nodes, clients and services.
pub(crate) struct MaelstromRouter {
    settings: NetworkSettings,
    names: Vec<String>,
    rng: Rng,
    nodes: Vec<NodeState>,
    /// The messages in flight, by arrival time and then by order of sending.
    in_flight: BTreeMap<(Time, u64), InFlightMessage>,
    sent: u64,
    rules: BTreeMap<(usize, usize), LinkRule>,
    counters: BTreeMap<(usize, usize), LinkCounters>,
    services: Services,
    replies: Vec<(u32, String)>,
    /// The pending request of each client.
    open: BTreeMap<u32, OpenRequest>,
    /// How long clients wait for a reply.
    timeout: Duration,
    /// The share of requests that must succeed.
    availability: Option<f64>,
    convergence: ConvergenceTracker,
    probes: i64,
    stray_lines: u64,
    /// An error in a node's output that ends the run.
    fatal: Option<String>,
    stable_latency: StableLatencyTracker,
    success: SuccessCounts,
    message_counts: MessageCounts,
    storm: StormDetector,
    violations: Vec<ProtocolViolation>,
    /// The records of messages since the last `take_log`.
    log: Vec<MessageRecord>,
}

impl MaelstromRouter {
    /// A router for these nodes. `availability` is the share of requests that must succeed within
    /// `timeout`.
    pub fn new(
        settings: &NetworkSettings,
        availability: Option<f64>,
        timeout: Duration,
        seed: Seed,
    ) -> MaelstromRouter {
        let nodes = settings.names.len();
        MaelstromRouter {
            settings: settings.clone(),
            names: settings.names.clone(),
            rng: seed.derive("messages").rng(),
            nodes: (0..nodes).map(|_| NodeState::default()).collect(),
            in_flight: BTreeMap::new(),
            sent: 0,
            rules: BTreeMap::new(),
            counters: BTreeMap::new(),
            services: Services::new(seed.derive("services").rng()),
            replies: Vec::new(),
            open: BTreeMap::new(),
            timeout,
            availability,
            convergence: ConvergenceTracker::default(),
            probes: 0,
            stray_lines: 0,
            fatal: None,
            stable_latency: StableLatencyTracker::default(),
            success: SuccessCounts::default(),
            message_counts: MessageCounts::default(),
            storm: StormDetector::new(nodes),
            violations: Vec::new(),
            log: Vec::new(),
        }
    }

    fn read(&mut self, now: Time, node: usize, line: &str) {
        if line.is_empty() {
            return;
        }
        let fields: RawFields<'_> = serde_json::from_str(line).unwrap_or_default();
        let Some(body) = fields.get("body").and_then(|body| MessageBody::parse(body.get())) else {
            self.stray_lines += 1;
            if self.stray_lines >= MAX_STRAY_LINES {
                let name = &self.names[node];
                self.fatal =
                    Some(format!("{name} prints lines like `{}` without end; {ONLY_MESSAGES}", truncated(line)));
            }
            return self.report_violation(
                node,
                format!("printed `{}`, which is no message; {ONLY_MESSAGES}", truncated(line)),
            );
        };
        let text = |name: &str| fields.get(name).map_or("null", |value| value.get());
        let participant = |name: &str| self.find(&serde_json::from_str::<String>(text(name)).ok()?);
        // Some nodes forward a message unchanged, so `src` need not be the sender.
        let source = participant("src");
        let to = participant("dest");
        let nodes = || format!("the nodes are {} to {}", self.names[0], self.names[self.names.len() - 1]);
        let Some(to) = to else {
            return self.report_violation(
                node,
                format!("wrote to {}, which does not exist; {}", truncated(text("dest")), nodes()),
            );
        };
        if source.is_none() {
            self.report_violation(
                node,
                format!("wrote as `src` {}, which does not exist; {}", truncated(text("src")), nodes()),
            );
        }
        if let Some(extra) = fields.keys().find(|name| !["id", "src", "dest", "body"].contains(&name.as_str())) {
            self.report_violation(
                node,
                format!("sent `{}` beside `body`, which Maelstrom refuses; put it inside", truncated(extra)),
            );
        }
        self.send(now, Participant::Node(node), to, source.map(|source| self.name(source)), body);
    }

    fn find(&self, name: &str) -> Option<Participant> {
        if let Some(node) = self.names.iter().position(|node_name| node_name == name) {
            return Some(Participant::Node(node));
        }
        let client = || name.strip_prefix('c')?.parse().ok().map(Participant::Client);
        Service::find(name).map(Participant::Service).or_else(client)
    }

    fn name(&self, participant: Participant) -> String {
        match participant {
            Participant::Node(node) => self.names[node].clone(),
            Participant::Client(client) => format!("c{client}"),
            Participant::Service(service) => service.name().into(),
        }
    }

    /// Sends a message. Only messages to and from clients have no latency.
    fn send(&mut self, now: Time, from: Participant, to: Participant, source: Option<String>, body: MessageBody) {
        let involves_client = matches!(from, Participant::Client(_)) || matches!(to, Participant::Client(_));
        if self.storm.count(now, matches!(from, Participant::Client(_))) {
            let from = self.name(from);
            let to = self.name(to);
            let kind = truncated(body.value["type"].as_str().unwrap_or("?"));
            self.storm.report(format!("{from} sent `{kind}` to {to}"));
        }
        let mut after = if involves_client { Duration::ZERO } else { self.latency() };
        match (from, to) {
            (Participant::Node(from), Participant::Node(to)) => {
                self.message_counts.nodes += u64::from(from != to);
                let rule = self.rules.get(&(from, to)).copied().unwrap_or_default();
                // A partition is applied on delivery.
                match (LinkRule { cut: false, ..rule }).fate(&mut self.rng) {
                    Delivery::Drop => {
                        self.count(from, to).dropped += 1;
                        let from = Participant::Node(from);
                        let to = Participant::Node(to);
                        return self.log_message(now, from, to, Err("the network lost it"), body.value);
                    }
                    Delivery::Deliver { after: extra_delay } => {
                        self.count(from, to).delayed += u64::from(!extra_delay.is_zero());
                        after += extra_delay;
                    }
                }
            }
            _ if involves_client => self.message_counts.clients += 1,
            _ => self.message_counts.services += 1,
        }
        self.sent += 1;
        let source = source.unwrap_or_else(|| self.name(from));
        self.in_flight.insert((now + after, self.sent), InFlightMessage { sent: now, from, to, source, body });
    }

    /// Records when a message arrived, or why it was lost.
    fn log_message(
        &mut self,
        sent: Time,
        from: Participant,
        to: Participant,
        arrival: Result<Time, &str>,
        body: Value,
    ) {
        self.log.push(MessageRecord::new(sent, arrival, self.name(from), self.name(to), body));
    }

    fn latency(&mut self) -> Duration {
        match self.settings.spread {
            _ if self.settings.latency.is_zero() => Duration::ZERO,
            LatencyDistribution::Constant => self.settings.latency,
            LatencyDistribution::Uniform => self.settings.latency.mul_f64(2.0 * self.rng.unit()),
            LatencyDistribution::Exponential => self.settings.latency.mul_f64(-(1.0 - self.rng.unit()).ln()),
        }
    }

    fn count(&mut self, from: usize, to: usize) -> &mut LinkCounters {
        self.counters.entry((from, to)).or_default()
    }

    /// Whether the link of a message to this node is partitioned now. Counts the message.
    fn is_cut(&mut self, from: Participant, node: usize) -> bool {
        let Participant::Node(from) = from else { return false };
        let cut = self.rules.get(&(from, node)).is_some_and(|rule| rule.cut);
        let counters = self.count(from, node);
        *(if cut { &mut counters.dropped } else { &mut counters.forwarded }) += 1;
        cut
    }

    /// Handles a node's reply to `init`, `topology` or a convergence probe.
    fn handshake_reply(&mut self, now: Time, from: Participant, body: &Value) {
        let Participant::Node(node) = from else { return };
        let in_reply_to = body["in_reply_to"].as_i64();
        if in_reply_to.is_some_and(|in_reply_to| (FIRST_PROBE..FIRST_PROBE + self.probes).contains(&in_reply_to)) {
            return self.convergence.probed(node, body);
        }
        let is_topology = in_reply_to == Some(TOPOLOGY) || (in_reply_to != Some(INIT) && self.nodes[node].initialized);
        let (request_type, expected) = if is_topology { ("topology", "topology_ok") } else { ("init", "init_ok") };
        if body["type"] != expected {
            return self.report_violation(
                node,
                format!("answered `{request_type}` with `{}`, and not with `{expected}`", truncated(&body.to_string())),
            );
        }
        if !matches!(in_reply_to, Some(INIT | TOPOLOGY)) {
            return self.report_violation(
                node,
                format!("answered `{request_type}` without the `msg_id` of the request as `in_reply_to`"),
            );
        }
        if in_reply_to == Some(TOPOLOGY)
            && let Err(problem) = reply::check(self.settings.dialect, &json!({ "type": request_type }), body)
        {
            self.report_violation(node, problem);
        }
        match &self.settings.neighbours {
            Some(neighbours) if in_reply_to == Some(INIT) && !self.nodes[node].ready => {
                let names =
                    |indices: &Vec<usize>| indices.iter().map(|index| self.names[*index].clone()).collect::<Vec<_>>();
                let topology: BTreeMap<&String, Vec<String>> =
                    self.names.iter().zip(neighbours.iter().map(names)).collect();
                let body = json!({ "type": "topology", "msg_id": TOPOLOGY, "topology": topology });
                self.nodes[node].initialized = true;
                self.send(now, INIT_CLIENT, Participant::Node(node), None, body.into());
            }
            _ => self.nodes[node].ready = true,
        }
    }

    /// Delivers a reply to a client. Late and duplicate replies are dropped.
    fn reply(&mut self, now: Time, from: Participant, client: u32, reply: &MessageBody) {
        let Entry::Occupied(open) = self.open.entry(client) else { return };
        if open.get().body["msg_id"] != reply.value["in_reply_to"] || now.since(open.get().sent) > self.timeout {
            return;
        }
        let OpenRequest { sent, node, body: request } = open.remove();
        let workload = self.settings.dialect;
        self.success.on_reply(workload, node, &request, &reply.value);
        if let Err(problem) = reply::check(workload, &request, &reply.value) {
            // The client gets an error without a code, so the outcome is `info`.
            let error = json!({ "type": "error", "in_reply_to": request["msg_id"], "text": "malformed reply" });
            self.replies.push((client - 1, format!("{error}\n")));
            return self.report_violation(if let Participant::Node(sender) = from { sender } else { node }, problem);
        }
        if matches!(workload, MaelstromWorkload::Broadcast | MaelstromWorkload::GSet) {
            self.stable_latency.on_reply(now, sent, &request, &reply.value);
        }
        self.convergence.on_reply(&request, &reply.value);
        self.replies.push((client - 1, format!("{}\n", reply.text)));
    }

    fn report_violation(&mut self, node: usize, text: String) {
        let node = NodeId(node as u16);
        // Problems that differ only in numbers, or in the value that was found, are the same.
        let shape = |text: &str| {
            text.split(reply::FOUND).take(1).flat_map(|text| text.split(char::is_numeric)).collect::<String>()
        };
        let node_violations = self.violations.iter().filter(|violation| violation.node == node).count();
        match self
            .violations
            .iter_mut()
            .find(|violation| violation.node == node && shape(&violation.text) == shape(&text))
        {
            Some(violation) => violation.times += 1,
            None if node_violations < MAX_VIOLATIONS => {
                self.violations.push(ProtocolViolation { node, text, times: 1 })
            }
            None => {}
        }
    }
}

impl MessageRouter for MaelstromRouter {
    fn node_started(&mut self, now: Time, node: usize) {
        self.nodes[node] = NodeState { running: true, ..NodeState::default() };
        let body = json!({ "type": "init", "msg_id": INIT, "node_id": self.names[node], "node_ids": self.names });
        self.send(now, INIT_CLIENT, Participant::Node(node), None, body.into());
    }

    fn node_stopped(&mut self, node: usize) {
        self.nodes[node] = NodeState::default();
    }

    fn ready(&self, node: usize) -> Result<(), String> {
        let NodeState { ready, initialized, .. } = self.nodes[node];
        let request_type = if initialized { "topology" } else { "init" };
        let last = self.violations.iter().rfind(|violation| violation.node.index() == node);
        let why =
            || last.map_or_else(|| format!("it has not answered `{request_type}`"), |last| format!("it {}", last.text));
        if ready { Ok(()) } else { Err(why()) }
    }

    fn client_request(&mut self, now: Time, client: u32, node: usize, body: &str) {
        let Some(body) = MessageBody::parse(body) else { return };
        let client = client + 1;
        self.open.insert(client, OpenRequest { sent: now, node, body: body.value.clone() });
        self.success.sent(node, &body.value);
        self.convergence.sent(&body.value);
        self.send(now, Participant::Client(client), Participant::Node(node), None, body);
    }

    fn probe_convergence(&mut self, now: Time) -> bool {
        if !ConvergenceTracker::applies_to(self.settings.dialect) {
            return false;
        }
        if self.convergence.is_reached(self.settings.dialect, self.nodes.len()) {
            return true;
        }
        for node in 0..self.nodes.len() {
            if self.nodes[node].ready {
                let read = json!({ "type": "read", "msg_id": FIRST_PROBE + self.probes });
                self.probes += 1;
                self.send(now, INIT_CLIENT, Participant::Node(node), None, read.into());
            }
        }
        false
    }

    fn node_output(&mut self, now: Time, node: usize, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.fatal.is_some() {
                return;
            }
            let line = &mut self.nodes[node].partial;
            line.extend_from_slice(piece);
            if line.len() > MAX_LINE_BYTES {
                let name = &self.names[node];
                let limit = MAX_LINE_BYTES >> 20;
                self.fatal = Some(format!("{name} printed a line of more than {limit} MB; {ONLY_MESSAGES}"));
            } else if piece.ends_with(b"\n") {
                let line = std::mem::take(line);
                self.read(now, node, String::from_utf8_lossy(&line).trim());
            }
        }
    }

    fn take_log(&mut self) -> Vec<MessageRecord> {
        std::mem::take(&mut self.log)
    }

    fn next_delivery(&self) -> Option<Time> {
        self.in_flight.first_key_value().map(|((at, _), _)| *at)
    }

    fn deliver(&mut self, now: Time) -> Vec<(usize, String)> {
        let mut lines = Vec::new();
        while let Some(entry) = self.in_flight.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, id), InFlightMessage { sent, from, to, source, body }) = entry.remove_entry();
            let mut arrival = Ok(now);
            match to {
                Participant::Node(node) if self.is_cut(from, node) => arrival = Err("the link was cut"),
                Participant::Node(node) if !self.nodes[node].running => arrival = Err("nobody was there"),
                Participant::Node(node) => {
                    // Names need no escapes.
                    let dest = &self.names[node];
                    let body = &body.text;
                    lines.push((
                        node,
                        format!(r#"{{"id":{id},"src":"{source}","dest":"{dest}","body":{body}}}"#) + "\n",
                    ));
                }
                Participant::Client(0) => self.handshake_reply(now, from, &body.value),
                Participant::Client(client) => self.reply(now, from, client, &body),
                Participant::Service(service) => {
                    let answer = self.services.answer(service, &source, &body);
                    let reply_to = self.find(&source).unwrap_or(from);
                    self.send(now, to, reply_to, None, answer);
                }
            }
            self.log_message(sent, from, to, arrival, body.value);
        }
        lines
    }

    fn take_replies(&mut self) -> Vec<(u32, String)> {
        std::mem::take(&mut self.replies)
    }

    fn violations(&self) -> Vec<(NodeId, String)> {
        let counted = self.violations.iter().map(|ProtocolViolation { node, text, times }| match times {
            1 => (*node, text.clone()),
            _ => (*node, format!("{text} ({times} times)")),
        });
        let unavailable = self.availability.and_then(|required| self.success.below(required));
        counted
            .chain(self.success.missing().chain(unavailable).map(|(node, text)| (NodeId(node as u16), text)))
            .collect()
    }

    fn fatal_error(&self) -> Option<String> {
        self.fatal.clone().or_else(|| self.storm.error())
    }

    fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        self.rules.insert((from, to), rule);
    }

    fn counters(&self, from: usize, to: usize) -> LinkCounters {
        self.counters.get(&(from, to)).cloned().unwrap_or_default()
    }

    fn statistics(&self, operations: u64) -> Vec<String> {
        let mut notes = vec![self.message_counts.describe(operations)];
        notes.extend(self.availability.map(|_| format!("availability: {}", self.success.availability())));
        if let Some(latencies) = self.stable_latency.latencies() {
            notes.push(latencies.describe());
            let is_challenge = self.nodes.len() == 25 && self.settings.latency == Duration::from_millis(100);
            if is_challenge && self.settings.dialect == MaelstromWorkload::Broadcast {
                notes.extend(statistics::challenges(&self.message_counts, operations, &latencies));
            }
        }
        notes
    }
}

fn truncated(text: &str) -> String {
    base::text::shortened(text, 80)
}

#[cfg(test)]
mod tests;
