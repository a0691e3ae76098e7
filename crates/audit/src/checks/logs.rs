//! `logs`: searches the logs of the nodes for the run's credentials and for private keys.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use base::NodeId;
use plan::secret::Secrets;
use runner::folder::short_path;

use super::{Check, CheckResult, Stage};
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::programs::files_below;
use crate::target::Target;

pub const CHECK: Check = Check::new("logs", "no credential is written to a log", Stage::AfterLoad(run));

/// A longer line is read in pieces.
const MAX_LINE_BYTES: u64 = 1 << 20;
/// Replaces a credential in a line, and survives truncation of the line.
const MARK: &str = "[credential ";

fn run(target: &Target<'_>) -> CheckResult {
    let mut secrets = Secrets::default();
    let mut evidence = Vec::new();
    let mut lines = 0;
    let issued = target.issued_passwords();
    let credentials = target.plan.credentials.iter().chain(&*issued);
    credentials.clone().for_each(|(value, place)| secrets.add(value, &format!("{MARK}{place}]")));
    secrets.add("PRIVATE KEY-----", &format!("{MARK}of a private key]"));
    let mut files = Vec::new();
    for node in NodeId::all(target.system.nodes()) {
        files.extend(logs_of(target, node)?);
    }
    for file in &files {
        lines += search(file, &secrets, &mut evidence).map_err(|error| base::io_error::at(file, error).to_string())?;
    }
    let summary =
        format!("{} searched for {} and private keys", count(lines, "line"), count(credentials.count(), "credential"));
    let unseen = target.plan.security.logs.iter().find(|path| {
        NodeId::all(target.system.nodes()).all(|node| !target.site().node_folder(node).join("data").join(path).exists())
    });
    let finding = Finding::if_any("credential-in-log", Severity::High, "a credential is written to a log", evidence);
    Ok(Outcome::new(summary, finding).unless_missing(unseen.map(|path| format!("no node has `{path}`"))))
}

fn logs_of(target: &Target<'_>, node: NodeId) -> Result<Vec<PathBuf>, String> {
    let folder = target.site().node_folder(node);
    let named = target.plan.security.logs.iter().map(|path| folder.join("data").join(path));
    let paths = [folder.join("log"), folder.join("logs")].into_iter().chain(named).filter(|path| path.exists());
    let files = paths.map(|path| files_below(&path).map_err(|error| base::io_error::at(&path, error).to_string()));
    Ok(files.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Adds the first line of a file that has a credential to the evidence. Returns the number of lines.
fn search(file: &Path, secrets: &Secrets, evidence: &mut Vec<String>) -> std::io::Result<usize> {
    let mut reader = BufReader::new(File::open(file)?);
    let mut line = Vec::new();
    let mut lines = 0;
    let mut hits = 0;
    let mut first = None;
    while reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? > 0 {
        lines += 1;
        // Redaction would treat a prefix of a secret followed by `...` as a truncated secret.
        let redacted = secrets.redact(&String::from_utf8_lossy(&line).replace("...", "…"));
        if let Some(at) = redacted.find(MARK) {
            hits += 1;
            let before = redacted[..at].char_indices().rev().nth(60).map_or(0, |(start, _)| start);
            let end = redacted[at..].find(']').map_or(redacted.len(), |length| at + length + 1);
            first.get_or_insert_with(|| format!("{}:{lines}: {}", short_path(file), &redacted[before..end]));
        }
        line.clear();
    }
    evidence.extend(first.map(|first| format!("{first} ({} in all)", count(hits, "line"))));
    Ok(lines)
}
