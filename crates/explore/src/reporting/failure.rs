//! An entry in the summary of a search, with its saved plan and its report.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use api::{ApiFinding, SecretVariable};
use base::draw::Markup;
use report::signature::Signature;
use report::{Finding, FindingKind, RunResults, SequenceDiagram};
use run::{Folder, RunError};
use runner::folder::short_path;
use serde::Serialize;

use crate::case::{Case, DrawnFault};
use crate::minimize::FailureGroup;
use crate::reporting::summary::{listed, tally};
use crate::reporting::{bug_report, test_command};
use crate::running::CaseRunner;
use crate::search_run::SearchRun;
use crate::space::render::SavedPlan;
use crate::space::role_names::RoleNames;
use crate::space::{BasePlan, PlanTestbed};

const DIAGRAM_WIDTH: usize = 100;

/// Failed runs that probably show one bug.
#[derive(Clone, Debug, Serialize)]
pub struct Failure {
    /// The request, the wrong answer and the fault of the smallest run, in the user's own names.
    pub what_happened: String,
    /// What went wrong in all its runs, in a few words.
    pub headline: String,
    /// What its runs have in common, by which failures are compared.
    pub symptom: String,
    /// The kind of the finding behind the symptom.
    pub kind: FindingKind,
    /// Whether the symptom names one place in a program, so that it is one bug whatever the faults.
    pub is_specific: bool,
    /// All failures of the smallest run, without their evidence.
    pub findings: Vec<Finding>,
    /// What the smallest run has to show for it: its reason, or the end of a broken node's log.
    pub evidence: Vec<String>,
    /// For a finding of a recording, the part of that for a terminal.
    #[serde(skip)]
    pub brief: Vec<String>,
    /// How many runs of the search belong to it.
    pub runs: usize,
    /// Their numbers.
    #[serde(skip)]
    pub(super) run_numbers: BTreeSet<u64>,
    /// The faults of the smallest run, by kind and crash point, each with its count.
    pub faults: BTreeMap<String, usize>,
    /// The nodes and links that those faults have hit.
    pub(crate) targets: BTreeSet<String>,
    /// The same by the names of their services.
    #[serde(skip)]
    services: BTreeSet<String>,
    /// Where it has held the threads of test commands, a line each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    held_threads: Vec<String>,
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
    /// What else has gone wrong after the same faults.
    pub other_symptoms: Vec<String>,
    /// The same for people.
    #[serde(skip)]
    other_headlines: Vec<String>,
    /// Whether a fault of the smallest run has hit the nodes' first start.
    pub is_in_first_start: bool,
    /// What the disk must lose in a crash: `nothing`, or what `ext4` or `posix` allows. `None` without a crash.
    pub disk: Option<String>,
    /// Its report in Markdown, for somebody who lacks assize.
    pub report: String,
    /// A script that shows it without assize.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    /// The requests to blame in the smallest run, with their calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagram: Option<SequenceDiagram>,
    /// Whether it comes from named operations of an API, so that its settings are no cause.
    #[serde(skip)]
    names_operations: bool,
    /// Whether its requests come from a recording.
    #[serde(skip)]
    has_recording: bool,
    /// The secrets that its plan needs from the environment, where the HAR files are missing.
    #[serde(skip)]
    pub variables: Vec<SecretVariable>,
    /// The finding that `what_happened` tells.
    #[serde(skip)]
    pub(super) main_finding: Option<Finding>,
    /// All that the smallest run has to show for it, for the page.
    #[serde(skip)]
    pub(super) evidence_html: Markup,
}

/// Saves the plan and the report of each bug. Those of an earlier part of the search stay.
pub(crate) fn save_all(
    runner: &CaseRunner<'_>,
    folder: &Path,
    mut groups: Vec<FailureGroup>,
) -> Result<Vec<Failure>, RunError> {
    groups.sort_by_key(|group| symptom_rank(&group.smallest.signature(&group.symptom)));
    // What users see comes first, and of that what needs no fault.
    if runner.plan.api.has_recording {
        let rank = |finding: &ApiFinding| (finding.is_only_in_rows, finding.operations.len() == 1);
        groups.sort_by_key(|group| (group.smallest.api_finding(&group.symptom).map(rank), group.smallest.number));
    }
    let mut failures = Vec::new();
    while !groups.is_empty() {
        let group = groups.remove(0);
        let is_same_entry = |other: &FailureGroup| has_same_cause(&group, other) || is_same_run(&group, other);
        let others = Vec::from_iter(groups.extract_if(.., |other| is_same_entry(other)));
        let mut failure = Failure::from_groups(runner.plan, &group, &others);
        let results = read_results(runner, &group.smallest).unwrap_or_default();
        failure.add_results(&results);
        let file = save_plan(runner.plan, &mut failure, &group.smallest, folder)?;
        let report = file.with_extension("md");
        failure.plan = short_path(&file);
        failure.report = short_path(&report);
        if let Some(text) = group.smallest.api_finding(&group.symptom).and_then(|finding| finding.script.as_ref()) {
            let script = file.with_extension("py");
            plan::secret::write_file(&script, text)?;
            failure.script = Some(short_path(&script));
        }
        plan::secret::write_file(&report, bug_report::render(&failure, &results, &group.smallest.case, runner))?;
        failures.push(failure);
    }
    Ok(failures)
}

/// A symptom that names a place in the program describes its bug best. That something has stopped working
/// says least, and often follows from a loss.
fn symptom_rank(symptom: &Signature) -> u8 {
    match symptom.kind {
        _ if symptom.is_specific => 0,
        FindingKind::NoRecovery | FindingKind::UnreadableKey => 2,
        _ => 1,
    }
}

/// Saves the plan of the first kept run with a symptom, as it is.
pub(crate) fn save_first(runner: &CaseRunner<'_>, folder: &Path, runs: &[SearchRun], symptom: &str) -> Option<Failure> {
    let run = runs.iter().find(|run| run.folder_name.is_some() && run.fails_with(symptom))?;
    let mut failure = Failure::from_groups(runner.plan, &FailureGroup::new(symptom, run.clone()), &[]);
    failure.add_results(&read_results(runner, run).unwrap_or_default());
    // If the disk is full, the run's own plan still repeats it on this machine.
    let of_run = runner.runs.join(run.folder_name.as_ref()?).join("plan.toml");
    let file = save_plan(runner.plan, &mut failure, run, folder).unwrap_or(of_run);
    Some(Failure { plan: short_path(&file), ..failure })
}

fn read_results(runner: &CaseRunner<'_>, run: &SearchRun) -> Option<RunResults> {
    Folder::open(&runner.runs.join(run.folder_name.as_ref()?)).ok()?.read_json("results.json")
}

/// Whether another symptom comes from the same places. Faults at fixed times do not show that.
fn has_same_cause(group: &FailureGroup, other: &FailureGroup) -> bool {
    let has_places = |group: &FailureGroup| {
        let is_placed =
            |fault: &DrawnFault| fault.trigger.is_some() || fault.is_at_call() || !fault.functions.is_empty();
        group.repeats == Some(true) && group.smallest.case.effective_faults().any(is_placed)
    };
    has_places(group)
        && has_places(other)
        && !other.smallest.signature(&other.symptom).is_specific
        && group.smallest.effects.has_fault_before_load == other.smallest.effects.has_fault_before_load
        && other.smallest.has_faults_like(&group.smallest)
}

/// Whether another symptom has only the same run to show, which was not minimised. The trials of an API are
/// independent, although they share a run.
fn is_same_run(group: &FailureGroup, other: &FailureGroup) -> bool {
    let is_as_found = |it: &FailureGroup| it.repeats.is_none() && it.smallest.api_finding(&it.symptom).is_none();
    is_as_found(group)
        && is_as_found(other)
        && group.smallest.number == other.smallest.number
        && !other.smallest.signature(&other.symptom).is_specific
}

fn save_plan(plan: &BasePlan, failure: &mut Failure, run: &SearchRun, folder: &Path) -> Result<PathBuf, RunError> {
    let SavedPlan { text, variables } = plan_text(plan, run, &failure.headline, &failure.cause())?;
    failure.variables = variables;
    let is_free = |file: &PathBuf| fs::read(file).map_or(true, |saved| saved == text.as_bytes());
    let file = (1..).map(|number| folder.join(format!("{number}.toml"))).find(is_free).expect("numbers do not end");
    fs::create_dir_all(folder)?;
    fs::write(&file, &text)?;
    Ok(file)
}

/// The plan that repeats a failed run, below a title and these comments.
pub(super) fn plan_text(
    plan: &BasePlan,
    run: &SearchRun,
    headline: &str,
    comments: &[String],
) -> Result<SavedPlan, RunError> {
    let case = &run.case;
    let comment = |line: &String| format!("# {}\n", base::escape::printable_line(line));
    let title = format!("Found by `assize explore` {}: {headline}", base::release::description());
    let max_calls = if run.has_symptom(FindingKind::Livelock) { case.max_calls } else { None };
    let saved = plan.render_for_saving(&Case { max_calls, ..case.clone() }, &run.failure.versions)?;
    let variables =
        Vec::from_iter(saved.variables.iter().map(|it| format!("set the variable {}: {}", it.name, it.place)));
    let header: String = [title].iter().chain(comments).chain(&variables).map(comment).collect();
    Ok(SavedPlan { text: header + &saved.text, ..saved })
}

/// The class of each fault. The many calls and functions of a run that was not minimised go unnamed.
fn fault_names(case: &Case) -> impl Iterator<Item = String> {
    const MAX_NAMED_CALLS: usize = 4;
    const MAX_NAMED_HOLDS: usize = 2;
    let is_hold = |fault: &DrawnFault| !fault.functions.is_empty();
    let has_many_calls = case.effective_faults().filter(|fault| fault.is_at_call()).count() > MAX_NAMED_CALLS;
    let has_many_holds = case.effective_faults().filter(|fault| is_hold(fault)).count() > MAX_NAMED_HOLDS;
    let class = move |fault: &DrawnFault| match fault.class() {
        _ if has_many_calls && fault.is_at_call() => format!("{} at a call", fault.kind),
        _ if has_many_holds && is_hold(fault) => fault.kind.to_string(),
        class => class,
    };
    case.effective_faults().map(class)
}

fn hit_services(plan: &BasePlan, case: &Case) -> BTreeSet<String> {
    let names = RoleNames::from_nodes(&plan.nodes);
    let mut services = BTreeSet::new();
    for fault in case.effective_faults() {
        services.extend(fault.nodes.iter().map(|node| names.part(fault.name_in("from"), node)));
    }
    services
}

fn disk_assumption(testbed: &PlanTestbed, run: &SearchRun) -> Option<&'static str> {
    if run.case.effective_faults().all(|fault| !fault.kind.loses_unsynced_writes()) {
        return run.case.effective_faults().any(|fault| fault.kind.is_crash()).then_some("nothing");
    }
    let is_posix = run.case.settings.get("virtual.disk").map_or(testbed.has_posix_disk, |disk| disk == "posix");
    Some(if is_posix { "posix" } else { "ext4" })
}

impl Failure {
    fn from_groups(plan: &BasePlan, group: &FailureGroup, others: &[FailureGroup]) -> Failure {
        let FailureGroup { symptom, smallest, repeats, .. } = group;
        let signature = smallest.signature(symptom);
        let with_other_symptom = || others.iter().filter(|other| other.symptom != *symptom);
        let workload_fault = smallest.api_finding(symptom).and_then(|finding| finding.fault.clone());
        let api_finding = smallest.api_finding(symptom);
        let with_fix = |lines: &[String]| [lines, api_finding.map_or(&[], |it| &it.fix)].concat();
        let run_numbers = BTreeSet::from_iter(others.iter().chain([group]).flat_map(|it| it.runs.iter().copied()));
        Failure {
            what_happened: smallest.headline(symptom),
            headline: smallest.headline(symptom),
            symptom: symptom.clone(),
            kind: signature.kind,
            is_specific: signature.is_specific,
            findings: others.iter().fold(smallest.failure.findings.clone(), |all, it| {
                [all, it.smallest.failure.findings.clone()].concat()
            }),
            evidence: with_fix(api_finding.map_or(&smallest.failure.evidence, |it| &it.explanation)),
            brief: with_fix(api_finding.map_or(&[], |it| &it.brief)),
            runs: run_numbers.len(),
            run_numbers,
            faults: tally(fault_names(&smallest.case).chain(workload_fault)),
            targets: smallest.case.effective_faults().flat_map(DrawnFault::targets).collect(),
            services: hit_services(plan, &smallest.case),
            held_threads: test_command::held_threads(smallest),
            settings: smallest.case.settings.clone(),
            seed: smallest.case.seed,
            plan: String::new(),
            run: smallest.folder_name.clone(),
            repeats: *repeats,
            other_symptoms: with_other_symptom().map(|it| it.symptom.clone()).collect(),
            other_headlines: with_other_symptom().map(|it| it.smallest.headline(&it.symptom)).collect(),
            is_in_first_start: smallest.effects.has_fault_before_load && !smallest.case.uses_saved_start,
            disk: disk_assumption(&plan.testbed, smallest).map(String::from),
            report: String::new(),
            script: None,
            names_operations: smallest.case.names_operations(),
            has_recording: plan.api.has_recording,
            variables: Vec::new(),
            diagram: None,
            main_finding: None,
            evidence_html: Markup::default(),
        }
    }

    /// Adds what only the folder of the smallest run has.
    fn add_results(&mut self, results: &RunResults) {
        self.diagram = results.diagram_of(self.kind, &self.symptom).cloned();
        self.evidence_html = results.evidence_html(&self.symptom);
        // The search has its own text for the symptom of a history.
        let of_kind = || results.findings.iter().find(|finding| finding.kind == self.kind);
        let finding = results
            .failure_with_signature(&self.symptom)
            .or_else(|| results.failure_with_signature(&of_kind()?.signature().text));
        if let Some(finding) = finding {
            self.what_happened = results.what_happened(finding);
            let mut finding = finding.clone();
            if self.is_of_recorded_steps()
                && let Some(summary) = &mut finding.summary
            {
                summary.details.clone_from(&self.evidence);
            }
            self.main_finding = Some(finding);
        }
    }

    /// The lines that follow `what_happened`: details, and a short diagram.
    pub fn picture_text(&self) -> Vec<String> {
        let Some(summary) = self.main_finding.as_ref().and_then(|finding| finding.summary.as_ref()) else {
            return self.diagram_text();
        };
        let mut lines = summary.details.clone();
        lines.extend(summary.diagram.iter().flat_map(|diagram| diagram.to_text(DIAGRAM_WIDTH)));
        lines
    }

    /// Its evidence is then a whole report, which is not cut short.
    pub(super) fn is_of_recorded_steps(&self) -> bool {
        self.has_recording && matches!(self.kind, FindingKind::Anomaly(_))
    }

    /// The lines of its diagram; empty if it has none.
    pub fn diagram_text(&self) -> Vec<String> {
        self.diagram.as_ref().map(|diagram| diagram.to_text(DIAGRAM_WIDTH)).unwrap_or_default()
    }

    /// The faults and settings of the minimised run, one line each.
    pub fn cause(&self) -> Vec<String> {
        let faults: Vec<String> = self.faults.iter().map(|(class, count)| format!("{count} × {class}")).collect();
        let settings: Vec<String> = self.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let mut lines = vec![format!("faults: {}", if faults.is_empty() { "none".into() } else { faults.join(", ") })];
        if faults.is_empty() && !self.held_threads.is_empty() {
            lines.clear();
        }
        lines.extend(self.held_threads.iter().cloned());
        lines.extend(listed("targets", self.services.iter().cloned()));
        lines.extend(
            (!settings.is_empty() && !self.names_operations).then(|| format!("settings: {}", settings.join(" "))),
        );
        if self.is_in_first_start {
            lines.push("when: during the first start, before any client has written".into());
        }
        lines.extend(self.disk.as_deref().map(|disk| match disk {
            "nothing" => "disk: no power cut is needed; the files keep all that was written to them".into(),
            "ext4" => "disk: the power cut loses unsynced changes, as ext4 may with its default options".into(),
            _ => "disk: the power cut loses unsynced changes in any order that POSIX allows; ext4 is stricter".into(),
        }));
        lines.extend(self.other_headlines.iter().map(|headline| format!("also seen: {headline}")));
        match self.repeats {
            Some(true) => {}
            // Its run has repeated an earlier trial.
            None if self.is_of_recorded_steps() => {}
            Some(false) => lines.push("it did not fail again when it was repeated".into()),
            None => lines.push("it has not been repeated or minimised".into()),
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_comes_before_what_has_stopped_working() {
        let rank_of = |kind| symptom_rank(&Finding::new(kind).signature());
        for loss in [FindingKind::LostWrites, FindingKind::ModelViolated] {
            assert!(rank_of(loss) < rank_of(FindingKind::UnreadableKey));
            assert!(rank_of(loss) < rank_of(FindingKind::NoRecovery));
        }
    }
}
