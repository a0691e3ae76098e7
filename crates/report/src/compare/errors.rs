//! Compares how many requests fail. A build that fails more of them has less to do, so its other
//! figures look better than they are.

use super::{CompareMetric, CompareRow, MAX_FACTOR, RatioEstimate};
use crate::results::RunResults;
use crate::show;

/// The name of the metric: the share of the operations that failed or got no answer.
const ERRORS: &str = "errors";
/// The unit of a share.
pub(super) const SHARE: &str = "share";

/// A share is clearly higher if it is this many times as high,
const MIN_RATIO: f64 = 1.5;
/// or higher by this much,
const MIN_DIFFERENCE: f64 = 0.05;
/// and the counts differ by this many standard deviations.
const MIN_DEVIATIONS: f64 = 3.0;
/// Runs differ by more than their counts suggest. A gate is missed only if this share of the runs
/// has more errors than the first row's median.
const MIN_RUNS_SHARE: f64 = 0.9;

/// The errors and the operations of several runs.
#[derive(Clone, Copy)]
struct ErrorCounts {
    errors: f64,
    operations: f64,
}

impl ErrorCounts {
    fn from_runs<'a>(runs: impl IntoIterator<Item = &'a RunResults>) -> ErrorCounts {
        let mut counts = ErrorCounts { errors: 0.0, operations: 0.0 };
        for run in runs {
            counts.errors += run.load.operations.unanswered() as f64;
            counts.operations += run.load.operations.total() as f64;
        }
        counts
    }

    fn share(self) -> f64 {
        self.errors / self.operations.max(1.0)
    }

    /// By the test of two proportions.
    fn is_clearly_above(self, other: ErrorCounts) -> bool {
        let pooled = (self.errors + other.errors) / (self.operations + other.operations);
        let deviation = (pooled * (1.0 - pooled) * (1.0 / self.operations + 1.0 / other.operations)).sqrt();
        let difference = self.share() - other.share();
        let is_large = self.share() >= MIN_RATIO * other.share() || difference >= MIN_DIFFERENCE;
        is_large && difference > MIN_DEVIATIONS * deviation
    }
}

/// Whether the runs of a candidate fail clearly more requests than those of a baseline.
pub(super) fn fails_more<'a>(
    candidate: impl IntoIterator<Item = &'a RunResults>,
    baseline: impl IntoIterator<Item = &'a RunResults>,
) -> bool {
    ErrorCounts::from_runs(candidate).is_clearly_above(ErrorCounts::from_runs(baseline))
}

/// The errors of a row. They have an estimate only if they clearly differ from the first row's.
pub(super) fn metric(first: Option<&[RunResults]>, runs: &[RunResults]) -> CompareMetric {
    let counts = ErrorCounts::from_runs(runs);
    let differs = |before: &ErrorCounts| counts.is_clearly_above(*before) || before.is_clearly_above(counts);
    let found = first.map(ErrorCounts::from_runs).filter(differs).map(|before| RatioEstimate {
        baseline: before.share(),
        candidate: counts.share(),
        ratio: (counts.share() / before.share()).min(MAX_FACTOR),
        interval: None,
        confidence: None,
        // That of three standard deviations, as an upper bound.
        p: 0.003,
        resolved: true,
    });
    CompareMetric {
        name: ERRORS,
        unit: SHARE,
        more_is_better: false,
        runs: runs.iter().map(|run| Some(ErrorCounts::from_runs([run]).share())).collect(),
        // The median would hide the errors of a few runs.
        median: Some(counts.share()),
        found,
    }
}

impl CompareRow {
    fn errors(&self) -> Option<&CompareMetric> {
        self.figures.iter().find(|metric| metric.name == ERRORS)
    }

    /// Says that it fails clearly more requests than the first row, if it does.
    pub(super) fn more_errors(&self) -> Option<String> {
        let found = self.errors()?.found.as_ref().filter(|found| found.ratio > 1.0)?;
        let [now, before] = [found.candidate, found.baseline].map(show::error_share);
        Some(format!("fails more requests, {now} against {before}"))
    }

    /// Whether nearly each of its runs has more errors than the usual run of `first`.
    pub(super) fn always_has_more_errors(&self, first: &CompareRow) -> bool {
        let shares = |row: &CompareRow| Vec::from_iter(row.errors().iter().flat_map(|it| &it.runs).flatten().copied());
        let usual = measure::median(shares(first));
        shares(self).iter().filter(|share| **share > usual).count() as f64 >= MIN_RUNS_SHARE * self.runs() as f64
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use crate::compare::{CompareGate, CompareMethod, CompareTable, Comparison};
    use crate::results::{LatencyUs, Micros, ObjectiveStatus, Operations, RunResults, Verdict};

    /// Six runs of 100 requests that take about this long, with these numbers of errors.
    fn row(name: &str, micros: f64, errors: [u64; 6]) -> (String, Vec<RunResults>) {
        let run = |(nth, info): (usize, u64)| {
            let mut results = RunResults { verdict: Verdict::Valid, ..RunResults::default() };
            results.trust.trusted = true;
            let latency = Some(Micros::Finite(micros + nth as f64));
            let answered = LatencyUs { p50: latency, p99: latency, ..LatencyUs::default() };
            results.load.operations = Operations { ok: 100 - info, fail: 0, info, answered: 100 - info };
            results.load.rate.achieved = results.load.operations.ok as f64;
            results.load.latency_us =
                LatencyUs { p99: if info > 1 { Some(Micros::Never) } else { latency }, ..answered };
            results.load.answered_latency_us = (info > 0).then_some(answered);
            results
        };
        (name.to_string(), errors.into_iter().enumerate().map(run).collect())
    }

    fn compare(old: [u64; 6], new: [u64; 6]) -> CompareTable {
        let gate = CompareGate::parse("p50 > +10%").expect("a gate");
        CompareTable::from_results("plan", CompareMethod::InTurn, &[row("old", 600.0, old), row("new", 300.0, new)])
            .with_gates(&[gate])
    }

    #[test]
    fn a_build_that_fails_more_requests_is_never_better() {
        expect![[r#"

            plan  valid  ok rate         p50             p99             p99 answered    errors
            old   6/6    100/s           602 us          602 us          602 us          0 %
            new   6/6    75/s            302 us          never           302 us          25 %
                         × 0.75 worse                                                    worse
                         0.75 … 0.75

            each against the first; 6 rounds, run in turn
            new fails more requests, 25 % against 0 %, so it is better in nothing
            every run is valid

            missed  p50 > +10%, new: it fails more requests, 25 % against 0 %
        "#]]
        .assert_eq(&compare([0; 6], [25; 6]).text(120));
        let pairs = row("old", 600.0, [0; 6]).1.into_iter().zip(row("new", 300.0, [25; 6]).1);
        assert!(Comparison::from_pairs(&Vec::from_iter(pairs)).figures.iter().all(|it| it.summary() != "better"));
    }

    #[test]
    fn errors_fail_a_gate_only_if_they_are_no_chance() {
        let standing = |old, new| compare(old, new).gates[0].standing;
        assert_eq!(standing([0; 6], [3; 6]), ObjectiveStatus::Missed);
        assert_eq!(standing([0; 6], [0, 0, 40, 0, 0, 0]), ObjectiveStatus::Unknown, "one bad run");
        assert_eq!(standing([0; 6], [0, 1, 0, 0, 1, 0]), ObjectiveStatus::Met);
        assert_eq!(standing([10, 12, 9, 11, 10, 8], [12, 10, 11, 13, 9, 12]), ObjectiveStatus::Met, "as under a fault");
        assert_eq!(standing([25; 6], [0; 6]), ObjectiveStatus::Met);
    }
}
