//! Measures how much CPU time a search needs to find a planted bug.

use std::time::Duration;

use runner::machine::{process_cpu, thread_cpu};
use sim::exhaust::{Cluster, Limits, Scope, search_presets};
use sim::explore::shrink;

use super::SimulationSearch;

/// The state limit of the first round of exhaustive search, and its growth factor for each round.
const INITIAL_STATE_LIMIT: u64 = 20_000;
const STATE_LIMIT_GROWTH: u64 = 4;

/// How soon one search found a bug. Every field is `None` if it found none.
#[derive(Clone, Debug, Default)]
pub struct BugTiming {
    /// CPU seconds until it was found.
    pub seconds: Option<f64>,
    /// The oracle or model that found it.
    pub by: Option<String>,
    /// The steps of the shrunk counterexample.
    pub steps: Option<usize>,
    /// The CPU seconds that shrinking took.
    pub shrinking: Option<f64>,
}

impl BugTiming {
    /// Runs a seed search, and shrinks its counterexample if there is a budget of events for that.
    pub fn of_seed_search(search: &SimulationSearch<'_>, shrink_events: Option<u64>) -> Result<BugTiming, String> {
        let result = search.run(&mut |_| {})?;
        let mut timing = BugTiming::default();
        let Some((case, finding)) = &result.found else { return Ok(timing) };
        timing.seconds = Some(result.cpu.as_secs_f64());
        timing.by = Some(finding.by.clone());
        if let Some(events) = shrink_events {
            let before = thread_cpu();
            let shrunk = shrink(case, finding, search.specimen, events, &|| search.stop.is_set())?;
            timing.steps = Some(shrunk.run.steps.len()).filter(|steps| *steps > 0);
            timing.shrinking = Some(thread_cpu().saturating_sub(before).as_secs_f64());
        }
        Ok(timing)
    }

    /// Searches small scopes exhaustively, with a state limit that grows in each round.
    pub fn of_exhaustive_search(
        cluster: &dyn Fn(Scope) -> Result<Cluster, String>,
        cpu_limit: Duration,
    ) -> Result<BugTiming, String> {
        // The search has its own threads and nothing else runs, so the process's CPU time is its time.
        let before = process_cpu();
        let mut states = INITIAL_STATE_LIMIT;
        loop {
            let found = search_presets(cluster, &Limits { states, bytes: 2 << 30, ..Limits::default() })?;
            let took = process_cpu().saturating_sub(before);
            if let Some(counterexample) = found.and_then(|(_, report)| report.counterexample) {
                let seconds = Some(took.as_secs_f64());
                let by = Some(counterexample.broken.property);
                return Ok(BugTiming { seconds, by, steps: Some(counterexample.steps), shrinking: None });
            }
            // The next round takes a few times as long as all so far.
            if took * 3 > cpu_limit {
                return Ok(BugTiming::default());
            }
            states *= STATE_LIMIT_GROWTH;
        }
    }
}
