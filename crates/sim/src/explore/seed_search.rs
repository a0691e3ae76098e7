//! Runs a coverage-guided seed search in one call on one thread, for use in the tests of your own
//! protocol.

use std::time::Duration;

use crate::explore::case::{Case, Scope};
use crate::explore::guide::{Guide, JobResult};
use crate::explore::run::{Finding, SearchSubject};

/// The totals of a seed search so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SearchResult {
    /// Whole runs.
    pub runs: u64,
    /// Further futures of rare states in such runs.
    pub futures: u64,
    /// Events in them.
    pub events: u64,
    /// Simulated time in them.
    pub simulated: Duration,
    /// The runs whose history check was undecided.
    pub undecided: u64,
    /// Edges between abstract states that servers went over.
    pub edges: usize,
    /// Rare paths that were taken, a bit for each of [`SearchSubject::marks`].
    pub marks: u64,
    /// The first failing case and its finding, from which it can be shrunk and replayed.
    pub found: Option<(Case, Finding)>,
}

/// Runs cases, favouring rare states that earlier runs reached, until one fails or `goes_on`
/// returns false. The same arguments give the same search.
///
/// # Errors
/// What is wrong with the settings of the protocol.
pub fn search_seeds(
    subject: &dyn SearchSubject,
    scope: &Scope,
    first_seed: u64,
    goes_on: &mut dyn FnMut(&SearchResult) -> bool,
) -> Result<SearchResult, String> {
    let (mut search_result, mut guide, mut seed) = (SearchResult::default(), Guide::default(), first_seed);
    while search_result.found.is_none() && goes_on(&search_result) {
        for done in guide.job(seed, scope, subject).run(subject)? {
            guide.learn(&done);
            search_result.add(done);
        }
        search_result.edges = guide.edges();
        seed = seed.wrapping_add(1);
    }
    Ok(search_result)
}

impl SearchResult {
    fn add(&mut self, done: JobResult) {
        let JobResult { case, run, figures, whole } = done;
        match whole {
            true => self.runs += 1,
            false => self.futures += 1,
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
