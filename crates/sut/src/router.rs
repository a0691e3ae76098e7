//! The interface to nodes that have no sockets and exchange lines on standard input and output.
//!
//! The backend runs the programs and owns the clock. The driver's [`MessageRouter`] is their
//! network: it is pure, and decides where each line goes and when it arrives.

use std::any::Any;
use std::time::Duration;

use base::{NodeId, Seed, Time};
use fault::LinkRule;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::links::LinkCounters;

/// A line protocol between nodes, with the settings of one plan.
pub trait StdioProtocol: Any {
    /// The network of one run, whose clients wait for `timeout`.
    fn router(&self, timeout: Duration, seed: Seed) -> Box<dyn MessageRouter>;

    /// The mean latency of a message between two nodes.
    fn latency(&self) -> Duration;

    /// What to print while the nodes run.
    fn log_settings(&self) -> LogSettings;

    /// Picks the messages of a run that explain these operations. Without operations it picks an
    /// example that begins after `start`. `log` is ordered by the time of sending.
    fn trace(&self, log: &[MessageRecord], operations: &[SentOperation], start: Time) -> MessageTrace;
}

/// Carries lines between nodes and clients. Nodes are given by index, clients by connection group.
pub trait MessageRouter {
    /// A node was started or restarted.
    fn node_started(&mut self, now: Time, node: usize);

    /// A node was killed.
    fn node_stopped(&mut self, node: usize);

    /// Whether a node has completed the protocol's handshake.
    ///
    /// # Errors
    /// If the node has not answered the handshake yet.
    fn ready(&self, node: usize) -> Result<(), String>;

    /// A node wrote to its standard output.
    fn node_output(&mut self, now: Time, node: usize, bytes: &[u8]);

    /// A client sends a request.
    fn client_request(&mut self, now: Time, client: u32, node: usize, body: &str);

    /// When the next message arrives.
    fn next_delivery(&self) -> Option<Time>;

    /// Takes the lines that have reached nodes by now.
    fn deliver(&mut self, now: Time) -> Vec<(usize, String)>;

    /// Takes the lines that have reached clients.
    fn take_replies(&mut self) -> Vec<(u32, String)>;

    /// Takes the records of the messages that have arrived or were lost.
    fn take_log(&mut self) -> Vec<MessageRecord>;

    /// Replaces the rule of a directed link.
    fn set_link(&mut self, from: usize, to: usize, rule: LinkRule);

    /// The traffic of a directed link so far.
    fn counters(&self, from: usize, to: usize) -> LinkCounters;

    /// Whether the replicas have converged, so that the settle phase may end. If not, probes them.
    fn probe_convergence(&mut self, now: Time) -> bool;

    /// Why the run cannot finish, if nodes send or print endlessly.
    fn fatal_error(&self) -> Option<String>;

    /// How nodes have violated the protocol.
    fn violations(&self) -> Vec<(NodeId, String)>;

    /// Notes for the report, such as messages per operation.
    fn statistics(&self, operations: u64) -> Vec<String>;
}

/// Which output of stdio nodes is printed during a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogSettings {
    /// Their standard error.
    pub stderr: bool,
    /// Every message when it is sent.
    pub sent: bool,
    /// Every message when it arrives.
    pub received: bool,
}

/// A line of `messages.jsonl`: one message, and whether it arrived.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageRecord {
    /// When it was sent.
    pub sent_ns: u64,
    /// When it arrived; `None` if it was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub came_ns: Option<u64>,
    /// Why it was lost.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub lost: String,
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// Its content.
    pub body: Value,
}

impl MessageRecord {
    /// The file of the run folder that has these records.
    pub const FILE: &str = "messages.jsonl";

    /// A message with the time of its arrival, or the reason for its loss.
    pub fn new(sent: Time, arrival: Result<Time, &str>, from: String, to: String, body: Value) -> MessageRecord {
        let came_ns = arrival.ok().map(Time::nanos);
        let lost = arrival.err().unwrap_or_default().to_string();
        MessageRecord { sent_ns: sent.nanos(), came_ns, lost, from, to, body }
    }
}

/// An operation of a counterexample: when it was sent, and the name of the node that got it.
pub type SentOperation = (Time, String);

/// The messages that a report shows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MessageTrace {
    /// In the order of sending, each with a short label.
    pub messages: Vec<(MessageRecord, String)>,
    /// What they show, in sentences.
    pub explanation: Vec<String>,
}
