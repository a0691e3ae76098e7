//! The trends of a long run, such as memory growth, as data for `results.json` and as sentences.

use std::collections::BTreeMap;

pub use measure::TrendDirection;
use measure::growth::{Growth, GrowthMetric, ResourceSample, points, suitable_unit, three_digits};
use serde::{Deserialize, Serialize};

use crate::measured::round_to_nanos;

/// One metric of a node, or of the service as its clients saw it, over the load phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trend {
    /// Which node; empty for the service.
    pub node: String,
    /// The metric: `memory`, `open files`, `p50 latency`.
    pub figure: String,
    /// `bytes`, `seconds`, `per second`, or empty for a mere number.
    pub unit: String,
    /// The direction of the trend.
    pub course: TrendDirection,
    /// The change in a minute.
    pub per_minute: f64,
    /// The lower bound of its 95 % interval.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
    /// The median value.
    pub level: f64,
    /// The start of the fitted range, after the warm-up, in seconds of the run.
    pub start: f64,
    /// The end of the fitted range.
    pub end: f64,
}

/// A metric of a node over the whole run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSeries {
    /// Which node.
    pub node: String,
    /// The metric: `memory`.
    pub figure: String,
    /// As in [`Trend`].
    pub unit: String,
    /// Second of the run, and value.
    pub points: Vec<(f64, f64)>,
}

/// The maximum number of points in a chart.
const MAX_POINTS: usize = 240;

/// The metrics of each node over time, from the samples of all nodes.
pub fn node_series(samples: &[ResourceSample]) -> Vec<NodeSeries> {
    let mut nodes: BTreeMap<&str, Vec<&ResourceSample>> = BTreeMap::new();
    samples.iter().for_each(|sample| nodes.entry(&sample.node).or_default().push(sample));
    let series_of_node = |(node, sample): (&str, Vec<&ResourceSample>)| {
        let series = |figure: GrowthMetric| {
            let all = points(&sample, figure);
            let step = all.len().div_ceil(MAX_POINTS).max(1);
            let points =
                all.iter().step_by(step).map(|point| (round_to_nanos(point.at), round_to_nanos(point.value))).collect();
            let (node, figure, unit) = (node.to_string(), figure.name().to_string(), figure.unit().to_string());
            NodeSeries { node, figure, unit, points }
        };
        GrowthMetric::OF_NODES.map(series)
    };
    nodes.into_iter().flat_map(series_of_node).filter(|series| !series.points.is_empty()).collect()
}

impl From<&Growth> for Trend {
    fn from(growth: &Growth) -> Self {
        let trend = &growth.trend;
        let per_minute = |per_second: f64| round_to_nanos(per_second * 60.0);
        Trend {
            node: growth.node.clone().unwrap_or_default(),
            figure: growth.figure.name().into(),
            unit: growth.figure.unit().into(),
            course: trend.course,
            per_minute: per_minute(trend.per_second),
            low: per_minute(trend.low),
            high: per_minute(trend.high),
            level: round_to_nanos(trend.level),
            start: round_to_nanos(trend.start),
            end: round_to_nanos(trend.end),
        }
    }
}

impl Trend {
    /// Whether it belongs in the summary. Trends of disk and CPU usage are only in the full report.
    fn is_notable(&self) -> bool {
        match self.course {
            TrendDirection::Grows => !is_one_of(&[GrowthMetric::Disk, GrowthMetric::Cpu], self),
            TrendDirection::Falls => is_one_of(&[GrowthMetric::Rate], self),
            TrendDirection::Steady | TrendDirection::TooShort => false,
        }
    }

    /// `n2's memory grows by 19.6 MB a minute (95 %: 18.9 to 20.3)`.
    pub(crate) fn sentence(&self) -> String {
        let owner = if self.node.is_empty() { "the ".to_string() } else { format!("{}'s ", self.node) };
        let plural = self.figure.ends_with('s') && !self.figure.ends_with("busy");
        let verb = match (self.course, plural) {
            (TrendDirection::Falls, true) => "fall",
            (TrendDirection::Falls, false) => "falls",
            (_, true) => "grow",
            (_, false) => "grows",
        };
        let (scale, unit) = suitable_unit(&self.unit, self.per_minute);
        let sign = if self.course == TrendDirection::Falls { -1.0 } else { 1.0 };
        let [slope, mut low, mut high] =
            [self.per_minute, self.low, self.high].map(|change| three_digits(sign * change / scale));
        if sign < 0.0 {
            std::mem::swap(&mut low, &mut high);
        }
        format!("{owner}{} {verb} by {slope}{unit} a minute (95 %: {low} to {high})", self.figure)
    }
}

fn is_one_of(figures: &[GrowthMetric], trend: &Trend) -> bool {
    figures.iter().any(|figure| figure.name() == trend.figure)
}

/// The summary mentions only the first of these that grows.
const LATENCIES: [GrowthMetric; 3] = [GrowthMetric::Latency, GrowthMetric::Fastest, GrowthMetric::Tail];

/// The summary lines: the metrics that grow, and those that are known to be steady.
pub(crate) fn summary(trends: &[Trend]) -> Vec<String> {
    let notable = || trends.iter().filter(|trend| trend.is_notable());
    let slowdown = notable().find(|trend| is_one_of(&LATENCIES, trend));
    let lines = notable().filter(|trend| !is_one_of(&LATENCIES, trend)).chain(slowdown).map(Trend::sentence);
    let steady = |figure: &GrowthMetric| {
        let mut all = trends.iter().filter(|trend| trend.figure == figure.name()).peekable();
        all.peek().is_some() && all.all(|trend| trend.course == TrendDirection::Steady)
    };
    let stable =
        [GrowthMetric::Memory, GrowthMetric::Files, GrowthMetric::Threads, GrowthMetric::Latency, GrowthMetric::Rate]
            .into_iter();
    let stable = stable.filter(|figure| *figure != GrowthMetric::Latency || slowdown.is_none()).filter(steady);
    let stable: Vec<&str> = stable.map(GrowthMetric::name).collect();
    let steady = (!stable.is_empty()).then(|| format!("steady: {}", stable.join(", ")));
    lines.chain(steady).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trend(node: &str, figure: GrowthMetric, course: TrendDirection, [per_minute, low, high]: [f64; 3]) -> Trend {
        let (figure, unit) = (figure.name().into(), figure.unit().into());
        Trend { node: node.into(), figure, unit, course, per_minute, low, high, ..Trend::default() }
    }

    #[test]
    fn what_grows_is_said_plainly() {
        let trends = [
            trend("n1", GrowthMetric::Memory, TrendDirection::Steady, [0.0; 3]),
            trend("n1", GrowthMetric::Threads, TrendDirection::Steady, [0.0; 3]),
            trend("n1", GrowthMetric::Disk, TrendDirection::Grows, [1e9; 3]),
            trend("n2", GrowthMetric::Memory, TrendDirection::Grows, [19.61e6, 18.93e6, 20.3e6]),
            trend("n2", GrowthMetric::Files, TrendDirection::Grows, [12.0, 11.5, 12.5]),
            trend("n2", GrowthMetric::Threads, TrendDirection::Steady, [0.0; 3]),
            trend("", GrowthMetric::Latency, TrendDirection::Grows, [512e-6, 480e-6, 550e-6]),
            trend("", GrowthMetric::Fastest, TrendDirection::Grows, [500e-6; 3]),
            trend("", GrowthMetric::Rate, TrendDirection::Falls, [-120.0, -130.0, -110.0]),
        ];
        assert_eq!(
            summary(&trends),
            [
                "n2's memory grows by 19.6 MB a minute (95 %: 18.9 to 20.3)",
                "n2's open files grow by 12.0 a minute (95 %: 11.5 to 12.5)",
                "the rate falls by 120/s a minute (95 %: 110 to 130)",
                "the p50 latency grows by 512 us a minute (95 %: 480 to 550)",
                "steady: threads"
            ]
        );
        assert!(summary(&[trend("n1", GrowthMetric::Memory, TrendDirection::TooShort, [9e6; 3])]).is_empty());
    }
}
