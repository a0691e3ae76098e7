//! What a search knows about the API that the workload `api` tests.

use api::{ApiSettings, LearningRecord, RequestPair};
use plan::Table;
use run::RunError;

use super::application::ApplicationKills;
use super::saved;

/// The API of a plan. Everything is empty or false if the plan has another workload.
#[derive(Default)]
pub(crate) struct PlanApi {
    /// Whether the plan's workload is `api`.
    pub is_tested: bool,
    /// The pairs of requests to race, those with the likeliest bugs first.
    pub pairs: Vec<RequestPair>,
    /// The writes, in the same order.
    pub writes: Vec<String>,
    /// Whether the pairs and writes come from a recording.
    pub has_recording: bool,
    /// Whether each race of that recording starts the system anew.
    pub starts_anew: bool,
    /// The text of the API file, if the plan says that nothing is to be learnt.
    pub known_file: Option<String>,
    /// What the run that has learnt the API has tested and found.
    pub learning: LearningRecord,
    pub application_kills: ApplicationKills,
}

impl PlanApi {
    pub(super) fn from_settings(api: &ApiSettings, root: &Table<'_>) -> Result<PlanApi, RunError> {
        Ok(PlanApi {
            is_tested: true,
            pairs: api.ranked_pairs().map_err(RunError::Unavailable)?,
            writes: api.ranked_writes(),
            has_recording: api.has_recording(),
            starts_anew: api.starts_anew(),
            known_file: api.file_text().filter(|_| saved::forbids_learning(root)).map(String::from),
            ..PlanApi::default()
        })
    }
}
