//! The lines that explain a counterexample: its requests, the wrong field, and what was expected.
//!
//! All texts are those of the trial. A serial run has sent its own, which are shown as the trial's.

use std::time::Duration;

use base::units::show_duration;
use history::Datum;

use crate::engine::file::ApiOperation;
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::evidence::{CallEvidence, PreconditionEvidence, StateEvidence};
use crate::engine::judging::model::Execution;
use crate::engine::judging::outgoing;
use crate::engine::judging::state::{FieldId, STATUS, TAG};
use crate::engine::judging::view::ViewKind;
use crate::engine::text::letter;
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::sending::objects;

const MAX_FURTHER_FIELDS: usize = 2;

pub(super) struct Explanation {
    pub lines: Vec<String>,
    /// The first field that is not as the same request leaves it without faults: `field`, `seen` and `expected`.
    pub facts: Vec<(&'static str, Datum)>,
}

/// `how` says how the trial was sent.
pub(super) fn of_state(experiment: &Experiment, evidence: &StateEvidence, waited: Duration, how: &str) -> Explanation {
    let StateEvidence { trial, serial, .. } = evidence;
    let decisive = decisive_fields(evidence);
    let mut lines = requests(experiment, trial);
    for field in &decisive {
        let row = |name: &str, run: &Execution| {
            format!("  {name}: {} ({})", value(experiment, trial, run, field), statuses(run))
        };
        lines.push(format!("{}, {} later:", describe_field(experiment, field), show_duration(waited)));
        lines.push(row(how, trial));
        lines.extend(serial.one_of_each_order().map(|run| row(&order_name(experiment, run), run)));
    }
    let further = evidence.wrong_fields().into_iter().filter(|field| !decisive.contains(field));
    let further = Vec::from_iter(further.take(MAX_FURTHER_FIELDS).map(|field| field.name()));
    if !further.is_empty() {
        lines.push(format!("Also wrong: {}", further.join("; ")));
    }
    let without_faults =
        serial.one_of_each_order().find(|run| run.order.len() == 1 && experiment.operations.len() == 1);
    let facts = without_faults.into_iter().flat_map(|run| {
        [
            ("field", describe_field(experiment, &decisive[0])),
            ("seen", with_real_tag(trial, &trial.state.show(&decisive[0]))),
            ("expected", with_real_tag(trial, &run.state.show(&decisive[0]))),
        ]
    });
    Explanation { lines, facts: facts.map(|(name, text)| (name, text.as_str().into())).collect() }
}

pub(super) fn of_statuses(experiment: &Experiment, evidence: &PreconditionEvidence) -> Explanation {
    let mut lines = requests(experiment, &evidence.trial);
    lines.push(format!("at once: {}", statuses(&evidence.trial)));
    let in_turn = evidence.serial.one_of_each_order();
    lines.extend(in_turn.map(|run| format!("{}: {}", order_name(experiment, run), statuses(run))));
    Explanation { lines, facts: Vec::new() }
}

pub(super) fn of_calls(experiment: &Experiment, evidence: &CallEvidence, how: &str) -> Explanation {
    let in_turn = evidence.serial.one_of_each_order().map(|run| (order_name(experiment, run), run));
    let executions = Vec::from_iter([(how.to_string(), &evidence.trial)].into_iter().chain(in_turn));
    let lines = [requests(experiment, &evidence.trial), call_lines(evidence, &executions)].concat();
    Explanation { lines, facts: Vec::new() }
}

/// How often the repeated call has created something in each of these executions.
pub(super) fn call_lines(evidence: &CallEvidence, executions: &[(String, &Execution)]) -> Vec<String> {
    let Some(call) = evidence.repeated_call() else {
        return Vec::from_iter(evidence.wrong_call().map(|call| format!("With the fault, `{call}` never arrives.")));
    };
    let counts =
        executions.iter().map(|(name, execution)| format!("  {name}: {}", outgoing::ids(execution, call).len()));
    [format!("The calls `{call}` that have got an id of their own:")].into_iter().chain(counts).collect()
}

pub(super) fn of_list(experiment: &Experiment, trial: &Execution, heading: String, fields: &[FieldId]) -> Explanation {
    let row = |field| format!("{}: {}", describe_field(experiment, field), value(experiment, trial, trial, field));
    let mut lines = requests(experiment, trial);
    lines.push(heading);
    lines.extend(fields.iter().map(row));
    Explanation { lines, facts: Vec::new() }
}

/// That an object exists matters more than its fields.
pub(super) fn main_field(fields: &[FieldId]) -> &FieldId {
    let is_plain_read = |id: &FieldId| id.view.kind == ViewKind::Read && id.view.subject.starts_with("GET ");
    fields.iter().find(|id| id.field == STATUS && !is_plain_read(id)).unwrap_or(&fields[0])
}

/// The main field, and for each order with which it agrees a field that does not.
pub(super) fn decisive_fields(evidence: &StateEvidence) -> Vec<FieldId> {
    let mut decisive = vec![main_field(&evidence.wrong_fields()).clone()];
    for run in evidence.serial.one_of_each_order() {
        let differences = evidence.trial.state.differences(&run.state, &evidence.serial.masks);
        if !differences.iter().any(|field| decisive.contains(field)) {
            decisive.extend(differences.into_iter().next());
        }
    }
    decisive
}

fn with_real_tag(trial: &Execution, text: &str) -> String {
    text.replace(TAG, &trial.state.observation().tag)
}

/// The `{unique}` of an operation, with [`TAG`] for the trial's tag.
fn unique_text(experiment: &Experiment, index: usize) -> String {
    format!("{TAG}{}", objects::unique_suffix(&experiment.operations[index], experiment.variants[index]))
}

/// A field of a run. A single text that was made up comes with whose it is.
fn value(experiment: &Experiment, trial: &Execution, run: &Execution, field: &FieldId) -> String {
    let shown = run.state.show(field);
    let has_sent = |index: &usize| {
        experiment.operations[*index].request.has_unique_value() && shown.contains(&unique_text(experiment, *index))
    };
    let senders = Vec::from_iter((0..experiment.operations.len()).filter(has_sent).map(letter));
    let origin = match senders[..] {
        _ if shown.matches(TAG).count() != 1 => String::new(),
        [] => ", the old text".into(),
        _ => format!(", from {}", senders.join(" and ")),
    };
    with_real_tag(trial, &shown) + &origin
}

fn requests(experiment: &Experiment, trial: &Execution) -> Vec<String> {
    let describe = |(index, ApiOperation { request, before, .. }): (usize, &ApiOperation)| {
        let before = if before.is_empty() { String::new() } else { format!("(after `{}`)", before.join("`, `")) };
        let parts = [request.line(), request.headers.join(", "), request.body.clone(), before];
        let text = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(" ");
        let text = text.replace("{unique}", &unique_text(experiment, index)).replace("{word}", TAG);
        format!("{}: {}", letter(index), with_real_tag(trial, &text))
    };
    experiment.operations.iter().enumerate().map(describe).collect()
}

fn describe_field(experiment: &Experiment, id: &FieldId) -> String {
    let view = experiment.views.iter().find(|view| view.name == id.view);
    let read = match id.view.kind {
        ViewKind::OwnRows => format!("the table {}", id.view.subject),
        ViewKind::Keys => format!("the key {} in Redis", id.view.subject),
        _ => view.map(|view| view.request.endpoint()).unwrap_or_default(),
    };
    if id.field.starts_with('(') { read } else { format!("`{}` in {read}", id.field) }
}

pub(super) fn statuses(execution: &Execution) -> String {
    let status = |response: &ApiResponse| match response.status {
        0 => "no response".to_string(),
        status if status < 300 && !response.is_success() => format!("{status} with a refusal"),
        status => status.to_string(),
    };
    let sent = execution.responses.iter().enumerate().filter(|(_, response)| response.number != 0);
    let mut parts = Vec::from_iter(sent.map(|(index, response)| format!("{} got {}", letter(index), status(response))));
    parts.extend(execution.retry.iter().map(|retry| format!("then {}", status(retry))));
    parts.join(", ")
}

fn order_name(experiment: &Experiment, run: &Execution) -> String {
    match run.order[..] {
        [] => "neither".into(),
        [_] if experiment.operations.len() == 1 => "afterwards, without faults".into(),
        [0, 0] => "twice, without faults".into(),
        _ => order_of_pair(run),
    }
}

/// `A then B`, or `only A`.
pub(super) fn order_of_pair(run: &Execution) -> String {
    let letters = Vec::from_iter(run.order.iter().copied().map(letter)).join(" then ");
    if run.order.len() == 1 { format!("only {letters}") } else { letters }
}
