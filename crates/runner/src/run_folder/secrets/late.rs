//! Secrets that become known only during a run. A server may log a token before the client has the
//! response with it, and no later process knows the token at all.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

use plan::secret::{any_declared, redact_file};

use super::{has_placeholder, stored_settings};
use crate::run_folder::folder::{Folder, node_logs};
use crate::run_folder::output_line::OutputLine;

/// Whether a run of this stored plan may get secrets from its system. One that cannot be parsed may.
pub fn may_learn_secrets(plan: &str) -> bool {
    let Some(settings) = stored_settings(plan) else { return true };
    let has_scenarios = settings.values().get("workload.kind").is_some_and(|kind| kind == workload::scenario::OBJECT);
    has_scenarios || settings.has("workload.scenario") || has_placeholder(&settings, &["init"])
}

/// Whether a node or a client has logged a registered secret. A log that is too long to search may have one.
pub(crate) fn logs_have_secret(folder: &Folder) -> bool {
    const MAX_SEARCHED_BYTES: u64 = 16 << 20;
    let entries = |name| fs::read_dir(folder.file(name)).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut logs = entries("nodes").flat_map(|node| node_logs(&node.join("log"))).chain(entries("clients"));
    logs.any(|log| match log.symlink_metadata() {
        Ok(file) if file.len() > MAX_SEARCHED_BYTES => true,
        Ok(file) if file.is_file() => {
            fs::read(&log).is_ok_and(|bytes| super::is_private(&String::from_utf8_lossy(&bytes)))
        }
        _ => false,
    })
}

/// Redacts our files again, now that all secrets are known, whichever code has written them. They
/// are replaced, so an open one must be opened again.
pub(crate) fn redact_folder(folder: &Folder) -> io::Result<()> {
    let folders = [folder.path().to_path_buf(), folder.file("tests")];
    let entries = Vec::from_iter(folders.iter().flat_map(fs::read_dir).flatten().flatten());
    for entry in entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())) {
        let file = entry.path();
        // The nodes' output is the largest file, and was redacted line by line with the same secrets.
        if entry.file_name() == OutputLine::FILE && !any_declared() {
            continue;
        }
        let delimiter = match file.extension().and_then(|extension| extension.to_str()) {
            Some("jsonl" | "log" | "txt") => b'\n',
            // JSON has no zero byte, so it is read whole.
            Some("json") => 0,
            _ => continue,
        };
        let new = folder.file(".redacted.new");
        if let Err(error) = copy_redacted(&file, &new, delimiter).and_then(|()| fs::rename(&new, &file)) {
            let _ = fs::remove_file(&new);
            return Err(base::io_error::at(&file, error));
        }
    }
    Ok(())
}

fn copy_redacted(file: &Path, copy: &Path, delimiter: u8) -> io::Result<()> {
    let mut reader = BufReader::new(File::open(file)?);
    let mut out = BufWriter::new(File::create(copy)?);
    fs::set_permissions(copy, file.metadata()?.permissions())?;
    let mut piece = Vec::new();
    while reader.read_until(delimiter, &mut piece)? > 0 {
        out.write_all(&redact_file(file, &piece))?;
        piece.clear();
    }
    out.flush()
}
