//! Evaluates the objectives that limit resource growth and slow-down. The worst node decides.

use crate::growth::{Growth, GrowthMetric};
use crate::objective::{ObjectiveStatus, show_share};
use crate::series::Span;
use crate::trend::{Trend, TrendDirection};

/// The measured value, the status and its reason; `None` if nothing was measured.
type LimitResult = Option<(String, ObjectiveStatus, String)>;

/// Checks that the metric grows by at most `limit` a second on every node.
pub(crate) fn growth(growths: &[Growth], figure: GrowthMetric, limit: f64) -> LimitResult {
    let checked = growths.iter().filter(|growth| growth.figure == figure).map(|growth| {
        let (status, reason) = within(&growth.trend, limit);
        (status, growth, reason)
    });
    let (status, worst, reason) =
        checked.max_by(|a, b| a.0.cmp(&b.0).then(a.1.trend.per_second.total_cmp(&b.1.trend.per_second)))?;
    let measured = match worst.trend.course {
        TrendDirection::Steady if status == ObjectiveStatus::Met => "steady".into(),
        _ => {
            let slope = figure.per_minute(worst.trend.per_second);
            worst.node.as_ref().map_or(slope.clone(), |node| format!("{slope} ({node})"))
        }
    };
    Some((measured, status, reason))
}

/// Checks that latency grows by at most `limit`, as a share of its initial value. The median
/// decides, unless the 10th percentile misses: a busy machine can hide a slow-down from the median.
pub(crate) fn slowdown(growths: &[Growth], load: Span, limit: f64) -> LimitResult {
    let evaluate = |figure| {
        let metric = growths.iter().find(|growth| growth.figure == figure)?;
        Some(slowdown_of(&metric.trend, load, limit))
    };
    let missed = evaluate(GrowthMetric::Fastest).filter(|(_, status, _)| *status == ObjectiveStatus::Missed);
    let unknown = || ("-".into(), ObjectiveStatus::Unknown, "the load itself changes".into());
    Some(missed.or_else(|| evaluate(GrowthMetric::Latency)).unwrap_or_else(unknown))
}

/// Evaluates one latency trend. The limit covers the whole load phase, so the fitted line is
/// extrapolated back over the warm-up.
fn slowdown_of(trend: &Trend, load: Span, limit: f64) -> (String, ObjectiveStatus, String) {
    let length = load.length().as_secs_f64();
    let after_warmup = trend.level - trend.change() / 2.0;
    // A steep line would begin below zero.
    let initial = (after_warmup - trend.per_second * (trend.start - load.start.seconds())).max(after_warmup / 2.0);
    let (status, reason) = within(trend, limit * initial / length);
    let measured = match trend.course {
        TrendDirection::Steady if status == ObjectiveStatus::Met => "steady".into(),
        _ if trend.change() < 0.0 => "faster".into(),
        _ => show_share(trend.per_second * length / initial),
    };
    (measured, status, reason)
}

fn within(trend: &Trend, limit: f64) -> (ObjectiveStatus, String) {
    let unknown = |reason: &str| (ObjectiveStatus::Unknown, reason.to_string());
    match trend.course {
        _ if !trend.has_enough() => unknown("the run is too short to tell"),
        TrendDirection::Falls => (ObjectiveStatus::Met, String::new()),
        // A steady metric may still grow by more than a limit. But no interval is ever within 0.
        TrendDirection::Steady if limit <= 0.0 => (ObjectiveStatus::Met, String::new()),
        _ if trend.high <= limit => (ObjectiveStatus::Met, String::new()),
        TrendDirection::Grows | TrendDirection::Steady if trend.low > limit => (ObjectiveStatus::Missed, String::new()),
        TrendDirection::Grows | TrendDirection::Steady => unknown("too near to the limit for a run of this length"),
        TrendDirection::TooShort => unknown("the run is too short to tell a trend from a warm-up or noise"),
    }
}
