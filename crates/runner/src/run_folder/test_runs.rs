//! The records of the test commands and of their runs.

use crate::test_output::go_crash::GoCrash;
use crate::test_output::summary::FailedCase;
use serde::{Deserialize, Serialize};

/// A command of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestRecord {
    pub name: String,
    /// False for a command of a template that the seed has left out.
    pub is_chosen: bool,
    pub may_fail: bool,
    /// Whether it runs while faults happen.
    pub meets_faults: bool,
    pub repeats: bool,
}

impl TestRecord {
    pub const FILE: &str = "tests.json";
}

/// One run of a command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestRun {
    pub command: String,
    pub start_ns: u64,
    pub end_ns: u64,
    pub outcome: TestOutcome,
    /// How it has ended, unless it has passed.
    pub reason: String,
    /// The end of its output, unless it has passed.
    pub output: Vec<String>,
    /// The single tests that have failed, if they are known.
    pub failures: Vec<FailedCase>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<GoCrash>,
    /// What tells its failure from others if they are not.
    pub message: String,
    /// The line in which k6 has reported failed checks.
    pub failed_checks: Option<String>,
    /// Whether it is to show at the end that the command works again.
    pub is_retry: bool,
    /// Whether it is the last retry, and has not passed.
    pub has_given_up: bool,
    /// The ids of the faults that it has requested.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusals: Option<Refusals>,
}

impl TestRun {
    pub const FILE: &str = "test-runs.jsonl";
}

/// The faults that one run of a command has requested in vain, without the optional ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Refusals {
    pub count: u64,
    /// That of the first one without an excuse, if there is one.
    pub first_reason: String,
    /// Whether the test of each has reported that it skips.
    pub is_excused: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TestOutcome {
    Passed,
    Failed,
    /// A fault has taken its service down, or an `eventually_` command or a signal has ended it.
    Interrupted,
    /// Its program is missing.
    #[default]
    NotRun,
    /// Its runner has found no test, or has skipped all.
    NoTests,
    /// Its exit code is 0, but its JUnit file is missing, or it has shown less than before the faults.
    Inconclusive,
}

impl TestOutcome {
    pub fn has_tested(self) -> bool {
        !matches!(self, TestOutcome::NotRun | TestOutcome::NoTests)
    }
}
