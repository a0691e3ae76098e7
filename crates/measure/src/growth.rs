//! Finds leaks and slow-downs in a long run: trends in the resource usage of nodes, and in latency
//! and throughput.
//!
//! For each node, only its longest time without a restart counts, because a new process starts
//! afresh. For latency and throughput, the time from each fault to its recovery is left out, and
//! there is no result if the offered load changes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::histogram::{Histogram, Latency};
use crate::measurement::Measurement;
use crate::median::median;
use crate::recovery::{LoopMode, Recovery, RecoveryOutcome};
use crate::series::{Series, Span, Window};
use crate::trend::{Point, Trend};

/// The scale and suffix for displaying an amount, such as a million and ` MB`.
pub fn suitable_unit(unit: &str, amount: f64) -> (f64, &'static str) {
    let units: &[(f64, &str)] = match unit {
        "bytes" => &[(1e9, " GB"), (1e6, " MB"), (1e3, " kB"), (1.0, " B")],
        "seconds" => &[(1.0, " s"), (1e-3, " ms"), (1e-6, " us")],
        "per second" => &[(1.0, "/s")],
        _ => &[(1.0, "")],
    };
    let largest = units.iter().find(|(scale, _)| amount.abs() >= *scale);
    largest.or(units.last()).copied().unwrap_or((1.0, ""))
}

/// Formats a number with about three significant digits: `19.6`, `1.96`, `196`.
pub fn three_digits(number: f64) -> String {
    let digits = match number.abs() {
        100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    format!("{number:.digits$}")
}

/// The resource usage of a node at one instant, summed over its processes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResourceSample {
    /// When, in nanoseconds of the run.
    pub at_ns: u64,
    /// Which node.
    pub node: String,
    /// How often it had been started by then.
    pub start: u32,
    /// Its anonymous memory in bytes, with shared pages counted once.
    pub memory: Option<u64>,
    /// Open files, sockets included.
    pub files: Option<u64>,
    /// Threads.
    pub threads: Option<u64>,
    /// Bytes that its data folder takes on the disk.
    pub disk: Option<u64>,
    /// Processor time since it was first started.
    pub cpu_ns: Option<u64>,
}

base::named_enum! {
    /// A metric whose trend is tracked.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum GrowthMetric {
        /// Memory of a node, in bytes.
        Memory => "memory",
        /// Its open files.
        Files => "open files",
        /// Its threads.
        Threads => "threads",
        /// Its data on the disk, in bytes.
        Disk => "data on disk",
        /// Processors that it keeps busy.
        Cpu => "processors busy",
        /// The median latency of all operations, in seconds.
        Latency => "p50 latency",
        /// The 10th percentile of latency. A busy machine delays many responses and speeds up none,
        /// so a server that grows slower shows here first.
        Fastest => "latency of the fastest tenth",
        /// The 99th percentile of latency.
        Tail => "p99 latency",
        /// `ok` operations per second. Only for a closed loop, since an open loop fixes the rate.
        Rate => "rate",
    }
}

impl GrowthMetric {
    /// The metrics that are sampled per node.
    pub const OF_NODES: [GrowthMetric; 5] =
        [GrowthMetric::Memory, GrowthMetric::Files, GrowthMetric::Threads, GrowthMetric::Disk, GrowthMetric::Cpu];

    /// Its unit: `bytes`, `seconds`, `per second`, or empty for a count.
    pub fn unit(self) -> &'static str {
        match self {
            GrowthMetric::Memory | GrowthMetric::Disk => "bytes",
            GrowthMetric::Latency | GrowthMetric::Fastest | GrowthMetric::Tail => "seconds",
            GrowthMetric::Files | GrowthMetric::Threads | GrowthMetric::Cpu => "",
            GrowthMetric::Rate => "per second",
        }
    }

    /// A change in words: `19.6 MB a minute`.
    pub fn per_minute(self, per_second: f64) -> String {
        let change = per_second * 60.0;
        let (scale, suffix) = suitable_unit(self.unit(), change);
        format!("{}{suffix} a minute", three_digits(change / scale))
    }

    /// The smallest reported change over a whole run: a share of the level, with an absolute floor.
    fn min_relevant_change(self, level: f64) -> f64 {
        let (share, floor): (f64, f64) = match self {
            GrowthMetric::Memory => (0.05, 4e6),
            GrowthMetric::Files => (0.05, 8.0),
            GrowthMetric::Threads => (0.05, 4.0),
            GrowthMetric::Disk => (0.05, 16e6),
            GrowthMetric::Cpu => (0.1, 0.05),
            GrowthMetric::Latency | GrowthMetric::Fastest => (0.1, 20e-6),
            GrowthMetric::Tail => (0.25, 1e-3),
            GrowthMetric::Rate => (0.1, 1.0),
        };
        floor.max(level * share)
    }
}

/// The trend of one metric.
#[derive(Clone, Debug, PartialEq)]
pub struct Growth {
    /// The node, or `None` for the service as its clients saw it.
    pub node: Option<String>,
    /// The metric.
    pub figure: GrowthMetric,
    /// How it changes. Times are seconds of the run.
    pub trend: Trend,
}

impl ResourceSample {
    /// The value of a metric. `None` for [`GrowthMetric::Cpu`], which needs two samples, and for
    /// latencies and the rate.
    pub fn get(&self, figure: GrowthMetric) -> Option<f64> {
        let value = match figure {
            GrowthMetric::Memory => self.memory,
            GrowthMetric::Files => self.files,
            GrowthMetric::Threads => self.threads,
            GrowthMetric::Disk => self.disk,
            _ => None,
        };
        value.map(|value| value as f64)
    }

    fn seconds(&self) -> f64 {
        self.at_ns as f64 / 1e9
    }
}

/// One metric over time, from the samples of a single node.
pub fn points(samples: &[&ResourceSample], figure: GrowthMetric) -> Vec<Point> {
    if figure != GrowthMetric::Cpu {
        let sample =
            samples.iter().filter_map(|sample| Some(Point { at: sample.seconds(), value: sample.get(figure)? }));
        return sample.collect();
    }
    let busy = samples.windows(2).filter_map(|pair| {
        let spent = pair[1].cpu_ns?.checked_sub(pair[0].cpu_ns?)?;
        let passed = pair[1].at_ns.checked_sub(pair[0].at_ns)?;
        (passed > 0).then(|| Point { at: pair[1].seconds(), value: spent as f64 / passed as f64 })
    });
    busy.collect()
}

/// The trends of each node in the load phase. A node without samples in that phase has none.
pub fn node_trends(samples: &[ResourceSample], load: Span) -> Vec<Growth> {
    let mut incarnations: BTreeMap<(&str, u32), Vec<&ResourceSample>> = BTreeMap::new();
    for sample in samples.iter().filter(|sample| load.contains(base::Time(sample.at_ns))) {
        incarnations.entry((&sample.node, sample.start)).or_default().push(sample);
    }
    let mut longest: BTreeMap<&str, Vec<&ResourceSample>> = BTreeMap::new();
    for ((node, _), incarnation) in incarnations {
        let best = longest.entry(node).or_default();
        if incarnation.len() >= best.len() {
            *best = incarnation;
        }
    }
    let growths = longest.into_iter().flat_map(|(node, incarnation)| {
        GrowthMetric::OF_NODES.map(|figure| growth(Some(node), figure, &points(&incarnation, figure)))
    });
    growths.flatten().collect()
}

/// A window with its 10th percentile of latency.
struct ServiceWindow {
    window: Window,
    fastest: Option<Latency>,
}

/// How latency, and in a closed loop the rate, change over the load phase; nothing when the load
/// itself changes.
pub fn service_trends(measurement: &Measurement, mode: LoopMode) -> Vec<Growth> {
    let series = &measurement.series;
    let length = window(series, measurement.achieved_rate);
    let to_window = |window, latencies: &Histogram| ServiceWindow { window, fastest: latencies.percentile(0.1) };
    let mut windows = series.windows_with(length, to_window);
    // Drop the last window if it is shorter than the others.
    let full = windows.first().map_or(length, |first| first.window.length);
    windows.retain(|it| it.window.length >= full && !is_disturbed(&it.window, series, &measurement.recoveries));
    if mode == LoopMode::Open && !is_constant_load(&windows) {
        return Vec::new();
    }
    let fit = |figure: GrowthMetric, value: &dyn Fn(&ServiceWindow) -> Option<f64>| {
        let middle = |window: &Window| (series.span().start + window.start + window.length / 2).seconds();
        let points = windows.iter().filter_map(|it| Some(Point { at: middle(&it.window), value: value(it)? }));
        growth(None, figure, &points.collect::<Vec<_>>())
    };
    let seconds = |latency: Option<Latency>| latency.and_then(Latency::nanos).map(|nanos| nanos as f64 / 1e9);
    let trends = [
        fit(GrowthMetric::Latency, &|it| seconds(it.window.p50)),
        fit(GrowthMetric::Fastest, &|it| seconds(it.fastest)),
        fit(GrowthMetric::Tail, &|it| seconds(it.window.p99)),
        fit(GrowthMetric::Rate, &|it| (mode == LoopMode::Closed).then(|| it.window.goodput())),
    ];
    trends.into_iter().flatten().collect()
}

fn growth(node: Option<&str>, figure: GrowthMetric, points: &[Point]) -> Option<Growth> {
    if points.is_empty() {
        return None;
    }
    let trend = Trend::new(points, |level| figure.min_relevant_change(level));
    Some(Growth { node: node.map(str::to_string), figure, trend })
}

/// A median of fewer operations than this is noise.
const MIN_OPERATIONS: f64 = 100.0;

/// The window length: a second, or longer if that holds too few operations.
fn window(series: &Series, rate: f64) -> Duration {
    let max = series.span().length().max(Duration::from_secs(1));
    Duration::try_from_secs_f64(MIN_OPERATIONS / rate).unwrap_or(max).clamp(Duration::from_secs(1), max)
}

/// Whether a fault began before the end of a window and had not been recovered from at its start.
fn is_disturbed(window: &Window, series: &Series, recoveries: &[Recovery]) -> bool {
    let start = series.span().start + window.start;
    recoveries.iter().any(|recovery| {
        let recovered_at = match recovery.recovered {
            RecoveryOutcome::After(time) => recovery.end.max(recovery.start + time),
            _ => series.span().end,
        };
        recovery.start < start + window.length && start < recovered_at
    })
}

/// Whether the offered load was about constant.
fn is_constant_load(windows: &[ServiceWindow]) -> bool {
    let offered = || windows.iter().map(|it| it.window.asked as f64);
    let typical = median(offered().collect());
    let outliers = offered().filter(|offered| (offered - typical).abs() > typical * 0.3).count();
    outliers * 20 <= windows.len()
}

#[cfg(test)]
mod tests {
    use base::Time;

    use super::*;
    use crate::trend::TrendDirection;

    const LOAD: Span = Span { start: Time(2_000_000_000), end: Time(122_000_000_000) };

    /// A footprint a second, from the start of the node.
    fn incarnation(node: &str, start: u32, from: u64, until: u64, memory: impl Fn(f64) -> f64) -> Vec<ResourceSample> {
        let sample = |at: u64| ResourceSample {
            at_ns: at * 1_000_000_000,
            node: node.into(),
            start,
            memory: Some(memory((at - from) as f64) as u64),
            cpu_ns: Some(at * 250_000_000),
            ..ResourceSample::default()
        };
        (from..until).map(sample).collect()
    }

    fn found(samples: &[ResourceSample]) -> Vec<(String, GrowthMetric, TrendDirection)> {
        let growths = node_trends(samples, LOAD).into_iter();
        growths.map(|found| (found.node.unwrap_or_default(), found.figure, found.trend.course)).collect()
    }

    #[test]
    fn each_node_is_judged_by_itself() {
        let leak = |age: f64| 50e6 + age * 20e6 / 60.0;
        let both = [incarnation("n1", 1, 0, 122, |_| 50e6), incarnation("n2", 1, 0, 122, leak)].concat();
        assert_eq!(
            found(&both),
            [
                ("n1".into(), GrowthMetric::Memory, TrendDirection::Steady),
                ("n1".into(), GrowthMetric::Cpu, TrendDirection::Steady),
                ("n2".into(), GrowthMetric::Memory, TrendDirection::Grows),
                ("n2".into(), GrowthMetric::Cpu, TrendDirection::Steady),
            ]
        );
        let trend = node_trends(&both, LOAD)[2].trend;
        assert!((trend.per_second * 60.0 - 20e6).abs() < 1e5, "{trend:?}");
    }

    /// 99 operations a second for two minutes, each answered after `latency` of its second.
    fn service(latency: impl Fn(f64) -> f64) -> Measurement {
        let operations = (0..99 * 120u64).map(|index| {
            let due = LOAD.start + Duration::from_secs(1) * index as u32 / 99;
            let took = latency(index as f64 / 99.0) * (1.0 + (index % 7) as f64 / 50.0);
            history::Operation {
                process: base::ProcessId(0),
                node: base::NodeId(0),
                request: history::Request::write(0, index),
                due,
                sent: due,
                done: due + Duration::from_secs_f64(took),
                completion: history::Completion::ok(0),
                phase: history::Phase::Load,
            }
        });
        let operations: Vec<history::Operation> = operations.collect();
        Measurement::new(|| operations.iter().copied(), LOAD, &[], LoopMode::Open)
    }

    #[test]
    fn a_service_that_grows_slower_is_found() {
        let fit = |measured: &Measurement| -> Vec<(GrowthMetric, TrendDirection)> {
            measured.growths.iter().map(|found| (found.figure, found.trend.course)).collect()
        };
        let [latency, fastest] = [GrowthMetric::Latency, GrowthMetric::Fastest];
        let slower = fit(&service(|at| 0.020 * (1.0 + 0.2 * at / 120.0)));
        assert_eq!(slower[..2], [(latency, TrendDirection::Grows), (fastest, TrendDirection::Grows)]);
        let even = fit(&service(|_| 0.020));
        assert_eq!(even[..2], [(latency, TrendDirection::Steady), (fastest, TrendDirection::Steady)]);
    }

    #[test]
    fn a_slowdown_counts_over_the_whole_load_however_much_is_cut_off_as_a_warm_up() {
        use crate::objective::ObjectiveStatus::{Met, Missed};
        let status = |growth: f64, limit| {
            let noise = |at: f64| if at < 58.0 { 0.004 * f64::from(at as u32 % 3) } else { 0.0 };
            let measured = service(|at| 0.020 * (1.0 + growth * at / 120.0) + noise(at));
            assert!(measured.growths[0].trend.start > 55.0, "{:?}", measured.growths[0]);
            crate::limits::slowdown(&measured.growths, LOAD, limit).expect("measured").1
        };
        assert_eq!([status(0.2, 0.1), status(0.2, 0.25), status(0.0, 0.1)], [Missed, Met, Met]);
        assert_eq!(status(0.08, 0.04), Missed, "too small to be reported as a trend");
    }

    #[test]
    fn a_leak_misses_its_limit_in_a_large_process_too() {
        let growths = node_trends(&incarnation("n1", 1, 0, 122, |age| 4e9 + age * 20e6 / 60.0), LOAD);
        let result = crate::limits::growth(&growths, GrowthMetric::Memory, 5e6 / 60.0).expect("measured");
        assert_eq!((&*result.0, result.1), ("20.0 MB a minute (n1)", crate::objective::ObjectiveStatus::Missed));
    }

    #[test]
    fn a_restarted_node_starts_anew() {
        let often: Vec<ResourceSample> = (0..6)
            .flat_map(|i| incarnation("n1", i + 1, u64::from(i) * 20, u64::from(i) * 20 + 20, |age| 1e6 * age))
            .collect();
        assert_eq!(found(&often)[0], ("n1".into(), GrowthMetric::Memory, TrendDirection::TooShort));
        let once = [incarnation("n1", 1, 0, 30, |age| 1e7 * age), incarnation("n1", 2, 32, 122, |_| 80e6)].concat();
        assert_eq!(found(&once)[0], ("n1".into(), GrowthMetric::Memory, TrendDirection::Steady));
    }
}
