//! The results of an evaluation: the content of `evaluation.json`.

use std::path::Path;

use serde::Serialize;

use crate::suite::error::SuiteError;
use crate::suite::record::{self, CaseRecord, CaseStatus};
use crate::suite::render::{self, show_seconds};

/// The version of `evaluation.json`.
const VERSION: u32 = 1;

/// What the cases of a suite caught.
#[derive(Clone, Debug, Serialize)]
pub struct Evaluation {
    version: u32,
    /// The name of the suite.
    pub name: String,
    /// Whether the other cases were skipped once a mutant was caught.
    pub first_only: bool,
    /// The cases on unchanged code.
    pub cases: Vec<BaselineCase>,
    /// The planted bugs or the patches.
    pub mutants: Vec<Mutant>,
}

/// The runs of one case on unchanged code.
#[derive(Clone, Debug, Serialize)]
pub struct BaselineCase {
    /// The id of the case.
    pub id: String,
    /// One for each round.
    pub runs: Vec<CaseRecord>,
}

/// A planted bug or a patch, and how the cases ended with it.
#[derive(Clone, Debug, Serialize)]
pub struct Mutant {
    /// `raft-kv/stale-read`, or the name of the patch.
    pub name: String,
    /// What a planted bug does.
    pub about: String,
    /// Why the patched code does not build.
    pub build_error: Option<String>,
    /// The cases that ran against it, in the order of the suite.
    pub trials: Vec<CaseRecord>,
}

base::named_enum! {
    /// The outcome for a mutant.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum MutantStatus {
        /// A case failed.
        Caught => "caught",
        /// Every case passed.
        Missed => "missed",
        /// No case failed, but one was undecided or could not be run.
        Inconclusive => "inconclusive",
        /// It does not build, or no case could run against it.
        Untested => "untested",
    }
}

impl BaselineCase {
    pub(super) fn new(runs: &[CaseRecord]) -> BaselineCase {
        BaselineCase { id: runs[0].id.clone(), runs: runs.to_vec() }
    }

    /// How many of its runs passed.
    pub fn passed(&self) -> usize {
        self.runs.iter().filter(|run| run.status == CaseStatus::Passed).count()
    }

    /// Whether all of its runs passed.
    pub fn is_stable(&self) -> bool {
        self.passed() == self.runs.len()
    }

    /// How it is flaky or broken; `None` if it is stable.
    pub fn problem(&self) -> Option<String> {
        let bad = self.runs.iter().find(|run| run.status.is_bad())?;
        let kind = if self.passed() > 0 { "flaky" } else { "broken" };
        Some(format!("{kind}, passed {} of {} times: {}", self.passed(), self.runs.len(), bad.headline()))
    }
}

impl Mutant {
    pub(super) fn new(name: String, about: &str) -> Mutant {
        Mutant { name, about: about.into(), build_error: None, trials: Vec::new() }
    }

    /// The outcome, derived from the trials.
    pub fn status(&self) -> MutantStatus {
        match self.trials.iter().any(|trial| trial.status == CaseStatus::Error) {
            _ if self.first_catch().is_some() => MutantStatus::Caught,
            _ if self.trials.is_empty() => MutantStatus::Untested,
            true => MutantStatus::Inconclusive,
            false => MutantStatus::Missed,
        }
    }

    /// The first failed case, and the summed seconds of all trials up to and including it.
    pub fn first_catch(&self) -> Option<(&CaseRecord, f64)> {
        let catch_index = self.trials.iter().position(|trial| trial.status == CaseStatus::Failed)?;
        Some((
            &self.trials[catch_index],
            self.trials[..=catch_index].iter().filter_map(|trial| trial.search_seconds.or(trial.seconds)).sum(),
        ))
    }

    /// The case that decided its status and how, or why it does not build.
    pub fn explanation(&self) -> String {
        let first = |status| self.trials.iter().find(|trial| trial.status == status);
        match (first(CaseStatus::Failed).or(first(CaseStatus::Error)), &self.build_error) {
            (Some(trial), _) => match &trial.violation {
                Some(violation) => format!("{}: invalid: {violation}", trial.id),
                None => format!("{}: {}", trial.id, trial.headline()),
            },
            (None, Some(error)) => format!("it does not build: {}", error.lines().next().unwrap_or_default()),
            (None, None) => String::new(),
        }
    }

    pub(crate) fn trial(&self, case: &str) -> Option<&CaseRecord> {
        self.trials.iter().find(|trial| trial.id == case)
    }
}

impl Evaluation {
    pub(super) fn new(name: &str, cases: Vec<BaselineCase>, first_only: bool) -> Evaluation {
        Evaluation { version: VERSION, name: name.into(), first_only, cases, mutants: Vec::new() }
    }

    /// `(caught, total)` mutants, excluding mutants that do not build.
    pub fn score(&self) -> (usize, usize) {
        let caught = self.mutants.iter().filter(|mutant| mutant.status() == MutantStatus::Caught).count();
        (caught, self.mutants.iter().filter(|mutant| mutant.build_error.is_none()).count())
    }

    /// The score in words: `12 of 38 caught (32 %)`.
    pub fn headline(&self) -> String {
        let (caught, all) = self.score();
        format!("{caught} of {all} caught ({:.0} %)", 100.0 * caught as f64 / all.max(1) as f64)
    }

    /// How long the stable cases take on unchanged code, in words.
    pub fn duration(&self) -> String {
        let stable = self.cases.iter().filter(|case| case.is_stable());
        let mean =
            |case: &BaselineCase| case.runs.iter().filter_map(|run| run.seconds).sum::<f64>() / case.runs.len() as f64;
        let seconds = stable.clone().map(mean).fold(0.0, |sum, seconds| sum + seconds);
        format!("one after another, the stable cases ({}) take {}", stable.count(), show_seconds(seconds))
    }

    /// The ids of the stable cases that caught no mutant; with `first_only`, no new mutant.
    pub fn idle_cases(&self) -> Vec<&str> {
        let catches =
            |id: &str| self.mutants.iter().any(|it| it.trial(id).is_some_and(|it| it.status == CaseStatus::Failed));
        self.cases.iter().filter(|case| case.is_stable() && !catches(&case.id)).map(|case| case.id.as_str()).collect()
    }

    /// The heading of the list of [`Evaluation::idle_cases`].
    pub fn idle_heading(&self) -> &'static str {
        if self.first_only { "Cases that caught nothing new" } else { "Cases that caught nothing" }
    }

    pub(super) fn save(&self, folder: &Path) -> Result<(), SuiteError> {
        let mut json = serde_json::json!(self);
        (json["caught"], json["total"]) = (self.score().0.into(), self.score().1.into());
        json["idle_cases"] = self.idle_cases().into();
        for (index, mutant) in self.mutants.iter().enumerate() {
            json["mutants"][index]["status"] = mutant.status().name().into();
            json["mutants"][index]["seconds_to_catch"] = mutant.first_catch().map(|(_, seconds)| seconds).into();
        }
        record::replace(folder, "evaluation.json", &format!("{json:#}\n"))?;
        Ok(record::replace(folder, "report.html", &render::evaluation::page(self))?)
    }
}
