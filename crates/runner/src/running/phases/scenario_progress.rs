//! Decides from the answers to the probes of a scenario which of its steps have recovered.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::{Answer, Completion, ErrorKind, Function, NIL, Request};
use workload::scenario::ScenarioOutline;

use super::setup::failure_reason;
use crate::checking::operation_tally::{
    OperationKind, OperationTally, Tallies, is_pending_poll, is_success, is_unauthorized,
};
use crate::run_folder::end_record::{StepOutcome, StepProbeRecord};
use crate::run_folder::error_response::ErrorResponse;
use crate::run_folder::node_text::excerpt;

/// Statuses of gRPC and HTTP that may be refusals if the request changes something.
const POSSIBLE_REFUSALS: [u64; 5] = [3, 5, 400, 403, 404];

/// What the probes of one scenario have shown so far.
pub(super) struct ScenarioProgress<'a> {
    pub scenario: &'a ScenarioOutline,
    pub deadline: Time,
    /// Whether a step has failed after the deadline.
    pub has_failed_late: bool,
    tallies: &'a Tallies,
    /// The steps that have yet to work again.
    awaited: BTreeSet<usize>,
    /// The latest outcome of each step that was sent. One that has recovered stays so.
    records: BTreeMap<usize, StepProbeRecord>,
}

impl<'a> ScenarioProgress<'a> {
    pub fn new(scenario: &'a ScenarioOutline, tallies: &'a Tallies, deadline: Time) -> ScenarioProgress<'a> {
        // A poll after the faults may have found a job that was done before them.
        let is_due = |tally: &OperationTally| if scenario.polls { tally.has_worked() } else { tally.needs_probe() };
        let needs_probe = |step: &usize| tallies.get(&OperationKind::Step(*step)).is_some_and(is_due);
        let awaited = scenario.steps.clone().filter(needs_probe).collect();
        ScenarioProgress { scenario, tallies, deadline, awaited, records: BTreeMap::new(), has_failed_late: false }
    }

    pub fn is_complete(&self) -> bool {
        self.awaited.is_empty()
    }

    pub fn has_failures(&self) -> bool {
        self.records.values().any(|record| record.outcome.is_failure())
    }

    pub fn refused_steps(&self) -> Vec<usize> {
        self.records
            .values()
            .filter(|record| record.outcome == StepOutcome::Refused)
            .map(|record| record.step)
            .collect()
    }

    /// `finds_nothing`: a value that the step takes is not in the response.
    pub fn add(&mut self, request: &Request, answer: &Answer, finds_nothing: bool, now: Time) {
        let step = request.key as usize;
        let Some(tally) = self.tallies.get(&OperationKind::Step(step)) else { return };
        let has_recovered = self.records.get(&step).is_some_and(|record| record.outcome == StepOutcome::Recovered);
        if !tally.has_worked() || has_recovered || is_pending_poll(&answer.completion) {
            return;
        }
        let mut outcome = self.outcome(tally, request, answer, finds_nothing);
        if !outcome.is_failure() {
            self.awaited.remove(&step);
        } else if now >= self.deadline {
            self.has_failed_late = true;
        } else {
            outcome = StepOutcome::Undecided;
        }
        let error = excerpt(&failure_reason(answer).unwrap_or_default());
        let response = ErrorResponse::from_answer(answer);
        self.records.insert(step, StepProbeRecord { step, node: None, outcome, error, response });
    }

    /// The user still polls at this step, long after the deadline.
    pub fn add_endless_poll(&mut self, step: usize) {
        if self.tallies.get(&OperationKind::Step(step)).is_some_and(OperationTally::has_worked) {
            let error = "what it polls for no longer happens".into();
            let record = StepProbeRecord { step, outcome: StepOutcome::Failed, error, ..StepProbeRecord::default() };
            self.records.insert(step, record);
            self.awaited.insert(step);
            self.has_failed_late = true;
        }
    }

    fn outcome(&self, tally: &OperationTally, request: &Request, answer: &Answer, finds_nothing: bool) -> StepOutcome {
        let completion = &answer.completion;
        let status = completion.result;
        if is_success(completion) {
            return StepOutcome::Recovered;
        }
        if completion.error == ErrorKind::Precondition {
            return StepOutcome::Refused;
        }
        if is_unauthorized(completion) && self.scenario.has_setup {
            return StepOutcome::Undecided;
        }
        if request.function != Function::Submit {
            let may_be_sold_out = has_refusal_status(completion) || finds_nothing;
            return if may_be_sold_out { StepOutcome::Undecided } else { StepOutcome::Failed };
        }
        if has_refusal_status(completion) {
            return StepOutcome::Refused;
        }
        let has_response = answer.is_ok() || (status != NIL && completion.error == ErrorKind::Other);
        // Every row has been sent, and none is known to work twice.
        let rows = self.scenario.rows as u64;
        let may_be_used_up = tally.succeeded <= rows && rows <= tally.sent;
        let is_once = self.scenario.once_steps.contains(&(request.key as usize));
        match POSSIBLE_REFUSALS.contains(&status) {
            true if may_be_used_up || is_once => StepOutcome::Refused,
            true => StepOutcome::Undecided,
            false if may_be_used_up && has_response => StepOutcome::Undecided,
            false => StepOutcome::Failed,
        }
    }

    pub fn into_records(mut self) -> impl Iterator<Item = StepProbeRecord> {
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

/// Whether a step has a status with which a working application says that something is used up, or
/// exists already.
fn has_refusal_status(completion: &Completion) -> bool {
    const GRPC: [u64; 3] = [6, 9, 11];
    const HTTP: [u64; 5] = [402, 409, 410, 412, 422];
    GRPC.contains(&completion.result) || HTTP.contains(&completion.result)
}
