//! `suite.json`: the state of one execution of a suite, and those of earlier ones.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use base::io_error::at;
use report::Verdict;
use runner::folder::{create_private_folder, create_runs_folder};
use serde::{Deserialize, Serialize};

use crate::suite::file::Suite;
use crate::suite::job::Job;
use crate::suite::overrides::Setting;
use crate::suite::selection::Shard;

/// The version of `suite.json`.
pub(crate) const VERSION: u32 = 1;
pub(crate) const FILE: &str = "suite.json";
/// An execution holds a lock on this file while it runs.
pub(crate) const LOCK_FILE: &str = "lock";
/// The folder of the executions, in the folder of the runs.
pub(crate) const SUITES: &str = "suites";

/// One execution of a suite.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SuiteRecord {
    /// The version of this format.
    pub version: u32,
    /// The name of the suite.
    pub name: String,
    /// The file of the suite; empty in the records of earlier releases.
    pub file: String,
    /// When it started (RFC 3339).
    pub started: String,
    /// When it ended; `None` while it runs, and after a kill.
    pub finished: Option<String>,
    /// How long it has run, in all its attempts.
    pub seconds: f64,
    /// The cases, in the order in which they start.
    pub cases: Vec<CaseRecord>,
    /// For each case, a fingerprint of the programs that it had when the execution began or was resumed.
    pub(crate) programs: BTreeMap<String, String>,
    /// How many lines of the system ran and how many it has, if the cases collect line coverage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<(usize, usize)>,
}

base::named_enum! {
    /// How far a case is, and how it ended.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum CaseStatus {
        /// It has not started.
        #[default]
        Pending => "pending",
        /// It has started.
        Running => "running",
        /// It ended as expected.
        Passed => "passed",
        /// The verdict was unexpected, a condition failed, or the case timed out.
        Failed => "failed",
        /// It could not be run, or its verdict is an unexpected `unknown`.
        Error => "error",
        /// It was left out.
        Skipped => "skipped",
    }
}

impl CaseStatus {
    /// Whether it fails the suite.
    pub fn is_bad(self) -> bool {
        matches!(self, CaseStatus::Failed | CaseStatus::Error)
    }

    /// Whether the case ran to its end.
    pub fn has_result(self) -> bool {
        self == CaseStatus::Passed || self.is_bad()
    }
}

/// One case of an execution.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CaseRecord {
    /// Its id.
    pub id: String,
    /// What it is for.
    pub purpose: String,
    /// Its tags.
    pub tags: Vec<String>,
    /// The verdict that it must have.
    pub expected: Verdict,
    /// How it ended.
    pub status: CaseStatus,
    /// The verdict that it had.
    pub verdict: Option<Verdict>,
    /// How long its last attempt took.
    pub seconds: Option<f64>,
    /// How long a seed search took without shrinking its counterexample.
    pub search_seconds: Option<f64>,
    /// The name of its run folder.
    pub run: Option<String>,
    /// Its seed.
    pub seed: u64,
    /// The failure reason, or the values measured by `require`.
    pub message: String,
    /// The message of a failed case, without what is particular to its run; absent in the records of earlier versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<String>,
    /// What its run has violated, if it was expected to be valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) violation: Option<String>,
    /// The signatures of its run, if that has failed the case.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<String>,
    /// Each signature with its real numbers; empty in the records of earlier versions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) examples: Vec<String>,
    /// The kind of each signature; empty in the records of earlier versions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<report::FindingKind>,
    /// Identifies the system of a run with signatures. Failures of different systems are different bugs.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) system_fingerprint: String,
    /// What it adds to the exit code of the suite.
    pub exit_code: u8,
    /// The messages of earlier attempts, which did not pass.
    pub retried: Vec<String>,
    /// The command that repeats it.
    pub command: String,
    /// The digest of its run, if the case is `deterministic`.
    pub digest: Option<String>,
    /// Changes when the case or its plan does.
    pub fingerprint: String,
    /// When it got its result (RFC 3339).
    pub ended: Option<String>,
    pub(crate) options: GivenOptions,
}

/// The options given on the command line for a case.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct GivenOptions {
    pub set: Vec<Setting>,
    pub seed: Option<u64>,
    pub times: Option<u32>,
    pub shard: Option<Shard>,
}

impl CaseRecord {
    pub(crate) fn pending(job: &Job) -> CaseRecord {
        let stored = without_credentials(job);
        CaseRecord {
            id: job.id.clone(),
            purpose: job.settings.purpose.clone().unwrap_or_default(),
            tags: job.settings.tags.clone(),
            expected: job.expected(),
            seed: job.seed,
            command: command_line(&stored.arguments()),
            options: stored.options,
            fingerprint: job.fingerprint(),
            ..CaseRecord::default()
        }
    }

    /// For a failure that the job's own command does not show, such as a missed `require`.
    pub(crate) fn repeat_through_suite(&mut self, job: &Job) {
        self.command = command_line(&without_credentials(job).suite_arguments());
    }

    /// The command line's overrides as shell-quoted ` --set KEY=VALUE` flags.
    pub fn set_flags(&self) -> String {
        self.options
            .set
            .iter()
            .map(|(key, value)| format!(" --set {}", base::escape::shell_word(&format!("{key}={value}"))))
            .collect()
    }

    /// Whether it passed only when it was retried.
    pub fn is_flaky(&self) -> bool {
        self.status == CaseStatus::Passed && !self.retried.is_empty()
    }

    /// The first line of its message.
    pub fn headline(&self) -> &str {
        self.message.lines().next().unwrap_or_default()
    }
}

/// A credential on the command line is stored as `{env.NAME}`, as in the plan of a run.
fn without_credentials(job: &Job) -> Job {
    let mut stored = job.clone();
    let settings = stored.settings.set.iter_mut().chain(&mut stored.options.set);
    settings.filter(|it| job.options.set.contains(it)).for_each(|(_, value)| *value = plan::secret::redact(value));
    stored
}

/// A command of assize as it is typed in a shell.
pub(crate) fn command_line(arguments: &[String]) -> String {
    format!("assize {}", arguments.iter().map(|word| base::escape::shell_word(word)).collect::<Vec<_>>().join(" "))
}

/// Whether `id` is the case itself or one of its repetitions (`case/3`).
pub(crate) fn is_repetition(id: &str, case: &str) -> bool {
    let is_number = |rest: &str| rest.strip_prefix('/').is_some_and(|number| number.parse::<u32>().is_ok());
    id.strip_prefix(case).is_some_and(|rest| rest.is_empty() || is_number(rest))
}

impl SuiteRecord {
    /// The line coverage in words.
    pub(crate) fn describe_lines(&self) -> Option<String> {
        let (hit, all) = self.lines?;
        Some(format!("{hit} of {all} lines ran ({:.1} %)", 100.0 * hit as f64 / all as f64))
    }

    /// Whether it has these jobs, with the seeds and overrides that the command line gives them.
    pub(crate) fn has_cases_of(&self, jobs: &[Job]) -> bool {
        let is_same = |(old, job): (&CaseRecord, &Job)| {
            // Earlier releases did not store the overrides.
            let has_same_overrides = || self.file.is_empty() || old.options.set == CaseRecord::pending(job).options.set;
            old.id == job.id && (job.has_own_seed || old.seed == job.seed) && has_same_overrides()
        };
        self.cases.len() == jobs.len() && self.cases.iter().zip(jobs).all(is_same)
    }

    /// How many cases have this status.
    pub fn count(&self, status: CaseStatus) -> usize {
        self.cases.iter().filter(|case| case.status == status).count()
    }

    /// The counts in words: `58 passed (1 flaky), 2 failed`.
    pub fn tally(&self) -> String {
        let flaky = self.cases.iter().filter(|case| case.is_flaky()).count();
        let flaky = if flaky > 0 { format!(" ({flaky} flaky)") } else { String::new() };
        let errors = self.count(CaseStatus::Error);
        let others = [
            (self.count(CaseStatus::Failed), "failed"),
            (errors, if errors == 1 { "error" } else { "errors" }),
            (self.count(CaseStatus::Skipped), "skipped"),
            (self.count(CaseStatus::Pending) + self.count(CaseStatus::Running), "unfinished"),
        ];
        let others = others.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!(", {count} {word}"));
        format!("{} passed{flaky}{}", self.count(CaseStatus::Passed), others.collect::<String>())
    }
}

/// The earlier executions of a suite in a folder of runs.
#[derive(Clone, Debug, Default)]
pub struct PastExecutions {
    /// The oldest first.
    pub(crate) executions: Vec<(PathBuf, SuiteRecord)>,
    damaged: Vec<PathBuf>,
}

impl PastExecutions {
    /// Reads the executions of all suites with this name, skipping damaged records.
    pub fn read(runs: &Path, name: &str) -> PastExecutions {
        PastExecutions::read_matching(runs, name, &|record| record.name == name)
    }

    /// Reads the executions of this suite file, even if the suite was renamed.
    pub fn from_suite(runs: &Path, suite: &Suite) -> PastExecutions {
        let file = suite.file_from(runs);
        let belongs_to_suite =
            |it: &SuiteRecord| if it.file.is_empty() { it.name == suite.name } else { it.file == file };
        PastExecutions::read_matching(runs, &suite.name, &belongs_to_suite)
    }

    fn read_matching(runs: &Path, name: &str, belongs_to_suite: &dyn Fn(&SuiteRecord) -> bool) -> PastExecutions {
        let mut past = PastExecutions::default();
        let folders = fs::read_dir(runs.join(SUITES)).into_iter().flatten().flatten();
        for entry in folders.filter(|it| !it.path().is_symlink() && it.path().join(FILE).exists()) {
            let text = fs::read(entry.path().join(FILE)).unwrap_or_default();
            match serde_json::from_slice::<SuiteRecord>(&text).ok().filter(|record| record.version == VERSION) {
                Some(record) if belongs_to_suite(&record) => past.executions.push((entry.path(), record)),
                None if entry.file_name().to_string_lossy().contains(&folder_name(name)) => {
                    past.damaged.push(entry.path())
                }
                _ => {}
            }
        }
        past.executions.sort_by(|a, b| (&a.1.started, &a.0).cmp(&(&b.1.started, &b.0)));
        past
    }

    /// Whether there are no past executions.
    pub fn is_empty(&self) -> bool {
        self.executions.is_empty()
    }

    /// The folders whose `suite.json` cannot be read, and which may be of this suite.
    pub fn damaged(&self) -> &[PathBuf] {
        &self.damaged
    }

    /// The folder of the latest execution, if it is unfinished.
    pub fn unfinished(&self) -> Option<&Path> {
        self.executions.last().filter(|(_, record)| record.finished.is_none()).map(|(folder, _)| folder.as_path())
    }

    /// By id, the latest result of each case that ever had one.
    pub fn latest_results(&self) -> BTreeMap<String, CaseRecord> {
        self.results().map(|case| (case.id.clone(), case.clone())).collect()
    }

    pub(crate) fn results(&self) -> impl Iterator<Item = &CaseRecord> {
        self.attempted().into_iter().map(|(_, case)| case).filter(|case| case.status.has_result())
    }

    /// The cases that have a result, were killed with the suite, or await a retry, each with
    /// `(execution index, case index)`. Sorted by end time, because a resumed execution may have
    /// newer results than a later execution.
    pub(crate) fn attempted(&self) -> Vec<((usize, usize), &CaseRecord)> {
        let mut all = Vec::new();
        for (execution, (_, record)) in self.executions.iter().enumerate() {
            all.extend(record.cases.iter().enumerate().map(|(index, case)| ((execution, index), case)));
        }
        all.retain(|(_, it)| {
            it.status.has_result() || it.status == CaseStatus::Running || it.run.is_some() || !it.retried.is_empty()
        });
        all.sort_by_key(|&((execution, _), case)| case.ended.as_ref().unwrap_or(&self.executions[execution].1.started));
        all
    }
}

/// The time in RFC 3339, to the millisecond.
pub(crate) fn now() -> String {
    format!("{:.3}", jiff::Timestamp::now())
}

fn folder_name(name: &str) -> String {
    const MAX_BYTES: usize = 60;
    let start = name.char_indices().take_while(|(offset, _)| *offset < MAX_BYTES);
    start.map(|(_, c)| if c.is_alphanumeric() || "-.".contains(c) { c } else { '_' }).collect()
}

/// Creates `parent/20260101-120000-name`, with a number behind it if that exists.
pub(crate) fn create_folder(parent: &Path, name: &str) -> io::Result<PathBuf> {
    create_runs_folder(parent)?;
    let base = format!("{}-{}", jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S"), folder_name(name));
    let mut folder = parent.join(&base);
    let mut copy = 1;
    while let Err(error) = create_private_folder(&folder) {
        if error.kind() != io::ErrorKind::AlreadyExists {
            return Err(at(&folder, error));
        }
        copy += 1;
        folder = parent.join(format!("{base}-{copy}"));
    }
    Ok(folder)
}

/// Points the sibling symlink `latest` at `folder`.
pub(crate) fn point_latest(folder: &Path) -> io::Result<()> {
    let new = folder.join(".latest");
    let latest = folder.with_file_name("latest");
    let _ = fs::remove_file(&new);
    std::os::unix::fs::symlink(folder.file_name().unwrap_or_default(), &new)
        .and_then(|()| fs::rename(&new, &latest))
        .map_err(|error| at(&latest, error))
}

/// Replaces a file atomically: a kill leaves the old or the new one.
pub(crate) fn replace(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let new = folder.join(format!(".{name}.new"));
    let file = folder.join(name);
    let content = plan::secret::redact_file(&file, text.as_bytes());
    fs::write(&new, content).and_then(|()| fs::rename(&new, &file)).map_err(|error| at(&file, error))
}
