//! Hunting in the simulated world: cases of one seed after another on all cores, until something is
//! found or the time is over.
//!
//! One world a thread, nothing shared. Jobs come in rounds: those of a round depend on what the
//! rounds before it showed, never on how the threads took turns, so what a seed gives does not
//! depend on how many threads there are.

use std::sync::Arc;
use std::time::{Duration, Instant};

use history::Operation;
use sim::World;
use sim::explore::{Case, Done, Finding, Guide, Job, Judgement, Scope, Specimen};

use deadline::WithDeadline;
use runner::Stop;
use runner::machine::thread_cpu;
use runner::seeds::{self, SeedJob};

mod deadline;

/// Jobs of a round: enough to keep a few threads busy.
const ROUND: usize = 32;

/// So many undecided histories are looked at again. There is one in some hundred thousand runs.
const DOUBTS: usize = 8;

/// What to hunt, and for how long.
pub struct SimulationSearch<'a> {
    /// The protocol.
    pub specimen: &'a (dyn Specimen + Sync),
    /// What its cases have in common.
    pub scope: Scope,
    /// The seed of the first case; the next has the next.
    pub first_seed: u64,
    /// At most so many runs.
    pub runs: u64,
    /// At most so long.
    pub time: Duration,
    /// At most so much processor time, of all threads together.
    pub cpu: Duration,
    /// Whether to end when every rare path was taken that the protocol speaks of.
    pub until_marks: bool,
    /// How many threads.
    pub threads: usize,
    /// Whether the user wants an end.
    pub stop: &'a Stop,
}

/// What a hunt did.
#[derive(Clone, Debug, Default)]
pub struct SearchResult {
    /// Whole runs that came to their end.
    pub runs: u64,
    /// Further futures of rare states in such runs.
    pub futures: u64,
    /// Events in them.
    pub events: u64,
    /// Messages in them.
    pub messages: u64,
    /// Operations of clients in them.
    pub operations: u64,
    /// Simulated time in them.
    pub simulated: Duration,
    /// Runs and futures of which nobody knows whether clients saw what they may see.
    pub undecided: u64,
    /// Some of them, with what clients saw.
    doubts: Vec<(Case, Vec<Operation>)>,
    /// Edges between abstract states that servers went over.
    pub edges: usize,
    /// Rare paths that were taken, a bit for each of [`Specimen::marks`].
    pub marks: u64,
    /// How the edges grew: after so many runs, so many.
    pub growth: Vec<(u64, usize)>,
    /// How long the hunt took.
    pub took: Duration,
    /// How much processor time the runs took, of all threads together.
    pub cpu: Duration,
    /// The failing case of the lowest seed among those that were run, and what it showed.
    pub found: Option<(Case, Finding)>,
}

impl SimulationSearch<'_> {
    /// Hunts. `progress` is called about every second with what was done so far.
    ///
    /// # Errors
    /// What is wrong with the settings of the protocol.
    pub fn run(&self, progress: &mut dyn FnMut(&SearchResult)) -> Result<SearchResult, String> {
        let began = Instant::now();
        let (mut result, mut guide, mut told) = (SearchResult::default(), Guide::default(), began);
        let mut index = 0;
        while result.runs < self.runs && result.found.is_none() && !self.is_over(began, &result) {
            let size = (self.runs - result.runs).min(ROUND as u64);
            let seeds = index..index + size;
            let jobs = seeds.map(|index| guide.job(self.first_seed.wrapping_add(index), &self.scope, self.specimen));
            let jobs: Vec<Job> = jobs.collect();
            for (done, cpu) in self.round(&jobs, began)? {
                result.cpu += cpu;
                for done in done {
                    result.add(&done);
                    guide.learn(&done);
                    if let Some(history) = done.run.undecided.filter(|_| result.doubts.len() < DOUBTS) {
                        result.doubts.push((done.case.clone(), history));
                    }
                    if let Some(finding) = done.run.finding.filter(|_| result.found.is_none()) {
                        result.found = Some((done.case, finding));
                    }
                }
            }
            index += size;
            result.edges = guide.edges();
            result.grow();
            result.took = began.elapsed();
            if told.elapsed() >= Duration::from_secs(1) {
                told = Instant::now();
                progress(&result);
            }
        }
        self.settle(&mut result);
        Ok(SearchResult { took: began.elapsed(), ..result })
    }

    /// Takes the time for what was left undecided, if nothing else was found.
    fn settle(&self, result: &mut SearchResult) {
        for (case, history) in std::mem::take(&mut result.doubts) {
            if result.found.is_some() || self.stop.is_set() || result.cpu >= self.cpu {
                return;
            }
            let judgement = self.specimen.judge_patiently(&history);
            result.undecided -= u64::from(judgement != Judgement::Undecided);
            if let Judgement::Broken(finding) = judgement {
                result.found = Some((case, finding));
            }
        }
    }

    fn is_over(&self, began: Instant, result: &SearchResult) -> bool {
        let names = self.specimen.marks();
        let marked = self.until_marks && result.missed(names).is_empty();
        marked || self.stop.is_set() || began.elapsed() >= self.time || result.cpu >= self.cpu
    }

    /// Runs the jobs on all threads, in order, and stops early after one that failed. What was run
    /// is a prefix of the jobs.
    fn round(&self, jobs: &[Job], began: Instant) -> Result<Vec<(Vec<Done>, Duration)>, String> {
        let (stop, time) = (self.stop.clone(), self.time);
        // A run of a large cluster takes minutes: nobody has to wait for its end.
        let is_late = Arc::new(move || stop.is_set() || began.elapsed() >= time);
        let specimen = WithDeadline { specimen: self.specimen, is_late: is_late.clone() };
        let run = |job: &SeedJob<'_>| {
            let job = jobs.get(job.seed as usize).filter(|_| !is_late())?;
            let before = thread_cpu();
            let mut runs = job.run(&specimen);
            let is_whole = |done: &Done| done.run.finding.as_ref().is_none_or(|found| found.by != World::CUT_SHORT);
            runs.iter_mut().for_each(|runs| runs.retain(is_whole));
            Some(runs.map(|runs| (runs, thread_cpu().saturating_sub(before))))
        };
        let failed = |runs: &Result<(Vec<Done>, Duration), String>| {
            runs.as_ref().map_or(true, |(runs, _)| runs.iter().any(|done| done.run.finding.is_some()))
        };
        let mut done = Vec::new();
        seeds::search(0..=jobs.len() as u64, self.threads, &run, &failed, &mut |runs| done.push(runs));
        done.into_iter().collect()
    }
}

impl SearchResult {
    /// Notes how the edges grew: seldom enough to stay a small list, and evenly.
    fn grow(&mut self) {
        let since = self.growth.last().map_or(0, |(runs, _)| *runs);
        if self.runs - since >= (self.runs / 100).max(ROUND as u64 / 2) {
            self.growth.push((self.runs, self.edges));
        }
    }

    /// Those of the rare paths that no run took.
    pub fn missed(&self, names: &'static [&'static str]) -> Vec<&'static str> {
        let missed = |(place, _): &(usize, _)| self.marks >> place & 1 == 0;
        names.iter().enumerate().filter(missed).map(|(_, name)| *name).collect()
    }

    fn add(&mut self, done: &Done) {
        self.marks |= done.run.marks;
        match done.whole {
            true => self.runs += 1,
            false => self.futures += 1,
        }
        self.undecided += u64::from(done.run.undecided.is_some());
        let figures = &done.figures;
        self.events += figures.events;
        self.messages += figures.messages;
        self.operations += figures.operations as u64;
        self.simulated += figures.simulated;
    }
}
