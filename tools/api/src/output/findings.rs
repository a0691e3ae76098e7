//! Names a violation, explains it, and records it. Violations with one name count as one bug, so a
//! name says what is probably broken, and not which pair has shown it.

use std::collections::BTreeSet;

use base::units::show_duration;
use history::Datum;
use report::AnomalyType;

use super::record::ApiFinding;
use super::reproducer::{self, Symptom};
use crate::checks::serial::{Execution, Experiment, SerialModel, Violation};
use crate::checks::state::{FOUND, FieldId, MISSING, STATUS};
use crate::file::{ApiOperation, OperationKind};
use crate::sending::channel::ApiResponse;
use crate::sending::session::ApiSession;

const MAX_FURTHER_FIELDS: usize = 2;
const WITH_FAULT: &str = "with the fault";

struct NamedBug {
    kind: AnomalyType,
    location: String,
}

struct Explanation {
    lines: Vec<String>,
    /// The first field that is not as the same request leaves it without faults: `field`, `seen` and `expected`.
    facts: Vec<(&'static str, Datum)>,
}

impl From<Vec<String>> for Explanation {
    fn from(lines: Vec<String>) -> Explanation {
        Explanation { lines, facts: Vec::new() }
    }
}

pub(crate) fn is_known_race(
    session: &ApiSession,
    experiment: &Experiment,
    fields: &[FieldId],
    race: &Execution,
) -> bool {
    is_known(session, &name_race(session, experiment, main_field(fields), race))
}

pub(crate) fn race(session: &mut ApiSession, experiment: &Experiment, violation: &Violation) {
    let field = main_field(&violation.fields);
    let bug = name_race(session, experiment, field, &violation.execution);
    let explanation = explain(experiment, violation, "at once");
    let script = reproducer::script(session, experiment, &bug.location, &Symptom::Fields(&decisive_fields(violation)));
    record(session, experiment, &violation.execution, bug, explanation, Some(script));
}

pub(crate) fn ignored_precondition(
    session: &mut ApiSession,
    experiment: &Experiment,
    model: &SerialModel,
    race: &Execution,
) {
    let location = format!("two writes to one {} pass the same precondition", experiment.operations[0].resource);
    let mut lines = requests(experiment);
    lines.push(format!("at once: {}", statuses(race)));
    lines.extend(one_of_each_order(model).map(|run| format!("{}: {}", order_name(experiment, run), statuses(run))));
    let script = reproducer::script(session, experiment, &location, &Symptom::Statuses);
    record(
        session,
        experiment,
        race,
        NamedBug { kind: AnomalyType::IgnoredPrecondition, location },
        lines.into(),
        Some(script),
    );
}

pub(crate) fn list_mismatch(
    session: &mut ApiSession,
    experiment: &Experiment,
    execution: &Execution,
    fields: &[FieldId; 2],
) {
    let location = format!("the list does not follow a changed {}", experiment.operations[0].resource);
    let mut lines = requests(experiment);
    lines.push(format!("These agreed before A, and still differ {} after it:", show_duration(session.settings.settle)));
    lines.extend(
        fields.iter().map(|field| format!("{}: {}", describe_field(experiment, field), execution.state.show(field))),
    );
    let script = reproducer::script(session, experiment, &location, &Symptom::Mismatch(fields));
    record(
        session,
        experiment,
        execution,
        NamedBug { kind: AnomalyType::ListMismatch, location },
        lines.into(),
        Some(script),
    );
}

pub(crate) fn lost_or_repeated(session: &mut ApiSession, experiment: &Experiment, violation: &Violation) {
    // The search tells these apart by their faults.
    let location = "an acknowledged request has not had its effect exactly once".into();
    let bug = NamedBug { kind: AnomalyType::LostOrRepeatedRequest, location };
    let how = if violation.execution.fault.is_some() { WITH_FAULT } else { "during the load" };
    record(session, experiment, &violation.execution, bug, explain(experiment, violation, how), None);
}

pub(crate) fn half_done(session: &mut ApiSession, experiment: &Experiment, violation: &Violation) {
    let endpoint = experiment.operations[0].request.endpoint();
    let location = match violation.execution.retry {
        Some(_) => format!("`{endpoint}` fails halfway, and sending it again does not repair that"),
        None => format!("`{endpoint}` succeeds, but leaves another state than without the fault"),
    };
    let mut explanation = explain(experiment, violation, WITH_FAULT);
    let refusal = violation.execution.retry.iter().filter(|retry| !retry.is_success());
    explanation.lines.extend(refusal.map(|retry| format!("The last try got {}", retry.describe())));
    let bug = NamedBug { kind: AnomalyType::HalfDoneRequest, location };
    record(session, experiment, &violation.execution, bug, explanation, None);
}

/// That an object exists matters more than its fields.
fn main_field(fields: &[FieldId]) -> &FieldId {
    fields.iter().find(|id| id.field == STATUS && !id.view.starts_with("GET ")).unwrap_or(&fields[0])
}

/// The main field, and for each order with which it agrees a field that does not.
fn decisive_fields(Violation { execution, fields, model, .. }: &Violation) -> Vec<FieldId> {
    let mut decisive = vec![main_field(fields).clone()];
    for run in one_of_each_order(model) {
        let differences = execution.state.differences(&run.state, &model.masks);
        if !differences.iter().any(|field| decisive.contains(field)) {
            decisive.extend(differences.into_iter().next());
        }
    }
    decisive
}

fn name_race(session: &ApiSession, experiment: &Experiment, wrong: &FieldId, race: &Execution) -> NamedBug {
    let of_kind = |kind| experiment.operations.iter().filter(move |operation| operation.kind == kind);
    if let Some(read) = of_kind(OperationKind::Read).next() {
        let location = format!("`{}` beside a write leaves the old state", read.request.endpoint());
        return NamedBug { kind: AnomalyType::StaleCache, location };
    }
    let resource = wrong.view.trim_start_matches("new ").trim_start_matches("listed ");
    let is_on_resource = |operation: &&ApiOperation| operation.resource == resource;
    let overwrites = |update: &&ApiOperation| {
        is_on_resource(update)
            && experiment.operations[0] != experiment.operations[1]
            && !update.changes.contains(&wrong.name())
    };
    let location = if wrong.field == STATUS {
        let status = race.state.show(wrong);
        let deleted_parent = experiment.parent_deletion(session).map(|index| &experiment.operations[index].resource);
        match (status.as_str(), deleted_parent) {
            (FOUND, _) if of_kind(OperationKind::Delete).any(|it| is_on_resource(&it)) => {
                format!("the deleted {resource} is still there")
            }
            (FOUND, _) if experiment.operations.iter().any(|it| is_on_resource(&it) && session.api.is_rename(it)) => {
                format!("the renamed {resource} is still at its old path")
            }
            (FOUND, Some(parent)) => format!("the {resource} outlives its deleted {parent}"),
            _ if status.starts_with(FOUND) || status == MISSING => format!("the {} is {status}", wrong.view),
            _ => format!("reading the {resource} fails with {status}"),
        }
    } else if let Some(update) = of_kind(OperationKind::Update).find(overwrites) {
        format!("an update of the {} undoes a concurrent change", update.resource)
    } else if session.api.resource(resource).is_some() {
        format!("`{}` of the {resource} is wrong", wrong.field.split('[').next().unwrap_or_default())
    } else {
        format!("`{}` is wrong", wrong.view)
    };
    NamedBug { kind: AnomalyType::RequestRace, location }
}

fn explain(experiment: &Experiment, violation: &Violation, how: &str) -> Explanation {
    let Violation { execution, fields, model, waited } = violation;
    let decisive = decisive_fields(violation);
    let mut lines = requests(experiment);
    for field in &decisive {
        let row = |name: &str, run: &Execution| format!("  {name}: {} ({})", run.state.show(field), statuses(run));
        lines.push(format!("{}, {} later:", describe_field(experiment, field), show_duration(*waited)));
        lines.push(row(how, execution));
        lines.extend(one_of_each_order(model).map(|run| row(&order_name(experiment, run), run)));
    }
    let further = fields.iter().filter(|field| !decisive.contains(field));
    let further = Vec::from_iter(further.take(MAX_FURTHER_FIELDS).map(FieldId::name));
    if !further.is_empty() {
        lines.push(format!("Also wrong: {}", further.join("; ")));
    }
    let field = main_field(fields);
    let without_faults = one_of_each_order(model).find(|run| run.order.len() == 1 && experiment.operations.len() == 1);
    let facts = without_faults.into_iter().flat_map(|run| {
        [
            ("field", describe_field(experiment, field)),
            ("seen", execution.state.show(field)),
            ("expected", run.state.show(field)),
        ]
    });
    Explanation { lines, facts: facts.map(|(name, text)| (name, text.as_str().into())).collect() }
}

pub(crate) fn letter(index: usize) -> &'static str {
    ["A", "B"][index]
}

fn requests(experiment: &Experiment) -> Vec<String> {
    let describe = |(index, operation): (usize, &ApiOperation)| {
        let before = if operation.before.is_empty() {
            String::new()
        } else {
            format!("(after `{}`)", operation.before.join("`, `"))
        };
        let parts =
            [operation.request.line(), operation.request.headers.join(", "), operation.request.body.clone(), before];
        format!("{}: {}", letter(index), Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(" "))
    };
    experiment.operations.iter().enumerate().map(describe).collect()
}

fn describe_field(experiment: &Experiment, id: &FieldId) -> String {
    let view = experiment.views.iter().find(|view| view.name == id.view);
    let read = view.map(|view| view.request.endpoint()).unwrap_or_default();
    if id.field.starts_with('(') { read } else { format!("`{}` in {read}", id.field) }
}

fn statuses(execution: &Execution) -> String {
    let status = |response: &ApiResponse| match response.status {
        0 => "no response".to_string(),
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
        [only] => format!("only {}", letter(only)),
        [first, second, ..] => format!("{} then {}", letter(first), letter(second)),
    }
}

fn one_of_each_order(model: &SerialModel) -> impl Iterator<Item = &Execution> {
    let mut orders = BTreeSet::new();
    model.runs.iter().filter(move |run| orders.insert(&run.order))
}

fn is_known(session: &ApiSession, bug: &NamedBug) -> bool {
    session.record.findings.iter().any(|finding| finding.location == bug.location)
}

fn record(
    session: &mut ApiSession,
    experiment: &Experiment,
    execution: &Execution,
    bug: NamedBug,
    Explanation { lines: explanation, mut facts }: Explanation,
    script: Option<String>,
) {
    if is_known(session, &bug) {
        return;
    }
    let mut lines = explanation.clone();
    if let Some(fault) = &execution.fault {
        lines.insert(experiment.operations.len(), format!("The fault: {fault}."));
        facts.push(("fault_line", (experiment.operations.len() as i64).into()));
    }
    if let Some(script) = &script {
        let file = format!("reproduce-{}.py", session.record.findings.len() + 1);
        session.write(&file, script);
        lines.push(format!("`{file}` in the run folder shows it without assize."));
    }
    session.channel.add_violation(Datum::map([
        ("kind", bug.kind.name().into()),
        ("location", bug.location.as_str().into()),
        ("requests", Datum::list(execution.responses.iter().chain(&execution.retry).map(|it| it.number.into()))),
        ("explanation", Datum::list(lines.iter().map(|line| line.as_str().into()))),
        ("facts", Datum::map(facts)),
    ]));
    let operations = experiment.operations.iter().map(|operation| operation.name.clone()).collect();
    let fault = execution.fault.clone();
    session.record.findings.push(ApiFinding { location: bug.location, operations, explanation, fault, script });
    session.save_record();
}
