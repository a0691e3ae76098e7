//! `assize capacity --over`: searches for the capacity at each value of one setting, and fits the
//! universal scalability law to the results.

use std::fmt::Write as _;
use std::ops::RangeInclusive;

use base::Seed;
use experiments::over::Over;
use measure::capacity::{Capacity, CapacitySearch};
use measure::scalability::{MIN_SIZES, ScalabilityFit, ScalabilityPeak};
use terminal::exit::{Exit, failed, worse};

use super::{CapacityRequest, CapacityRunner, bracket, show_rate};

/// The capacity at one value.
struct CurvePoint<'a> {
    value: &'a str,
    found: Capacity,
    json: serde_json::Value,
}

/// Searches at each value, and draws the curve. Also returns the searches that have ended without an error.
pub fn command(over: &Over, request: &CapacityRequest<'_>) -> (Exit, Vec<CapacitySearch>) {
    // All values are validated before the first one runs.
    let prepared = over.values.iter().map(|value| CapacityRunner::prepare(request, Some((&over.key, value))));
    let runners: Vec<CapacityRunner> = match prepared.collect() {
        Ok(runners) => runners,
        Err(error) => return (failed(&error), Vec::new()),
    };
    let mut searches = Vec::new();
    let mut points: Vec<CurvePoint> = Vec::new();
    let mut exit = Exit::Success;
    for (value, mut runner) in over.values.iter().zip(runners) {
        // Start near the capacity at the previous value, which is probably similar.
        let previous_capacity = points.last().and_then(|point| point.found.passed).filter(|_| request.from.is_none());
        runner.plan.start_rate =
            previous_capacity.map_or(runner.plan.start_rate, |passed| (passed / 2.0).round().max(1.0));
        request.print_line(&format!("{} = {value}; {}", over.key, runner.head()));
        let (search, outcome) = runner.search();
        let found = search.found();
        request.print_line(&format!("{:>11}  {}\n", "capacity", bracket(&search, &found)));
        if let Some(errors) = runner.errors(&search) {
            request.print_line(&format!("{:>11}  {errors}\n", "errors"));
        }
        exit = worse(exit, runner.exit(&search));
        points.push(CurvePoint { value, json: runner.json(&search, &found), found });
        if let Err(error) = outcome {
            exit = failed(&error);
            break;
        }
        searches.push(search);
    }
    let fit = fit(&points);
    if request.options.json {
        println!("{}", json(over, &points, fit.as_ref()))
    } else {
        print!("{}{}", curve(over, &points), law(fit.as_ref()))
    }
    (exit, searches)
}

/// Fits the scalability law, if there are enough values and all are numbers.
fn fit(points: &[CurvePoint<'_>]) -> Option<ScalabilityFit> {
    let sized: Option<Vec<(f64, f64)>> =
        points.iter().map(|point| Some((point.value.parse().ok()?, point.found.passed?))).collect();
    ScalabilityFit::from_points(&sized?, Seed(1))
}

/// The width of the longest bar.
const BAR_WIDTH: f64 = 40.0;

fn curve(over: &Over, points: &[CurvePoint<'_>]) -> String {
    let max_rate = points.iter().filter_map(|point| point.found.passed).fold(0.0, f64::max);
    let width = points.iter().map(|point| point.value.chars().count()).max().unwrap_or(0).max(over.key.len());
    let mut text = format!("{:>width$}  {:>11}  {:>11}\n", over.key, "capacity", "saturated");
    for CurvePoint { value, found, .. } in points {
        let bar = "█".repeat((found.passed.unwrap_or(0.0) / max_rate.max(1.0) * BAR_WIDTH).round() as usize);
        let passed = found.passed.map_or("none".into(), show_rate);
        let _ = writeln!(text, "{value:>width$}  {passed:>11}  {:>11}  {bar}", show_rate(found.saturated));
    }
    text
}

fn law(fit: Option<&ScalabilityFit>) -> String {
    let Some(fit) = fit else {
        return format!("\nno law of growth: it takes {MIN_SIZES} different numbers, each with a rate that passed\n");
    };
    let law = fit.law;
    let reach = fit.reach();
    let mut text = format!(
        "\nuniversal scalability law: {} alone, {:.2} % one after another (contention), {:.4} % for each pair (coherency)\n",
        show_rate(law.lambda),
        law.sigma * 100.0,
        law.kappa * 100.0
    );
    let _ = match fit.peak() {
        ScalabilityPeak::At(peak, interval) => writeln!(text, "peak at {peak:.0} ({})", show_sizes(&interval, reach)),
        ScalabilityPeak::NotInReach => writeln!(text, "no peak up to {reach:.0}; beyond, these values say nothing"),
    };
    if let Some((rate, interval)) = fit.throughput(reach) {
        let low = show_rate(*interval.start());
        let high = show_rate(*interval.end());
        let _ = writeln!(text, "at {reach:.0}, twice the largest value: {} ({low} … {high})", show_rate(rate));
    }
    text
}

/// An interval that ends at the limit of extrapolation is open: the peak may lie beyond.
fn show_sizes(interval: &RangeInclusive<f64>, reach: f64) -> String {
    let more = if *interval.end() >= reach { " or more" } else { "" };
    format!("{:.0} … {:.0}{more}", interval.start(), interval.end())
}

fn json(over: &Over, points: &[CurvePoint<'_>], fit: Option<&ScalabilityFit>) -> serde_json::Value {
    let values = points.iter().map(|point| serde_json::json!({ "value": point.value, "search": point.json }));
    let law = fit.map(|fit| {
        let peak = match fit.peak() {
            ScalabilityPeak::At(at, interval) => {
                serde_json::json!({ "at": at, "low": interval.start(), "high": interval.end() })
            }
            ScalabilityPeak::NotInReach => serde_json::Value::Null,
        };
        let law = fit.law;
        serde_json::json!({ "lambda": law.lambda, "sigma": law.sigma, "kappa": law.kappa, "peak": peak, "reach": fit.reach() })
    });
    serde_json::json!({ "over": over.key, "values": values.collect::<Vec<_>>(), "law": law })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(passed: &[(&'static str, f64)]) -> Vec<CurvePoint<'static>> {
        let found = |rate: f64| Capacity {
            passed: Some(rate),
            failed: Some(rate * 1.1),
            failed_by: None,
            undecided: None,
            saturated: rate,
            knee: None,
        };
        passed
            .iter()
            .map(|&(value, rate)| CurvePoint { value, found: found(rate), json: serde_json::Value::Null })
            .collect()
    }

    #[test]
    fn six_numbers_give_a_law_and_five_only_the_points() {
        let grown = [("1", 100.0), ("2", 190.0), ("4", 340.0), ("8", 550.0), ("16", 700.0), ("32", 600.0)];
        let text = law(fit(&points(&grown)).as_ref());
        assert!(text.contains("peak at ") && text.contains("at 64, twice"), "{text}");
        assert!(law(fit(&points(&grown[..5])).as_ref()).contains("no law of growth"));
        let named = [("a", 1.0), ("b", 1.0), ("c", 1.0), ("d", 1.0), ("e", 1.0), ("f", 1.0)];
        assert!(fit(&points(&named)).is_none());
    }
}
