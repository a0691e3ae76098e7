//! The charts of a load in progress: throughput, errors and latency, with the faults as bands.

use crate::run_index::Metric;
use base::draw::{Axis, Chart, Markup, Point, markup};
use runner::Tick;

use super::RunProgress;

/// All three fit on one screen.
const CHART_SIZE: Point = (1000.0, 110.0);
/// The time axis begins with this many seconds, and doubles whenever it is full.
const FIRST_SPAN: f64 = 60.0;

/// The time between two ticks.
struct TickInterval<'a> {
    earlier: &'a Tick,
    later: &'a Tick,
}

pub(super) fn all(progress: &RunProgress) -> Markup {
    let pairs = progress.ticks.windows(2).map(|pair| TickInterval { earlier: &pair[0], later: &pair[1] });
    let intervals = Vec::from_iter(pairs.filter(|interval| interval.later.at > interval.earlier.at));
    if intervals.is_empty() {
        return Markup::default();
    }
    let line =
        |value: fn(&TickInterval<'_>) -> f64| Vec::from_iter(intervals.iter().map(|it| (it.later.at, value(it))));
    let throughput = [("offered", line(|it| it.later.asked)), ("ok", line(|it| it.rate(|tick| tick.ok)))];
    let errors = [("info", line(|it| it.rate(|tick| tick.info))), ("fail", line(|it| it.rate(|tick| tick.fail)))];
    let latency = [("p50", line(|it| it.latency(it.later.p50_us))), ("p99", line(|it| it.latency(it.later.p99_us)))];
    chart(progress, "Throughput, operations per second", rate_axis, &throughput)
        + chart(progress, "Errors per second", rate_axis, &errors)
        + chart(progress, "Latency", latency_axis, &latency)
}

impl TickInterval<'_> {
    /// The increase of a count per second. Each stage counts from zero.
    fn rate(&self, count: fn(&Tick) -> u64) -> f64 {
        let is_new_stage = self.later.phase != self.earlier.phase || count(self.later) < count(self.earlier);
        let before = if is_new_stage { 0 } else { count(self.earlier) };
        (count(self.later) - before) as f64 / (self.later.at - self.earlier.at)
    }

    /// A tick lacks a percentile if that is infinite, or if no operation has ended.
    fn latency(&self, micros: Option<f64>) -> f64 {
        let has_ended = self.rate(|tick| tick.ok) + self.rate(|tick| tick.fail) + self.rate(|tick| tick.info) > 0.0;
        micros.unwrap_or(if has_ended { f64::INFINITY } else { f64::NAN })
    }
}

/// The name of each line is also its class. `axis` gets the finite values.
fn chart(progress: &RunProgress, title: &str, axis: fn(&[f64]) -> Axis, lines: &[(&str, Vec<Point>)]) -> Markup {
    let values = lines.iter().flat_map(|(_, points)| points).map(|point| point.1).filter(|value| value.is_finite());
    let time = time_axis(progress);
    let mut chart = Chart::new(time.clone(), axis(&Vec::from_iter(values)), Some(CHART_SIZE));
    let mut labels = Markup::default();
    for (id, fault) in &progress.faults {
        chart.band("band", (fault.start, fault.end.unwrap_or(progress.now())), 1.0);
        let left = time.position(fault.start) * 100.0;
        labels += markup!(r#"<b style="left:{:.2}%" title="{}">#{}</b>"#, left, fault.text, id);
    }
    for (name, points) in lines {
        chart.line(&format!("line {name}"), points);
        chart.legend(name, name);
    }
    if !progress.faults.is_empty() {
        chart.legend("fault", "fault");
    }
    chart.to_html("", title, labels)
}

fn time_axis(progress: &RunProgress) -> Axis {
    let start = progress.ticks.first().map_or(0.0, |tick| tick.at);
    let elapsed = progress.now() - start;
    let doublings = (elapsed / FIRST_SPAN).log2().ceil().max(0.0);
    let mut span = FIRST_SPAN * doublings.exp2();
    if progress.planned_seconds > 0.0 {
        span = span.min(progress.planned_seconds.max(elapsed));
    }
    Axis::linear(start, start + span).with_round_ticks(8, &|at| format!("{} s", (at * 10.0).round() / 10.0))
}

fn rate_axis(rates: &[f64]) -> Axis {
    Axis::counts(rates.iter().copied().fold(0.0, f64::max))
}

/// Whole decades, and one more for the operations that got no good answer.
fn latency_axis(micros: &[f64]) -> Axis {
    let decades = || micros.iter().map(|value| value.clamp(1.0, 1e10).log10());
    let low = decades().reduce(f64::min).unwrap_or(3.0).floor() as i32;
    let high = decades().reduce(f64::max).unwrap_or(3.0).floor() as i32 + 1;
    let never = 10f64.powi(high + 1);
    let mut axis = Axis::log(10f64.powi(low), never).with_tick(never, "never");
    for value in (low..=high).map(|decade| 10f64.powi(decade)) {
        axis = axis.with_tick(value, &Metric::P99.show(value));
    }
    axis
}
