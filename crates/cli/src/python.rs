//! Hands `--spark` and `export --format parquet` over to the Python package, which replaces this
//! process. The request is one JSON argument; `python/assize/_commands.py` reads it.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use terminal::exit::{CliResult, Exit, usage};

use crate::arguments::Setting;
use crate::check::CheckOptions;
use crate::run::RunOptions;
use crate::sim::SimOptions;

/// Names the Python that has the package. The package's own `assize` command sets it.
const PYTHON: &str = "ASSIZE_PYTHON";

/// `assize check --spark`.
pub fn check(master: &str, paths: &[PathBuf], options: &CheckOptions) -> CliResult {
    let arguments = json!({
        "master": master,
        "paths": paths.iter().map(|path| text(path)).collect::<CliResult<Vec<_>>>()?,
        "model": options.model,
        "workload": options.workload,
        "settings": options.set,
        "as_json": options.json,
    });
    hand_over("--spark", "check", arguments)
}

/// `assize sim --spark`.
pub fn sim(master: &str, protocol: &str, options: &SimOptions) -> CliResult {
    let times = options.times.ok_or_else(|| usage("`--spark` needs the number of seeds: add `--times N`"))?;
    let mut flags = set_flags(&options.set);
    flags.extend(options.bug.iter().map(|bug| format!("--bug={bug}")));
    flags.extend(options.workload.iter().map(|workload| format!("--workload={workload}")));
    flags.extend(options.nodes.iter().map(|nodes| format!("--nodes={nodes}")));
    flags.extend(options.whole.then(|| "--whole".to_string()));
    let arguments = json!({
        "master": master,
        "protocol": protocol,
        "flags": flags,
        "first": options.seed,
        "times": times,
        "as_json": options.json,
    });
    hand_over("--spark", "sim", arguments)
}

/// `assize run --times N --spark`, for a plan in virtual time.
pub fn run(master: &str, plan: &str, options: &RunOptions) -> CliResult {
    let mut flags = set_flags(&options.set);
    flags.extend(options.strict.then(|| "--strict".to_string()));
    let arguments = json!({
        "master": master,
        "plan": plan,
        "flags": flags,
        "first": options.seed.unwrap_or(1),
        "times": options.times,
        "runs": text(&options.runs)?,
        "as_json": options.json,
    });
    hand_over("--spark", "run", arguments)
}

/// The command that runs the cases of `assize explore --spark`. The search stays in this process.
pub fn explore(master: &str) -> CliResult<Vec<OsString>> {
    package_command("--spark", "explore", &json!({ "master": master }))
}

/// `assize export --format parquet`.
pub fn export(path: &Path) -> CliResult {
    hand_over("--format parquet", "export", json!({ "path": text(path)? }))
}

fn set_flags(settings: &[Setting]) -> Vec<String> {
    settings.iter().map(|(key, value)| format!("--set={key}={value}")).collect()
}

fn text(path: &Path) -> CliResult<&str> {
    path.to_str().ok_or_else(|| usage(format!("the path `{}` is not UTF-8; rename it", path.display())))
}

/// Returns only if the package cannot be started.
fn hand_over(option: &str, command: &str, arguments: Value) -> CliResult {
    let words = package_command(option, command, &arguments)?;
    let error = Command::new(&words[0]).args(&words[1..]).exec();
    Err(Exit::Unavailable.error(base::io_error::at(Path::new(&words[0]), error)))
}

/// The program and the arguments of a command of the package. `-P` imports nothing from the current
/// folder.
fn package_command(option: &str, command: &str, arguments: &Value) -> CliResult<Vec<OsString>> {
    let program = std::env::var_os(PYTHON).unwrap_or_else(|| OsString::from("python3"));
    let found = Command::new(&program).args(["-P", "-c", "import assize._native"]).stdin(Stdio::null()).output();
    if !found.is_ok_and(|found| found.status.success()) {
        return Err(Exit::Unavailable.error(format!(
            "`{option}` needs the Python package `assize`, which `{}` cannot import\n\
             hint: `cargo xtask dist` builds the wheel; install it into Python 3.11 or newer with \
             `pip install \"$(ls target/dist/*.whl)[spark]\"`. `{PYTHON}` names another Python",
            program.display()
        )));
    }
    let arguments = ["-P", "-m", "assize._commands", command, &arguments.to_string()].map(OsString::from);
    Ok([program].into_iter().chain(arguments).collect())
}
