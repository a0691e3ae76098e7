//! All that a finding rests on, and the verdict on it.
//!
//! A run stores the evidence of each finding as `observations-N.json`. To turn a false alarm into a
//! test, copy that file into `testdata/observations`, and add its row to the test below.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::answers::ApiResponse;
use super::model::{Execution, Order, SerialModel};
use super::state::{ApiState, FieldId};
use super::{lists, rows};

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "check", rename_all = "kebab-case")]
pub(crate) enum Evidence {
    State(StateEvidence),
    Precondition(PreconditionEvidence),
    List(ListEvidence),
}

/// A trial, beside the serial runs of the orders that it may equal.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StateEvidence {
    pub trial: Execution,
    pub orders: Vec<Order>,
    pub serial: SerialModel,
    /// For a request with faults. In a race, every field counts.
    pub effect: Option<RequestEffect>,
}

/// What a request does without faults.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RequestEffect {
    /// As in the API file.
    pub changes: Vec<String>,
    /// Runs with the request and without it, which were read at once.
    pub runs: SerialModel,
}

/// Two different writes that send back what they have read.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PreconditionEvidence {
    pub trial: Execution,
    pub serial: SerialModel,
    /// Whether both are updates with one `If-Match`. Of other writes, only the serial runs show a conflict.
    pub must_conflict: bool,
}

/// An object and its entry in a list, before and after a write.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ListEvidence {
    pub before: ApiState,
    pub after: ApiState,
    pub masks: BTreeSet<String>,
}

impl StateEvidence {
    /// The most telling first. Empty if there is no bug.
    pub fn wrong_fields(&self) -> Vec<FieldId> {
        let is_relevant = |field: &FieldId| {
            !self.is_leftover(field) && self.effect.as_ref().is_none_or(|it| it.is_shown_by(field, &self.trial))
        };
        self.serial.relevant_differences(&self.trial.state, &self.orders, &is_relevant)
    }

    /// A request that has failed and was sent again may leave further new rows.
    pub fn is_leftover(&self, field: &FieldId) -> bool {
        let state = &self.trial.state;
        if self.trial.retry.is_none() || !state.observation().is_of_rows || !field.view.starts_with(rows::NEW) {
            return false;
        }
        let mut sent_once = self.serial.runs.iter().filter(|run| run.order.len() == 1);
        sent_once.all(|run| state.count(&field.view) > run.state.count(&field.view))
    }
}

impl RequestEffect {
    /// A request that was sent again may leave a further entry in a list, or one for its failed attempt.
    fn is_shown_by(&self, field: &FieldId, trial: &Execution) -> bool {
        let state = &trial.state;
        let is_duplicate = trial.retry.is_some() && state.has_extra_copies(field, self.runs.states());
        let records_failure = trial.retry.as_ref().is_some_and(ApiResponse::is_success)
            && state.lists_failed_attempt(field)
            && !self.runs.states().take(1).any(|usual| usual.lists_failed_attempt(field));
        self.runs.shows_effect(&self.changes, field, state) && !is_duplicate && !records_failure
    }
}

impl PreconditionEvidence {
    pub fn is_violated(&self) -> bool {
        // An object that the first write has moved or deleted is no stale version.
        let refuses_second = |run: &Execution| match run.order[..] {
            [first, second] => {
                let refusal = &run.responses[second];
                run.responses[first].is_success() && !self.has_passed(second, refusal) && !refusal.is_missing("")
            }
            _ => true,
        };
        let both_pass = self.trial.responses.iter().enumerate().all(|(index, it)| self.has_passed(index, it));
        both_pass && (self.must_conflict || self.serial.runs.iter().all(refuses_second))
    }

    /// Whether a response is like those that its request gets when it is the first.
    fn has_passed(&self, index: usize, response: &ApiResponse) -> bool {
        let as_first = self.serial.runs.iter().filter(|run| run.order.first() == Some(&index));
        let usual = Vec::from_iter(as_first.map(|run| &run.responses[index]));
        response.is_success() && !super::answers::lacks_result(response, &usual)
    }
}

impl ListEvidence {
    /// The first field that no longer agrees, in the object and in its entry.
    pub fn mismatch(&self) -> Option<[FieldId; 2]> {
        lists::mismatches(&self.before, &self.after).into_iter().find(|[item, _]| !self.masks.contains(&item.name()))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Each file of `testdata/observations`, with its wrong fields.
    const STORED: &[(&str, &[&str])] =
        &[("transfer-race", &["account: data.balance", "other_account: data.balance", "listed account: balance"])];

    #[test]
    fn stored_observations_get_their_verdicts() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/observations");
        for (name, expected) in STORED {
            let text = std::fs::read_to_string(folder.join(format!("{name}.json"))).unwrap();
            let fields = match serde_json::from_str(&text).unwrap() {
                Evidence::State(it) => it.wrong_fields(),
                Evidence::Precondition(it) => Vec::from_iter(it.is_violated().then(|| FieldId::new("both", "passed"))),
                Evidence::List(it) => it.mismatch().into_iter().flatten().collect(),
            };
            assert_eq!(Vec::from_iter(fields.iter().map(FieldId::name)), *expected, "{name}");
        }
        assert_eq!(std::fs::read_dir(folder).unwrap().count(), STORED.len());
    }
}
