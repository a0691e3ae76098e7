//! Moves the raw output of each run of a command to `tests/NAME.log`, without colours and secrets.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use plan::secret::redact;

use super::lanes::TestCommand;
use crate::run_folder::folder::{Folder, log_tail};
use crate::run_folder::node_text;

/// The log of a command ends here, so that the run folder stays small.
const MAX_LOG_BYTES: u64 = 16 << 20;
const QUOTED_LINES: usize = 12;

/// The file for the raw output of one run.
pub(super) fn output_file(folder: &Folder, command: &TestCommand, number: u64) -> PathBuf {
    folder.file(&format!("tests/{}.{number}.out", command.file_name()))
}

/// The lines of an output file without colours.
pub(super) fn plain_lines(output: &Path) -> io::Result<impl Iterator<Item = String> + use<>> {
    Ok(node_text::lines(output)?.map(|line| console::strip_ansi_codes(&line).into()))
}

/// The last lines of an output file, for the report.
pub(super) fn tail(output: &Path) -> Vec<String> {
    log_tail(output, 0, QUOTED_LINES)
}

/// Appends an output file to the log of its command, and removes it.
pub(super) fn move_to_log(output: &Path, heading: &str) -> io::Result<()> {
    let log = output.with_extension("").with_extension("log");
    let file = File::options().create(true).append(true).open(log)?;
    let mut room = MAX_LOG_BYTES.saturating_sub(file.metadata()?.len());
    let mut out = BufWriter::new(file);
    for line in std::iter::once(format!("--- {heading}")).chain(plain_lines(output)?) {
        let Some(left) = room.checked_sub(line.len() as u64 + 1) else { break };
        room = left;
        writeln!(out, "{}", redact(&line))?;
    }
    out.flush()?;
    fs::remove_file(output)
}

/// Removes the raw output that commands and services have left. That of commands goes to their logs.
pub(crate) fn remove_temporary_files(folder: &Folder) {
    let files = fs::read_dir(folder.file("tests")).into_iter().flatten().flatten().map(|file| file.path());
    for output in files.filter(|file| file.extension().is_some_and(|it| it == "out")) {
        let _ = move_to_log(&output, "the run was cut short").or_else(|_| fs::remove_file(&output));
    }
    let _ = fs::remove_dir_all(folder.file(super::sdk::FOLDER));
}
