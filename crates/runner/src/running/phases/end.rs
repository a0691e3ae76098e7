//! The end of a run, which has the same steps for every workload:
//!
//! 1. watch the deadlines of background tasks, wait until the nodes are ready, and settle;
//! 2. look for the acknowledged writes, with the workload's final reads and a sample of its preload;
//! 3. show that each function and each scenario works again, with probes;
//! 4. compare the replicas.
//!
//! The probes write, and could hide a lost write, so they come after the final reads. The outcome is
//! an [`EndRecord`], from which the module `evidence` draws the verdict.

use std::time::Duration;

use base::Time;
use history::{History, OperationSource, Phase, RecordStream};
use sut::RunError;

use super::{PhaseRunner, readiness, replicas};
use crate::backend::interface::Stages;
use crate::checking::operation_tally::{FaultPeriod, OperationTally, Tallies};
use crate::run_folder::end_record::{EndRecord, FinalReadsRecord, ReplicasRecord, UnreadyNode};
use crate::run_folder::move_record::{MoveRecord, MoveStop};
use crate::run_folder::record::FaultRecord;
use crate::running::final_reads::FinalReads;

/// The time for each later step once one has waited for all of `recovery.timeout`. It is enough to
/// replace connections that have broken meanwhile.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

impl PhaseRunner<'_> {
    pub(super) fn run_end(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let faults = self.fault_period();
        let has_operations = stages.next_index() > 0;
        // A run at rate 0 only watches the nodes.
        let settles = (self.checks_end && has_operations) || !self.hooks.is_empty();
        let has_steps = settles || (self.checks_end && faults.is_some());
        if !has_steps || stages.is_stopped() {
            return Ok(());
        }
        self.has_timed_out = false;
        let mut record = EndRecord::default();
        stages.enter("settle")?;
        self.watch_task_deadlines(stages)?;
        if faults.is_some() {
            record.unready = self.wait_until_ready(stages)?;
        }
        if settles {
            stages.idle(self.phases.settle)?;
        }
        if self.checks_end {
            record.replicas = self.follow_up_moves(stages)?;
        }
        if self.phases.final_reads && self.script.is_some() {
            stages.enter("final reads")?;
            self.check_with_script(&mut record, stages)?;
        } else if self.phases.final_reads && has_operations {
            stages.enter("final reads")?;
            record.final_reads = self.look_for_writes(stages)?;
            if record.final_reads.unanswered == 0 {
                record.preload = self.read_preload(stages)?;
            }
        }
        if self.checks_end && has_operations && self.recovery.required && self.script.is_none() {
            stages.stop_recording();
            self.send_probes(faults, &mut record, stages)?;
        }
        record.unready = readiness::probe_again(&record.unready, stages)?;
        record.ended_ns = stages.now().nanos();
        let must_converge = record.system_works() || self.recovery.required;
        if self.checks_end && settles && must_converge && record.replicas.is_none() {
            let compare = if record.system_works() { replicas::compare } else { replicas::find_difference };
            record.replicas = compare(&self.members(), self.recovery, stages)?;
        }
        stages.ended(record)
    }

    /// If a move has seen the replicas differ, they are compared before a probe can write.
    fn follow_up_moves(&self, stages: &mut dyn Stages) -> Result<Option<ReplicasRecord>, RunError> {
        let mut moves = self.folder.iter().flat_map(|folder| folder.read_lines::<MoveRecord>(MoveRecord::FILE));
        match moves.find(|record| record.stop == Some(MoveStop::ReplicasDiffer)).map(|record| record.divergence) {
            Some(None) => replicas::find_difference(&self.members(), self.recovery, stages),
            Some(divergence) => Ok(Some(ReplicasRecord { has_logs: true, divergence, ..Default::default() })),
            None => Ok(None),
        }
    }

    /// Until when a step that begins now is retried.
    pub(super) fn retry_deadline(&self, now: Time) -> Time {
        let timeout = self.recovery.timeout;
        now + if self.has_timed_out { timeout.min(GRACE_PERIOD) } else { timeout }
    }

    /// The operations that have been recorded so far.
    pub(super) fn read_history(&self) -> Result<Box<dyn OperationSource>, RunError> {
        let Some(folder) = &self.folder else { return Ok(Box::new(History::default())) };
        let stream = RecordStream::open(folder.path()).map_err(|error| RunError::History(error.to_string()))?;
        Ok(Box::new(stream))
    }

    pub(super) fn fault_period(&self) -> Option<FaultPeriod> {
        let faults: Vec<FaultRecord> = self.folder.as_ref()?.read_lines("faults.jsonl");
        FaultPeriod::from_faults(&faults)
    }

    fn wait_until_ready(&mut self, stages: &mut dyn Stages) -> Result<Vec<UnreadyNode>, RunError> {
        // A healthcheck with a long interval delays a restart as much as it did the first start.
        let restart_time = self.start_time + self.start_time.min(self.system.info().start_timeout);
        let deadline = stages.now() + self.recovery.timeout.max(restart_time);
        let unready = readiness::wait(&self.members(), self.recovery.every_node, deadline, stages)?;
        self.has_timed_out = !unready.is_empty();
        Ok(unready)
    }

    fn send_probes(
        &mut self,
        faults: Option<FaultPeriod>,
        record: &mut EndRecord,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        self.probe_index = stages.next_index();
        match faults {
            None => record.probes = self.probe_functions(&Tallies::new(), stages)?,
            Some(faults) if self.generator.sessions().is_some() => {
                record.steps = self.probe_scenarios(faults, &record.unready, stages)?;
            }
            Some(faults) => {
                let tallies = OperationTally::by_kind(self.read_history()?.sent(), false, faults);
                record.probes = self.probe_functions(&tallies, stages)?;
            }
        }
        Ok(())
    }

    pub(super) fn send_final_reads(&mut self, stages: &mut dyn Stages) -> Result<FinalReadsRecord, RunError> {
        let mut reads = FinalReads::after_load(&*self.generator, self.system, stages.next_index());
        self.read_all(&mut reads, Phase::Final, stages)?;
        Ok(reads.summary())
    }
}
