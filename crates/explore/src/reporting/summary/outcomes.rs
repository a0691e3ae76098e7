//! The part of a search's summary that counts how its runs have ended.

use std::collections::BTreeMap;

use experiments::run_index::SearchProgress;
use report::UntestedList;
use serde::Serialize;

use super::api::is_repeated;
use super::{reason_signature, tally};
use crate::reporting::failed_runs::FailedRun;
use crate::search_run::{Outcome, SearchRun};

/// How many runs have passed and failed, and why the others have no verdict.
#[derive(Clone, Debug, Default, Serialize)]
pub struct OutcomeSummary {
    /// All runs, without those for minimising.
    pub runs: usize,
    /// The runs that passed.
    pub passed: usize,
    /// The runs that failed.
    pub failed: usize,
    /// Each of them, once the search has ended.
    pub(crate) failed_runs: Vec<FailedRun>,
    /// What was asked for and not tested, once the search has ended.
    pub untested: UntestedList,
    /// How many runs had no verdict, by reason.
    pub undecided: BTreeMap<String, usize>,
    /// Each of those reasons as its first run has given it, with the real numbers.
    #[serde(skip)]
    pub(super) first_reasons: BTreeMap<String, String>,
    /// How many runs had each warning, such as a loss that the plan allows.
    pub(super) warnings: BTreeMap<String, usize>,
    /// The warnings about the plan's settings.
    pub(super) plan_warnings: Vec<String>,
    /// Why no run can have a verdict, if that has stopped the search.
    pub(super) stop_reasons: Vec<String>,
    /// Set until the search has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<SearchProgress>,
    /// The folder of the run that is kept for each reason and each warning.
    #[serde(skip)]
    pub(super) examples: BTreeMap<String, String>,
    /// The runs that had no verdict because of a dropped size or an excused failure.
    #[serde(skip)]
    pub(super) dropped_runs: usize,
    /// What only runs without a verdict have tried or shown, so that the search cannot pass.
    #[serde(skip)]
    pub(super) lost_result: Option<String>,
}

impl OutcomeSummary {
    pub(super) fn new(runs: &[SearchRun], plan_warnings: &[String], stop_reasons: &[String]) -> OutcomeSummary {
        let is_dropped = |run: &&SearchRun| run.failure.dropped_size.is_some() || !run.excused.is_empty();
        OutcomeSummary {
            runs: runs.len(),
            passed: runs.iter().filter(|run| run.outcome == Outcome::Passed).count(),
            failed: runs.iter().filter(|run| matches!(run.outcome, Outcome::Failed(_))).count(),
            failed_runs: Vec::new(),
            untested: UntestedList::default(),
            undecided: tally(runs.iter().filter_map(|run| reason_signature(&run.outcome))),
            first_reasons: runs.iter().rev().filter_map(reason_by_signature).collect(),
            warnings: tally(runs.iter().flat_map(|run| run.warnings.clone())),
            plan_warnings: plan_warnings.to_vec(),
            stop_reasons: stop_reasons.to_vec(),
            progress: None,
            examples: examples(runs),
            dropped_runs: runs.iter().filter(is_dropped).filter(|run| run.symptoms().next().is_none()).count(),
            lost_result: lost_result(runs),
        }
    }

    pub(super) fn have_most_passed(&self) -> bool {
        self.passed * 2 + self.dropped_runs > self.runs
    }
}

fn lost_result(runs: &[SearchRun]) -> Option<String> {
    let mut findings = runs.iter().flat_map(|run| &run.api.findings);
    if let Some(finding) = findings.find(|finding| !is_repeated(finding, runs)) {
        return Some(format!("a run without a verdict has shown that {}", finding.location));
    }
    let has_faults = |run: &&SearchRun| !run.case.faults.is_empty() || !run.case.broken_operations().is_empty();
    let with_faults = runs.iter().filter(has_faults).filter(|run| run.failure.dropped_size.is_none());
    let reasons: Vec<&str> = with_faults.map(SearchRun::undecided_reason).collect::<Option<_>>()?;
    Some(format!("no run with faults has had a verdict: {}", reasons.first()?))
}

fn reason_by_signature(run: &SearchRun) -> Option<(String, String)> {
    const MAX_CHARACTERS: usize = 240;
    let (Outcome::Undecided(reason) | Outcome::Error(reason)) = &run.outcome else { return None };
    Some((reason_signature(&run.outcome)?, base::draw::shorten(reason.lines().next()?, MAX_CHARACTERS)))
}

fn examples(runs: &[SearchRun]) -> BTreeMap<String, String> {
    let mut examples = BTreeMap::new();
    for run in runs {
        let texts = run.warnings.iter().cloned().chain(reason_signature(&run.outcome));
        examples.extend(texts.filter_map(|text| Some((text, run.folder_name.clone()?))));
    }
    examples
}
