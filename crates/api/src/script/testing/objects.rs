//! Races and faults at calls, on fresh objects.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{end_without_violation, lists};
use crate::engine::abort::{Abort, ApiResult, attempt};
use crate::engine::file::template::ETAG;
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::engine::judging::evidence::Evidence;
use crate::engine::judging::model::{NEVER, ONCE, SerialModel, TWICE};
use crate::engine::judging::verdict::{Precondition, Rules, TestKind, UndecidedReason};
use crate::engine::trials::{Engine, Pacing, Reset, TestReport, Thoroughness};
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::observing::subject::FreshObjects;
use crate::openapi::proposing::pairs;
use crate::openapi::sending::{TestedApp, removal};
use crate::results::output::findings::{self, Reporter};
use crate::results::record::ledger::{TestEnd, TestName};
use crate::script::session::ApiSession;

/// The time for background tasks that no read shows, before a state is read or a fault is aimed.
const TASK_WAIT: Duration = Duration::from_secs(2);

/// Two operations at once, or one beside its list.
pub(crate) async fn test_pair(session: &mut ApiSession, pair: &[ApiOperation]) {
    let names = pairs::names(pair);
    if session.record.findings.iter().any(|finding| finding.operations == names) {
        return;
    }
    let end = match pair {
        [alone] => lists::test(session, alone).await,
        _ => race_end(session, pair).await,
    };
    // An interrupt makes requests fail.
    let Some(end) = end.filter(|end| !end.is_blocked() || session.channel.check_stage().is_ok()) else { return };
    if let TestEnd::Blocked { reason, .. } = &end {
        session.record.note(format!("`{}` was not tested: {reason}", names.join("` beside `")));
    }
    finish(session, pair, TestName::Race(names), end).await;
}

/// One operation, with faults at its calls.
pub(crate) async fn test_calls(session: &mut ApiSession, operation: &ApiOperation) {
    if session.record.findings.iter().any(|finding| finding.operations == [operation.name.as_str()]) {
        return;
    }
    let Some(end) = faults_end(session, operation).await else { return };
    let reason = match &end {
        TestEnd::Blocked { reason, .. } => Some(reason.as_str()),
        TestEnd::Impossible => Some("it makes no call that these faults hit"),
        _ => None,
    };
    if let Some(reason) = reason {
        session.record.note(format!("the calls of `{}` were not all tried: {reason}", operation.name));
    }
    finish(session, std::slice::from_ref(operation), TestName::Faults(operation.name.clone()), end).await;
}

async fn finish(session: &mut ApiSession, operations: &[ApiOperation], name: TestName, end: TestEnd) {
    if end.is_judged() {
        session.updated_record().add_tested(operations);
    } else {
        // A run cannot pass with an operation that does not even work alone.
        for operation in operations {
            if !session.updated_record().has_tried_alone(operation) {
                let _ = require_success(&mut session.app, operation).await;
            }
        }
    }
    session.record.end_test(name, end);
    session.app.remove_objects().await;
    session.save_record();
}

async fn race_end(session: &mut ApiSession, pair: &[ApiOperation]) -> Option<TestEnd> {
    let is_repeat = session.record.ledger.end_of(&TestName::Race(pairs::names(pair))).is_some();
    let mut last = None;
    for experiment in experiments(&session.app.api, pair) {
        last = test_race(session, &experiment, is_repeat).await;
        if !matches!(last, Some(TestEnd::Passed | TestEnd::Cleared { .. })) {
            break;
        }
    }
    last
}

fn experiments(api: &ApiFile, pair: &[ApiOperation]) -> Vec<Experiment> {
    let mut all = vec![Experiment::new(api, pair)];
    if !pair[0].request.has_unique_value() {
        return all;
    }
    if pair[0] == pair[1] {
        // Two values, beside the same request twice.
        all.insert(0, Experiment { variants: vec![0, 1], ..Experiment::new(api, pair) });
    } else if pair[1].kind == OperationKind::Read && pair[0].kind == OperationKind::Update {
        // An earlier write empties a cache that the creation has filled.
        all[0].operations[1].before.push(pair[0].name.clone());
        all[0].variants[0] = 1;
    }
    all
}

async fn test_race(session: &mut ApiSession, experiment: &Experiment, is_repeat: bool) -> Option<TestEnd> {
    let operations = &experiment.operations;
    let rules = race_rules(&session.app.api, experiment);
    let whole_orders = rules.kind.whole_orders();
    let masks = session.app.masks();
    let api = session.app.api.clone();
    let own = experiment.clone();
    let known = BTreeSet::from_iter(session.record.findings.iter().map(|finding| finding.location.clone()));
    let subject = FreshObjects::new(&mut session.app, experiment, session.recovery_timeout);
    let mut engine = Engine::new(subject, rules, pacing(session.settings.settle), &masks);
    engine.is_known = Box::new(move |evidence| known.contains(&findings::name_race(&api, &own, evidence).location));
    let result = async {
        engine.run_in_turn(&whole_orders, 1).await?;
        for (index, operation) in operations.iter().enumerate() {
            if !engine.model.responses(&[index]).iter().any(|response| response.is_success()) {
                require_success(engine.subject.app, operation).await?;
            }
        }
        let thoroughness = Thoroughness { is_symmetric: operations[0] == operations[1], is_repeat };
        engine.test_race(thoroughness, &mut session.rng).await
    }
    .await;
    let Engine { model, mut report, .. } = engine;
    unusual_statuses(experiment, &model, &report).for_each(|note| session.record.note(note));
    add_report(session, experiment, &model, &report);
    let Some(violation) = report.violations.pop() else {
        return end_without_violation(&report, result, &operations[0].name);
    };
    if let Some(waited) = violation.waited {
        session.add_finding(Reporter { app: &session.app, experiment }.race(violation.evidence, waited));
    }
    Some(TestEnd::Failed)
}

async fn faults_end(session: &mut ApiSession, operation: &ApiOperation) -> Option<TestEnd> {
    let mut experiment = Experiment::new(&session.app.api, std::slice::from_ref(operation));
    let settle = session.settings.settle;
    experiment.task_wait = match has_late_effect(&mut session.app, &experiment, settle).await {
        Ok(is_late) => {
            if is_late {
                settle
            } else {
                TASK_WAIT
            }
        }
        Err(why) => return end_without_violation(&TestReport::default(), Err(why), &operation.name),
    };
    let rules = Rules {
        kind: TestKind::Fault,
        // The server may have stored the error as the answer to this key.
        may_stay_refused: operation.request.has_idempotency_key(),
        ..single_rules(operation)
    };
    let masks = session.app.masks();
    let pacing = pacing(session.settle_after_faults());
    let subject = FreshObjects::new(&mut session.app, &experiment, session.recovery_timeout);
    let mut engine = Engine::new(subject, rules, pacing, &masks);
    let mut result = async {
        engine.run_in_turn(&[ONCE.into()], 2).await?;
        require_successes(&engine.model, operation)?;
        engine.test_faults(&session.settings.calls.allowed, &mut session.rng).await
    }
    .await;
    let mut violation = engine.report.violations.pop();
    let mut is_lost_or_repeated = false;
    if let Some((trial, serial)) = violation.as_ref().and_then(|it| it.evidence.executions()) {
        result = require_successes(serial, operation);
        // This run only names the bug, which stands even if a second request gets no usable answer.
        let _ = engine.run_in_turn(&[TWICE.into()], 1).await;
        is_lost_or_repeated =
            trial.responses[0].is_success() && engine.has_state_of(trial, &[NEVER.into(), TWICE.into()]);
    }
    let Engine { model, report, .. } = engine;
    add_report(session, &experiment, &model, &report);
    if report.undecided.contains(&UndecidedReason::FailureInBody) {
        session.record.note(format!("`{}` {}", operation.name, UndecidedReason::FailureInBody));
    }
    violation.take_if(|_| result.is_err());
    let Some(violation) = violation else { return end_without_violation(&report, result, &operation.name) };
    let reporter = Reporter { app: &session.app, experiment: &experiment };
    let waited = violation.waited?;
    let counterexample = match violation.evidence {
        Evidence::State(evidence) if is_lost_or_repeated => reporter.lost_or_repeated(evidence, waited),
        evidence => reporter.half_done(evidence, waited),
    };
    session.add_finding(counterexample);
    Some(TestEnd::Failed)
}

/// Whether the state still changes after the response.
async fn has_late_effect(app: &mut TestedApp, experiment: &Experiment, settle: Duration) -> ApiResult<bool> {
    let mut run = experiment.run_in_turn(app, &ONCE.into()).await?;
    let at_once = run.state.clone();
    app.channel.sleep(settle).await?;
    experiment.observe(app, &mut run).await?;
    removal::remove(app, run.set).await?;
    Ok(!run.state.differences(&at_once, &app.masks()).is_empty())
}

pub(super) fn add_report(session: &mut ApiSession, experiment: &Experiment, model: &SerialModel, report: &TestReport) {
    session.channel.count_comparisons(report.judged);
    session.app.random_fields.extend(report.random_fields.iter().cloned());
    session.record.add_masks(&model.masks, &Vec::from_iter(experiment.views.iter().map(|view| &view.name)));
    for (index, fault) in &report.hits {
        session.record.add_call_fault(&experiment.operations[*index].name, fault);
    }
}

pub(super) fn pacing(settle: Duration) -> Pacing {
    Pacing {
        reset: Reset::FreshObjects,
        lag: Duration::ZERO,
        waits: vec![settle / 10, settle * 3 / 10, settle * 6 / 10],
        retry_waits: [Duration::ZERO, settle / 10, settle * 9 / 10],
    }
}

/// For an operation that was acknowledged.
pub(super) fn single_rules(operation: &ApiOperation) -> Rules {
    Rules {
        kind: TestKind::Acknowledged,
        changes: Some(operation.changes.clone()),
        updated_fields: updated_fields(std::slice::from_ref(operation)),
        ..Rules::default()
    }
}

fn race_rules(api: &ApiFile, Experiment { operations, variants, .. }: &Experiment) -> Rules {
    let kind = match operations.iter().position(|operation| operation.kind == OperationKind::Read) {
        Some(read) => TestKind::BesideRead(read),
        None if operations[0] == operations[1] && variants[0] == variants[1] => TestKind::Twice,
        None => TestKind::Pair,
    };
    let changes_etag = |it: &ApiOperation| {
        it.kind == OperationKind::Update && it.request.has(ETAG) && it.resource == operations[0].resource
    };
    let precondition = if operations.iter().all(changes_etag) {
        Precondition::IfMatch
    } else if operations.iter().all(|operation| api.is_conditional(operation)) {
        Precondition::Version
    } else {
        Precondition::Unknown
    };
    Rules { kind, precondition, updated_fields: updated_fields(operations), ..Rules::default() }
}

fn updated_fields(operations: &[ApiOperation]) -> Vec<String> {
    operations.iter().filter(|it| it.kind == OperationKind::Update).flat_map(|it| it.changes.clone()).collect()
}

/// The runs of one request alone must all have worked.
pub(super) fn require_successes(model: &SerialModel, operation: &ApiOperation) -> ApiResult<()> {
    match model.runs_of(ONCE).find(|run| !run.responses[0].is_success()) {
        Some(run) => Err(run.responses[0].failure(&operation.request)),
        None => Ok(()),
    }
}

/// Sends an operation alone, and notes if it fails. A comparison of failures shows nothing.
pub(super) async fn require_success(app: &mut TestedApp, operation: &ApiOperation) -> ApiResult<()> {
    let mut alone = Experiment::new(&app.api, std::slice::from_ref(operation));
    // Neither does one whose rows cannot be seen.
    alone.views.retain(|view| view.is_of_store());
    let execution = alone.run_in_turn(app, &ONCE.into()).await;
    let result = attempt(execution.and_then(|mut run| run.responses.remove(0).success(&operation.request)))?;
    if let Err(why) = &result {
        app.results.add_failure(operation, why);
    }
    result.map(drop).map_err(Abort::Failed)
}

/// The notes on races that have left a legal state, with statuses that no serial run has.
fn unusual_statuses(experiment: &Experiment, model: &SerialModel, report: &TestReport) -> impl Iterator<Item = String> {
    let operations = &experiment.operations;
    let describe = move |statuses: &[u16]| {
        let compared = statuses.iter().zip(operations).filter(|(it, of)| of.kind != OperationKind::Read || **it >= 500);
        let mut statuses = Vec::from_iter(compared.map(|(status, _)| status.to_string()));
        statuses.sort();
        statuses.join(" and ")
    };
    let statuses = model.runs.iter().map(|run| Vec::from_iter(run.responses.iter().map(|it| it.meaning)));
    let in_turn = Vec::from_iter(statuses.map(|statuses| describe(&statuses)));
    let [one, other] = [0, 1].map(|index| &operations[index].name);
    report.legal_statuses.iter().map(move |statuses| describe(statuses)).filter_map(move |at_once| {
        let note = format!("`{one}` beside `{other}` got {at_once} (in turn {}), and left a legal state", in_turn[0]);
        (!in_turn.contains(&at_once)).then_some(note)
    })
}
