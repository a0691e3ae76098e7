//! Decides which files of the runs folder are shown, and how.

use std::collections::VecDeque;

use run_index::RunsFolder;

/// A run's page lists at most this many files: a database may have thousands.
pub(crate) const MAX_LISTED: usize = 300;

/// Whether assize itself wrote the file as a page. Everything else is served as plain text.
pub(crate) fn is_page(path: &str) -> bool {
    matches!(
        path.split('/').collect::<Vec<_>>()[..],
        [_, "report.html" | "run.html"] | ["suites", _, "report.html" | "coverage.html"]
    )
}

/// Whether a file, given by its path in a run or suite folder, is the log of a node or a client.
pub(crate) fn is_log(file: &str) -> bool {
    match file.split('/').collect::<Vec<_>>()[..] {
        ["nodes", _, "log"] | ["nodes", _, "logs", _] => true,
        ["clients", name] => name.ends_with(".log"),
        _ => false,
    }
}

/// The paths of the files below a folder, those nearest to it first.
pub(crate) fn list(runs: &RunsFolder, folder: &str) -> Vec<String> {
    let (mut found, mut queue) = (Vec::new(), VecDeque::from([String::new()]));
    for _ in 0..MAX_LISTED {
        let Some(prefix) = queue.pop_front().filter(|_| found.len() < MAX_LISTED) else { break };
        let (files, folders) = runs.list(&format!("{folder}/{prefix}"));
        found.extend(files.iter().map(|name| format!("{prefix}{name}")));
        queue.extend(folders.iter().map(|name| format!("{prefix}{name}/")));
    }
    found.truncate(MAX_LISTED);
    found
}

/// The files that an export has: reports and logs, but no histories and no data of nodes. Logs are
/// not redacted, so they are left out if the plan has secrets.
pub(crate) fn list_exported(runs: &RunsFolder, folder: &str) -> Vec<String> {
    const SUMMARIES: [&str; 8] = [
        "report.html",
        "coverage.html",
        "coverage.lcov",
        "plan.toml",
        "results.json",
        "junit.xml",
        "suite.json",
        "summary.md",
    ];
    let plan = runs.read(&format!("{folder}/plan.toml")).ok().flatten();
    let has_secrets = plan.is_none_or(|plan| plan.contains("{env."));
    let mut files = list(runs, folder);
    files.retain(|file| SUMMARIES.contains(&file.as_str()) || (is_log(file) && !has_secrets));
    files
}

/// The path of a file in an export. Web servers choose the type of a file by its suffix.
pub(crate) fn exported_path(path: &str) -> String {
    let is_plain = [".json", ".lcov"].iter().any(|suffix| path.ends_with(suffix));
    format!("files/{path}{}", if is_page(path) || is_plain { "" } else { ".txt" })
}
