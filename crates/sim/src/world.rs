//! [`World`], the simulator's main type. It runs a cluster in virtual time, and has the methods
//! that invoke operations, inject faults and inspect servers.

use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Time};
use fault::{FaultAction, LinkRule, MachineRule};
use history::{AdminAction, AdminOperation, Answer, Completion, ErrorKind, Invocation, Operation, Phase, Request};
use proto::{Address, Barrier, Observation, Protocol, Target, Token};

use crate::actors::{ActorEvent, Actors, DynActors};
use crate::choices::{Choices, Recording};
use crate::core::{Clock, DeferredOutput, Options, SendOutcome, SimCore, Violation};
use crate::event::{Event, ParticipantId};
use crate::generator::{ActiveGenerator, Exchange, OperationGenerator};
use crate::sim_fault::SimFault;
use crate::steps::{OperationSpec, Step, StepLog, TargetSpec};
use crate::trace::{LineKind, Transcript, TranscriptLine};

/// An admin operation may take this many times as long as a client operation, because servers have
/// to catch up.
const ADMIN_TIMEOUT_FACTOR: u32 = 4;

/// A whole cluster in one thread, in virtual time. The same seed gives the same run, byte for byte.
///
/// Time advances only in the `run_*` methods; the others act at the current instant. A run stops at
/// the first [`Violation`].
pub struct World {
    pub(crate) core: SimCore,
    pub(crate) actors: Box<dyn DynActors>,
    pub(crate) log: StepLog,
}

impl World {
    /// A world in which `servers` servers of `protocol` boot at time zero. At most 60 000
    /// participants.
    pub fn new<P: Protocol>(protocol: P, servers: usize, options: Options) -> World {
        let choices = Choices::new(options.seed, options.record);
        World::with_choices(protocol, servers, options, choices)
    }

    /// The world of a recording. With the same protocol, options and calls, it repeats the recorded
    /// run. After the recording ends, or if the calls differ, it draws choices from the recording's
    /// seed.
    pub fn replay<P: Protocol>(protocol: P, servers: usize, options: Options, recording: Recording) -> World {
        World::with_choices(protocol, servers, options, Choices::replay(recording))
    }

    fn with_choices<P: Protocol>(protocol: P, servers: usize, options: Options, choices: Choices) -> World {
        let core = SimCore::new(servers, options, choices);
        let mut world = World { core, actors: Box::new(Actors::new(protocol, servers)), log: StepLog::default() };
        NodeId::all(servers).for_each(|node| world.restart(node));
        world
    }

    /// The name of the violation when the time budget runs out.
    pub const CUT_SHORT: &'static str = "cut-short";

    /// Sets a time budget. The world calls `is_late` periodically, and stops with a
    /// [`World::CUT_SHORT`] violation when it returns true. Small worlds call it only if livelock
    /// detection is on ([`Options::livelock`]).
    pub fn end_when(&mut self, is_late: Arc<dyn Fn() -> bool + Send + Sync>) {
        self.core.is_late = Some(is_late);
    }

    // Time.

    /// The current simulated time.
    pub fn now(&self) -> Time {
        self.core.now
    }

    /// Runs for this long, or until a violation.
    pub fn run_for(&mut self, span: Duration) -> Result<(), Violation> {
        self.run_to(self.core.now + span)
    }

    /// Runs until `condition` holds (checked after each event), for at most `within`. Returns
    /// whether it held.
    pub fn run_until(
        &mut self,
        within: Duration,
        mut condition: impl FnMut(&World) -> bool,
    ) -> Result<bool, Violation> {
        let end = self.core.now + within;
        while !condition(self) {
            self.check()?;
            if !self.step(end) {
                self.core.now = end;
                return Ok(false);
            }
        }
        self.check()?;
        Ok(true)
    }

    fn run_to(&mut self, end: Time) -> Result<(), Violation> {
        self.check()?;
        while self.step(end) {
            if self.core.violation.is_some() {
                self.check()?;
            }
        }
        self.core.now = end;
        Ok(())
    }

    fn check(&self) -> Result<(), Violation> {
        match &self.core.violation {
            Some(violation) if self.core.options.stop_at_violation => Err(violation.clone()),
            _ => Ok(()),
        }
    }

    /// Runs until the servers should be quiescent ([`proto::Oracle::rests_after`]), and then lets
    /// the oracles check them. Call it after faults and load have stopped.
    pub fn check_at_rest(&mut self) -> Result<(), Violation> {
        let Some(span) = self.actors.quiescence_delay() else { return Ok(()) };
        self.run_for(span)?;
        self.actors.check_quiescent(&mut self.core);
        self.check()
    }

    /// The first violation, if any. It stops the run unless [`Options::stop_at_violation`] is off.
    pub fn violation(&self) -> Option<&Violation> {
        self.core.violation.as_ref()
    }

    // Servers.

    /// How many servers there are, up or down.
    pub fn servers(&self) -> usize {
        self.core.servers
    }

    /// Whether a server is up (a paused one is).
    pub fn is_up(&self, node: NodeId) -> bool {
        self.core.participants[node.index()].up
    }

    /// Whether a server is paused.
    pub fn is_paused(&self, node: NodeId) -> bool {
        self.core.participants[node.index()].paused
    }

    /// A server's externally visible status, or `None` while it is down.
    pub fn observe(&self, node: NodeId) -> Option<Observation> {
        self.actors.observe(node)
    }

    /// The epoch in which this server claims to lead, if it does.
    pub fn leads(&self, node: NodeId) -> Option<u64> {
        let role = Some(self.core.options.leader).filter(|role| !role.is_empty())?;
        self.observe(node).filter(|status| status.role == role).map(|status| status.epoch)
    }

    /// The server that claims to lead in the highest epoch, or the first of several.
    pub fn leader(&self) -> Option<NodeId> {
        NodeId::all(self.core.servers)
            .filter_map(|node| Some((self.leads(node)?, node)))
            .max_by_key(|(epoch, node)| (*epoch, std::cmp::Reverse(*node)))
            .map(|(_, node)| node)
    }

    /// The actor of a server that is up; `None` also when `P` is not the world's protocol.
    pub fn server<P: Protocol>(&self, node: NodeId) -> Option<&P::Server> {
        let actors: &dyn Any = &*self.actors;
        actors.downcast_ref::<Actors<P>>()?.server(node)
    }

    /// Why a server halted ([`proto::Output::Halt`]), if it did since its last boot.
    pub fn halted(&self, node: NodeId) -> Option<&str> {
        self.core.participants[node.index()].halted.as_deref()
    }

    /// Simulates a power loss of a server that is up.
    pub fn crash(&mut self, node: NodeId) {
        if self.is_up(node) {
            let who = ParticipantId(node.0);
            self.core.crash(who, &mut *self.actors);
            self.actors.crash(&self.core, who);
        }
    }

    /// Boots a crashed server from its disk.
    pub fn restart(&mut self, node: NodeId) {
        if self.is_up(node) {
            return;
        }
        let who = ParticipantId(node.0);
        if self.core.participants[who.index()].incarnation > 0 {
            self.log_line(format!("{node} restarts"));
        }
        let disk = match self.core.participants[who.index()].disk.recovered() {
            Ok(disk) => disk,
            Err(reason) => {
                self.log_line(format!("{node} cannot boot: {reason}"));
                self.core.participants[who.index()].halted = Some(reason);
                return;
            }
        };
        self.actors.boot(&mut self.core, who, disk);
        self.stop_if_halted(who);
    }

    /// Erases the disk of a server that is down.
    pub fn wipe(&mut self, node: NodeId) {
        if !self.is_up(node) {
            self.core.participants[node.index()].disk.wipe();
            self.log_line(format!("the disk of {node} is wiped"));
        }
    }

    /// Pauses a server (SIGSTOP). Its inputs queue up, while its clocks and disk keep running.
    pub fn pause(&mut self, node: NodeId) {
        if self.is_up(node) && !std::mem::replace(&mut self.core.participants[node.index()].paused, true) {
            self.log_line(format!("{node} is paused"));
        }
    }

    /// Resumes a paused server, and delivers its queued inputs.
    pub fn resume(&mut self, node: NodeId) {
        if std::mem::replace(&mut self.core.participants[node.index()].paused, false) {
            self.log_line(format!("{node} goes on"));
            self.deliver_held(ParticipantId(node.0));
        }
    }

    /// Sets a server's clock offset and rate. Accumulated drift and timer deadlines are kept.
    pub fn set_clock(&mut self, node: NodeId, clock: Clock) {
        let drift_ppm = clock.drift_ppm.max(-900_000);
        self.core.set_clock(ParticipantId(node.0), Clock { drift_ppm, ..clock });
    }

    // Links.

    /// Applies a fault action, as the real testbeds do.
    ///
    /// # Panics
    ///
    /// If the simulator does not implement the action. It implements all that exist today.
    pub fn inject(&mut self, action: &FaultAction) {
        match *action {
            FaultAction::Kill(node) => self.kill(node),
            FaultAction::Start(node) => self.restart(node),
            FaultAction::Pause(node) => self.pause(node),
            FaultAction::Resume(node) => self.resume(node),
            FaultAction::Link { from, to, rule } => self.set_link(Address::Node(from), Address::Node(to), rule),
            FaultAction::Wipe(node) => {
                self.kill(node);
                self.wipe(node);
            }
            FaultAction::Machine { node, rule } => self.set_machine(node, rule),
            _ => panic!("the simulator cannot apply `{action}`"),
        }
    }

    /// Crashes a server and keeps it down, even if it halted on a full disk that is freed later.
    fn kill(&mut self, node: NodeId) {
        self.crash(node);
        self.core.participants[node.index()].halted = None;
    }

    /// Sets the clock and disk faults of a server. One that halted on a full disk restarts when the
    /// disk is freed.
    pub fn set_machine(&mut self, node: NodeId, rule: MachineRule) {
        let MachineRule { ahead_ns, drift_ppm, slower, full } = rule;
        self.log_line(format!("the machine of {node}: {rule}"));
        self.set_clock(node, Clock { wall_offset_ns: ahead_ns, drift_ppm });
        self.slow_disk(node, slower);
        self.fill_disk(node, full);
    }

    /// Whether a server's disk is empty.
    pub fn is_empty_disk(&self, node: NodeId) -> bool {
        self.core.participants[node.index()].disk.recovered().is_ok_and(|disk| disk.is_empty())
    }

    /// The current clock and disk faults of a server.
    pub fn machine(&self, node: NodeId) -> MachineRule {
        let participant = &self.core.participants[node.index()];
        let Clock { wall_offset_ns: ahead_ns, drift_ppm } = participant.clock;
        MachineRule { ahead_ns, drift_ppm, slower: participant.disk.slowness(), full: participant.disk.is_full() }
    }

    /// Replaces the rule of a directed link. [`LinkRule::CLEAR`] removes it.
    pub fn set_link(&mut self, from: Address, to: Address, rule: LinkRule) {
        let from = ParticipantId::at(from, self.core.servers);
        let to = ParticipantId::at(to, self.core.servers);
        self.core.links.set(from, to, (!rule.is_clear()).then_some(rule));
        self.log_line(format!("{} -> {}: {rule}", self.core.name(from), self.core.name(to)));
    }

    /// How many messages the rules on one direction of a link have dropped so far, and how many
    /// delayed.
    pub fn dropped_and_delayed(&self, from: NodeId, to: NodeId) -> (u64, u64) {
        self.core.links.dropped_and_delayed(ParticipantId(from.0), ParticipantId(to.0))
    }

    /// Drops the messages of one kind ([`proto::Message::kind`]) on one direction of a link, until
    /// healed.
    pub fn drop_kind(&mut self, from: Address, to: Address, kind: &str) {
        let from = ParticipantId::at(from, self.core.servers);
        let to = ParticipantId::at(to, self.core.servers);
        self.core.links.filter(from, to, kind);
    }

    /// Cuts every link between servers of different groups, both ways. A server in no group keeps
    /// its links, and so do clients.
    pub fn partition(&mut self, groups: &[Vec<NodeId>]) {
        for (i, group) in groups.iter().enumerate() {
            for other in groups.iter().skip(i + 1) {
                for (a, b) in group.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
                    self.core.links.set(ParticipantId(a.0), ParticipantId(b.0), Some(LinkRule::CUT));
                    self.core.links.set(ParticipantId(b.0), ParticipantId(a.0), Some(LinkRule::CUT));
                }
            }
        }
        self.log_line(format!("partition {}", show_groups(groups)));
    }

    /// Removes every rule, filter and partition.
    pub fn heal(&mut self) {
        self.core.links.heal();
        self.core.faults.severed.clear();
        self.log_line("the network is healed".into());
    }

    /// Changes how the network behaves from now on.
    pub fn network_mut(&mut self) -> &mut crate::Network {
        &mut self.core.options.network
    }

    // Clients.

    /// Adds a client, and returns its index.
    pub fn add_client(&mut self) -> u32 {
        let who = self.core.add_participant();
        self.actors.add_client(&mut self.core, who);
        self.core.operations.add_client()
    }

    /// Invokes an operation at a client. Returns `None` if the client is busy or does not exist.
    pub fn invoke(&mut self, client: u32, request: Request, target: Target) -> Option<Token> {
        self.start_operation(client, request, None, target)
    }

    /// Invokes `request`, or the admin `action` if there is one.
    fn start_operation(
        &mut self,
        client: u32,
        request: Request,
        action: Option<AdminAction>,
        target: Target,
    ) -> Option<Token> {
        let who = ParticipantId::at(Address::Client(client), self.core.servers);
        if who.index() >= self.core.participants.len() || self.core.operations.is_open(client) {
            return None;
        }
        let token = self.core.operations.record(client, request, action, target, self.core.now);
        if self.core.trace.records(Transcript::Story) {
            let text = self.core.operations.describe_invocation(token, self.core.names_processes);
            let kind =
                LineKind::Invocation { client: self.core.operations.client_name(token, self.core.names_processes) };
            self.core.trace.add_line(TranscriptLine { at: self.core.now, text, kind });
        }
        let timeout = self.core.options.operation_timeout;
        let deadline = self.core.now + if action.is_some() { timeout * ADMIN_TIMEOUT_FACTOR } else { timeout };
        self.core.queue.push(deadline, Event::Deadline { operation: token.0 });
        self.log.more_inputs = false;
        self.record_step(|_| match action {
            None => Step::Invoke(client, OperationSpec::new(&request, target)),
            Some(action) => Step::Administer(client, action.to_string(), TargetSpec::from_target(target)),
        });
        self.actors.step(&mut self.core, who, ActorEvent::Invoke(token), false);
        Some(token)
    }

    /// Like [`invoke`](Self::invoke), for an operation on any object.
    pub fn invoke_any(&mut self, client: u32, invocation: &Invocation, target: Target) -> Option<Token> {
        if client as usize >= self.core.participants.len() - self.core.servers || self.core.operations.is_open(client) {
            return None;
        }
        self.core.operations.record_invocation(invocation);
        self.invoke(client, invocation.request, target)
    }

    /// The result of an operation.
    pub fn answer(&self, token: Token) -> Option<Answer> {
        self.core.operations.answer(token)
    }

    /// Invokes an admin operation at a client. Returns `None` if the client is busy or does not
    /// exist.
    pub fn administer(&mut self, client: u32, action: AdminAction, target: Target) -> Option<Token> {
        self.start_operation(client, Request::read(0), Some(action), target)
    }

    /// Adds a client that runs these admin operations in sequence, with a pause before each.
    pub fn add_admin_client(&mut self, pause: (Duration, Duration), actions: Vec<(AdminAction, Target)>) {
        let client = self.add_client();
        self.core.operations.add_admin_client(client, pause, actions);
        self.core.queue.push(self.core.now + pause.0, Event::Think { client });
    }

    /// Whether a client has a pending operation.
    pub fn is_waiting(&self, client: u32) -> bool {
        self.core.operations.is_open(client)
    }

    /// Starts collecting completed operations for [`take_completed`](Self::take_completed).
    pub fn watch_completions(&mut self) {
        self.core.operations.completed.get_or_insert_default();
    }

    /// Whether any completed operation was collected and not yet taken.
    pub fn has_completed(&self) -> bool {
        self.core.operations.completed.as_ref().is_some_and(|completed| !completed.is_empty())
    }

    /// Takes the oldest collected operation.
    pub fn take_completed(&mut self) -> Option<Token> {
        self.core.operations.completed.as_mut()?.pop_front()
    }

    /// The number of pending operations.
    pub fn pending_operations(&self) -> usize {
        self.core.operations.pending_operations()
    }

    /// Adds `clients` closed-loop clients with a think time within `think`. Operation `index` of
    /// the run is `source(index)`, and `None` ends the load.
    pub fn drive(
        &mut self,
        clients: usize,
        think: (Duration, Duration),
        source: impl Fn(u64) -> Option<(Request, Target)> + 'static,
    ) {
        self.add_driven_clients(clients, think);
        self.core.operations.source = Some(Rc::new(source));
    }

    /// Adds `clients` clients that run a generator's operations one at a time each, with a think
    /// time within `think`. The operation with a given index goes to `targets(index)`.
    pub fn drive_generator(
        &mut self,
        clients: usize,
        think: (Duration, Duration),
        operations: Box<dyn OperationGenerator>,
        targets: impl Fn(u64) -> Target + 'static,
    ) {
        self.add_driven_clients(clients, think);
        let operations = Rc::new(RefCell::new(operations));
        self.core.operations.generator =
            Some(ActiveGenerator { operations, targets: Rc::new(targets), is_over: false });
    }

    fn add_driven_clients(&mut self, clients: usize, think: (Duration, Duration)) {
        let clients: Vec<u32> = (0..clients).map(|_| self.add_client()).collect();
        self.core.operations.drive(&clients, think);
        clients.iter().for_each(|&client| self.core.queue.push(self.core.now, Event::Think { client }));
    }

    /// The final operations of the driven clients' generator, if they have one.
    pub fn final_invocations(&self) -> Vec<Invocation> {
        let generator = self.core.operations.generator.as_ref();
        generator.map_or(Vec::new(), |generator| generator.operations.borrow().final_reads())
    }

    /// The operations on objects other than registers, in order of invocation. Pending ones are
    /// `info`.
    pub fn exchanges(&self) -> Vec<Exchange> {
        self.core.operations.exchanges()
    }

    /// Stops driven clients from invoking more operations. Pending operations continue.
    pub fn stop_load(&mut self) {
        self.core.operations.stop();
    }

    /// Sets the phase of subsequent operations. The initial phase is [`Phase::Load`].
    pub fn set_phase(&mut self, phase: Phase) {
        self.core.operations.phase = phase;
    }

    /// An operation in its current state, which is `info` while it is pending.
    pub fn operation(&self, token: Token) -> Option<Operation> {
        self.core.operations.get(token)
    }

    /// All operations so far, in order of invocation. Pending ones are `info`.
    pub fn history(&self) -> Vec<Operation> {
        self.core.operations.history()
    }

    /// All admin operations so far, in order of invocation.
    pub fn admin_history(&self) -> Vec<AdminOperation> {
        self.core.operations.admin_history()
    }

    // Inspection.

    /// Hash of everything that happened: equal for equal runs, and almost surely different for
    /// others.
    pub fn trace_hash(&self) -> u64 {
        self.core.trace.hash()
    }

    /// The edges between abstract states that servers have taken, if [`Options::coverage`] is set,
    /// each with the time of its first occurrence (ns). An edge is a number below 2^16 that
    /// identifies a kind of input and [`proto::Actor::features`] before and after it.
    pub fn coverage(&self) -> &[(u16, u64)] {
        self.core.trace.edges()
    }

    /// The marks that were reached, one bit for each of [`proto::Protocol::marks`].
    pub fn marks(&self) -> u64 {
        self.core.trace.marks
    }

    /// The number of events so far, including inputs and faults.
    pub fn events(&self) -> u64 {
        self.core.trace.events
    }

    /// How many messages were sent, including those that were lost.
    pub fn messages(&self) -> u64 {
        self.core.messages
    }

    /// Starts counting the encoded size of messages. Encoding costs more than most steps.
    pub fn count_message_bytes(&mut self) {
        self.core.bytes = Some(self.bytes());
    }

    /// The encoded size of the messages sent since counting began, including lost ones.
    pub fn bytes(&self) -> u64 {
        self.core.bytes.unwrap_or(0)
    }

    /// The number of messages that are in flight or wait for a disk.
    pub fn messages_in_flight(&self) -> usize {
        self.actors.message_count() - self.core.links.replay_buffer_len()
    }

    /// The transcript lines since the last call.
    pub fn take_transcript(&mut self) -> Vec<TranscriptLine> {
        self.core.trace.take_lines()
    }

    /// Makes the transcript name clients by process (`p3`), as histories and verdicts do, instead
    /// of by index (`c1`). A client becomes a new process after each `info` outcome.
    pub fn name_processes(&mut self) {
        self.core.names_processes = true;
    }

    /// Changes the transcript's level of detail.
    pub fn set_transcript(&mut self, level: Transcript) {
        self.core.trace.level = level;
    }

    /// Reseeds all further random choices, so that the run diverges from here.
    pub fn fork(&mut self, salt: u64) {
        self.core.choices.reseed(salt);
    }

    /// A copy of this world that continues identically. It is `None` if an actor or an oracle
    /// cannot be copied ([`proto::Actor::fork`], [`proto::Oracle::fork`]), or if clients use an
    /// [`OperationGenerator`].
    pub fn copy(&self) -> Option<World> {
        if self.core.operations.generator.is_some() {
            return None;
        }
        Some(World { core: self.core.clone(), actors: self.actors.copy_all()?, log: self.log.clone() })
    }

    /// The decisions so far. Empty streams unless the world records ([`Options::record`]) or
    /// replays.
    pub fn recording(&self) -> Recording {
        self.core.choices.recording()
    }

    // The event loop.

    /// Handles the next event if it happens at or before `end`. Returns whether there was one.
    #[inline(always)]
    fn step(&mut self, end: Time) -> bool {
        let Some((at, packed)) = self.core.queue.pop_until(end) else { return false };
        self.core.now = at;
        if self.core.queue.take_busy_page() {
            self.actors.prefetch(&self.core);
            self.core.end_if_late(ParticipantId(0));
        }
        match packed.as_delivery() {
            Some((from, to, slot)) => self.arrive(from, to, slot),
            None => self.dispatch(packed.unpack()),
        }
        true
    }

    #[inline]
    fn arrive(&mut self, from: ParticipantId, to: ParticipantId, slot: u32) {
        let event = Event::Deliver { from, to, slot };
        self.core.trace.event(self.core.now, event.words());
        if !self.core.faults.holds.is_empty() && self.is_held_back(from, slot) {
            return self.core.faults.held.push(event);
        }
        if self.core.options.connections {
            self.core.links.count_arrived(from, to);
        }
        if !self.core.faults.severed.is_empty() && self.core.faults.severed.contains(&(from.0, to.0)) {
            self.log_message(from, to, slot, "  (lost)");
            return self.actors.free(slot);
        }
        if self.core.is_ready(to) { self.deliver(from, to, slot, false) } else { self.hold_or_drop(to, event) }
    }

    /// Handles an event other than a message delivery.
    #[inline(never)]
    fn dispatch(&mut self, event: Event) {
        self.core.trace.event(self.core.now, event.words());
        match event.recipient() {
            Some(who) if !self.core.is_ready(who) => self.hold_or_drop(who, event),
            _ => self.handle(event, false),
        }
    }

    fn is_held_back(&self, from: ParticipantId, slot: u32) -> bool {
        let kind = self.actors.kind(slot);
        self.core.faults.holds.iter().any(|(sender, held)| *sender == from && held == kind)
    }

    /// Queues an input for a paused or busy participant, or drops it if the participant is down.
    #[inline(never)]
    pub(crate) fn hold_or_drop(&mut self, who: ParticipantId, event: Event) {
        if self.core.participants[who.index()].up {
            return self.core.participants[who.index()].held.push_back(event);
        }
        if let Event::Deliver { from, to, slot } = event {
            self.record_step(|world| world.delivery(from, to, slot));
            self.log_message(from, to, slot, "  (down)");
            self.actors.free(slot);
            self.core.refuse(from, to);
        }
    }

    #[inline(always)]
    fn deliver(&mut self, from: ParticipantId, to: ParticipantId, slot: u32, more_inputs: bool) {
        self.log.more_inputs = more_inputs;
        if self.core.options.connections {
            self.core.links.set_open(from, to, true);
        }
        if self.core.trace.records(Transcript::Kinds) {
            self.log_message(from, to, slot, "");
        }
        self.record_step(|world| world.delivery(from, to, slot));
        self.actors.deliver(&mut self.core, from, to, slot, more_inputs);
        if self.core.halting {
            self.stop_if_halted(to);
        }
    }

    pub(crate) fn handle(&mut self, event: Event, more_inputs: bool) {
        self.log.more_inputs = more_inputs;
        match event {
            Event::Deliver { from, to, slot } => self.deliver(from, to, slot, more_inputs),
            Event::Timer { who, timer } => {
                if self.core.timer_fires(who, timer, self.core.now) {
                    self.fire(who, timer, more_inputs);
                }
            }
            Event::Synced { who, incarnation } => self.synced(who, incarnation),
            Event::Durable { who, incarnation, .. } | Event::DiskFailed { who, incarnation }
                if self.core.participants[who.index()].incarnation != incarnation => {}
            Event::Durable { who, barrier, .. } => {
                self.release_durable(who, barrier);
                self.actor_event(who, ActorEvent::Durable(barrier), more_inputs);
            }
            Event::DiskFailed { who, .. } => {
                let error = self.core.participants[who.index()].disk.error();
                self.core.log_action(who, &format!("disk failed: {error}"));
                self.actor_event(who, ActorEvent::DiskFailed(error), more_inputs);
            }
            Event::Lost { who, peer, unsent } => {
                // Messages sent since the connection broke used a new one, and may arrive.
                let unsent = unsent && self.core.links.is_unused(who, peer);
                self.record_step(|_| Step::Lost(who.0, peer.0, unsent));
                self.actor_event(who, ActorEvent::Lost { peer, unsent }, more_inputs);
            }
            Event::Wake { who } => self.deliver_held(who),
            Event::Deadline { operation } => self.time_out(Token(operation)),
            Event::Think { client } => self.invoke_next(client),
            Event::RandomFault { kind, round } => self.inject_random(kind, round),
            Event::Triggered { who, trigger, round } if self.core.faults.is_round(round) => {
                self.inject_triggered(who, trigger)
            }
            Event::Triggered { .. } => {}
            Event::Scheduled { fault, round } => self.apply_scheduled(fault, round),
            Event::Act { index } => self.inject_scripted(index),
        }
    }

    #[inline]
    pub(crate) fn fire(&mut self, who: ParticipantId, timer: proto::TimerId, more_inputs: bool) {
        self.log_verbose(who, || format!("timer {}", timer.0));
        self.log.more_inputs = more_inputs;
        self.record_step(|_| Step::Timer(who.0, timer.0));
        self.actor_event(who, ActorEvent::Timer(timer), more_inputs);
    }

    #[inline]
    fn actor_event(&mut self, who: ParticipantId, actor_event: ActorEvent, more_inputs: bool) {
        self.actors.step(&mut self.core, who, actor_event, more_inputs);
        if self.core.halting {
            self.stop_if_halted(who);
        }
    }

    #[cold]
    fn stop_if_halted(&mut self, who: ParticipantId) {
        if std::mem::take(&mut self.core.halting) && who.index() < self.core.servers {
            let reason = self.core.participants[who.index()].halted.as_deref().unwrap_or_default();
            let text = format!("{} stops: {reason}", self.core.name(who));
            self.log_line(text);
            if !self.log.is_replaying {
                self.apply_as_step(SimFault::Crash(who.0));
            }
        }
    }

    /// Finishes a sync. The disk keeps running during a pause; only the notification waits.
    pub(crate) fn synced(&mut self, who: ParticipantId, incarnation: u32) {
        let participant = &self.core.participants[who.index()];
        if participant.incarnation != incarnation || !participant.up {
            return;
        }
        self.log.more_inputs = false;
        self.record_step(|world| Step::Sync(who.0, world.core.is_ready(who)));
        let participant = &mut self.core.participants[who.index()];
        let outcome = participant.disk.finish_sync();
        self.core.sync(who);
        match outcome {
            Ok(barrier) if self.core.is_ready(who) => {
                self.release_durable(who, barrier);
                if self.actors.wants_durable(&self.core, who) {
                    self.actor_event(who, ActorEvent::Durable(barrier), false);
                }
            }
            Ok(barrier) => self.hold_or_drop(who, Event::Durable { who, barrier, incarnation }),
            Err(()) if self.core.is_ready(who) => self.handle(Event::DiskFailed { who, incarnation }, false),
            Err(()) => self.hold_or_drop(who, Event::DiskFailed { who, incarnation }),
        }
    }

    /// Releases the outputs that waited for the disk.
    fn release_durable(&mut self, who: ParticipantId, barrier: Barrier) {
        self.log_verbose(who, || format!("durable up to write {}", barrier.0));
        self.core.participants[who.index()].durable = barrier;
        while let Some(output) = self.core.next_released(who) {
            match output {
                DeferredOutput::Complete { token, completion, .. } => self.core.complete(token, completion),
                DeferredOutput::Send { to, kind, slot, .. } => match self.send_deferred(who, to, kind, slot) {
                    SendOutcome::Sent => {}
                    SendOutcome::Twice(at) => {
                        let slot = self.actors.copy(slot);
                        self.core.queue.push(at, Event::Deliver { from: who, to, slot });
                    }
                    SendOutcome::Dropped(why) => {
                        if self.core.trace.records(Transcript::Story) {
                            let description = self.actors.describe(slot, self.core.trace.records(Transcript::Full));
                            self.core.log_dropped(who, to, &description, why);
                        }
                        self.actors.free(slot);
                    }
                },
            }
        }
    }

    /// Sends a deferred message. It enters the replay buffer only now, because a crash could have
    /// prevented the send.
    fn send_deferred(&mut self, from: ParticipantId, to: ParticipantId, kind: &'static str, slot: u32) -> SendOutcome {
        if self.core.links.should_buffer(&self.core.options.network, &mut self.core.choices, from, to) {
            let copy = self.actors.copy(slot);
            if let Some(forgotten) = self.core.links.buffer_for_replay(from, to, copy) {
                self.actors.free(forgotten);
            }
        }
        self.core.send(from, to, kind, slot)
    }

    /// Delivers queued inputs until none is left or the participant is busy again.
    fn deliver_held(&mut self, who: ParticipantId) {
        while self.core.is_ready(who)
            && let Some(event) = self.core.participants[who.index()].held.pop_front()
        {
            let more_inputs = !self.core.participants[who.index()].held.is_empty();
            match event {
                // The timer's event was queued for an earlier time than `now`.
                Event::Timer { who, timer } => {
                    if self.core.late_timer_fires(who, timer) {
                        self.fire(who, timer, more_inputs);
                    }
                }
                Event::Durable { .. } | Event::DiskFailed { .. } => {
                    self.record_step(|_| Step::Told(who.0));
                    self.handle(event, more_inputs);
                }
                event => self.handle(event, more_inputs),
            }
        }
    }

    pub(crate) fn time_out(&mut self, token: Token) {
        let Some(client) = self.core.operations.client_of_open(token) else { return };
        let who = ParticipantId::at(Address::Client(client), self.core.servers);
        self.record_step(|_| Step::GiveUp(client));
        self.core.complete(token, Completion::info(ErrorKind::Timeout));
        self.actor_event(who, ActorEvent::Abandon(token), false);
    }

    fn invoke_next(&mut self, client: u32) {
        if self.core.operations.is_admin_client(client) {
            if let Some((action, target)) = self.core.operations.next_action(client) {
                self.administer(client, action, target);
            }
        } else if let Some((invocation, target)) = self.core.operations.next_invocation(client) {
            self.invoke_any(client, &invocation, target);
        } else if let Some((request, target)) = self.core.operations.next_request() {
            self.invoke(client, request, target);
        }
    }

    // The transcript.

    pub(crate) fn log_line(&mut self, text: String) {
        if self.core.trace.records(Transcript::Story) {
            self.core.trace.log(self.core.now, text);
        }
    }

    fn log_verbose(&mut self, who: ParticipantId, text: impl FnOnce() -> String) {
        if self.core.trace.records(Transcript::Full) {
            self.core.log_action(who, &text());
        }
    }

    #[cold]
    fn log_message(&mut self, from: ParticipantId, to: ParticipantId, slot: u32, note: &str) {
        if self.core.trace.records(Transcript::Story) {
            let description = self.actors.describe(slot, self.core.trace.records(Transcript::Full));
            let from = self.core.name(from);
            let to = self.core.name(to);
            let (arrow, kind) = if note.is_empty() { ("→", LineKind::Delivery) } else { ("⇥", LineKind::Other) };
            let text = format!("{from} {arrow} {to}  {description}{note}");
            self.core.trace.add_line(TranscriptLine { at: self.core.now, text, kind });
        }
    }
}

fn show_groups(groups: &[Vec<NodeId>]) -> String {
    let group = |nodes: &Vec<NodeId>| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
    groups.iter().map(group).collect::<Vec<_>>().join(" | ")
}
