//! A trial (`assize try`): starts the system, sends each kind of operation once, and returns the
//! bytes that were exchanged and how the driver understood them. It has no load or faults, and
//! checks only the plan.

use std::path::PathBuf;

use report::{Finding, Note, Untested, UntestedKind, UntestedList};
use sut::{Launch, RunError};
use workload::StepName;

use crate::checking::custom_model;
use crate::checking::evidence::answers;
use crate::checking::history_check::HistoryChecker;
use crate::plan::tap::Tap;
pub use crate::plan::tap::{CallTrial, Exchange, ScriptTrial, Transfer, TriedCall};
use crate::registry::Registry;
use crate::run_folder::event::Event;
use crate::run_folder::record::{Metrics, NodeProblem};
use crate::run_folder::secrets::as_stored;
use crate::running::execute::{RunRequest, run_backend};

/// The result of a trial.
#[derive(Clone, Debug, Default)]
pub struct Trial {
    /// One entry for each kind of operation, in the order in which they were sent.
    pub exchanges: Vec<Exchange>,
    /// In place of the exchanges, for a workload whose script decides what to send.
    pub script: Option<ScriptTrial>,
    /// The reads of replicas and the actions that were tried after the operations.
    pub calls: Vec<CallTrial>,
    /// The nodes that have passed the probe for the leader; `None` if the system has no such probe.
    pub leaders: Option<Vec<String>>,
    /// The steps of scenarios that were never sent.
    pub untried_steps: Vec<String>,
    /// The nodes that ended by themselves or logged a panic.
    pub problems: Vec<NodeProblem>,
    /// A mistake in the plan that the operations have shown.
    pub mistake: Option<Finding>,
    /// The actions, hooks and services that have failed.
    pub untested: UntestedList,
    /// The run folder, which has the logs.
    pub folder: PathBuf,
}

/// Runs the trial of a plan. Everything that was started is stopped when this returns.
///
/// # Errors
/// If the system does not come up.
pub fn execute(
    registry: &Registry,
    mut request: RunRequest<'_>,
    emit: &mut dyn FnMut(&Event),
) -> Result<Trial, RunError> {
    let plan = &mut request.plan;
    let tap = Tap::default();
    (plan.schedule.faults, plan.schedule.admin, plan.execution.tap) = (Vec::new(), Vec::new(), Some(tap.clone()));
    (plan.load.client.threads, plan.checks.online.online, plan.checks.online.stop) = (1, false, false);
    // A script decides by itself how many requests are in flight.
    if !plan.system.driver_properties().has_script {
        plan.load.client.processes = 1;
    }
    let checker = HistoryChecker::from_plan(plan);
    let is_attached = matches!(plan.system.info().launch, Launch::Attached(_));
    let reports_leader = plan.system.info().reports_leader;
    let steps = plan.load.generator.steps();
    let accepted = plan.checks.accepted.untested.clone();
    let _names = plan.system.use_node_names();
    let (journal, result) = run_backend(&*request.take_backend(registry)?, request, emit)?;
    journal.folder().close();
    result?;
    let problems = as_stored(journal.metrics.problems.clone());
    let exchanges = tap.take_exchanges();
    let script = tap.take_script_trial();
    let untried_steps = untried_steps(&steps, &exchanges);
    let is_answered = exchanges.iter().all(Exchange::is_success) && !matches!(script, Some(Err(_)));
    let mistake = if script.is_some() {
        None
    } else if is_answered {
        let folder = journal.folder().path();
        checker.mistake_of_trial(folder).or_else(|| custom_model::mistake_of_trial(folder))
    } else if is_attached || !problems.is_empty() {
        None
    } else {
        let errors = exchanges.iter().filter_map(|exchange| Some(exchange.answer.as_ref()?.completion.error));
        answers::unreachable_nodes(errors)
    };
    let leaders = (reports_leader && script.is_none()).then(|| last_leaders(&journal.metrics));
    let folder = journal.folder().path().into();
    let calls = tap.take_calls();
    let mut untested = untested(&calls, journal.recorded_notes());
    untested.accept(&accepted);
    let trial = Trial { exchanges, script, calls, leaders, untried_steps, problems, mistake, untested, folder };
    if is_answered && trial.problems.is_empty() && trial.mistake.is_none() {
        journal.folder().remove_data();
    }
    Ok(trial)
}

fn untested(calls: &[CallTrial], notes: &[Note]) -> UntestedList {
    let mut list = UntestedList::default();
    for call in calls {
        if let (TriedCall::Action(name), Some(error)) = (&call.call, &call.error) {
            list.add(Untested::new(UntestedKind::FailedAction, name, format!("the action has failed: {error}")));
        }
    }
    list.extend(notes.iter().filter_map(Note::untested));
    list
}

fn last_leaders(metrics: &Metrics) -> Vec<String> {
    match (metrics.leaders.last(), metrics.leader_overlaps.last()) {
        (Some(leader), _) => vec![leader.node.clone()],
        (None, overlap) => overlap.map(|overlap| overlap.nodes.clone()).unwrap_or_default(),
    }
}

/// The key of a step's operation is the index of the step.
fn untried_steps(steps: &[StepName], exchanges: &[Exchange]) -> Vec<String> {
    let is_tried = |key: u32| exchanges.iter().any(|exchange| exchange.invocation.request.key == key);
    steps.iter().zip(0..).filter(|(_, key)| !is_tried(*key)).map(|(name, _)| name.step.clone()).collect()
}
