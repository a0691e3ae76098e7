//! The charts of throughput and latency over time, and the time axis that all charts share.
//!
//! HTML that is positioned on that axis carries its start in `data-a` and its end in `data-b`, so
//! that the script can move it when the reader zooms.

use base::draw::{Axis, Chart, Markup, html, markup};
use base::escape::printable_line;
use serde_json::{Value, json};

use super::{capitalize, log_traffic, node_metrics, over_time, statuses, timeline};
use crate::results::{Fault, Micros, RunResults, Severity, Window};
use crate::show;
use crate::stress::Stress;

pub(super) fn charts(results: &RunResults) -> Markup {
    let Some(first) = results.performance.series.windows.first() else {
        return html::section("time", "Over time", node_metrics::charts(results));
    };
    let overload: Vec<String> =
        results.performance.stress.iter().flat_map(Stress::sentences).map(|it| capitalize(&it)).collect();
    let overload = (!overload.is_empty()).then(|| markup!("<p>Overload: {}.</p>\n", overload.join(". ")));
    let clock = format!("Seconds on the clock of the run; the load began at {}.", show::instant(first.start));
    let content = markup!("{}{}{}{}", overload, html::paragraph("hint", &clock), throughput(results), latency(results));
    let further = statuses::chart(results)
        + log_traffic::charts(results)
        + over_time::charts(results)
        + node_metrics::charts(results);
    html::section("time", "Over time", content + further)
}

/// The script, with the data for its tooltips: one array for each column, in order of time.
pub(super) fn script(results: &RunResults) -> Markup {
    let windows = &results.performance.series.windows;
    if windows.is_empty() {
        return Markup::default();
    }
    let column = |value: fn(&Window) -> Value| -> Value { windows.iter().map(value).collect() };
    let fault = |f: &Fault| json!([f.start, f.end, printable_line(&format!("#{} {}", f.id, show::fault(f)))]);
    let (begin, end) = time_axis(results).range();
    let data = json!({
        "begin": begin,
        "end": end,
        "start": column(|w| round_to_millis(w.start).into()),
        "asked": column(|w| rate(w.asked, w).round().into()),
        "completed": column(|w| rate(w.completed, w).round().into()),
        "unanswered": column(|w| w.asked.saturating_sub(w.answered).into()),
        "p50": column(|w| show::micros(w.p50_us).into()),
        "p99": column(|w| show::micros(w.p99_us).into()),
        "max": column(|w| show::micros(w.max_us).into()),
        "faults": results.scope.faults.iter().map(fault).collect::<Value>(),
    });
    html::script(include_str!("script.js"), &data.to_string())
}

/// The load phase, in seconds on the clock of the run.
pub(super) fn time_axis(results: &RunResults) -> Axis {
    let start = results.performance.series.windows.first().map_or(results.load.load_start, |window| window.start);
    let end = match results.performance.series.windows.last() {
        Some(window) => window.start + window.seconds,
        None => node_metrics::last_second(&results.performance),
    };
    Axis::linear(start, end.max(start + 1e-3)).with_round_ticks(6, &|at| format!("{} s", round_to_millis(at)))
}

/// The attributes that position an element between two times.
pub(super) fn between(time: &Axis, from: f64, to: f64) -> Markup {
    let left = time.position(from) * 100.0;
    let right = time.position(to) * 100.0;
    let style = markup!("left:{:.3}%;width:{:.3}%", left, (right - left).max(0.0));
    markup!(r#"data-a="{:.3}" data-b="{:.3}" style="{}""#, from, to, style)
}

/// An empty chart over time, with the faults as bands in its background.
pub(super) fn chart_with_faults(results: &RunResults, y: Axis) -> Chart {
    let mut chart = Chart::new(time_axis(results), y, None);
    results.scope.faults.iter().for_each(|fault| chart.band("band", (fault.start, fault.end), 1.0));
    let (start, end) = time_axis(results).range();
    let half_width = (end - start) / 1000.0;
    violations(results).for_each(|(_, (_, at))| chart.band("violation", (at - half_width, at + half_width), 1.0));
    chart
}

/// The critical problems that showed during the load, by their indices.
fn violations(results: &RunResults) -> impl Iterator<Item = (usize, (f64, f64))> {
    let (start, end) = time_axis(results).range();
    let spans = results.trace.whole_timeline.problem_spans.iter().zip(results.problem_findings()).enumerate();
    let critical = spans.filter(|(_, (_, problem))| problem.severity == Severity::Critical);
    critical.filter_map(move |(index, (span, _))| Some((index, span.filter(|(_, at)| (start..=end).contains(at))?)))
}

/// The chart as a figure, with the numbers of the faults above it.
pub(super) fn finish(mut chart: Chart, results: &RunResults, title: &str) -> Markup {
    let time = time_axis(results);
    let label = |f: &Fault| {
        let number = timeline::link((f.start, f.end), None, markup!("#{}", f.id));
        markup!(r#"<b {} title="{}">{}</b>"#, between(&time, f.start, f.end), show::fault(f), number)
    };
    let cross = |(index, span): (usize, (f64, f64))| {
        let place = between(&time, span.1, span.1);
        let link = timeline::link(span, Some(index), markup!("✗"));
        let title = results.problem_findings().nth(index).map(crate::Finding::title);
        markup!(r#"<b class="violation" {} title="{}">{}</b>"#, place, title, link)
    };
    if !results.scope.faults.is_empty() {
        chart.legend("fault", "fault");
    }
    violations(results).take(1).for_each(|_| chart.legend("violation", "violation"));
    let labels: Markup = results.scope.faults.iter().map(label).chain(violations(results).map(cross)).collect();
    chart.to_html("timed", title, markup!(r#"<div class="bands">{}</div>"#, labels))
}

/// A backlog drains at many times the offered rate. The chart ends at this multiple of that rate,
/// so that the normal load stays legible.
const MAX_MULTIPLE_OF_OFFERED: f64 = 2.0;

fn throughput(results: &RunResults) -> Markup {
    // A load that ends just after a request leaves a last window that is too short to have a rate.
    let windows = match results.performance.series.windows.split_last() {
        Some((last, rest @ [first, ..])) if last.seconds < first.seconds / 10.0 => rest,
        _ => results.performance.series.windows.as_slice(),
    };
    let offered = windows.iter().map(|w| rate(w.asked, w)).fold(1.0, f64::max);
    let peak = windows.iter().map(|w| rate(w.completed, w)).fold(offered, f64::max);
    let y = Axis::counts(peak.min(offered * MAX_MULTIPLE_OF_OFFERED));
    let (_, top) = y.range();
    let steps = |count: fn(&Window) -> u64| -> Vec<(f64, f64, f64)> {
        windows.iter().map(|w| (w.start, w.start + w.seconds, rate(count(w), w))).collect()
    };
    let mut chart = chart_with_faults(results, y);
    chart.bars("fill", 0.0, &steps(|w| w.completed));
    chart.bars("fill lost", 0.0, &steps(|w| w.asked.saturating_sub(w.answered)));
    chart.steps("line", &steps(|w| w.completed));
    chart.steps("line asked", &steps(|w| w.asked));
    chart.legend("ok", "ok");
    chart.legend("asked", "offered");
    chart.legend("lost", "errors");
    windows.iter().filter(|w| rate(w.completed, w) > top).for_each(|w| chart.overflow("solid", middle(w)));
    if peak > top {
        chart.legend("beyond", &format!("up to {}", base::units::show_rate(peak)));
    }
    finish(chart, results, "Throughput, operations per second")
}

fn latency(results: &RunResults) -> Option<Markup> {
    let windows = &results.performance.series.windows;
    let all: Vec<Micros> = windows.iter().flat_map(|w| [w.p50_us, w.p99_us, w.max_us]).flatten().collect();
    let mut chart = chart_with_faults(results, latency_axis(&all)?);
    for window in windows.iter().filter(|w| w.max_us == Some(Micros::Never)) {
        chart.band("never", (window.start, window.start + window.seconds), 0.025);
    }
    let points = |latency: fn(&Window) -> Option<Micros>| -> Vec<(f64, f64)> {
        windows.iter().map(|w| (middle(w), latency(w).map_or(f64::NAN, Micros::or_infinity))).collect()
    };
    chart.line("line max", &points(|w| w.max_us));
    chart.line("line p99", &points(|w| w.p99_us));
    chart.line("line p50", &points(|w| w.p50_us));
    ["p50", "p99", "max"].into_iter().for_each(|name| chart.legend(name, name));
    chart.legend("lost", "some errors");
    Some(finish(chart, results, "Latency, by when operations were due"))
}

/// A logarithmic axis in whole decades, with some room on top for unanswered operations. `None` if
/// no latency is finite.
pub(super) fn latency_axis(latencies: &[Micros]) -> Option<Axis> {
    let finite = || latencies.iter().map(|it| it.or_infinity()).filter(|micros| (1e-3..1e15).contains(micros));
    let low = finite().reduce(f64::min)?.log10().floor() as i32;
    let high = (finite().reduce(f64::max)?.log10().ceil() as i32).max(low + 1);
    let headroom = 10f64.powf(0.064 * f64::from(high - low));
    let axis = Axis::log(10f64.powi(low), 10f64.powi(high) * headroom);
    Some((low..=high).fold(axis, |axis, decade| axis.with_tick(10f64.powi(decade), &decade_name(decade))))
}

fn decade_name(decade: i32) -> String {
    let (unit, unit_decade) = match decade {
        6.. => ("s", 6),
        3..=5 => ("ms", 3),
        0..=2 => ("µs", 0),
        _ => ("ns", -3),
    };
    format!("{} {unit}", 10f64.powi(decade - unit_decade))
}

fn rate(count: u64, window: &Window) -> f64 {
    if window.seconds > 0.0 { count as f64 / window.seconds } else { 0.0 }
}

fn middle(window: &Window) -> f64 {
    window.start + window.seconds / 2.0
}

fn round_to_millis(seconds: f64) -> f64 {
    // Adding zero turns -0 into 0.
    (seconds * 1e3).round() / 1e3 + 0.0
}
