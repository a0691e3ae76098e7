//! The charts of the users, of each objective and of each step.

use base::draw::{Axis, Markup, Point, markup};
use base::escape::printable_line;

use super::time_series::{chart_with_faults, finish, latency_axis};
use crate::{Micros, ObjectiveOverTime, ObjectiveUnit, RunResults, StepOverTime};

/// Further charts of steps are folded.
const MAX_OPEN_STEPS: usize = 6;

pub(super) fn charts(results: &RunResults) -> Markup {
    let objectives: Markup =
        results.performance.over_time.objectives.iter().filter_map(|it| objective(results, it)).collect();
    markup!("{}{}", users(results), objectives)
}

/// A single step has the chart of the whole load.
pub(super) fn steps(results: &RunResults) -> Option<Markup> {
    let steps = Some(&results.performance.over_time.steps).filter(|steps| steps.len() > 1)?;
    Some(markup!("<h3>The latency of each step, the slowest first</h3>{}", slowest_first(results, steps)))
}

/// A small chart for each step or transaction.
pub(super) fn slowest_first(results: &RunResults, steps: &[StepOverTime]) -> Markup {
    let slowest = |step: &StepOverTime| step.p95_us.iter().flatten().map(|it| it.or_infinity()).fold(0.0, f64::max);
    let mut steps = Vec::from_iter(steps);
    steps.sort_by(|one, other| slowest(other).total_cmp(&slowest(one)));
    let grid = |steps: &[&StepOverTime]| {
        let charts: Markup = steps.iter().filter_map(|it| step(results, it)).collect();
        markup!("<div class=\"small-charts\">{}</div>\n", charts)
    };
    let (first, rest) = steps.split_at(steps.len().min(MAX_OPEN_STEPS));
    let more = (!rest.is_empty())
        .then(|| markup!("<details><summary>{} more</summary>{}</details>\n", rest.len().to_string(), grid(rest)));
    markup!("{}{}", grid(first), more)
}

fn window(results: &RunResults, index: usize) -> (f64, f64) {
    let start = results.load.load_start + results.performance.over_time.window_seconds * index as f64;
    (start, start + results.performance.over_time.window_seconds)
}

/// A missing value leaves a gap, and a lone one is a short line.
fn points(results: &RunResults, values: impl Iterator<Item = Option<f64>>) -> Vec<Point> {
    let pair = |(index, value): (usize, Option<f64>)| {
        let (start, end) = window(results, index);
        let margin = (end - start) / 4.0;
        [start + margin, end - margin].map(|at| (at, value.unwrap_or(f64::NAN)))
    };
    values.enumerate().flat_map(pair).collect()
}

fn users(results: &RunResults) -> Option<Markup> {
    let users = &results.performance.over_time.users;
    let mut chart = chart_with_faults(results, Axis::counts(users.iter().copied().reduce(f64::max)?));
    let bar = |(index, users): (usize, &f64)| (window(results, index).0, window(results, index).1, *users);
    let bars = Vec::from_iter(users.iter().enumerate().map(bar));
    chart.bars("fill", 0.0, &bars);
    chart.steps("line", &bars);
    Some(finish(chart, results, "Users at once"))
}

fn objective(results: &RunResults, objective: &ObjectiveOverTime) -> Option<Markup> {
    let values = || objective.values.iter().flatten().copied().chain([objective.limit]);
    let highest = values().fold(0.0, f64::max);
    let axis = match objective.unit {
        ObjectiveUnit::Microseconds => {
            // The limit must not lie on an edge.
            let around = [objective.limit * 0.9, objective.limit * 1.1];
            latency_axis(&Vec::from_iter(values().chain(around).map(Micros::Finite)))?
        }
        ObjectiveUnit::Share => {
            let top = (highest * 1.25).clamp(0.01, 1.05);
            Axis::linear(-top / 25.0, top).with_round_ticks(4, &|share| format!("{} %", (share * 1e4).round() / 100.0))
        }
        ObjectiveUnit::PerSecond => Axis::counts(highest * 1.1),
    };
    let mut chart = chart_with_faults(results, axis);
    objective.unanswered.iter().for_each(|index| chart.band("never", window(results, *index), 0.025));
    chart.line("line asked", &[(f64::MIN, objective.limit), (f64::MAX, objective.limit)]);
    chart.line("line", &points(results, objective.values.iter().copied()));
    let result = results.objectives.iter().find(|it| it.name == objective.name)?;
    chart.legend("asked", &result.target);
    if !objective.unanswered.is_empty() {
        chart.legend("lost", "too many errors");
    }
    Some(finish(chart, results, &format!("{}: {}", objective.name, result.standing.name())))
}

fn step(results: &RunResults, step: &StepOverTime) -> Option<Markup> {
    let all = Vec::from_iter(step.p50_us.iter().chain(&step.p95_us).flatten().copied());
    let mut chart = chart_with_faults(results, latency_axis(&all)?);
    let with_errors = step.errors.iter().enumerate().filter(|(_, errors)| **errors > 0);
    with_errors.for_each(|(index, _)| chart.band("never", window(results, index), 0.04));
    for (class, name, values) in [("p99", "p95", &step.p95_us), ("p50", "p50", &step.p50_us)] {
        let micros = values.iter().map(|value| value.and_then(Micros::finite));
        chart.line(&format!("line {class}"), &points(results, micros));
        chart.legend(class, name);
    }
    if step.errors.iter().any(|errors| *errors > 0) {
        chart.legend("lost", "errors");
    }
    Some(chart.to_html("", &printable_line(&step.name), Markup::default()))
}
