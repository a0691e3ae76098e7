//! Names a violation, and records it with its evidence. Violations with one name count as one bug, so a
//! name says what is probably broken, and not which pair has shown it.

use base::units::show_duration;
use history::Datum;
use report::AnomalyType;

use super::explanation::{self, Explanation};
use super::record::{ApiFinding, ApiRecord};
use super::reproducer::{self, Symptom};
use crate::file::template::{EXISTING, LOGIN_ID};
use crate::file::{ApiFile, ApiOperation, OperationKind};
use crate::judging::evidence::{Evidence, ListEvidence, PreconditionEvidence};
use crate::judging::model::{Execution, SetId};
use crate::judging::state::{FOUND, FieldId, MISSING, STATUS};
use crate::observing::experiment::Experiment;
use crate::observing::serial::Violation;
use crate::sending::objects;
use crate::session::ApiSession;

const WITH_FAULT: &str = "with the fault";

pub(super) struct NamedBug {
    pub kind: AnomalyType,
    pub location: String,
}

pub(super) struct Counterexample {
    pub bug: NamedBug,
    pub trial: Execution,
    pub explanation: Explanation,
    pub script: Option<String>,
    pub evidence: Evidence,
}

pub(crate) fn is_known_race(
    record: &ApiRecord,
    api: &ApiFile,
    experiment: &Experiment,
    fields: &[FieldId],
    race: &Execution,
) -> bool {
    is_known(record, &name_race(api, experiment, explanation::main_field(fields), race))
}

pub(crate) fn race(session: &mut ApiSession, experiment: &Experiment, violation: Violation) {
    let trial = violation.evidence.trial.clone();
    let decisive = explanation::decisive_fields(&violation.evidence);
    let bug = name_race(&session.api, experiment, &decisive[0], &trial);
    let explanation = explanation::of_state(experiment, &violation, "at once");
    let can_compare = decisive.iter().all(|field| reproducer::can_compare(field, &violation.evidence));
    let script = if can_compare { script(session, experiment, &bug, &Symptom::Fields(&decisive)) } else { None };
    let evidence = Evidence::State(violation.evidence);
    record(session, experiment, Counterexample { bug, trial, explanation, script, evidence });
}

pub(crate) fn ignored_precondition(session: &mut ApiSession, experiment: &Experiment, evidence: PreconditionEvidence) {
    let location = format!("two writes to one {} pass the same precondition", experiment.operations[0].resource);
    let bug = NamedBug { kind: AnomalyType::IgnoredPrecondition, location };
    let explanation = explanation::of_statuses(experiment, &evidence);
    let script = script(session, experiment, &bug, &Symptom::Statuses);
    let trial = evidence.trial.clone();
    let evidence = Evidence::Precondition(evidence);
    record(session, experiment, Counterexample { bug, trial, explanation, script, evidence });
}

pub(crate) fn list_mismatch(session: &mut ApiSession, experiment: &Experiment, trial: &Execution, list: ListEvidence) {
    let Some(fields) = list.mismatch() else { return };
    let ApiOperation { resource, kind, .. } = &experiment.operations[0];
    let (is_creation, waited) = (*kind == OperationKind::Create, show_duration(session.settings.settle));
    let (location, heading) = if is_creation {
        let heading =
            format!("These still differed {waited} after A. A write to another {resource} repaired the list:");
        (format!("the list lacks a new {resource}"), heading)
    } else {
        let heading = format!("These agreed before A, and still differ {waited} after it:");
        (format!("the list does not follow a changed {resource}"), heading)
    };
    let bug = NamedBug { kind: AnomalyType::ListMismatch, location };
    let explanation = explanation::of_list(experiment, trial, heading, &fields);
    let script = if is_creation { None } else { script(session, experiment, &bug, &Symptom::Mismatch(&fields)) };
    let evidence = Evidence::List(list);
    record(session, experiment, Counterexample { bug, trial: trial.clone(), explanation, script, evidence });
}

pub(crate) fn lost_or_repeated(session: &mut ApiSession, experiment: &Experiment, violation: Violation) {
    // The search tells these apart by their faults.
    let location = "an acknowledged request has not had its effect exactly once".into();
    let bug = NamedBug { kind: AnomalyType::LostOrRepeatedRequest, location };
    let trial = violation.evidence.trial.clone();
    let how = if trial.fault.is_some() { WITH_FAULT } else { "during the load" };
    let explanation = explanation::of_state(experiment, &violation, how);
    let evidence = Evidence::State(violation.evidence);
    record(session, experiment, Counterexample { bug, trial, explanation, script: None, evidence });
}

pub(crate) fn half_done(session: &mut ApiSession, experiment: &Experiment, violation: Violation) {
    let endpoint = experiment.operations[0].request.endpoint();
    let trial = violation.evidence.trial.clone();
    let location = match trial.retry {
        Some(_) => format!("`{endpoint}` fails halfway, and sending it again does not repair that"),
        None => format!("`{endpoint}` succeeds, but leaves another state than without the fault"),
    };
    let bug = NamedBug { kind: AnomalyType::HalfDoneRequest, location };
    let mut explanation = explanation::of_state(experiment, &violation, WITH_FAULT);
    let refusal = trial.retry.iter().filter(|retry| !retry.is_success());
    explanation.lines.extend(refusal.map(|retry| format!("The last try got {}", retry.describe())));
    let evidence = Evidence::State(violation.evidence);
    record(session, experiment, Counterexample { bug, trial, explanation, script: None, evidence });
}

fn name_race(api: &ApiFile, experiment: &Experiment, wrong: &FieldId, race: &Execution) -> NamedBug {
    let of_kind = |kind| experiment.operations.iter().filter(move |operation| operation.kind == kind);
    if let Some(read) = of_kind(OperationKind::Read).next() {
        let location = format!("`{}` beside a write leaves the old state", read.request.endpoint());
        return NamedBug { kind: AnomalyType::StaleCache, location };
    }
    let viewed = wrong.view.trim_start_matches("new ").trim_start_matches("listed ");
    // Two objects of one resource show the same bug.
    let resource = api.original_name(viewed);
    let is_on_resource = |operation: &&ApiOperation| operation.resource == resource;
    let overwrites = |update: &&ApiOperation| {
        is_on_resource(update)
            && experiment.operations[0] != experiment.operations[1]
            && !update.changes.contains(&wrong.name())
    };
    let location = if wrong.field == STATUS {
        let status = race.state.show(wrong);
        let deleted_parent = experiment.parent_deletion(api).map(|index| &experiment.operations[index].resource);
        match (status.as_str(), deleted_parent) {
            (FOUND, _) if of_kind(OperationKind::Delete).any(|it| is_on_resource(&it)) => {
                format!("the deleted {resource} is still there")
            }
            (FOUND, _) if experiment.operations.iter().any(|it| is_on_resource(&it) && api.is_rename(it)) => {
                format!("the renamed {resource} is still at its old path")
            }
            (FOUND, Some(parent)) => format!("the {resource} outlives its deleted {parent}"),
            _ if status.starts_with(FOUND) || status == MISSING => format!("the {} is {status}", wrong.view),
            _ => format!("reading the {resource} fails with {status}"),
        }
    } else if let Some(update) = of_kind(OperationKind::Update).find(overwrites) {
        format!("an update of the {} undoes a concurrent change", update.resource)
    } else if api.resource(resource).is_some() {
        format!("`{}` of the {resource} is wrong", wrong.field.split('[').next().unwrap_or_default())
    } else {
        format!("`{}` is wrong", wrong.view)
    };
    NamedBug { kind: AnomalyType::RequestRace, location }
}

fn script(session: &ApiSession, experiment: &Experiment, bug: &NamedBug, symptom: &Symptom<'_>) -> Option<String> {
    let login = session.client.user_name("").unwrap_or_default();
    let names = session.api.existing.keys().map(|name| format!("{EXISTING}{name}")).chain([LOGIN_ID.into()]);
    let with_value = |name: String| Some((name.clone(), objects::lookup(session, SetId::default(), None, &name)?));
    let ids = names.filter_map(with_value).collect();
    reproducer::can_send(&session.api, experiment)
        .then(|| reproducer::script(&session.api, login, &ids, experiment, &bug.location, symptom))
}

fn is_known(record: &ApiRecord, bug: &NamedBug) -> bool {
    record.findings.iter().any(|finding| finding.location == bug.location)
}

fn record(session: &mut ApiSession, experiment: &Experiment, counterexample: Counterexample) {
    let operations = experiment.operations.iter().map(|operation| operation.name.clone()).collect();
    record_named(session, operations, counterexample);
    session.save_record();
}

/// Returns the entry in the record, unless the bug is known.
pub(super) fn record_named(
    session: &mut ApiSession,
    operations: Vec<String>,
    counterexample: Counterexample,
) -> Option<&mut ApiFinding> {
    let Counterexample { bug, trial, explanation, script, evidence } = counterexample;
    if is_known(&session.record, &bug) {
        return None;
    }
    let number = session.record.findings.len() + 1;
    session
        .write(&format!("observations-{number}.json"), &serde_json::to_string_pretty(&evidence).expect("plain data"));
    let Explanation { lines: explanation, mut facts } = explanation;
    let mut lines = explanation.clone();
    if let Some(fault) = &trial.fault {
        lines.insert(operations.len(), format!("The fault: {fault}."));
        facts.push(("fault_line", (operations.len() as i64).into()));
    }
    if let Some(script) = &script {
        let file = format!("reproduce-{number}.py");
        session.write(&file, script);
        lines.push(format!("`{file}` in the run folder shows it without assize."));
    }
    // Only a single request is sent again.
    let letters = (0..trial.responses.len()).chain(trial.retry.iter().map(|_| 0)).map(explanation::letter);
    session.channel.add_violation(Datum::map([
        ("kind", bug.kind.name().into()),
        ("location", bug.location.as_str().into()),
        ("requests", Datum::list(trial.responses.iter().chain(&trial.retry).map(|it| it.number.into()))),
        ("letters", Datum::list(letters.map(Datum::from))),
        ("explanation", Datum::list(lines.iter().map(|line| line.as_str().into()))),
        ("facts", Datum::map(facts)),
    ]));

    session.record.findings.push(ApiFinding {
        location: bug.location,
        operations,
        explanation,
        fault: trial.fault,
        script,
        is_only_in_rows: false,
    });
    session.record.findings.last_mut()
}
