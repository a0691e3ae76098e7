//! What the index knows of one execution of a suite: its `suite.json`, and which pages it has.

use serde::{Deserialize, Serialize};

use crate::run_index::folder::RunsFolder;

/// The newest version of `suite.json` that can be read.
const VERSION: u32 = 1;

/// One execution of a suite.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct IndexedSuite {
    version: u32,
    /// The name of its folder in `suites/`.
    pub folder: String,
    /// The suite's name.
    pub name: String,
    /// When it started (RFC 3339).
    pub started: String,
    /// When it ended; `None` while it runs, and if it was killed.
    pub finished: Option<String>,
    /// Its cases.
    pub cases: Vec<SuiteCase>,
    /// Whether its process still runs.
    #[serde(skip)]
    pub is_running: bool,
    /// Whether the folder has a `coverage.html`.
    pub has_matrix: bool,
    /// The share of executed lines in its `coverage.lcov`.
    pub line_coverage: Option<f64>,
    /// Why `suite.json` cannot be read.
    pub damage: Option<String>,
}

/// One case of a suite.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SuiteCase {
    /// Its id.
    pub id: String,
    /// What it tests.
    pub purpose: Option<String>,
    /// The expected verdict.
    pub expected: String,
    /// `pending`, `running`, `passed`, `failed`, `error` or `skipped`.
    pub status: String,
    /// The verdict of its run.
    pub verdict: Option<String>,
    /// How long it took.
    pub seconds: Option<f64>,
    /// Why it did not pass.
    pub message: Option<String>,
    /// The message of a failed case, without what is particular to its run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The name of its run folder.
    pub run: Option<String>,
    /// What it adds to the exit code of the suite.
    pub exit_code: u8,
    /// The command that repeats it.
    pub command: String,
}

impl IndexedSuite {
    /// How many cases have this status.
    pub fn count(&self, status: &str) -> usize {
        self.cases.iter().filter(|case| case.status == status).count()
    }

    /// How it has ended, by the rules of its exit code. A failed case counts even if the suite was killed.
    pub fn status(&self) -> &'static str {
        let could_not_run = |case: &SuiteCase| case.status == "error" && case.exit_code > 2;
        match (&self.damage, &self.finished) {
            (Some(_), _) => "damaged",
            (_, None) if self.is_running => "running",
            _ if self.count("failed") > 0 => "failed",
            (_, None) => "unfinished",
            _ if self.cases.iter().any(could_not_run) => "error",
            _ if self.count("error") > 0 || (self.count("passed") == 0 && !self.cases.is_empty()) => "unknown",
            _ => "passed",
        }
    }

    /// Reads `suites/<name>`. If that fails, `damage` has the reason.
    pub(crate) fn read(folder: &RunsFolder, name: &str) -> IndexedSuite {
        let path = format!("suites/{name}");
        let parse = || {
            let text = folder.read(&format!("{path}/suite.json")).map_err(|error| error.to_string())?;
            match serde_json::from_str::<IndexedSuite>(&text.unwrap_or_default()) {
                Ok(suite) if suite.version > VERSION => Err("a newer assize wrote it".to_string()),
                suite => suite.map_err(|error| error.to_string()),
            }
        };
        let damaged = |error| IndexedSuite {
            name: name.to_string(),
            damage: Some(format!("`suite.json`: {error}")),
            ..IndexedSuite::default()
        };
        IndexedSuite {
            folder: name.to_string(),
            has_matrix: folder.open_file(&format!("{path}/coverage.html")).is_ok(),
            line_coverage: folder.line_coverage(&path),
            ..parse().unwrap_or_else(damaged)
        }
    }
}
