//! Recognises the folders that assize has written, which are no part of a project.

use std::path::Path;

/// Whether it is the folder of a run or of runs, or assize's cache.
pub fn holds_runs(path: &Path) -> bool {
    if !path.symlink_metadata().is_ok_and(|file| file.is_dir()) {
        return path.ends_with("latest") && leads_to_run(path);
    }
    let has_latest = ["latest", "explore/latest", "suites/latest"].iter().any(|link| leads_to_run(&path.join(link)));
    has_latest
        || (path.join("run.json").exists() && path.join("events.jsonl").exists())
        || (path.ends_with("runs") && path.read_dir().into_iter().flatten().next().is_none())
        || (path.ends_with("assize") && path.join("images").exists())
}

/// Whether it is a link to a name like `20261121-104600-plan-1`, which may be gone.
fn leads_to_run(link: &Path) -> bool {
    let name = link.read_link().unwrap_or_default().to_string_lossy().replace(|c: char| c.is_ascii_digit(), "0");
    name.starts_with("00000000-000000-") && name.ends_with('0')
}
