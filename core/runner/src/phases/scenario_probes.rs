//! The recovery probes of scenarios: one user goes through each scenario until every step that worked
//! before the faults has worked again.
//!
//! Steps have side effects, so a scenario is left alone if the load has already shown that. The user
//! alternates between keeping its session and logging in anew, since a restart may end sessions.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::{Answer, ErrorKind, Function, NIL, Phase};
use proto::Target;
use sut::RunError;
use workload::scenario::{ProbeUser, ScenarioOutline, Sessions};

use super::PhaseRunner;
use super::setup::failure_reason;
use crate::backend::Stages;
use crate::end_record::{StepOutcome, StepProbeRecord};
use crate::operation_tally::{OperationKind, OperationTally, Tallies, is_pending_poll, is_success};
use crate::oracles::excerpt;

/// After this many iterations without a failure, a step that conditions skip is given up.
const MAX_CLEAN_ITERATIONS: usize = 30;
/// Bounds an iteration, which may contain an endless loop.
const MAX_ITERATION_STEPS: usize = 1000;

/// The statuses with which a working application says that something is used up or exists already.
/// The first three are gRPC's.
const REFUSALS: [u64; 8] = [6, 9, 11, 402, 409, 410, 412, 422];
/// Statuses that may mean the same if the request changes something.
const POSSIBLE_REFUSALS: [u64; 5] = [3, 5, 400, 403, 404];

impl PhaseRunner<'_> {
    pub(super) fn probe_scenarios(
        &mut self,
        tallies: &Tallies,
        stages: &mut dyn Stages,
    ) -> Result<Vec<StepProbeRecord>, RunError> {
        let Some(user) = self.generator.sessions_mut().map(Sessions::end_load) else { return Ok(Vec::new()) };
        let mut records = Vec::new();
        for scenario in self.generator.sessions().map(Sessions::outlines).unwrap_or_default() {
            let mut probe = ScenarioProbe::new(scenario, tallies, self.retry_deadline(stages.now()));
            self.probe_scenario(&mut probe, &user, stages)?;
            self.has_timed_out |= probe.has_failed_late;
            records.extend(probe.into_records());
        }
        Ok(records)
    }

    fn probe_scenario(
        &mut self,
        probe: &mut ScenarioProbe<'_>,
        user: &ProbeUser,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        let new_user = user.without_session();
        let targets = self.probe_targets();
        let with_targets = |user| targets.iter().map(move |target| (user, *target));
        let attempts = Vec::from_iter([user, &new_user].into_iter().flat_map(with_targets));
        let mut clean_iterations = 0;
        for (count, (user, target)) in attempts.iter().cycle().enumerate() {
            let has_failed = probe.has_failed_late && count >= attempts.len();
            let is_given_up = clean_iterations == MAX_CLEAN_ITERATIONS || stages.now() >= self.latest_end(probe);
            if probe.awaited.is_empty() || has_failed || is_given_up || stages.is_stopped() {
                break;
            }
            if probe.has_failures() && stages.now() < probe.deadline {
                self.pause(Phase::Final, stages)?;
            } else {
                clean_iterations += 1;
            }
            self.run_probe_iteration(probe, user, *target, stages)?;
        }
        Ok(())
    }

    /// An iteration that begins at the deadline gets as much time as one of the load could have had.
    fn latest_end(&self, probe: &ScenarioProbe<'_>) -> Time {
        probe.deadline + self.phases.total() + self.client.timeout
    }

    fn run_probe_iteration(
        &mut self,
        probe: &mut ScenarioProbe<'_>,
        user: &ProbeUser,
        target: Target,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        // Consecutive indices go through the rows of the data.
        let index = self.probe_index;
        self.probe_index += 1;
        if let Some(sessions) = self.generator.sessions_mut() {
            sessions.begin_probe(user, probe.scenario.index, index, stages.now());
        }
        // An application may need the think times, but most do not.
        let thinks = probe.has_failures();
        for _ in 0..MAX_ITERATION_STEPS {
            let continuation = match self.generator.prepare(index, 0, stages.now()) {
                Some(continuation) => continuation,
                None => {
                    let invocation = self.generator.invocation(index, 0);
                    let Some(mut answer) = self.send_one(&invocation, target, stages)? else { break };
                    self.generator.complete(0, &invocation, &mut answer, stages.now());
                    probe.add(invocation.request.key as usize, invocation.request.function, &answer, stages.now());
                    self.generator.rest(0)
                }
            };
            // A loop may be endless. Other iterations end, so that their last steps can clean up.
            let is_done = probe.awaited.is_empty() && !probe.scenario.is_linear;
            let is_too_late = stages.now() >= self.latest_end(probe);
            if continuation.then.is_none() || is_done || is_too_late || stages.is_stopped() {
                break;
            }
            if thinks || self.generator.sessions().is_some_and(Sessions::is_polling) {
                stages.idle(continuation.pause.min(self.latest_end(probe).since(stages.now())))?;
            }
        }
        Ok(())
    }
}

/// What the probes of one scenario have shown so far.
struct ScenarioProbe<'t> {
    scenario: ScenarioOutline,
    tallies: &'t Tallies,
    deadline: Time,
    /// The steps that have yet to work again.
    awaited: BTreeSet<usize>,
    /// The latest outcome of each step that was sent. One that has recovered stays so.
    records: BTreeMap<usize, StepProbeRecord>,
    /// Whether a step has failed after the deadline.
    has_failed_late: bool,
}

impl<'t> ScenarioProbe<'t> {
    fn new(scenario: ScenarioOutline, tallies: &'t Tallies, deadline: Time) -> ScenarioProbe<'t> {
        let needs_probe = |step: &usize| tallies.get(&OperationKind::Step(*step)).is_some_and(|it| it.needs_probe());
        let awaited = scenario.repeated_steps.iter().copied().filter(needs_probe).collect();
        ScenarioProbe { scenario, tallies, deadline, awaited, records: BTreeMap::new(), has_failed_late: false }
    }

    fn has_failures(&self) -> bool {
        self.records.values().any(|record| record.outcome.is_failure())
    }

    fn add(&mut self, step: usize, function: Function, answer: &Answer, now: Time) {
        let Some(tally) = self.tallies.get(&OperationKind::Step(step)) else { return };
        let has_recovered = self.records.get(&step).is_some_and(|record| record.outcome == StepOutcome::Recovered);
        let is_late = now >= self.deadline;
        let is_polling = is_pending_poll(&answer.completion);
        if !tally.has_worked() || has_recovered || (is_polling && !is_late) {
            return;
        }
        let mut outcome = if is_polling { StepOutcome::Failed } else { self.outcome(tally, function, answer) };
        if outcome.is_failure() {
            self.has_failed_late |= is_late;
            if !is_late {
                outcome = StepOutcome::Undecided;
            }
        } else {
            self.awaited.remove(&step);
        }
        let error = if is_polling { Some("`until` does not hold".into()) } else { failure_reason(answer) };
        self.records.insert(step, StepProbeRecord { step, outcome, error: excerpt(&error.unwrap_or_default()) });
    }

    fn outcome(&self, tally: &OperationTally, function: Function, answer: &Answer) -> StepOutcome {
        let completion = &answer.completion;
        let status = completion.result;
        if is_success(completion) {
            return StepOutcome::Recovered;
        }
        if completion.error == ErrorKind::Precondition || REFUSALS.contains(&status) {
            return StepOutcome::Refused;
        }
        let has_response = answer.is_ok() || (status != NIL && completion.error == ErrorKind::Other);
        if function != Function::Submit || !has_response {
            return StepOutcome::Failed;
        }
        // Every row has been sent, and none is known to work twice.
        let rows = self.scenario.rows as u64;
        let may_be_used_up = tally.succeeded <= rows && rows <= tally.sent;
        match (may_be_used_up, POSSIBLE_REFUSALS.contains(&status)) {
            (true, true) => StepOutcome::Refused,
            (false, false) => StepOutcome::Failed,
            _ => StepOutcome::Undecided,
        }
    }

    fn into_records(mut self) -> impl Iterator<Item = StepProbeRecord> {
        if self.awaited.is_empty() {
            // The load has shown that the others work.
            self.records.retain(|_, record| !record.outcome.is_failure());
        }
        for step in self.awaited {
            self.records.entry(step).or_insert(StepProbeRecord { step, ..StepProbeRecord::default() });
        }
        self.records.into_values()
    }
}
