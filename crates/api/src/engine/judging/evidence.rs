//! All that a finding rests on, and the verdict on it.
//!
//! A run stores the evidence of each finding as `observations-N.json`. To turn a false alarm into a
//! test, copy that file into `testdata/observations`, and add its row to the test below.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::answers::{Answer, AnswerStyle, ApiResponse};
use super::model::{Execution, ONCE, Order, SerialModel};
use super::state::{ApiState, FieldId};
use super::view::{View, ViewKind};
use super::{lists, outgoing};
use crate::engine::file::template::scalar_fields;

/// In such columns a worker notes that it had to try again.
const ATTEMPT_WORDS: &[&str] = &["attempt", "attempts", "error", "errors", "failures", "retries", "retry", "tries"];

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "check", rename_all = "kebab-case")]
pub(crate) enum Evidence {
    State(StateEvidence),
    Precondition(PreconditionEvidence),
    Calls(CallEvidence),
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
    /// The tables that recorded pages read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub shown_tables: BTreeSet<String>,
}

/// What a request does without faults.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RequestEffect {
    /// As in the API file.
    pub changes: Vec<String>,
    /// Runs with the request and without it, which were read at once.
    pub runs: SerialModel,
}

/// Two writes that are both acknowledged at once, although in turn the second is refused.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PreconditionEvidence {
    pub trial: Execution,
    pub serial: SerialModel,
    /// Whether both are updates with one `If-Match`. Of other writes, only the serial runs show a conflict.
    pub must_conflict: bool,
    /// Whether they send a token for one use. Then it is enough that both pass.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_single_use: bool,
    #[serde(default)]
    pub style: AnswerStyle,
}

/// A trial in which a call to another service has created more than in these runs, or is missing.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CallEvidence {
    pub trial: Execution,
    pub serial: SerialModel,
}

/// An object and its entry in a list, before and after a write.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ListEvidence {
    pub before: ApiState,
    pub after: ApiState,
    pub masks: BTreeSet<String>,
}

impl Evidence {
    /// The trial and its serial runs. A list has none.
    pub fn executions(&self) -> Option<(&Execution, &SerialModel)> {
        match self {
            Evidence::State(StateEvidence { trial, serial, .. })
            | Evidence::Precondition(PreconditionEvidence { trial, serial, .. })
            | Evidence::Calls(CallEvidence { trial, serial }) => Some((trial, serial)),
            Evidence::List(_) => None,
        }
    }

    /// What is wrong, like `new orders`.
    pub fn wrong_parts(&self) -> BTreeSet<String> {
        match self {
            Evidence::State(it) => it.wrong_fields().iter().map(|field| field.view.to_string()).collect(),
            Evidence::Precondition(_) => BTreeSet::from(["responses".into()]),
            Evidence::Calls(it) => it.wrong_call().iter().map(|call| format!("calls {call}")).collect(),
            Evidence::List(it) => it.mismatch().iter().flatten().map(|field| field.view.to_string()).collect(),
        }
    }
}

impl StateEvidence {
    /// The recorded pages after a trial and after its serial runs, as far as they were read.
    pub fn of_pages(trial: &Execution, serial: &SerialModel) -> StateEvidence {
        let mut pages = SerialModel::default();
        for execution in serial.runs.iter().chain([trial]) {
            pages.masks.extend(execution.pages.iter().flat_map(|it| it.unstable.clone()));
        }
        serial.runs.iter().filter(|run| run.pages.is_some()).for_each(|run| pages.add(run.with_pages_as_state()));
        StateEvidence {
            trial: trial.with_pages_as_state(),
            orders: pages.one_of_each_order().map(|run| run.order.clone()).collect(),
            serial: pages,
            effect: None,
            shown_tables: BTreeSet::new(),
        }
    }

    /// The most telling first. Empty if there is no bug.
    pub fn wrong_fields(&self) -> Vec<FieldId> {
        let leftovers = self.leftover_views();
        let is_shown = self.effect.as_ref().map(|effect| effect.filter_for(&self.trial));
        let is_relevant = |field: &FieldId| {
            let counts_attempts = self.trial.has_worker_fault && import::openapi::has_word(&field.field, ATTEMPT_WORDS);
            !counts_attempts
                && !leftovers.contains(&&field.view)
                && is_shown.as_ref().is_none_or(|is_shown| is_shown(field))
        };
        self.serial.relevant_differences(&self.trial.state, &self.orders, &is_relevant)
    }

    /// The views of the trial that differ only by what a failed attempt has left.
    pub fn leftover_views(&self) -> Vec<&View> {
        self.trial.state.view_names().filter(|view| self.is_leftover(view)).collect()
    }

    /// A request that has failed and was sent again may leave further new rows. They must not be like
    /// those of a whole request, if a page shows them. A worker's must not be so in any case.
    fn is_leftover(&self, view: &View) -> bool {
        let state = &self.trial.state;
        let was_repeated = self.trial.retry.is_some() || self.trial.has_worker_fault;
        if !was_repeated || !state.is_of_rows() || view.kind != ViewKind::New {
            return false;
        }
        let sent_once = || self.serial.runs_of(ONCE);
        let has_more = sent_once().all(|run| state.found(view).len() > run.state.found(view).len());
        let has_copies = sent_once().any(|run| state.has_copies_of(&run.state, view, &self.serial.masks));
        let shows_both = |run: &Execution| match (&self.trial.pages, &run.pages) {
            (Some(ours), Some(theirs)) => ours.state.shows_more_than(&theirs.state),
            _ => true,
        };
        let is_shown = || self.shown_tables.contains(&view.subject) && sent_once().all(shows_both);
        has_more && !(has_copies && (self.trial.has_worker_fault || is_shown()))
    }
}

impl RequestEffect {
    /// Tells whether a field of a trial shows this effect.
    fn filter_for(&self, trial: &Execution) -> impl Fn(&FieldId) -> bool {
        let changes = BTreeSet::from_iter(&self.changes);
        let effects = self.runs.effects();
        move |field| effects.is_shown_by(&changes, field, &trial.state) && !self.is_left_by_retry(field, trial)
    }

    /// A request that was sent again may leave a further entry in a list, or one for its failed attempt.
    fn is_left_by_retry(&self, field: &FieldId, trial: &Execution) -> bool {
        let state = &trial.state;
        let is_duplicate = trial.retry.is_some() && state.has_extra_copies(field, self.runs.states());
        let records_failure = trial.retry.as_ref().is_some_and(ApiResponse::is_success)
            && state.lists_failed_attempt(field)
            && !self.runs.states().take(1).any(|usual| usual.lists_failed_attempt(field));
        is_duplicate || records_failure
    }
}

impl PreconditionEvidence {
    pub fn is_violated(&self) -> bool {
        let both_pass = self.trial.responses.iter().enumerate().all(|(index, it)| self.has_passed(index, it));
        let conflicts_in_turn = self.pairs().all(|(run, order)| self.refuses_second(run, order));
        let is_somebody_misled = || self.is_single_use || self.has_lost_one() || self.has_two_new_values();
        both_pass && (self.must_conflict || (conflicts_in_turn && is_somebody_misled()))
    }

    /// An answer without an error status is a refusal only if its request has had no effect.
    pub fn orders_that_show_refusals(&self) -> Vec<Order> {
        let in_doubt = self.pairs().filter(|(run, [_, second])| run.responses[*second].meaning < 400);
        in_doubt.map(|(_, [first, _])| vec![first]).collect()
    }

    /// The runs of both requests, with their orders.
    fn pairs(&self) -> impl Iterator<Item = (&Execution, [usize; 2])> {
        self.serial.runs.iter().filter_map(|run| Some((run, run.order[..].try_into().ok()?)))
    }

    fn refuses_second(&self, run: &Execution, [first, second]: [usize; 2]) -> bool {
        // A token that comes again may end all sessions of its user.
        let is_token_refused = self.is_single_use && run.responses[second].meaning >= 400;
        let has_no_effect = is_token_refused || self.serial.differences(&run.state, &[vec![first]]).is_empty();
        self.has_passed(first, &run.responses[first])
            && !self.has_passed(second, &run.responses[second])
            && (!run.responses[second].is_inconclusive() || (is_token_refused && run.responses[second].meaning == 401))
            && has_no_effect
    }

    /// Whether it matters which of the two comes first. An object that the first write has moved or
    /// deleted is no stale version.
    fn has_lost_one(&self) -> bool {
        let is_missing = self.pairs().any(|(run, [_, second])| run.responses[second].is_missing(""));
        !is_missing
            && self.serial.runs_of(&[0, 1]).all(|run| !self.serial.differences(&run.state, &[vec![1, 0]]).is_empty())
    }

    /// Whether each has got an id or a secret that nobody else has. A refusal also has the id of its request.
    fn has_two_new_values(&self) -> bool {
        let fields = |response: &ApiResponse| scalar_fields(&response.json);
        let of_refusals = Vec::from_iter(self.pairs().flat_map(|(run, [_, second])| fields(&run.responses[second])));
        let in_turn = Vec::from_iter(self.serial.responses(&[0, 1]).into_iter().flat_map(fields));
        let [one, other] = [0, 1].map(|index| fields(&self.trial.responses[index]));
        one.iter().any(|ours @ (path, _)| {
            let name = path.rsplit('.').next().unwrap_or_default();
            let Some(theirs) = other.iter().find(|(other, _)| other == path) else { return false };
            (base::names::is_id(name) || plan::secret::is_secret_name(name))
                && of_refusals.iter().all(|(other, _)| other != path)
                && ours != theirs
                && !(in_turn.contains(ours) && in_turn.contains(theirs))
        })
    }

    /// Whether a response is like those that its request gets when it is the first.
    fn has_passed(&self, index: usize, response: &ApiResponse) -> bool {
        let mut usual = self.serial.first_responses(index);
        if usual.is_empty() {
            // Both are the same request.
            usual = self.serial.first_responses(0);
        }
        self.style.read(response, &usual, &[]) == Answer::Acknowledged
    }
}

impl CallEvidence {
    /// Its name, like `POST /charges`.
    pub fn repeated_call(&self) -> Option<&str> {
        outgoing::repeated(&self.trial, &self.serial.runs)
    }

    /// That one, or the one that a worker has never made.
    pub fn wrong_call(&self) -> Option<&str> {
        self.repeated_call().or_else(|| outgoing::undelivered(&self.trial, &self.serial.runs))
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
                Evidence::State(it) => Vec::from_iter(it.wrong_fields().iter().map(FieldId::name)),
                Evidence::Precondition(it) => Vec::from_iter(it.is_violated().then(|| "both passed".into())),
                Evidence::Calls(it) => Vec::from_iter(it.wrong_call().map(String::from)),
                Evidence::List(it) => it.mismatch().iter().flatten().map(FieldId::name).collect(),
            };
            assert_eq!(fields, *expected, "{name}");
        }
        assert_eq!(std::fs::read_dir(folder).unwrap().count(), STORED.len());
    }
}
