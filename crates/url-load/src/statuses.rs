//! Samples the counts of statuses and errors while a load runs, for the chart of its report.

use std::collections::BTreeMap;

use history::ErrorKind;
use load::Tick;
use report::{ResponseStatus, StatusWindow};

use crate::{is_good_status, status_name};

/// With more samples than this, every second one is dropped.
const MAX_SAMPLES: usize = 120;

type StatusCounts = BTreeMap<ResponseStatus, u64>;

/// The counts since the start of the load phase, at some of its ticks.
#[derive(Default)]
pub(crate) struct StatusSamples {
    /// Each with its time in seconds.
    samples: Vec<(f64, StatusCounts)>,
    /// The latest tick, unless it is among the samples.
    latest: Option<(f64, StatusCounts)>,
    ticks: u64,
    /// A sample is taken every `2^halvings` ticks.
    halvings: u32,
}

impl StatusSamples {
    /// Adds a tick, and the responses so far by their status.
    pub fn add(&mut self, tick: &Tick, statuses: &[(u16, u64)], expected: &[u16]) {
        let named = |&(status, count): &(u16, u64)| {
            let name = status_name(status);
            (ResponseStatus { is_error: !is_good_status(status, expected), name }, count)
        };
        self.push(tick, statuses.iter().map(named).collect());
    }

    /// Adds a tick of agents, which report the statuses only at the end.
    pub fn add_without_statuses(&mut self, tick: &Tick) {
        let errors = crate::page::error_statuses(&tick.counts);
        let good = tick.counts.ok.saturating_sub(errors);
        self.push(tick, [(ResponseStatus::good("ok"), good), (ResponseStatus::error("error status"), errors)].into());
    }

    fn push(&mut self, tick: &Tick, mut counts: StatusCounts) {
        let unanswered = tick.counts.errors().filter(|(kind, _)| *kind != ErrorKind::Unexpected);
        counts.extend(unanswered.map(|(kind, count)| (ResponseStatus::error(kind), count)));
        self.latest = Some((tick.elapsed.as_secs_f64(), counts));
        self.ticks += 1;
        if self.ticks.is_multiple_of(1 << self.halvings) {
            self.samples.extend(self.latest.take());
        }
        if self.samples.len() >= MAX_SAMPLES {
            self.samples = std::mem::take(&mut self.samples).into_iter().skip(1).step_by(2).collect();
            self.halvings += 1;
        }
    }

    /// What has happened between the samples.
    pub fn into_windows(self) -> Vec<StatusWindow> {
        let samples = Vec::from_iter([(0.0, StatusCounts::new())].into_iter().chain(self.samples).chain(self.latest));
        let window = |pair: &[(f64, StatusCounts)]| {
            let (start, before) = &pair[0];
            let (end, after) = &pair[1];
            let increase = |(status, count): (&ResponseStatus, &u64)| {
                (status.clone(), count.saturating_sub(before.get(status).copied().unwrap_or(0)))
            };
            StatusWindow { start: *start, seconds: end - start, counts: after.iter().map(increase).collect() }
        };
        samples.windows(2).map(window).collect()
    }
}
