//! Shrinks a failing run of a plan: rules propose smaller plans, and the first that still fails
//! replaces it. The callers bring their own rules, and their own way to run a plan.

use std::time::Instant;

use runner::seeds::{self, SeedJob};

use run::{RunError, Stop};

/// Runs a candidate, and returns the run if it shows the failure being shrunk.
pub type TryCandidate<'a, C, R> = &'a (dyn Fn(&C, &SeedJob<'_>) -> Result<Option<R>, RunError> + Sync);

/// Tries candidates of type `C`, whose failing runs have the type `R`.
pub struct PlanShrinker<'a, C, R> {
    try_candidate: TryCandidate<'a, C, R>,
    workers: usize,
    deadline: Instant,
    stop: &'a Stop,
}

impl<'a, C: Sync, R: Send> PlanShrinker<'a, C, R> {
    /// A shrinker that tries `workers` candidates at once, and begins none after the deadline.
    pub fn new(try_candidate: TryCandidate<'a, C, R>, workers: usize, deadline: Instant, stop: &'a Stop) -> Self {
        PlanShrinker { try_candidate, workers, deadline, stop }
    }

    /// Whether the time is up, or the user wants to stop.
    pub fn is_over(&self) -> bool {
        Instant::now() >= self.deadline || self.stop.is_set()
    }

    /// Applies each rule until none of its candidates fails, and returns the smallest failing run.
    /// A rule lists its most promising candidates first.
    ///
    /// # Errors
    /// The first error of a candidate.
    pub fn shrink(
        &self,
        mut best: R,
        rules: impl IntoIterator<Item = impl Fn(&R) -> Vec<C>>,
        report: &mut dyn FnMut(&C, Option<&R>),
    ) -> Result<R, RunError> {
        for rule in rules {
            while let Some(smaller) = self.first_failing(&rule(&best), report)? {
                best = smaller;
            }
        }
        Ok(best)
    }

    /// The run of the first candidate that fails. Reports the candidates up to that one, in order.
    ///
    /// # Errors
    /// The first error of a candidate.
    pub fn first_failing(
        &self,
        candidates: &[C],
        report: &mut dyn FnMut(&C, Option<&R>),
    ) -> Result<Option<R>, RunError> {
        let Some(last) = candidates.len().checked_sub(1) else { return Ok(None) };
        let run = |job: &SeedJob<'_>| {
            let candidate = Some(&candidates[job.seed as usize]).filter(|_| !self.is_over())?;
            let result = (self.try_candidate)(candidate, job);
            // An interrupted run does not count as passed.
            (!self.stop.is_set() || !matches!(result, Ok(None))).then_some((candidate, result))
        };
        let mut failing = Ok(None);
        let is_last = |(_, result): &(&C, Result<Option<R>, RunError>)| !matches!(result, Ok(None));
        seeds::search(0..=last as u64, self.workers, &run, &is_last, &mut |(candidate, result)| {
            if let Ok(failed) = &result {
                report(candidate, failed.as_ref());
            }
            failing = result;
        });
        failing
    }
}
