//! Executes one run from plan to verdict: creates the run folder, lets a backend run the plan, and
//! analyzes the recorded history.

use std::path::Path;

use check::Limit;
use report::{NoteKind, RunResults};
use sut::RunError;

use crate::backend::build;
use crate::backend::interface::Backend;
use crate::backend::journal::Journal;
use crate::checking::analysis;
use crate::checking::custom_model::CustomModel;
use crate::checking::oracles;
use crate::extension::fault_settings::upgrade_binaries;
use crate::plan::RunOptions;
use crate::plan::RunPlan;
use crate::registry::Registry;
use crate::run_folder::event::Event;
use crate::run_folder::folder::{Folder, describe_client_log, short_path};
use crate::run_folder::record::RunRecord;
use crate::run_folder::secrets::Redact;
use crate::running::run_files;
use crate::running::snapshot;
use crate::stop::Stop;

/// A plan to run, and where to put the run.
#[non_exhaustive]
pub struct RunRequest<'a> {
    /// The plan.
    pub plan: RunPlan,
    /// The folder in which the run folder is created.
    pub runs: &'a Path,
    /// Set when the user wants to stop.
    pub stop: &'a Stop,
    /// The command line that is recorded with the run; by default that of this process.
    pub command: Vec<String>,
    /// Replaces the backend that the plan names.
    pub backend: Option<Box<dyn Backend>>,
    /// What the run measures, keeps and shows beside its verdict.
    pub options: RunOptions,
}

impl<'a> RunRequest<'a> {
    /// A run on the backend that the plan names.
    pub fn new(plan: RunPlan, runs: &'a Path, stop: &'a Stop) -> RunRequest<'a> {
        RunRequest {
            plan,
            runs,
            stop,
            command: std::env::args().collect(),
            backend: None,
            options: RunOptions::default(),
        }
    }

    pub(crate) fn take_backend(&mut self, registry: &Registry) -> Result<Box<dyn Backend>, RunError> {
        self.backend.take().map_or_else(|| registry.backend_for(&self.plan), Ok)
    }
}

/// Runs a plan and analyzes it. Everything that was started is stopped when this returns.
///
/// # Errors
/// If the run could not be carried out or was interrupted; a bad verdict is not an error. A run that
/// was interrupted, or failed after its first operation, still gets its reports.
pub fn execute(
    registry: &Registry,
    mut request: RunRequest<'_>,
    emit: &mut dyn FnMut(&Event),
) -> Result<RunResults, RunError> {
    execute_on(&*request.take_backend(registry)?, registry, request, emit)
}

/// Like [`execute`], on a backend that the caller owns.
///
/// # Errors
/// As [`execute`].
pub fn execute_on(
    backend: &dyn Backend,
    registry: &Registry,
    request: RunRequest<'_>,
    emit: &mut dyn FnMut(&Event),
) -> Result<RunResults, RunError> {
    let _names = request.plan.system.use_node_names();
    let RunRequest { stop, options, .. } = request;
    let (mut journal, mut outcome) = run_backend(backend, request, emit)?;
    let folder = journal.folder().clone();
    let saved = journal.save(outcome.as_ref().err());
    let is_interrupted = matches!(outcome, Err(RunError::Interrupted { .. }));
    let has_reports = outcome.is_ok() || is_interrupted || folder.salvage().is_some();
    let limit = Limit::new();
    let analyzed =
        saved.and_then(|()| has_reports.then(|| analyze(registry, &mut journal, stop, &limit, options)).transpose());
    folder.close();
    if let (Ok(Some(results)), true) = (&analyzed, outcome.is_ok() || is_interrupted) {
        let verdict = results.verdict.name().into();
        let exit_code = results.exit_code;
        journal.emit(Event::Finished { verdict, exit_code, folder: results.info.folder.clone() })?;
    }
    if outcome.is_ok() && limit.exceeded().is_some() {
        outcome = Err(RunError::Interrupted { folder: folder.path().display().to_string() });
    }
    // The error that ended the run takes precedence over an error in saving it.
    let results = outcome.and(analyzed).map_err(|error| with_salvage(error, &folder))?;
    Ok(results.expect("a run without an error has its reports"))
}

fn analyze(
    registry: &Registry,
    journal: &mut Journal<'_>,
    stop: &Stop,
    limit: &Limit,
    options: RunOptions,
) -> Result<RunResults, RunError> {
    journal.phase("check")?;
    let results =
        stop.cancelling(limit, || analysis::write_reports(registry, journal.folder(), limit.clone(), options))?;
    if results.verdict == report::Verdict::Valid {
        journal.folder().remove_data();
    }
    Ok(results)
}

/// Creates the run folder and runs the plan on the backend. Returns the journal and the backend's
/// result.
pub(crate) fn run_backend<'a>(
    backend: &dyn Backend,
    request: RunRequest<'_>,
    emit: &'a mut dyn FnMut(&Event),
) -> Result<(Journal<'a>, Result<(), RunError>), RunError> {
    let RunRequest { mut plan, runs, stop, command, options, .. } = request;
    plan.execution.options = options;
    crate::reading::remote_writes::check_scenarios(&plan)?;
    if let Some(bin) = upgrade_binaries(&plan.schedule.faults).find(|bin| sut::find_program(bin).is_none()) {
        return Err(RunError::Unavailable(format!("the program `{bin}` of the upgrade is missing; build it first")));
    }
    let build = plan.fixture.build.as_ref().map(|it| build::find_or_make(it, stop, emit)).transpose()?;
    if let Some(build) = &build {
        plan.system.info().build_folder.get_or_init(|| build.path().into());
    }
    super::known_gaps::check_stand_in(&plan)?;
    let custom_model = CustomModel::from_plan(&plan, stop);
    if let Some(model) = &custom_model {
        model.declare_operations(&mut plan).map_err(Redact::redacted)?;
    }
    plan.system.fixture.restore = snapshot::find_or_make(&mut plan, backend, stop, emit)?;
    let own_snapshot = plan.system.fixture.restore.clone();
    let saved_start = if own_snapshot.is_none() { backend.saved_start(&mut plan, stop, emit)? } else { None };
    if let Some(saved) = &saved_start {
        plan.system.fixture.restore = Some(saved.path().into());
        plan.system.fixture.is_saved_start = true;
    }
    let mut journal = Journal::open(&plan, run_files::create_folder(runs, &plan)?, command, emit)?;
    if let Some(snapshot) = &own_snapshot {
        journal.note(NoteKind::Setup.note(format!("the nodes start from the snapshot `{}`", short_path(snapshot))))?;
    }
    for entry in super::known_gaps::of_plan(&plan) {
        journal.untested(entry)?;
    }
    plan.execution.folder = Some(journal.folder().clone());
    plan.execution.stop = stop.clone();
    log::debug!("the run `{}` begins on the testbed `{}`", journal.folder().id(), plan.backend.name);
    let _lock = crate::test_commands::lock_shared_files(&plan, stop, |event| journal.emit(event))?;
    let outcome = backend.run(&mut plan, stop, &mut journal).map_err(|error| with_client_log(error, journal.folder()));
    base::logging::clear_virtual_time();
    for entry in super::known_gaps::of_stand_in(&plan) {
        journal.untested(entry)?;
    }
    let outcome = match outcome {
        // Ctrl-C also reaches commands that the run has started, and they fail.
        Err(error) if stop.is_set() && !matches!(error, RunError::Interrupted { .. }) => {
            journal.note(NoteKind::Event.note(format!("after the interrupt: {error}")))?;
            Err(RunError::Interrupted { folder: journal.folder().path().display().to_string() })
        }
        outcome => outcome,
    };
    crate::test_commands::remove_temporary_files(journal.folder());
    if outcome.is_err() {
        // The error that ended the run takes precedence.
        let _ = oracles::run_cut_short(&plan, journal.folder());
    }
    let checked = custom_model.map_or(Ok(()), |model| model.check_run(journal.folder()));
    let outcome = outcome.and(checked.map_err(RunError::from));
    let outcome = outcome.and_then(|()| Ok(review(&plan, journal.folder())?));
    let outcome = outcome.and(journal.redact_again()).map_err(Redact::redacted);
    Ok((journal, outcome))
}

/// Runs the reviews, oracles and coverage collection on the run folder.
fn review(plan: &RunPlan, folder: &Folder) -> std::io::Result<()> {
    plan.system.deployment.review(folder.path())?;
    plan.system.driver.review(folder.path())?;
    plan.extensions.review(folder)?;
    // The nodes of a run that was stopped have had no time to converge.
    let was_stopped = folder.read_json("run.json").is_some_and(|it: RunRecord| it.stopped_ns.is_some());
    if was_stopped && !plan.checks.online.stop {
        oracles::run_cut_short(plan, folder)?;
    } else {
        oracles::run(plan, folder)?;
    }
    let collect =
        |settings| crate::running::coverage::collect(settings, plan.system.nodes(), &plan.schedule.faults, folder);
    plan.fixture.coverage.as_ref().map_or(Ok(()), collect)
}

/// Appends the last output of a client program to an error, if there is any.
fn with_client_log(error: RunError, folder: &Folder) -> RunError {
    match (&error, describe_client_log(folder.path())) {
        (RunError::Unavailable(_) | RunError::Io(_), Some(log)) => RunError::Unavailable(format!("{error}{log}")),
        _ => error,
    }
}

/// Appends to an error a hint on how to check the operations recorded before it.
fn with_salvage(error: RunError, folder: &Folder) -> RunError {
    if !matches!(error, RunError::Unavailable(_) | RunError::Io(_)) {
        return error;
    }
    match folder.salvage() {
        Some(salvage) => RunError::Unavailable(format!("{error}\n{salvage}")),
        None => error,
    }
}
