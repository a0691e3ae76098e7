//! Copies the bytes that a client sends and receives, whatever its driver and the backend are.

use std::sync::{Arc, Mutex};

use base::thread::lock;
use base::{NodeId, Time};
use history::{Answer, Invocation, Request};
use proto::client::{Client, ConnectionEnd, Effect, Effects};
use proto::{Target, TimerId, Token};

/// One operation of a trial.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The operation.
    pub invocation: Invocation,
    /// The name of its step, if it is one of a scenario.
    pub step: Option<String>,
    /// How often it was sent. The other fields are about the last attempt.
    pub attempts: usize,
    /// What was sent and received, in order. It may contain secrets.
    pub transfers: Vec<Transfer>,
    /// The driver's parsed response; `None` if the operation was never sent.
    pub answer: Option<Answer>,
    /// Notes on what the virtual user skipped, chose or paused for before the operation.
    pub notes_before: Vec<String>,
    /// Such notes from after the operation.
    pub notes_after: Vec<String>,
    /// Whether its step was sent before, in a loop or a poll.
    pub is_repeated: bool,
}

/// Bytes between the client and one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The node.
    pub node: NodeId,
    /// Whether the client sent them.
    pub is_request: bool,
    /// The bytes, before TLS.
    pub bytes: Vec<u8>,
}

impl Exchange {
    /// Whether the system has answered, and the driver has understood it.
    pub fn is_answered(&self) -> bool {
        self.answer.as_ref().is_some_and(|answer| answer.completion.is_answer())
    }

    /// Whether it was answered, and passed the checks of its step.
    pub fn is_success(&self) -> bool {
        let has_remark = |answer: &Answer| ["wrong", "redirect"].iter().any(|name| answer.body.get(name).is_some());
        self.is_answered() && self.answer.as_ref().is_some_and(|answer| !has_remark(answer))
    }
}

/// A call to a node that a trial has made after its operations.
#[derive(Clone, Debug)]
pub struct CallTrial {
    /// Which call it is.
    pub call: TriedCall,
    /// The node.
    pub node: NodeId,
    /// Why it has failed, if it has.
    pub error: Option<String>,
}

/// The calls that a plan can define for its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TriedCall {
    /// The read of a replica's data.
    Replica,
    /// The read of its log.
    ReplicaLog,
    /// The operator's action with this name.
    Action(String),
}

/// What the script of a workload has tried, a line each, or why the plan is not ready for a run.
pub type ScriptTrial = Result<Vec<String>, String>;

/// The record of a trial, shared between its client, its sender and its caller.
#[derive(Clone, Default)]
pub(crate) struct Tap(Arc<Mutex<Recording>>);

#[derive(Default)]
struct Recording {
    /// The transfers of the current operation.
    transfers: Vec<Transfer>,
    /// The client reports the current operation as text, so its bytes are left out.
    is_transcribed: bool,
    exchanges: Vec<Exchange>,
    calls: Vec<CallTrial>,
    script_trial: Option<ScriptTrial>,
}

impl Tap {
    /// Wraps a client, so that its bytes are recorded.
    pub(crate) fn wrap(&self, inner: Box<dyn Client>) -> Box<dyn Client> {
        Box::new(TappedClient { inner, tap: self.clone(), unconsumed: Vec::new(), first_socket: NodeId(u16::MAX) })
    }

    /// The callback with which clients of binary protocols report messages as text.
    pub(crate) fn transcript(&self) -> sut::Transcript {
        let tap = self.clone();
        Arc::new(move |node, is_request, text| {
            let mut recording = lock(&tap.0);
            if !std::mem::replace(&mut recording.is_transcribed, true) {
                recording.transfers.clear();
            }
            recording.transfers.push(Transfer { node, is_request, bytes: text.to_vec() });
        })
    }

    pub(crate) fn take_transfers(&self) -> Vec<Transfer> {
        lock(&self.0).is_transcribed = false;
        std::mem::take(&mut lock(&self.0).transfers)
    }

    pub(crate) fn add_exchange(&self, exchange: Exchange) {
        lock(&self.0).exchanges.push(exchange);
    }

    /// Adds notes to the last exchange, if there is one.
    pub(crate) fn add_notes(&self, notes: &mut Vec<String>) {
        lock(&self.0).exchanges.last_mut().into_iter().for_each(|last| last.notes_after.append(notes));
    }

    pub(crate) fn take_exchanges(&self) -> Vec<Exchange> {
        std::mem::take(&mut lock(&self.0).exchanges)
    }

    pub(crate) fn add_call(&self, call: CallTrial) {
        lock(&self.0).calls.push(call);
    }

    pub(crate) fn take_calls(&self) -> Vec<CallTrial> {
        std::mem::take(&mut lock(&self.0).calls)
    }

    pub(crate) fn set_script_trial(&self, trial: ScriptTrial) {
        lock(&self.0).script_trial = Some(trial);
    }

    pub(crate) fn take_script_trial(&self) -> Option<ScriptTrial> {
        lock(&self.0).script_trial.take()
    }

    fn record(&self, node: NodeId, is_request: bool, bytes: &[u8]) {
        let Recording { transfers, is_transcribed, .. } = &mut *lock(&self.0);
        match transfers.last_mut() {
            _ if *is_transcribed => {}
            Some(last) if (last.node, last.is_request) == (node, is_request) => last.bytes.extend_from_slice(bytes),
            _ if bytes.is_empty() => {}
            _ => transfers.push(Transfer { node, is_request, bytes: bytes.to_vec() }),
        }
    }
}

struct TappedClient {
    inner: Box<dyn Client>,
    tap: Tap,
    /// By node: how many received bytes the engine will offer again. They are recorded already.
    unconsumed: Vec<usize>,
    /// The first of the second connections. The client transcribes what they carry.
    first_socket: NodeId,
}

impl TappedClient {
    /// Calls the client, and records what it writes.
    fn call<T>(&mut self, effects: &mut Effects, call: impl FnOnce(&mut dyn Client, &mut Effects) -> T) -> T {
        let before = effects.effects.len();
        let result = call(&mut *self.inner, effects);
        for effect in &effects.effects[before..] {
            match *effect {
                Effect::Write { node, start, end } if node < self.first_socket => {
                    self.tap.record(node, true, &effects.bytes[start..end]);
                }
                Effect::Close(node) => *self.unconsumed(node) = 0,
                _ => {}
            }
        }
        result
    }

    fn unconsumed(&mut self, node: NodeId) -> &mut usize {
        self.unconsumed.resize(self.unconsumed.len().max(node.index() + 1), 0);
        &mut self.unconsumed[node.index()]
    }
}

impl Client for TappedClient {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.call(effects, |client, effects| client.invoke(now, token, request, target, effects));
    }

    fn ask(&mut self, now: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        self.call(effects, |client, effects| client.ask(now, token, invocation, target, effects));
    }

    fn set_trace(&mut self, id: u128) -> bool {
        self.inner.set_trace(id)
    }

    fn retire(&mut self, now: Time, node: NodeId, effects: &mut Effects) {
        self.call(effects, |client, effects| client.retire(now, node, effects));
    }

    fn abandon(&mut self, token: Token, effects: &mut Effects) {
        self.call(effects, |client, effects| client.abandon(token, effects));
    }

    fn receive(&mut self, now: Time, node: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let recorded = std::mem::replace(self.unconsumed(node), bytes.len());
        if node < self.first_socket {
            self.tap.record(node, false, bytes.get(recorded..).unwrap_or_default());
        }
        let consumed = self.call(effects, |client, effects| client.receive(now, node, bytes, effects));
        *self.unconsumed(node) = self.unconsumed(node).saturating_sub(consumed);
        consumed
    }

    fn lost(&mut self, now: Time, node: NodeId, unsent: bool, effects: &mut Effects) {
        self.ended(now, node, &ConnectionEnd { unsent, ..ConnectionEnd::default() }, effects);
    }

    fn ended(&mut self, now: Time, node: NodeId, end: &ConnectionEnd<'_>, effects: &mut Effects) {
        *self.unconsumed(node) = 0;
        self.call(effects, |client, effects| client.ended(now, node, end, effects));
    }

    fn timer(&mut self, now: Time, timer: TimerId, effects: &mut Effects) {
        self.call(effects, |client, effects| client.timer(now, timer, effects));
    }

    fn extra_endpoints(&self) -> usize {
        self.inner.extra_endpoints()
    }

    fn use_second_connections(&mut self, first: NodeId) -> bool {
        self.first_socket = first;
        self.inner.use_second_connections(first)
    }
}
