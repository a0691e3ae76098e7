//! The records that went through logs during a load: their rates, the time from a send to its first
//! poll, and the lag of the consumers.

use std::collections::HashMap;
use std::time::Duration;

use history::object::{NEVER, ObjectAction, Objects};

use crate::Span;

/// The kinds of entries in the list of an operation on logs.
const SEND: i64 = 0;
const POLL: i64 = 1;
const MAX_WINDOWS: u64 = 120;
const MIN_WINDOW_NANOS: u64 = 250_000_000;

/// An operation counts when it completes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogMeasurement {
    /// The length of a window.
    pub window: Duration,
    /// Equal windows that cover the load.
    pub windows: Vec<LogWindow>,
    /// From the start of each send to the end of its first poll, in ascending order.
    pub delays: Vec<Duration>,
}

/// The records of one window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogWindow {
    /// Those that were acknowledged.
    pub acknowledged: u64,
    /// Those that were polled for the first time.
    pub polled: u64,
    /// Those that some consumer had polled before.
    pub polled_again: u64,
    /// At its end: the acknowledged records that no consumer has polled yet.
    pub lag: u64,
}

/// Nanoseconds of the run; [`NEVER`] for what has not happened.
#[derive(Clone, Copy)]
struct RecordTimes {
    sent: u64,
    acknowledged: u64,
    first_polled: u64,
}

impl LogMeasurement {
    /// Measures the operations of a history with times.
    pub fn from_history(history: &Objects, load: Span) -> LogMeasurement {
        let start = load.start.nanos();
        let length = load.length().as_nanos() as u64;
        let count = (length / MIN_WINDOW_NANOS).clamp(1, MAX_WINDOWS);
        let window = length.div_ceil(count).max(1);
        // What comes before the load is in the first window, and what comes after it in none.
        let index_of = |at: u64| (at.saturating_sub(start) / window).min(count) as usize;
        let is_in_load = |at: u64| at >= start && at - start < length;
        let mut windows = vec![LogWindow::default(); count as usize];
        let mut lag_changes = vec![0_i64; count as usize + 1];
        let mut delays = Vec::new();
        let records = record_times(history, |at| {
            if is_in_load(at) {
                windows[index_of(at)].polled_again += 1;
            }
        });
        for RecordTimes { sent, acknowledged, first_polled } in records.into_values() {
            if is_in_load(acknowledged) {
                windows[index_of(acknowledged)].acknowledged += 1;
            }
            if is_in_load(first_polled) {
                windows[index_of(first_polled)].polled += 1;
                windows[index_of(first_polled)].polled_again -= 1;
                delays.push(Duration::from_nanos(first_polled.saturating_sub(sent)));
            }
            if acknowledged < first_polled {
                lag_changes[index_of(acknowledged)] += 1;
                lag_changes[index_of(first_polled)] -= 1;
            }
        }
        let mut lag = 0;
        for (window, change) in windows.iter_mut().zip(lag_changes) {
            lag += change;
            window.lag = lag as u64;
        }
        delays.sort_unstable();
        LogMeasurement { window: Duration::from_nanos(window), windows, delays }
    }

    /// The delay that this share of the polled records has not exceeded.
    pub fn delay(&self, quantile: f64) -> Option<Duration> {
        let rank = (quantile * self.delays.len() as f64).ceil() as usize;
        self.delays.get(rank.saturating_sub(1)).copied()
    }
}

/// By log and value. `on_poll` gets the time of each poll of such a record.
fn record_times(history: &Objects, mut on_poll: impl FnMut(u64)) -> HashMap<(i64, i64), RecordTimes> {
    let entries = |kind: i64| {
        let calls = history.calls.iter().filter(|call| call.action == ObjectAction::Log);
        let all = calls.flat_map(|call| history.list(call).chunks_exact(4).map(move |entry| (call, entry)));
        all.filter(move |(_, entry)| entry[0] == kind).map(|(call, entry)| (call, (entry[1], entry[3])))
    };
    let mut records = HashMap::new();
    for (call, record) in entries(SEND) {
        let acknowledged = if call.is_ok() { call.completed } else { NEVER };
        records.insert(record, RecordTimes { sent: call.invoked, acknowledged, first_polled: NEVER });
    }
    for (call, record) in entries(POLL).filter(|(call, _)| call.is_ok()) {
        if let Some(times) = records.get_mut(&record) {
            times.first_polled = times.first_polled.min(call.completed);
            on_poll(call.completed);
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use base::Time;
    use history::object::Call;

    use super::*;

    #[test]
    fn a_record_lags_from_its_acknowledgement_to_its_first_poll() {
        let mut history = Objects::default();
        let mut add = |kind: i64, values: &[i64], from_ms: u64, to_ms: u64| {
            let call = Call::new(0, ObjectAction::Log, from_ms * 1_000_000, to_ms * 1_000_000);
            history.push(call, &Vec::from_iter(values.iter().flat_map(|value| [kind, 0, *value, *value])));
        };
        add(SEND, &[1], 900, 950);
        add(SEND, &[2, 3], 1_100, 1_200);
        add(POLL, &[1, 2], 1_550, 1_600);
        add(POLL, &[2], 1_800, 1_900);
        add(POLL, &[3], 2_100, 2_200);
        let measured =
            LogMeasurement::from_history(&history, Span { start: Time(1_000_000_000), end: Time(2_000_000_000) });
        let rows =
            Vec::from_iter(measured.windows.iter().map(|it| [it.acknowledged, it.polled, it.polled_again, it.lag]));
        assert_eq!(rows, [[2, 0, 0, 3], [0, 0, 0, 3], [0, 2, 0, 1], [0, 0, 1, 1]]);
        assert_eq!(measured.delays, [500, 700].map(Duration::from_millis));
        assert_eq!(measured.delay(0.5), Some(Duration::from_millis(500)));
    }
}
