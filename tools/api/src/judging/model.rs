//! The application as its own model: a state is legal if the same operations leave it in turn.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::answers::{self, ApiResponse};
use super::state::{ApiState, FieldId, STATUS, TAG};
use crate::file::ApiFile;

/// The objects of one trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SetId(pub u64);

/// The indices of operations. Those that were refused may be left out.
pub(crate) type Order = Vec<usize>;

/// Some operations that were sent to one set of objects.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Execution {
    #[serde(skip)]
    pub set: SetId,
    /// Empty if they were sent at once, or one of them with a fault.
    pub order: Order,
    /// By the index of the operation.
    pub responses: Vec<ApiResponse>,
    pub state: ApiState,
    /// The fault that has hit one of their calls, in words.
    pub fault: Option<String>,
    /// The response when the operation was last sent again.
    pub retry: Option<ApiResponse>,
}

/// The serial runs so far.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SerialModel {
    pub runs: Vec<Execution>,
    pub masks: BTreeSet<String>,
}

impl SerialModel {
    /// A model with the masks of the API file, and further ones.
    pub fn new(api: &ApiFile, masks: &BTreeSet<String>) -> SerialModel {
        let mut model = SerialModel { runs: Vec::new(), masks: masks.clone() };
        for resource in &api.resources {
            for field in &resource.masks {
                model.masks.extend(
                    ["", "new ", "listed ", "new listed "].map(|view| format!("{view}{}: {field}", resource.name)),
                );
                // A mask may also name its view.
                model.masks.insert(field.clone());
            }
        }
        model
    }

    /// What differs between two runs of one order is masked.
    pub fn add(&mut self, run: Execution) {
        for earlier in self.runs.iter().filter(|earlier| earlier.order == run.order) {
            self.masks.extend(earlier.state.unstable_fields(&run.state));
        }
        self.runs.push(run);
    }

    /// Whether a serial run has changed the field at once. The model needs a run of no operation.
    pub fn has_effect_on(&self, field: &FieldId) -> bool {
        let is_changed = |fresh: &Execution, run: &Execution| {
            let is_part = |id: &FieldId| field.rows.as_ref().is_some_and(|(_, columns)| columns.contains(&id.field));
            let changes = run.state.differences(&fresh.state, &self.masks);
            changes.iter().any(|id| id == field || (id.view == field.view && is_part(id)))
        };
        let mut untouched = self.runs.iter().filter(|run| run.order.is_empty());
        untouched.any(|fresh| self.runs.iter().any(|run| is_changed(fresh, run)))
    }

    /// Whether a field tells what has become of an operation that `changes` these fields. Others may
    /// depend on when an object was created: the first one may be the default, and a background job may
    /// have seen only the older ones.
    pub fn shows_effect(&self, changes: &[String], field: &FieldId, state: &ApiState) -> bool {
        let is_ours = self.states().take(1).chain([state]).any(|state| state.show(field).contains(TAG));
        let is_effect = changes.contains(&field.name()) || self.has_effect_on(field);
        field.field == STATUS || is_ours || is_effect
    }

    pub fn states(&self) -> impl Iterator<Item = &ApiState> {
        self.runs.iter().map(|run| &run.state)
    }

    /// The responses that these operations got in turn.
    pub fn responses(&self, operations: &[usize]) -> Vec<&ApiResponse> {
        let sent = self.runs.iter().flat_map(|run| run.order.iter().map(move |index| (*index, run)));
        sent.filter(|(index, _)| operations.contains(index)).map(|(index, run)| &run.responses[index]).collect()
    }

    /// Whether a response is a success, and like those that these operations get in turn.
    pub fn acknowledges(&self, response: &ApiResponse, operations: &[usize]) -> bool {
        let mut usual = self.responses(operations);
        usual.retain(|usual| usual.is_success());
        response.is_success() && !answers::is_unlike(response, &usual)
    }

    /// How a state differs from the closest of these orders. Empty if it is legal.
    pub fn differences(&self, state: &ApiState, orders: &[Order]) -> Vec<FieldId> {
        self.relevant_differences(state, orders, &|_| true)
    }

    pub fn relevant_differences(
        &self,
        state: &ApiState,
        orders: &[Order],
        is_relevant: &dyn Fn(&FieldId) -> bool,
    ) -> Vec<FieldId> {
        let from = |run: &Execution| {
            Vec::from_iter(state.differences(&run.state, &self.masks).into_iter().filter(is_relevant))
        };
        self.runs.iter().filter(|run| orders.contains(&run.order)).map(from).min_by_key(Vec::len).unwrap_or_default()
    }
}
