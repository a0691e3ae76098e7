//! Implements `--keep N`, which removes old run folders that passed. Nothing else removes a run.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use serde::Deserialize;

/// A run folder that holds a file of this name is never removed.
const KEEP_FILE: &str = "keep";

/// A run that reached a verdict.
struct FinishedRun {
    folder: PathBuf,
    modified: SystemTime,
    outcome: RunOutcome,
}

/// The fields of `results.json` that pruning needs.
#[derive(Deserialize)]
struct RunOutcome {
    exit_code: u8,
    seed: u64,
}

impl FinishedRun {
    fn open(folder: PathBuf) -> Option<FinishedRun> {
        let file = folder.join("results.json");
        let outcome = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
        // `results.json` is written again by `assize report`; `run.json` is not.
        let modified = folder.join("run.json").metadata().ok()?.modified().ok()?;
        Some(FinishedRun { folder, modified, outcome })
    }

    /// The finished runs directly in a folder, the oldest first.
    fn all_in(runs: &Path) -> Vec<FinishedRun> {
        let folders = fs::read_dir(runs).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut all: Vec<FinishedRun> =
            folders.filter(|path| !path.is_symlink()).filter_map(FinishedRun::open).collect();
        all.sort_by(|a, b| (a.modified, &a.folder).cmp(&(b.modified, &b.folder)));
        all
    }
}

/// Removes all but the newest `keep` of the runs in `runs` that passed. Runs that failed, are
/// undecided, unfinished or marked stay and do not count, nor do those whose seed `is_in_use`.
/// Returns each removed folder, or why it could not be removed.
pub fn prune(runs: &Path, keep: usize, is_in_use: impl Fn(u64) -> bool) -> Vec<io::Result<PathBuf>> {
    let mut passed = FinishedRun::all_in(runs);
    let is_spared = |run: &FinishedRun| [KEEP_FILE, "owner"].iter().any(|name| run.folder.join(name).exists());
    passed.retain(|run| run.outcome.exit_code == 0 && !is_in_use(run.outcome.seed) && !is_spared(run));
    passed.truncate(passed.len().saturating_sub(keep));
    let remove = |FinishedRun { folder, .. }| match fs::remove_dir_all(&folder) {
        Ok(()) => Ok(folder),
        Err(error) => Err(base::io_error::at(&folder, error)),
    };
    let removed = passed.into_iter().map(remove).collect();
    let latest = runs.join("latest");
    if latest.is_symlink() && !latest.exists() {
        let _ = fs::remove_file(latest);
    }
    removed
}

/// Marks the runs of a baseline, so that [`prune`] spares them. `folder` is one run or holds several.
pub fn protect_baseline(folder: &Path, baseline: &[report::RunResults]) {
    let seeds: Vec<u64> = baseline.iter().map(|results| results.seed).collect();
    let runs = FinishedRun::open(folder.to_path_buf()).into_iter().chain(FinishedRun::all_in(folder));
    for run in runs.filter(|run| seeds.contains(&run.outcome.seed) && !run.folder.join(KEEP_FILE).exists()) {
        // A folder that cannot be written cannot be removed either.
        let _ = fs::write(run.folder.join(KEEP_FILE), "a baseline of `assize compare`: `--keep` does not remove it\n");
    }
}
