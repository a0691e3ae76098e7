//! Runs a user's own model and rules, for the workload `custom`.
//!
//! A run executes them once, and stores what they say. Whatever looks at the run folder later reads
//! only that, because a folder from somebody else must not bring code to run.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Mutex;

use base::Time;
use check::custom::{CheckScope, CustomVerdict, FaultInterval, ModelError, NamedHistory};
use check::{CheckError, CheckRequest, Options, Report, Verdict};
use history::event::Events;
use history::import::Import;
use report::{Finding, FindingKind, MetricTable, Review};
use sut::{ModelCommand, RunError};
use workload::custom::{self, DeclaredOperations};

use self::process::ModelProcess;
use crate::checking::evidence::answers;
use crate::plan::RunPlan;
use crate::run_folder::end_record::EndRecord;
use crate::run_folder::folder::Folder;
use crate::run_folder::record::FaultRecord;
use crate::stop::Stop;

mod process;

/// The [`CustomVerdict`] in a run folder.
const FILE: &str = "model.json";
const MODEL: &str = "as-specified";
const TUPLES: &str = "tuples";

/// The program with a user's own model and rules.
pub struct CustomModel {
    command: ModelCommand,
    stop: Stop,
    /// It is kept from one history to the next.
    process: Mutex<Option<ModelProcess>>,
}

impl CustomModel {
    /// The model that this command starts.
    pub fn new(command: ModelCommand) -> CustomModel {
        CustomModel { command, stop: Stop::default(), process: Mutex::default() }
    }

    /// Checks the events of the file or run folder at `path`. Also returns the traceback of a mistake.
    ///
    /// # Errors
    /// If the history is malformed, or the request has another setting than `tuples`.
    pub fn check(&self, events: &Events, path: &Path, request: &CheckRequest) -> Result<(Report, String), CheckError> {
        let history = NamedHistory::from_events(events, has_tuples(request)?)?;
        Ok(self.check_history(&history, events, path, request))
    }

    /// The same for an imported file, whose format may have types that its events lack.
    ///
    /// # Errors
    /// As for [`CustomModel::check`].
    pub fn check_import(
        &self,
        import: &Import,
        path: &Path,
        request: &CheckRequest,
    ) -> Result<(Report, String), CheckError> {
        let history = NamedHistory::from_import(import, has_tuples(request)?)?;
        Ok(self.check_history(&history, &import.events, path, request))
    }

    fn check_history(
        &self,
        history: &NamedHistory,
        events: &Events,
        path: &Path,
        request: &CheckRequest,
    ) -> (Report, String) {
        let mut scope = Folder::open(path).map(|folder| scope_of_run(&folder)).unwrap_or_default();
        scope.options = Options { own_run: scope.options.own_run, ..request.options.clone() };
        let verdict = self.decide(history, &scope);
        (report(&verdict, history, events), verdict.mistake.unwrap_or_default().traceback)
    }

    /// `None` for any other workload.
    pub(crate) fn from_plan(plan: &RunPlan, stop: &Stop) -> Option<CustomModel> {
        let command = plan.load.workload.is_custom().then(|| plan.system.programs().model())??;
        Some(CustomModel { stop: stop.clone(), ..CustomModel::new(command) })
    }

    /// Gives the plan a generator of the operations that the program declares.
    pub(crate) fn declare_operations(&self, plan: &mut RunPlan) -> Result<(), RunError> {
        let unusable = |why: &str| RunError::Unavailable(format!("the operations and the model cannot be used: {why}"));
        if let Some(missing) = plan.system.programs().missing_dependencies().first() {
            return Err(unusable(&format!("{} is missing; {}", missing.what, missing.hint)));
        }
        let description = self.describe();
        let description = description.map_err(|it| unusable(format!("{}\n{}", it.message, it.traceback).trim_end()))?;
        let operations = DeclaredOperations::from_description(&description).map_err(|why| unusable(&why))?;
        let document = plan.settings.document();
        let generator =
            custom::generator(&document.root().section("workload"), plan.seed.derive("workload"), operations);
        plan.load.generator = generator.ok_or_else(|| unusable("`[workload]` has an error"))?;
        Ok(())
    }

    /// Whether later final reads may satisfy a rule that those so far break.
    pub(crate) fn awaits_rules(&self, folder: &Folder) -> bool {
        let description = self.describe().unwrap_or_default();
        let mut rules = description["rules"].as_array().into_iter().flatten();
        if !rules.any(|rule| rule["eventually"] == true) {
            return false;
        }
        let (Some(history), Ok(mut process)) = (read_history(folder), self.start()) else { return false };
        check::custom::misses_eventual_rules(&history, &mut process, &scope_of_run(folder))
    }

    /// Checks the history of a run whose nodes have stopped, and stores the verdict.
    pub(crate) fn check_run(&self, folder: &Folder) -> io::Result<()> {
        let Some(history) = read_history(folder) else { return Ok(()) };
        folder.write_json(FILE, &self.decide(&history, &scope_of_run(folder)))?;
        let mut review = Review::default();
        review.tables.push(outcome_table(&history));
        folder.add_review(review)
    }

    fn describe(&self) -> Result<serde_json::Value, ModelError> {
        sut::memo::try_remember(&self.command, || check::custom::describe(&mut self.start()?))
    }

    fn decide(&self, history: &NamedHistory, scope: &CheckScope) -> CustomVerdict {
        let mut kept = base::thread::lock(&self.process);
        let mut process = match kept.take().map_or_else(|| self.start(), Ok) {
            Ok(process) => process,
            Err(error) => return CustomVerdict::from_mistake(error),
        };
        let verdict = check::custom::check(history, &mut process, scope);
        *kept = verdict.mistake.is_none().then_some(process);
        verdict
    }

    fn start(&self) -> Result<ModelProcess, ModelError> {
        let started = ModelProcess::start(&self.command, &self.stop);
        started.map_err(|error| ModelError::new(format!("the model does not start: {error}")))
    }
}

/// What the model has said about the run in this folder.
pub(crate) fn stored_report(folder: Option<&Path>, events: &Events) -> Result<Report, CheckError> {
    let Some(verdict) = folder.and_then(stored_verdict) else {
        let reason = "the run did not get to its model; `assize check RUN --model FILE` applies it";
        return Ok(Report::new(MODEL, Verdict::unknown(reason), 0));
    };
    Ok(report(&verdict, &NamedHistory::from_events(events, false)?, events))
}

/// Reads the only setting that a model of one's own takes.
fn has_tuples(request: &CheckRequest) -> Result<bool, CheckError> {
    if let Some(name) = request.settings.keys().find(|name| *name != TUPLES) {
        return Err(CheckError::Unsupported(format!("a model of your own has no setting `{name}`")));
    }
    Ok(request.settings.get(TUPLES).is_some_and(|it| it == "true"))
}

/// The mistake that the model, a rule or an operation has shown in this run.
pub(crate) fn stored_mistake(folder: &Path) -> Option<Finding> {
    let verdict = stored_verdict(folder)?;
    if let Some((operation, reason)) = verdict.ignored_key() {
        return Some(Finding::new(FindingKind::MissingKey).with("setting", operation).with_detail(reason));
    }
    if let Some(mistake) = &verdict.mistake {
        let finding = Finding::new(FindingKind::ModelFailed).with_detail(&mistake.message);
        return Some(finding.with_evidence(mistake.traceback.lines()));
    }
    let (operation, reason) = verdict.unchecked_outcomes()?;
    Some(Finding::new(FindingKind::UncheckedOutcomes).with("operation", operation).with_detail(reason))
}

/// In a trial, a wrong answer is as likely the model's mistake as the system's.
pub(crate) fn mistake_of_trial(folder: &Path) -> Option<Finding> {
    let detail = "with one client and no fault, the system does not do what the script says. Each operation must \
        return what the model's method does, and touch only its own key; if so, the system is wrong";
    stored_mistake(folder).or_else(|| {
        let explanation = stored_verdict(folder)?.first_violation()?.to_vec();
        Some(Finding::new(FindingKind::ModelFailed).with_detail(detail).with_evidence(explanation))
    })
}

fn stored_verdict(folder: &Path) -> Option<CustomVerdict> {
    Folder::open(folder).ok()?.read_json(FILE)
}

fn report(verdict: &CustomVerdict, history: &NamedHistory, events: &Events) -> Report {
    verdict.to_report(MODEL, history).unless_unobserved(|| answers::malformed_objects(events))
}

fn read_history(folder: &Folder) -> Option<NamedHistory> {
    NamedHistory::from_events(&history::recorded::events(folder.path()).ok()?, false).ok()
}

fn scope_of_run(folder: &Folder) -> CheckScope {
    let interval = |record: FaultRecord| FaultInterval {
        kind: record.kind,
        nodes: record.nodes,
        start: Time(record.start_ns).seconds(),
        end: Time(record.end_ns).seconds(),
    };
    let final_reads = folder.read_json(EndRecord::FILE).map(|end: EndRecord| end.final_reads);
    let mut scope = CheckScope::default();
    let faults = folder.read_lines("faults.jsonl").into_iter().filter(FaultRecord::has_begun);
    scope.faults = Some(faults.map(interval).collect());
    scope.lacks_end = final_reads.is_none_or(|reads| reads.reads == 0 || reads.unanswered > 0);
    scope.options.own_run = true;
    scope
}

fn outcome_table(history: &NamedHistory) -> MetricTable {
    const OUTCOMES: [&str; 4] = ["ok", "refused", "fail", "info"];
    let mut counts = BTreeMap::<&str, BTreeMap<&str, f64>>::new();
    for operation in history.operations() {
        *counts.entry(&operation.name).or_default().entry(operation.outcome()).or_default() += 1.0;
    }
    let mut table = MetricTable::new("your operations", &["ok", "refused", "failed", "unknown"]);
    for (name, counts) in counts {
        table.rows.push((name.into(), OUTCOMES.map(|outcome| counts.get(outcome).copied().or(Some(0.0))).into()));
    }
    table
}
