//! The phases of a workload that has a [`WorkloadScript`](crate::WorkloadScript).

use std::time::Duration;

use history::{Function, Phase};
use load::{Limit, Stage, Work};
use sut::{Launch, RunError};
use workload::Access;

use super::PhaseRunner;
use crate::backend::interface::Stages;
use crate::extension::hook::HookStage;
use crate::extension::script::{ScriptOutcome, ScriptStage};
use crate::run_folder::end_record::{EndRecord, ProbeRecord};

/// Scripts end these stages themselves, long before.
const STAGE_LIMIT: Duration = Duration::from_secs(24 * 3600);

impl PhaseRunner<'_> {
    pub(super) fn run_script(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        if !matches!(self.system.info().launch, Launch::Attached(_)) {
            return self.run_script_phases(stages);
        }
        stages.stop_gracefully();
        let result = self.run_script_phases(stages);
        stages.enter("cleaning up")?;
        // An interrupt may end the first attempt.
        for _ in 0..2 {
            self.run_script_stage(ScriptStage::CleanUp, stages)?;
        }
        result
    }

    fn run_script_phases(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        if let Some(tap) = self.tap.clone() {
            stages.enter("try")?;
            self.send_script_stage(ScriptStage::Prepare, stages)?;
            let outcome = self.script_outcome();
            tap.set_script_trial(outcome.map(|outcome| outcome.tried).map_err(|error| error.to_string()));
            return Ok(());
        }
        stages.enter("warm-up")?;
        self.run_script_stage(ScriptStage::Prepare, stages)?;
        stages.begin_load()?;
        self.hooks.request(HookStage::During);
        self.run_script_stage(ScriptStage::Load, stages)?;
        stages.wait_healed()?;
        self.run_hooks(HookStage::Drain, stages)?;
        self.run_end(stages)?;
        self.run_hooks(HookStage::After, stages)
    }

    /// Lets the script look for its writes, and probe the system.
    pub(super) fn check_with_script(
        &mut self,
        record: &mut EndRecord,
        stages: &mut dyn Stages,
    ) -> Result<(), RunError> {
        let ScriptOutcome { reads, probes, .. } = self.run_script_stage(ScriptStage::Check, stages)?;
        let errors: Vec<String> = reads.iter().filter_map(|read| read.clone().err()).collect();
        let final_reads = &mut record.final_reads;
        final_reads.reads = reads.len() as u64;
        final_reads.sent = final_reads.reads;
        final_reads.unanswered = errors.len() as u64;
        final_reads.complete = final_reads.sent - final_reads.unanswered;
        final_reads.error = errors.last().cloned().unwrap_or_default();
        // Without a fault, errors only leave the run undecided: the script has made its requests up.
        let must_recover = self.recovery.required && self.fault_period().is_some();
        if must_recover && let Some(last) = probes.last() {
            record.probes.push(ProbeRecord {
                access: Access::Write.name().into(),
                function: Function::Submit.name().into(),
                attempts: probes.len() as u64,
                succeeded: last.is_ok(),
                error: last.clone().err().unwrap_or_default(),
                ..ProbeRecord::default()
            });
        }
        Ok(())
    }

    fn run_script_stage(&mut self, stage: ScriptStage, stages: &mut dyn Stages) -> Result<ScriptOutcome, RunError> {
        let is_due = stage == ScriptStage::CleanUp || !stages.is_stopped();
        if !is_due {
            return Ok(ScriptOutcome::default());
        }
        self.send_script_stage(stage, stages)?;
        self.script_outcome()
    }

    fn script_outcome(&mut self) -> Result<ScriptOutcome, RunError> {
        self.script.as_mut().map_or_else(|| Ok(ScriptOutcome::default()), |script| script.outcome())
    }

    fn send_script_stage(&mut self, stage: ScriptStage, stages: &mut dyn Stages) -> Result<(), RunError> {
        let Some(script) = self.script.as_mut() else { return Ok(()) };
        let (phase, limit) = match stage {
            ScriptStage::Prepare => (Phase::Warmup, STAGE_LIMIT),
            ScriptStage::Load => (Phase::Load, self.phases.load),
            ScriptStage::Check | ScriptStage::CleanUp => (Phase::Final, STAGE_LIMIT),
        };
        script.begin(stage);
        let work = Work::load(self.profile, &mut **script, Limit::Time(limit), None);
        stages.run(Stage { phase, work, drain: self.client.timeout }).map(drop)
    }
}
