//! One agent as the controller sees it: its connection, its grants, its clock, and what it has
//! reported of the current stage.

use std::io;
use std::time::{Duration, Instant};

use crate::{Control, StageReport, Tick};
use base::Time;
use history::Phase;
use measure::Histogram;
use report::{AgentLoss, AgentResults};
use workload::{ArrivalCursor, Generator, Profile};

use crate::agents::clock::ClockSample;
use crate::agents::connection::AgentConnection;
use crate::agents::protocol::{self, ClockState, Counters, Inbox, Poll, PollReply, Received, StageOrder};
use crate::agents::recording::AgentRecorder;

/// How far ahead indices are granted. An agent stalls if the controller stalls this long, and a
/// lost agent leaves up to this much load unknown.
const GRANT_AHEAD: Duration = Duration::from_secs(2);
/// The operations that a thread of a closed loop may send before its rate is known.
const MIN_CLOSED_GRANT: u64 = 1024;

pub(crate) struct TeamMember {
    pub results: AgentResults,
    /// `None` once the agent is lost.
    pub connection: Option<AgentConnection>,
    inbox: Inbox,
    /// The start of the controller's clock.
    epoch: Instant,
    /// The time of day at which the agent's clock began, minus that of the controller's.
    epoch_difference_ns: i64,
    pub awaits_reply: bool,
    last_reply: Option<ClockSample>,
    pub clock: ClockState,
    /// The clock when the first stage began.
    first_clock: Option<(Time, ClockState)>,
    /// One for each thread; none if the load is not recorded.
    pub recorders: Vec<AgentRecorder>,
    /// For each recorder, the first index that was not granted.
    grants: Vec<u64>,
    /// Every operation that the agent sent before this time is recorded.
    horizon: Time,
    /// Greater than every index that the agent can have used.
    pub next_index: u64,
    pub stage: StageProgress,
}

/// An agent's reported progress in one stage.
#[derive(Default)]
pub(crate) struct StageProgress {
    /// The last tick of each thread.
    pub ticks: Vec<Option<Tick>>,
    /// The latencies of all ticks.
    latency: Histogram,
    pub counters: Counters,
    report: Option<StageReport>,
    pub servers: Vec<crate::ServerReport>,
    pub clients: measure::ClientStats,
}

/// The stage that is running.
pub(crate) struct RunningStage<'a> {
    pub order: StageOrder,
    pub phase: Phase,
    pub profile: &'a Profile,
    pub generator: &'a mut dyn Generator,
    /// The latencies of all agents since the controller's last tick.
    pub window: Histogram,
}

impl TeamMember {
    pub(crate) fn new(name: String, connection: AgentConnection, epoch: Instant, agent_epoch_unix_ns: u64) -> Self {
        let mut results = AgentResults::default();
        results.load.name = name;
        TeamMember {
            results,
            connection: Some(connection),
            inbox: Inbox::default(),
            epoch,
            epoch_difference_ns: agent_epoch_unix_ns as i64 - protocol::unix_ns(epoch) as i64,
            awaits_reply: false,
            last_reply: None,
            clock: ClockState::default(),
            first_clock: None,
            recorders: Vec::new(),
            grants: Vec::new(),
            horizon: Time::ZERO,
            next_index: 0,
            stage: StageProgress::default(),
        }
    }

    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    /// Whether the agent is connected and still running the stage.
    pub(crate) fn is_busy(&self) -> bool {
        self.connection.is_some() && self.stage.report.is_none()
    }

    /// Sends a poll. A send error is detected later, when the reply is awaited.
    pub(crate) fn send(&mut self, poll: Poll) {
        let Some(connection) = &self.connection else { return };
        let poll = Poll { sent_ns: self.now().0, last_reply: self.last_reply, ..poll };
        let _ = protocol::send(connection.channel().sender(), &poll, &[]);
        self.awaits_reply = true;
    }

    /// The reply to the last poll, if it arrives in time. Records the loss of the agent.
    pub(crate) fn receive(&mut self, timeout: Duration) -> Option<Received<PollReply>> {
        let connection = self.connection.as_ref().filter(|_| self.awaits_reply)?;
        let reply = match self.inbox.receive::<PollReply>(connection.channel(), timeout) {
            Ok(reply) => reply?,
            Err(disconnect) => {
                let detail = connection.last_error().map_or(String::new(), |line| format!(": {line}"));
                let loss = AgentLoss {
                    at: self.horizon.seconds(),
                    cause: format!("{disconnect}{detail}"),
                    ..AgentLoss::default()
                };
                self.results.lost = Some(loss);
                self.connection = None;
                return None;
            }
        };
        let controller_ns = reply.at.duration_since(self.epoch).as_nanos() as u64;
        self.last_reply = Some(ClockSample { agent_ns: reply.value.sent_ns, controller_ns });
        self.awaits_reply = false;
        self.clock = reply.value.clock;
        self.horizon = self.horizon.max(Time(reply.value.horizon_ns));
        self.results.reported_bytes += reply.bytes as u64;
        Some(reply)
    }

    pub(crate) fn begin(&mut self, stage: &RunningStage<'_>) -> io::Result<()> {
        self.stage = StageProgress::default();
        if self.connection.is_none() {
            return Ok(());
        }
        self.recorders.iter_mut().for_each(|recorder| recorder.begin_stage(stage.order.first_index));
        self.grants = vec![0; self.recorders.len()];
        self.commit(self.horizon)?;
        let grants = self.grant(stage, Duration::ZERO);
        self.send(Poll { stage: Some(stage.order), grants, ..Poll::default() });
        Ok(())
    }

    /// Processes the agent's reply, if there is one, and polls the agent again.
    pub(crate) fn advance(&mut self, stage: &mut RunningStage<'_>, control: &Control) -> io::Result<()> {
        let Some(Received { value: reply, attachments, .. }) = self.receive(Duration::ZERO) else {
            return if self.connection.is_none() { self.record_loss(stage) } else { Ok(()) };
        };
        self.note_clock();
        for (recorder, batch) in self.recorders.iter_mut().zip(&attachments) {
            recorder.record(batch, stage.generator)?;
        }
        self.commit(if matches!(reply.end, Some(Ok(_))) { Time::MAX } else { self.horizon })?;
        for (thread, tick, latency) in reply.ticks {
            self.stage.ticks.resize(self.stage.ticks.len().max(thread + 1), None);
            self.stage.ticks[thread] = Some(tick);
            self.stage.latency.merge(&latency);
            stage.window.merge(&latency);
        }
        reply.tokens.iter().for_each(|token| plan::secret::register_token(token));
        if let Some(counters) = reply.counters {
            self.stage.counters = counters;
        }
        match reply.end {
            Some(Ok((report, servers, clients, next_index))) => {
                self.stage.clients = clients;
                (self.stage.report, self.stage.servers, self.next_index) = (Some(report), servers, next_index);
            }
            Some(Err(why)) => return Err(io::Error::other(format!("agent {}: {why}", self.results.load.name))),
            None => {
                let grants = self.grant(stage, control.overtime());
                let stop = control.is_stopped();
                let abort = control.is_aborted();
                self.send(Poll { grants, overtime: control.overtime(), stop, abort, ..Poll::default() });
            }
        }
        Ok(())
    }

    /// Extends the grants: by the schedule, or in a closed loop and in overtime by the rate so far.
    fn grant(&mut self, stage: &RunningStage<'_>, overtime: Duration) -> Vec<u64> {
        let StageOrder { start_ns, length, first_index, .. } = stage.order;
        let scheduled = stage.profile.due_by(length.min(self.now().since(Time(start_ns)) + GRANT_AHEAD));
        let scheduled = scheduled.filter(|_| stage.generator.sessions().is_none_or(|it| it.loads().is_empty()));
        for (thread, (grant, recorder)) in self.grants.iter_mut().zip(&self.recorders).enumerate() {
            let rate = self.stage.ticks.get(thread).and_then(Option::as_ref).map_or(0.0, |tick| tick.asked_per_s);
            let stride = u64::from(recorder.shard().of);
            let used = recorder.next_index().saturating_sub(first_index) / stride;
            // Until the first tick, the grant doubles with what was used.
            let ahead = if rate > 0.0 { (rate * GRANT_AHEAD.as_secs_f64()) as u64 } else { 4 * used };
            let by_rate = recorder.next_index() + ahead.max(MIN_CLOSED_GRANT) * stride;
            // Poisson arrivals can exceed their mean, so the grant also follows the indices used.
            let by_schedule = |count: f64| (first_index + count as u64).max(recorder.next_index() + 1) + slack(count);
            let for_overtime = if overtime.is_zero() { 0 } else { by_rate };
            *grant = scheduled.map_or(by_rate, by_schedule).max(for_overtime).max(*grant);
        }
        self.grants.clone()
    }

    fn record_loss(&mut self, stage: &mut RunningStage<'_>) -> io::Result<()> {
        self.next_index = self.grants.iter().copied().max().unwrap_or(0);
        if self.recorders.is_empty() || stage.generator.listens() {
            return Ok(());
        }
        let since = (self.horizon, stage.phase);
        let end = scheduled_end(stage, self.next_index);
        let grants = self.recorders.iter_mut().zip(&self.grants);
        let count = grants
            .map(|(recorder, grant)| recorder.record_possible_writes(end.min(*grant), since, stage.generator))
            .sum();
        self.results.lost.iter_mut().for_each(|loss| loss.possible_writes = Some(count));
        self.commit(Time::MAX)
    }

    fn commit(&mut self, horizon: Time) -> io::Result<()> {
        // After a clock jump, it is unknown since when the bounds were wrong.
        let horizon = if self.clock.jumped { Time::ZERO } else { horizon };
        self.recorders.iter_mut().try_for_each(|recorder| recorder.commit(horizon))
    }

    fn note_clock(&mut self) {
        let now = self.now();
        let clock = self.clock;
        let results = &mut self.results;
        let (first_time, first_clock) = *self.first_clock.get_or_insert((now, clock));
        let gained_ns = (first_clock.offset_ns - clock.offset_ns) as f64;
        let is_significant = gained_ns.abs() > (first_clock.uncertainty + clock.uncertainty).as_nanos() as f64 / 2.0;
        results.clock_offset_us = (self.epoch_difference_ns - first_clock.offset_ns) as f64 / 1e3;
        results.clock_drift_ppm =
            is_significant.then(|| (gained_ns / now.since(first_time).as_secs_f64() / 1e3).round());
        results.clock_uncertainty_us = results.clock_uncertainty_us.max(clock.uncertainty.as_nanos() as f64 / 1e3);
        results.clock_jumped = clock.jumped && !self.recorders.is_empty();
    }

    /// The agent's stage report. For a lost agent, it is built from the ticks received.
    pub(crate) fn end(&mut self, stage: &RunningStage<'_>, agents: usize) -> StageReport {
        let StageOrder { start_ns, length, .. } = stage.order;
        // A load that ends by a count is shorter than its limit.
        let length = length.min(self.now().since(Time(start_ns)));
        if let Some(loss) = &mut self.results.lost {
            let sent_for = self.horizon.since(Time(start_ns)).min(length);
            let arrivals = stage.profile.due_by(length).zip(stage.profile.due_by(sent_for));
            loss.missing_seconds = (length - sent_for).as_secs_f64();
            loss.missing_operations = arrivals.map(|(all, before)| ((all - before) / agents as f64).round() as u64);
        }
        self.stage.report.take().unwrap_or_else(|| {
            let mut report = StageReport::new(stage.phase, Time(start_ns), 0);
            self.stage.ticks.iter().flatten().for_each(|tick| report.counts.merge(&tick.counts));
            report.asked = report.counts.total();
            report.answered_in_time = report.counts.answered;
            report.ended = self.horizon.max(report.started);
            StageReport { latency: self.stage.latency.clone(), ..report }
        })
    }
}

/// The first index beyond the stage's schedule, at most `limit`.
fn scheduled_end(stage: &RunningStage<'_>, limit: u64) -> u64 {
    let Profile::Open(arrivals) = stage.profile else { return limit };
    let mut cursor = ArrivalCursor::new(arrivals.clone());
    let StageOrder { first_index, length, .. } = stage.order;
    let last = (first_index..limit).rfind(|index| cursor.due(index - first_index).is_some_and(|due| due < length));
    last.map_or(first_index, |last| last + 1)
}

/// Four standard deviations of a Poisson count with this mean.
fn slack(mean: f64) -> u64 {
    (4.0 * mean.sqrt()) as u64 + 8
}
