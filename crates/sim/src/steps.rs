//! Records a run as the list of inputs that its participants handled, and replays such a list.
//!
//! Whatever the network, disks and clocks do, an actor observes only its inputs and their order. A
//! run can therefore be recorded as one [`Step`] per input, and any subsequence is also a valid
//! run, in which the omitted steps have not happened *yet*: messages are still in flight, timers
//! are late, processes are slow. An asynchronous system must tolerate all of that. So a violation
//! in a subsequence is a real one, and the shrinker may delete single messages from a failing run.
//!
//! A message is identified by the step that sent it and its position among that step's outputs, so
//! deleting other steps does not change its identity.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use history::{AdminAction, Function, Request};
use proto::{Target, TimerId};
use serde::{Deserialize, Serialize};

use crate::choices::Stream;
use crate::event::{Event, ParticipantId};
use crate::sim_fault::SimFault;
use crate::trace::Transcript;
use crate::trace::TranscriptLine;
use crate::world::World;

/// One input of a participant, or one fault of a server. Participants are numbered servers first,
/// then clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// `(id, sender, recipient, kind)`: a message is delivered. `id = (sending step << 16) + index
    /// among the messages of that step`.
    Deliver(u64, u16, u16, Cow<'static, str>),
    /// `(participant, timer)`: a timer fires.
    Timer(u16, u32),
    /// `(server, notify)`: a disk sync completes. Without `notify`, the server learns of it only in
    /// a later [`Step::Told`].
    Sync(u16, bool),
    /// `(server)`: a server receives the delayed result of a disk sync.
    Told(u16),
    /// `(participant, peer, unsent)`: a participant is notified that its connection to `peer`
    /// broke. `unsent` means that no message was delivered on the connection.
    Lost(u16, u16, bool),
    /// `(client, operation)`: a client invokes an operation.
    Invoke(u32, OperationSpec),
    /// `(client, action as text, target)`: a client invokes an admin operation.
    Administer(u32, String, TargetSpec),
    /// `(client)`: the client's pending operation times out.
    GiveUp(u32),
    /// `(fault, disk choices, boot choices)`: a fault is injected into a server. The lists are the
    /// random choices that the fault drew from the disk and boot streams of the server.
    Act(SimFault, Vec<u32>, Vec<u32>),
}

/// A step with its id and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedStep {
    /// Identifies the step, and is part of its messages' ids.
    pub id: u32,
    /// The earliest virtual time of the step (ns).
    pub at: u64,
    /// The step itself.
    pub step: Step,
    /// Whether more inputs are queued for the participant. If so, this step is not followed by
    /// `Input::BatchEnd`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
}

/// A serializable [`Request`] with its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationSpec {
    function: u8,
    key: u32,
    argument: u64,
    expected: u64,
    pub(crate) size: u32,
    /// The server to send the request to.
    pub(crate) aim: TargetSpec,
}

/// A serializable [`Target`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetSpec {
    /// The leader.
    Leader,
    /// This server first.
    Node(u16),
    /// Only this server.
    Only(u16),
}

impl TargetSpec {
    pub(crate) fn from_target(target: Target) -> TargetSpec {
        match target {
            Target::Leader => TargetSpec::Leader,
            Target::Node(node) => TargetSpec::Node(node.0),
            Target::Only(node) => TargetSpec::Only(node.0),
        }
    }

    fn target(self) -> Target {
        match self {
            TargetSpec::Leader => Target::Leader,
            TargetSpec::Node(node) => Target::Node(NodeId(node)),
            TargetSpec::Only(node) => Target::Only(NodeId(node)),
        }
    }
}

impl OperationSpec {
    pub(crate) fn new(request: &Request, target: Target) -> OperationSpec {
        let Request { function, key, argument, expected, size } = *request;
        OperationSpec { function: function as u8, key, argument, expected, size, aim: TargetSpec::from_target(target) }
    }

    fn decode(&self) -> Option<(Request, Target)> {
        let OperationSpec { key, argument, expected, size, .. } = *self;
        let function = Function::from_code(self.function)?;
        Some((Request { function, key, argument, expected, size }, self.aim.target()))
    }
}

/// The id of a step's first message.
fn first_message_id(id: u32) -> u64 {
    u64::from(id) << 16
}

/// The id of the step that sent the message with this id.
pub fn sending_step(message: u64) -> u32 {
    (message >> 16) as u32
}

/// The steps so far, if they are being recorded.
#[derive(Clone, Default)]
pub(crate) struct StepLog {
    pub(crate) steps: Option<Vec<TimedStep>>,
    /// Whether the world is replaying steps, and so must not inject faults of its own.
    pub(crate) is_replaying: bool,
    /// The value of [`TimedStep::more`] for the next recorded step.
    pub(crate) more_inputs: bool,
}

impl World {
    /// Records a step that is about to be taken.
    #[inline]
    pub(crate) fn record_step(&mut self, step: impl FnOnce(&World) -> Step) {
        if self.log.steps.is_some() {
            let step = step(self);
            self.push_step(step);
        }
    }

    #[inline(never)]
    fn push_step(&mut self, step: Step) {
        let at = self.core.now.0;
        let more = std::mem::take(&mut self.log.more_inputs);
        let Some(steps) = &mut self.log.steps else { return };
        let id = steps.len() as u32 + 1;
        steps.push(TimedStep { id, at, step, more });
        self.actors.set_next_message_id(first_message_id(id));
    }

    /// Applies a fault, and records it as a step if its actor can observe it.
    pub(crate) fn apply_as_step(&mut self, fault: SimFault) {
        let observer = fault.server().filter(|node| fault.is_observable() && !self.is_no_op(&fault, NodeId(*node)));
        let (Some(node), true) = (observer, self.log.steps.is_some()) else { return self.execute_fault(fault) };
        let streams = [Stream::disk(node), Stream::boot(node)];
        let before = streams.map(|stream| self.core.choices.length(stream));
        self.push_step(Step::Act(fault.clone(), Vec::new(), Vec::new()));
        let index = self.log.steps.as_ref().map_or(0, Vec::len);
        self.execute_fault(fault);
        let [disk, boot] = [0, 1].map(|i| self.core.choices.since(streams[i], before[i]));
        if let Some(TimedStep { step: Step::Act(_, disk_choices, boot_choices), .. }) =
            self.log.steps.as_mut().and_then(|steps| steps.get_mut(index.wrapping_sub(1)))
        {
            *disk_choices = disk;
            *boot_choices = boot;
        }
    }
}

/// A lost connection that `who` has not been notified of yet.
struct LostConnection {
    who: ParticipantId,
    peer: ParticipantId,
    /// Whether no message was delivered on the connection so far.
    unsent: bool,
    in_flight: Vec<u64>,
}

/// The state of a world that executes only the given steps.
pub(crate) struct StepReplay {
    pub(crate) world: World,
    /// Message id -> (sender, recipient, slot). A message may be delivered any number of times.
    sent: BTreeMap<u64, (ParticipantId, ParticipantId, u32)>,
    /// The messages that were never delivered, by sender, recipient and kind.
    undelivered: BTreeMap<(u16, u16, &'static str), BTreeSet<u64>>,
    /// Whether a delivery may match any message with the same sender, recipient and kind.
    match_by_kind: bool,
    /// The minimum duration of a step.
    min_step_time: Duration,
    /// Whether the batch continues after the current step.
    more_inputs: bool,
    /// The pending notifications of lost connections.
    lost_connections: Vec<LostConnection>,
    /// The servers whose syncs are explicit steps. The others sync immediately.
    manual_sync: Vec<u16>,
}

impl StepReplay {
    /// Takes over a world whose servers have booted, and adds `clients` clients.
    pub(crate) fn new(
        mut world: World,
        clients: u32,
        manual_sync: &[u16],
        match_by_kind: bool,
        min_step_time: Duration,
    ) -> StepReplay {
        (0..clients).for_each(|_| _ = world.add_client());
        world.log.is_replaying = true;
        let sent = BTreeMap::new();
        let undelivered = BTreeMap::new();
        let mut replay = StepReplay {
            world,
            sent,
            undelivered,
            match_by_kind,
            min_step_time,
            more_inputs: false,
            lost_connections: Vec::new(),
            manual_sync: manual_sync.to_vec(),
        };
        replay.drain_queue();
        replay.world.take_transcript(); // discard the boot lines
        replay
    }

    /// Takes a step if it is enabled. Returns whether it was.
    pub(crate) fn take(&mut self, timed: &TimedStep) -> bool {
        self.world.actors.set_next_message_id(first_message_id(timed.id));
        self.world.core.now = (self.world.core.now + self.min_step_time).max(Time(timed.at));
        self.more_inputs = timed.more;
        let taken = self.try_take(&timed.step);
        self.drain_queue();
        taken
    }

    fn try_take(&mut self, step: &Step) -> bool {
        let world = &mut self.world;
        match step {
            Step::Deliver(message, from, to, kind) => {
                let message = self.find_message(*message, ParticipantId(*from), ParticipantId(*to), kind);
                message.is_some_and(|message| self.deliver(message))
            }
            Step::Timer(who, timer) => self.fire(ParticipantId(*who), TimerId(*timer)),
            Step::Sync(who, notify) => self.sync(ParticipantId(*who), *notify),
            Step::Told(who) => {
                let participant = world.core.participants.get_mut(usize::from(*who));
                let notification = participant.and_then(|participant| participant.held.pop_front());
                notification.map(|notification| world.handle(notification, self.more_inputs)).is_some()
            }
            Step::Lost(who, peer, unsent) => self.deliver_lost(ParticipantId(*who), ParticipantId(*peer), *unsent),
            Step::Invoke(client, operation) => {
                operation.decode().and_then(|(request, target)| world.invoke(*client, request, target)).is_some()
            }
            Step::Administer(client, action, spec) => action
                .parse::<AdminAction>()
                .is_ok_and(|action| world.administer(*client, action, spec.target()).is_some()),
            Step::GiveUp(client) => self.time_out(*client),
            Step::Act(fault, disk, boot) => self.replay_fault(fault, disk, boot),
        }
    }

    /// The message with this id or, if `match_by_kind`, the first undelivered one that matches.
    fn find_message(&self, message: u64, from: ParticipantId, to: ParticipantId, kind: &str) -> Option<u64> {
        let sent = self.sent.get(&message);
        if !self.match_by_kind {
            return sent.map(|_| message);
        }
        let exact = sent.filter(|&&(a, b, slot)| (a, b) == (from, to) && self.world.actors.kind(slot) == kind);
        let undelivered: &BTreeMap<(u16, u16, &str), BTreeSet<u64>> = &self.undelivered;
        let first = || undelivered.get(&(from.0, to.0, kind)).and_then(|ids| ids.first()).copied();
        exact.map(|_| message).or_else(first)
    }

    fn deliver(&mut self, message: u64) -> bool {
        let Some(&(from, to, slot)) = self.sent.get(&message) else { return false };
        self.mark_delivered(message);
        let world = &mut self.world;
        let slot = world.actors.copy(slot);
        let event = Event::Deliver { from, to, slot };
        world.core.trace.event(world.core.now, event.words());
        if world.core.participants[to.index()].up {
            world.handle(event, self.more_inputs)
        } else {
            world.hold_or_drop(to, event)
        }
        true
    }

    fn mark_delivered(&mut self, message: u64) {
        let Some(&(from, to, slot)) = self.sent.get(&message) else { return };
        if let Some(ids) = self.undelivered.get_mut(&(from.0, to.0, self.world.actors.kind(slot))) {
            ids.remove(&message);
        }
    }

    fn fire(&mut self, who: ParticipantId, timer: TimerId) -> bool {
        let core = &mut self.world.core;
        let Some(due) = core.timer_due(who, timer).filter(|_| core.participants[who.index()].up) else { return false };
        core.now = core.now.max(due);
        core.cancel_timer(who, timer);
        core.trace.event(core.now, Event::Timer { who, timer }.words());
        let label = if who.index() < core.servers { self.world.actors.timer(timer) } else { timer.0.to_string() };
        let core = &mut self.world.core;
        if core.trace.records(Transcript::Kinds) {
            core.trace.add_line(TranscriptLine::from_timer(core.now, core.name(who).to_string(), label));
        }
        self.world.fire(who, timer, self.more_inputs);
        true
    }

    fn sync(&mut self, who: ParticipantId, notify: bool) -> bool {
        let Some(participant) = self.world.core.participants.get_mut(who.index()) else { return false };
        if !participant.up || !participant.disk.is_syncing() {
            return false;
        }
        let incarnation = participant.incarnation;
        participant.paused = !notify;
        self.world.core.trace.event(self.world.core.now, Event::Synced { who, incarnation }.words());
        if self.manual_sync.contains(&who.0) {
            let notification = if notify { "its disk has synced" } else { "its disk has synced, and it does not know" };
            self.world.log_step(who, notification);
        }
        self.world.synced(who, incarnation);
        self.world.core.participants[who.index()].paused = false;
        true
    }

    fn deliver_lost(&mut self, who: ParticipantId, peer: ParticipantId, unsent: bool) -> bool {
        let index = self.lost_connections.iter().position(|lost| (lost.who, lost.peer) == (who, peer));
        let Some(index) = index else { return false };
        let lost = self.lost_connections.remove(index);
        let unsent = lost.unsent && unsent;
        if unsent {
            // The notification promises that nothing was delivered, so drop the messages in flight.
            for id in &lost.in_flight {
                self.mark_delivered(*id);
                self.sent.remove(id);
            }
        }
        let up = self.world.core.participants[who.index()].up;
        if up {
            let peer_name = self.world.core.name(peer);
            self.world.log_step(who, &format!("its connection to {peer_name} is lost"));
            self.world.handle(Event::Lost { who, peer, unsent }, self.more_inputs);
        }
        up
    }

    fn queue_lost(&mut self, who: ParticipantId, peer: ParticipantId, unsent: bool) {
        let is_on_link = |&(from, to, _): &(ParticipantId, ParticipantId, u32)| (from, to) == (who, peer);
        let in_flight = self.sent.iter().filter(|(_, sent)| is_on_link(sent)).map(|(id, _)| *id).collect();
        self.lost_connections.push(LostConnection { who, peer, unsent, in_flight });
    }

    fn time_out(&mut self, client: u32) -> bool {
        let Some((token, sent)) = self.world.core.operations.open(client) else { return false };
        let due = sent + self.world.core.options.operation_timeout;
        self.world.core.now = self.world.core.now.max(due);
        self.world.time_out(token);
        true
    }

    fn replay_fault(&mut self, fault: &SimFault, disk: &[u32], boot: &[u32]) -> bool {
        let Some(node) = fault.server().filter(|node| usize::from(*node) < self.world.servers()) else { return false };
        if self.world.is_no_op(fault, NodeId(node)) || !self.world.permits(fault) {
            return false;
        }
        self.world.core.choices.set_next_choices(Stream::disk(node), disk);
        self.world.core.choices.set_next_choices(Stream::boot(node), boot);
        self.world.apply_fault(fault.clone());
        true
    }

    /// Removes a step's events from the queue, so that messages and notifications wait until a step
    /// delivers them. Syncs complete immediately, except on `manual_sync` servers.
    fn drain_queue(&mut self) {
        while self.world.core.violation.is_none()
            && let Some((_, event)) = self.world.core.queue.pop_until(Time::MAX)
        {
            match event.unpack() {
                Event::Deliver { from, to, slot } => {
                    self.world.core.links.count_arrived(from, to); // it may never be delivered
                    let id = self.world.actors.message_id(slot);
                    let kind = self.world.actors.kind(slot);
                    self.sent.insert(id, (from, to, slot));
                    self.undelivered.entry((from.0, to.0, kind)).or_default().insert(id);
                }
                Event::Lost { who, peer, unsent } => self.queue_lost(who, peer, unsent),
                Event::Synced { who, .. } if !self.manual_sync.contains(&who.0) => _ = self.sync(who, true),
                _ => {}
            }
        }
    }

    /// The id, sender, recipient and kind of the message that a step will deliver.
    pub(crate) fn message(&self, step: &Step) -> Option<(u64, u16, u16, &'static str)> {
        let Step::Deliver(message, from, to, kind) = step else { return None };
        let id = self.find_message(*message, ParticipantId(*from), ParticipantId(*to), kind)?;
        let &(from, to, slot) = self.sent.get(&id)?;
        Some((id, from.0, to.0, self.world.actors.kind(slot)))
    }

    /// Ends the replay and returns the world, which runs normally from here: due timers fire, disks
    /// sync, and pending notifications are delivered. Messages in flight are lost.
    pub(crate) fn into_live_world(self) -> World {
        let StepReplay { mut world, .. } = self;
        world.log.is_replaying = false;
        let now = world.core.now;
        for who in (0..world.core.participants.len() as u16).map(ParticipantId) {
            world.core.queue_timers(who);
            let participant = &world.core.participants[who.index()];
            if participant.up && participant.disk.is_syncing() {
                world.core.queue.push(now, Event::Synced { who, incarnation: participant.incarnation });
            }
            world.core.queue.push(now, Event::Wake { who });
        }
        for token in world.core.operations.all_open() {
            world.core.queue.push(now + world.core.options.operation_timeout, Event::Deadline { operation: token.0 });
        }
        world
    }

    /// The clients with a pending operation.
    pub(crate) fn pending_clients(&self) -> Vec<u32> {
        let servers = self.world.servers();
        let clients = 0..(self.world.core.participants.len() - servers) as u32;
        clients.filter(|client| self.world.is_waiting(*client)).collect()
    }
}

impl World {
    /// Whether a fault would have no effect.
    fn is_no_op(&self, fault: &SimFault, node: NodeId) -> bool {
        match fault {
            SimFault::Restart(_) => self.is_up(node) && !self.core.participants[node.index()].disk.is_about_to_fail(),
            SimFault::Crash(_) | SimFault::CrashBetween(..) => !self.is_up(node),
            _ => false,
        }
    }

    /// Logs the events that occur only in step replay.
    fn log_step(&mut self, who: ParticipantId, what: &str) {
        if self.core.trace.records(Transcript::Kinds) {
            self.core.log_action(who, what);
        }
    }

    /// The step for a message's delivery.
    pub(crate) fn delivery(&self, from: ParticipantId, to: ParticipantId, slot: u32) -> Step {
        Step::Deliver(self.actors.message_id(slot), from.0, to.0, self.actors.kind(slot).into())
    }
}
