//! Compares the metrics of repeated runs of several plans.
//!
//! - [`Comparison`]: two plans, from runs in pairs.
//! - [`CompareTable`]: any number of plans or settings, a row each, against the first;
//!   [`text`](CompareTable::text) for a terminal, [`page`](CompareTable::page) for a browser.
//! - [`CompareChanges`]: the nodes and calls behind a difference.
//! - [`CompareGate`]: a regression limit, such as `p99 > +10%`.

mod call_counts;
mod changes;
mod errors;
mod gate;
mod page;
mod table;
mod text;

use measure::{Paired, Unpaired};
use serde::Serialize;

use crate::results::{Micros, ObjectiveStatus, RecoveryState, RunResults, Verdict};
pub use changes::CompareChanges;
pub use gate::{CompareGate, GateResult};
pub use table::{CompareMethod, CompareMetric, CompareRow, CompareTable, Difference};

/// The comparison of two plans whose runs alternated: baseline, candidate, baseline, and so on.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Comparison {
    /// The plan that the candidate is compared with.
    pub baseline: PlanSummary,
    /// The plan under test.
    pub candidate: PlanSummary,
    /// How many pairs were run.
    pub pairs: usize,
    /// The metrics that at least one of the plans has.
    pub figures: Vec<PairedMetric>,
}

/// How the runs of one plan ended.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlanSummary {
    /// The plan's name.
    pub plan: String,
    /// Its system.
    pub system: String,
    /// Runs whose verdict is `valid`.
    pub valid: usize,
    /// Runs whose verdict is `invalid`; the rest is `unknown`.
    pub invalid: usize,
    /// The folder, verdict and first reason of each run that is not `valid`.
    pub broken: Vec<String>,
    /// The worst standing of the objectives in its valid runs.
    pub objectives: ObjectiveStatus,
    /// The folder and first reason of each valid run that has not met its objectives.
    pub unmet: Vec<String>,
    /// The faults of the plan that were skipped in its runs, and why.
    pub left_out: Vec<String>,
    /// Runs whose latencies and rates are untrusted.
    pub untrusted: usize,
}

/// One metric of both sides.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PairedMetric {
    /// Its name.
    pub name: &'static str,
    /// Its unit: `/s`, `us`, or empty.
    pub unit: &'static str,
    /// Whether higher values are better.
    pub more_is_better: bool,
    /// The values of the runs, in pairs; `null` where a run has none.
    pub runs: Vec<(Option<f64>, Option<f64>)>,
    /// The estimated ratio; `null` if a run has no value, or if it is better only beside more errors.
    pub found: Option<RatioEstimate>,
}

/// The estimated ratio of a metric between two plans.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RatioEstimate {
    /// Median of the baseline.
    pub baseline: f64,
    /// Median of the candidate.
    pub candidate: f64,
    /// The candidate as a multiple of the baseline (Hodges-Lehmann).
    pub ratio: f64,
    /// The confidence interval of the ratio; `null` with too few runs, such as fewer than six
    /// pairs.
    pub interval: Option<(f64, f64)>,
    /// The confidence of the interval.
    pub confidence: Option<f64>,
    /// The p-value of the exact sign-flip test or, for unpaired runs, of the rank-sum test.
    pub p: f64,
    /// Whether the difference is statistically significant.
    pub resolved: bool,
}

struct MetricSpec {
    /// Its name in a gate.
    key: &'static str,
    name: &'static str,
    unit: &'static str,
    more_is_better: bool,
    /// Infinite for an unanswered operation or a system that did not recover.
    value: fn(&RunResults) -> Option<f64>,
}

const METRICS: &[MetricSpec] = &[
    MetricSpec {
        key: "rate",
        name: "ok rate",
        unit: "/s",
        more_is_better: true,
        value: |results| Some(results.load.rate.achieved),
    },
    MetricSpec {
        key: "p50",
        name: "p50",
        unit: "us",
        more_is_better: false,
        value: |results| results.load.latency_us.p50.map(Micros::or_infinity),
    },
    MetricSpec {
        key: "p99",
        name: "p99",
        unit: "us",
        more_is_better: false,
        value: |results| results.load.latency_us.p99.map(Micros::or_infinity),
    },
    MetricSpec {
        key: "records",
        name: "records",
        unit: "/s",
        more_is_better: true,
        value: |results| Some(results.performance.log_traffic.as_ref()?.records_per_s),
    },
    MetricSpec {
        key: "delivery",
        name: "delivery p99",
        unit: "us",
        more_is_better: false,
        value: |results| results.performance.log_traffic.as_ref()?.send_to_poll_us_p99,
    },
    MetricSpec {
        key: "cpu",
        name: "CPU per ok",
        unit: "us",
        more_is_better: false,
        value: |results| results.performance.resources.as_ref()?.cpu_us_per_ok,
    },
    MetricSpec {
        key: "syncs",
        name: "syncs per acknowledged write",
        unit: "",
        more_is_better: false,
        value: |results| results.performance.resources.as_ref()?.syncs_per_write,
    },
    MetricSpec {
        key: "messages",
        name: "messages per ok",
        unit: "",
        more_is_better: false,
        value: |results| results.performance.resources.as_ref()?.messages_per_ok,
    },
    MetricSpec { key: "recovery", name: "recovery", unit: "us", more_is_better: false, value: recovery },
];

/// Stands beside a p99 that is `never` in some run.
const ANSWERED_P99: MetricSpec = MetricSpec {
    key: "answered",
    name: "p99 answered",
    unit: "us",
    more_is_better: false,
    value: |results| results.load.answered_latency_us.unwrap_or(results.load.latency_us).p99?.finite(),
};

impl MetricSpec {
    /// By which factor a late load generator may have made the metric worse, in the median run.
    fn lateness_factor(&self, runs: &[RunResults]) -> f64 {
        let factor = |run: &RunResults| {
            let best = run.load.best_case.as_ref()?;
            let value = (self.value)(run)?;
            Some(match self.key {
                "rate" => best.rate? / value,
                "records" => best.rate? / run.load.rate.achieved,
                "p50" => value / best.latency_us.p50?.or_infinity(),
                "p99" => value / best.latency_us.p99?.or_infinity(),
                _ => value / (value - best.delay_us?).max(0.0),
            })
        };
        let is_exact = |run: &RunResults| run.trust.trusted || matches!(self.key, "cpu" | "syncs" | "messages");
        let factors = runs.iter().map(|run| if is_exact(run) { 1.0 } else { factor(run).unwrap_or(f64::INFINITY) });
        measure::median(factors.map(|factor| factor.max(1.0)).collect())
    }
}

impl RatioEstimate {
    /// Widens the interval by what late load generators could explain.
    fn with_lateness(mut self, spec: &MetricSpec, baseline: &[RunResults], candidate: &[RunResults]) -> Self {
        let factors = (spec.lateness_factor(candidate), spec.lateness_factor(baseline));
        let (down, up) = if spec.more_is_better { (factors.1, factors.0) } else { factors };
        // JSON has no infinity.
        self.interval = self.interval.map(|(low, high)| (low / down.min(MAX_FACTOR), high * up.min(MAX_FACTOR)));
        self.resolved &= self.interval.is_none_or(|(low, high)| factors == (1.0, 1.0) || low > 1.0 || high < 1.0);
        self
    }
}

/// Stands for an error without a bound.
const MAX_FACTOR: f64 = 1e6;

/// The longest recovery time, in microseconds.
fn recovery(results: &RunResults) -> Option<f64> {
    let times = results.scope.faults.iter().filter_map(|fault| match fault.recovery.as_ref()? {
        recovery if recovery.state == RecoveryState::NotRecovered => Some(f64::INFINITY),
        recovery => Some(recovery.seconds? * 1e6),
    });
    times.reduce(f64::max)
}

impl Comparison {
    /// Compares the results of runs in pairs: (baseline, candidate).
    pub fn from_pairs(pairs: &[(RunResults, RunResults)]) -> Comparison {
        let baselines: Vec<&RunResults> = pairs.iter().map(|pair| &pair.0).collect();
        let candidates: Vec<&RunResults> = pairs.iter().map(|pair| &pair.1).collect();
        let fails_more = errors::fails_more(candidates.iter().copied(), baselines.iter().copied());
        let figures = METRICS.iter().map(|spec| {
            let mut metric = PairedMetric::new(spec, pairs);
            metric.found.take_if(|found| fails_more && found.difference(spec.more_is_better) == Difference::Better);
            metric
        });
        Comparison {
            baseline: PlanSummary::new(&baselines),
            candidate: PlanSummary::new(&candidates),
            pairs: pairs.len(),
            figures: figures.filter(|metric| metric.runs.iter().any(|(a, b)| a.is_some() || b.is_some())).collect(),
        }
    }

    /// Whether every run is valid. Otherwise the metrics mean nothing.
    pub fn is_valid(&self) -> bool {
        self.baseline.valid == self.pairs && self.candidate.valid == self.pairs
    }
}

impl PlanSummary {
    fn new(runs: &[&RunResults]) -> PlanSummary {
        let first = runs.first();
        let broken = |run: &&&RunResults| run.verdict != Verdict::Valid;
        let describe_run = |run: &&RunResults| {
            let reason = run.reasons.first().map(|reason| format!(": {reason}")).unwrap_or_default();
            format!("{} {}{reason}", run.info.folder, run.verdict.name())
        };
        let valid = || runs.iter().filter(|run| run.verdict == Verdict::Valid);
        let standing = |run: &&RunResults| run.objectives.iter().map(|objective| objective.standing).max();
        let unmet = valid().filter(|run| standing(run) > Some(ObjectiveStatus::Met));
        PlanSummary {
            objectives: valid().filter_map(standing).max().unwrap_or(ObjectiveStatus::Met),
            unmet: unmet.map(|run| format!("{}: {}", run.info.folder, run.reasons.join("; "))).collect(),
            plan: first.map(|run| run.info.name.clone()).unwrap_or_default(),
            system: first.map(|run| run.info.system.clone()).unwrap_or_default(),
            valid: valid().count(),
            invalid: runs.iter().filter(|run| run.verdict == Verdict::Invalid).count(),
            broken: runs.iter().filter(broken).map(describe_run).collect(),
            left_out: first.map(|run| crate::skipped::describe(&run.scope.left_out)).unwrap_or_default(),
            untrusted: runs.iter().filter(|run| !run.trust.trusted).count(),
        }
    }
}

impl PairedMetric {
    fn new(spec: &MetricSpec, pairs: &[(RunResults, RunResults)]) -> PairedMetric {
        let value = |run| (spec.value)(run).filter(|value| value.is_finite());
        let runs: Vec<_> = pairs.iter().map(|(a, b)| (value(a), value(b))).collect();
        let complete: Option<Vec<(f64, f64)>> = runs.iter().map(|(a, b)| Some(((*a)?, (*b)?))).collect();
        PairedMetric {
            name: spec.name,
            unit: spec.unit,
            more_is_better: spec.more_is_better,
            runs,
            found: complete.and_then(|complete| Paired::from_pairs(&complete)).map(RatioEstimate::from),
        }
    }

    /// The result in words: `better`, `worse`, or why no difference was found.
    pub fn summary(&self) -> String {
        let Some(estimate) = &self.found else { return "cannot be compared".into() };
        match estimate.difference(self.more_is_better) {
            Difference::Better => "better".into(),
            Difference::Worse => "worse".into(),
            Difference::Below(share) => format!("no difference resolvable below {:.0} %", share * 100.0),
            Difference::Unresolved => "no difference resolvable: fewer than 6 pairs".into(),
        }
    }
}

impl From<Paired> for RatioEstimate {
    fn from(paired: Paired) -> RatioEstimate {
        let resolved = paired.is_resolved();
        let Paired { median_a, median_b, ratio, interval, p, .. } = paired;
        RatioEstimate { resolved, ..Unpaired { median_a, median_b, ratio, interval, p }.into() }
    }
}

impl From<Unpaired> for RatioEstimate {
    fn from(unpaired: Unpaired) -> RatioEstimate {
        RatioEstimate {
            baseline: unpaired.median_a,
            candidate: unpaired.median_b,
            ratio: unpaired.ratio,
            interval: unpaired.interval.map(|interval| (interval.low, interval.high)),
            confidence: unpaired.interval.map(|interval| interval.confidence),
            p: unpaired.p,
            resolved: unpaired.is_resolved(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::results::Rate;

    use super::*;

    fn run(rate: f64, verdict: Verdict) -> RunResults {
        let mut results = RunResults { verdict, ..RunResults::default() };
        results.info.folder = "runs/x".into();
        results.load.rate = Rate { asked: rate, achieved: rate };
        results.load.latency_us.p99 = Some(Micros::Never);
        results
    }

    fn compared(rates: &[(f64, f64)]) -> Comparison {
        let pair = |&(a, b): &(f64, f64)| (run(a, Verdict::Valid), run(b, Verdict::Valid));
        Comparison::from_pairs(&rates.iter().map(pair).collect::<Vec<_>>())
    }

    #[test]
    fn a_clear_difference_is_called_one() {
        let rates = [(100.0, 300.0), (110.0, 320.0), (90.0, 280.0), (100.0, 310.0), (95.0, 290.0), (105.0, 305.0)];
        let found = compared(&rates);
        assert!(found.is_valid());
        assert_eq!(found.figures.iter().map(|metric| metric.name).collect::<Vec<_>>(), ["ok rate"]);
        assert_eq!(found.figures[0].summary(), "better");
        let back: Vec<(f64, f64)> = rates.iter().map(|(a, b)| (*b, *a)).collect();
        assert_eq!(compared(&back).figures[0].summary(), "worse");
    }

    #[test]
    fn noise_is_not_called_a_difference() {
        let noise = [(100.0, 120.0), (100.0, 90.0), (100.0, 105.0), (100.0, 80.0), (100.0, 101.0), (100.0, 99.0)];
        assert_eq!(compared(&noise).figures[0].summary(), "no difference resolvable below 22 %");
        assert_eq!(compared(&noise[..3]).figures[0].summary(), "no difference resolvable: fewer than 6 pairs");
    }

    #[test]
    fn a_run_that_broke_its_promise_makes_the_comparison_worthless() {
        let found = Comparison::from_pairs(&[(run(100.0, Verdict::Valid), run(900.0, Verdict::Invalid))]);
        assert!(!found.is_valid());
        assert_eq!((found.baseline.valid, found.candidate.valid), (1, 0));
        assert_eq!(found.candidate.broken, ["runs/x invalid"]);
    }
}
