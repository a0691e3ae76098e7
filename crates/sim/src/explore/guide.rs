//! Coverage guidance for the seed search: it decides which runs to try next.
//!
//! Each run reports which transitions between abstract states its servers took, and when each first
//! occurred ([`World::coverage`](crate::World::coverage)). A transition that few runs took leads to
//! a rare state. Half of the effort goes into new runs, and half into continuations ("futures") of
//! rare states: the run is replayed up to that instant, and copies of the world continue with
//! different random choices. Some continue under different faults, because the faults that lead to
//! a state may prevent what should follow it.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{Rng, Seed};

use crate::explore::case::{Case, Faults, Fork, Scope, pick};
use crate::explore::run::{Run, RunStats, SearchSubject};
use crate::explore::swarm::Level;
use crate::trace::Transcript;

/// How many rare states are kept.
const MAX_RARE_STATES: usize = 256;
/// How many continuations of a rare state one job runs.
const CONTINUATIONS: u64 = 12;
/// The possible lengths of a continuation.
const SPANS: [Duration; 3] = [Duration::from_millis(400), Duration::from_millis(1_000), Duration::from_millis(2_500)];
/// The maximum number of forks on the path to a state.
const MAX_FORKS: usize = 4;

/// The coverage that a seed search has collected.
#[derive(Clone, Debug, Default)]
pub struct Guide {
    runs: u64,
    /// For each edge, how many runs took it. A dense table, because each run takes hundreds.
    seen: EdgeStats,
    /// For each rare edge: a case that takes it, the time, and how often it was continued.
    rare: BTreeMap<u16, (Case, u64, u64)>,
    /// The events spent on new runs, and on continuations.
    spent: (u64, u64),
}

/// A unit of work: a new random case, or continuations of a rare state.
#[derive(Clone, Debug)]
pub struct Job {
    case: Case,
    continuations: Vec<Case>,
}

/// The result of one run of a job.
#[derive(Clone, Debug)]
pub struct JobResult {
    /// The case that was run.
    pub case: Case,
    /// Its result.
    pub run: Run,
    /// Its size, excluding the prefix that it shares with another run of the job.
    pub figures: RunStats,
    /// Whether it is a whole run, as opposed to a continuation.
    pub whole: bool,
}

impl Job {
    /// Runs the job.
    ///
    /// # Errors
    ///
    /// If the case's parameters are invalid.
    pub fn run(&self, subject: &dyn SearchSubject) -> Result<Vec<JobResult>, String> {
        if self.continuations.is_empty() {
            let run = self.case.run(subject, Transcript::Off)?;
            return Ok(vec![JobResult { case: self.case.clone(), figures: run.stats(), run, whole: true }]);
        }
        let runs = self.case.run_continuations(&self.continuations, subject)?;
        let to_result = |(case, (run, figures))| JobResult { case, run, figures, whole: false };
        Ok(self.continuations.iter().cloned().zip(runs).map(to_result).collect())
    }
}

#[derive(Clone, Debug)]
struct EdgeStats(Vec<u64>);

impl Default for EdgeStats {
    fn default() -> Self {
        EdgeStats(vec![0; 1 << 16])
    }
}

impl EdgeStats {
    fn runs(&self, edge: u16) -> u64 {
        self.0[usize::from(edge)]
    }
}

impl Guide {
    /// The job for a seed: a new random case, or continuations of a rare state.
    pub fn job(&mut self, seed: u64, scope: &Scope, subject: &dyn SearchSubject) -> Job {
        let rng = &mut Seed(seed).nth(0xf0_4c).rng();
        let (on_new_runs, on_continuations) = self.spent;
        let continuation_due = scope.level == Level::Guided && on_continuations < on_new_runs;
        // Some new runs are kept, so that a round of jobs is never all continuations.
        let rare = if continuation_due && rng.chance(0.8) { self.choose(rng) } else { None };
        match rare {
            Some((case, at)) => Job { continuations: continuations(&case, at, scope, rng), case },
            None => Job { case: Case::draw(seed, scope, subject), continuations: Vec::new() },
        }
    }

    /// Picks a rare state, with weight 1 / ((runs + 1) * (tries + 1)).
    fn choose(&mut self, rng: &mut Rng) -> Option<(Case, u64)> {
        let weight = |edge: &u16, tries: u64| 1.0 / ((self.seen.runs(*edge) + 1) * (tries + 1)) as f64;
        let total: f64 = self.rare.iter().map(|(edge, (_, _, tries))| weight(edge, *tries)).sum();
        let mut point = rng.unit() * total;
        let chosen = self.rare.iter().find(|(edge, (_, _, tries))| {
            point -= weight(edge, *tries);
            point <= 0.0
        });
        let edge = chosen.map(|(edge, _)| *edge).or(self.rare.keys().next().copied())?;
        let (case, at, tries) = self.rare.get_mut(&edge)?;
        *tries += 1;
        Some((case.clone(), *at))
    }

    /// Updates the coverage with a finished run.
    pub fn learn(&mut self, result: &JobResult) {
        let JobResult { case, run, figures, whole } = result;
        self.runs += 1;
        if *whole {
            self.spent.0 += figures.events
        } else {
            self.spent.1 += figures.events
        }
        for (edge, _) in &run.coverage {
            self.seen.0[usize::from(*edge)] += 1;
        }
        if !matches!(case.faults, Faults::Drawn(_)) || case.forks.len() >= MAX_FORKS {
            return;
        }
        let last_fork = case.forks.last().map_or(0, |fork| fork.at);
        for (edge, at) in run.coverage.iter().filter(|(_, at)| *at > last_fork) {
            let is_rare = self.seen.runs(*edge) * 50 <= self.runs + 50;
            if is_rare && !self.rare.contains_key(edge) {
                self.rare.insert(*edge, (case.clone(), *at, 0));
            }
        }
        if self.runs.is_multiple_of(64) || self.rare.len() > 2 * MAX_RARE_STATES {
            self.evict();
        }
    }

    /// The number of edges covered.
    pub fn edges(&self) -> usize {
        self.seen.0.iter().filter(|runs| **runs > 0).count()
    }

    /// Evicts states that turned out to be common or unproductive.
    fn evict(&mut self) {
        let seen = &self.seen;
        let runs = self.runs;
        self.rare.retain(|edge, (_, _, tries)| seen.runs(*edge) * 20 <= runs + 100 && *tries < 8);
        while self.rare.len() > MAX_RARE_STATES {
            let most_common = self.rare.keys().max_by_key(|edge| seen.runs(**edge)).copied();
            most_common.map(|edge| self.rare.remove(&edge));
        }
    }
}

/// Cases that equal this one up to `at`, and then diverge.
fn continuations(case: &Case, at: u64, scope: &Scope, rng: &mut Rng) -> Vec<Case> {
    let continuation = |index: u64| {
        let salt = rng.next_u64();
        let span = pick(rng, &SPANS);
        let storm = (Duration::from_nanos(at) + span).min(scope.storm);
        let forks = case.forks.iter().copied().chain([Fork { at, salt, anew: index % 2 == 1 }]).collect();
        Case { forks, storm, calm: Duration::ZERO, ..case.clone() }
    };
    (0..CONTINUATIONS).map(continuation).collect()
}
