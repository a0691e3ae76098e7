//! Writes and reads `results.json`.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::{
    Anomaly, Check, ExtraResults, FORMAT, FailureTrace, Finding, LoadBreakdown, LoadSummary, MeasurementTrust,
    Objective, PerformanceDetails, Problem, Reproduction, RunDescription, RunResults, RunScope, Verdict,
};

impl RunResults {
    /// The results as pretty JSON, with a newline at the end.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_else(|error| format!("{{\"error\": \"{error}\"}}")) + "\n"
    }

    /// Reads `results.json` of this version or an older one.
    pub fn from_json(text: &str) -> Result<RunResults, ParseError> {
        if !text.trim_start().starts_with('{') {
            return Err(ParseError::Json("not a JSON object".into()));
        }
        let results: RunResults = serde_json::from_str(text).map_err(|error| ParseError::Json(error.to_string()))?;
        if results.format > FORMAT { Err(ParseError::Newer(results.format)) } else { Ok(results) }
    }
}

/// The layout of the file. Beside the findings it has `problems` and `anomalies`, which repeat them as text.
#[derive(Serialize)]
struct ResultsFile<'r> {
    format: u32,
    verdict: Verdict,
    reasons: &'r [String],
    exit_code: u8,
    seed: u64,
    #[serde(flatten)]
    trust: &'r MeasurementTrust,
    #[serde(flatten)]
    info: &'r RunDescription,
    #[serde(flatten)]
    load: &'r LoadSummary,
    checks: &'r [Check],
    objectives: &'r [Objective],
    #[serde(flatten)]
    scope: &'r RunScope,
    findings: &'r [Finding],
    problems: Vec<Problem>,
    anomalies: Vec<&'r Anomaly>,
    #[serde(flatten)]
    trace: &'r FailureTrace,
    #[serde(flatten)]
    breakdown: &'r LoadBreakdown,
    #[serde(flatten)]
    performance: &'r PerformanceDetails,
    #[serde(flatten)]
    extras: &'r ExtraResults,
    notes: &'r [String],
    #[serde(flatten)]
    reproduction: &'r Reproduction,
}

impl Serialize for RunResults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let file = ResultsFile {
            format: self.format,
            verdict: self.verdict,
            reasons: &self.reasons,
            exit_code: self.exit_code,
            seed: self.seed,
            trust: &self.trust,
            info: &self.info,
            load: &self.load,
            checks: &self.checks,
            objectives: &self.objectives,
            scope: &self.scope,
            findings: &self.findings,
            problems: self.problems(),
            anomalies: self.anomalies().collect(),
            trace: &self.trace,
            breakdown: &self.breakdown,
            performance: &self.performance,
            extras: &self.extras,
            notes: &self.notes,
            reproduction: &self.reproduction,
        };
        file.serialize(serializer)
    }
}

/// Why a `results.json` cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParseError {
    /// It is not JSON, or a field has the wrong type.
    Json(String),
    /// A newer assize wrote it.
    Newer(u32),
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ParseError::Json(error) => write!(f, "not the results of a run: {error}"),
            ParseError::Newer(format) => {
                write!(f, "written in format {format}, but this assize knows formats up to {FORMAT}; use a newer one")
            }
        }
    }
}

impl std::error::Error for ParseError {}
