//! The result of a search: `summary.json`, its verdict, and the lines that a terminal shows.
//!
//! Its parts are `outcomes`, `costs`, `coverage` and `api`. In JSON, their keys stand side by side.

mod api;
mod costs;
mod coverage;
mod outcomes;

use std::collections::BTreeMap;
use std::path::Path;

use experiments::run_index::SearchProgress;
use report::{UntestedList, Verdict};
use runner::folder::short_path;
use serde::Serialize;

use self::api::ApiSummary;
use self::costs::CostSummary;
use crate::coverage::Coverage;
use crate::reporting::failure::Failure;
use crate::reporting::test_command::TestCommandSummary;
use crate::reporting::{failed_runs, untested};
use crate::running::CaseRunner;
use crate::search_run::{Outcome, SearchRun};
use crate::space::{BasePlan, FailureModel};

pub use coverage::CoverageSummary;
pub use outcomes::OutcomeSummary;

/// The results of a search, including its earlier sessions if it was resumed.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ExploreSummary {
    /// The version of this format.
    pub format: u32,
    /// `invalid` if a run has failed, `valid` if the exit code is 0, and otherwise `unknown`.
    pub verdict: String,
    /// The plan's name.
    pub name: String,
    /// The release of assize, with its commit.
    pub(crate) version: String,
    /// The search's folder.
    pub folder: String,
    /// The failure model.
    pub fault_kinds: Vec<String>,
    /// How the runs have ended.
    #[serde(flatten)]
    pub outcomes: OutcomeSummary,
    #[serde(flatten)]
    costs: CostSummary,
    /// What the runs have tested.
    #[serde(flatten)]
    pub coverage: CoverageSummary,
    #[serde(flatten)]
    pub(crate) tests: TestCommandSummary,
    /// The errors of the actions that have mostly failed.
    pub failed_actions: Vec<String>,
    /// How many runs had each failure that is known, or fixed by now. They are not among `failed`.
    pub excused: BTreeMap<String, usize>,
    #[serde(flatten)]
    pub(crate) api: ApiSummary,
    /// The groups of failed runs.
    pub failures: Vec<Failure>,
}

pub(super) fn faults_by_kind(model: &FailureModel, runs: &[SearchRun]) -> BTreeMap<String, usize> {
    let drawn = runs.iter().flat_map(|run| run.case.effective_faults()).map(|fault| fault.kind.to_string());
    let of_workload = runs.iter().flat_map(|run| &run.api.hits).map(|hit| hit.kind.clone());
    model.all_kinds().map(|kind| (kind.to_string(), 0)).chain(tally(drawn.chain(of_workload))).collect()
}

impl ExploreSummary {
    pub(crate) fn new(
        plan: &BasePlan,
        folder: &Path,
        runs: &[SearchRun],
        coverage: &Coverage,
        stop_reasons: &[String],
    ) -> ExploreSummary {
        let summary = ExploreSummary {
            format: 1,
            verdict: String::new(),
            name: plan.name.clone(),
            version: base::release::description().into(),
            folder: short_path(folder),
            fault_kinds: plan.faults.all_kinds().map(|kind| kind.to_string()).collect(),
            outcomes: OutcomeSummary::new(runs, &plan.warnings, stop_reasons),
            costs: CostSummary::new(plan, runs, coverage),
            coverage: CoverageSummary::new(plan, runs, coverage),
            tests: TestCommandSummary::new(plan, runs, coverage),
            failed_actions: failed_actions(runs),
            excused: tally(runs.iter().flat_map(|run| run.excused.clone())),
            api: ApiSummary::new(plan, folder, runs, coverage),
            failures: Vec::new(),
        };
        ExploreSummary { verdict: summary.verdict_name().into(), ..summary }
    }

    pub(crate) fn add_api(&mut self, runner: &CaseRunner<'_>) {
        if runner.plan.api.is_tested {
            self.api.add_record(&base::thread::lock(&runner.api_record), &runner.plan.api, &self.folder);
        }
    }

    pub(crate) fn add_plain_run(&mut self, has_passed: Option<bool>) {
        self.tests.passed_plain_run = has_passed;
        self.verdict = self.verdict_name().into();
    }

    pub(crate) fn add_untested(&mut self, untested: UntestedList) {
        self.outcomes.untested = untested;
        self.verdict = self.verdict_name().into();
    }

    /// A search cannot pass before it has ended.
    pub(crate) fn mark_unfinished(&mut self, progress: SearchProgress) {
        self.outcomes.progress = Some(progress);
        self.verdict = self.verdict_name().into();
    }

    fn verdict_name(&self) -> &'static str {
        ["valid", "invalid", "unknown"][usize::from(self.exit_code())]
    }

    /// 1 if a run failed. 0 if most runs passed, all that was asked for was tested and, unless the failure
    /// model is empty, some fault had an effect. Otherwise 2, and also without a failover that the plan demands.
    pub fn exit_code(&self) -> u8 {
        self.outcomes.untested.verdict(self.verdict_of_findings()).exit_code()
    }

    /// Whether its runs show that a saved failure is gone, whatever else they have left untested.
    pub fn clears_saved_failure(&self) -> bool {
        self.outcomes.failed == 0
            && self.outcomes.stop_reasons.is_empty()
            && self.outcomes.have_most_passed()
            && self.obstacle().is_none()
    }

    fn verdict_of_findings(&self) -> Verdict {
        // The races of a recording need no fault.
        let has_tested = if self.api.has_recording {
            self.api.has_trials
        } else {
            self.coverage.faults > 0 || self.fault_kinds.is_empty()
        };
        match self.outcomes.failed {
            _ if self.tests.contradiction(self.outcomes.passed, self.outcomes.failed).is_some() => Verdict::Unknown,
            0 if self.outcomes.progress.is_some()
                || !self.outcomes.stop_reasons.is_empty()
                || self.coverage.failovers.is_missing() =>
            {
                Verdict::Unknown
            }
            0 if self.obstacle().is_some() || self.api.unrepeated_finding.is_some() => Verdict::Unknown,
            0 if self.outcomes.have_most_passed() && has_tested => Verdict::Valid,
            0 => Verdict::Unknown,
            _ => Verdict::Invalid,
        }
    }

    /// Why the search cannot pass, even if most runs have.
    fn obstacle(&self) -> Option<String> {
        let lost_result = if self.outcomes.have_most_passed() { self.outcomes.lost_result.clone() } else { None };
        lost_result.or_else(|| self.api.recording.obstacle())
    }

    /// The result in a few words.
    pub fn headline(&self) -> String {
        let result = match self.outcomes.untested.headline() {
            Some(gaps) if self.verdict_of_findings() == Verdict::Valid => {
                format!("undecided: {gaps}; {}", self.result())
            }
            Some(gaps) => format!("{}; {gaps}", self.result()),
            None => self.result(),
        };
        match self.outcomes.warnings.len() {
            _ if self.outcomes.progress.is_some() => format!("{result}; the search has not ended"),
            count @ 1.. if self.exit_code() == 0 => format!("{result}, but {}", counted(count, "warning")),
            _ => result,
        }
    }

    fn result(&self) -> String {
        let runs = counted(self.outcomes.runs, "run");
        if let Some(reason) = self.tests.contradiction(self.outcomes.passed, self.outcomes.failed) {
            return format!("undecided after {runs}: {reason}");
        }
        let obstacle = self.obstacle().unwrap_or_default();
        match self.verdict_of_findings().exit_code() {
            1 if self.tests.always_fails => {
                format!("the command simply fails: it has passed under no schedule, in {runs}")
            }
            0 if !self.excused.is_empty() => format!("no new failure in {runs}"),
            0 => format!("no failure in {runs}"),
            1 => format!("{} in {} of {runs}", counted(self.failures.len(), "distinct failure"), self.outcomes.failed),
            _ if !self.outcomes.stop_reasons.is_empty() => {
                "undecided: the plan has no verdict even without faults".into()
            }
            _ if self.outcomes.progress.is_some() => format!("{runs} so far"),
            _ if self.api.unrepeated_finding.is_some() => "undecided: a failure while learning was not repeated".into(),
            _ if self.outcomes.runs == 0 && self.api.is_tested => {
                "undecided: the search has ended before its first run".into()
            }
            _ if !obstacle.is_empty() => format!("undecided: {obstacle}"),
            _ if self.api.has_recording && !self.api.has_trials => {
                format!("undecided: no trial was compared in {runs}")
            }
            _ if self.outcomes.have_most_passed() && self.coverage.faults > 0 => {
                format!("undecided: no failover in {runs}")
            }
            _ if self.outcomes.have_most_passed() => format!("undecided: no fault had an effect in {runs}"),
            _ => format!("undecided: only {} of {runs} had a verdict", self.outcomes.passed),
        }
    }

    /// What was tested and what was not, a line each.
    pub fn details(&self) -> Vec<String> {
        let mut lines = self.outcomes.stop_reasons.clone();
        lines.extend(self.api.unrepeated_finding.iter().map(|finding| format!("seen only while learning: {finding}")));
        lines.extend(failed_runs::line(&self.outcomes.failed_runs));
        lines.extend(self.api.reach.iter().cloned());
        lines.extend(untested::lines(&self.outcomes.untested));
        lines.extend(self.outcomes.plan_warnings.iter().map(|warning| format!("warning: {warning}")));
        for (warning, runs) in &self.outcomes.warnings {
            lines.push(format!("warning in {}: {warning}{}", counted(*runs, "run"), self.example(warning)));
        }
        lines.extend(self.tests.line());
        if self.tests.is_alone {
            return lines.into_iter().chain(self.undecided_lines()).collect();
        }
        lines.extend(self.api.lines.iter().skip(self.api.reach.len()).cloned());
        lines.extend(self.fault_lines());
        if self.api.has_recording {
            return lines.into_iter().chain(self.excused_lines()).chain(self.undecided_lines()).collect();
        }
        lines.extend(self.coverage.moves.line());
        lines.extend(self.coverage.failovers.line());
        if !self.fault_kinds.is_empty() {
            lines.extend(self.coverage.lines_of_spared_parts());
        }
        lines.extend(self.coverage.calls.lines());
        lines.extend(self.failed_actions.iter().map(|error| format!("an action is hardly tested: {error}")));
        lines.extend(self.excused_lines());
        lines.extend(listed(
            "runs",
            self.coverage.runs_by_strategy.iter().map(|(strategy, runs)| format!("{strategy} {runs}")),
        ));
        if !self.api.is_tested {
            lines.extend(self.coverage.reach_lines());
        }
        for size in &self.coverage.dropped_value_sizes {
            lines.push(format!(
                "`workload.value_size` of {size} is dropped: even without faults, no such value came back whole"
            ));
        }
        lines.extend(self.coverage.unreached_assertions.iter().map(|it| format!("never reached or never true: {it}")));
        lines.extend(self.undecided_lines());
        lines.extend(self.costs.lines());
        lines
    }

    /// Most bugs of an API need no fault, so its summary has no counts of zero.
    fn fault_lines(&self) -> Vec<String> {
        let is_shown = |count: usize| count > 0 || !self.api.is_tested;
        let mut lines = Vec::new();
        if is_shown(self.coverage.faults) {
            let time = match self.costs.run_seconds {
                seconds @ ..60.0 => format!("{seconds:.1} seconds"),
                seconds => format!("{:.1} minutes", seconds / 60.0),
            };
            lines.push(format!("{} with an effect, in {time} of runs", counted(self.coverage.faults, "fault")));
        }
        let kinds = self.coverage.faults_by_kind.iter().filter(|(_, count)| is_shown(**count));
        lines.extend(listed("by kind", kinds.map(|(kind, count)| format!("{kind} {count}"))));
        lines
    }

    fn excused_lines(&self) -> impl Iterator<Item = String> {
        self.excused.iter().map(|(reason, runs)| format!("{} with {reason}", counted(*runs, "run")))
    }

    fn undecided_lines(&self) -> impl Iterator<Item = String> {
        self.outcomes.undecided.iter().map(|(signature, runs)| {
            let reason = self.outcomes.first_reasons.get(signature).unwrap_or(signature);
            format!("{} without a verdict: {reason}{}", counted(*runs, "run"), self.example(signature))
        })
    }

    fn example(&self, text: &str) -> String {
        self.outcomes.examples.get(text).map(|run| format!("; see {}/runs/{run}", self.folder)).unwrap_or_default()
    }

    /// The text of `summary.json`.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

/// The usual error of each action that has failed more often than it has worked.
fn failed_actions(runs: &[SearchRun]) -> Vec<String> {
    let mut errors = BTreeMap::<&str, BTreeMap<&str, usize>>::new();
    for (name, error) in runs.iter().flat_map(|run| &run.effects.failed_actions) {
        *errors.entry(name).or_default().entry(error).or_default() += 1;
    }
    let effective = || runs.iter().flat_map(|run| run.case.effective_faults());
    errors.retain(|name, counts| {
        counts.values().sum::<usize>() > effective().filter(|it| it.name_in("name") == Some(name)).count()
    });
    let usual = errors.into_values().filter_map(|counts| counts.into_iter().max_by_key(|(_, count)| *count));
    usual.map(|(error, _)| error.into()).collect()
}

pub(crate) fn tally(items: impl Iterator<Item = String>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}

/// Why a run has no verdict, without the numbers that differ between runs.
pub(crate) fn reason_signature(outcome: &Outcome) -> Option<String> {
    let (Outcome::Undecided(reason) | Outcome::Error(reason)) = outcome else { return None };
    Some(experiments::run_index::message_signature(reason))
}

/// `title: a, b`; `None` without any items.
pub(crate) fn listed(title: &str, items: impl Iterator<Item = String>) -> Option<String> {
    items.reduce(|all, next| format!("{all}, {next}")).map(|items| format!("{title}: {items}"))
}

pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::Case;
    use crate::coverage::services::TestedPart;
    use crate::testing::services;

    #[test]
    fn a_failure_while_learning_is_undecided_until_a_later_run_has_it() {
        let mut plan = services("explore.faults = []");
        plan.api.learning.finding = Some(Default::default());
        let passed = SearchRun::new(Case::default(), Outcome::Passed);
        let mut known = SearchRun { outcome: Outcome::Excused, ..passed.clone() };
        known.api.findings.push(Default::default());
        let exit_code = |runs: &[SearchRun]| {
            ExploreSummary::new(&plan, Path::new("."), runs, &Coverage::default(), &[]).exit_code()
        };
        let runs = [passed.clone(), passed, known];
        assert_eq!([exit_code(&runs[..2]), exit_code(&runs)], [2, 0]);
    }

    #[test]
    fn what_only_a_broken_run_has_tried_or_shown_keeps_a_search_from_passing() {
        let passed = SearchRun::new(Case::default(), Outcome::Passed);
        let mut plan = services("explore.faults = []");
        let headline = |plan: &BasePlan, broken: &SearchRun| {
            let runs = [passed.clone(), passed.clone(), broken.clone()];
            let mut summary = ExploreSummary::new(plan, Path::new("."), &runs, &Coverage::default(), &[]);
            summary.add_untested(untested::collect(plan, &runs, &Coverage::default(), 1));
            summary.headline()
        };
        let broken = SearchRun::new(Case::default(), Outcome::Error("it was killed".into()));
        assert_eq!(headline(&plan, &broken), "no failure in 3 runs");

        let mut with_faults = broken.clone();
        with_faults.case.set_broken_operations(&["buy".into()]);
        let expected = "undecided: no run with faults has had a verdict: it was killed; `buy` was not tested";
        assert_eq!(headline(&plan, &with_faults), expected);

        let mut with_finding = broken.clone();
        with_finding.api.findings.push(Default::default());
        assert!(headline(&plan, &with_finding).starts_with("undecided: a run without a verdict has shown"));

        plan.api.has_recording = true;
        let mut with_pair = broken;
        with_pair.case.set_pairs(&[vec!["1 POST /buy".into(); 2]]);
        assert!(headline(&plan, &with_pair).contains("`POST /buy` was not tested"));
    }

    #[test]
    fn a_node_whose_link_had_faults_is_not_called_untested() {
        let node = |name: &str| TestedPart { from: None, node: name.into(), name: name.into(), faults: [].into() };
        let link = TestedPart { from: Some("app".into()), faults: [("lost-reply".into(), 18)].into(), ..node("db") };
        let mut summary = ExploreSummary::new(&services(""), Path::new("."), &[], &Coverage::default(), &[]);
        summary.coverage.services = vec![node("app"), node("db"), node("cache"), link];
        assert_eq!(
            Vec::from_iter(summary.coverage.lines_of_spared_parts()),
            ["not yet crashed or paused, only their connections had faults: app, db", "no fault yet: cache"]
        );
    }

    #[test]
    fn reasons_are_counted_without_their_numbers_and_shown_with_them() {
        let undecided = |reason: &str| SearchRun::new(Case::default(), Outcome::Undecided(reason.into()));
        let runs = ["status 500", "status 503"].map(undecided);
        let summary = ExploreSummary::new(&services(""), Path::new("."), &runs, &Coverage::default(), &[]);
        assert_eq!(Vec::from_iter(summary.undecided_lines()), ["2 runs without a verdict: status 500"]);
    }
}
