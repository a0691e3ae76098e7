//! Finds an outage that begins after a system has seemed to be over a fault, as when a cache expires.
//!
//! The test is stricter than that of recovery, which one slow request in a hundred fails. Otherwise
//! any garbage collection would be blamed on the last fault. An outage must last: a window is cut
//! into quarters, and each of them must have its share of bad operations.

use std::time::Duration;

use base::Time;

use super::{Gaps, HOLD, LoopMode, P99_FACTOR};
use crate::histogram::Latency;
use crate::series::{Series, Span, Window, per_second};

/// Failures in each quarter of this window span more than half a second.
const FAILURE_WINDOW: Duration = Duration::from_secs(1);
/// Slow answers in each quarter of this window span more than two seconds.
const SLOW_WINDOW: Duration = Duration::from_secs(4);
/// A quicker answer is not slow, however quick the baseline was.
const MIN_SLOW_LATENCY: Duration = Duration::from_millis(50);
/// The share of bad operations in an outage, beyond twice the baseline's share of errors.
const MIN_BAD_SHARE: f64 = 0.05;
/// Fewer bad operations may be chance.
const MIN_BAD: u64 = 5;
/// At a low rate, a window is made longer until it has this many operations.
const MIN_OPERATIONS: u64 = 8;
/// A load that has grown by this factor explains an outage better than a fault that is healed.
const LOAD_GROWTH: f64 = 2.0;

/// What an outage is measured against.
pub(super) struct OutageSearch<'a> {
    pub(super) series: &'a Series,
    pub(super) gaps: &'a Gaps,
    pub(super) mode: LoopMode,
    pub(super) baseline: &'a Window,
    /// When the fault was healed.
    pub(super) healed: Time,
    /// When the next fault begins, or the load ends.
    pub(super) until: Time,
}

impl OutageSearch<'_> {
    /// A slice in the first outage that begins in this span.
    pub(super) fn first_in(&self, span: Span) -> Option<usize> {
        let failures = self.first_window(span, FAILURE_WINDOW, None);
        let slow_answers = self.first_window(span, SLOW_WINDOW, Some(self.slow_latency()));
        [failures, slow_answers, self.first_stall(span)].into_iter().flatten().min()
    }

    fn slow_latency(&self) -> Duration {
        match self.baseline.p99.filter(|p99| *p99 != Latency::Infinite).or(self.baseline.p50) {
            Some(Latency::Nanos(usual)) => Duration::from_nanos(usual).mul_f64(P99_FACTOR).max(MIN_SLOW_LATENCY),
            _ => Duration::MAX,
        }
    }

    /// A stalled closed loop sends nothing, so it has few slow operations.
    fn first_stall(&self, span: Span) -> Option<usize> {
        let min_length = HOLD.saturating_add(self.slow_latency());
        let is_stall = |gap: &&Span| span.contains(gap.start) && gap.end.min(self.until) - gap.start >= min_length;
        let stall = self.gaps.gaps.iter().filter(|_| self.mode == LoopMode::Closed).find(is_stall)?;
        Some(self.series.slice_at(stall.end) - 1)
    }

    /// The last slice with a bad operation in the first window that is an outage.
    fn first_window(&self, span: Span, length: Duration, limit: Option<Duration>) -> Option<usize> {
        let series = self.series;
        let offset = series.slice_at(span.start);
        let counts = BadOperations::count(series, offset..series.slice_at(self.until), limit);
        let error_share = 1.0 - self.baseline.answered as f64 / self.baseline.asked.max(1) as f64;
        let min_share = MIN_BAD_SHARE + 2.0 * error_share;
        let min_slices = length.as_nanos().div_ceil(series.slice().as_nanos()).max(4) as usize;
        (0..series.slice_at(span.end).saturating_sub(offset)).find_map(|first| {
            let end = counts.end_of_window(first, min_slices)?;
            let is_outage = counts.lasts(first, end, min_share) && !self.is_overload(offset + first, offset + end);
            is_outage.then(|| offset + counts.last_bad_before(end))
        })
    }

    fn is_overload(&self, first: usize, end: usize) -> bool {
        let window = Span { start: self.series.start_of(first), end: self.series.start_of(end) };
        if self.mode == LoopMode::Closed || window.start < self.healed {
            return false;
        }
        let due = (first..end).map(|slice| self.series.due_and_late(slice, None).0).sum();
        per_second(due, window.length()) > LOAD_GROWTH * per_second(self.baseline.asked, self.baseline.length)
    }
}

/// Running totals over slices: entry `i` counts the operations before slice `i`.
struct BadOperations {
    due: Vec<u64>,
    bad: Vec<u64>,
}

impl BadOperations {
    fn count(series: &Series, slices: std::ops::Range<usize>, limit: Option<Duration>) -> BadOperations {
        let mut totals = BadOperations { due: vec![0], bad: vec![0] };
        for (index, slice) in slices.enumerate() {
            let (due, bad) = series.due_and_late(slice, limit);
            totals.due.push(totals.due[index] + due);
            totals.bad.push(totals.bad[index] + bad);
        }
        totals
    }

    /// `None` if too little is left for a window.
    fn end_of_window(&self, first: usize, min_slices: usize) -> Option<usize> {
        let wanted = self.due.get(first)? + MIN_OPERATIONS;
        let end = self.due.partition_point(|due| *due < wanted).max(first + min_slices);
        (end < self.due.len()).then_some(end)
    }

    fn lasts(&self, first: usize, end: usize, min_share: f64) -> bool {
        let border = |quarter: usize| first + (end - first) * quarter / 4;
        let has_its_share = |quarter: usize| {
            let from = border(quarter);
            let to = border(quarter + 1);
            let bad = self.bad[to] - self.bad[from];
            bad > 0 && bad as f64 >= min_share * (self.due[to] - self.due[from]) as f64
        };
        self.bad[end] - self.bad[first] >= MIN_BAD && (0..4).all(has_its_share)
    }

    fn last_bad_before(&self, end: usize) -> usize {
        self.bad.partition_point(|bad| *bad < self.bad[end]) - 1
    }
}
