//! What a check returns: its status and its findings.

use serde::{Deserialize, Serialize};

base::named_enum! {
    /// How much a finding matters.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Severity {
        /// Anybody can change data, or the programs cannot be trusted.
        Critical => "critical",
        /// Data or credentials are exposed, or a node can be brought down.
        High => "high",
        /// A defence is weaker than the plan says.
        Medium => "medium",
        /// Worth a look.
        Low => "low",
    }
    with all, find
}

base::named_enum! {
    /// How a check ended.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum Status {
        /// It ran, and has no finding that counts.
        Passed => "passed",
        /// It has findings.
        Failed => "failed",
        /// It ran, but saw too little to pass.
        #[default]
        Undecided => "undecided",
        /// It did not run.
        NotRun => "not run",
    }
}

/// One weakness.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The name of its kind, as `security.accept` takes it.
    pub rule: String,
    /// How much it matters.
    pub severity: Severity,
    /// What was found, in one sentence.
    pub title: String,
    /// The observations.
    pub evidence: Vec<String>,
    /// A command that looks for it again.
    pub repeat: String,
    /// Whether the plan accepts it, so that it does not fail the audit.
    pub accepted: bool,
    /// Overrides that `repeat` needs.
    #[serde(skip)]
    pub(crate) settings: Vec<String>,
}

/// Further lines of evidence are only counted.
const MAX_EVIDENCE_LINES: usize = 12;

impl Finding {
    pub(crate) fn new(rule: &str, severity: Severity, title: impl Into<String>, mut evidence: Vec<String>) -> Finding {
        if evidence.len() > MAX_EVIDENCE_LINES {
            let more = evidence.split_off(MAX_EVIDENCE_LINES - 1).len();
            evidence.push(format!("and {more} more"));
        }
        let rule = rule.to_string();
        let title = title.into();
        Finding { rule, severity, title, evidence, repeat: String::new(), accepted: false, settings: Vec::new() }
    }

    /// A finding, unless there is no evidence.
    pub(crate) fn if_any(rule: &str, severity: Severity, title: &str, evidence: Vec<String>) -> Option<Finding> {
        (!evidence.is_empty()).then(|| Finding::new(rule, severity, title, evidence))
    }
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcome {
    /// The name of the check.
    pub check: String,
    /// How it ended.
    pub status: Status,
    /// Whether the plan asks for it. If so, the audit passes only if this check does.
    pub required: bool,
    /// What it looked at, or why it did not.
    pub summary: String,
    /// What it found.
    pub findings: Vec<Finding>,
    /// Its observations: the column names, then the rows. May be empty.
    pub table: Vec<Vec<String>>,
    /// An SVG document; may be empty.
    pub picture: String,
}

impl Outcome {
    /// A check that has run. It passes unless it has findings.
    pub(crate) fn new(summary: impl Into<String>, findings: impl IntoIterator<Item = Finding>) -> Outcome {
        let findings = findings.into_iter().collect();
        Outcome { status: Status::Passed, summary: summary.into(), findings, ..Outcome::default() }
    }

    pub(crate) fn not_run(reason: impl Into<String>) -> Outcome {
        Outcome { status: Status::NotRun, summary: reason.into(), ..Outcome::default() }
    }

    /// Marks the outcome undecided if `missing` names evidence that a pass needs.
    pub(crate) fn unless_missing(mut self, missing: Option<String>) -> Outcome {
        if let Some(missing) = missing {
            self.status = Status::Undecided;
            self.summary = format!("{}; {missing}", self.summary);
        }
        self
    }

    pub(crate) fn with_table(mut self, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> Outcome {
        self.table = std::iter::once(columns.iter().map(ToString::to_string).collect()).chain(rows).collect();
        self
    }
}

/// `1 node`, `3 nodes`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", base::units::show_count(number as u64), if number == 1 { "" } else { "s" })
}
