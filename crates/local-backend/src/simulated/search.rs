//! The seed search in the simulator (`assize sim`): runs one generated case per seed on all cores,
//! until one fails or the budget is used up.
//!
//! Each thread has its own simulator. Jobs run in rounds, and a round's jobs depend only on the
//! coverage of earlier rounds, never on thread scheduling. So the result of a seed does not depend
//! on the number of threads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use deadline::WithDeadline;
use history::Operation;
use runner::Stop;
use runner::machine::thread_cpu;
use runner::seeds::{self, SeedJob};
use sim::World;
use sim::explore::{Case, Finding, Guide, HistoryVerdict, Job, JobResult, Scope, SearchSubject};

mod deadline;
mod timing;

pub use timing::BugTiming;

/// Enough jobs to keep a few threads busy.
const JOBS_PER_ROUND: usize = 32;

/// How many undecided histories are checked again with a larger budget. About one run in some
/// hundred thousand is undecided.
const MAX_RECHECKS: usize = 8;

/// A seed search: the protocol under test and the budget.
pub struct SimulationSearch<'a> {
    /// The protocol under test.
    pub specimen: &'a (dyn SearchSubject + Sync),
    /// The bounds of the generated cases.
    pub scope: Scope,
    /// The seed of the first case; the others follow consecutively.
    pub first_seed: u64,
    /// The maximum number of runs.
    pub runs: u64,
    /// The maximum wall time.
    pub time: Duration,
    /// The maximum CPU time, over all threads.
    pub cpu: Duration,
    /// Whether to end once every coverage mark of the protocol was reached.
    pub until_marks: bool,
    /// The number of worker threads.
    pub threads: usize,
    /// Set when the user wants to stop.
    pub stop: &'a Stop,
}

/// The statistics of a search, and the failure if it found one.
#[derive(Clone, Debug, Default)]
pub struct SearchResult {
    /// Complete runs.
    pub runs: u64,
    /// Additional branches forked from rare states of those runs.
    pub futures: u64,
    /// Simulator events, over all runs and branches.
    pub events: u64,
    /// Messages, over all runs and branches.
    pub messages: u64,
    /// Client operations, over all runs and branches.
    pub operations: u64,
    /// Simulated time, over all runs and branches.
    pub simulated: Duration,
    /// Runs and branches whose history the checker could not decide.
    pub undecided: u64,
    /// Up to `MAX_RECHECKS` undecided cases, with their histories.
    undecided_histories: Vec<(Case, Vec<Operation>)>,
    /// Distinct transitions between abstract states that servers took.
    pub edges: usize,
    /// The coverage marks that were reached, a bit for each of [`SearchSubject::marks`].
    pub marks: u64,
    /// The growth of coverage, as pairs of runs and edges.
    pub growth: Vec<(u64, usize)>,
    /// The wall time of the search.
    pub took: Duration,
    /// The CPU time of the runs, over all threads.
    pub cpu: Duration,
    /// The failing case with the lowest seed, and its finding.
    pub found: Option<(Case, Finding)>,
}

impl SimulationSearch<'_> {
    /// Runs the search, and calls `progress` about once a second.
    ///
    /// # Errors
    /// If the protocol's settings are invalid.
    pub fn run(&self, progress: &mut dyn FnMut(&SearchResult)) -> Result<SearchResult, String> {
        let start = Instant::now();
        let mut result = SearchResult::default();
        let mut guide = Guide::default();
        let mut last_progress = start;
        let mut index = 0;
        while result.runs < self.runs && result.found.is_none() && !self.should_stop(start, &result) {
            let size = (self.runs - result.runs).min(JOBS_PER_ROUND as u64);
            let seeds = index..index + size;
            let jobs = seeds.map(|index| guide.job(self.first_seed.wrapping_add(index), &self.scope, self.specimen));
            let jobs: Vec<Job> = jobs.collect();
            for (runs, cpu) in self.run_round(&jobs, start)? {
                result.cpu += cpu;
                for job_result in runs {
                    result.add(&job_result);
                    guide.learn(&job_result);
                    if let Some(history) =
                        job_result.run.undecided.filter(|_| result.undecided_histories.len() < MAX_RECHECKS)
                    {
                        result.undecided_histories.push((job_result.case.clone(), history));
                    }
                    if let Some(finding) = job_result.run.finding.filter(|_| result.found.is_none()) {
                        result.found = Some((job_result.case, finding));
                    }
                }
            }
            index += size;
            result.edges = guide.edges();
            result.record_growth();
            result.took = start.elapsed();
            if last_progress.elapsed() >= Duration::from_secs(1) {
                last_progress = Instant::now();
                progress(&result);
            }
        }
        self.recheck_undecided(&mut result);
        Ok(SearchResult { took: start.elapsed(), ..result })
    }

    /// Checks the undecided histories again with a larger budget, if nothing else was found.
    fn recheck_undecided(&self, result: &mut SearchResult) {
        for (case, history) in std::mem::take(&mut result.undecided_histories) {
            if result.found.is_some() || self.stop.is_set() || result.cpu >= self.cpu {
                return;
            }
            let verdict = self.specimen.judge_patiently(&history);
            result.undecided -= u64::from(verdict != HistoryVerdict::Undecided);
            if let HistoryVerdict::Broken(finding) = verdict {
                result.found = Some((case, finding));
            }
        }
    }

    fn should_stop(&self, start: Instant, result: &SearchResult) -> bool {
        let names = self.specimen.marks();
        let all_marks_reached = self.until_marks && result.missed(names).is_empty();
        all_marks_reached || self.stop.is_set() || start.elapsed() >= self.time || result.cpu >= self.cpu
    }

    /// Runs the jobs on all threads until one fails. Returns the results and CPU time of each job
    /// in a prefix of `jobs`.
    fn run_round(&self, jobs: &[Job], start: Instant) -> Result<Vec<(Vec<JobResult>, Duration)>, String> {
        let stop = self.stop.clone();
        let time = self.time;
        // A run of a large cluster takes minutes, so the deadline also interrupts runs.
        let past_deadline = Arc::new(move || stop.is_set() || start.elapsed() >= time);
        let subject = WithDeadline { subject: self.specimen, past_deadline: past_deadline.clone() };
        let run = |job: &SeedJob<'_>| {
            let job = jobs.get(job.seed as usize).filter(|_| !past_deadline())?;
            let cpu_before = thread_cpu();
            let mut runs = job.run(&subject);
            let is_complete =
                |result: &JobResult| result.run.finding.as_ref().is_none_or(|finding| finding.by != World::CUT_SHORT);
            runs.iter_mut().for_each(|runs| runs.retain(is_complete));
            Some(runs.map(|runs| (runs, thread_cpu().saturating_sub(cpu_before))))
        };
        let failed = |runs: &Result<(Vec<JobResult>, Duration), String>| {
            runs.as_ref().map_or(true, |(runs, _)| runs.iter().any(|result| result.run.finding.is_some()))
        };
        let mut results = Vec::new();
        seeds::search(0..=jobs.len() as u64, self.threads, &run, &failed, &mut |runs| results.push(runs));
        results.into_iter().collect()
    }
}

impl SearchResult {
    /// Adds a point to `growth`, sparsely enough to keep the list small.
    fn record_growth(&mut self) {
        let last_runs = self.growth.last().map_or(0, |(runs, _)| *runs);
        if self.runs - last_runs >= (self.runs / 100).max(JOBS_PER_ROUND as u64 / 2) {
            self.growth.push((self.runs, self.edges));
        }
    }

    /// The coverage marks that no run reached.
    pub fn missed(&self, names: &'static [&'static str]) -> Vec<&'static str> {
        let missed = |(bit, _): &(usize, _)| self.marks >> bit & 1 == 0;
        names.iter().enumerate().filter(missed).map(|(_, name)| *name).collect()
    }

    fn add(&mut self, job_result: &JobResult) {
        self.marks |= job_result.run.marks;
        if job_result.whole {
            self.runs += 1
        } else {
            self.futures += 1
        }
        self.undecided += u64::from(job_result.run.undecided.is_some());
        let stats = &job_result.figures;
        self.events += stats.events;
        self.messages += stats.messages;
        self.operations += stats.operations as u64;
        self.simulated += stats.simulated;
    }
}
