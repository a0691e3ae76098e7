//! `lock`: refuses to start programs and plans whose hashes differ from those in the lock file.
//!
//! The file has the format of `sha256sum`. Paths near it are relative, so that it can be committed.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};
use sut::RunError;

use super::{Check, CheckResult, Demand, Stage};
use crate::audit_plan::AuditPlan;
use crate::outcome::{Finding, Outcome, Severity, count};
use crate::programs;

pub const CHECK: Check = Check {
    demand: |plan| Demand::required_if(plan.security.lock.is_some(), "the plan has no `security.lock`"),
    ..Check::new("lock", "programs and plans are those of the lock file", Stage::BeforeStart(run))
};

const HEADER: &str = "# assize lock, version 1";

/// Writes the lock file of a plan. Returns its path, and how many files it lists.
///
/// # Errors
/// If the plan names no lock file, or a file cannot be read or written.
pub fn write_lock(plan: &AuditPlan<'_>) -> Result<(PathBuf, usize), RunError> {
    let missing = || RunError::NotFound("the plan names no lock file; add `security.lock = \"plan.lock\"`".into());
    let lock = plan.security.lock.as_ref().ok_or_else(missing)?;
    let hashes = current_hashes(plan, lock).map_err(RunError::Unavailable)?;
    let lines: String = hashes.iter().map(|(name, hash)| format!("{hash}  {name}\n")).collect();
    std::fs::write(lock, format!("{HEADER}\n{lines}")).map_err(|error| base::io_error::at(lock, error))?;
    Ok((lock.clone(), hashes.len()))
}

/// An unverifiable lock file fails the check; otherwise deleting the file would bypass it.
fn run(plan: &AuditPlan<'_>) -> CheckResult {
    let lock = plan.security.lock.as_ref().ok_or("there is no lock file")?;
    let (title, summary, mut evidence) =
        match read_lock(lock).and_then(|locked| Ok((locked, current_hashes(plan, lock)?))) {
            Ok((locked, current)) => {
                let summary = format!("{} compared", count(current.len(), "file"));
                ("programs or plans differ from the lock file", summary, differences(&locked, &current))
            }
            Err(error) => ("the lock file cannot be verified", "nothing was compared".into(), vec![error]),
        };
    if !evidence.is_empty() {
        evidence.push("if the files are as they should be, run the audit with `--write-lock`".into());
    }
    Ok(Outcome::new(summary, Finding::if_any("changed-file", Severity::Critical, title, evidence)))
}

fn differences(locked: &BTreeMap<String, String>, current: &BTreeMap<String, String>) -> Vec<String> {
    let changed = current.iter().filter_map(|(name, hash)| match locked.get(name) {
        None => Some(format!("{name} is not in the lock file")),
        Some(old) => (old != hash).then(|| format!("{name} has changed: SHA-256 {hash:.12}, locked {old:.12}")),
    });
    let gone = locked.keys().filter(|name| !current.contains_key(*name));
    changed.chain(gone.map(|name| format!("{name} is gone, or no longer used"))).collect()
}

/// The SHA-256 hash of each path in a lock file.
pub fn read_lock(lock: &Path) -> Result<BTreeMap<String, String>, String> {
    let text = base::text::read(lock).map_err(|error| base::io_error::at(lock, error).to_string())?;
    if text.lines().next() != Some(HEADER) {
        return Err(format!("{} does not begin with `{HEADER}`", lock.display()));
    }
    let entry = |(index, line): (usize, &str)| match line.split_once("  ") {
        Some((hash, name)) if hash.len() == 64 => Ok((name.to_string(), hash.to_string())),
        _ => Err(format!("{}:{}: expected a SHA-256 hash, two spaces and a path", lock.display(), index + 1)),
    };
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#')).map(entry).collect()
}

fn current_hashes(plan: &AuditPlan<'_>, lock: &Path) -> Result<BTreeMap<String, String>, String> {
    let mut hashes = BTreeMap::new();
    let mut files = programs::programs(plan)?;
    let lock = resolve(lock);
    for (name, text) in programs::plans(plan) {
        if Path::new(&name).is_file() {
            files.insert(name.into());
        } else {
            hashes.insert(name, sha256(text.as_bytes()).map_err(|error| error.to_string())?);
        }
    }
    for file in files.iter().map(|file| resolve(file)).filter(|file| *file != lock) {
        let hash = std::fs::File::open(&file).and_then(sha256).map_err(|error| base::io_error::at(&file, error));
        hashes.insert(relative(&file, &lock).display().to_string(), hash.map_err(|error| error.to_string())?);
    }
    Ok(hashes)
}

/// The full path, with the links of its folder resolved.
fn resolve(file: &Path) -> PathBuf {
    let file = std::path::absolute(file).unwrap_or_else(|_| file.into());
    let folder = file.parent().and_then(|folder| folder.canonicalize().ok());
    folder.zip(file.file_name()).map_or_else(|| file.clone(), |(folder, name)| folder.join(name))
}

/// The path from the lock's folder if the file is below that or in the same Git repository.
fn relative(file: &Path, lock: &Path) -> PathBuf {
    let folders: Vec<&Path> = lock.ancestors().skip(1).collect();
    let top = folders.iter().position(|folder| folder.join(".git").exists()).unwrap_or(0);
    let from = |(up, folder): (usize, &&Path)| Some(Path::new(&"../".repeat(up)).join(file.strip_prefix(folder).ok()?));
    folders.iter().take(top + 1).enumerate().find_map(from).unwrap_or_else(|| file.into())
}

fn sha256(mut source: impl Read) -> io::Result<String> {
    let mut context = Context::new(&SHA256);
    let mut buffer = vec![0; 64 << 10];
    while let length @ 1.. = source.read(&mut buffer)? {
        context.update(&buffer[..length]);
    }
    Ok(hex::encode(context.finish()))
}
