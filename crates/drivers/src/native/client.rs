//! A sans-IO client with one operation in flight. It finds a node that serves the operation, and
//! moves to another only while the operation has certainly had no effect.

use std::ops::Range;
use std::time::Duration;

use base::{NodeId, Time};
use history::{Answer, Completion, ErrorKind, Invocation, Request};
use proto::client::{Client, ConnectionEnd, Effects};
use proto::padding::Padding;
use proto::{Target, TimerId, Token};

use crate::native::operation::Operation;
use crate::native::protocol::{Progress, Protocol, Role, error_answer};
use crate::native::templates::DataType;

/// An operation that no node serves fails after this pause. Otherwise a closed loop would flood a
/// recovering server with logins.
const REFUSAL_PAUSE: Duration = Duration::from_millis(50);
/// How many redirects an operation may follow, beyond one for each candidate.
const SPARE_REDIRECTS: usize = 4;

/// The client of one process.
pub struct RoutingClient<P> {
    protocol: P,
    nodes: usize,
    /// By endpoint: the server's role, if there is a session.
    sessions: Vec<Option<Role>>,
    /// The primary that served the last operation.
    primary: Option<NodeId>,
    /// The endpoints that are tried in turn while no primary is known: the extra ones if there are
    /// any, or else the nodes.
    candidates: Range<usize>,
    turn: usize,
    operation: Operation,
    attempt: Option<Attempt>,
}

/// The routing state of the operation in flight.
struct Attempt {
    token: Token,
    target: Target,
    node: NodeId,
    stage: AttemptStage,
    refusals: usize,
    redirects: usize,
    /// The most informative refusal so far.
    refusal: Option<Answer>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AttemptStage {
    Connecting,
    Sent,
    Pausing,
}

impl<P: Protocol> RoutingClient<P> {
    /// A client of `nodes` servers. The `extra` endpoints after them redirect to the primary.
    pub fn new(protocol: P, data: DataType, nodes: usize, extra: usize) -> Self {
        RoutingClient {
            protocol,
            nodes,
            sessions: vec![None; nodes + extra],
            primary: None,
            candidates: if extra > 0 { nodes..nodes + extra } else { 0..nodes },
            turn: 0,
            operation: Operation::new(data),
            attempt: None,
        }
    }

    /// Sets how the values of registers are padded and verified.
    pub fn with_padding(mut self, padding: Padding) -> Self {
        self.operation.padding = padding;
        self
    }

    fn presumed_primary(&self) -> NodeId {
        self.primary.unwrap_or(NodeId((self.candidates.start + self.turn % self.candidates.len()) as u16))
    }

    fn needs_primary(&self, target: Target) -> bool {
        match target {
            Target::Leader => true,
            Target::Node(_) => self.operation.writes(),
            Target::Only(_) => false,
        }
    }

    /// Sends the operation to a node, after logging in or checking its role if needed.
    fn route_to(&mut self, node: NodeId, effects: &mut Effects) {
        let Some(attempt) = &mut self.attempt else { return };
        attempt.node = node;
        attempt.stage = AttemptStage::Connecting;
        let target = attempt.target;
        match self.sessions[node.index()] {
            None => self.protocol.log_in(node, effects),
            Some(Role::Replica) if self.needs_primary(target) => self.protocol.check_role(node, effects),
            Some(_) => self.send(effects),
        }
    }

    fn send(&mut self, effects: &mut Effects) {
        let Some(attempt) = &mut self.attempt else { return };
        attempt.stage = AttemptStage::Sent;
        self.operation.restart();
        self.protocol.send(attempt.node, &mut self.operation, effects);
    }

    fn advance(&mut self, node: NodeId, progress: Progress, effects: &mut Effects) {
        let Some(attempt) = &mut self.attempt else { return };
        let target = attempt.target;
        match progress {
            Progress::Pending => {}
            Progress::Ready(role) => {
                self.sessions[node.index()] = Some(role);
                if role == Role::Replica && self.needs_primary(target) {
                    return self.try_another(no_leader("no node accepts writes"), effects);
                }
                self.send(effects);
            }
            Progress::Done(answer) => {
                if node.index() < self.nodes && self.sessions[node.index()] == Some(Role::Primary) {
                    self.primary = Some(node);
                }
                self.finish(answer, effects);
            }
            Progress::Broken(answer) => {
                self.close(node, effects);
                self.avoid(node);
                self.finish(answer, effects);
            }
            Progress::Refused(answer) => {
                self.close(node, effects);
                self.try_another(answer, effects);
            }
            Progress::Redirected(to) => {
                attempt.redirects += 1;
                if matches!(target, Target::Only(_)) || attempt.redirects > self.candidates.len() + SPARE_REDIRECTS {
                    return self.finish(no_leader(&format!("{node} redirects to {to}")), effects);
                }
                self.route_to(to, effects);
            }
        }
    }

    /// Handles a refusal: tries the next candidate, or gives up.
    fn try_another(&mut self, refusal: Answer, effects: &mut Effects) {
        let Some(attempt) = &mut self.attempt else { return };
        // A wrong password would be wrong everywhere.
        let is_final = matches!(refusal.completion.error, ErrorKind::Other | ErrorKind::Malformed);
        let gives_reason =
            |answer: &Answer| !matches!(answer.completion.error, ErrorKind::Unreachable | ErrorKind::NoLeader);
        if gives_reason(&refusal) || !attempt.refusal.as_ref().is_some_and(gives_reason) {
            attempt.refusal = Some(refusal);
        }
        attempt.refusals += 1;
        // The first refusal may be that of a node that is no candidate.
        let gives_up =
            is_final || matches!(attempt.target, Target::Only(_)) || attempt.refusals > self.candidates.len();
        let node = attempt.node;
        if gives_up {
            attempt.stage = AttemptStage::Pausing;
            effects.set_timer(TimerId(0), REFUSAL_PAUSE);
        }
        self.avoid(node);
        if !gives_up {
            self.route_to(self.presumed_primary(), effects);
        }
    }

    /// Stops preferring a node that has failed.
    fn avoid(&mut self, node: NodeId) {
        self.primary.take_if(|primary| *primary == node);
        self.turn += 1;
        self.protocol.forget_shards();
    }

    fn close(&mut self, node: NodeId, effects: &mut Effects) {
        self.sessions[node.index()] = None;
        effects.close(node);
    }

    fn finish(&mut self, answer: Answer, effects: &mut Effects) {
        if let Some(attempt) = self.attempt.take() {
            effects.answer(attempt.token, answer);
        }
    }

    /// The stage of the operation, if it waits for this node.
    fn stage_on(&self, node: NodeId) -> Option<AttemptStage> {
        let attempt = self.attempt.as_ref()?;
        (attempt.node == node && attempt.stage != AttemptStage::Pausing).then_some(attempt.stage)
    }
}

fn no_leader(text: &str) -> Answer {
    error_answer(Completion::fail(ErrorKind::NoLeader), text)
}

impl<P: Protocol> Client for RoutingClient<P> {
    fn invoke(&mut self, now: Time, token: Token, request: &Request, target: Target, effects: &mut Effects) {
        self.ask(now, token, &(*request).into(), target, effects);
    }

    fn ask(&mut self, _: Time, token: Token, invocation: &Invocation, target: Target, effects: &mut Effects) {
        if !self.operation.load(invocation) {
            return effects.complete(token, Completion::fail(ErrorKind::Other));
        }
        let owner = self.protocol.locate(&self.operation);
        let node = match target {
            Target::Only(node) => node,
            Target::Node(node) if self.sessions[node.index()] != Some(Role::Replica) || !self.operation.writes() => {
                node
            }
            _ => owner.unwrap_or_else(|| self.presumed_primary()),
        };
        let stage = AttemptStage::Connecting;
        self.attempt = Some(Attempt { token, target, node, stage, refusals: 0, redirects: 0, refusal: None });
        self.route_to(node, effects);
    }

    fn abandon(&mut self, token: Token, effects: &mut Effects) {
        if let Some(attempt) = self.attempt.take_if(|attempt| attempt.token == token) {
            // A late reply on this connection would be taken for that of the next operation.
            self.close(attempt.node, effects);
            self.avoid(attempt.node);
        }
    }

    fn receive(&mut self, _: Time, node: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let mut consumed = 0;
        while consumed < bytes.len() {
            if self.stage_on(node).is_none() {
                // Unsolicited bytes, such as the last message of a server that shuts down.
                self.close(node, effects);
                return bytes.len();
            }
            let received = self.protocol.receive(node, &bytes[consumed..], &mut self.operation, effects);
            let Some((length, progress)) = received else { break };
            let ends_session = matches!(progress, Progress::Broken(_) | Progress::Refused(_));
            self.advance(node, progress, effects);
            consumed = if ends_session { bytes.len() } else { consumed + length };
        }
        consumed
    }

    fn lost(&mut self, now: Time, node: NodeId, unsent: bool, effects: &mut Effects) {
        self.ended(now, node, &ConnectionEnd { unsent, last_unsent: unsent, ..ConnectionEnd::default() }, effects);
    }

    fn ended(&mut self, _: Time, node: NodeId, end: &ConnectionEnd<'_>, effects: &mut Effects) {
        self.sessions[node.index()] = None;
        let completion = match self.stage_on(node) {
            None => return,
            Some(AttemptStage::Sent) if self.operation.writes() && self.protocol.is_in_doubt(end.last_unsent) => {
                Completion::info(ErrorKind::Disconnected)
            }
            Some(AttemptStage::Sent) if node.index() < self.nodes => Completion::fail(ErrorKind::Disconnected),
            Some(_) => {
                let text = if end.unsent {
                    ""
                } else {
                    "the server hung up before the login; check `client.kind` and `client.tls`"
                };
                return self.try_another(error_answer(Completion::fail(ErrorKind::Unreachable), text), effects);
            }
        };
        self.avoid(node);
        self.finish(completion.into(), effects);
    }

    fn timer(&mut self, _: Time, _: TimerId, effects: &mut Effects) {
        let pausing = self.attempt.as_mut().filter(|attempt| attempt.stage == AttemptStage::Pausing);
        if let Some(refusal) = pausing.and_then(|attempt| attempt.refusal.take()) {
            self.finish(refusal, effects);
        }
    }

    fn extra_endpoints(&self) -> usize {
        self.sessions.len() - self.nodes
    }
}
