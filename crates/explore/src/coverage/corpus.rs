//! The runs that have reached something new, as in a fuzzer's corpus.
//!
//! An entry has only a plan and a time, so it still runs after the program has changed.

use crate::case::{Case, DrawnFault};
use crate::coverage::is_reached;
use crate::search_run::SearchRun;
use crate::space::BasePlan;

/// Mutations of mutations grow longer, up to so many times the plan's load.
const MAX_LOAD_FACTOR: u64 = 4;

#[derive(Default)]
pub(crate) struct Corpus(Vec<CorpusEntry>);

pub(crate) struct CorpusEntry {
    pub case: Case,
    /// The milliseconds of the load at which it has reached something new.
    pub moments: Vec<u64>,
    /// The new functions, each with its moment.
    pub functions: Vec<(u64, String)>,
}

impl Corpus {
    /// Takes a run that has only its new points, functions and assertions.
    pub(crate) fn add(&mut self, run: &SearchRun, plan: &BasePlan) {
        let late = run.reach.modules.values().flat_map(|module| &module.late);
        let mut functions = Vec::from_iter(late.map(|(name, at_ms)| (*at_ms, name.clone())));
        functions.sort();
        let mut moments = Vec::from_iter(functions.iter().map(|(at_ms, _)| *at_ms));
        moments
            .extend(run.reach.points.iter().filter_map(|point| point.samples.iter().filter_map(|it| it.at_ms).min()));
        // An assertion has no time, but a fault has probably led to it.
        if run.reach.assertions.iter().any(is_reached) {
            moments.extend(run.case.effective_faults().map(DrawnFault::end_ms));
        }
        let exclusive = run.case.faults.iter().filter(|fault| fault.kind.is_exclusive());
        let end_ms = exclusive.map(|fault| fault.at_ms).fold(MAX_LOAD_FACTOR * plan.times.load_ms, u64::min);
        moments.retain(|at_ms| *at_ms < end_ms);
        moments.sort_unstable();
        moments.dedup();
        if run.is_repeatable() && plan.testbed.is_traced && !moments.is_empty() {
            self.0.push(CorpusEntry { case: run.case.clone(), moments, functions });
        }
    }

    pub(crate) fn entries(&self) -> &[CorpusEntry] {
        &self.0
    }
}
