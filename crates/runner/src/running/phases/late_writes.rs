//! Where the model lets reads lag, a write is lost only if it is still missing after
//! `recovery.timeout`.
//!
//! The checkers take the final reads as the last word. So those are first tried outside the history,
//! until the checkers would miss nothing. Reads that remove what they return cannot be tried: they are
//! recorded, and repeated while something is missing. The recorded reads of sets are repeated too: an
//! element that the trial has seen may be absent for a moment, like a job that moves between two lists.

use std::collections::HashMap;
use std::time::Duration;

use base::{NodeId, ProcessId, Time};
use check::{AnomalyType, CheckRequest, Model, Options, Report};
use history::recorded::UnrecordedOperation;
use history::{Answer, Function, History, Invocation, Operation, Phase};
use proto::Target;
use sut::RunError;

use super::PhaseRunner;
use crate::backend::interface::Stages;
use crate::run_folder::end_record::FinalReadsRecord;
use crate::running::final_reads::FinalReads;

/// The pause between two rounds. It doubles, because each round checks the history.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(16);

/// The models that leave nothing to wait for: a read must see every completed write, or no read is
/// compared with any write.
const MODELS_WITHOUT_LAG: [&str; 4] =
    ["linearizable", "strict-serializable", "close-to-open-consistent", "expected-answers"];

/// Trial reads belong to no session, so each gets a process from here on.
const FIRST_TRIAL_PROCESS: u32 = 1 << 24;

impl PhaseRunner<'_> {
    /// Sends the final reads, at a time when they show all writes if there is such a time.
    pub(super) fn look_for_writes(&mut self, stages: &mut dyn Stages) -> Result<FinalReadsRecord, RunError> {
        if self.custom_model.is_some() {
            return self.repeat_final_reads(&mut Backoff::until(self.retry_deadline(stages.now())), stages);
        }
        let reads = self.generator.final_reads();
        if !self.reads_may_lag(&reads) || !self.wait_for_late_tasks(stages)? {
            return self.send_final_reads(stages);
        }
        let mut backoff = Backoff::until(self.retry_deadline(stages.now()));
        if reads.iter().any(may_remove) {
            return self.repeat_final_reads(&mut backoff, stages);
        }
        while let Some(trial) = self.try_final_reads(stages)? {
            if !self.misses_writes(&trial, &backoff)? || !backoff.wait(stages)? {
                break;
            }
        }
        if reads.iter().all(|read| read.object == workload::set::SET.object) {
            return self.repeat_final_reads(&mut backoff, stages);
        }
        self.send_final_reads(stages)
    }

    /// Records rounds of final reads until one misses nothing, or the time is over.
    fn repeat_final_reads(
        &mut self,
        backoff: &mut Backoff,
        stages: &mut dyn Stages,
    ) -> Result<FinalReadsRecord, RunError> {
        loop {
            let record = self.send_final_reads(stages)?;
            if record.unanswered > 0 || !self.misses_writes(&[], backoff)? || !backoff.wait(stages)? {
                return Ok(record);
            }
        }
    }

    pub(super) fn model_allows_lag(&self) -> bool {
        self.checker.model.as_deref().is_some_and(|model| !MODELS_WITHOUT_LAG.contains(&model))
    }

    pub(super) fn reads_may_lag(&self, reads: &[Invocation]) -> bool {
        // The final polls of a log wait for its last acknowledged record themselves, and a new id reads nothing.
        let has_reads = reads.iter().any(|read| !matches!(read.request.function, Function::Poll | Function::Generate));
        has_reads && self.model_allows_lag() && !self.system.driver_properties().runs_jobs
    }

    /// Sends the final reads outside the history. `None` if some stay unanswered.
    fn try_final_reads(&mut self, stages: &mut dyn Stages) -> Result<Option<Vec<UnrecordedOperation>>, RunError> {
        let mut reads = FinalReads::after_load(&*self.generator, self.system, stages.next_index());
        let mut trial = Vec::new();
        if !stages.set_recording(false) {
            return Ok(None);
        }
        self.read_all_with(&mut reads, Phase::Final, stages, &mut |(read, target), answer, now| {
            if !answer.is_ok() {
                return;
            }
            let process = ProcessId(FIRST_TRIAL_PROCESS + trial.len() as u32);
            trial.push(as_final_read(read, *target, answer, process, now));
        })?;
        stages.set_recording(true);
        Ok((reads.summary().unanswered == 0).then_some(trial))
    }

    /// Whether the history, followed by these reads, lacks writes that may yet appear. Finding losses
    /// is cheap, so the model is checked only if that leaves a doubt.
    fn misses_writes(&self, trial: &[UnrecordedOperation], backoff: &Backoff) -> Result<bool, RunError> {
        let Some(folder) = &self.folder else { return Ok(false) };
        if let Some(model) = &self.custom_model {
            return Ok(model.awaits_rules(folder));
        }
        let decide = |has_losses: Option<bool>, check: &dyn Fn() -> Option<Report>| {
            if has_losses == Some(false) && nodes_agree(trial) {
                return false;
            }
            // The first round has shown that waiting may help.
            if has_losses == Some(true) && backoff.has_waited() {
                return true;
            }
            let anomalies = check().map(|report| report.anomalies).unwrap_or_default();
            if anomalies.is_empty() {
                return has_losses == Some(true);
            }
            anomalies.iter().any(|anomaly| may_be_lag(anomaly.kind))
        };
        let options = Options { limit: self.check_limit.clone(), ..Options::default() };
        if self.checker.workload.is_none() {
            let history = self.register_history(trial)?;
            let model = self.checker.model.as_deref().and_then(Model::find);
            let check = || Some(self.checker.check(&history, model?, &options));
            return Ok(decide(Some(!self.checker.lost_writes(&history).is_empty()), &check));
        }
        let events = history::recorded::events_with(folder.path(), trial);
        let events = events.map_err(|error| RunError::History(error.to_string()))?;
        if self.checker.hides_elements(&events) {
            return Ok(true);
        }
        let has_losses = self.checker.losses(&events).map(|losses| !losses.is_empty());
        let request = CheckRequest { options, ..CheckRequest::default() };
        Ok(decide(has_losses, &|| self.checker.check_events(&events, &request).ok()))
    }

    fn register_history(&self, trial: &[UnrecordedOperation]) -> Result<History, RunError> {
        let recorded = self.read_history()?;
        Ok(History::from_operations(recorded.sent().chain(trial.iter().map(|read| read.operation))))
    }
}

pub(super) struct Backoff {
    pause: Duration,
    deadline: Time,
}

impl Backoff {
    pub(super) fn until(deadline: Time) -> Backoff {
        Backoff { pause: FIRST_PAUSE, deadline }
    }

    pub(super) fn extend_to(&mut self, deadline: Time) {
        self.deadline = deadline;
    }

    pub(super) fn has_waited(&self) -> bool {
        self.pause > FIRST_PAUSE
    }

    /// Waits for the next round. Returns false if there is none.
    pub(super) fn wait(&mut self, stages: &mut dyn Stages) -> Result<bool, RunError> {
        if stages.now() >= self.deadline || stages.is_stopped() {
            return Ok(false);
        }
        if !self.has_waited() {
            stages.enter("waiting for late writes")?;
        }
        stages.idle(self.pause.min(self.deadline.since(stages.now())))?;
        self.pause = MAX_PAUSE.min(2 * self.pause);
        Ok(!stages.is_stopped())
    }
}

fn may_remove(read: &Invocation) -> bool {
    matches!(read.request.function, Function::Dequeue | Function::Drain | Function::Pop | Function::Submit)
}

fn may_be_lag(anomaly: AnomalyType) -> bool {
    use AnomalyType::{LostFile, LostFileWrite, LostValue, StaleFile};
    anomaly.needs_final_read() || matches!(anomaly, LostValue | LostFile | LostFileWrite | StaleFile)
}

/// Whether each read got the same result from all nodes.
fn nodes_agree(trial: &[UnrecordedOperation]) -> bool {
    let mut first_results = HashMap::new();
    trial.iter().all(|read| {
        let result = (read.operation.completion.result, &read.result);
        *first_results.entry((read.operation.request, &read.argument)).or_insert(result) == result
    })
}

fn as_final_read(
    read: &Invocation,
    target: Target,
    answer: &Answer,
    process: ProcessId,
    now: Time,
) -> UnrecordedOperation {
    let operation = Operation {
        process,
        node: if let Target::Only(node) = target { node } else { NodeId(0) },
        request: read.request,
        due: now,
        sent: now,
        done: Time(now.nanos() + 1),
        completion: answer.completion,
        phase: Phase::Final,
    };
    UnrecordedOperation::new(operation, &read.body, &answer.body)
}
