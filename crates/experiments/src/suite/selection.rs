//! Chooses the jobs of an execution: filters, the covering set of each matrix, and shards.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::suite::case::{Case, CaseSettings};
use crate::suite::error::SuiteError;
use crate::suite::execution::Execution;
use crate::suite::file::Suite;
use crate::suite::job::Job;
use crate::suite::record::{GivenOptions, PastExecutions, is_repetition};

/// Which cases to run, and what the command line changes in them.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// A case must have one of these in its id. If there are none, every case does.
    pub filters: Vec<String>,
    /// Whether filters are whole ids. Those can name any combination of a matrix.
    pub exact: bool,
    /// A case must have none of these in its id.
    pub skip: Vec<String>,
    /// A case must have one of these tags, if there are any.
    pub tags: Vec<String>,
    /// A case must have none of these tags.
    pub skip_tags: Vec<String>,
    /// The part of the cases that is run here.
    pub shard: Option<Shard>,
    /// The first seed of the cases that have none of their own.
    pub seed: Option<u64>,
    /// Replaces `times` of every case.
    pub times: Option<u32>,
    /// Replaces `retries` of every case.
    pub retries: Option<u32>,
    /// Overrides for every plan.
    pub set: Vec<(String, String)>,
}

impl Selection {
    /// The jobs in the order in which they start: those that run in parallel, then the exclusive ones.
    ///
    /// # Errors
    /// If a plan is wrong, or the filters match nothing.
    pub fn jobs(&self, suite: &Suite) -> Result<Vec<Job>, SuiteError> {
        let mut cases = suite.cases.clone();
        for matrix in &suite.matrices {
            let total = |job: Job| job.estimate.saturating_mul(job.repetitions(None).len() as u32);
            let chosen = matrix.choose(&|case| self.prepare(case, suite).map(total))?;
            let is_named = |id: &str| self.exact && self.filters.iter().any(|it| is_repetition(it, id));
            let wanted = matrix.combinations.iter().filter(|it| chosen.contains(it) || is_named(&matrix.case_id(it)));
            cases.extend(wanted.map(|combination| matrix.case(combination)));
        }
        if let Some(tag) = self.tags.iter().find(|tag| !cases.iter().any(|case| case.settings.tags.contains(tag))) {
            return Err(SuiteError::Usage(format!("no case has the tag `{tag}`")));
        }
        let mut jobs = Vec::new();
        for case in cases.iter().filter(|case| self.may_match(case)) {
            jobs.extend(self.prepare(case, suite)?.repetitions(self.seed).into_iter().filter(|job| self.matches(job)));
        }
        if jobs.is_empty() {
            return Err(SuiteError::Usage("the filters match no case; `--dry-run` without them lists all".into()));
        }
        jobs.sort_by_key(|job| job.exclusive);
        Ok(match self.shard {
            Some(shard) => shard.take(jobs),
            None => jobs,
        })
    }

    /// The jobs of [`Selection::failures`].
    ///
    /// # Errors
    /// As [`Selection::jobs`].
    pub fn failed_jobs(&self, suite: &Suite, past: &PastExecutions) -> Result<Vec<Job>, SuiteError> {
        Ok(self.failures(suite, past)?.jobs)
    }

    /// The jobs for `--resume`. Omitted `--set`, `--times` and `--seed` options are taken from the
    /// latest resumable execution.
    ///
    /// # Errors
    /// As [`Selection::jobs`].
    pub fn resumed_jobs(&self, suite: &Suite, past: &PastExecutions) -> Result<Vec<Job>, SuiteError> {
        let requested_jobs = self.jobs(suite)?;
        let with_old_options = |old: &GivenOptions| {
            let set = if self.set.is_empty() { old.set.clone() } else { self.set.clone() };
            Selection { set, times: self.times.or(old.times), seed: self.seed.or(old.seed), ..self.clone() }.jobs(suite)
        };
        // Ignore executions interrupted before the last finished one.
        let recent = past
            .executions
            .iter()
            .rev()
            .take_while(|(_, it)| it.finished.is_none() || !it.has_cases_of(&requested_jobs));
        let unfinished = recent.filter(|(_, record)| record.finished.is_none());
        for old in unfinished.filter_map(|(_, record)| record.cases.iter().max_by_key(|case| case.options.set.len())) {
            match with_old_options(&old.options) {
                Ok(jobs) if Execution::can_resume(&jobs, past) => return Ok(jobs),
                _ if Execution::can_resume(&requested_jobs, past) => break,
                _ => {}
            }
        }
        Ok(requested_jobs)
    }

    pub(crate) fn prepare(&self, case: &Case, suite: &Suite) -> Result<Job, SuiteError> {
        let set = if case.settings.is_seed_search() { Vec::new() } else { self.set.clone() };
        let options = GivenOptions { set: set.clone(), seed: self.seed, times: self.times, shard: self.shard };
        let over = CaseSettings { set, times: self.times, retries: self.retries, ..CaseSettings::default() };
        let case = Case { id: case.id.clone(), settings: case.settings.clone().overlay(&over) };
        Ok(Job { options, ..Job::prepare(&case, &suite.file)? })
    }

    /// A pre-filter that needs no plan, so that a broken plan fails only selections that include
    /// it.
    pub(crate) fn may_match(&self, case: &Case) -> bool {
        let has = |tag: &String| case.settings.tags.contains(tag);
        let is_named = |filter: &String| {
            let without_number = filter.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches('/');
            case.id.contains(without_number)
        };
        (self.filters.is_empty() || self.filters.iter().any(is_named))
            && !self.skip.iter().any(|text| self.filter_matches(text, &case.id))
            && (self.tags.is_empty() || self.tags.iter().any(has))
            && !self.skip_tags.iter().any(has)
    }

    pub(crate) fn matches(&self, job: &Job) -> bool {
        let names = |text: &String| self.filter_matches(text, &job.id) || self.filter_matches(text, &job.case_id);
        (self.filters.is_empty() || self.filters.iter().any(names)) && !self.skip.iter().any(names)
    }

    fn filter_matches(&self, text: &str, id: &str) -> bool {
        if self.exact { id == text } else { id.contains(text) }
    }
}

/// One of several parts of a suite that take about the same time: `2/5`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// From 1.
    number: usize,
    pub(crate) count: usize,
}

impl Shard {
    /// Returns this shard's jobs. Jobs are assigned longest first to the least loaded shard.
    /// Repetitions of a deterministic case stay together, because they are compared.
    fn take(self, mut jobs: Vec<Job>) -> Vec<Job> {
        let unit = |job: &Job| if job.is_deterministic() { job.case_id.clone() } else { job.id.clone() };
        let mut units: BTreeMap<String, Duration> = BTreeMap::new();
        jobs.iter().for_each(|job| *units.entry(unit(job)).or_default() += job.estimate);
        let mut units = Vec::from_iter(units);
        units.sort_by_key(|(_, time)| std::cmp::Reverse(*time));
        let mut loads = vec![Duration::ZERO; self.count.min(units.len())];
        units.retain(|(_, time)| {
            let least_loaded = (0..loads.len()).min_by_key(|shard| loads[*shard]).unwrap_or_default();
            loads[least_loaded] += *time;
            least_loaded + 1 == self.number
        });
        let assigned = BTreeMap::from_iter(units);
        jobs.retain(|job| assigned.contains_key(&unit(job)));
        jobs
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let numbers = text.split_once('/').and_then(|(number, count)| number.parse().ok().zip(count.parse().ok()));
        let valid = numbers.filter(|(number, count)| (1..=*count).contains(number));
        valid.map(|(number, count)| Shard { number, count }).ok_or("expected M/N with M from 1 to N, like `2/5`".into())
    }
}
