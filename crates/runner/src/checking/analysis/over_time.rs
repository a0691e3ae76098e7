//! Measures the users, the steps and the objectives of a load in windows of time.

use std::collections::BTreeMap;
use std::ops::Range;

use base::ProcessId;
use history::{ErrorKind, Operation, Outcome, Phase};
use measure::{Objective, Reservoir};
use report::{LoadOverTime, Micros, ObjectiveOverTime, ObjectiveUnit, StepOverTime};

use super::StoredRun;
use super::outside_work::EvaluatedObjective;
use crate::plan::step_names::{scenarios, step_label};

const MAX_WINDOWS: f64 = 60.0;
const MAX_STEPS: usize = 200;
/// The windows have equal shares of so many latencies, but at least `MIN_LATENCIES`. Beyond its share,
/// the percentiles of a window come from a sample.
const MAX_LATENCIES: usize = 4_000_000;
const MIN_LATENCIES: usize = 2_000;

/// Equal windows that cover the load phase. Times are seconds.
#[derive(Clone, Copy)]
struct Windows {
    start: f64,
    length: f64,
    count: usize,
}

/// The requests that were due in one window.
#[derive(Clone, Default)]
struct WindowRequests {
    /// Of the answered ones, in microseconds.
    latencies: Reservoir,
    ok: u64,
    unanswered: u64,
    wrong_answers: u64,
    refusals: u64,
}

impl StoredRun {
    pub(super) fn over_time(&self, objectives: &[EvaluatedObjective]) -> LoadOverTime {
        let seconds = self.span().length().as_secs_f64();
        let is_drawn = |it: &EvaluatedObjective| limit_of(&it.objective).is_some();
        if self.repeats_exactly || seconds == 0.0 || (self.steps.is_empty() && !objectives.iter().any(is_drawn)) {
            return LoadOverTime::default();
        }
        let count = seconds.round().clamp(4.0, MAX_WINDOWS) as usize;
        let windows = Windows { start: self.span().start.seconds(), length: seconds / count as f64, count };
        let mut all = vec![WindowRequests::default(); count];
        let mut by_step = BTreeMap::<u32, Vec<WindowRequests>>::new();
        let capacity = MIN_LATENCIES.max(MAX_LATENCIES / count / (self.steps.len() + 1));
        for operation in self.timed_history().all().filter(|it| it.phase == Phase::Load) {
            let Some(index) = windows.index_of(operation.due.seconds()) else { continue };
            all[index].add(&operation, capacity);
            let key = operation.request.key;
            if (key as usize) < self.steps.len() {
                by_step.entry(key).or_insert_with(|| vec![WindowRequests::default(); count])[index]
                    .add(&operation, capacity);
            }
        }
        for pass in self.passes() {
            let Some(index) = windows.index_of(pass.due.seconds()) else { continue };
            let of_transaction = by_step.entry(pass.request.key);
            of_transaction.or_insert_with(|| vec![WindowRequests::default(); count])[index].add(&pass, capacity);
        }
        by_step.values_mut().flatten().chain(&mut all).for_each(|it| it.latencies.sort());

        let mut over_time = LoadOverTime {
            window_seconds: (windows.length * 1e9).round() / 1e9,
            users: self.users(windows),
            ..LoadOverTime::default()
        };
        let step = |(key, requests): (&u32, &Vec<_>)| step(step_label(self.name_of_key(*key)), requests);
        let first_transaction = self.steps.len() as u32;
        over_time.steps = by_step.range(..first_transaction).take(MAX_STEPS).map(step).collect();
        over_time.transactions = by_step.range(first_transaction..).take(MAX_STEPS).map(step).collect();
        let drawn = objectives.iter().filter_map(|it| {
            let requests = it.step.map_or(Some(&all), |key| by_step.get(&key))?;
            objective(it, requests, windows.length)
        });
        over_time.objectives = drawn.collect();
        over_time
    }

    /// A user counts from when its first step is due until its last answer.
    fn users(&self, windows: Windows) -> Vec<f64> {
        let Some(sessions) = self.plan.load.generator.sessions() else { return Vec::new() };
        let scenarios = Vec::from_iter(scenarios(&self.steps).into_iter().map(|(_, keys)| keys));
        let longest_pause = sessions.longest_pauses().as_secs_f64();
        let timeout = self.plan.load.client.timeout;
        let mut seconds = vec![0.0; windows.count];
        // The end of each user's last request, if its scenario goes on.
        let mut pausing = BTreeMap::<ProcessId, f64>::new();
        for operation in self.timed_history().sent().filter(|it| it.phase != Phase::Final) {
            let key = operation.request.key;
            let Some(keys) = scenarios.iter().find(|keys| keys.contains(&key)) else { continue };
            let due = operation.due.seconds();
            let end = match operation.completion.error {
                _ if operation.done != base::Time::MAX => operation.done.seconds(),
                ErrorKind::Timeout | ErrorKind::None => (operation.sent + timeout).seconds(),
                _ => operation.sent.seconds(),
            };
            let paused = pausing.remove(&operation.process).filter(|_| key != keys.start);
            windows.add(paused.unwrap_or(due)..end, &mut seconds);
            if operation.completion.outcome == Outcome::Ok && key + 1 != keys.end {
                pausing.insert(operation.process, end);
            }
        }
        // The end of the load has cut these short.
        let load_end = windows.start_of(windows.count);
        for paused in pausing.into_values().filter(|paused| paused + longest_pause >= load_end) {
            windows.add(paused..load_end, &mut seconds);
        }
        seconds.into_iter().map(|seconds| (seconds / windows.length * 100.0).round() / 100.0).collect()
    }
}

impl Windows {
    fn start_of(self, index: usize) -> f64 {
        self.start + self.length * index as f64
    }

    fn index_of(self, at: f64) -> Option<usize> {
        Some(((at - self.start) / self.length) as usize).filter(|index| at >= self.start && *index < self.count)
    }

    /// Adds to each window the part of a span that lies in it.
    fn add(self, span: Range<f64>, seconds: &mut [f64]) {
        let Some(first) = self.index_of(span.start.max(self.start)) else { return };
        for (index, sum) in seconds.iter_mut().enumerate().skip(first) {
            let inside = span.end.min(self.start_of(index + 1)) - span.start.max(self.start_of(index));
            if inside < 0.0 {
                return;
            }
            *sum += inside;
        }
    }
}

impl WindowRequests {
    fn add(&mut self, operation: &Operation, capacity: usize) {
        let completion = operation.completion;
        let is_wrong = completion.error == ErrorKind::Unexpected;
        if completion.is_answer() {
            let micros = (operation.done - operation.due).as_secs_f32() * 1e6;
            self.latencies.add(micros.round() as u32, capacity);
            self.ok += u64::from(completion.outcome == Outcome::Ok);
            self.wrong_answers += u64::from(is_wrong);
        } else {
            self.unanswered += 1;
        }
        // The result of a step's error is its status.
        let is_chosen = !completion.is_answer() && matches!(completion.result, 200..=407 | 409..=428 | 430..=499);
        self.refusals += u64::from(is_wrong || is_chosen);
    }

    fn count(&self) -> u64 {
        self.latencies.count() + self.unanswered
    }

    fn mean(&self) -> Option<f64> {
        let sum: f64 = self.latencies.weighted().map(|(micros, weight)| f64::from(micros) * weight as f64).sum();
        let count: u64 = self.latencies.weighted().map(|(_, weight)| weight).sum();
        (count > 0).then(|| sum / count as f64)
    }

    /// Among so many requests, of which those without an answer are the slowest. `None` if it is one of them.
    fn percentile(&self, quantile: f64, count: u64) -> Option<f64> {
        let rank = (quantile * count as f64).ceil() as u64;
        self.latencies.get(rank.saturating_sub(1)).map(f64::from)
    }
}

fn step(name: String, windows: &[WindowRequests]) -> StepOverTime {
    let counts = |count: fn(&WindowRequests) -> u64| windows.iter().map(count).collect();
    let answered = |quantile: f64| {
        windows.iter().map(|it| it.percentile(quantile, it.latencies.count()).map(Micros::Finite)).collect()
    };
    StepOverTime {
        name,
        requests: counts(WindowRequests::count),
        errors: counts(|it| it.unanswered + it.wrong_answers),
        refusals: counts(|it| it.refusals),
        p50_us: answered(0.5),
        p95_us: answered(0.95),
    }
}

fn limit_of(objective: &Objective) -> Option<(ObjectiveUnit, f64)> {
    match objective {
        Objective::Latency(_, limit) | Objective::Mean(limit) => {
            Some((ObjectiveUnit::Microseconds, limit.as_secs_f64() * 1e6))
        }
        Objective::ErrorShare(share) => Some((ObjectiveUnit::Share, *share)),
        Objective::Rate(rate) => Some((ObjectiveUnit::PerSecond, *rate)),
        _ => None,
    }
}

fn objective(evaluated: &EvaluatedObjective, windows: &[WindowRequests], seconds: f64) -> Option<ObjectiveOverTime> {
    let mut drawn = ObjectiveOverTime::default();
    drawn.name.clone_from(&evaluated.result.name);
    (drawn.unit, drawn.limit) = limit_of(&evaluated.objective)?;
    for (index, window) in windows.iter().enumerate() {
        let count = window.count();
        let value = match evaluated.objective {
            Objective::Rate(_) => Some(window.ok as f64 / seconds),
            _ if count == 0 => None,
            Objective::Latency(quantile, _) => window.percentile(quantile, count),
            Objective::Mean(_) => window.mean(),
            _ => Some(window.unanswered as f64 / count as f64),
        };
        drawn.unanswered.extend((value.is_none() && count > 0).then_some(index));
        drawn.values.push(value.map(|value| (value * 1e6).round() / 1e6));
    }
    Some(drawn)
}
