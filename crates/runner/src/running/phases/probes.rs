//! The recovery probes of workloads of operations: a write, a read, and each other function that has
//! not been seen to work since the faults.

use history::{Answer, Function, Invocation, Phase};
use proto::Target;
use sut::RunError;
use workload::{Access, PROBE_SPACING, Profile, custom};

use super::PhaseRunner;
use crate::backend::interface::Stages;
use crate::checking::operation_tally::{OperationKind, Tallies};
use crate::run_folder::end_record::ProbeRecord;
use crate::run_folder::error_response::ErrorResponse;
use crate::running::final_reads::describe_error;

/// How many operations may lead up to a function, as an `acquire` does to a `release`.
const MAX_SESSION_LENGTH: usize = 16;

impl PhaseRunner<'_> {
    pub(super) fn probe_functions(
        &mut self,
        tallies: &Tallies,
        stages: &mut dyn Stages,
    ) -> Result<Vec<ProbeRecord>, RunError> {
        let mut records = Vec::new();
        for access in [Access::Write, Access::Read] {
            records.extend(self.retry_probe(access.name(), stages, &|runner, record, stages| {
                runner.probe_access(access, record, stages)
            })?);
        }
        // The user's own operations have no functions beside writing and reading.
        if self.custom_model.is_some() || records.iter().any(|record| !record.succeeded) {
            return Ok(records);
        }
        for (kind, tally) in tallies {
            let OperationKind::Function(function) = *kind else { continue };
            if tally.needs_probe() && records.iter().all(|record| record.function != function.name()) {
                records.extend(self.retry_probe(function.name(), stages, &|runner, record, stages| {
                    runner.probe_function(function, record, stages)
                })?);
            }
        }
        Ok(records)
    }

    /// The nodes that the plan's clients use. A probe succeeds if any of them serves it.
    pub(super) fn probe_targets(&self) -> Vec<Target> {
        self.targets(match self.profile {
            Profile::Closed { processes, .. } => *processes,
            Profile::Open(_) => self.client.processes,
        })
    }

    /// An operation index that neither the load nor another probe has used.
    pub(super) fn next_probe_index(&mut self) -> u64 {
        self.probe_index += PROBE_SPACING;
        self.probe_index - PROBE_SPACING
    }

    /// Repeats an attempt until it succeeds or the time is over. `None` if the first sends nothing.
    fn retry_probe(
        &mut self,
        name: &str,
        stages: &mut dyn Stages,
        attempt: &impl Fn(&mut Self, &mut ProbeRecord, &mut dyn Stages) -> Result<(), RunError>,
    ) -> Result<Option<ProbeRecord>, RunError> {
        let mut record = ProbeRecord { access: name.into(), ..ProbeRecord::default() };
        let deadline = self.retry_deadline(stages.now());
        loop {
            attempt(self, &mut record, stages)?;
            if record.function.is_empty() {
                return Ok(None);
            }
            if record.succeeded || stages.is_stopped() {
                return Ok(Some(record));
            }
            if stages.now() >= deadline {
                self.has_timed_out = true;
                return Ok(Some(record));
            }
            self.pause(Phase::Final, stages)?;
        }
    }

    fn probe_access(
        &mut self,
        access: Access,
        record: &mut ProbeRecord,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        let mut batch = Vec::new();
        for target in self.probe_targets() {
            let index = self.next_probe_index();
            let process = self.next_probe_process();
            batch.extend(self.generator.probe(access, index, process).map(|probe| (probe, target)));
        }
        let Some((first, _)) = batch.first() else { return Ok(()) };
        record.function = custom::name(first).unwrap_or(first.request.function.name()).into();
        for answer in self.send(&batch, Phase::Final, stages)?.into_iter().flatten() {
            add_attempt(record, &answer, answer.is_ok() || custom::is_refusal(first, &answer));
        }
        Ok(())
    }

    fn probe_function(
        &mut self,
        function: Function,
        record: &mut ProbeRecord,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        for target in self.probe_targets() {
            let Some(answer) = self.run_session_until(function, target, stages)? else { continue };
            record.function = function.name().into();
            // A healthy system may refuse a compare-and-set, but not the release of a lock that it has just given.
            let has_succeeded =
                if function == Function::Release { answer.is_ok() } else { answer.completion.is_answer() };
            add_attempt(record, &answer, has_succeeded);
            if record.succeeded {
                break;
            }
        }
        Ok(())
    }

    /// Acts as a new process until it has invoked the function, and returns that answer.
    fn run_session_until(
        &mut self,
        function: Function,
        target: Target,
        stages: &mut dyn Stages,
    ) -> Result<Option<Answer>, RunError> {
        let process = self.next_probe_process();
        for _ in 0..MAX_SESSION_LENGTH {
            let Some(invocation) = self.draw_towards(function, process) else { break };
            let Some(answer) = self.send_one(&invocation, target, stages)? else { break };
            self.generator.on_complete(process, &invocation, &mut answer.clone(), None);
            if invocation.request.function == function {
                return Ok(Some(answer));
            }
            if !answer.completion.is_answer() {
                break;
            }
        }
        Ok(None)
    }

    /// An invocation of the function, or else the next one of a process that follows its answers.
    fn draw_towards(&mut self, function: Function, process: u32) -> Option<Invocation> {
        let first = self.next_probe_index();
        let mut drawn = (first..first + PROBE_SPACING).map(|index| self.generator.invocation(index, process));
        let found = drawn.find(|invocation| invocation.request.function == function);
        if found.is_none() && self.generator.listens() {
            return Some(self.generator.invocation(first, process));
        }
        found
    }

    /// A process that took no part in the load, and so holds no lock.
    fn next_probe_process(&mut self) -> u32 {
        self.probe_processes += 1;
        self.client.processes as u32 + self.probe_processes - 1
    }

    pub(super) fn send_one(
        &self,
        probe: &Invocation,
        target: Target,
        stages: &mut dyn Stages,
    ) -> Result<Option<Answer>, RunError> {
        Ok(self.send(&[(probe.clone(), target)], Phase::Final, stages)?.pop().flatten())
    }
}

fn add_attempt(record: &mut ProbeRecord, answer: &Answer, has_succeeded: bool) {
    record.attempts += 1;
    record.succeeded |= has_succeeded;
    if !has_succeeded {
        record.error = describe_error(answer);
        record.response = ErrorResponse::from_answer(answer);
        record.malformed = answer.completion.error.is_bad_response();
    }
}
