//! `--failed`: finds the failures that no later execution has cleared, and the jobs that repeat them.
//!
//! Only a pass of the same case, with the same seed and the same overrides, clears a failure.

use std::collections::{BTreeMap, BTreeSet};

use crate::suite::case::Case;
use crate::suite::error::SuiteError;
use crate::suite::file::Suite;
use crate::suite::job::Job;
use crate::suite::record::{CaseRecord, CaseStatus, PastExecutions};
use crate::suite::selection::Selection;

/// The jobs for `--failed`, with notes on failures that cannot be repeated exactly.
#[derive(Debug, Default)]
pub struct Failures {
    /// The jobs that repeat the failures.
    pub jobs: Vec<Job>,
    /// Messages about changed, removed or filtered-out failures.
    pub notes: Vec<String>,
}

impl Selection {
    /// The selected failures, each with its original seed and overrides. If a failed case no longer
    /// exists it may have been renamed, so cases that never ran are added.
    ///
    /// # Errors
    /// As [`Selection::jobs`].
    pub fn failures(&self, suite: &Suite, past: &PastExecutions) -> Result<Failures, SuiteError> {
        let cases = suite.all_cases();
        let mut rerun = Failures::default();
        let mut removed_ids = BTreeSet::new();
        let mut left_out = 0;
        let other_shard_ids = self.ids_of_other_shards(suite)?;
        for record in uncleared(&cases, past) {
            let Some((case, number)) = find_case(&cases, &record.id) else {
                removed_ids.insert(&record.id);
                continue;
            };
            let is_in_other_shard = match self.shard.zip(record.options.shard) {
                Some((current, old)) if current.count == old.count => current != old,
                _ => other_shard_ids.contains(&record.id),
            };
            let mut jobs = if !is_in_other_shard && self.may_match(case) {
                self.repeat(suite, case, number, record)?
            } else {
                Vec::new()
            };
            jobs.retain(|job| self.matches(job));
            if jobs.is_empty() {
                left_out += 1;
            } else if jobs.iter().all(|job| job.fingerprint() != record.fingerprint) {
                rerun.notes.push(format!("`{}` has changed since it failed as: {}", record.id, record.command));
            } else if !record.options.set.is_empty() {
                rerun.notes.push(format!("`{}` runs as it failed, with{}", record.id, record.set_flags()));
            }
            rerun.jobs.extend(jobs);
        }
        rerun.notes.extend(removed_ids.iter().map(|id| format!("`{id}` has failed, but is no longer in the suite")));
        rerun
            .notes
            .extend((left_out > 0).then(|| format!("failures that the filters or the shard leave out: {left_out}")));
        if !removed_ids.is_empty() || (rerun.jobs.is_empty() && left_out == 0) {
            // This also refuses filters that match nothing.
            let ran: BTreeSet<&str> = past.results().filter_map(|it| Some(&*find_case(&cases, &it.id)?.0.id)).collect();
            rerun.jobs.extend(
                self.jobs(suite)?.into_iter().filter(|job| !removed_ids.is_empty() && !ran.contains(&*job.case_id)),
            );
        }
        let mut seen = BTreeSet::new();
        rerun.jobs.retain(|job| seen.insert((job.id.clone(), job.fingerprint())));
        rerun.jobs.sort_by_key(|job| job.exclusive);
        Ok(rerun)
    }

    /// The job that has failed; or its whole series, if the case is deterministic or `--times` asks for one.
    fn repeat(
        &self,
        suite: &Suite,
        case: &Case,
        number: Option<u32>,
        record: &CaseRecord,
    ) -> Result<Vec<Job>, SuiteError> {
        let mut set = record.options.set.clone();
        set.retain(|(key, _)| self.set.iter().all(|(new, _)| new != key));
        set.extend(self.set.iter().cloned());
        let shard = self.shard.or(record.options.shard);
        let mut job = Selection { set, shard, ..self.clone() }.prepare(case, suite)?;
        let index = number.unwrap_or(1).saturating_sub(1);
        job.seed = record.seed.wrapping_sub(u64::from(index) * job.seed_distance());
        if job.is_deterministic() {
            job.settings.times = Some(job.settings.times.unwrap_or(2).max(index + 1));
        } else if number.is_some() || self.times.is_none() {
            return Ok(vec![Job { id: record.id.clone(), ..job.repetition(self.seed, index) }]);
        }
        Ok(job.repetitions(self.seed))
    }

    fn ids_of_other_shards(&self, suite: &Suite) -> Result<BTreeSet<String>, SuiteError> {
        if self.shard.is_none() {
            return Ok(BTreeSet::new());
        }
        let ids = |jobs: Vec<Job>| BTreeSet::from_iter(jobs.into_iter().map(|job| job.id));
        Ok(&ids(Selection { shard: None, ..self.clone() }.jobs(suite)?) - &ids(self.jobs(suite)?))
    }
}

/// The latest failure of each case, seed and overrides, unless a later execution has cleared it. They
/// are in the order of the executions.
fn uncleared<'p>(cases: &BTreeMap<String, Case>, past: &'p PastExecutions) -> Vec<&'p CaseRecord> {
    /// Its index in `past`, its record, and how many passes each later execution has.
    type OpenFailure<'p> = ((usize, usize), &'p CaseRecord, BTreeMap<usize, u32>);
    let mut open: BTreeMap<_, OpenFailure<'p>> = BTreeMap::new();
    for (index @ (execution, _), record) in past.attempted() {
        let case = find_case(cases, &record.id).map(|(case, _)| case);
        let overrides = BTreeMap::from_iter(record.options.set.iter().cloned());
        let key = (case.map_or(&record.id, |case| &case.id).clone(), record.seed, overrides);
        if record.status != CaseStatus::Passed {
            open.insert(key, (index, record, BTreeMap::new()));
        } else if let Some((_, failed, passes)) =
            open.get_mut(&key).filter(|((failed_in, _), ..)| *failed_in != execution)
        {
            // If repetition N of a deterministic case failed, clearing it takes N passes.
            let series = find_case(cases, &failed.id).filter(|(case, _)| case.settings.deterministic == Some(true));
            let passes = passes.entry(execution).or_default();
            *passes += 1;
            if *passes >= series.and_then(|(_, number)| number).unwrap_or(1) {
                open.remove(&key);
            }
        }
    }
    let in_order: BTreeMap<_, _> = open.into_values().map(|(index, record, _)| (index, record)).collect();
    in_order.into_values().collect()
}

/// The case of a job's id, and the number of the repetition if it is one.
fn find_case<'c>(cases: &'c BTreeMap<String, Case>, id: &str) -> Option<(&'c Case, Option<u32>)> {
    cases.get(id).map(|case| (case, None)).or_else(|| {
        let (case, number) = id.rsplit_once('/')?;
        Some((cases.get(case)?, Some(number.parse().ok().filter(|number| *number <= crate::suite::case::MAX_TIMES)?)))
    })
}
