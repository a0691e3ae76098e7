//! Runs a plan's `[build]` once, into the user's cache.
//!
//! That happens on this machine and by the wall clock. So in virtual time the first run is like all others.

use std::time::Duration;

use base::Fingerprint;
use sut::RunError;

use super::snapshot_cache::{CachedSnapshot, SnapshotCache};
use crate::plan::build::Build;
use crate::run_folder::event::Event;
use crate::stop::Stop;

const TIMEOUT: Duration = Duration::from_secs(1_800);

/// The folder with the result.
pub(crate) fn find_or_make(
    build: &Build,
    stop: &Stop,
    emit: &mut dyn FnMut(&Event),
) -> Result<CachedSnapshot, RunError> {
    let key = Fingerprint::of(&(build, build.inputs().map_err(RunError::Unavailable)?));
    let no_cache = || RunError::Unavailable("`[build]` needs a cache; set `XDG_CACHE_HOME`".into());
    SnapshotCache::of_user().ok_or_else(no_cache)?.find_or_make(key, stop, &|_| true, &mut |scratch| {
        emit(&Event::Note { text: "running `build.command`; later runs reuse its result".into() });
        let folder = scratch.join("build");
        let script = build.prepare(&build.command, &folder).map_err(|error| base::io_error::at(&folder, error))?;
        match sut::run_command_until(&script, TIMEOUT, &mut || stop.is_set()) {
            _ if stop.is_set() => Err(RunError::Unavailable("the build was interrupted".into())),
            Ok(_) => Ok(folder),
            Err(error) => Err(RunError::Unavailable(format!("`build.command` failed: {error}"))),
        }
    })
}
