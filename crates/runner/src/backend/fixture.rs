//! Runs the commands of `[fixture]`, before and after the load.

use std::time::Duration;

use base::NodeId;
use sut::{NodeTemplates, RunError, Site, System};

pub use self::in_service::{ServiceLauncher, ServiceStep, StepFailure};

mod in_service;

const PREAMBLE: &str = "set -e; ";
const CLIENT_TEARDOWN_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs a shell command with a timeout. The error describes its failure.
pub type RunCommand<'a> = &'a mut dyn FnMut(&str, Duration) -> Result<(), String>;

/// Runs a command on this machine, from the calling thread.
///
/// # Errors
/// A description of the failure, with the end of the command's output.
pub fn run_here(line: &str, limit: Duration) -> Result<(), String> {
    run_until(line, limit, &mut || false)
}

/// Like [`run_here`], but kills the command as soon as `must_stop` returns true.
pub(crate) fn run_until(line: &str, limit: Duration, must_stop: &mut dyn FnMut() -> bool) -> Result<(), String> {
    let start = std::time::Instant::now();
    sut::run_command_until(line, limit, must_stop).map(drop).map_err(|error| {
        if start.elapsed() >= limit { "it takes longer than `fixture.timeout`".to_string() } else { error.to_string() }
    })
}

/// Runs `fixture.setup` up to its first failure, unless the nodes have started from a snapshot.
pub(crate) fn set_up(
    system: &System,
    site: &Site,
    mut run: impl FnMut(&str, Duration) -> Result<Result<(), String>, RunError>,
) -> Result<(), RunError> {
    for (number, step) in (1..).zip(&system.fixture.setup).filter(|_| system.fixture.restore.is_none()) {
        let result = run(&command(step, system, site), system.fixture.timeout)?;
        result
            .map_err(|failure| RunError::Unavailable(format!("step {number} of `fixture.setup` failed: {failure}")))?;
    }
    Ok(())
}

/// Runs every step of `fixture.teardown` and that of the clients, and describes those that failed.
pub fn tear_down(system: &System, site: &Site, run: RunCommand<'_>) -> Vec<String> {
    let failure = |(number, step): (usize, &String)| {
        let failure = run(&command(step, system, site), system.fixture.timeout).err()?;
        Some(format!("step {number} of `fixture.teardown` failed: {failure}"))
    };
    let mut failures = Vec::from_iter((1..).zip(&system.fixture.teardown).filter_map(failure));
    if let Some(line) = system.programs().teardown_command(&system.servers(site))
        && let Err(failure) = run(&line, CLIENT_TEARDOWN_TIMEOUT)
    {
        failures.push(format!("the client could not remove its data, whose names have `{}`: {failure}", site.prefix));
    }
    failures
}

/// Fills in the template of a step.
pub(crate) fn command(step: &str, system: &System, site: &Site) -> String {
    let mut templates = NodeTemplates::new(&system.servers(site), NodeId(0));
    for (placeholder, path) in &system.fixture.files {
        templates = templates.with(placeholder, site.folder.join(path).display().to_string());
    }
    format!("{PREAMBLE}{}", templates.with("{prefix}", site.prefix.clone()).command(step))
}
