//! Adds to the results what the clients have counted and timed, for `assize run` and `assize load`.

use base::units::show_count;
use measure::{ClientStats, Histogram, Measurement};
use serde::{Deserialize, Serialize};

use crate::notes::NoteKind;
use crate::results::{ErrorCount, LatencyUs, RunResults};
use crate::review::MetricTable;

/// The best that the figures could have been if the load generator had been punctual.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BestCase {
    /// The percentiles of the latency were at least these.
    pub latency_us: LatencyUs,
    /// The achieved rate was at most this; `null` if there is no bound.
    pub rate: Option<f64>,
    /// The longest that the generator has delayed an operation; `null` if there is no bound.
    pub delay_us: Option<f64>,
}

impl RunResults {
    /// Adds the incidents and, if the load generator was late, the error bar. Call it after
    /// [`measured`](RunResults::measured).
    pub fn add_client_stats(&mut self, clients: &ClientStats, measured: &Measurement) {
        for (kind, (count, first)) in &clients.incidents {
            let explanation = if first.is_empty() { String::new() } else { format!(" (the first: {first})") };
            self.add_notes([NoteKind::Figure.note(format!("{kind}: {}{explanation}", show_count(*count)))]);
            self.breakdown.incidents.push(ErrorCount { kind: kind.clone(), count: *count });
        }
        self.add_traces(&clients.traces);
        let error_bar = clients.error_bar.as_ref().filter(|_| !self.trust.trusted && measured.latency.count() > 0);
        self.load.best_case = error_bar.map(|error_bar| {
            let [p50, p90, p99, p999, max] = [0.5, 0.9, 0.99, 0.999, 1.0]
                .map(|quantile| Some(error_bar.least_latency(&measured.latency, quantile).into()));
            let rate =
                error_bar.most_rate(measured.achieved_rate, measured.asked_rate, measured.series.span().length());
            BestCase {
                latency_us: LatencyUs { p50, p90, p99, p999, max, mean: None },
                rate: rate.is_finite().then(|| crate::measured::round_to_nanos(rate)),
                delay_us: error_bar.longest().map(|delay| delay.as_nanos() as f64 / 1e3),
            }
        });
    }

    fn add_traces(&mut self, traces: &measure::NotableTraces) {
        let row = |request: &measure::TracedRequest| {
            let name = format!("{} {}", request.id, request.error.as_deref().unwrap_or("slow"));
            (name, vec![Some(request.latency_ns as f64 / 1e6), Some(request.sent_ns as f64 / 1e9)])
        };
        let mut table = MetricTable::new("trace ids", &["took ms", "sent at s"]);
        table.rows = traces.slowest.iter().chain(&traces.failed).map(row).collect();
        self.extras.tables.extend((!table.rows.is_empty()).then_some(table));
    }

    /// Adds the table of the parts of a request's time, and of the times of streams.
    pub fn add_request_times(&mut self, clients: &ClientStats) {
        let ClientStats { connect, tls, first_byte, transfer, named, .. } = clients;
        let parts = [("connect", connect), ("TLS", tls), ("first byte", first_byte), ("transfer", transfer)];
        let all = parts.into_iter().chain(named.iter().map(|(name, times)| (name.as_str(), times)));
        let row = |(name, times): (&str, &Histogram)| {
            let millis = [0.5, 0.9, 0.99, 1.0].map(|it| Some(times.percentile(it)?.nanos()? as f64 / 1e6));
            (name.to_string(), [Some(times.count() as f64)].into_iter().chain(millis).collect())
        };
        let mut table = MetricTable::new("request times", &["count", "p50 ms", "p90 ms", "p99 ms", "max ms"]);
        table.rows = all.filter(|(_, times)| times.count() > 0).map(row).collect();
        self.extras.tables.extend((!table.rows.is_empty()).then_some(table));
    }
}
