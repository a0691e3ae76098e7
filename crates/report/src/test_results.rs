//! The single tests that test commands have reported in JUnit files.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// One test, over all runs of its command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestResult {
    /// The name of its command in the plan.
    pub command: String,
    /// Its class and name.
    pub name: String,
    /// How often it passed.
    pub passed: u64,
    /// Its failures that count for the verdict.
    pub failed: u64,
    /// Its failures that a fault excuses.
    pub excused: u64,
    /// How often it was skipped.
    pub skipped: u64,
    /// The ids of the faults during which it ran.
    pub faults: BTreeSet<u32>,
    /// Those of them during which it failed.
    pub failed_during: BTreeSet<u32>,
}

impl TestResult {
    pub(crate) const HEADINGS: [&str; 7] = ["", "passed", "failed", "excused", "skipped", "faults met", "failed in"];

    pub(crate) fn full_name(&self) -> String {
        format!("{}: {}", self.command, self.name)
    }

    /// The cells below [`HEADINGS`](Self::HEADINGS).
    pub(crate) fn row(&self) -> Vec<String> {
        let counts = [self.passed, self.failed, self.excused, self.skipped].map(base::units::show_count);
        let faults = [&self.faults, &self.failed_during].map(show_ids);
        [self.full_name()].into_iter().chain(counts).chain(faults).collect()
    }
}

/// `#1-3 #5`.
fn show_ids(ids: &BTreeSet<u32>) -> String {
    let ids = Vec::from_iter(ids.iter().copied());
    let show = |range: &[u32]| match range {
        [first, .., last] => format!("#{first}-{last}"),
        _ => format!("#{}", range[0]),
    };
    let ranges = Vec::from_iter(ids.chunk_by(|id, next| id + 1 == *next).map(show));
    if ranges.is_empty() { "-".into() } else { ranges.join(" ") }
}
