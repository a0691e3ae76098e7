//! Turns the stored scrapes into the lines of charts, and into notes on what could not be read.

use std::collections::BTreeMap;

use base::Time;
use report::NodeMetric;

use crate::run_folder::folder::Folder;
use crate::run_folder::scrapes::{FILE, FORMAT, ScrapeOutcome, ScrapeRecord, ScrapedValue, ScrapesHeader};

/// A longer line keeps only the extremes of each stretch.
const MAX_POINTS: usize = 1000;

/// A second of the run with its value; `None` is a gap.
type MetricPoint = (f64, Option<f64>);

/// The series of a run. Those that are missing or incomplete are explained in `notes`.
pub(super) fn read(folder: &Folder, notes: &mut Vec<String>) -> Vec<NodeMetric> {
    let text = std::fs::read_to_string(folder.file(FILE)).unwrap_or_default();
    let mut lines = text.lines();
    let Some(first) = lines.next() else { return Vec::new() };
    let Ok(ScrapesHeader { format: FORMAT, series }) = serde_json::from_str(first) else {
        notes.push(format!("`{FILE}` is damaged, or from a newer assize"));
        return Vec::new();
    };
    let mut records: Vec<ScrapeRecord> = lines.filter_map(|line| serde_json::from_str(line).ok()).collect();
    records.sort_by_key(|record| record.at_ns);
    let mut by_node: BTreeMap<&str, Vec<&ScrapeRecord>> = BTreeMap::new();
    for record in &records {
        by_node.entry(&record.node).or_default().push(record);
    }
    notes.extend(by_node.values().filter_map(|records| unread_note(records)));
    notes.extend(skipped_note(&by_node));
    let mut metrics = Vec::new();
    for (index, name) in series.iter().enumerate() {
        let values = Vec::from_iter(records.iter().filter_map(|record| value(record, index)));
        notes.extend(missing_note(name, &values));
        let mut metric = NodeMetric::default();
        metric.series.clone_from(name);
        metric.is_rate = values.iter().any(|value| matches!(value, ScrapedValue::Counter(_)));
        for (node, records) in &by_node {
            let line = thin(points(records, index));
            if line.iter().any(|(_, value)| value.is_some()) {
                metric.nodes.insert(node.to_string(), line);
            }
        }
        if !metric.nodes.is_empty() {
            metrics.push(metric);
        }
    }
    metrics
}

fn value(record: &ScrapeRecord, index: usize) -> Option<&ScrapedValue> {
    match &record.outcome {
        ScrapeOutcome::Values(values) => values.get(index),
        _ => None,
    }
}

/// The line of one node and one series.
fn points(records: &[&ScrapeRecord], index: usize) -> Vec<MetricPoint> {
    let mut points = Vec::new();
    let mut previous: Option<&ScrapeRecord> = None;
    for &record in records {
        let drawn = match value(record, index) {
            Some(ScrapedValue::Gauge(value)) => Some(*value),
            _ => previous.and_then(|previous| rate(previous, record, index)),
        };
        points.push((Time(record.at_ns).seconds(), drawn));
        previous = Some(record);
    }
    points
}

/// The increase of a counter per second. A counter that has fallen was reset, and has no rate.
fn rate(earlier: &ScrapeRecord, later: &ScrapeRecord, index: usize) -> Option<f64> {
    let ScrapedValue::Counter(from) = value(earlier, index)? else { return None };
    let ScrapedValue::Counter(to) = value(later, index)? else { return None };
    let seconds = Time(later.at_ns).since(Time(earlier.at_ns)).as_secs_f64();
    let rate = (to - from) / seconds;
    if rate.is_finite() && rate >= 0.0 { Some(rate) } else { None }
}

/// Keeps the lowest point, the highest point and the first gap of each stretch.
fn thin(points: Vec<MetricPoint>) -> Vec<MetricPoint> {
    if points.len() <= MAX_POINTS {
        return points;
    }
    let mut kept: Vec<MetricPoint> = Vec::new();
    for stretch in points.chunks(points.len().div_ceil(MAX_POINTS / 3)) {
        let known = stretch.iter().filter(|point| point.1.is_some());
        kept.extend(known.clone().reduce(|low, point| if point.1 < low.1 { point } else { low }));
        kept.extend(known.reduce(|high, point| if point.1 > high.1 { point } else { high }));
        kept.extend(stretch.iter().find(|point| point.1.is_none()));
    }
    kept.sort_by(|a, b| a.0.total_cmp(&b.0));
    kept.dedup();
    kept
}

/// Names a node that has never answered.
fn unread_note(records: &[&ScrapeRecord]) -> Option<String> {
    if records.iter().any(|record| matches!(record.outcome, ScrapeOutcome::Values(_))) {
        return None;
    }
    records.iter().find_map(|ScrapeRecord { node, outcome, .. }| match outcome {
        ScrapeOutcome::Error(why) => Some(format!(
            "the metrics of {node} could not be read: {why}; check `port`, `path` and `nodes` in `[metrics]`"
        )),
        _ => None,
    })
}

fn skipped_note(by_node: &BTreeMap<&str, Vec<&ScrapeRecord>>) -> Option<String> {
    let skipped = by_node.iter().filter(|(_, records)| records.iter().any(|it| it.outcome == ScrapeOutcome::Skipped));
    let nodes = Vec::from_iter(skipped.map(|(node, _)| *node));
    if nodes.is_empty() {
        return None;
    }
    Some(format!("the metrics of {} have gaps where a scrape could have used up a fault", nodes.join(", ")))
}

/// Names a series that was in no answer, with the latest hint.
fn missing_note(name: &str, values: &[&ScrapedValue]) -> Option<String> {
    let mut hints = Vec::new();
    for value in values {
        let ScrapedValue::Missing(hint) = value else { return None };
        hints.push(hint.as_str());
    }
    match hints.into_iter().max_by_key(|hint| !hint.is_empty())? {
        "" => Some(format!("no node had the series `{name}`")),
        hint => Some(format!("no node had the series `{name}`; {hint}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_has_no_rate_across_an_outage_or_a_reset() {
        let counter = |count: f64| ScrapeOutcome::Values(vec![ScrapedValue::Counter(count)]);
        let outcomes = [counter(10.0), counter(30.0), ScrapeOutcome::Down, counter(50.0), counter(2.0), counter(8.0)];
        let mut records = Vec::new();
        for (outcome, index) in outcomes.into_iter().zip(0..) {
            records.push(ScrapeRecord { at_ns: index * 2_000_000_000, node: "n1".into(), outcome });
        }
        let rates = Vec::from_iter(points(&Vec::from_iter(&records), 0).into_iter().map(|point| point.1));
        assert_eq!(rates, [None, Some(10.0), None, None, None, Some(3.0)]);
    }

    #[test]
    fn a_missing_series_has_the_latest_hint() {
        let values = ["an early hint", "a late one", ""].map(|hint| ScrapedValue::Missing(hint.into()));
        assert_eq!(missing_note("a", &values.each_ref()).unwrap(), "no node had the series `a`; a late one");
        assert_eq!(missing_note("a", &[&values[0], &ScrapedValue::Gauge(1.0)]), None);
    }

    #[test]
    fn a_long_line_keeps_its_spikes_and_gaps() {
        let mut line = Vec::from_iter((0..50_000).map(|at| (f64::from(at), Some(1.0))));
        line[777].1 = Some(9.0);
        line[778].1 = None;
        let line = thin(line);
        assert!(line.len() <= MAX_POINTS);
        assert!(line.contains(&(777.0, Some(9.0))) && line.contains(&(778.0, None)));
    }
}
