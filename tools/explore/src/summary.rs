//! The result of a search: `summary.json`, and the saved plan of each failure.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use report::{Finding, FindingKind};
use run::RunError;
use runner::folder::short_path;
use serde::Serialize;

use crate::base_plan::BasePlan;
use crate::case::Case;
use crate::coverage::Coverage;
use crate::minimize::FailureGroup;
use crate::trial::{Outcome, Trial};

/// How many executables and libraries the details name.
const MAX_LISTED_MODULES: usize = 4;

/// The results of a search, including its earlier sessions if it was resumed.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct ExploreSummary {
    /// The version of this format.
    pub format: u32,
    /// `invalid` if a run has failed, `valid` if the exit code is 0, and otherwise `unknown`.
    pub verdict: String,
    /// The plan's name.
    pub name: String,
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
    /// How many runs had no verdict, by reason.
    pub undecided: BTreeMap<String, usize>,
    /// The sum of the runs' times. A run in virtual time uses one core.
    pub run_seconds: f64,
    /// Where that time went, as far as the runs have recorded it.
    pub seconds_by_part: BTreeMap<String, f64>,
    /// The system calls of each node, and of the programs beside the `clients`.
    pub calls_by_node: BTreeMap<String, u64>,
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
    /// The runs that had no verdict for that reason.
    #[serde(skip)]
    dropped_runs: usize,
    /// The groups of failed runs.
    pub failures: Vec<Failure>,
}

/// Failed runs that probably show one bug.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Failure {
    /// What went wrong.
    pub symptom: String,
    /// The kind of the finding behind the symptom.
    pub kind: FindingKind,
    /// Whether the symptom names one place in a program, so that it is one bug whatever the faults.
    pub is_specific: bool,
    /// All failures of the smallest run, without their evidence.
    pub findings: Vec<Finding>,
    /// What the smallest run has to show for it: its reason, or the end of a broken node's log.
    pub evidence: Vec<String>,
    /// How many runs of the search belong to it.
    pub runs: usize,
    /// The faults of the smallest run, by kind and crash point, each with its count.
    pub faults: BTreeMap<String, usize>,
    /// The settings that this run adds to the plan.
    pub settings: BTreeMap<String, String>,
    /// Its seed.
    pub seed: u64,
    /// Its saved plan.
    pub plan: String,
    /// The name of its folder in `runs/`, if that is kept.
    pub run: Option<String>,
    /// Whether the failure came again when its plan was repeated; `None` if there was no time.
    pub repeats: Option<bool>,
}

impl ExploreSummary {
    pub(crate) fn new(plan: &BasePlan, folder: &Path, trials: &[Trial], coverage: &Coverage) -> ExploreSummary {
        let mut undecided = BTreeMap::new();
        for reason in trials.iter().filter_map(|trial| reason_signature(&trial.outcome)) {
            *undecided.entry(reason).or_default() += 1;
        }
        let mut faults_by_kind = BTreeMap::from_iter(plan.kinds.iter().map(|kind| (kind.to_string(), 0)));
        for fault in trials.iter().flat_map(|trial| trial.case.effective_faults()) {
            *faults_by_kind.entry(fault.kind.clone()).or_default() += 1;
        }
        let aimed = trials.iter().filter_map(Trial::has_hit_target);
        let summary = ExploreSummary {
            format: 1,
            verdict: String::new(),
            name: plan.name.clone(),
            folder: short_path(folder),
            fault_kinds: plan.kinds.iter().map(|kind| kind.to_string()).collect(),
            runs: trials.len(),
            passed: trials.iter().filter(|trial| trial.outcome == Outcome::Passed).count(),
            failed: trials.iter().filter(|trial| matches!(trial.outcome, Outcome::Failed(_))).count(),
            undecided,
            run_seconds: trials.iter().map(|trial| trial.seconds).sum(),
            seconds_by_part: coverage.costs.seconds_by_part(),
            calls_by_node: coverage.costs.calls_by_node(),
            hints: coverage.costs.hints(plan),
            faults: faults_by_kind.values().sum(),
            faults_by_kind,
            aimed_runs: (aimed.clone().filter(|has_hit| *has_hit).count(), aimed.count()),
            functions: coverage
                .modules
                .iter()
                .map(|(name, it)| (name.clone(), (it.reached.len(), it.functions)))
                .collect(),
            reached: trials.iter().map(Trial::reached).sum(),
            runs_since_new: trials.iter().rev().take_while(|trial| trial.reached() == 0).count(),
            crash_points: coverage.points.counts(),
            unreached_assertions: coverage.unreached_assertions(),
            dropped_value_sizes: coverage.dropped_sizes.iter().cloned().collect(),
            dropped_runs: trials
                .iter()
                .filter(|it| it.dropped_size.is_some() && it.symptoms().next().is_none())
                .count(),
            failures: Vec::new(),
        };
        ExploreSummary { verdict: ["valid", "invalid", "unknown"][usize::from(summary.exit_code())].into(), ..summary }
    }

    /// 1 if a run failed. 0 if most runs passed and, unless the failure model is empty, some fault
    /// had an effect. Otherwise 2.
    pub fn exit_code(&self) -> u8 {
        match self.failed {
            0 if self.have_most_passed() && (self.faults > 0 || self.fault_kinds.is_empty()) => 0,
            0 => 2,
            _ => 1,
        }
    }

    fn have_most_passed(&self) -> bool {
        self.passed * 2 + self.dropped_runs > self.runs
    }

    /// The result in a few words.
    pub fn headline(&self) -> String {
        let runs = counted(self.runs, "run");
        match self.exit_code() {
            0 => format!("no failure in {runs}"),
            1 => format!("{} in {} of {runs}", counted(self.failures.len(), "distinct failure"), self.failed),
            _ if self.have_most_passed() => format!("undecided: no fault had an effect in {runs}"),
            _ => format!("undecided: only {} of {runs} had a verdict", self.passed),
        }
    }

    /// What was tested and what was not, a line each.
    pub fn details(&self) -> Vec<String> {
        let (faults, minutes) = (counted(self.faults, "fault"), self.run_seconds / 60.0);
        let mut lines = vec![format!("{faults} with an effect, in {minutes:.1} minutes of runs")];
        lines.extend(listed("by kind", self.faults_by_kind.iter().map(|(kind, count)| format!("{kind} {count}"))));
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
        lines.extend(listed("functions reached", modules.into_iter().take(MAX_LISTED_MODULES).map(share)));
        for size in &self.dropped_value_sizes {
            lines.push(format!(
                "`workload.value_size` of {size} is dropped: even without faults, no such value came back whole"
            ));
        }
        lines.extend(self.unreached_assertions.iter().map(|it| format!("never reached or never true: {it}")));
        lines.extend(
            self.undecided
                .iter()
                .map(|(reason, runs)| format!("{} without a verdict: {reason}", counted(*runs, "run"))),
        );
        lines.extend(listed("time", percentages(self.seconds_by_part.iter().map(|(part, seconds)| (part, *seconds)))));
        if self.calls_by_node.values().filter(|calls| **calls > 0).count() > 1 {
            let calls = self.calls_by_node.iter().map(|(node, calls)| (node, *calls as f64));
            lines.extend(listed("system calls", percentages(calls)));
        }
        lines.extend(self.hints.iter().map(|hint| format!("hint: {hint}")));
        lines
    }

    /// The text of `summary.json`.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Saves the plan of each group. Those of an earlier part of the search stay.
    pub(crate) fn save_failures(
        &mut self,
        plan: &BasePlan,
        folder: &Path,
        groups: &[FailureGroup],
    ) -> Result<(), RunError> {
        let folder = folder.join("failures");
        for FailureGroup { symptom, trials, smallest, repeats } in groups {
            let case = &smallest.case;
            let mut faults = BTreeMap::new();
            case.effective_faults().for_each(|fault| *faults.entry(fault.class()).or_default() += 1);
            let signature = smallest.signature(symptom);
            let mut failure = Failure {
                symptom: symptom.clone(),
                kind: signature.kind,
                is_specific: signature.is_specific,
                findings: smallest.findings.clone(),
                evidence: smallest.evidence.clone(),
                runs: trials.len(),
                faults,
                settings: case.settings.clone(),
                seed: case.seed,
                plan: String::new(),
                run: smallest.run.clone(),
                repeats: *repeats,
            };
            let comment =
                |line: &String| format!("# {}\n", line.chars().map(base::escape::printable).collect::<String>());
            let header: String =
                [format!("Found by `assize explore`: {symptom}")].iter().chain(&failure.cause()).map(comment).collect();
            fs::create_dir_all(&folder)?;
            let max_calls = if signature.kind == FindingKind::Livelock { case.max_calls } else { None };
            let text = header + &plan.render_for_saving(&Case { max_calls, ..case.clone() })?;
            let is_free = |file: &PathBuf| fs::read(file).map_or(true, |saved| saved == text.as_bytes());
            let file =
                (1..).map(|number| folder.join(format!("{number}.toml"))).find(is_free).expect("numbers do not end");
            fs::write(&file, &text)?;
            failure.plan = short_path(&file);
            self.failures.push(failure);
        }
        Ok(())
    }
}

impl Failure {
    /// The faults and settings of the minimised run, one line each.
    pub fn cause(&self) -> Vec<String> {
        let faults: Vec<String> = self.faults.iter().map(|(class, count)| format!("{count} × {class}")).collect();
        let settings: Vec<String> = self.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let mut lines = vec![format!("faults: {}", if faults.is_empty() { "none".into() } else { faults.join(", ") })];
        lines.extend((!settings.is_empty()).then(|| format!("settings: {}", settings.join(" "))));
        match self.repeats {
            Some(true) => {}
            Some(false) => lines.push("it did not fail again when it was repeated".into()),
            None => lines.push("there was no time to repeat and minimise it".into()),
        }
        lines
    }
}

/// Why a run has no verdict, without the numbers that differ between runs.
pub(crate) fn reason_signature(outcome: &Outcome) -> Option<String> {
    let (Outcome::Undecided(reason) | Outcome::Error(reason)) = outcome else { return None };
    Some(run_index::message_signature(reason))
}

/// Each name with its share, like `boot 12 %`, the largest first. Those below 1 % are left out.
fn percentages<'a>(amounts: impl Iterator<Item = (&'a String, f64)>) -> impl Iterator<Item = String> {
    let mut amounts = Vec::from_iter(amounts);
    let percent = amounts.iter().map(|(_, amount)| amount).sum::<f64>() / 100.0;
    amounts.retain(|(_, amount)| *amount >= percent);
    amounts.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    amounts.into_iter().map(move |(name, amount)| format!("{name} {:.0} %", amount / percent))
}

/// `title: a, b`; `None` without any items.
fn listed(title: &str, items: impl Iterator<Item = String>) -> Option<String> {
    items.reduce(|all, next| format!("{all}, {next}")).map(|items| format!("{title}: {items}"))
}

pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
