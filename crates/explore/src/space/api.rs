//! What a search knows about the API that the workload `api` tests.

use api::{ApiSettings, LearningRecord, RequestPair, TestName};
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
    /// How many of the first of those write to another service.
    pub writes_that_call_services: usize,
    /// The services that call outside hosts with a stand-in.
    pub outside_callers: Vec<String>,
    /// The pairs that the user has named. If there are any, the search tests nothing else.
    pub aimed_pairs: Vec<Vec<String>>,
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
            writes_that_call_services: api.writes_that_call_services(),
            outside_callers: api.outside_callers(),
            has_recording: api.has_recording(),
            starts_anew: api.starts_anew(),
            known_file: api.file_text().filter(|_| saved::forbids_learning(root)).map(String::from),
            ..PlanApi::default()
        })
    }

    /// Keeps only the tests of these pairs, in their order: also those at a limit, by a second user and with faults. A
    /// step of a recording may be named without its number.
    pub(super) fn aim_at(&mut self, aimed: &[Vec<String>]) -> Result<(), RunError> {
        let mut chosen = Vec::new();
        for names in aimed {
            let is_meant = |pair: &&RequestPair| self.are_named(&pair.operations, names);
            let mut found = Vec::from_iter(self.pairs.iter().filter(is_meant).map(|pair| pair.operations.clone()));
            if found.is_empty() {
                found.push(names.iter().map(|name| self.full_name(name)).collect::<Result<_, _>>()?);
            }
            chosen.extend(found.into_iter().map(|it| RequestPair {
                group: it.join(" "),
                operations: it,
                is_urgent: true,
            }));
        }
        let is_chosen = |write: &String| chosen.iter().any(|pair| pair.operations.contains(write));
        let calling = self.writes.iter().take(self.writes_that_call_services);
        self.writes_that_call_services = calling.filter(|write| is_chosen(write)).count();
        self.writes.retain(is_chosen);
        self.pairs = chosen;
        self.aimed_pairs = aimed.to_vec();
        Ok(())
    }

    /// Whether these are the operations with those names, in any order.
    fn are_named(&self, operations: &[String], names: &[String]) -> bool {
        let is_named = |(operation, name): (&String, &String)| {
            operation == name || (self.has_recording && api::names_step(name, operation))
        };
        let in_order = operations.iter().zip(names).all(is_named);
        operations.len() == names.len() && (in_order || operations.iter().rev().zip(names).all(is_named))
    }

    /// That of the first operation or step with this name.
    fn full_name(&self, name: &String) -> Result<String, RunError> {
        let is_meant = |known: &&String| {
            *known == name || TestName::Faults((*known).clone()).without_numbers().operations()[0] == *name
        };
        if let Some(known) = self.pairs.iter().flat_map(|pair| &pair.operations).find(is_meant) {
            return Ok(known.clone());
        }
        let example = self.pairs.first().map(|pair| plan::toml_text::list(&pair.operations)).unwrap_or_default();
        Err(RunError::Unavailable(format!("`api.pairs` names `{name}`, which is in no pair; one is {example}")))
    }
}
