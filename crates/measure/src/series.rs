//! Aggregates operations into time windows: outcomes, throughput and latency percentiles.
//!
//! An operation belongs to the window in which it was *due*: its outcome and its latency (from
//! `due` to `done`) are counted there, so that a stall shows where it delayed clients. Only
//! `completed` is counted where the `ok` arrived: it is the throughput of the system. An operation
//! that got no answer has an infinite latency.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::Time;
use history::{ErrorKind, Operation, Outcome};

use crate::histogram::{self, Histogram, Latency};
use crate::reservoir::Reservoir;

/// A stretch of a run, its end excluded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first instant.
    pub start: Time,
    /// The first instant after.
    pub end: Time,
}

impl Span {
    /// How long it is.
    pub fn length(self) -> Duration {
        self.end - self.start
    }

    /// Whether an instant lies in it.
    pub fn contains(self, time: Time) -> bool {
        self.start <= time && time < self.end
    }
}

/// The load phase cut into slices of equal length, from which windows of any multiple are put
/// together.
///
/// Counts and the longest latency are exact. Of the other latencies it keeps `MAX_LATENCIES`, so the
/// percentiles of a window come from a sample if the load had more.
#[derive(Clone, Debug)]
pub struct Series {
    span: Span,
    slice: Duration,
    slices: Arc<Vec<Slice>>,
}

/// What happened in one window.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Window {
    /// Start, from the start of the load phase.
    pub start: Duration,
    /// Length; the last window may be shorter than the others.
    pub length: Duration,
    /// Operations due here. Invariant: `asked == ok + fail + info`.
    pub asked: u64,
    /// Of these, the `ok` ones.
    pub ok: u64,
    /// Of these, the `fail` ones.
    pub fail: u64,
    /// Of these, the `info` ones.
    pub info: u64,
    /// Of these, those that got an answer: `ok`, or a compare-and-set that found another value.
    pub answered: u64,
    /// Operations, due at any time, whose `ok` arrived here.
    pub completed: u64,
    /// Why operations due here did not end `ok`.
    pub errors: BTreeMap<ErrorKind, u64>,
    /// Median latency of operations due here; `None` when none was due.
    pub p50: Option<Latency>,
    /// 99th percentile of their latency.
    pub p99: Option<Latency>,
    /// The longest of their latencies.
    pub max: Option<Latency>,
}

impl Window {
    /// `ok` completions per second.
    pub fn goodput(&self) -> f64 {
        per_second(self.completed, self.length)
    }
}

/// The minimum length of a slice, which is the resolution of recovery times.
const SLICE: Duration = Duration::from_millis(50);
/// More slices than this are not kept; they become longer instead.
const MAX_SLICES: u64 = 200_000;
/// The slices have equal shares of these.
const MAX_LATENCIES: usize = 6_000_000;
const KINDS: usize = ErrorKind::ALL.len();

#[derive(Clone, Debug, Default)]
struct Slice {
    ok: u64,
    fail: u64,
    info: u64,
    completed: u64,
    errors: [u32; KINDS],
    /// The histogram buckets of the answered operations.
    latencies: Reservoir,
    longest: u64,
}

impl Series {
    /// Sorts operations into slices. Those due outside of `span` count only by their completion.
    pub fn new(operations: impl IntoIterator<Item = Operation>, span: Span) -> Series {
        let length = span.length().as_nanos() as u64;
        let slice = SLICE.max(Duration::from_nanos(length.div_ceil(MAX_SLICES)));
        let count = length.div_ceil(slice.as_nanos() as u64) as usize;
        let mut slices = vec![Slice::default(); count];
        let capacity = MAX_LATENCIES / count.max(1);
        let slice_nanos = slice.as_nanos() as u64;
        let index_at = |time: Time| ((time.0 - span.start.0) / slice_nanos) as usize;
        for operation in operations {
            if operation.completion.outcome == Outcome::Ok && span.contains(operation.done) {
                slices[index_at(operation.done)].completed += 1;
            }
            if span.contains(operation.due) {
                slices[index_at(operation.due)].count(&operation, capacity);
            }
        }
        Series { span, slice, slices: Arc::new(slices) }
    }

    /// The stretch that is covered.
    pub fn span(&self) -> Span {
        self.span
    }

    /// The resolution: the length of one slice.
    pub fn slice(&self) -> Duration {
        self.slice
    }

    /// A length of window that gives a chart at most 240 points: 250 ms, 500 ms, 1 s, 2 s, 5 s, ...
    pub fn chart_window(&self) -> Duration {
        let steps = [1u64, 2, 4, 8, 20, 40, 120, 240, 480, 1200];
        let lengths = steps.map(|step| Duration::from_millis(250 * step));
        let fits = |length: &Duration| self.span.length() <= *length * 240;
        lengths.into_iter().find(fits).unwrap_or(self.span.length() / 240).max(self.slice)
    }

    /// The whole span in windows of this length, rounded to whole slices.
    pub fn windows(&self, length: Duration) -> Vec<Window> {
        self.windows_with(length, |window, _| window)
    }

    /// Like `windows`, and maps each window with its latency histogram.
    pub(crate) fn windows_with<T>(&self, length: Duration, make: impl Fn(Window, &Histogram) -> T) -> Vec<T> {
        let step = ((length.as_nanos() / self.slice.as_nanos().max(1)) as usize).max(1);
        let mut scratch = Histogram::new();
        let firsts = (0..self.slices.len()).step_by(step);
        firsts.map(|first| make(self.join(first, first + step, &mut scratch), &scratch)).collect()
    }

    /// What happened between two instants, rounded outwards to whole slices.
    pub fn between(&self, from: Time, to: Time) -> Window {
        let end = self.slice_at(to + (self.slice - Duration::from_nanos(1)));
        self.join(self.slice_at(from), end, &mut Histogram::new())
    }

    /// Operations due between two instants, and how many of them were answered within a limit.
    pub(crate) fn answered_within(&self, span: Span, limit: Duration) -> (u64, u64) {
        let mut answered = Histogram::new();
        let window = self.join(self.slice_at(span.start), self.slice_at(span.end), &mut answered);
        (window.asked, answered.at_most(limit.as_nanos() as u64))
    }

    /// The operations due in a slice, and how many of them got no answer, or none within `limit`.
    pub(crate) fn due_and_late(&self, slice: usize, limit: Option<Duration>) -> (u64, u64) {
        let slice = &self.slices[slice];
        let in_time = match limit.map(Latency::from).and_then(Latency::nanos).map(histogram::bucket_of) {
            Some(last) => {
                let quick = slice.latencies.weighted().filter(|(bucket, _)| *bucket as usize <= last);
                quick.map(|(_, count)| count).sum()
            }
            None => slice.latencies.count(),
        };
        (slice.total(), slice.total() - in_time)
    }

    /// The index of an instant's slice, or one past the last for instants after the span.
    pub(crate) fn slice_at(&self, time: Time) -> usize {
        let index = (time - self.span.start).as_nanos() / self.slice.as_nanos().max(1);
        (index as usize).min(self.slices.len())
    }

    pub(crate) fn len(&self) -> usize {
        self.slices.len()
    }

    pub(crate) fn start_of(&self, slice: usize) -> Time {
        self.span.start + self.slice * slice as u32
    }

    /// The window made of the slices `first..end`.
    pub(crate) fn join(&self, first: usize, end: usize, scratch: &mut Histogram) -> Window {
        let end = end.min(self.slices.len());
        let first = first.min(end);
        let start = self.start_of(first);
        let length = self.start_of(end).min(self.span.end).max(start) - start;
        let mut window = Window { start: start - self.span.start, length, ..Window::default() };
        scratch.clear();
        let slices = &self.slices[first..end];
        slices.iter().for_each(|slice| slice.add_to(&mut window, scratch));
        window.p50 = scratch.percentile(0.5);
        window.p99 = scratch.percentile(0.99);
        let longest = slices.iter().map(|slice| slice.longest).max().unwrap_or(0);
        window.max = scratch.max().map(|max| if max == Latency::Infinite { max } else { Latency::Nanos(longest) });
        window
    }
}

impl Slice {
    fn count(&mut self, operation: &Operation, capacity: usize) {
        match operation.completion.outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
        }
        if operation.completion.outcome != Outcome::Ok {
            self.errors[operation.completion.error as usize] += 1;
        }
        if let Latency::Nanos(nanos) = latency(operation) {
            self.latencies.add(histogram::bucket_of(nanos) as u32, capacity);
            self.longest = self.longest.max(nanos);
        }
    }

    fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }

    fn add_to(&self, window: &mut Window, histogram: &mut Histogram) {
        window.asked += self.total();
        window.ok += self.ok;
        window.fail += self.fail;
        window.info += self.info;
        window.answered += self.latencies.count();
        window.completed += self.completed;
        for (kind, &count) in ErrorKind::ALL.iter().zip(&self.errors) {
            if count > 0 {
                *window.errors.entry(*kind).or_default() += u64::from(count);
            }
        }
        for (bucket, count) in self.latencies.weighted() {
            histogram.record_many(histogram::top_of(bucket as usize), count);
        }
        (self.latencies.count()..self.total()).for_each(|_| histogram.record_infinite());
    }
}

/// How long a client waited from the time at which the operation was due: infinitely when it got no
/// answer.
pub(crate) fn latency(operation: &Operation) -> Latency {
    if operation.completion.is_answer() { Latency::from(operation.done - operation.due) } else { Latency::Infinite }
}

pub(crate) fn per_second(count: u64, length: Duration) -> f64 {
    if length.is_zero() { 0.0 } else { count as f64 / length.as_secs_f64() }
}
