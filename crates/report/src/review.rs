//! A system's own findings about a run, beyond the history, such as whether the output of a batch
//! job is right and when its tasks ran.

use serde::{Deserialize, Serialize};

use crate::results::Check;

/// The content of [`Review::FILE`]. The analysis adds it to the results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Review {
    /// Checks that count for the verdict.
    pub checks: Vec<Check>,
    /// What was not tested.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<crate::Untested>,
    /// Notes for the report.
    pub notes: Vec<String>,
    /// The attempts of tasks, in the order of their start.
    pub tasks: Vec<TaskAttempt>,
    /// Measurements that only this system or workload has.
    pub tables: Vec<MetricTable>,
    /// The single tests of the test commands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<crate::TestResult>,
}

impl Review {
    /// Its file in the run folder.
    pub const FILE: &str = "review.json";
}

/// One execution of a task of a batch job.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskAttempt {
    /// The job.
    pub job: String,
    /// The task's kind and number: `map 2`.
    pub task: String,
    /// Where it ran.
    pub node: String,
    /// When it was assigned.
    pub start: f64,
    /// When its outcome was known.
    pub end: f64,
    /// Why it ran: `first`, `backup` or `again`.
    pub reason: String,
    /// `done`, `killed` (no longer needed), `lost`, `failed` or `running`.
    pub outcome: String,
    /// Why it failed; may be empty.
    pub error: String,
}

/// A table of numbers, such as the throughput of each kind of file I/O.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricTable {
    /// Its heading, in lower case.
    pub title: String,
    /// The name of each column, with its unit.
    pub columns: Vec<String>,
    /// The name of each row, and a number for each column where one applies.
    pub rows: Vec<(String, Vec<Option<f64>>)>,
}

impl MetricTable {
    /// A table without rows.
    pub fn new(title: &str, columns: &[&str]) -> MetricTable {
        let columns = columns.iter().map(ToString::to_string).collect();
        MetricTable { title: title.into(), columns, rows: Vec::new() }
    }

    /// The headings, with an empty one above the names of the rows.
    pub fn headings(&self) -> Vec<&str> {
        std::iter::once("").chain(self.columns.iter().map(String::as_str)).collect()
    }

    /// The numbers of a row as text.
    pub fn cells(&self, row: &[Option<f64>]) -> Vec<String> {
        let show = |number: f64| {
            if number.fract() == 0.0 || number >= 100.0 {
                base::units::show_count(number.round() as u64)
            } else {
                measure::growth::three_digits(number)
            }
        };
        (0..self.columns.len()).map(|column| row.get(column).copied().flatten().map_or(String::new(), show)).collect()
    }
}
