//! For the workload `api`: one run learns the API, and all others read what it has learnt.
//! That run saves after each step, so the search can go on however early it ends.

use std::fs;
use std::path::Path;
use std::time::Duration;

use api_workload::ApiRecord;
use base::thread::lock;
use run::RunError;
use run_index::IndexedSearch;

use crate::case::Case;
use crate::running::{TrialRunner, diagnosis};
use crate::space::BasePlan;
use crate::trial::{Outcome, Trial};

/// The load is not what this run is for.
const LOAD_MS: u64 = 1;
/// With a restart of the application, the load ends after that.
const MAX_LOAD_MS: u64 = 3_600_000;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Leaves the API file and the record of that run in the folder of the search, unless it has them.
/// A saved failure brings its API file, and needs no such run. `watch` is called several times a second.
pub(crate) fn learn(
    runner: &TrialRunner<'_>,
    folder: &Path,
    seed: u64,
    watch: &mut dyn FnMut(),
) -> Result<(), RunError> {
    let file = folder.join(ApiRecord::API_FILE);
    let earlier = stored_record(folder);
    if file.exists() && !must_learn_again(runner.plan, folder, &earlier) {
        return Ok(());
    }
    if let Some(text) = &runner.plan.known_api {
        return Ok(plan::secret::write_file(&file, text)?);
    }
    let trial = base::thread::scope(|scope| {
        let run = scope.spawn(|| run_case(runner, learning_case(runner.plan, seed)));
        while !run.is_finished() {
            watch();
            std::thread::sleep(PROGRESS_INTERVAL);
        }
        run.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    store_record(runner, &trial, folder)?;
    let run = runner.runs.join(trial.run.clone().unwrap_or_default());
    let record = stored_record(&run);
    if !record.has_working_resources() {
        return Err(why_not_learnt(runner, &trial, &run, folder));
    }
    if !file.exists() || record.has_learnt_as_much_as(&earlier) {
        fs::copy(run.join(ApiRecord::API_FILE), file)?;
    }
    Ok(())
}

/// Whether the search was interrupted while it learnt. Once it has trials, they depend on its API file.
fn must_learn_again(plan: &BasePlan, folder: &Path, record: &ApiRecord) -> bool {
    let has_trials = fs::metadata(folder.join(IndexedSearch::TRIALS_FILE)).is_ok_and(|file| file.len() > 0);
    let lacks_restart = plan.tries_restart() && record.restart.is_none();
    !has_trials && (record.learning.is_unfinished || lacks_restart)
}

fn store_record(runner: &TrialRunner<'_>, trial: &Trial, folder: &Path) -> std::io::Result<()> {
    let mut record = lock(&runner.api_record);
    // One of its pairs may have caused a crash, so the search must not take them for tested.
    if trial.symptoms().count() > trial.api_findings.len() {
        record.learning.pairs.clear();
    }
    plan::secret::write_file(&folder.join(ApiRecord::FILE), serde_json::to_string(&*record)?)
}

fn why_not_learnt(runner: &TrialRunner<'_>, trial: &Trial, run: &Path, folder: &Path) -> RunError {
    // The run's notes would then only distract.
    let has_started = run.join(ApiRecord::FILE).exists();
    match &trial.outcome {
        _ if runner.stop.is_set() => RunError::Interrupted { folder: folder.display().to_string() },
        Outcome::Error(why) if has_started && runner.plan.has_recording => RunError::Unavailable(why.clone()),
        Outcome::Error(why) if has_started => RunError::Unavailable(format!("the API was not learnt: {why}")),
        _ => diagnosis::start_error(runner, trial),
    }
}

/// Not every system starts from saved disks.
fn run_case(runner: &TrialRunner<'_>, case: Case) -> Result<Trial, RunError> {
    let mut trial = runner.run_unread(case.clone(), 0, &|| false)?;
    let has_started = lock(&runner.api_record).has_recording;
    if case.uses_saved_start && !has_started && !runner.stop.is_set() {
        trial = runner.run_unread(Case { uses_saved_start: false, ..case }, 0, &|| false)?;
    }
    if !runner.stop.is_set() {
        runner.read_outcome(&mut trial);
    }
    Ok(trial)
}

fn learning_case(plan: &BasePlan, seed: u64) -> Case {
    let mut case = Case { seed, ..Case::default() };
    case.settings.insert("api.learn".into(), "true".into());
    case.set_recover_ms(0);
    case.settings.insert("api.early_pairs".into(), "true".into());
    if !plan.has_recording {
        case.settings.extend(plan.is_traced.then(|| ("virtual.threads".into(), "drawn".into())));
    }
    // The first start of an application may run all its migrations.
    case.uses_saved_start =
        plan.has_recording && plan.has_containers && plan.saved_start_obstacle.is_none() && !plan.may_fill_redis;
    if plan.tries_restart() {
        case.set_load_ms(MAX_LOAD_MS);
        case.settings.insert("api.restarts".into(), plan::toml_text::list(plan.nodes_to_restart()));
    } else {
        case.set_load_ms(LOAD_MS);
    }
    case
}

/// The record in the folder of a search or a run.
pub(crate) fn stored_record(folder: &Path) -> ApiRecord {
    fs::read(folder.join(ApiRecord::FILE))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .unwrap_or_default()
}
