//! The progress reports and final results of a stage: counts, rates, latencies, and whether they
//! can be trusted.

use std::fmt;
use std::time::Duration;

use base::Time;
use history::{Completion, ErrorKind, Outcome, Phase};
use measure::{ErrorBar, Histogram, Latency, LatencySummary, Trust, lateness};
use serde::{Deserialize, Serialize};

use crate::machine::SchedulerStats;

/// The number of operations with each outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeCounts {
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that certainly had no effect.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
    /// Operations that timed out in the queue.
    pub never_sent: u64,
    /// Operations with a definite response: `ok`, or a compare-and-set that found another value.
    pub answered: u64,
    /// The count of each [`ErrorKind`], indexed by its code.
    errors: [u64; ErrorKind::ALL.len()],
    /// Empty except in a [`Tick`].
    #[serde(default)]
    latencies: LatencySummary,
}

impl OutcomeCounts {
    /// These counts for a [`Tick`], with the latencies of the same operations.
    #[must_use]
    pub fn with_latencies(&self, latency: &Histogram) -> OutcomeCounts {
        OutcomeCounts { latencies: LatencySummary::from_histogram(latency), ..self.clone() }
    }

    /// In a [`Tick`]: how many operations certainly count against a latency objective with this limit.
    pub fn slower_than(&self, limit: Duration) -> u64 {
        // An objective must hold with wrong answers at their real latency, and also with them as
        // infinite and without refusals. The summary has the worse of both.
        let wrong = self.errors[ErrorKind::Unexpected as usize];
        let refused = self.answered.saturating_sub(self.ok);
        self.latencies.slower_than(limit).saturating_sub(wrong.min(refused))
    }

    /// The number of finished operations.
    pub fn total(&self) -> u64 {
        self.ok + self.fail + self.info + self.never_sent
    }

    /// The count of each error kind that occurred, in order of their codes.
    pub fn errors(&self) -> impl Iterator<Item = (ErrorKind, u64)> + '_ {
        let kinds = ErrorKind::ALL.iter().map(|&kind| (kind, self.errors[kind as usize]));
        kinds.filter(|&(kind, count)| kind != ErrorKind::None && count > 0)
    }

    /// Adds another set of counts.
    pub fn merge(&mut self, other: &OutcomeCounts) {
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
        self.never_sent += other.never_sent;
        self.answered += other.answered;
        self.latencies.merge(&other.latencies);
        for (count, more) in self.errors.iter_mut().zip(other.errors) {
            *count += more;
        }
    }

    /// What was counted after `earlier`.
    pub(crate) fn since(&self, earlier: &OutcomeCounts) -> OutcomeCounts {
        OutcomeCounts {
            ok: self.ok.saturating_sub(earlier.ok),
            fail: self.fail.saturating_sub(earlier.fail),
            info: self.info.saturating_sub(earlier.info),
            never_sent: self.never_sent.saturating_sub(earlier.never_sent),
            answered: self.answered.saturating_sub(earlier.answered),
            errors: std::array::from_fn(|kind| self.errors[kind].saturating_sub(earlier.errors[kind])),
            latencies: LatencySummary::default(),
        }
    }

    /// Counts a completed operation.
    pub fn add(&mut self, completion: &Completion) {
        match (completion.outcome, completion.error) {
            (Outcome::Ok, _) => self.ok += 1,
            (Outcome::Fail, ErrorKind::NeverSent) => self.never_sent += 1,
            (Outcome::Fail, _) => self.fail += 1,
            (Outcome::Info, _) => self.info += 1,
        }
        self.answered += u64::from(is_answered(completion));
        self.errors[completion.error as usize] += 1;
    }
}

/// The operations that a balancer has sent to one server.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServerReport {
    /// Their outcomes.
    pub counts: OutcomeCounts,
    /// As [`StageReport::latency`].
    pub latency: Histogram,
}

impl ServerReport {
    pub(crate) fn add(&mut self, completion: &Completion, latency: Duration) {
        self.counts.add(completion);
        if completion.is_answer() && completion.error != ErrorKind::Unexpected {
            self.latency.record(latency.as_nanos() as u64)
        } else {
            self.latency.record_infinite()
        }
    }

    /// Merges the reports of several engines, server by server.
    pub fn merge_all<'r>(engines: impl Iterator<Item = &'r [ServerReport]>) -> Vec<ServerReport> {
        let mut merged = Vec::new();
        for servers in engines {
            merged.resize(merged.len().max(servers.len()), ServerReport::default());
            for (sum, server) in merged.iter_mut().zip(servers) {
                sum.counts.merge(&server.counts);
                sum.latency.merge(&server.latency);
            }
        }
        merged
    }
}

/// See [`Completion::is_answer`].
pub fn is_answered(completion: &Completion) -> bool {
    completion.is_answer()
}

/// A progress report, emitted every [`TICK`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tick {
    /// The part of the run.
    #[serde(with = "PhaseFormat")]
    pub phase: Phase,
    /// On the run's clock.
    #[serde(with = "TimeFormat")]
    pub at: Time,
    /// Since the stage began.
    pub elapsed: Duration,
    /// The time since the last tick, which the four figures below cover.
    pub window: Duration,
    /// Operations that became due, per second. In a closed loop: that were sent.
    pub asked_per_s: f64,
    /// Operations answered per second.
    pub achieved_per_s: f64,
    /// The median latency of the operations that ended in the window, if any did.
    #[serde(skip)]
    pub p50: Option<Latency>,
    /// The p99 latency of the operations that ended in the window.
    #[serde(skip)]
    pub p99: Option<Latency>,
    /// The outcomes since the stage began.
    pub counts: OutcomeCounts,
    /// The number of operations in flight.
    pub in_flight: usize,
    /// Operations due that wait for a process.
    pub queued: usize,
}

/// Time between two ticks.
pub const TICK: Duration = Duration::from_millis(250);

/// The results of a stage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StageReport {
    /// The part of the run.
    #[serde(with = "PhaseFormat")]
    pub phase: Phase,
    /// When it began.
    #[serde(with = "TimeFormat")]
    pub started: Time,
    /// When sending stopped.
    #[serde(with = "TimeFormat")]
    pub ended: Time,
    /// When the last operation completed or timed out.
    #[serde(with = "TimeFormat")]
    pub drained: Time,
    /// Operations that were due or, in a closed loop or a list, sent.
    pub asked: u64,
    /// Their outcomes.
    pub counts: OutcomeCounts,
    /// Operations that were answered before `ended`.
    pub answered_in_time: u64,
    /// `done - due` of answered operations, and infinite for the others. In a closed loop it equals
    /// `service`.
    pub latency: Histogram,
    /// `done - sent` of answered operations.
    pub service: Histogram,
    /// The part of `sent - due` spent waiting for a free process, which the system under test
    /// causes.
    pub waiting: Histogram,
    /// The rest of `sent - due`, which the generator causes.
    pub lateness: Histogram,
    /// For each response, an upper bound on how long it waited unread while the engine was busy:
    /// the time since the last poll, or since waking up. The delay between a response and the
    /// wake-up of a sleeping engine cannot be measured.
    pub read_lag: Histogram,
    /// The maximum number of operations that waited for a process at once.
    pub most_queued: usize,
    /// The outcome of each entry of a list, or `None` if it was not sent or got no response. It is
    /// empty for a load.
    #[serde(skip)]
    pub answers: Vec<Option<Completion>>,
    /// The scheduling statistics of the engine's thread.
    pub machine: SchedulerStats,
}

impl StageReport {
    /// The report of a stage that has sent nothing yet. `listed` is the length of its list.
    pub fn new(phase: Phase, started: Time, listed: usize) -> Self {
        let answers = vec![None; listed];
        StageReport { phase, started, ended: started, drained: started, answers, ..StageReport::default() }
    }

    /// Merges the report of a concurrent engine. `most_queued` becomes an upper bound, because the
    /// queues may have peaked at different times.
    pub fn merge(&mut self, other: &StageReport) {
        self.started = self.started.min(other.started);
        self.ended = self.ended.max(other.ended);
        self.drained = self.drained.max(other.drained);
        self.asked += other.asked;
        self.counts.merge(&other.counts);
        self.answered_in_time += other.answered_in_time;
        self.latency.merge(&other.latency);
        self.service.merge(&other.service);
        self.waiting.merge(&other.waiting);
        self.lateness.merge(&other.lateness);
        self.read_lag.merge(&other.read_lag);
        self.most_queued += other.most_queued;
        self.machine = self.machine.merge(other.machine);
    }

    /// How long operations were sent.
    pub fn lasted(&self) -> Duration {
        self.ended.since(self.started)
    }

    /// Operations due per second.
    pub fn offered_per_s(&self) -> f64 {
        per_second(self.asked, self.lasted())
    }

    /// The responses per second while operations were being sent.
    pub fn achieved_per_s(&self) -> f64 {
        per_second(self.answered_in_time, self.lasted())
    }

    /// Whether latencies and rates are trustworthy: the generator sent and read on time.
    pub fn trust(&self) -> Trust {
        match (lateness::trust(&self.lateness, &self.latency), self.read_lag.percentile(0.99)) {
            (Trust::Untrusted(reason), _) => Trust::Untrusted(format!("{reason}; {}", self.machine)),
            (Trust::Late(reason), _) => Trust::Late(format!("{reason}; {}", self.machine)),
            (_, Some(lag)) if !lateness::trust(&self.read_lag, &self.latency).is_trusted() => Trust::Late(format!(
                "the load generator was busy: responses may have waited unread for {lag} at the 99th percentile; {}",
                self.machine
            )),
            _ => Trust::Trusted,
        }
    }

    /// How much the generator has delayed the operations.
    pub fn error_bar(&self) -> ErrorBar {
        let mut waiting = self.waiting.clone();
        (0..self.counts.never_sent).for_each(|_| waiting.record_infinite());
        ErrorBar::new([&self.lateness, &self.read_lag], &waiting, &self.service)
    }
}

impl fmt::Display for StageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |histogram: &Histogram, quantile| {
            histogram.percentile(quantile).map_or("-".to_string(), |latency| latency.to_string())
        };
        write!(
            f,
            "{:?}: offered {:.1}/s, achieved {:.1}/s, p50 {}, p99 {}, late p50 {} p99 {}, unread at most p99 {}; {} ok, {} fail, {} info, {} never sent",
            self.phase,
            self.offered_per_s(),
            self.achieved_per_s(),
            show(&self.latency, 0.5),
            show(&self.latency, 0.99),
            show(&self.lateness, 0.5),
            show(&self.lateness, 0.99),
            show(&self.read_lag, 0.99),
            self.counts.ok,
            self.counts.fail,
            self.counts.info,
            self.counts.never_sent,
        )
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Time")]
struct TimeFormat(u64);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Phase")]
enum PhaseFormat {
    Warmup,
    Load,
    Settle,
    Final,
}

pub(crate) fn per_second(count: u64, span: Duration) -> f64 {
    if span.is_zero() { 0.0 } else { count as f64 / span.as_secs_f64() }
}
