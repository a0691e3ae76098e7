//! An acknowledged operation must survive the faults, and happen once.
//!
//! The load sends each operation to fresh objects, and leaves them alone. After the heal they must be
//! in the state that the same operation leaves then.

use std::time::Duration;

use base::Rng;
use runner::ScriptOutcome;

use super::objects::{add_report, pacing, require_success, require_successes, single_rules};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::engine::judging::evidence::Evidence;
use crate::engine::judging::model::{Execution, NEVER, ONCE};
use crate::engine::judging::observation::Observation;
use crate::engine::trials::Engine;
use crate::openapi::observing::experiment::Experiment;
use crate::openapi::observing::subject::FreshObjects;
use crate::openapi::observing::views;
use crate::openapi::sending::{TestedApp, removal};
use crate::results::output::findings::Reporter;
use crate::script::session::ApiSession;

/// Each operation needs serial runs of its own, so a run takes only some of each kind.
const OPERATIONS_PER_RUN: [(OperationKind, usize); 4] =
    [(OperationKind::Create, 2), (OperationKind::Update, 1), (OperationKind::Action, 2), (OperationKind::Delete, 1)];
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const PROBE_PAUSE: Duration = Duration::from_secs(1);

/// An operation, and the executions of it in which every request was acknowledged.
pub(crate) struct Acknowledged {
    experiment: Experiment,
    executions: Vec<Execution>,
    /// Whether the load has sent it, and it has never succeeded.
    has_only_failed: bool,
}

impl Acknowledged {
    /// Without executions, [`check`] only shows that the operation still works.
    pub fn new(api: &ApiFile, operation: &ApiOperation) -> Acknowledged {
        let experiment = Experiment::without_rows(api, operation);
        Acknowledged { experiment, executions: Vec::new(), has_only_failed: false }
    }
}

/// Sends operations until the load is over.
pub(crate) async fn send_load(app: &mut TestedApp, rng: &mut Rng) -> Vec<Acknowledged> {
    let mut operations =
        Vec::from_iter(app.api.usable_operations().filter(|it| it.tables.is_empty() && it.keys.is_empty()));
    rng.shuffle(&mut operations);
    let mut all = Vec::new();
    for (kind, count) in OPERATIONS_PER_RUN {
        for operation in operations.iter().filter(|operation| operation.kind == kind).take(count) {
            all.push(Acknowledged::new(&app.api, operation));
        }
    }
    for index in (0..all.len()).cycle() {
        match attempt(send_one(app, &all[index].experiment).await) {
            Ok(Ok(execution)) => all[index].executions.push(execution),
            Ok(Err(_)) if app.channel.sleep(RETRY_PAUSE).await.is_ok() => all[index].has_only_failed = true,
            _ => break,
        }
    }
    all.iter_mut().for_each(|it| it.has_only_failed &= it.executions.is_empty());
    all.retain(|it| it.has_only_failed || !it.executions.is_empty());
    all
}

async fn send_one(app: &mut TestedApp, experiment: &Experiment) -> ApiResult<Execution> {
    let (mut execution, requests) = experiment.prepare(app).await?;
    experiment.send_in_turn(app, &mut execution, &requests, &vec![0], Duration::ZERO).await?;
    execution.responses[0].clone().success(&experiment.operations[0].request)?;
    // By the end, newer objects may have pushed a duplicate off the first page.
    let lists = Vec::from_iter(experiment.views.iter().filter(|view| view.is_entry && view.of_results).cloned());
    let listed = views::observe(app, execution.set, &lists).await.unwrap_or_default();
    execution.state =
        Observation { readings: listed.duplicates().cloned().collect(), ..listed.observation().clone() }.into();
    Ok(execution)
}

pub(crate) async fn check(session: &mut ApiSession, all: &[Acknowledged]) {
    let mut outcome = ScriptOutcome::default();
    for acknowledged in all.iter().filter(|it| !it.has_only_failed) {
        let deadline = session.channel.now() + session.recovery_timeout;
        let result = loop {
            let result = check_operation(session, acknowledged).await.map_err(|why| why.to_string());
            outcome.probes.push(result.clone());
            if result.is_ok() || session.channel.now() >= deadline || session.channel.sleep(PROBE_PAUSE).await.is_err()
            {
                break result;
            }
        };
        outcome.reads.extend(vec![result.clone(); acknowledged.executions.len()]);
        if result.is_err() {
            // A refused login, a rate limit or a full quota leaves the run undecided. The system works.
            if (400..500).contains(&session.app.client.last_status) {
                outcome.probes.clear();
            }
            break;
        }
    }
    if outcome.reads.iter().all(Result::is_ok) {
        for failing in all.iter().filter(|it| it.has_only_failed) {
            // A failure is recorded, and leaves the run undecided.
            let _ = require_success(&mut session.app, &failing.experiment.operations[0]).await;
        }
    }
    session.channel.set_outcome(outcome);
}

async fn check_operation(session: &mut ApiSession, acknowledged: &Acknowledged) -> ApiResult<()> {
    let Acknowledged { experiment, executions, .. } = acknowledged;
    let operation = &experiment.operations[0];
    let masks = session.app.masks();
    let pacing = pacing(session.settle_after_faults());
    let subject = FreshObjects::new(&mut session.app, experiment, session.recovery_timeout).without_calls();
    let mut engine = Engine::new(subject, single_rules(operation), pacing, &masks);
    for _ in 0..2 {
        let app = &mut *engine.subject.app;
        let mut run = send_one(app, experiment).await?;
        experiment.observe(app, &mut run).await?;
        // A list that gets shorter shows that it has only one page.
        removal::remove(app, run.set).await?;
        engine.model.add(run);
    }
    engine.run_in_turn(&[NEVER.into()], 1).await?;
    let mut suspects = Vec::new();
    for mut execution in executions.iter().cloned() {
        experiment.observe(engine.subject.app, &mut execution).await?;
        engine.report.judged += usize::from(!execution.state.is_empty());
        if !engine.has_state_of(&execution, &[ONCE.into()]) {
            suspects.push(execution);
        }
    }
    // One lost commit breaks whichever operation it meets, so one finding is enough.
    if !suspects.is_empty() && session.record.findings.is_empty() {
        engine.confirm_acknowledged(suspects).await?;
    }
    let Engine { model, mut report, .. } = engine;
    session.updated_record().add_tested(&experiment.operations);
    add_report(session, experiment, &model, &report);
    if let Some(violation) = report.violations.pop()
        && let (Evidence::State(evidence), Some(waited)) = (violation.evidence, violation.waited)
    {
        require_successes(&evidence.serial, operation)
            .map_err(|_| format!("`{}` does not succeed each time", operation.name))?;
        session.add_finding(Reporter { app: &session.app, experiment }.lost_or_repeated(evidence, waited));
    }
    Ok(())
}
