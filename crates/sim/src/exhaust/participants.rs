//! Interns and steps the participants, messages and oracle states of a cluster during model
//! checking.
//!
//! This is the only part of the model checker that is generic over the protocol. The rest sees
//! numbers, so a new protocol compiles only this file again.

use std::hash::{Hash, Hasher};

use base::{Fingerprint, NodeId, Time};
use proto::{Actor, Address, Input, Oracle, Protocol, TimerId, Token};

use super::environment::{Environment, StepEffects};
use super::intern::Interner;
use super::model::PropertyViolation;
use super::scope::{Disk, Scope};
use crate::event::ParticipantId;

/// An event that one participant handles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ActorEvent {
    /// A message arrives, by its number.
    Deliver(u32),
    /// A timer fires.
    Timer(TimerId),
    /// A client invokes its n-th operation.
    Invoke(u32),
    /// A client abandons its n-th operation.
    Abandon(u32),
    /// The participant's writes become durable.
    Sync,
    /// A server crashes, and this many of its unsynced writes survive.
    Crash(u8),
    /// A server boots.
    Restart,
}

impl ActorEvent {
    /// The event packed into a word. Equal words mean equal events.
    pub(super) fn word(self) -> u64 {
        let (tag, number) = match self {
            ActorEvent::Deliver(message_id) => (0, message_id),
            ActorEvent::Timer(timer) => (1, timer.0),
            ActorEvent::Invoke(operation) => (2, operation),
            ActorEvent::Abandon(operation) => (3, operation),
            ActorEvent::Sync => (4, 0),
            ActorEvent::Crash(kept) => (5, u32::from(kept)),
            ActorEvent::Restart => (6, 0),
        };
        tag << 32 | u64::from(number)
    }
}

/// The result of handling an event.
#[derive(Clone, Debug)]
pub(super) struct Transition {
    /// The id of the participant's next state.
    pub next: u32,
    /// Messages that it sent.
    pub sent: Box<[u32]>,
    /// Operations that it completed.
    pub completed: Box<[(u32, history::Completion)]>,
    /// Whether the event had any effect.
    pub has_effect: bool,
}

/// The protocol-independent facts about a participant.
#[derive(Clone, Debug)]
pub(super) struct ParticipantInfo {
    pub hash: u64,
    pub up: bool,
    /// Whether it halted permanently.
    pub halted: bool,
    pub timers: Box<[TimerId]>,
    /// Writes that are not durable.
    pub unsynced: usize,
    pub epoch: u64,
}

/// The protocol-independent facts about a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct MessageInfo {
    pub hash: u64,
    pub from: u8,
    pub to: u8,
}

/// A type-erased [`Participants`].
pub(super) trait DynParticipants: Send + Sync {
    /// The state of participant `who` before its first boot. A `local` is the id of such an
    /// interned participant state.
    fn initial_local(&self, who: usize) -> u32;
    fn step(&self, who: usize, local: u32, actor_event: ActorEvent) -> Transition;
    fn info(&self, local: u32) -> &ParticipantInfo;
    fn header(&self, message_id: u32) -> MessageInfo;
    fn initial_oracles(&self) -> u32;
    /// The oracles' state after a server's step, given their state before it.
    fn step_oracles(&self, oracle_state: u32, who: usize, local: u32, actor_event: ActorEvent) -> u32;
    /// The hash of an oracle state, and its violation if it has one.
    fn oracle_status(&self, oracle_state: u32) -> (u64, Option<&PropertyViolation>);
    /// Renders the effects of a step.
    fn render_event(&self, who: usize, local: u32, actor_event: ActorEvent) -> Vec<String>;
    fn describe(&self, message_id: u32) -> String;
    /// The numbers of interned participant states, messages and oracle states.
    fn kept(&self) -> (usize, usize, usize);
}

pub(super) struct Participants<P: Protocol> {
    protocol: P,
    scope: Scope,
    locals: Interner<(LocalState<P>, ParticipantInfo)>,
    messages: Interner<(MessageInfo, P::Message)>,
    oracle_states: Interner<OracleState<P::Server>>,
    initial_oracles: u32,
}

/// One participant and its environment.
struct LocalState<P: Protocol> {
    role: Option<Role<P>>,
    environment: Environment<P::Message>,
}

enum Role<P: Protocol> {
    Server(P::Server),
    Client(P::Client),
}

/// The state of the oracles.
struct OracleState<S> {
    oracles: Vec<Box<dyn Oracle<S>>>,
    hash: u64,
    broken: Option<PropertyViolation>,
}

/// Called with a server after each of its steps, or with `None` when it crashes.
type StepObserver<'a, S> = &'a mut dyn FnMut(Option<&S>);

impl<P: Protocol> Participants<P>
where
    P::Server: Send + Sync,
    P::Client: Sync,
    P::Message: Sync,
{
    /// The participants of `scope`, and the names of the oracles that cannot be copied.
    pub(super) fn new(protocol: P, scope: Scope) -> (Self, Vec<&'static str>) {
        let all = protocol.oracles();
        let unchecked = all.iter().filter(|oracle| oracle.fork().is_none()).map(|oracle| oracle.name()).collect();
        let oracles = all.iter().filter_map(|oracle| oracle.fork()).collect();
        let oracle_states = Interner::new();
        let initial_oracles = oracle_states.number(0, || OracleState { oracles, hash: 0, broken: None });
        let locals = Interner::new();
        let messages = Interner::new();
        (Participants { protocol, scope, locals, messages, oracle_states, initial_oracles }, unchecked)
    }

    /// Whether the participant can be copied and hashed.
    pub(super) fn is_supported(&self, local: u32) -> bool {
        self.locals.get(local).0.fingerprint(self.horizon(), true).is_some()
    }

    fn horizon(&self) -> Time {
        Time::ZERO + self.scope.horizon
    }

    fn intern_local(&self, local: LocalState<P>) -> u32 {
        // Actors without a fingerprint are rejected before the search: see `is_supported`.
        let hash = local.fingerprint(self.horizon(), self.scope.crashes > 0).unwrap_or_default();
        self.locals.number(hash, || {
            let info = local.info(hash);
            (local, info)
        })
    }

    /// Computes the result of an event, before it is interned.
    fn perform(
        &self,
        who: usize,
        local: u32,
        actor_event: ActorEvent,
        observer: StepObserver<'_, P::Server>,
    ) -> (LocalState<P>, StepEffects<P::Message>) {
        let mut local = self.locals.get(local).0.copy();
        let mut effects = StepEffects::default();
        match actor_event {
            ActorEvent::Restart => self.boot(who, &mut local, &mut effects, observer),
            ActorEvent::Crash(kept) => {
                local.environment.crash(usize::from(kept));
                local.role = None;
                observer(None);
            }
            ActorEvent::Sync => {
                let input = local.environment.sync(&mut effects);
                input.into_iter().for_each(|input| local.step(input, &mut effects, observer));
            }
            ActorEvent::Deliver(message_id) => {
                let (header, message) = self.messages.get(message_id);
                let from = self.address(usize::from(header.from));
                local.step(Input::Message { from, message: message.clone() }, &mut effects, observer);
            }
            ActorEvent::Timer(timer) => {
                let input = local.environment.fire(timer);
                local.step(input, &mut effects, observer);
            }
            ActorEvent::Invoke(operation) => {
                let (request, target) = self.scope.clients[who - self.scope.servers][operation as usize];
                local.step(Input::Invoke { token: Token(operation), request, target }, &mut effects, observer);
            }
            ActorEvent::Abandon(operation) => local.step(Input::Abandon(Token(operation)), &mut effects, observer),
        }
        self.settle(who, &mut local, &mut effects, observer);
        (local, effects)
    }

    fn boot(
        &self,
        who: usize,
        local: &mut LocalState<P>,
        effects: &mut StepEffects<P::Message>,
        observer: StepObserver<'_, P::Server>,
    ) {
        let protocol = &self.protocol;
        local.role = Some(if who < self.scope.servers {
            let server = local.environment.boot(effects, |disk, ctx| protocol.boot(NodeId(who as u16), disk, ctx));
            observer(Some(&server));
            Role::Server(server)
        } else {
            Role::Client(local.environment.boot(effects, |_, ctx| protocol.client(ctx)))
        });
    }

    /// Syncs immediate disks, and crashes the participant if it halted.
    fn settle(
        &self,
        who: usize,
        local: &mut LocalState<P>,
        effects: &mut StepEffects<P::Message>,
        observer: StepObserver<'_, P::Server>,
    ) {
        let is_immediate = who >= self.scope.servers || self.scope.disk == Disk::Immediate;
        while is_immediate && let Some(input) = local.environment.sync(effects) {
            local.step(input, effects, observer);
        }
        if local.environment.halted && local.role.take().is_some() {
            local.environment.crash(0);
            observer(None);
        }
    }

    fn address(&self, who: usize) -> Address {
        ParticipantId(who as u16).address(self.scope.servers)
    }

    /// Interns a message, if its recipient exists.
    fn intern_message(&self, from: usize, to: Address, message: P::Message) -> Option<u32> {
        let to = ParticipantId::at(to, self.scope.servers).index();
        (to < self.scope.servers + self.scope.clients.len()).then(|| {
            let hash = Fingerprint::of(&(from as u64, to as u64, &message));
            let header = MessageInfo { hash, from: from as u8, to: to as u8 };
            self.messages.number(hash, || (header, message))
        })
    }
}

impl<P: Protocol> DynParticipants for Participants<P>
where
    P::Server: Send + Sync,
    P::Client: Sync,
    P::Message: Sync,
{
    fn initial_local(&self, who: usize) -> u32 {
        self.intern_local(LocalState { role: None, environment: Environment::new(who as u8) })
    }

    fn step(&self, who: usize, local: u32, actor_event: ActorEvent) -> Transition {
        let (after, effects) = self.perform(who, local, actor_event, &mut |_| {});
        let next = self.intern_local(after);
        let sent: Box<[u32]> =
            effects.sent.into_iter().filter_map(|(to, message)| self.intern_message(who, to, message)).collect();
        let completed = effects.completed.into_boxed_slice();
        let has_effect = next != local || !sent.is_empty() || !completed.is_empty();
        Transition { next, sent, completed, has_effect }
    }

    fn info(&self, local: u32) -> &ParticipantInfo {
        &self.locals.get(local).1
    }

    fn header(&self, message_id: u32) -> MessageInfo {
        self.messages.get(message_id).0
    }

    fn initial_oracles(&self) -> u32 {
        self.initial_oracles
    }

    fn step_oracles(&self, oracle_state: u32, who: usize, local: u32, actor_event: ActorEvent) -> u32 {
        let before = self.oracle_states.get(oracle_state);
        if who >= self.scope.servers || before.oracles.is_empty() {
            return oracle_state;
        }
        let mut oracles: Vec<_> = before.oracles.iter().filter_map(|oracle| oracle.fork()).collect();
        let node = NodeId(who as u16);
        let mut broken = before.broken.clone();
        self.perform(who, local, actor_event, &mut |server| match server {
            None => oracles.iter_mut().for_each(|oracle| oracle.after_crash(Time::ZERO, node)),
            Some(server) => {
                for oracle in &mut oracles {
                    if let Err(sentence) = oracle.after_step(Time::ZERO, node, server) {
                        broken.get_or_insert(PropertyViolation { property: oracle.name().into(), sentence });
                    }
                }
            }
        });
        let mut hash = Fingerprint::new();
        oracles.iter().for_each(|oracle| oracle.fingerprint(&mut hash));
        broken.as_ref().map(|broken| &broken.property).hash(&mut hash);
        let hash = hash.finish();
        self.oracle_states.number(hash, || OracleState { oracles, hash, broken })
    }

    fn oracle_status(&self, oracle_state: u32) -> (u64, Option<&PropertyViolation>) {
        let OracleState { hash, broken, .. } = self.oracle_states.get(oracle_state);
        (*hash, broken.as_ref())
    }

    fn render_event(&self, who: usize, local: u32, actor_event: ActorEvent) -> Vec<String> {
        let before = self.locals.get(local).0.role_and_epoch();
        let (after, effects) = self.perform(who, local, actor_event, &mut |_| {});
        let address = self.address(who);
        let mut lines: Vec<String> = effects.labels.iter().map(|label| format!("{address}: {label}")).collect();
        match (before, after.role_and_epoch()) {
            (Some((old, _)), Some((new, epoch))) if old != new => {
                lines.push(format!("{address}: {old} → {new}, epoch {epoch}"));
            }
            (None, Some((new, epoch))) if !new.is_empty() => {
                lines.push(format!("{address}: boots as {new}, epoch {epoch}"));
            }
            _ => {}
        }
        lines
    }

    fn describe(&self, message_id: u32) -> String {
        let (header, message) = self.messages.get(message_id);
        let (from, to) = (self.address(usize::from(header.from)), self.address(usize::from(header.to)));
        format!("{from} → {to}  {message:?}")
    }

    fn kept(&self) -> (usize, usize, usize) {
        (self.locals.len(), self.messages.len(), self.oracle_states.len())
    }
}

impl<P: Protocol> LocalState<P> {
    /// A copy. The actor of a participant that cannot be copied is missing from it.
    fn copy(&self) -> Self {
        let role = self.role.as_ref().and_then(|role| match role {
            Role::Server(server) => server.fork().map(Role::Server),
            Role::Client(client) => client.fork().map(Role::Client),
        });
        LocalState { role, environment: self.environment.clone() }
    }

    fn step(
        &mut self,
        input: Input<P::Message>,
        effects: &mut StepEffects<P::Message>,
        observer: StepObserver<'_, P::Server>,
    ) {
        match &mut self.role {
            Some(Role::Server(server)) => {
                self.environment.step(server, input, true, effects);
                observer(Some(server));
            }
            Some(Role::Client(client)) => self.environment.step(client, input, false, effects),
            None => {}
        }
    }

    fn fingerprint(&self, horizon: Time, crashes: bool) -> Option<u64> {
        self.environment.fingerprint(horizon, crashes, |mut state: &mut dyn Hasher| {
            self.role.is_some().hash(&mut state);
            match &self.role {
                Some(Role::Server(server)) => server.fingerprint(state),
                Some(Role::Client(client)) => client.fingerprint(state),
                None => true,
            }
        })
    }

    fn info(&self, hash: u64) -> ParticipantInfo {
        ParticipantInfo {
            hash,
            up: self.role.is_some(),
            halted: self.environment.halted,
            timers: self.environment.timers.keys().copied().collect(),
            unsynced: self.environment.unsynced.len(),
            epoch: self.role_and_epoch().map_or(0, |(_, epoch)| epoch),
        }
    }

    fn role_and_epoch(&self) -> Option<(&'static str, u64)> {
        let Some(Role::Server(server)) = &self.role else { return None };
        let status = server.observe();
        Some((status.role, status.epoch))
    }
}
