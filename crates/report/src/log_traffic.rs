//! The records that went through logs, as plain data and as tables.

use measure::logs::{LogMeasurement, LogWindow};
use serde::{Deserialize, Serialize};

use crate::{MetricTable, RunResults};

/// The records of the load phase. Each list has one value for each window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogTraffic {
    /// The acknowledged records a second.
    pub records_per_s: f64,
    /// The bytes of their values, if the plan gives them a size.
    pub bytes_per_s: Option<f64>,
    /// The 99th percentile of the time from a send to its first poll.
    pub send_to_poll_us_p99: Option<f64>,
    /// The length of a window. The first begins with the load phase.
    pub window_seconds: f64,
    /// The records that were acknowledged.
    pub acknowledged: Vec<u64>,
    /// Those that were polled for the first time.
    pub polled: Vec<u64>,
    /// At the end of the window: the acknowledged records that no consumer has polled yet.
    pub lag: Vec<u64>,
}

impl RunResults {
    /// Adds the records of a load on logs, with their tables.
    pub fn add_log_traffic(&mut self, measured: &LogMeasurement, record_bytes: Option<u64>) {
        let column = |count: fn(&LogWindow) -> u64| Vec::from_iter(measured.windows.iter().map(count));
        let seconds = measured.window.as_secs_f64() * measured.windows.len() as f64;
        let per_second = |counts: &[u64]| counts.iter().sum::<u64>() as f64 / seconds;
        let bytes = |records: f64| record_bytes.map(|bytes| records * bytes as f64);
        let delay_ms = |quantile: f64| measured.delay(quantile).map(|delay| delay.as_secs_f64() * 1e3);
        let acknowledged = column(|it| it.acknowledged);
        let traffic = LogTraffic {
            records_per_s: per_second(&acknowledged),
            bytes_per_s: bytes(per_second(&acknowledged)),
            send_to_poll_us_p99: delay_ms(0.99).map(|ms| ms * 1e3),
            window_seconds: measured.window.as_secs_f64(),
            acknowledged,
            polled: column(|it| it.polled),
            lag: column(|it| it.lag),
        };

        let headings = ["records", "a second", "kB/s"];
        let mut rates = MetricTable::new("records", &headings[..if record_bytes.is_some() { 3 } else { 2 }]);
        let again = column(|it| it.polled_again);
        for (name, counts) in
            [("acknowledged", &traffic.acknowledged), ("polled", &traffic.polled), ("polled again", &again)]
        {
            let rate = per_second(counts);
            let mut row = vec![Some(counts.iter().sum::<u64>() as f64), Some(rate)];
            row.extend(bytes(rate).map(|bytes| Some(bytes / 1e3)));
            rates.rows.push((name.into(), row));
        }
        let mut delays = MetricTable::new("consumers", &["p50", "p99", "max"]);
        delays.rows.push(("from send to poll, ms".into(), [0.5, 0.99, 1.0].map(delay_ms).into()));
        let mut lags = traffic.lag.clone();
        lags.sort_unstable();
        let lag = |quantile: f64| {
            lags.get(((quantile * lags.len() as f64).ceil() as usize).saturating_sub(1)).map(|it| *it as f64)
        };
        delays.rows.push(("lag, records".into(), [0.5, 0.99, 1.0].map(lag).into()));
        self.extras.tables.extend([rates, delays]);
        self.performance.log_traffic = Some(traffic);
    }
}
