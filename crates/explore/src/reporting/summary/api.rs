//! The part of a search's summary about the workload `api`.

use std::path::Path;

use api::{ApiFinding, ApiRecord};
use runner::folder::short_path;
use serde::Serialize;

use crate::coverage::Coverage;
use crate::reporting::recording::RecordingSummary;
use crate::search_run::SearchRun;
use crate::space::{BasePlan, PlanApi};

/// What the workload `api` has tested. It is empty for any other workload.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ApiSummary {
    /// What was tested, a line each.
    #[serde(rename = "api", skip_serializing_if = "Vec::is_empty")]
    pub(super) lines: Vec<String>,
    /// The first of those lines, which say how much of the API that was.
    #[serde(skip)]
    pub reach: Vec<String>,
    /// The bug that a pair has shown while learning, unless a later run has shown it too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unrepeated_finding: Option<String>,
    #[serde(skip)]
    pub is_tested: bool,
    #[serde(flatten)]
    pub(super) recording: RecordingSummary,
    #[serde(skip)]
    pub(super) has_recording: bool,
    /// Whether a trial of that recording was compared with serial runs.
    #[serde(skip)]
    pub(super) has_trials: bool,
}

impl ApiSummary {
    pub(super) fn new(plan: &BasePlan, folder: &Path, runs: &[SearchRun], coverage: &Coverage) -> ApiSummary {
        ApiSummary {
            unrepeated_finding: unrepeated_finding(&plan.api, folder, runs),
            is_tested: plan.api.is_tested,
            recording: RecordingSummary::new(plan, runs, coverage),
            has_recording: plan.api.has_recording,
            ..ApiSummary::default()
        }
    }

    /// Adds the lines about the record of all runs. `folder` is that of the search.
    pub(super) fn add_record(&mut self, record: &ApiRecord, api: &PlanApi, folder: &str) {
        self.reach = record.reach_lines();
        self.lines = [record.reach_lines(), record.lines()].concat();
        self.has_trials = record.trials > 0;
        let pairs = api.pairs.len();
        match record.pairs.len().min(pairs) {
            _ if self.has_recording => self.lines.extend(self.recording.lines()),
            0 => self.lines.push("no pair was tested".into()),
            tested => self.lines.push(format!("tested {tested} of {pairs} pairs")),
        }
        self.lines.extend(api.application_kills.reason.clone());
        let purpose = if self.has_recording { "to change what is ignored" } else { "for more operations" };
        self.lines.push(format!("{purpose}, edit {folder}/{}", ApiRecord::API_FILE));
    }
}

fn unrepeated_finding(api: &PlanApi, folder: &Path, runs: &[SearchRun]) -> Option<String> {
    let (run, finding) = api.learning.finding.as_ref()?;
    (!is_repeated(finding, runs)).then(|| format!("{}; see {}/runs/{run}", finding.location, short_path(folder)))
}

/// Whether a run with a verdict has it.
pub(super) fn is_repeated(finding: &ApiFinding, runs: &[SearchRun]) -> bool {
    let mut all = runs.iter().filter(|run| run.has_verdict()).flat_map(|run| &run.api.findings);
    all.any(|it| it.location == finding.location || it.operations == finding.operations)
}
