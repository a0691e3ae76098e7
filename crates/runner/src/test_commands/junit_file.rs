//! Gets the JUnit file of one run of a command, through the folder that each run has for the SDKs.
//! That folder is new, and is reachable from services and in virtual time.

use std::fs::{File, TryLockError};
use std::io::{self, Read};
use std::path::Path;

use crate::test_output::junit::{self, JunitCase};
use base::escape::shell_word;
use sut::RunError;

use super::sdk::SdkOutput;
use crate::plan::RunPlan;
use crate::plan::test_commands::{JUNIT_PLACEHOLDER, JunitSource, PlannedTest};
use crate::run_folder::event::Event;
use crate::stop::Stop;

const LOCK_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(10);

const FILE: &str = "junit.xml";
const MAX_BYTES: u64 = 16 << 20;

/// Changes a shell command so that it leaves its JUnit file in `folder`.
pub(super) fn wrap_command(line: &str, source: &JunitSource, folder: &Path) -> String {
    let target = folder.join(FILE).display().to_string();
    match source {
        JunitSource::Placeholder => sut::shell::fill(line, &[(JUNIT_PLACEHOLDER, target)]),
        // The file is emptied first, so that the results of an earlier run never count.
        JunitSource::Path(path) => format!(
            "[ ! -f {path} ] || true >{path} || exit 126; ({line}\n)\n\
             code=$?\n\
             [ ! -f {path} ] || cat <{path} >{target}\n\
             exit $code",
            path = shell_word(path),
            target = shell_word(&target),
        ),
    }
}

/// The tests of a command that has ended, or why they are not known.
pub(super) fn read(output: &SdkOutput) -> Result<Vec<JunitCase>, String> {
    let unreadable = |why: String| format!("its JUnit file cannot be read: {why}");
    let mut bytes = Vec::new();
    match output.open(FILE).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unreadable(error.to_string())),
        Err(_) | Ok(0) => Err("it wrote no JUnit file".into()),
        Ok(length) if length as u64 > MAX_BYTES => Err(unreadable("it is larger than 16 MiB".into())),
        Ok(_) => {
            let text = base::text::decode_lossy(&bytes).map_err(|error| unreadable(error.to_string()))?;
            junit::parse(&text).map_err(unreadable)
        }
    }
}

/// Runs whose tests write to a fixed path of this machine take turns, by a lock on the current
/// folder. Otherwise the runs of a search would read each other's results.
pub(crate) fn lock_shared_files(
    plan: &RunPlan,
    stop: &Stop,
    emit: impl FnOnce(Event) -> Result<(), RunError>,
) -> Result<Option<File>, RunError> {
    let is_shared = |test: &PlannedTest| matches!(test.junit, Some(JunitSource::Path(_))) && test.services == [None];
    if !plan.tests().iter().any(is_shared) {
        return Ok(None);
    }
    let folder = File::open(".")?;
    let is_taken = || matches!(folder.try_lock(), Err(TryLockError::WouldBlock));
    if is_taken() {
        emit(Event::Note { text: "waiting for another run that may write the same JUnit file".into() })?;
        while is_taken() && !stop.is_set() {
            std::thread::sleep(LOCK_POLL_INTERVAL);
        }
    }
    Ok(Some(folder))
}
