//! Makes the user's project look the same to programs in every checkout.

use std::io;
use std::time::{Duration, SystemTime};

use runner::RunPlan;
use sut::Transport;
use sut::shell::quote_after;
use testbed::sandbox::project::project_folder;
use tracer::World;

/// The start of 2030: later than any real file, and earlier than the default `virtual.date`.
const MODIFIED_SINCE_EPOCH: Duration = Duration::from_secs(1_893_456_000);

/// The time of the project's sources, since the epoch. `date` is `virtual.date`.
pub(crate) fn time_of_sources(date: Option<SystemTime>) -> Duration {
    let start = date.and_then(|date| date.duration_since(SystemTime::UNIX_EPOCH).ok());
    start.unwrap_or(Duration::MAX).min(MODIFIED_SINCE_EPOCH)
}

pub(crate) fn isolate(world: &mut World, plan: &RunPlan, date: Option<SystemTime>) -> io::Result<()> {
    // Containers have paths of their own, and coverage data must name the real files.
    if plan.system.transport() == Transport::Containers || plan.settings.has("coverage") {
        return Ok(());
    }
    let Ok(current) = std::env::current_dir() else { return Ok(()) };
    let project = project_folder(&plan.settings.texts(), &current);
    let path = project.to_string_lossy();
    let mut spellings = Vec::from(["", "'", "\""].map(|quote| quote_after(quote, &path)));
    spellings.push(path.into_owned());
    world.isolate_from_checkout(project, &spellings, SystemTime::UNIX_EPOCH + time_of_sources(date))
}
