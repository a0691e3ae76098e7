//! The event loop of a node.
//!
//! Each round waits for sockets, timers or the disk. It then gives the actor the completed syncs,
//! the received messages, the expired timers and the end of the batch, submits the actor's writes,
//! and sends its messages. A message that waits for a barrier is queued in order until the disk
//! reaches that barrier. Other messages leave at the end of the round, while the disk is still
//! writing.

use std::collections::VecDeque;
use std::io::Write;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use base::{Bytes, NodeId, Rng, Time};
use proto::{Actor, Address, Barrier, Context, Input, Now, Out, Output, RecoveredState};

use crate::host::disk::DiskWriter;
use crate::host::log::LogRecovery;
use crate::host::net::{Net, NetEvent};
use crate::host::probe::NodeStatus;
use crate::host::serve::{HostError, Options};
use crate::host::timers::Timers;

/// The runtime of one actor.
pub(crate) struct Node {
    options: Options,
    started: Instant,
    now: Now,
    rng: Rng,
    net: Net,
    disk: DiskWriter,
    timers: Timers,
    /// Messages that wait for a barrier, sorted by it.
    deferred: VecDeque<(Barrier, Address, OutgoingMessage)>,
    /// Messages to itself, for the next round.
    to_self: VecDeque<OutgoingMessage>,
    halted: Option<String>,
    rounds: u64,
    received: u64,
}

/// A message that is about to be sent.
enum OutgoingMessage {
    Honest(Bytes),
    /// Sent by a Byzantine node.
    Byzantine(Bytes),
}

type HostedActor = Box<dyn Actor<Message = Bytes>>;

impl Node {
    pub fn new(options: Options, net: Net, disk: DiskWriter) -> Self {
        Node {
            rng: options.seed.derive("actor").nth(options.me.0.into()).rng(),
            options,
            started: Instant::now(),
            now: Now::default(),
            net,
            disk,
            timers: Timers::default(),
            deferred: VecDeque::new(),
            to_self: VecDeque::new(),
            halted: None,
            rounds: 0,
            received: 0,
        }
    }

    /// Boots the actor and runs it until the node stops.
    pub fn run<B>(mut self, recovery: LogRecovery, boot: B) -> Result<(), HostError>
    where
        B: FnOnce(NodeId, RecoveredState, &mut Context<'_, Bytes>) -> HostedActor,
    {
        self.now = self.read_clocks();
        self.log_recovery(&recovery);
        let mut out = Out::new();
        let me = self.options.me;
        let mut actor = boot(me, recovery.recovered, &mut Context { now: self.now, rng: &mut self.rng, out: &mut out });
        self.perform(&mut out);
        let mut net_events = Vec::new();
        loop {
            self.disk.submit(self.now.monotonic);
            self.net.flush(self.now.monotonic, &mut net_events);
            if let Some(reason) = self.halted.take() {
                self.log_line(&format!("halt: {reason}"));
                return Err(HostError::Halted(reason));
            }
            self.wait(&mut net_events)?;
            if !self.round(&mut actor, &mut out, &mut net_events)? {
                self.log_line("stopped");
                return Ok(());
            }
        }
    }

    /// Waits for I/O or the next deadline.
    fn wait(&mut self, net_events: &mut Vec<NetEvent>) -> Result<(), HostError> {
        let has_input = !net_events.is_empty() || !self.to_self.is_empty();
        let until = [self.timers.next(), self.disk.deadline()].into_iter().flatten().min();
        let until = if has_input { Some(Time::ZERO) } else { until };
        self.now = self.read_clocks();
        self.net.poll(self.now.monotonic, until, net_events).map_err(HostError::os("wait for the sockets"))?;
        self.now = self.read_clocks();
        self.net.dial(self.now.monotonic);
        self.rounds += 1;
        Ok(())
    }

    /// Gives the actor this round's inputs. Returns false if the node must stop.
    fn round(
        &mut self,
        actor: &mut HostedActor,
        out: &mut Out<Bytes>,
        net_events: &mut Vec<NetEvent>,
    ) -> Result<bool, HostError> {
        let mut stepped = self.handle_syncs(actor, out)?;
        let to_self = self.to_self.len();
        for event in net_events.drain(..) {
            match event {
                NetEvent::Input(input) => {
                    self.received += 1;
                    self.step(actor, out, input);
                    stepped = true;
                }
                NetEvent::Probe(from) => self.answer_probe(actor, from),
                NetEvent::Stop => return Ok(false),
            }
        }
        for _ in 0..to_self {
            let Some(message) = self.to_self.pop_front() else { break };
            self.received += 1;
            let from = Address::Node(self.options.me);
            let input = match message {
                OutgoingMessage::Honest(message) => Input::Message { from, message },
                OutgoingMessage::Byzantine(message) => Input::Lied { from, message },
            };
            self.step(actor, out, input);
            stepped = true;
        }
        stepped |= self.fire_timers(actor, out);
        if stepped {
            self.step(actor, out, Input::BatchEnd);
        }
        Ok(true)
    }

    /// Handles finished syncs: sends the deferred messages and notifies the actor.
    fn handle_syncs(&mut self, actor: &mut HostedActor, out: &mut Out<Bytes>) -> Result<bool, HostError> {
        match self.disk.poll() {
            Ok(None) => Ok(false),
            Ok(Some(durable)) => {
                while self.deferred.front().is_some_and(|(after, ..)| *after <= durable) {
                    let (_, to, message) = self.deferred.pop_front().expect("a front that was seen");
                    self.deliver(to, message);
                }
                self.step(actor, out, Input::Durable(durable));
                Ok(true)
            }
            Err(error) => {
                self.step(actor, out, Input::DiskFailed { error: error.clone() });
                self.net.flush(self.now.monotonic, &mut Vec::new());
                self.log_line(&format!("disk failed: {error}"));
                Err(HostError::Disk(error))
            }
        }
    }

    /// Fires the due timers. Their number is bounded, so that a zero timer cannot starve the loop.
    fn fire_timers(&mut self, actor: &mut HostedActor, out: &mut Out<Bytes>) -> bool {
        let mut fired = false;
        for _ in 0..self.timers.len() {
            let Some(timer) = self.timers.pop(self.now.monotonic) else { break };
            self.step(actor, out, Input::Timer(timer));
            fired = true;
        }
        fired
    }

    fn step(&mut self, actor: &mut HostedActor, out: &mut Out<Bytes>, input: Input<Bytes>) {
        actor.step(&mut Context { now: self.now, rng: &mut self.rng, out }, input);
        self.perform(out);
    }

    fn perform(&mut self, out: &mut Out<Bytes>) {
        for output in out.drain() {
            match output {
                Output::Send { to, message, after } => self.deliver_after(after, to, OutgoingMessage::Honest(message)),
                Output::Lie { to, message, after } | Output::Noise { to, bytes: message, after } => {
                    self.deliver_after(after, to, OutgoingMessage::Byzantine(message));
                }
                Output::Write { write, barrier } => self.disk.push(&write, barrier),
                Output::Append { records, barrier } => self.disk.append(&records, barrier),
                Output::SetTimer { timer, after } => self.timers.set(timer, self.now.monotonic + after),
                Output::CancelTimer(timer) => self.timers.cancel(timer),
                Output::Label(text) => self.log_line(&text),
                Output::Halt(reason) => self.halted = Some(reason),
                // A server completes no operations, and real nodes ignore service times and
                // coverage marks.
                _ => {}
            }
        }
    }

    fn deliver_after(&mut self, after: Barrier, to: Address, message: OutgoingMessage) {
        if after == Barrier::NONE || after <= self.disk.durable() {
            self.deliver(to, message);
        } else {
            // Usually appended, unless the message waits for an earlier barrier (`send_after`).
            let index = self.deferred.partition_point(|(other, ..)| *other <= after);
            self.deferred.insert(index, (after, to, message));
        }
    }

    fn deliver(&mut self, to: Address, message: OutgoingMessage) {
        if to == Address::Node(self.options.me) {
            return self.to_self.push_back(message);
        }
        match message {
            OutgoingMessage::Honest(message) => self.net.send(to, &message),
            OutgoingMessage::Byzantine(message) => self.net.send_byzantine(to, &message),
        }
    }

    fn answer_probe(&mut self, actor: &HostedActor, to: Address) {
        let json = serde_json::to_vec(&self.observe(actor)).expect("an observation is plain data");
        self.net.answer_probe(to, &json);
    }

    fn observe(&self, actor: &HostedActor) -> NodeStatus {
        let observation = actor.observe();
        let disk = self.disk.counters();
        let cpu = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
        NodeStatus {
            node: self.options.me.to_string(),
            role: observation.role.to_owned(),
            epoch: observation.epoch,
            gauges: observation.gauges.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            uptime_us: self.now.monotonic.nanos() / 1000,
            cpu_us: cpu.tv_sec as u64 * 1_000_000 + cpu.tv_nsec as u64 / 1000,
            fsyncs: disk.syncs,
            appended_bytes: disk.bytes,
            rounds: self.rounds,
            received: self.received,
            sent: self.net.counters.sent,
            dropped: self.net.counters.dropped,
            malformed: self.net.counters.malformed,
            clients: self.net.clients(),
        }
    }

    fn log_recovery(&mut self, recovery: &LogRecovery) {
        let disk = &recovery.recovered;
        let what = if disk.is_empty() {
            "boot: empty disk".into()
        } else {
            format!("boot: {} records from index {}, {} blobs", disk.log.len(), disk.first_index, disk.blobs.len())
        };
        self.log_line(&what);
        if recovery.torn_bytes > 0 {
            self.log_line(&format!("cut a torn tail of {} bytes", recovery.torn_bytes));
        }
    }

    /// Writes a line to the node's log. Errors are ignored, because they do not justify stopping
    /// the node.
    fn log_line(&mut self, label: &str) {
        let unix_ms = self.now.wall.nanos() / 1_000_000;
        let line = format!("{:.6} {unix_ms} {label}\n", self.now.monotonic.seconds());
        let _ = self.options.story.write_all(line.as_bytes());
    }

    fn read_clocks(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now { monotonic: Time(self.started.elapsed().as_nanos() as u64), wall: Time(wall.as_nanos() as u64) }
    }
}
