//! For the workload `api`: one run learns the API, and all others read what it has learnt.

use std::fs;
use std::path::Path;
use std::time::Duration;

use api_workload::ApiRecord;
use run::RunError;

use crate::case::Case;
use crate::running::{TrialRunner, diagnosis};
use crate::search::ExploreEvent;
use crate::space::BasePlan;
use crate::trial::{Outcome, Trial};

/// The load is not what this run is for.
const LOAD_MS: u64 = 1;
/// With a restart of the application, the load ends after that.
const MAX_LOAD_MS: u64 = 3_600_000;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Leaves the API file and the record of that run in the folder of the search, unless it has them.
/// A saved failure brings its API file, and needs no such run.
pub(crate) fn learn(
    runner: &TrialRunner<'_>,
    folder: &Path,
    seed: u64,
    emit: &mut dyn FnMut(ExploreEvent<'_>),
) -> Result<(), RunError> {
    if folder.join(ApiRecord::API_FILE).exists() {
        return Ok(());
    }
    if let Some(text) = &runner.plan.known_api {
        return Ok(plan::secret::write_file(&folder.join(ApiRecord::API_FILE), text)?);
    }
    let case = learning_case(runner.plan, seed);
    let trial = base::thread::scope(|scope| {
        let run = scope.spawn(|| run_case(runner, case));
        while !run.is_finished() {
            emit(ExploreEvent::Learning);
            std::thread::sleep(PROGRESS_INTERVAL);
        }
        run.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    let record = base::thread::lock(&runner.api_record).clone();
    plan::secret::write_file(
        &folder.join(ApiRecord::FILE),
        serde_json::to_string(&record).map_err(std::io::Error::from)?,
    )?;
    let run = runner.runs.join(trial.as_ref().and_then(|trial| trial.run.clone()).unwrap_or_default());
    let has_learnt = record.has_working_resources();
    if !has_learnt {
        record.left_behind().iter().for_each(|line| emit(ExploreEvent::Warning(line)));
    }
    match trial {
        None => Err(RunError::Interrupted { folder: folder.display().to_string() }),
        // The application has started, so the run's notes would only distract.
        Some(Trial { outcome: Outcome::Error(why), .. }) if !has_learnt && run.join(ApiRecord::FILE).exists() => {
            Err(RunError::Unavailable(if runner.plan.has_recording {
                why
            } else {
                format!("the API was not learnt: {why}")
            }))
        }
        Some(trial) if !has_learnt => Err(diagnosis::start_error(runner, &trial)),
        Some(_) => Ok(fs::copy(run.join(ApiRecord::API_FILE), folder.join(ApiRecord::API_FILE)).map(drop)?),
    }
}

/// Not every system starts from saved disks.
fn run_case(runner: &TrialRunner<'_>, case: Case) -> Result<Option<Trial>, RunError> {
    let trial = runner.run(case.clone(), 0, &|| false)?;
    let has_started = base::thread::lock(&runner.api_record).has_recording;
    if trial.is_some() && case.uses_saved_start && !has_started {
        return runner.run(Case { uses_saved_start: false, ..case }, 0, &|| false);
    }
    Ok(trial)
}

fn learning_case(plan: &BasePlan, seed: u64) -> Case {
    let mut case = Case { seed, ..Case::default() };
    case.settings.insert("api.learn".into(), "true".into());
    case.set_recover_ms(0);
    let restarts = plan.nodes_to_restart();
    // The first start of an application may run all its migrations.
    case.uses_saved_start = plan.has_recording && plan.has_containers && plan.saved_start_obstacle.is_none();
    if restarts.is_empty() || plan.has_recording {
        case.set_load_ms(LOAD_MS);
    } else {
        case.set_load_ms(MAX_LOAD_MS);
        case.settings.insert("api.restarts".into(), plan::toml_text::list(restarts));
    }
    case
}

/// What the earlier parts of the search have recorded.
pub(crate) fn stored_record(folder: &Path) -> ApiRecord {
    fs::read(folder.join(ApiRecord::FILE))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .unwrap_or_default()
}
