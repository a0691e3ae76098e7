//! Measures the recovery time after each fault, and the longest gap without an `ok`.
//!
//! **Recovery time**: from a fault's start until goodput is at least 90 %, and p99 at most twice,
//! of their baseline values, for 2 s. In detail:
//!
//! - the *baseline* is the [`HOLD`] (2 s) before the fault starts, excluding any time before the
//!   system recovered from the previous fault. If less than [`MIN_BASELINE`] remains, the previous
//!   fault's baseline is reused;
//! - *goodput* is `ok` completions per second. In an open loop the load profile may ask for less
//!   than before; then 90 % of the offered rate is enough;
//! - *p99* is that of the latencies of operations due in the 2 s, with no answer as infinite. So no
//!   more than 1 % of the operations of these 2 s can be bad, and recovery is not dated earlier
//!   than 20 ms too soon;
//! - the time is measured to one slice of the [`Series`] (50 ms). It can be 0: the fault had no
//!   effect. It can be shorter than the fault: a cluster recovers from a lost leader by electing
//!   another, while the fault lasts;
//! - *recovery ends with the last outage*. One that begins late counts if the fault is still in
//!   force, or the heal or the previous outage was less than 10 s ago. `outages` says what that is;
//! - *some faults share a recovery*: faults that overlap, and a fault that begins before the system
//!   has recovered from the one before. The time counts from the start of the first until it is
//!   good again after the start of the last.
//!
//! **Longest gap**: the longest time without an `ok` while operations were due. It starts at an
//! `ok` (or the start of the load, or the first time after it at which an operation was due or
//! under way) and ends at the next (or at the end of the load).

use std::time::Duration;

use base::Time;

use self::outages::OutageSearch;
use crate::histogram::{Histogram, Latency};
use crate::series::{Series, Span, Window};

mod gaps;
mod outages;

pub use gaps::Gaps;

/// How long goodput and p99 must stay good to count as recovered.
pub const HOLD: Duration = Duration::from_secs(2);
/// The share of the baseline goodput that must be reached.
pub const GOODPUT_SHARE: f64 = 0.9;
/// The multiple of the baseline p99 that must not be exceeded.
pub const P99_FACTOR: f64 = 2.0;
/// The minimum length of a baseline. A shorter one would be too noisy.
pub const MIN_BASELINE: Duration = Duration::from_millis(500);
/// For this long after a heal or an outage, a new outage is the fault's. That covers a slow start, a
/// node that disturbs the others when it rejoins, and dead connections in a pool.
pub const AFTERMATH: Duration = Duration::from_secs(10);

/// The time in which a fault was active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// The fault's id.
    pub id: u32,
    /// When it began.
    pub start: Time,
    /// When it was healed.
    pub end: Time,
}

/// Whether the load is an open or a closed loop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoopMode {
    /// The load profile decides when operations are due, whatever the system does.
    #[default]
    Open,
    /// Each process invokes its next operation when the previous one has completed.
    Closed,
}

/// One fault, or several that share a recovery.
#[derive(Clone, Debug, PartialEq)]
pub struct Recovery {
    /// The ids of the faults, in order of their start.
    pub faults: Vec<u32>,
    /// When the first began.
    pub start: Time,
    /// When the last was healed.
    pub end: Time,
    /// Whether and when the system recovered.
    pub recovered: RecoveryOutcome,
    /// The longest time without an `ok` while operations were due, of those that overlap the time
    /// from the first fault's start until recovery and 2 s after the last was undone, or until the
    /// next fault.
    pub longest_gap: Duration,
}

/// Whether the system recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryOutcome {
    /// After this long.
    After(Duration),
    /// Not in the observed time, which lasted until the load ended.
    NotWithin(Duration),
    /// The metrics were good when the load ended, but not yet for [`HOLD`]. Holds the observed
    /// time.
    CutShort(Duration),
    /// There was nothing to compare with: no `ok` before the fault.
    Unmeasured,
}

/// The recovery from each fault or group of faults, in order of time. Faults that begin outside of
/// the series are left out.
///
/// Costs one pass over 2 s of operations for each slice until recovery.
pub fn recoveries(series: &Series, gaps: &Gaps, faults: &[FaultSpan], mode: LoopMode) -> Vec<Recovery> {
    let mut faults: Vec<FaultSpan> = faults.iter().copied().filter(|f| series.span().contains(f.start)).collect();
    faults.sort_by_key(|fault| (fault.start, fault.id));
    let mut faults = faults.into_iter().peekable();
    let mut tracker =
        RecoveryTracker { series, mode, scratch: Histogram::new(), clean_from: series.span().start, baseline: None };
    let mut results = Vec::new();
    while let Some(first) = faults.next() {
        tracker.measure_baseline(first.start);
        let mut group = FaultGroup { start: first.start, last_start: first.start, end: first.end, ids: vec![first.id] };
        let recovered = loop {
            let until = faults.peek().map_or(series.span().end, |next| next.start);
            let recovered = tracker.recovered_from_last_outage(&group, gaps, until);
            let affected_until = group.end.max(recovered.at(&group, series.span()));
            let Some(next) = faults.next_if(|next| next.start < affected_until) else { break recovered };
            group.ids.push(next.id);
            group.last_start = next.start;
            group.end = group.end.max(next.end);
        };
        tracker.clean_from = recovered.at(&group, series.span());
        // Healing can cause a gap too, so the time after it counts, up to the next fault.
        let affected = tracker.clean_from.max(group.end + HOLD);
        let affected =
            Span { start: group.start, end: faults.peek().map_or(affected, |next| affected.min(next.start)) };
        results.push(Recovery {
            faults: group.ids,
            start: group.start,
            end: group.end,
            recovered,
            longest_gap: gaps.longest_in(affected),
        });
    }
    results
}

/// The time from when the load `fell` until the metrics matched those before `baseline_end`.
pub(crate) fn recovered_from_load(series: &Series, mode: LoopMode, baseline_end: Time, fell: Time) -> RecoveryOutcome {
    let clean_from = series.span().start;
    let mut tracker = RecoveryTracker { series, mode, scratch: Histogram::new(), clean_from, baseline: None };
    tracker.measure_baseline(baseline_end);
    tracker.recovered(&FaultGroup { ids: Vec::new(), start: fell, last_start: fell, end: fell }, series.slice_at(fell))
}

impl RecoveryOutcome {
    /// The recovery time, if there is one.
    pub fn time(self) -> Option<Duration> {
        match self {
            RecoveryOutcome::After(time) => Some(time),
            _ => None,
        }
    }

    fn at(self, group: &FaultGroup, span: Span) -> Time {
        match self {
            RecoveryOutcome::After(time) => group.start + time,
            _ => span.end,
        }
    }
}

/// Faults that share a recovery.
struct FaultGroup {
    ids: Vec<u32>,
    start: Time,
    /// When the last of them began. Recovery cannot be earlier.
    last_start: Time,
    end: Time,
}

struct RecoveryTracker<'a> {
    series: &'a Series,
    mode: LoopMode,
    scratch: Histogram,
    /// When the system had recovered from the previous fault.
    clean_from: Time,
    /// The baseline before the fault.
    baseline: Option<Window>,
}

impl RecoveryTracker<'_> {
    /// Measures the baseline before a fault, or keeps the previous one if the time is too short.
    fn measure_baseline(&mut self, start: Time) {
        let series = self.series;
        let hold_before = Time(start.nanos().saturating_sub(HOLD.as_nanos() as u64));
        let from = self.clean_from.max(hold_before) + (series.slice() - Duration::from_nanos(1));
        let window = series.join(series.slice_at(from), series.slice_at(start), &mut self.scratch);
        if window.length >= MIN_BASELINE {
            self.baseline = Some(window);
        }
    }

    /// The next fault begins at `until`, or the load ends.
    fn recovered_from_last_outage(&mut self, group: &FaultGroup, gaps: &Gaps, until: Time) -> RecoveryOutcome {
        let mut recovered = self.recovered(group, self.series.slice_at(group.last_start));
        let Some(baseline) = &self.baseline.clone() else { return recovered };
        let outages = OutageSearch { series: self.series, gaps, mode: self.mode, baseline, healed: group.end, until };
        while let RecoveryOutcome::After(time) = recovered {
            let good_since = group.start + time;
            let aftermath_end = (group.end.max(good_since) + AFTERMATH).min(until);
            let Some(slice) = outages.first_in(Span { start: good_since, end: aftermath_end }) else { break };
            recovered = self.recovered(group, slice + 1);
        }
        recovered
    }

    /// Finds the first good time that begins at or after the slice `from`.
    fn recovered(&mut self, group: &FaultGroup, from: usize) -> RecoveryOutcome {
        let series = self.series;
        let Some(before) = self.baseline.clone().filter(|before| before.completed > 0) else {
            return RecoveryOutcome::Unmeasured;
        };
        let hold = HOLD.as_nanos().div_ceil(series.slice().as_nanos().max(1)) as usize;
        let observed = series.span().end - group.start;
        for first in from..series.len() {
            let is_full = series.start_of(first + hold) <= series.span().end;
            let window = series.join(first, first + hold, &mut self.scratch);
            if self.is_good(&window, &before) {
                let time = series.start_of(first).max(group.last_start) - group.start;
                return if is_full { RecoveryOutcome::After(time) } else { RecoveryOutcome::CutShort(observed) };
            }
        }
        RecoveryOutcome::NotWithin(observed)
    }

    fn is_good(&self, window: &Window, baseline: &Window) -> bool {
        let offered = crate::series::per_second(window.asked, window.length);
        let expected = match self.mode {
            LoopMode::Open => baseline.goodput().min(offered),
            LoopMode::Closed => baseline.goodput(),
        };
        let limit = baseline.p99.map_or(f64::INFINITY, Latency::micros) * P99_FACTOR;
        let is_fast = window.p99.is_some_and(|p99| p99.micros() <= limit);
        is_fast && window.goodput() >= expected * GOODPUT_SHARE
    }
}
