//! Runs a coverage-guided seed search in one call on one thread, for use in the tests of your own
//! protocol.

use std::time::Duration;

use crate::explore::case::{Case, Scope};
use crate::explore::guide::{Guide, JobResult};
use crate::explore::run::{Finding, SearchSubject};

/// The totals of a seed search so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SearchResult {
    /// The number of whole runs.
    pub runs: u64,
    /// The number of continuations from rare states.
    pub futures: u64,
    /// The total number of events.
    pub events: u64,
    /// The total simulated time.
    pub simulated: Duration,
    /// The runs whose history check was undecided.
    pub undecided: u64,
    /// The number of edges covered.
    pub edges: usize,
    /// The marks that were reached, one bit for each of [`SearchSubject::marks`].
    pub marks: u64,
    /// The first failing case and its finding, from which it can be shrunk and replayed.
    pub found: Option<(Case, Finding)>,
}

/// Runs cases, favouring rare states that earlier runs reached, until one fails or `should_continue`
/// returns false. The same arguments give the same search.
///
/// # Errors
///
/// If the protocol's settings are invalid.
pub fn search_seeds(
    subject: &dyn SearchSubject,
    scope: &Scope,
    first_seed: u64,
    should_continue: &mut dyn FnMut(&SearchResult) -> bool,
) -> Result<SearchResult, String> {
    let mut search_result = SearchResult::default();
    let mut guide = Guide::default();
    let mut seed = first_seed;
    while search_result.found.is_none() && should_continue(&search_result) {
        for result in guide.job(seed, scope, subject).run(subject)? {
            guide.learn(&result);
            search_result.add(result);
        }
        search_result.edges = guide.edges();
        seed = seed.wrapping_add(1);
    }
    Ok(search_result)
}

impl SearchResult {
    fn add(&mut self, result: JobResult) {
        let JobResult { case, run, figures, whole } = result;
        if whole {
            self.runs += 1
        } else {
            self.futures += 1
        }
        self.events += figures.events;
        self.simulated += figures.simulated;
        self.undecided += u64::from(run.undecided.is_some());
        self.marks |= run.marks;
        if let Some(finding) = run.finding.filter(|_| self.found.is_none()) {
            self.found = Some((case, finding));
        }
    }
}
