//! The phases of a run, which are the same on every backend: warm-up, load with faults, heal, and the
//! steps of its `end`. The hooks of extensions act before, during and after them.

use std::time::Duration;

use base::{NodeId, Seed, Time};
use history::{Answer, ErrorKind, Function, Invocation, Phase, Request};
use load::{Limit, Stage, TargetPolicy, Work};
use proto::Target;
use proto::client::SETUP;
use sut::{RunError, System};
use workload::{Generator, LoadShape, Profile};

use crate::backend::interface::Stages;
use crate::checking::custom_model::CustomModel;
use crate::checking::history_check::HistoryChecker;
use crate::extension::hook::{HookStage, RunHooks};
use crate::extension::script::{ScriptInput, WorkloadScript};
use crate::faults::scheduler::POLL_INTERVAL;
use crate::plan::tap::Tap;
use crate::plan::tasks::TaskSettings;
use crate::plan::{PhaseSettings, RecoverySettings, RunPlan};
use crate::run_folder::folder::Folder;
use crate::run_folder::members::MemberHistory;
use crate::running::final_reads::{FinalReads, RETRY_PAUSE, describe_error};

mod end;
mod late_writes;
mod preload;
mod probes;
mod readiness;
mod replicas;
mod scenario_probes;
mod scenario_progress;
mod script;
mod setup;
mod tasks;
mod trial;

/// The time limit for sending one batch of reads or probes.
const BATCH_LIMIT: Duration = Duration::from_secs(5);

/// Gets each read that has ended, its answer, and the time. Unless the answer is then `ok`, the
/// read is retried.
type OnRead<'f> = &'f mut dyn FnMut(&(Invocation, Target), &mut Answer, Time);

/// Takes a backend through the phases of a plan.
pub struct PhaseRunner<'a> {
    seed: Seed,
    phases: PhaseSettings,
    recovery: RecoverySettings,
    tasks: Option<TaskSettings>,
    client: load::Settings,
    profile: &'a Profile,
    shape: &'a LoadShape,
    generator: &'a mut dyn Generator,
    /// If present, it replaces the generator.
    script: Option<Box<dyn WorkloadScript>>,
    system: &'a System,
    /// Whether the phase "waiting for recovery" has been announced.
    announced_recovery: bool,
    tap: Option<Tap>,
    stops_after_setup: bool,
    has_load: bool,
    hooks: RunHooks,
    checks_end: bool,
    checker: HistoryChecker,
    /// Ends the checks between the rounds of final reads.
    check_limit: check::Limit,
    custom_model: Option<CustomModel>,
    /// The run folder, which has the history and the faults so far.
    folder: Option<Folder>,
    /// How long the nodes took to start.
    start_time: Duration,
    /// Whether a step of the end has waited for all of `recovery.timeout`.
    has_timed_out: bool,
    /// The operation index of the next probe, and how many processes the probes have used.
    probe_index: u64,
    probe_processes: u32,
}

impl<'a> PhaseRunner<'a> {
    /// Returns the phase runner, and a borrow of the plan's system for the caller.
    pub fn new(plan: &'a mut RunPlan) -> (PhaseRunner<'a>, &'a System) {
        let checker = HistoryChecker::from_plan(plan);
        let custom_model = CustomModel::from_plan(plan, &plan.execution.stop);
        let checks_end = plan.checks_end();
        let system = &plan.system;
        let script = plan.execution.folder.as_ref().and_then(|folder| {
            let recovery_timeout = plan.checks.recovery.timeout;
            let is_trial = plan.execution.tap.is_some();
            plan.extensions.script(&ScriptInput { seed: plan.seed, system, folder, recovery_timeout, is_trial })
        });
        (
            PhaseRunner {
                seed: plan.seed,
                phases: plan.phases,
                recovery: plan.checks.recovery,
                tasks: plan.checks.tasks,
                client: plan.load.client,
                profile: &plan.load.profile,
                shape: &plan.load.shape,
                generator: &mut *plan.load.generator,
                script,
                system,
                announced_recovery: false,
                tap: plan.execution.tap.clone(),
                stops_after_setup: plan.fixture.stops_after_setup,
                has_load: plan.load.is_sent,
                hooks: plan.execution.hooks.clone(),
                checks_end,
                checker,
                check_limit: plan.execution.stop.as_limit(),
                custom_model,
                folder: plan.execution.folder.clone(),
                start_time: Duration::ZERO,
                has_timed_out: false,
                probe_index: 0,
                probe_processes: 0,
            },
            system,
        )
    }

    /// Runs all phases. The nodes must be ready.
    ///
    /// # Errors
    /// If the backend fails.
    pub fn run_phases(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        if self.system.fixture.saves_start {
            return self.preload_saved_start(stages);
        }
        if self.stops_after_setup {
            return Ok(());
        }
        self.start_time = stages.now().since(Time::ZERO);
        self.run_hooks(HookStage::Before, stages)?;
        if self.system.driver_properties().needs_setup && self.has_load {
            self.set_up(stages)?;
        }
        if self.script.is_some() {
            return self.run_script(stages);
        }
        if let Some(tap) = &self.tap {
            if !self.has_load {
                return Err(RunError::Unavailable(
                    "the plan has no operations to try; `assize run` runs its tests".into(),
                ));
            }
            // The bytes of the setup belong to no operation.
            tap.take_transfers();
            let targets = self.targets(self.system.info().serving_nodes());
            let read_back = self.read_back();
            let mut sender = trial::TrialSender::new(self.generator, stages, tap, targets, self.client.timeout);
            sender.send_all(read_back.as_ref())?;
            return trial::node_calls::try_all(self.system, tap, stages);
        }
        let runs_jobs = self.system.driver_properties().runs_jobs;
        if self.has_load {
            self.write_preload(stages)?;
            self.run_workload_setup(stages)?;
            if runs_jobs { self.run_baseline(stages) } else { self.warm_up(stages) }?;
        }
        stages.begin_load()?;
        self.hooks.request(HookStage::During);
        self.load(Phase::Load, self.phases.load, stages)?;
        stages.wait_healed()?;
        self.run_hooks(HookStage::Drain, stages)?;
        self.run_end(stages)?;
        self.run_hooks(HookStage::After, stages)
    }

    /// Waits until the fault scheduler has taken the hooks through a stage.
    fn run_hooks(&self, stage: HookStage, stages: &mut dyn Stages) -> Result<(), RunError> {
        if stages.is_stopped() {
            return Ok(());
        }
        let Some(phase) = self.hooks.phase_name(stage) else { return Ok(()) };
        stages.enter(phase)?;
        self.hooks.request(stage);
        while self.hooks.is_busy() && !stages.is_stopped() {
            stages.idle(POLL_INTERVAL)?;
        }
        Ok(())
    }

    /// The workload's first reads, then load without faults.
    fn warm_up(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let mut first = FinalReads::before_load(&*self.generator);
        if !first.batch(true).is_empty() {
            stages.enter("first reads")?;
            self.read_all(&mut first, Phase::Warmup, stages)?;
        }
        if !self.phases.warmup.is_zero() {
            stages.enter("warm-up")?;
            self.load(Phase::Warmup, self.phases.warmup, stages)?;
        }
        Ok(())
    }

    /// Runs the job once without faults, as the baseline for later jobs.
    fn run_baseline(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        stages.enter("baseline")?;
        let batch = Vec::from_iter(self.generator.initial_operations().into_iter().map(|job| (job, Target::Leader)));
        match self.send(&batch, Phase::Warmup, stages)?.into_iter().flatten().find(|answer| !answer.is_ok()) {
            Some(failed) if !stages.is_stopped() => {
                let timed_out = matches!(failed.completion.error, ErrorKind::Timeout | ErrorKind::Abandoned);
                let cause =
                    if timed_out { "it takes longer than `client.timeout`".into() } else { describe_error(&failed) };
                Err(RunError::Unavailable(format!("the job fails without any fault: {cause}")))
            }
            _ => Ok(()),
        }
    }

    /// Lets a client log in and create what the workload needs.
    fn set_up(&mut self, stages: &mut dyn Stages) -> Result<(), RunError> {
        let batch = [(Invocation::new(SETUP, Function::Write, 0, self.generator.setup_value()), Target::Leader)];
        let deadline = stages.now() + self.system.info().start_timeout;
        while let Some(answer) = self.send(&batch, Phase::Warmup, stages)?.pop().flatten() {
            if answer.is_ok() || stages.is_stopped() {
                break;
            }
            if matches!(answer.completion.error, ErrorKind::Other | ErrorKind::Malformed) || stages.now() >= deadline {
                let hint = if answer.body.is_nil() { "; check `client.kind` and the port" } else { "" };
                let cause = describe_error(&answer);
                return Err(RunError::Unavailable(format!("the client cannot start: {cause}{hint}")));
            }
            stages.idle(RETRY_PAUSE)?;
        }
        Ok(())
    }

    fn load(&mut self, phase: Phase, length: Duration, stages: &mut dyn Stages) -> Result<(), RunError> {
        let shape = Some(self.shape).filter(|shape| phase == Phase::Load && **shape != LoadShape::default());
        let work = Work::load(self.profile, &mut *self.generator, Limit::Time(length), shape);
        stages.run(Stage { phase, work, drain: self.client.timeout }).map(drop)
    }

    /// Sends reads until all have succeeded, or none has for `recovery.timeout`.
    fn read_all(&mut self, reads: &mut FinalReads, phase: Phase, stages: &mut dyn Stages) -> Result<(), RunError> {
        self.read_all_with(reads, phase, stages, &mut |_, _, _| {})
    }

    fn read_all_with(
        &mut self,
        reads: &mut FinalReads,
        phase: Phase,
        stages: &mut dyn Stages,
        on_read: OnRead<'_>,
    ) -> Result<(), RunError> {
        let mut deadline = self.retry_deadline(stages.now());
        let members = self.members();
        loop {
            reads.stopped = stages.stopped_by_damage();
            reads.stopped.extend(NodeId::all(self.system.nodes()).filter(|node| !members.contains(node)));
            let batch = reads.batch(self.recovery.every_node);
            if batch.is_empty() || stages.is_stopped() {
                return Ok(());
            }
            if reads.is_retry() {
                self.pause(phase, stages)?;
            }
            let mut answers = self.send(&batch, phase, stages)?;
            for (read, answer) in batch.iter().zip(&mut answers) {
                if let Some(answer) = answer {
                    on_read(read, answer, stages.now());
                }
            }
            if reads.record(answers, &*self.generator) {
                deadline = self.retry_deadline(stages.now());
            } else if stages.now() >= deadline {
                self.has_timed_out = true;
                return Ok(());
            }
        }
    }

    /// Waits before a retry. The first retry after the load announces "waiting for recovery".
    fn pause(&mut self, phase: Phase, stages: &mut dyn Stages) -> Result<(), RunError> {
        if phase == Phase::Final && !std::mem::replace(&mut self.announced_recovery, true) {
            stages.enter("waiting for recovery")?;
        }
        stages.idle(RETRY_PAUSE)
    }

    /// The nodes that are members after the changes so far. Only they must recover.
    fn members(&self) -> Vec<NodeId> {
        let history = self.folder.as_ref().map(|folder| MemberHistory::read(folder, self.system.info()));
        let is_member = |node: &NodeId| history.as_ref().is_none_or(|history| history.is_member(*node, Time::MAX));
        NodeId::all(self.system.nodes()).filter(is_member).collect()
    }

    /// The targets of this many processes.
    fn targets(&self, processes: usize) -> Vec<Target> {
        let nodes = self.system.info().serving_nodes();
        let direct = if self.client.redirects { Target::Node } else { Target::Only };
        match self.client.target {
            _ if self.client.balance.is_some() => NodeId::all(nodes).map(direct).collect(),
            TargetPolicy::Leader => vec![Target::Leader; nodes.min(processes)],
            TargetPolicy::Fixed => NodeId::all(nodes.min(processes)).map(direct).collect(),
            TargetPolicy::Any | TargetPolicy::Rotating => NodeId::all(nodes).map(direct).collect(),
        }
    }

    fn send(
        &self,
        batch: &[(Invocation, Target)],
        phase: Phase,
        stages: &mut dyn Stages,
    ) -> Result<Vec<Option<Answer>>, RunError> {
        let work = Work::Invocations { invocations: batch, within: BATCH_LIMIT };
        let answers = stages.run(Stage { phase, work, drain: self.client.timeout })?;
        for ((invocation, target), answer) in batch.iter().zip(&answers) {
            let Some(Answer { completion, .. }) = answer else { continue };
            let Request { function, key, .. } = invocation.request;
            log::debug!("{function} of key {key} to {target:?}: {}, error: {}", completion.outcome, completion.error);
        }
        Ok(answers)
    }
}
