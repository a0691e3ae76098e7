//! Compares any number of plans, or values of one setting, with the first of them.

use measure::{Paired, Unpaired};
use serde::Serialize;

use super::{ANSWERED_P99, CompareGate, GateResult, METRICS, MetricSpec, PlanSummary, RatioEstimate, errors};
use crate::results::{Micros, ObjectiveStatus, RunResults};

/// Plans, or values of one setting, a row each. Every metric is compared with that of the first
/// row.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CompareTable {
    /// The varied parameter: `plan`, or the name of a setting.
    pub over: String,
    /// Whether the runs are paired.
    pub method: CompareMethod,
    /// The number of runs per row. An unpaired first row may have more.
    pub rounds: usize,
    /// The rows. The first is the baseline.
    pub rows: Vec<CompareRow>,
    /// The results of the regression gates.
    pub gates: Vec<GateResult>,
    /// Caveats about the runs.
    pub notes: Vec<String>,
}

/// Whether the runs of different rows are paired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CompareMethod {
    /// The runs were interleaved: the n-th runs of all rows form a round and are compared with each
    /// other.
    InTurn,
    /// The runs of the first row are from another time, so the test is unpaired.
    Apart,
    /// The runs of the first row are also from another machine, so the cause of a difference is
    /// unknown.
    Elsewhere,
}

/// One plan, or one value of a setting.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CompareRow {
    /// Its name, or the value.
    pub name: String,
    /// How its runs ended.
    pub side: PlanSummary,
    /// The metrics that at least one row has, in the same order for all rows.
    pub figures: Vec<CompareMetric>,
}

/// One metric of one row.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CompareMetric {
    /// Its name.
    pub name: &'static str,
    /// Its unit: `/s`, `us`, `share`, or empty.
    pub unit: &'static str,
    /// Whether higher values are better.
    pub more_is_better: bool,
    /// The value of each run; `null` if it is missing or infinite.
    pub runs: Vec<Option<f64>>,
    /// The median. It may be infinite (`null` in JSON), and is `None` if a run has no value. For
    /// errors it is their share in all runs.
    pub median: Option<f64>,
    /// The estimated ratio to the first row's metric. `null` in the first row, if a value is
    /// missing, and if it is better while the row fails more requests.
    pub found: Option<RatioEstimate>,
}

/// Whether runs differ by more than chance.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Difference {
    /// Significantly better.
    Better,
    /// Significantly worse.
    Worse,
    /// No significant difference. One of this relative size would have been detected.
    Below(f64),
    /// Too few runs to detect a difference.
    Unresolved,
}

impl RatioEstimate {
    /// Classifies the ratio as better, worse or not significant.
    pub fn difference(&self, more_is_better: bool) -> Difference {
        match self.interval {
            _ if self.resolved && (self.ratio > 1.0) == more_is_better => Difference::Better,
            _ if self.resolved => Difference::Worse,
            // A difference within the interval's half-width could go undetected.
            Some((low, high)) => Difference::Below((high / low).sqrt() - 1.0),
            None => Difference::Unresolved,
        }
    }
}

impl CompareTable {
    /// Compares each row with the first one.
    pub fn from_results(over: &str, method: CompareMethod, rows: &[(String, Vec<RunResults>)]) -> CompareTable {
        let all_runs = || rows.iter().flat_map(|(_, runs)| runs);
        let is_measured = |spec: &&MetricSpec| all_runs().any(|run| (spec.value)(run).is_some());
        let mut specs: Vec<&MetricSpec> = METRICS.iter().filter(is_measured).collect();
        if all_runs()
            .any(|run| run.load.latency_us.p99 == Some(Micros::Never) && run.load.answered_latency_us.is_some())
        {
            specs.push(&ANSWERED_P99);
        }
        // Its times only repeat the plan's settings.
        if all_runs().any(|run| run.info.testbed == "virtual") {
            specs.clear();
        }
        let has_errors = all_runs().any(|run| run.load.operations.unanswered() > 0);
        let row = |(nth, (name, runs)): (usize, &(String, Vec<RunResults>))| {
            let first = rows.first().filter(|_| nth > 0).map(|(_, runs)| runs.as_slice());
            let mut figures = Vec::from_iter(specs.iter().map(|spec| CompareMetric::new(spec, method, first, runs)));
            if first.is_some_and(|first| errors::fails_more(runs, first)) {
                for CompareMetric { found, more_is_better, .. } in &mut figures {
                    found.take_if(|found| found.difference(*more_is_better) == Difference::Better);
                }
            }
            figures.extend(has_errors.then(|| errors::metric(first, runs)));
            CompareRow { name: name.clone(), side: PlanSummary::new(&runs.iter().collect::<Vec<_>>()), figures }
        };
        CompareTable {
            over: over.to_string(),
            method,
            rounds: rows.iter().map(|(_, runs)| runs.len()).min().unwrap_or(0),
            rows: rows.iter().enumerate().map(row).collect(),
            gates: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Checks these gates and stores their results in the table.
    pub fn with_gates(mut self, gates: &[CompareGate]) -> CompareTable {
        self.gates = gates.iter().flat_map(|gate| gate.check(&self)).collect();
        self
    }

    /// The overall status: `missed` if a run was invalid, or an objective or a gate is missed, else
    /// `unknown` if anything is.
    pub fn standing(&self) -> ObjectiveStatus {
        let gates = self.gates.iter().map(|gate| gate.standing);
        let runs = self.rows.iter().map(|row| match row.is_valid() {
            true => ObjectiveStatus::Met,
            false if row.side.invalid > 0 => ObjectiveStatus::Missed,
            false => ObjectiveStatus::Unknown,
        });
        gates.chain(runs).chain(self.rows.iter().map(|row| row.side.objectives)).max().unwrap_or_default()
    }

    /// Whether every run is valid. Otherwise the metrics mean nothing.
    pub fn is_valid(&self) -> bool {
        self.rows.iter().all(CompareRow::is_valid)
    }
}

impl CompareRow {
    /// Whether each of its runs is valid.
    pub fn is_valid(&self) -> bool {
        self.side.broken.is_empty()
    }
}

impl CompareMetric {
    fn new(spec: &MetricSpec, method: CompareMethod, first: Option<&[RunResults]>, runs: &[RunResults]) -> Self {
        let values = |runs: &[RunResults]| runs.iter().map(spec.value).collect::<Option<Vec<f64>>>();
        let baseline = first.and_then(values);
        let current = values(runs);
        let found = baseline.zip(current.as_ref()).and_then(|(baseline, current)| {
            if method != CompareMethod::InTurn {
                return Unpaired::from_runs(&baseline, current).map(RatioEstimate::from);
            }
            let pairs: Vec<(f64, f64)> = baseline.into_iter().zip(current.iter().copied()).collect();
            Paired::from_pairs(&pairs).map(RatioEstimate::from)
        });
        let found = found.map(|found| found.with_lateness(spec, first.unwrap_or_default(), runs));
        CompareMetric {
            name: spec.name,
            unit: spec.unit,
            more_is_better: spec.more_is_better,
            runs: runs.iter().map(|run| (spec.value)(run).filter(|value| value.is_finite())).collect(),
            median: current.filter(|runs| !runs.is_empty()).map(measure::median),
            found,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Rate, Verdict};

    fn row(name: &str, rates: &[f64]) -> (String, Vec<RunResults>) {
        let run = |&rate: &f64| {
            let mut results = RunResults { verdict: Verdict::Valid, ..RunResults::new(name, 0) };
            results.trust.trusted = true;
            results.load.rate = Rate { asked: rate, achieved: rate };
            results.load.latency_us.p99 = Some(if rate > 5.0 { Micros::Finite(1e6 / rate) } else { Micros::Never });
            results
        };
        (name.to_string(), rates.iter().map(run).collect())
    }

    #[test]
    fn every_row_is_compared_with_the_first() {
        let rows = [
            row("old", &[100.0, 110.0, 90.0, 100.0, 95.0, 105.0]),
            row("same", &[105.0, 100.0, 95.0, 100.0, 100.0, 100.0]),
            row("fast", &[300.0, 320.0, 280.0, 310.0, 290.0, 305.0]),
            row("dead", &[1.0; 6]),
        ];
        let table = CompareTable::from_results("plan", CompareMethod::InTurn, &rows);
        assert_eq!((table.rounds, table.is_valid()), (6, true));
        let found = |row: usize, figure: usize| table.rows[row].figures[figure].found.as_ref();
        let rate = |row| found(row, 0).expect("two rates").difference(true);
        assert_eq!(found(0, 0), None, "nothing comes before the first");
        assert!(matches!(rate(1), Difference::Below(share) if share > 0.01 && share < 0.2), "{:?}", rate(1));
        assert_eq!((rate(2), rate(3)), (Difference::Better, Difference::Worse));
        assert_eq!(found(2, 1).expect("two latencies").difference(false), Difference::Better);
        let never = &table.rows[3].figures[1];
        assert_eq!((never.name, never.median, &never.found), ("p99", Some(f64::INFINITY), &None));
    }
}
