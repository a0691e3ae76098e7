//! A chart for each series of the nodes' own metrics, with one line a node.

use base::draw::{Axis, Markup, Point};

use super::time_series::{chart_with_faults, finish, time_axis};
use crate::NodeMetric;
use crate::results::{PerformanceDetails, RunResults};

/// The stylesheet has this many classes `node0`, `node1` and so on.
const LINE_STYLES: usize = 7;

pub(super) fn charts(results: &RunResults) -> Markup {
    results.performance.node_metrics.iter().map(|metric| chart(results, metric)).collect()
}

/// The time of the last scrape; 0 without one.
pub(super) fn last_second(performance: &PerformanceDetails) -> f64 {
    let lines = performance.node_metrics.iter().flat_map(|metric| metric.nodes.values());
    lines.filter_map(|line| line.last()).map(|point| point.0).fold(0.0, f64::max)
}

fn chart(results: &RunResults, metric: &NodeMetric) -> Markup {
    let (_, end) = time_axis(results).range();
    let shown = metric.nodes.values().flatten().filter(|point| point.0 <= end);
    let values = Vec::from_iter(shown.filter_map(|point| point.1));
    let mut chart = chart_with_faults(results, value_axis(&values));
    for (index, node) in results.info.nodes.iter().enumerate() {
        let Some(line) = metric.nodes.get(node) else { continue };
        let class = format!("node node{}", index % LINE_STYLES);
        chart.line(&format!("line {class}"), &points_until(line, end));
        chart.legend(&class, node);
    }
    let unit = if metric.is_rate { ", per second" } else { "" };
    finish(chart, results, &format!("{}{unit}", metric.series))
}

/// The first point after each gap comes twice, so that a lone one is drawn as a dot.
fn points_until(line: &[(f64, Option<f64>)], end: f64) -> Vec<Point> {
    let mut points: Vec<Point> = Vec::new();
    for (at, value) in line.iter().filter(|point| point.0 <= end) {
        let point = (*at, value.unwrap_or(f64::NAN));
        if points.last().is_none_or(|last| last.1.is_nan()) {
            points.push(point);
        }
        points.push(point);
    }
    points
}

/// An axis that includes zero, with a margin so that no line runs along its edge.
fn value_axis(values: &[f64]) -> Axis {
    let low = values.iter().copied().fold(0.0, f64::min);
    let high = values.iter().copied().fold(0.0, f64::max);
    let span = if high > low { high - low } else { 1.0 };
    let axis = Axis::linear(low - span * 0.04, low + span * 1.06);
    // Round ticks are at least a thousandth apart.
    if span < 1e-3 {
        return axis.with_tick(low, &tick_label(low)).with_tick(high, &tick_label(high));
    }
    axis.with_round_ticks(5, &tick_label)
}

fn tick_label(value: f64) -> String {
    const PREFIXES: [(f64, &str); 4] = [(1e12, " T"), (1e9, " G"), (1e6, " M"), (1e3, " k")];
    if value == 0.0 {
        return "0".into();
    }
    if !(1e-3..1e15).contains(&value.abs()) {
        return format!("{value:.1e}");
    }
    let (scale, prefix) = PREFIXES.into_iter().find(|(scale, _)| value.abs() >= *scale).unwrap_or((1.0, ""));
    format!("{}{prefix}", (value / scale * 1e3).round() / 1e3)
}
