//! Decides whether a commit has a failure that may be intermittent.
//!
//! One failure proves a commit bad, but only many passes make it good. How many follows from the
//! failure rate, which is measured on the bad revision and refined on every other bad commit.

use std::collections::BTreeSet;

use report::FindingKind;
use report::signature::Signature;

use crate::bisect::bench::{BisectBench, Checkout, TestResult};
use crate::bisect::request::{BisectError, CommitVerdict, Decision};

/// The bad revision runs until it has failed this often. Fewer failures leave the rate so uncertain
/// that good commits need more runs than this saves.
const FAILURES_TO_MEASURE: u32 = 5;
/// A commit is skipped after this many errors in a row, like a system that does not start.
const MAX_ERRORS: u32 = 2;
/// A commit is skipped once `unusable >= MAX_UNUSABLE + 2 * (passed + failed)`.
const MAX_UNUSABLE: u32 = 10;

/// The failure that is searched for, and what is known of its rate.
pub(crate) struct FailureTest {
    signatures: BTreeSet<String>,
    /// The seeds that reproduced the failure. They are tried first.
    seeds: Vec<u64>,
    /// Counts over the runs of bad commits.
    rate: RunCounts,
    /// The accepted probability of calling one bad commit good.
    risk: f64,
}

#[derive(Clone, Debug, Default)]
struct RunCounts {
    failed: u32,
    passed: u32,
    /// Undecided, failed in another way, or ended with an error.
    unusable: u32,
    errors_in_a_row: u32,
    /// Why the last unusable run was unusable.
    unusable_reason: String,
}

impl FailureTest {
    /// A test for a search of about `steps` commits.
    pub fn new(confidence: f64, steps: u32) -> FailureTest {
        let risk = (1.0 - confidence) / f64::from(steps.max(1));
        FailureTest { signatures: BTreeSet::new(), seeds: Vec::new(), rate: RunCounts::default(), risk }
    }

    /// Learns the signatures and the rate of the failure from the bad revision.
    pub fn measure(&mut self, bench: &BisectBench<'_>, checkout: &Checkout) -> Result<Decision, BisectError> {
        let max_runs = bench.request.max_runs;
        let wanted = bench.request.signature.as_deref().unwrap_or_default();
        // A single word, like `panic`, may also be part of the signatures of other kinds.
        let kind = FindingKind::find(wanted);
        let is_wanted = |signature: &Signature| Some(signature.kind) == kind || signature.text.contains(wanted);
        for seed in 1..=u64::from(max_runs) {
            let step = format!("measuring the failure rate: {} of {} runs failed", self.rate.failed, seed - 1);
            let matched = self.rate.add(bench.run(checkout, seed, &step)?, is_wanted);
            self.seeds.extend((!matched.is_empty()).then_some(seed));
            self.signatures.extend(matched);
            if self.rate.failed == FAILURES_TO_MEASURE || self.rate.should_skip() {
                break;
            }
        }
        let RunCounts { failed, passed, unusable_reason, .. } = &self.rate;
        let needed = self.passes_needed();
        let signatures = self.signatures.iter().map(String::as_str).collect::<Vec<_>>().join("; ");
        let seen = format!("{failed} of {} runs failed: {signatures}", failed + passed);
        match failed {
            0 if self.rate.should_skip() || *passed == 0 => Ok((CommitVerdict::Skip, unusable_reason.clone())),
            0 => Ok((CommitVerdict::Good, format!("{passed} runs passed"))),
            _ if needed > max_runs => Err(BisectError::Inconclusive(format!(
                "{seen}. That is too rare to call a commit good within {max_runs} runs; \
                 raise `--max-runs`, lower `--confidence`, or make the plan harder"
            ))),
            _ => Ok((CommitVerdict::Bad, format!("{seen}; a good commit must pass {needed} runs"))),
        }
    }

    /// Runs a commit until it fails, or has passed often enough.
    pub fn decide(&mut self, bench: &BisectBench<'_>, checkout: &Checkout) -> Result<Decision, BisectError> {
        let needed = self.passes_needed().min(bench.request.max_runs);
        let mut counts = RunCounts::default();
        let failing_seeds = self.seeds.clone();
        for seed in failing_seeds.iter().copied().chain((1..).filter(|seed| !failing_seeds.contains(seed))) {
            let result = bench.run(checkout, seed, &format!("run {} of {needed}", counts.passed + 1))?;
            let matched = counts.add(result, |signature| self.signatures.contains(&signature.text));
            if let Some(signature) = matched.first() {
                // A seed that has failed before is no fair sample of the rate.
                if !failing_seeds.contains(&seed) {
                    (self.rate.failed, self.rate.passed) = (self.rate.failed + 1, self.rate.passed + counts.passed);
                }
                return Ok((CommitVerdict::Bad, format!("run {} failed: {signature}", counts.passed + 1)));
            }
            if counts.passed == needed || counts.should_skip() {
                break;
            }
        }
        Ok(if counts.passed == needed {
            (CommitVerdict::Good, format!("{needed} runs passed"))
        } else {
            (CommitVerdict::Skip, counts.unusable_reason)
        })
    }

    fn passes_needed(&self) -> u32 {
        passes_needed(self.rate.failed, self.rate.passed, self.risk)
    }
}

impl RunCounts {
    /// Counts a run, and returns its signatures that match `is_wanted`.
    fn add(&mut self, result: TestResult, is_wanted: impl Fn(&Signature) -> bool) -> Vec<String> {
        self.errors_in_a_row = if matches!(result, TestResult::Error(_)) { self.errors_in_a_row + 1 } else { 0 };
        self.unusable_reason = match result {
            TestResult::Ended { code: 0, .. } => {
                self.passed += 1;
                return Vec::new();
            }
            TestResult::Ended { signatures, .. } if signatures.iter().any(&is_wanted) => {
                self.failed += 1;
                return signatures.into_iter().filter(is_wanted).map(|it| it.text).collect();
            }
            TestResult::Ended { code: 1, signatures, .. } => {
                format!(
                    "it fails in another way: {}",
                    Vec::from_iter(signatures.into_iter().map(|it| it.text)).join("; ")
                )
            }
            TestResult::Ended { results, .. } => {
                format!(
                    "its runs are undecided: {}",
                    results.and_then(|it| it.reasons.into_iter().next()).unwrap_or_default()
                )
            }
            TestResult::Error(error) => error,
        };
        self.unusable += 1;
        Vec::new()
    }

    fn should_skip(&self) -> bool {
        self.errors_in_a_row >= MAX_ERRORS || self.unusable >= MAX_UNUSABLE + 2 * (self.passed + self.failed)
    }
}

/// The number of passes in a row that a bad commit has with a probability of at most `risk`.
///
/// The rate is not known exactly: after `f` failures and `p` passes it is distributed as
/// Beta(f, p + 1), so `n` passes have the probability ∏ (p + 1 + i) / (f + p + 1 + i) over `i < n`.
fn passes_needed(failed: u32, passed: u32, risk: f64) -> u32 {
    const LIMIT: u32 = 1_000_000;
    let failed = f64::from(failed);
    let passed = f64::from(passed);
    let mut chance = 1.0;
    let is_enough = |runs: &u32| {
        chance *= (passed + f64::from(*runs)) / (failed + passed + f64::from(*runs));
        chance <= risk
    };
    (1..LIMIT).find(is_enough).unwrap_or(LIMIT)
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    #[test]
    fn a_bad_commit_is_called_good_no_more_often_than_the_risk() {
        let mut rng = Seed(1).rng();
        for percent in [5, 30, 80] {
            let mut passes_until_failure = || (0..).find(|_| rng.below(100) < percent).unwrap();
            let is_overlooked = |_: &u32| {
                let passed = (0..FAILURES_TO_MEASURE).map(|_| passes_until_failure()).sum();
                passes_until_failure() >= passes_needed(FAILURES_TO_MEASURE, passed, 0.02)
            };
            let overlooked = (0..5000).filter(is_overlooked).count();
            assert!(overlooked <= 125, "{overlooked} of 5000 at {percent} %, at most 100 are expected");
        }
        assert_eq!([0, 10, 45].map(|passed| passes_needed(5, passed, 0.01)), [4, 20, 73]);
    }
}
