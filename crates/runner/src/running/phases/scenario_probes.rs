//! The recovery probes of scenarios: one user goes through each scenario until every step that worked
//! before the faults has worked again.
//!
//! Steps have side effects, so a scenario is left alone if the load has already shown that. The user
//! alternates between keeping its session and logging in anew, since a restart may end sessions.

use std::time::Duration;

use base::{NodeId, Time};
use history::{OperationSource, Phase};
use proto::Target;
use sut::RunError;
use workload::scenario::{ProbeUser, Sessions};

use super::PhaseRunner;
use super::scenario_progress::ScenarioProgress;
use crate::backend::interface::Stages;
use crate::checking::operation_tally::{FaultPeriod, OperationTally, Tallies};
use crate::run_folder::end_record::{StepProbeRecord, UnreadyNode};

/// After this many iterations, a step that conditions skip is given up. One that has failed gets more.
const MAX_ITERATIONS: usize = 30;
const MAX_ITERATIONS_AFTER_FAILURE: usize = 300;
/// Bounds an iteration, which may contain an endless loop. Polls do not count.
const MAX_ITERATION_STEPS: usize = 1000;
/// The least pause between polls beyond that bound.
const LATE_POLL_PAUSE: Duration = Duration::from_millis(20);

impl PhaseRunner<'_> {
    /// Probes the system as a whole, and if that works, each of its nodes.
    pub(super) fn probe_scenarios(
        &mut self,
        faults: FaultPeriod,
        unready: &[UnreadyNode],
        stages: &mut dyn Stages,
    ) -> Result<Vec<StepProbeRecord>, RunError> {
        let history = self.read_history()?;
        let user = self.sessions().end_load();
        let tallies = OperationTally::by_kind(history.sent(), true, faults);
        let mut records = self.probe_on(&self.probe_targets(), &tallies, &user, stages)?;
        let nodes = self.system.info().serving_nodes();
        if nodes < 2 || !self.recovery.every_node || records.iter().any(|record| record.outcome.is_failure()) {
            return Ok(records);
        }
        for (node, tallies) in NodeId::all(nodes).zip(tallies_by_node(&*history, nodes, faults)) {
            if unready.iter().all(|unready| unready.node != node.0) {
                let of_node = self.probe_on(&[Target::Only(node)], &tallies, &user, stages)?;
                let failed = of_node.into_iter().filter(|record| record.outcome.is_failure());
                records.extend(failed.map(|record| StepProbeRecord { node: Some(node.0), ..record }));
            }
        }
        Ok(records)
    }

    fn probe_on(
        &mut self,
        targets: &[Target],
        tallies: &Tallies,
        user: &ProbeUser,
        stages: &mut dyn Stages,
    ) -> Result<Vec<StepProbeRecord>, RunError> {
        let mut records = Vec::new();
        for scenario in self.sessions().outlines() {
            let mut progress = ScenarioProgress::new(&scenario, tallies, self.retry_deadline(stages.now()));
            self.probe_scenario(&mut progress, targets, user, stages)?;
            self.has_timed_out |= progress.has_failed_late;
            records.extend(progress.into_records());
        }
        Ok(records)
    }

    fn probe_scenario(
        &mut self,
        progress: &mut ScenarioProgress<'_>,
        targets: &[Target],
        user: &ProbeUser,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        // Retries before the deadline do not count.
        let mut iterations = 0;
        for (attempt, target) in targets.iter().cycle().enumerate() {
            let round = attempt / targets.len();
            let has_failed = progress.has_failed_late && round >= 2;
            let limit = if progress.has_failures() { MAX_ITERATIONS_AFTER_FAILURE } else { MAX_ITERATIONS };
            let is_given_up = iterations >= limit || stages.now() >= self.latest_end(progress);
            if progress.is_complete() || has_failed || is_given_up || stages.is_stopped() {
                break;
            }
            if progress.has_failures() && stages.now() < progress.deadline {
                self.pause(Phase::Final, stages)?;
            } else {
                iterations += 1;
            }
            let new_user = self.sessions().without_session(user, &progress.refused_steps());
            let user = if round.is_multiple_of(2) { user } else { &new_user };
            // Consecutive indices go through the rows of the data.
            let index = self.probe_index;
            self.probe_index += 1;
            self.sessions().begin_probe(user, progress.scenario.index, index, stages.now());
            self.run_probe_iteration(progress, index, *target, stages)?;
        }
        Ok(())
    }

    fn run_probe_iteration(
        &mut self,
        progress: &mut ScenarioProgress<'_>,
        index: u64,
        target: Target,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        // An application may need the think times, but most do not.
        let thinks = progress.has_failures();
        let mut last_step = None;
        for count in 0.. {
            if self.generator.prepare(index, 0, stages.now()).is_none() {
                last_step = self.send_probe_step(progress, index, target, stages)?;
            }
            let continuation = self.generator.think_time(0);
            let is_polling =
                self.sessions().is_polling() || (self.sessions().is_in_while_loop() && progress.scenario.has_ended);
            let time_left = self.latest_end(progress).since(stages.now());
            if let Some(step) = last_step
                && is_polling
                && time_left.is_zero()
            {
                progress.add_endless_poll(step);
            }
            // An iteration that can end goes on, so that its last steps clean up.
            let is_done = progress.is_complete() && !progress.scenario.has_ended;
            let is_long = count >= MAX_ITERATION_STEPS;
            if continuation.then.is_none()
                || is_done
                || (is_long && !is_polling)
                || time_left.is_zero()
                || stages.is_stopped()
            {
                break;
            }
            if thinks || is_polling {
                let pause = if is_long { continuation.pause.max(LATE_POLL_PAUSE) } else { continuation.pause };
                stages.idle(pause.min(time_left))?;
            }
        }
        Ok(())
    }

    /// Returns the step, if it has an answer.
    fn send_probe_step(
        &mut self,
        progress: &mut ScenarioProgress<'_>,
        index: u64,
        target: Target,
        stages: &mut dyn Stages,
    ) -> Result<Option<usize>, RunError> {
        let invocation = self.generator.invocation(index, 0);
        let step = invocation.request.key as usize;
        let Some(mut answer) = self.send_one(&invocation, target, stages)? else { return Ok(None) };
        self.generator.on_complete(0, &invocation, &mut answer, Some(stages.now()));
        let finds_nothing = self.sessions().finds_nothing(step, &answer);
        progress.add(&invocation.request, &answer, finds_nothing, stages.now());
        Ok(Some(step))
    }

    /// An iteration that begins at the deadline gets as much time as one of the load could have had.
    fn latest_end(&self, progress: &ScenarioProgress<'_>) -> Time {
        progress.deadline + self.phases.total() + self.client.timeout
    }

    fn sessions(&mut self) -> &mut Sessions {
        self.generator.sessions_mut().expect("the workload has scenarios")
    }
}

/// Leaves out the steps that only one node served before the faults, because a failover moves those.
fn tallies_by_node(history: &dyn OperationSource, nodes: usize, faults: FaultPeriod) -> Vec<Tallies> {
    let of_node =
        |node| OperationTally::by_kind(history.sent().filter(|operation| operation.node == node), true, faults);
    let mut all = Vec::from_iter(NodeId::all(nodes).map(of_node));
    all.iter_mut().for_each(|tallies| tallies.retain(|_, tally| tally.worked_before_faults));
    let served = Vec::from_iter(all.iter().flat_map(|tallies| tallies.keys().copied()));
    for tallies in &mut all {
        tallies.retain(|kind, _| served.iter().filter(|other| *other == kind).count() > 1);
    }
    all
}
