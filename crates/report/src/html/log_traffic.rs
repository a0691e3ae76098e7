//! The charts of the records that went through logs, and of the consumers' lag.

use base::draw::{Axis, Markup, markup};

use super::time_series::{chart_with_faults, finish};
use crate::{LoadSummary, LogTraffic, RunResults};

/// The start and the end of a window, and its value.
type Bar = (f64, f64, f64);

pub(super) fn charts(results: &RunResults) -> Markup {
    let Some(traffic) = &results.performance.log_traffic else { return Markup::default() };
    markup!("{}{}", rates(results, traffic), lag(results, traffic))
}

fn rates(results: &RunResults, traffic: &LogTraffic) -> Markup {
    let per_second = |counts: &[u64]| bars(&results.load, traffic, counts, 1.0 / traffic.window_seconds);
    let acknowledged = per_second(&traffic.acknowledged);
    let polled = per_second(&traffic.polled);
    let mut chart = chart_with_faults(results, Axis::counts(highest(&acknowledged).max(highest(&polled))));
    chart.steps("line p50", &polled);
    chart.steps("line p99", &acknowledged);
    chart.legend("p99", "acknowledged");
    chart.legend("p50", "polled for the first time");
    finish(chart, results, "Records per second")
}

fn lag(results: &RunResults, traffic: &LogTraffic) -> Markup {
    let lag = bars(&results.load, traffic, &traffic.lag, 1.0);
    let mut chart = chart_with_faults(results, Axis::counts(highest(&lag)));
    chart.bars("fill", 0.0, &lag);
    chart.steps("line", &lag);
    finish(chart, results, "Lag: acknowledged records that nobody has polled yet")
}

fn bars(load: &LoadSummary, traffic: &LogTraffic, counts: &[u64], factor: f64) -> Vec<Bar> {
    let start = |index: usize| load.load_start + traffic.window_seconds * index as f64;
    counts.iter().enumerate().map(|(index, count)| (start(index), start(index + 1), *count as f64 * factor)).collect()
}

fn highest(bars: &[Bar]) -> f64 {
    bars.iter().map(|bar| bar.2).fold(1.0, f64::max)
}
