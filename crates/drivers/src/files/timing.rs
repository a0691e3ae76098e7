//! Times single system calls in the client, and merges the times of all batches for the report.

use std::collections::BTreeMap;
use std::io;
use std::time::Instant;

use history::Phase;
use history::event::{EventKind, Events, Value};
use report::MetricTable;
use serde::Serialize;

/// The kinds of calls, in the order of the report.
const CALLS: [&str; 9] =
    ["seq-write", "seq-read", "rand-write", "rand-read", "create", "stat", "rename", "readdir", "unlink"];

/// The times of one batch, by kind of call.
#[derive(Default, Serialize)]
pub(crate) struct Timings(BTreeMap<String, CallTimes>);

#[derive(Default, Serialize)]
struct CallTimes {
    bytes: u64,
    /// All the time in the calls, and in the sync after them.
    nanos: u64,
    /// How many calls took each number of nanoseconds, rounded up to two digits.
    latencies: BTreeMap<u64, u64>,
}

impl Timings {
    /// Times a call that moves this many bytes.
    pub(crate) fn time<T>(&mut self, kind: &str, bytes: u64, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let (result, nanos) = self.add_time(kind, call);
        let times = self.times_for(kind);
        let step = 10u64.pow(nanos.max(10).ilog10() - 1);
        times.bytes += bytes;
        *times.latencies.entry(nanos.next_multiple_of(step)).or_default() += 1;
        result
    }

    /// Times a sync, which counts for the throughput of the calls before it.
    pub(crate) fn add_wait(&mut self, kind: &str, call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.add_time(kind, call).0
    }

    fn add_time<T>(&mut self, kind: &str, call: impl FnOnce() -> T) -> (T, u64) {
        let start = Instant::now();
        let result = call();
        let nanos = start.elapsed().as_nanos() as u64;
        self.times_for(kind).nanos += nanos;
        (result, nanos)
    }

    fn times_for(&mut self, kind: &str) -> &mut CallTimes {
        self.0.entry(kind.into()).or_default()
    }
}

/// The table of all batches that were completed in the load phase, if there are any.
pub(crate) fn table(events: &Events) -> Option<MetricTable> {
    let mut totals = Timings::default();
    let number = |value: Option<Value<'_>>| value.and_then(Value::integer).unwrap_or(0) as u64;
    for batch in events.operations().ok()?.iter() {
        let is_load = batch.invoke.extra().get("phase").and_then(Value::word).is_none_or(|it| it == Phase::Load.name());
        let timings = batch
            .complete
            .filter(|end| is_load && end.kind() == EventKind::Ok)
            .and_then(|end| end.value().get("timings"));
        for (kind, times) in timings.into_iter().flat_map(Value::pairs) {
            let sum = totals.times_for(kind.word()?);
            sum.bytes += number(times.get("bytes"));
            sum.nanos += number(times.get("nanos"));
            for (nanos, count) in times.get("latencies")?.pairs() {
                *sum.latencies.entry(number(Some(nanos))).or_default() += number(Some(count));
            }
        }
    }
    let columns = ["calls", "calls/s", "MB/s", "p50, µs", "p99, µs", "max, µs"];
    let mut table = MetricTable::new("file I/O of one client", &columns);
    table.rows.extend(CALLS.iter().filter_map(|kind| Some((kind.to_string(), totals.0.get(*kind)?.row()))));
    (!table.rows.is_empty()).then_some(table)
}

impl CallTimes {
    fn row(&self) -> Vec<Option<f64>> {
        let calls = self.latencies.values().sum::<u64>() as f64;
        let seconds = self.nanos as f64 / 1e9;
        let percentile = |quantile: f64| {
            let mut cumulative = 0;
            let reaches = |(_, count): &(&u64, &u64)| {
                cumulative += **count;
                cumulative as f64 >= quantile * calls
            };
            self.latencies.iter().find(reaches).map(|(nanos, _)| *nanos as f64 / 1e3)
        };
        let rates = [Some(calls), Some(calls / seconds), (self.bytes > 0).then(|| self.bytes as f64 / 1e6 / seconds)];
        [rates, [0.5, 0.99, 1.0].map(percentile)].concat()
    }
}
