//! The protocol-specific part of the simulator: the actors, the messages in flight and the oracles.
//!
//! It is the only generic code of the simulator, with one `step` per protocol. Everything else uses
//! it through [`DynActors`].

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base::{Bytes, ByzantineModes, Fingerprint, NodeId, Rng, Seed};
use history::Answer;
use proto::{
    Actor, Address, Barrier, ByzantineNode, Context, DiskWrite, FaultTolerance, Input, Message, Now, Observation,
    Oracle, Out, Output, Protocol, RecoveredState, TimerId, Token,
};

use crate::choices::Stream;
use crate::core::{DeferredOutput, SendOutcome, SimCore};
use crate::event::{Event, ParticipantId};
use crate::in_flight::InFlight;
use crate::panics::{PANIC, catch, install_hook};
use crate::trace::Transcript;
use crate::trigger::ObservedStep;

/// An input other than a message, without the protocol's types.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ActorEvent {
    Lost { peer: ParticipantId, unsent: bool },
    Timer(TimerId),
    Durable(Barrier),
    DiskFailed(&'static str),
    Invoke(Token),
    Abandon(Token),
}

impl ActorEvent {
    /// A number that identifies the variant, for coverage and triggers.
    fn kind(self) -> u32 {
        match self {
            ActorEvent::Lost { .. } => 2,
            ActorEvent::Timer(TimerId(timer)) => 3 + (timer << 4),
            ActorEvent::Durable(_) => 4,
            ActorEvent::DiskFailed(_) => 5,
            ActorEvent::Invoke(_) => 6,
            ActorEvent::Abandon(_) => 7,
        }
    }
}

/// A description of a participant's input, for the report if the participant panics.
#[derive(Clone, Copy)]
enum InputSummary {
    Boot,
    Message(Address, &'static str),
    Event(ActorEvent),
}

impl fmt::Display for InputSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InputSummary::Boot => f.write_str("its boot"),
            InputSummary::Message(from, kind) => write!(f, "`{kind}` from {from}"),
            InputSummary::Event(ActorEvent::Timer(timer)) => write!(f, "timer {}", timer.0),
            InputSummary::Event(ActorEvent::Lost { .. }) => f.write_str("a lost connection"),
            InputSummary::Event(ActorEvent::Durable(barrier)) => {
                write!(f, "the notification that write {} is durable", barrier.0)
            }
            InputSummary::Event(ActorEvent::DiskFailed(_)) => f.write_str("the notification that its disk failed"),
            InputSummary::Event(ActorEvent::Invoke(_)) => f.write_str("an operation to invoke"),
            InputSummary::Event(ActorEvent::Abandon(_)) => f.write_str("an operation to abandon"),
        }
    }
}

/// A type-erased [`Actors`]. A `slot` is the index of a message in [`InFlight`].
pub(crate) trait DynActors: Any {
    /// Boots a server from its recovered disk state.
    fn boot(&mut self, core: &mut SimCore, who: ParticipantId, disk: RecoveredState);
    fn add_client(&mut self, core: &mut SimCore, who: ParticipantId);
    /// Delivers a message to a participant that is up. Separate from `step` because it is the hot
    /// path. With `more_inputs`, the batch does not end after this message.
    fn deliver(&mut self, core: &mut SimCore, from: ParticipantId, to: ParticipantId, slot: u32, more_inputs: bool);
    /// Passes one input to a participant that is up. With `more_inputs`, the batch continues.
    fn step(&mut self, core: &mut SimCore, who: ParticipantId, actor_event: ActorEvent, more_inputs: bool);
    /// Whether the server, a trigger or coverage needs the notification of durable writes.
    fn wants_durable(&self, core: &SimCore, who: ParticipantId) -> bool;
    /// Drops a server's volatile state.
    fn crash(&mut self, core: &SimCore, who: ParticipantId);
    /// Makes a server Byzantine, or honest again.
    fn set_byzantine(&mut self, who: ParticipantId, modes: ByzantineModes, seed: Seed);
    /// A server's Byzantine modes, and how many messages it has tampered with.
    fn byzantine_status(&self, who: ParticipantId) -> (ByzantineModes, u64);
    fn free(&mut self, slot: u32);
    /// Copies a message to a new slot.
    fn copy(&mut self, slot: u32) -> u32;
    fn set_next_message_id(&mut self, first: u64);
    /// The name of a server's timer.
    fn timer(&self, timer: TimerId) -> String;
    /// The id of a message. Copies share the original's id.
    fn message_id(&self, slot: u32) -> u64;
    fn kind(&self, slot: u32) -> &'static str;
    /// Formats a message for the transcript.
    fn describe(&self, slot: u32, full: bool) -> String;
    /// Clones all actors, messages and oracles; `None` if an actor or oracle cannot be copied.
    fn copy_all(&self) -> Option<Box<dyn DynActors>>;
    /// A server's externally visible status.
    fn observe(&self, node: NodeId) -> Option<Observation>;
    /// How long after the last fault and operation the oracles want to check the quiescent servers.
    fn quiescence_delay(&self) -> Option<Duration>;
    /// Runs the oracles' checks of the quiescent servers.
    fn check_quiescent(&mut self, core: &mut SimCore);
    /// Prefetches the next messages to be delivered, and their recipients.
    fn prefetch(&self, core: &SimCore);
    fn fault_tolerance(&self) -> FaultTolerance;
    fn message_count(&self) -> usize;
}

pub(crate) struct Actors<P: Protocol> {
    protocol: Arc<P>,
    servers: Vec<ActorSlot<P::Server>>,
    clients: Vec<ActorSlot<P::Client>>,
    /// The output buffer that all actors share.
    out: Out<P::Message>,
    messages: InFlight<P::Message>,
    oracles: Vec<Box<dyn Oracle<P::Server>>>,
}

/// The name of the violation when clients get no responses or servers do not catch up.
pub(crate) const PROGRESS: &str = "progress";

/// The input kind of a boot.
const BOOT: u32 = 1;

/// A bit that is set in the input kinds of messages only.
const MESSAGE: u32 = 8;

/// An actor and its runtime state. `actor` is `None` while the participant is down.
struct ActorSlot<A: Actor> {
    actor: Option<A>,
    /// The barrier of the actor's last write since it booted.
    last_write: Barrier,
    rng: Rng,
    /// Set while the actor is Byzantine.
    byzantine_node: Option<Box<ByzantineNode<A::Message>>>,
    /// The number of messages tampered with in earlier Byzantine periods.
    tampered_before: u64,
}

impl<A: Actor> ActorSlot<A> {
    fn empty() -> Self {
        let rng = Rng::new(Seed(0));
        ActorSlot { actor: None, last_write: Barrier::NONE, rng, byzantine_node: None, tampered_before: 0 }
    }

    fn set_byzantine(&mut self, byzantine_node: Option<Box<ByzantineNode<A::Message>>>) {
        let before = std::mem::replace(&mut self.byzantine_node, byzantine_node);
        self.tampered_before += before.map_or(0, |byzantine_node| byzantine_node.tampered_count());
    }

    /// Tampers with the outputs if the actor is Byzantine.
    #[inline]
    fn tamper(&mut self, out: &mut Out<A::Message>) {
        if let (Some(byzantine_node), Some(actor)) = (&mut self.byzantine_node, &self.actor) {
            byzantine_node.tamper(actor, out);
        }
    }

    /// Steps the actor, and ends its batch if `ends_batch`. An error is the panic message.
    #[inline]
    fn handle_input(
        &mut self,
        out: &mut Out<A::Message>,
        now: Now,
        input: Input<A::Message>,
        ends_batch: bool,
    ) -> Result<(), String> {
        let Some(actor) = &mut self.actor else { return Ok(()) };
        out.resume(self.last_write);
        let mut ctx = Context { now, rng: &mut self.rng, out };
        let outcome = catch(|| {
            actor.step(&mut ctx, input);
            if ends_batch {
                actor.step(&mut ctx, Input::BatchEnd);
            }
        });
        self.last_write = ctx.out.barrier();
        outcome
    }

    /// Handles a tampered message. Returns `(had any effect, number of writes)`.
    fn step_tampered(
        &mut self,
        out: &mut Out<A::Message>,
        messages: &mut InFlight<A::Message>,
        core: &mut SimCore,
        who: ParticipantId,
        input: Input<A::Message>,
        ends_batch: bool,
    ) -> Result<(bool, u32), String> {
        let before = self.actor.as_ref().map(Actor::impression);
        self.handle_input(out, core.clocks(who), input, ends_batch)?;
        let had_effect = !out.is_empty() || self.actor.as_ref().map(Actor::impression) != before;
        self.tamper(out);
        Ok((had_effect, flush(out, messages, core, who)))
    }

    fn copy(&self) -> Option<Self> {
        let actor = match &self.actor {
            Some(actor) => Some(actor.fork()?),
            None => None,
        };
        Some(ActorSlot { actor, rng: self.rng.clone(), byzantine_node: self.byzantine_node.clone(), ..*self })
    }
}

impl<P: Protocol> Actors<P> {
    pub(crate) fn new(protocol: P, servers: usize) -> Self {
        install_hook();
        let oracles = protocol.oracles();
        let servers = (0..servers).map(|_| ActorSlot::empty()).collect();
        let protocol = Arc::new(protocol);
        Actors { protocol, servers, clients: Vec::new(), out: Out::new(), messages: InFlight::new(), oracles }
    }

    pub(crate) fn server(&self, node: NodeId) -> Option<&P::Server> {
        self.servers.get(node.index())?.actor.as_ref()
    }

    #[inline]
    fn make_input(&mut self, core: &mut SimCore, actor_event: ActorEvent) -> Input<P::Message> {
        match actor_event {
            ActorEvent::Lost { peer, unsent } => Input::Lost { peer: core.address(peer), unsent },
            ActorEvent::Timer(timer) => Input::Timer(timer),
            ActorEvent::Durable(barrier) => Input::Durable(barrier),
            ActorEvent::DiskFailed(error) => Input::DiskFailed { error: error.into() },
            ActorEvent::Invoke(token) => {
                let (request, target) = core.operations.request(token);
                match (core.operations.action(token), core.operations.extended(token)) {
                    (Some(action), _) => Input::Administer { token, action, target },
                    (None, None) => Input::Invoke { token, request, target },
                    (None, Some(invocation)) => Input::Ask { token, invocation: Box::new(invocation.clone()), target },
                }
            }
            ActorEvent::Abandon(token) => Input::Abandon(token),
        }
    }

    /// Steps a participant and performs its outputs. Inlined so that the input is moved only once.
    #[inline(always)]
    fn run_step(
        &mut self,
        core: &mut SimCore,
        who: ParticipantId,
        summary: InputSummary,
        input: Input<P::Message>,
        kind: u32,
        more_inputs: bool,
    ) {
        match who.index().checked_sub(self.servers.len()) {
            None => {
                let actor_slot = &mut self.servers[who.index()];
                if let Err(panic) = actor_slot.handle_input(&mut self.out, core.clocks(who), input, !more_inputs) {
                    return self.panicked(core, who, summary, &panic);
                }
                actor_slot.tamper(&mut self.out);
                let writes = flush(&mut self.out, &mut self.messages, core, who);
                self.after_server_step(core, who, kind, writes);
            }
            Some(client) => {
                if let Err(panic) = self.clients[client].handle_input(&mut self.out, core.clocks(who), input, false) {
                    return self.panicked(core, who, summary, &panic);
                }
                flush(&mut self.out, &mut self.messages, core, who);
            }
        }
    }

    /// Like [`run_step`](Self::run_step), for a tampered message. The message counts as acted on if
    /// it changes the participant's state or outputs.
    #[cold]
    fn step_tampered(
        &mut self,
        core: &mut SimCore,
        who: ParticipantId,
        summary: InputSummary,
        input: Input<P::Message>,
        kind: u32,
        more_inputs: bool,
    ) {
        let Actors { servers, clients, out, messages, .. } = self;
        let result = match who.index().checked_sub(servers.len()) {
            None => servers[who.index()].step_tampered(out, messages, core, who, input, !more_inputs),
            Some(client) => clients[client].step_tampered(out, messages, core, who, input, false),
        };
        core.tampered.acted_on += u64::from(!matches!(result, Ok((false, _))));
        let writes = match result {
            Ok((_, writes)) => writes,
            Err(panic) => return self.panicked(core, who, summary, &panic),
        };
        if who.index() < self.servers.len() {
            self.after_server_step(core, who, kind, writes);
        }
    }

    /// Reports a panic as a violation, discards the step's outputs and stops the participant.
    #[cold]
    fn panicked(&mut self, core: &mut SimCore, who: ParticipantId, summary: InputSummary, panic: &str) {
        self.out.drain().for_each(drop);
        core.violate(PANIC, who, format!("{} panicked at {summary}: {panic}", core.name(who)));
        match who.index().checked_sub(self.servers.len()) {
            None => core.halt(who, format!("it panicked: {panic}")),
            Some(client) => self.clients[client].actor = None,
        }
    }

    #[inline(always)]
    fn after_server_step(&mut self, core: &mut SimCore, who: ParticipantId, input_kind: u32, writes: u32) {
        if !self.oracles.is_empty() || core.is_observed() || core.trace.records(Transcript::Story) {
            self.check_oracles(core, who, input_kind, writes);
        }
    }

    #[inline(always)]
    fn check_oracles(&mut self, core: &mut SimCore, who: ParticipantId, input_kind: u32, writes: u32) {
        let Some(actor) = &self.servers[who.index()].actor else { return };
        for oracle in &mut self.oracles {
            // A library may panic on an impossible state when an oracle queries it.
            match catch(|| oracle.after_step(core.now, NodeId(who.0), actor)) {
                Ok(Ok(())) => {}
                Ok(Err(description)) => core.violate(oracle.name(), who, description),
                Err(panic) => core.violate(PANIC, who, format!("{} panicked when inspected: {panic}", core.name(who))),
            }
        }
        if core.trace.records(Transcript::Story) {
            log_role(core, who, actor.observe());
        }
        if core.is_observed() {
            core.observe_step(who, ObservedStep { input: input_kind, features: actor.features(), writes }, || {
                actor.standing()
            });
        }
    }
}

impl<P: Protocol> DynActors for Actors<P> {
    fn boot(&mut self, core: &mut SimCore, who: ParticipantId, disk: RecoveredState) {
        let actor_slot = &mut self.servers[who.index()];
        actor_slot.rng = core.begin_boot(who).rng();
        self.out.resume(Barrier::NONE);
        let mut ctx = Context { now: core.clocks(who), rng: &mut actor_slot.rng, out: &mut self.out };
        match catch(|| self.protocol.boot(NodeId(who.0), disk, &mut ctx)) {
            Ok(actor) => actor_slot.actor = Some(actor),
            Err(panic) => return self.panicked(core, who, InputSummary::Boot, &panic),
        }
        actor_slot.last_write = self.out.barrier();
        let writes = flush(&mut self.out, &mut self.messages, core, who);
        if let Some((_, modes)) = self.protocol.liars().into_iter().find(|(node, _)| *node == NodeId(who.0)) {
            let seed = Seed(actor_slot.rng.next_u64());
            actor_slot.set_byzantine(Some(Box::new(ByzantineNode::new(modes, seed))));
        }
        self.after_server_step(core, who, BOOT, writes);
    }

    fn add_client(&mut self, core: &mut SimCore, who: ParticipantId) {
        let mut actor_slot = ActorSlot::empty();
        actor_slot.rng = core.begin_boot(who).rng();
        self.out.resume(Barrier::NONE);
        let mut ctx = Context { now: core.clocks(who), rng: &mut actor_slot.rng, out: &mut self.out };
        actor_slot.actor = Some(self.protocol.client(&mut ctx));
        actor_slot.last_write = self.out.barrier();
        flush(&mut self.out, &mut self.messages, core, who);
        self.clients.push(actor_slot);
    }

    fn deliver(&mut self, core: &mut SimCore, from: ParticipantId, to: ParticipantId, slot: u32, more_inputs: bool) {
        let kind = if core.is_observed() { core.links.kind_ids.number(self.kind(slot)) as u32 | MESSAGE } else { BOOT };
        let tampered = &mut core.tampered.in_flight;
        let is_tampered = !tampered.is_empty() && tampered.remove(&self.messages.id(slot));
        let message = self.messages.remove(slot);
        if core.options.hash_messages {
            core.trace.word(Fingerprint::of(&message));
        }
        let from = core.address(from);
        let message_kind = message.kind();
        if let (Address::Node(node), Address::Client(client)) = (from, core.address(to)) {
            core.operations.attribute_to(client, node);
        }
        let summary = InputSummary::Message(from, message_kind);
        let input = Input::Message { from, message };
        if is_tampered {
            return self.step_tampered(core, to, summary, input, kind, more_inputs);
        }
        self.run_step(core, to, summary, input, kind, more_inputs);
    }

    fn step(&mut self, core: &mut SimCore, who: ParticipantId, actor_event: ActorEvent, more_inputs: bool) {
        let kind = if core.is_observed() { actor_event.kind() } else { BOOT };
        let input = self.make_input(core, actor_event);
        self.run_step(core, who, InputSummary::Event(actor_event), input, kind, more_inputs);
    }

    fn wants_durable(&self, core: &SimCore, who: ParticipantId) -> bool {
        let server = self.servers.get(who.index()).and_then(|actor_slot| actor_slot.actor.as_ref());
        core.is_observed() || server.is_none_or(Actor::heeds_disk)
    }

    fn crash(&mut self, core: &SimCore, who: ParticipantId) {
        self.servers[who.index()].actor = None;
        self.servers[who.index()].set_byzantine(None);
        for oracle in &mut self.oracles {
            oracle.after_crash(core.now, NodeId(who.0));
        }
    }

    fn set_byzantine(&mut self, who: ParticipantId, modes: ByzantineModes, seed: Seed) {
        self.servers[who.index()].set_byzantine((!modes.is_empty()).then(|| Box::new(ByzantineNode::new(modes, seed))));
    }

    fn byzantine_status(&self, who: ParticipantId) -> (ByzantineModes, u64) {
        let ActorSlot { byzantine_node, tampered_before, .. } = &self.servers[who.index()];
        byzantine_node.as_ref().map_or((ByzantineModes::NONE, *tampered_before), |byzantine_node| {
            (byzantine_node.modes(), tampered_before + byzantine_node.tampered_count())
        })
    }

    fn free(&mut self, slot: u32) {
        self.messages.remove(slot);
    }

    fn copy(&mut self, slot: u32) -> u32 {
        self.messages.copy(slot).expect("only a message under way is copied")
    }

    fn set_next_message_id(&mut self, first: u64) {
        self.messages.next_id = first;
    }

    fn timer(&self, timer: TimerId) -> String {
        match self.protocol.timer(timer) {
            "" => timer.0.to_string(),
            name => name.to_string(),
        }
    }

    fn message_id(&self, slot: u32) -> u64 {
        self.messages.id(slot)
    }

    fn kind(&self, slot: u32) -> &'static str {
        self.messages.get(slot).map_or("", Message::kind)
    }

    fn describe(&self, slot: u32, full: bool) -> String {
        self.messages.get(slot).map(|message| describe(message, full)).unwrap_or_default()
    }

    fn copy_all(&self) -> Option<Box<dyn DynActors>> {
        let copy: Actors<P> = Actors {
            protocol: Arc::clone(&self.protocol),
            servers: self.servers.iter().map(ActorSlot::copy).collect::<Option<_>>()?,
            clients: self.clients.iter().map(ActorSlot::copy).collect::<Option<_>>()?,
            out: Out::new(),
            messages: self.messages.clone(),
            oracles: self.oracles.iter().map(|oracle| oracle.fork()).collect::<Option<_>>()?,
        };
        Some(Box::new(copy))
    }

    fn observe(&self, node: NodeId) -> Option<Observation> {
        self.server(node).map(Actor::observe)
    }

    fn quiescence_delay(&self) -> Option<Duration> {
        self.oracles.iter().filter_map(|oracle| oracle.rests_after()).max()
    }

    fn check_quiescent(&mut self, core: &mut SimCore) {
        for (node, actor_slot) in NodeId::all(self.servers.len()).zip(&self.servers) {
            let Some(actor) = &actor_slot.actor else { continue };
            for oracle in &mut self.oracles {
                if let Err(description) = oracle.at_rest(core.now, node, actor) {
                    core.violate(PROGRESS, ParticipantId(node.0), description);
                }
            }
        }
    }

    fn prefetch(&self, core: &SimCore) {
        // Independent loads overlap, so the CPU waits for memory once per page, not per message.
        let touch = |(_, to, slot): (ParticipantId, ParticipantId, u32)| {
            let last_write = self.servers.get(to.index()).map_or(0, |actor_slot| actor_slot.last_write.0);
            core.touch(to) ^ last_write ^ u64::from(self.messages.get(slot).is_some())
        };
        std::hint::black_box(core.queue.arrivals().fold(0, |sum, arrival| sum ^ touch(arrival)));
    }

    fn fault_tolerance(&self) -> FaultTolerance {
        self.protocol.survives()
    }

    fn message_count(&self) -> usize {
        self.messages.len()
    }
}

/// Performs a step's outputs in order. Returns the number of writes.
#[inline]
fn flush<M: Message>(out: &mut Out<M>, messages: &mut InFlight<M>, core: &mut SimCore, who: ParticipantId) -> u32 {
    if out.is_empty() { 0 } else { perform_all(out, messages, core, who) }
}

fn perform_all<M: Message>(
    out: &mut Out<M>,
    messages: &mut InFlight<M>,
    core: &mut SimCore,
    who: ParticipantId,
) -> u32 {
    let mut writes = 0;
    for output in out.drain() {
        match output {
            Output::Send { to, message, after } => send(messages, core, who, to, message, after),
            Output::Lie { to, message, after } => {
                core.tampered.in_flight.insert(messages.next_id);
                send(messages, core, who, to, message, after);
            }
            Output::Noise { to, .. } => {
                let to = ParticipantId::at(to, core.servers);
                core.log_dropped(who, to, "noise", "no message");
            }
            Output::Complete { token, completion, after } => core.complete_after(who, after, token, completion),
            Output::Answer { token, answer, after } => {
                let Answer { completion, body } = *answer;
                core.operations.set_result_body(token, body);
                core.complete_after(who, after, token, completion);
            }
            Output::Write { write, .. } => {
                core.participants[who.index()].disk.write(write);
                writes += 1;
            }
            Output::Append { records, .. } => {
                let disk = &mut core.participants[who.index()].disk;
                records.iter().for_each(|record| disk.write(DiskWrite::Append(record.clone())));
                writes += records.len() as u32;
            }
            Output::SetTimer { timer, after } => core.set_timer(who, timer, after),
            Output::CancelTimer(timer) => core.cancel_timer(who, timer),
            Output::Busy(span) => core.busy(who, span),
            Output::Label(text) => core.log_action(who, &text),
            Output::Mark(mark) => core.trace.mark(mark, core.now),
            Output::Halt(reason) => core.halt(who, reason),
        }
    }
    if writes > 0 {
        core.sync(who);
    }
    writes
}

#[inline]
fn send<M: Message>(
    messages: &mut InFlight<M>,
    core: &mut SimCore,
    from: ParticipantId,
    to: Address,
    mut message: M,
    after: Barrier,
) {
    let to = ParticipantId::at(to, core.servers);
    if to.index() >= core.participants.len() {
        return drop_message(message, core, from, to, "nobody there");
    }
    if core.options.codec_share > 0.0 {
        message = round_trip_codec(core, from, message);
    }
    if let Some(bytes) = &mut core.bytes {
        *bytes += encoded_len(&message);
    }
    let kind = message.kind();
    let slot = messages.insert(message);
    if after > core.participants[from.index()].durable {
        return core.defer(from, DeferredOutput::Send { after, to, kind, slot });
    }
    if core.links.should_buffer(&core.options.network, &mut core.choices, from, to)
        && let Some(copy) = messages.copy(slot)
    {
        core.links.buffer_for_replay(from, to, copy).map(|forgotten| messages.remove(forgotten));
    }
    match core.send(from, to, kind, slot) {
        SendOutcome::Sent => {}
        SendOutcome::Twice(at) => {
            let copy = messages.copy(slot).expect("it was put there");
            core.queue.push(at, Event::Deliver { from, to, slot: copy });
        }
        SendOutcome::Dropped(reason) => drop_message(messages.remove(slot), core, from, to, reason),
    }
}

#[inline(never)]
fn drop_message<M: Message>(message: M, core: &mut SimCore, from: ParticipantId, to: ParticipantId, reason: &str) {
    if core.trace.records(Transcript::Story) {
        let text = describe(&message, core.trace.records(Transcript::Full));
        core.log_dropped(from, to, &text, reason);
    }
}

#[cold]
fn encoded_len<M: Message>(message: &M) -> u64 {
    let mut buffer = Vec::new();
    message.encode(&mut buffer);
    buffer.len() as u64
}

/// Round-trips a share of the messages through their codec, and reports any difference.
#[cold]
fn round_trip_codec<M: Message>(core: &mut SimCore, from: ParticipantId, message: M) -> M {
    if !core.choices.flip(Stream::network(from.0), core.options.codec_share) {
        return message;
    }
    let mut buffer = Vec::new();
    message.encode(&mut buffer);
    let description = match M::decode(&Bytes::from(buffer)) {
        Ok(decoded) if Fingerprint::of(&decoded) == Fingerprint::of(&message) => return decoded,
        Ok(decoded) => format!("`{message:?}` comes out of its encoding as `{decoded:?}`"),
        Err(error) => format!("`{message:?}` cannot be decoded: {error}"),
    };
    core.violate("codec", from, description);
    message
}

/// Logs a change of role, so that protocols need no label for it.
#[cold]
fn log_role(core: &mut SimCore, who: ParticipantId, status: Observation) {
    let previous = std::mem::replace(&mut core.participants[who.index()].seen, status.clone());
    if previous.role != status.role && !status.role.is_empty() {
        let from = if previous.role.is_empty() { "boots as" } else { previous.role };
        let arrow = if previous.role.is_empty() { " " } else { " → " };
        core.log_action(who, &format!("{from}{arrow}{}, epoch {}", status.role, status.epoch));
    }
}

fn describe<M: Message>(message: &M, full: bool) -> String {
    if full { format!("{message:?}") } else { message.kind().to_owned() }
}
