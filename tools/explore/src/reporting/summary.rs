//! The result of a search: `summary.json`.

use std::collections::BTreeMap;
use std::path::Path;

use api_workload::{ApiFinding, ApiRecord};
use report::{UntestedList, Verdict};
use run_index::SearchProgress;
use runner::folder::short_path;
use serde::Serialize;

use crate::coverage::Coverage;
use crate::coverage::services::TestedPart;
use crate::reporting::calls::CallSummary;
use crate::reporting::failed_runs::{self, FailedRun};
use crate::reporting::failovers::FailoverSummary;
use crate::reporting::failure::Failure;
use crate::reporting::moves::MoveSummary;
use crate::reporting::recording::RecordingSummary;
use crate::reporting::test_command::TestCommandSummary;
use crate::reporting::untested;
use crate::running::TrialRunner;
use crate::space::BasePlan;
use crate::space::role_names::RoleNames;
use crate::trial::{Outcome, Trial};

/// How many executables and libraries the details name.
const MAX_LISTED_MODULES: usize = 4;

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
    first_reasons: BTreeMap<String, String>,
    /// How many runs had each warning, such as a loss that the plan allows.
    warnings: BTreeMap<String, usize>,
    /// The warnings about the plan's settings.
    plan_warnings: Vec<String>,
    /// Why no run can have a verdict, if that has stopped the search.
    stop_reasons: Vec<String>,
    /// Set until the search has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<SearchProgress>,
    /// The folder of the run that is kept for each reason and each warning.
    #[serde(skip)]
    examples: BTreeMap<String, String>,
    /// The sum of the runs' times. A run in virtual time uses one core.
    pub run_seconds: f64,
    /// Where that time went, as far as the runs have recorded it.
    pub seconds_by_part: BTreeMap<String, f64>,
    /// The system calls of each node, and of the programs beside the `clients`.
    pub calls_by_node: BTreeMap<String, u64>,
    #[serde(skip)]
    names: RoleNames,
    /// What could be changed to make the search faster.
    pub hints: Vec<String>,
    /// The faults that had an effect.
    pub faults: usize,
    /// The same by kind.
    pub faults_by_kind: BTreeMap<String, usize>,
    /// How many of the runs that aimed at a crash point had their fault there, and how many there were.
    pub aimed_runs: (usize, usize),
    /// For each executable and library: how many of its functions ran during a load, and how many it has.
    pub functions: BTreeMap<String, (usize, usize)>,
    /// The distinct events and assertions that runs have reached.
    pub reached: usize,
    /// How many runs in a row have reached nothing new.
    pub runs_since_new: usize,
    /// For each kind of event: the crash points that have had a fault, and all known ones.
    pub crash_points: BTreeMap<String, (usize, usize)>,
    /// The assertions that should pass at least once, and have in no run.
    pub unreached_assertions: Vec<String>,
    /// The value sizes that the search drew and gave up, because the system does not support them.
    pub dropped_value_sizes: Vec<String>,
    /// How many runs each way of drawing a case has had.
    pub runs_by_strategy: BTreeMap<String, usize>,
    /// How many runs are kept to be varied, because they have reached something new.
    pub corpus: usize,
    /// The nodes and links, with their faults.
    pub(crate) services: Vec<TestedPart>,
    /// The calls between services, with their faults.
    #[serde(flatten)]
    pub(crate) calls: CallSummary,
    #[serde(flatten)]
    failovers: FailoverSummary,
    #[serde(flatten)]
    moves: MoveSummary,
    #[serde(flatten)]
    pub(crate) tests: TestCommandSummary,
    /// The errors of the actions that have mostly failed.
    pub failed_actions: Vec<String>,
    /// How many runs had each failure that is known, or fixed by now. They are not among `failed`.
    pub excused: BTreeMap<String, usize>,
    /// The runs that had no verdict because of a dropped size or an excused failure.
    #[serde(skip)]
    dropped_runs: usize,
    /// What the workload `api` has tested, a line each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    api: Vec<String>,
    /// The first of those lines, which say how much of the API that was.
    #[serde(skip)]
    pub(crate) reach: Vec<String>,
    /// The bug that a pair has shown while learning, unless a trial has shown it too.
    #[serde(skip_serializing_if = "Option::is_none")]
    unrepeated_finding: Option<String>,
    /// What only runs without a verdict have tried or shown, so that the search cannot pass.
    #[serde(skip)]
    lost_result: Option<String>,
    #[serde(skip)]
    pub(crate) has_api: bool,
    #[serde(flatten)]
    recording: RecordingSummary,
    #[serde(skip)]
    has_recording: bool,
    /// Whether a trial of that recording was compared with serial runs.
    #[serde(skip)]
    has_trials: bool,
    /// The groups of failed runs.
    pub failures: Vec<Failure>,
}

pub(super) fn faults_by_kind(plan: &BasePlan, trials: &[Trial]) -> BTreeMap<String, usize> {
    let drawn = trials.iter().flat_map(|trial| trial.case.effective_faults()).map(|fault| fault.kind.to_string());
    let of_workload = trials.iter().flat_map(|trial| &trial.api_hits).map(|hit| hit.kind.clone());
    plan.kinds.iter().map(|kind| (kind.to_string(), 0)).chain(tally(drawn.chain(of_workload))).collect()
}

/// For each executable and library: how many of its functions have run, and how many it has.
fn function_counts(coverage: &Coverage) -> BTreeMap<String, (usize, usize)> {
    let modules = coverage.functions.modules.iter();
    modules.map(|(name, (all, reached))| (name.clone(), (reached.len(), *all))).collect()
}

fn unrepeated_finding(plan: &BasePlan, folder: &Path, trials: &[Trial]) -> Option<String> {
    let (run, finding) = plan.learning.finding.as_ref()?;
    (!is_repeated(finding, trials)).then(|| format!("{}; see {}/runs/{run}", finding.location, short_path(folder)))
}

/// Whether a run with a verdict has it.
fn is_repeated(finding: &ApiFinding, trials: &[Trial]) -> bool {
    let mut all = trials.iter().filter(|trial| trial.has_verdict()).flat_map(|trial| &trial.api_findings);
    all.any(|it| it.location == finding.location || it.operations == finding.operations)
}

fn lost_result(trials: &[Trial]) -> Option<String> {
    let mut findings = trials.iter().flat_map(|trial| &trial.api_findings);
    if let Some(finding) = findings.find(|finding| !is_repeated(finding, trials)) {
        return Some(format!("a run without a verdict has shown that {}", finding.location));
    }
    let has_faults = |trial: &&Trial| !trial.case.faults.is_empty() || !trial.case.broken_operations().is_empty();
    let with_faults = trials.iter().filter(has_faults).filter(|trial| trial.dropped_size.is_none());
    let reasons: Vec<&str> = with_faults.map(Trial::undecided_reason).collect::<Option<_>>()?;
    Some(format!("no run with faults has had a verdict: {}", reasons.first()?))
}

impl ExploreSummary {
    pub(crate) fn new(
        plan: &BasePlan,
        folder: &Path,
        trials: &[Trial],
        coverage: &Coverage,
        stop_reasons: &[String],
    ) -> ExploreSummary {
        let undecided = tally(trials.iter().filter_map(|trial| reason_signature(&trial.outcome)));
        let faults_by_kind = faults_by_kind(plan, trials);
        let aimed = trials.iter().filter_map(Trial::has_hit_target);
        let summary = ExploreSummary {
            failed_runs: Vec::new(),
            format: 1,
            verdict: String::new(),
            name: plan.name.clone(),
            version: base::release::description().into(),
            folder: short_path(folder),
            fault_kinds: plan.kinds.iter().map(|kind| kind.to_string()).collect(),
            runs: trials.len(),
            passed: trials.iter().filter(|trial| trial.outcome == Outcome::Passed).count(),
            failed: trials.iter().filter(|trial| matches!(trial.outcome, Outcome::Failed(_))).count(),
            untested: UntestedList::default(),
            undecided,
            first_reasons: trials.iter().rev().filter_map(reason_by_signature).collect(),
            warnings: tally(trials.iter().flat_map(|trial| trial.warnings.clone())),
            plan_warnings: plan.warnings.clone(),
            stop_reasons: stop_reasons.to_vec(),
            progress: None,
            examples: examples(trials),
            // An empty `sum` would be printed as -0.0.
            run_seconds: trials.iter().fold(0.0, |sum, trial| sum + trial.seconds),
            seconds_by_part: coverage.costs.seconds_by_part(),
            calls_by_node: coverage.costs.calls_by_node(),
            names: RoleNames::from_plan(plan),
            hints: coverage.costs.hints(plan),
            faults: faults_by_kind.values().sum(),
            faults_by_kind,
            aimed_runs: (aimed.clone().filter(|has_hit| *has_hit).count(), aimed.count()),
            functions: function_counts(coverage),
            runs_by_strategy: tally(trials.iter().skip(1).map(|trial| trial.case.strategy.kind().description.into())),
            corpus: coverage.corpus.entries().len(),
            services: coverage.services.tested_parts(plan),
            calls: CallSummary::new(plan, coverage),
            failovers: FailoverSummary::new(plan, coverage),
            moves: MoveSummary::from_trials(trials),
            tests: TestCommandSummary::new(plan, trials, coverage),
            failed_actions: failed_actions(trials),
            excused: tally(trials.iter().flat_map(|trial| trial.excused.clone())),
            reached: trials.iter().map(Trial::reached).sum(),
            runs_since_new: trials.iter().rev().take_while(|trial| trial.reached() == 0).count(),
            crash_points: coverage.points.counts(),
            unreached_assertions: coverage.unreached_assertions(),
            dropped_value_sizes: coverage.dropped_sizes.iter().cloned().collect(),
            dropped_runs: trials
                .iter()
                .filter(|it| (it.dropped_size.is_some() || !it.excused.is_empty()) && it.symptoms().next().is_none())
                .count(),
            api: Vec::new(),
            reach: Vec::new(),
            unrepeated_finding: unrepeated_finding(plan, folder, trials),
            lost_result: lost_result(trials),
            has_api: plan.has_api,
            recording: RecordingSummary::new(plan, trials, coverage),
            has_recording: plan.has_recording,
            has_trials: false,
            failures: Vec::new(),
        };
        ExploreSummary { verdict: summary.verdict_name().into(), ..summary }
    }

    pub(crate) fn add_api(&mut self, runner: &TrialRunner<'_>) {
        if runner.plan.has_api {
            let record = base::thread::lock(&runner.api_record);
            self.reach = record.reach_lines();
            self.api = [record.reach_lines(), record.lines()].concat();
            self.has_trials = record.trials > 0;
            let pairs = runner.plan.api_pairs.len();
            match record.pairs.len().min(pairs) {
                _ if self.has_recording => self.api.extend(self.recording.lines()),
                0 => self.api.push("no pair was tested".into()),
                tested => self.api.push(format!("tested {tested} of {pairs} pairs")),
            }
            self.api.extend(runner.plan.application_kills.reason.clone());
            let purpose = if self.has_recording { "to change what is ignored" } else { "for more operations" };
            self.api.push(format!("{purpose}, edit {}/{}", self.folder, ApiRecord::API_FILE));
        }
    }

    pub(crate) fn add_plain_run(&mut self, has_passed: Option<bool>) {
        self.tests.passed_plain_run = has_passed;
        self.verdict = self.verdict_name().into();
    }

    pub(crate) fn add_untested(&mut self, untested: UntestedList) {
        self.untested = untested;
        self.verdict = self.verdict_name().into();
    }

    /// A search cannot pass before it has ended.
    pub(crate) fn mark_unfinished(&mut self, progress: SearchProgress) {
        self.progress = Some(progress);
        self.verdict = self.verdict_name().into();
    }

    fn verdict_name(&self) -> &'static str {
        ["valid", "invalid", "unknown"][usize::from(self.exit_code())]
    }

    /// 1 if a run failed. 0 if most runs passed, all that was asked for was tested and, unless the failure
    /// model is empty, some fault had an effect. Otherwise 2, and also without a failover that the plan demands.
    pub fn exit_code(&self) -> u8 {
        self.untested.verdict(self.verdict_of_findings()).exit_code()
    }

    /// Whether its runs show that a saved failure is gone, whatever else they have left untested.
    pub fn clears_saved_failure(&self) -> bool {
        self.failed == 0 && self.stop_reasons.is_empty() && self.have_most_passed() && self.obstacle().is_none()
    }

    fn verdict_of_findings(&self) -> Verdict {
        // The races of a recording need no fault.
        let has_tested =
            if self.has_recording { self.has_trials } else { self.faults > 0 || self.fault_kinds.is_empty() };
        match self.failed {
            _ if self.tests.contradiction(self.passed, self.failed).is_some() => Verdict::Unknown,
            0 if self.progress.is_some() || !self.stop_reasons.is_empty() || self.failovers.is_missing() => {
                Verdict::Unknown
            }
            0 if self.obstacle().is_some() || self.unrepeated_finding.is_some() => Verdict::Unknown,
            0 if self.have_most_passed() && has_tested => Verdict::Valid,
            0 => Verdict::Unknown,
            _ => Verdict::Invalid,
        }
    }

    /// Why the search cannot pass, even if most runs have.
    fn obstacle(&self) -> Option<String> {
        let lost_result = if self.have_most_passed() { self.lost_result.clone() } else { None };
        lost_result.or_else(|| self.recording.obstacle())
    }

    fn have_most_passed(&self) -> bool {
        self.passed * 2 + self.dropped_runs > self.runs
    }

    /// The result in a few words.
    pub fn headline(&self) -> String {
        let result = match self.untested.headline() {
            Some(gaps) if self.verdict_of_findings() == Verdict::Valid => {
                format!("undecided: {gaps}; {}", self.result())
            }
            Some(gaps) => format!("{}; {gaps}", self.result()),
            None => self.result(),
        };
        match self.warnings.len() {
            _ if self.progress.is_some() => format!("{result}; the search has not ended"),
            count @ 1.. if self.exit_code() == 0 => format!("{result}, but {}", counted(count, "warning")),
            _ => result,
        }
    }

    fn result(&self) -> String {
        let runs = counted(self.runs, "run");
        if let Some(reason) = self.tests.contradiction(self.passed, self.failed) {
            return format!("undecided after {runs}: {reason}");
        }
        let obstacle = self.obstacle().unwrap_or_default();
        match self.verdict_of_findings().exit_code() {
            1 if self.tests.always_fails => {
                format!("the command simply fails: it has passed under no schedule, in {runs}")
            }
            0 if !self.excused.is_empty() => format!("no new failure in {runs}"),
            0 => format!("no failure in {runs}"),
            1 => format!("{} in {} of {runs}", counted(self.failures.len(), "distinct failure"), self.failed),
            _ if !self.stop_reasons.is_empty() => "undecided: the plan has no verdict even without faults".into(),
            _ if self.progress.is_some() => format!("{runs} so far"),
            _ if self.unrepeated_finding.is_some() => "undecided: a failure while learning was not repeated".into(),
            _ if self.runs == 0 && self.has_api => "undecided: the search has ended before its first run".into(),
            _ if !obstacle.is_empty() => format!("undecided: {obstacle}"),
            _ if self.has_recording && !self.has_trials => format!("undecided: no trial was compared in {runs}"),
            _ if self.have_most_passed() && self.faults > 0 => format!("undecided: no failover in {runs}"),
            _ if self.have_most_passed() => format!("undecided: no fault had an effect in {runs}"),
            _ => format!("undecided: only {} of {runs} had a verdict", self.passed),
        }
    }

    /// What was tested and what was not, a line each.
    pub fn details(&self) -> Vec<String> {
        let mut lines = self.stop_reasons.clone();
        lines.extend(self.unrepeated_finding.iter().map(|finding| format!("seen only while learning: {finding}")));
        lines.extend(failed_runs::line(&self.failed_runs));
        lines.extend(self.reach.iter().cloned());
        lines.extend(untested::lines(&self.untested));
        lines.extend(self.plan_warnings.iter().map(|warning| format!("warning: {warning}")));
        for (warning, runs) in &self.warnings {
            lines.push(format!("warning in {}: {warning}{}", counted(*runs, "run"), self.example(warning)));
        }
        lines.extend(self.tests.line());
        if self.tests.is_alone {
            return lines.into_iter().chain(self.undecided_lines()).collect();
        }
        lines.extend(self.api.iter().skip(self.reach.len()).cloned());
        lines.extend(self.fault_lines());
        if self.has_recording {
            return lines.into_iter().chain(self.excused_lines()).chain(self.undecided_lines()).collect();
        }
        lines.extend(self.moves.line());
        lines.extend(self.failovers.line());
        if !self.fault_kinds.is_empty() {
            lines.extend(self.lines_of_spared_parts());
        }
        lines.extend(self.calls.lines());
        lines.extend(self.failed_actions.iter().map(|error| format!("an action is hardly tested: {error}")));
        lines.extend(self.excused_lines());
        lines.extend(listed("runs", self.runs_by_strategy.iter().map(|(strategy, runs)| format!("{strategy} {runs}"))));
        if !self.has_api {
            lines.extend(self.coverage_lines());
        }
        for size in &self.dropped_value_sizes {
            lines.push(format!(
                "`workload.value_size` of {size} is dropped: even without faults, no such value came back whole"
            ));
        }
        lines.extend(self.unreached_assertions.iter().map(|it| format!("never reached or never true: {it}")));
        lines.extend(self.undecided_lines());
        lines.extend(listed(
            "time",
            percentages(self.seconds_by_part.iter().map(|(part, seconds)| (part.clone(), *seconds))),
        ));
        if self.calls_by_node.values().filter(|calls| **calls > 0).count() > 1 {
            let calls = self.calls_by_node.iter().map(|(node, calls)| (self.names.node(node), *calls as f64));
            lines.extend(listed("system calls", percentages(calls)));
        }
        lines.extend(self.hints.iter().map(|hint| format!("hint: {hint}")));
        lines
    }

    /// The nodes and links that have had no fault of their own.
    fn lines_of_spared_parts(&self) -> impl Iterator<Item = String> {
        let hit = || self.services.iter().filter(|part| !part.faults.is_empty());
        let has_hit_link = |node: &String| hit().any(|link| link.node == *node || link.from.as_ref() == Some(node));
        let untested = self.services.iter().filter(|part| part.faults.is_empty() && !part.is_of_clients());
        let (with_hit_link, others): (Vec<_>, Vec<_>) =
            untested.partition(|it| it.from.is_none() && has_hit_link(&it.node));
        [("not yet crashed or paused, only their connections had faults", with_hit_link), ("no fault yet", others)]
            .into_iter()
            .filter_map(|(title, parts)| listed(title, parts.into_iter().map(|part| part.name.clone())))
    }

    /// Most bugs of an API need no fault, so its summary has no counts of zero.
    fn fault_lines(&self) -> Vec<String> {
        let is_shown = |count: usize| count > 0 || !self.has_api;
        let mut lines = Vec::new();
        if is_shown(self.faults) {
            let minutes = self.run_seconds / 60.0;
            lines.push(format!("{} with an effect, in {minutes:.1} minutes of runs", counted(self.faults, "fault")));
        }
        let kinds = self.faults_by_kind.iter().filter(|(_, count)| is_shown(**count));
        lines.extend(listed("by kind", kinds.map(|(kind, count)| format!("{kind} {count}"))));
        lines
    }

    /// The events, crash points and functions that runs have reached.
    fn coverage_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.reached > 0 {
            let trend = match self.runs_since_new {
                0 => "the last run reached new ones".to_string(),
                1 => "nothing new in the last run".to_string(),
                runs => format!("nothing new in the last {runs} runs"),
            };
            lines.push(format!("{} distinct events and assertions reached; {trend}", self.reached));
        }
        let share = |(name, (part, all)): (&String, &(usize, usize))| format!("{name} {part} of {all}");
        lines.extend(listed("crash points tried", self.crash_points.iter().map(share)));
        if let (fired, aimed @ 1..) = self.aimed_runs {
            lines.push(format!("{} aimed at a crash point, and {fired} had the fault there", counted(aimed, "run")));
        }
        let mut modules = Vec::from_iter(&self.functions);
        modules.sort_by_key(|(_, (reached, _))| std::cmp::Reverse(*reached));
        let reached =
            modules.into_iter().take(MAX_LISTED_MODULES).map(|(name, (count, _))| format!("{count} in `{name}`"));
        lines.extend(listed("functions that ran, where threads can be held", reached));
        lines
    }

    fn excused_lines(&self) -> impl Iterator<Item = String> {
        self.excused.iter().map(|(reason, runs)| format!("{} with {reason}", counted(*runs, "run")))
    }

    fn undecided_lines(&self) -> impl Iterator<Item = String> {
        self.undecided.iter().map(|(signature, runs)| {
            let reason = self.first_reasons.get(signature).unwrap_or(signature);
            format!("{} without a verdict: {reason}{}", counted(*runs, "run"), self.example(signature))
        })
    }

    fn example(&self, text: &str) -> String {
        self.examples.get(text).map(|run| format!("; see {}/runs/{run}", self.folder)).unwrap_or_default()
    }

    /// The text of `summary.json`.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

/// The usual error of each action that has failed more often than it has worked.
fn failed_actions(trials: &[Trial]) -> Vec<String> {
    let mut errors = BTreeMap::<&str, BTreeMap<&str, usize>>::new();
    for (name, error) in trials.iter().flat_map(|trial| &trial.failed_actions) {
        *errors.entry(name).or_default().entry(error).or_default() += 1;
    }
    let effective = || trials.iter().flat_map(|trial| trial.case.effective_faults());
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
    Some(run_index::message_signature(reason))
}

fn reason_by_signature(trial: &Trial) -> Option<(String, String)> {
    const MAX_CHARACTERS: usize = 240;
    let (Outcome::Undecided(reason) | Outcome::Error(reason)) = &trial.outcome else { return None };
    Some((reason_signature(&trial.outcome)?, draw::shorten(reason.lines().next()?, MAX_CHARACTERS)))
}

fn examples(trials: &[Trial]) -> BTreeMap<String, String> {
    let mut examples = BTreeMap::new();
    for trial in trials {
        let texts = trial.warnings.iter().cloned().chain(reason_signature(&trial.outcome));
        examples.extend(texts.filter_map(|text| Some((text, trial.run.clone()?))));
    }
    examples
}

/// Each name with its share, like `boot 12 %`, the largest first. Those below 1 % are left out.
fn percentages(amounts: impl Iterator<Item = (String, f64)>) -> impl Iterator<Item = String> {
    let mut amounts = Vec::from_iter(amounts);
    let percent = amounts.iter().map(|(_, amount)| amount).sum::<f64>() / 100.0;
    amounts.retain(|(_, amount)| *amount >= percent);
    amounts.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    amounts.into_iter().map(move |(name, amount)| format!("{name} {:.0} %", amount / percent))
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
    use crate::testing::services;

    #[test]
    fn a_failure_while_learning_is_undecided_until_a_trial_has_it() {
        let mut plan = services("explore.faults = []");
        plan.learning.finding = Some(Default::default());
        let passed = Trial::new(Case::default(), Outcome::Passed);
        let known = Trial { api_findings: vec![Default::default()], outcome: Outcome::Excused, ..passed.clone() };
        let exit_code = |trials: &[Trial]| {
            ExploreSummary::new(&plan, Path::new("."), trials, &Coverage::default(), &[]).exit_code()
        };
        let trials = [passed.clone(), passed, known];
        assert_eq!([exit_code(&trials[..2]), exit_code(&trials)], [2, 0]);
    }

    #[test]
    fn what_only_a_broken_run_has_tried_or_shown_keeps_a_search_from_passing() {
        let passed = Trial::new(Case::default(), Outcome::Passed);
        let mut plan = services("explore.faults = []");
        let headline = |plan: &BasePlan, broken: &Trial| {
            let trials = [passed.clone(), passed.clone(), broken.clone()];
            let mut summary = ExploreSummary::new(plan, Path::new("."), &trials, &Coverage::default(), &[]);
            summary.add_untested(untested::collect(plan, &trials, &Coverage::default(), 1));
            summary.headline()
        };
        let broken = Trial::new(Case::default(), Outcome::Error("it was killed".into()));
        assert_eq!(headline(&plan, &broken), "no failure in 3 runs");

        let mut with_faults = broken.clone();
        with_faults.case.set_broken_operations(&["buy".into()]);
        let expected = "undecided: no run with faults has had a verdict: it was killed; `buy` was not tested";
        assert_eq!(headline(&plan, &with_faults), expected);

        let with_finding = Trial { api_findings: vec![Default::default()], ..broken.clone() };
        assert!(headline(&plan, &with_finding).starts_with("undecided: a run without a verdict has shown"));

        plan.has_recording = true;
        let mut with_pair = broken;
        with_pair.case.set_pairs(&[vec!["1 POST /buy".into(); 2]]);
        assert!(headline(&plan, &with_pair).contains("`POST /buy` was not tested"));
    }

    #[test]
    fn a_node_whose_link_had_faults_is_not_called_untested() {
        let node = |name: &str| TestedPart { from: None, node: name.into(), name: name.into(), faults: [].into() };
        let link = TestedPart { from: Some("app".into()), faults: [("lost-reply".into(), 18)].into(), ..node("db") };
        let mut summary = ExploreSummary::new(&services(""), Path::new("."), &[], &Coverage::default(), &[]);
        summary.services = vec![node("app"), node("db"), node("cache"), link];
        assert_eq!(
            Vec::from_iter(summary.lines_of_spared_parts()),
            ["not yet crashed or paused, only their connections had faults: app, db", "no fault yet: cache"]
        );
    }

    #[test]
    fn reasons_are_counted_without_their_numbers_and_shown_with_them() {
        let undecided = |reason: &str| Trial::new(Case::default(), Outcome::Undecided(reason.into()));
        let trials = ["status 500", "status 503"].map(undecided);
        let summary = ExploreSummary::new(&services(""), Path::new("."), &trials, &Coverage::default(), &[]);
        assert_eq!(Vec::from_iter(summary.undecided_lines()), ["2 runs without a verdict: status 500"]);
    }
}
