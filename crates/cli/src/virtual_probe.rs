//! Probes whether this machine can run programs in virtual time, for `assize list`. Setting up
//! virtual time changes the whole process, so a child process does it and runs one program.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use terminal::exit::Exit;
use testbed::child::{StopReason, SupervisedChild};
use testbed::{Guard, Registry};

/// How long the child may take. It needs some hundredths of a second.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The child process: tries virtual time, and prints to standard error why it does not work.
pub fn command(folder: &Path) -> Exit {
    match virtual_backend::check_support(folder) {
        Ok(()) => Exit::Success,
        Err(why) => {
            eprintln!("{why}");
            Exit::Unavailable
        }
    }
}

/// Runs the probe. The error says why the testbed `virtual` cannot be used here, with a hint.
pub fn run() -> Result<(), String> {
    let (_guard, folder) = folder()?;
    let mut command = Command::new(std::env::current_exe().map_err(|error| error.to_string())?);
    let deadline = Instant::now() + TIMEOUT;
    let mut must_stop = || (Instant::now() > deadline).then_some(StopReason::Cancelled);
    let output = SupervisedChild::output(command.arg("try-virtual").arg(&folder), &mut must_stop);
    let output = output.map_err(|error| error.to_string())?;
    match String::from_utf8_lossy(&output.stderr).trim() {
        _ if output.status.success() => Ok(()),
        _ if must_stop().is_some() => {
            Err(format!("one program in virtual time did not end within {} s", TIMEOUT.as_secs()))
        }
        "" => Err(format!("the probe ended with {}", output.status)),
        why => Err(why.into()),
    }
}

/// A scratch folder. It is removed when the guard is dropped, or by the next run after a kill.
fn folder() -> Result<(Guard, PathBuf), String> {
    let name = format!("try-virtual-{}", std::process::id());
    let folder = std::env::temp_dir().join(format!("assize-{name}"));
    let made = Registry::open().and_then(|registry| {
        let guard = registry.register(&name, &folder)?;
        guard.tag().add_temporary(&folder)?;
        Ok(guard)
    });
    let guard = made.map_err(|error| error.to_string())?;
    std::fs::create_dir_all(&folder).map_err(|error| base::io_error::at(&folder, error).to_string())?;
    Ok((guard, folder))
}
