//! An agent's process. The main thread runs the stages, and another thread answers the controller's
//! polls. The agent stops sending and exits when the controller is gone or silent.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use crate::remote::Channel;
use crate::{Control, EngineOptions, EngineTeam, Limit, OperationLog, Shard, Stage, Tls, Work};
use base::Time;
use history::Phase;
use workload::{Generator, LoadShape, Profile};

use crate::agents::clock::{ClockBounds, ClockSample};
use crate::agents::job::Job;
use crate::agents::log::{AgentLog, Outbox};
use crate::agents::protocol::{
    self, Assignment, ClockState, Counters, Inbox, Poll, PollReply, Readiness, Received, StageEnd, StageOrder,
};

/// What an agent builds from its job. Everything describes the whole load, not the agent's share.
pub struct AgentLoad {
    /// The clients and their endpoints.
    pub options: EngineOptions,
    /// The workload, with a generator for each thread.
    pub generator: Box<dyn Generator>,
    /// When operations are due.
    pub profile: Profile,
    /// TLS for the endpoints.
    pub tls: Option<Tls>,
    /// The shape of the load phase.
    pub shape: LoadShape,
    /// See [`EngineTeam::use_unix_sockets`].
    pub unix_sockets: Vec<Option<PathBuf>>,
    /// See [`EngineTeam::use_pools`].
    pub pools: Vec<usize>,
    /// Reads the totals that the clients keep.
    pub counters: Box<dyn Fn() -> Counters + Send>,
    /// Text that is appended to the error of a stage, such as the end of a client's log.
    pub error_details: Box<dyn Fn() -> String>,
}

impl AgentLoad {
    /// A load without counters.
    pub fn new(options: EngineOptions, generator: Box<dyn Generator>, profile: Profile, tls: Option<Tls>) -> AgentLoad {
        AgentLoad {
            options,
            generator,
            profile,
            tls,
            shape: LoadShape::default(),
            unix_sockets: Vec::new(),
            pools: Vec::new(),
            counters: Box::new(Counters::new),
            error_details: Box::new(String::new),
        }
    }
}

/// Runs an agent on stdin and stdout until the controller disconnects. `build` gets the job and
/// this agent's shard. Its error is sent to the controller.
///
/// # Errors
/// If writing to the controller fails.
pub fn serve(max_silence: Duration, build: impl FnOnce(Job, Shard) -> Result<AgentLoad, String>) -> io::Result<()> {
    let channel = Channel::from_stdio(max_silence)?;
    let epoch = Instant::now();
    let Ok(Received { value: assignment, attachments, .. }) = Inbox::default().wait::<Assignment>(&channel) else {
        return Ok(());
    };
    let Assignment { agent, agents, threads, recorded, max_drift, job } = assignment;
    let shard = Shard { first: agent, of: agents };
    let control = Arc::new(Control::new());
    let outboxes: Vec<Arc<Outbox>> = (0..threads).map(|_| Arc::default()).collect();
    let log = |outbox: &Arc<Outbox>| -> Box<dyn OperationLog> {
        let outbox = Arc::clone(outbox);
        let control = Arc::clone(&control);
        Box::new(AgentLog { outbox, control, epoch, recorded, last_sent: Time::ZERO })
    };
    let built = build(Job::new(job, attachments), shard).and_then(|load| {
        let AgentLoad { options, generator, profile, tls, shape, unix_sockets, pools, counters, error_details } = load;
        let engine = EngineTeam::for_agent(shard, options, outboxes.iter().map(log).collect(), epoch, tls.as_ref());
        let mut engine = engine.map_err(|error| error.to_string())?;
        engine.use_unix_sockets(&unix_sockets);
        engine.use_pools(&pools);
        Ok((StageRunner { engine, generator, profile, shape, error_details }, counters))
    });
    let readiness: Readiness = built.as_ref().map(|_| protocol::unix_ns(epoch)).map_err(String::clone);
    protocol::send(channel.sender(), &readiness, &[])?;
    let Ok((mut runner, counters)) = built else { return Ok(()) };
    let (orders, order_receiver) = mpsc::channel();
    let (end_sender, stage_ends) = mpsc::channel();
    // Starts to collect the tokens for the controller.
    plan::secret::take_new_tokens();
    let responder = PollResponder {
        outboxes,
        control: Arc::clone(&control),
        epoch,
        max_drift,
        clock: None,
        jumped: false,
        counters,
        counters_at_start: Counters::new(),
        orders,
        stage_ends,
    };
    base::thread::spawn(move || responder.run(&channel));
    for (order, start) in order_receiver {
        let _ = end_sender.send(runner.run(order, start, &control));
    }
    Ok(())
}

struct StageRunner {
    engine: EngineTeam,
    generator: Box<dyn Generator>,
    profile: Profile,
    shape: LoadShape,
    error_details: Box<dyn Fn() -> String>,
}

impl StageRunner {
    /// `start` is on the agent's clock. The times of the report are on the controller's.
    fn run(&mut self, order: StageOrder, start: Time, control: &Control) -> StageEnd {
        let phase = if order.is_warmup { Phase::Warmup } else { Phase::Load };
        let limit = Limit::Time(order.length);
        let work = Work::load(&self.profile, &mut *self.generator, limit, (!order.is_warmup).then_some(&self.shape));
        self.engine.set_next_index(order.first_index);
        let report = self.engine.run_from(start, Stage { phase, work, drain: order.drain }, control, |_| {});
        let describe = |error| format!("{}{}", base::io_error::explain(&error), (self.error_details)());
        let mut report = report.map_err(describe)?;
        for time in [&mut report.started, &mut report.ended, &mut report.drained] {
            *time = Time(order.start_ns) + time.since(start);
        }
        Ok((report, self.engine.servers(), self.engine.client_stats(), self.engine.next_index()))
    }
}

struct PollResponder {
    outboxes: Vec<Arc<Outbox>>,
    control: Arc<Control>,
    epoch: Instant,
    max_drift: f64,
    clock: Option<ClockBounds>,
    jumped: bool,
    counters: Box<dyn Fn() -> Counters + Send>,
    /// The counters at the start of the stage.
    counters_at_start: Counters,
    orders: Sender<(StageOrder, Time)>,
    stage_ends: Receiver<StageEnd>,
}

impl PollResponder {
    fn run(mut self, channel: &Channel) {
        // A write to a silent controller may block for ever, and this thread must notice silence.
        let (replies, queued) = mpsc::channel::<(PollReply, Vec<Vec<u8>>)>();
        let sender = channel.sender().clone();
        base::thread::spawn(move || {
            queued.iter().try_for_each(|(reply, events)| protocol::send(&sender, &reply, &events))
        });
        let mut inbox = Inbox::default();
        while let Ok(poll) = inbox.wait::<Poll>(channel) {
            self.update_clock(&poll.value, poll.at);
            self.apply_poll(&poll.value);
            let _ = replies.send(self.reply());
        }
        self.control.abort();
    }

    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    fn update_clock(&mut self, poll: &Poll, received: Instant) {
        let Some(last_reply) = poll.last_reply else { return };
        let agent_ns = received.duration_since(self.epoch).as_nanos() as u64;
        let newer = ClockBounds::new(ClockSample { agent_ns, controller_ns: poll.sent_ns }, last_reply, self.max_drift);
        self.jumped |= !self.clock.get_or_insert(newer).tighten(newer);
        self.outboxes.iter().for_each(|outbox| outbox.lock().clock = self.clock);
    }

    fn apply_poll(&mut self, poll: &Poll) {
        for (outbox, grant) in self.outboxes.iter().zip(&poll.grants) {
            outbox.grant.store(*grant, Ordering::Relaxed);
        }
        self.control.set_overtime(poll.overtime);
        if poll.abort {
            self.control.abort();
        } else if poll.stop {
            self.control.stop();
        }
        if let (Some(order), Some(clock)) = (poll.stage, self.clock) {
            self.outboxes.iter().for_each(|outbox| outbox.lock().stage_start = Time(order.start_ns));
            self.counters_at_start = (self.counters)();
            let start = order.start_ns.saturating_add_signed(-clock.offset_ns(self.now()));
            let _ = self.orders.send((order, Time(start)));
        }
    }

    fn reply(&self) -> (PollReply, Vec<Vec<u8>>) {
        // Read the time and stage end first, so that the events include every earlier operation.
        let now = self.now();
        let end = self.stage_ends.try_recv().ok();
        let mut reply = PollReply { end, ..PollReply::default() };
        let mut events = Vec::new();
        for (thread, outbox) in self.outboxes.iter().enumerate() {
            let mut outbox = outbox.lock();
            events.push(outbox.events.take());
            reply.ticks.extend(outbox.ticks.drain(..).map(|(tick, latency)| (thread, tick, latency)));
        }
        reply.tokens = plan::secret::take_new_tokens();
        if reply.end.is_some() || !reply.ticks.is_empty() {
            let mut counters = (self.counters)();
            counters.iter_mut().for_each(|(name, count)| *count -= self.counters_at_start.get(name).unwrap_or(&0));
            reply.counters = Some(counters);
        }
        if let Some(clock) = self.clock {
            let offset_ns = clock.offset_ns(now);
            let uncertainty = clock.uncertainty(now);
            reply.clock = ClockState { offset_ns, uncertainty, jumped: self.jumped };
            reply.horizon_ns = clock.earliest(now).0;
        }
        reply.sent_ns = self.now().0;
        (reply, events)
    }
}
