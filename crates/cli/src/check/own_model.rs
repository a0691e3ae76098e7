//! `assize check --model FILE`: checks a history with the user's own model and rules.

use std::path::Path;
use std::time::Instant;

use base::escape::shell_word;
use history::import;
use runner::CustomModel;
use sut::{ModelCommand, shell};
use terminal::exit::CliResult;
use terminal::output::printable;

use super::output::FileVerdict;
use super::{CheckJob, CheckOptions, OnProgress, check_error};

/// `None` unless `--model` is a Python script or a command. No built-in model has a dot, slash or space in its name.
pub(super) fn from_options(options: &CheckOptions) -> Result<Option<CustomModel>, String> {
    let Some(model) = options.model.as_deref().filter(|it| it.contains(['.', '/', ' '])) else { return Ok(None) };
    if options.workload.is_some() || options.certify.is_some() || options.spark.is_some() {
        return Err("a model of your own works without `--workload`, `--certify` and `--spark`".into());
    }
    let is_file = Path::new(model).is_file();
    let program = model.split(' ').next().unwrap_or(model);
    let command = if is_file && model.ends_with(".py") {
        drivers::stdio::python_model(model)
    } else if is_file {
        ModelCommand::new(format!("exec {}", shell_word(&Path::new(".").join(model).to_string_lossy())))
    } else if sut::find_program(program).is_some() {
        ModelCommand::new(shell::with_exec(model))
    } else if model.contains(['.', '/']) {
        return Err(format!("there is no model `{model}`: it is neither a file nor a command"));
    } else {
        return Ok(None);
    };
    Ok(Some(CustomModel::new(command)))
}

pub(super) fn check(
    job: &CheckJob,
    model: &CustomModel,
    path: &Path,
    on_progress: OnProgress,
) -> CliResult<FileVerdict> {
    let mut import = import::open(path, &job.import)?;
    import.events.has_own_functions = true;
    on_progress(import.events.len(), "events");
    let start = Instant::now();
    let checked = model.check_import(&import, path, &job.request);
    let (report, traceback) = checked.map_err(|error| check_error(path, &import, error))?;
    let traceback = traceback.lines().map(printable).reduce(|lines, line| format!("{lines}\n  {line}"));
    let skipped = import.first_skipped.as_ref().map(|first| (import.skipped, first.to_string()));
    let seconds = start.elapsed().as_secs_f64();
    Ok(FileVerdict::imported(path, workload::custom::CUSTOM.name, &import, report, seconds, skipped)
        .with_remark(traceback))
}
