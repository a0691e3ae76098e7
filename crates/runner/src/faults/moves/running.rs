//! The steps of one move: those of the plan, and then the same for all, which heal and await the recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Time};
use fault::{ClientAccess, FaultMove, FaultTarget, Injection, MoveStep, MoveWait, OperationClass};

use super::clients::ClientFilter;
use super::replicas::ReplicaWait;
use super::{FaultOverview, MoveOrder};
use crate::backend::interface::Cluster;
use crate::plan::{RecoverySettings, RunPlan};
use crate::run_folder::move_record::{MoveRecord, MoveStop};

/// How long a move waits to learn who leads. Then its roles stay as they are written.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a plan says about the ends of all its moves.
#[derive(Clone, Copy)]
pub(super) struct MoveLimits {
    pub load: Duration,
    recovery: RecoverySettings,
    start_timeout: Duration,
    /// `virtual.failover`.
    failover: Option<Duration>,
}

impl MoveLimits {
    pub(super) fn from_plan(plan: &RunPlan) -> MoveLimits {
        MoveLimits {
            load: plan.phases.load,
            recovery: plan.checks.recovery,
            start_timeout: plan.system.info().start_timeout,
            failover: plan.settings.document().root().section("virtual").get("failover"),
        }
    }
}

pub(super) struct RunningMove {
    limits: MoveLimits,
    planned: FaultMove,
    /// The index of the first step that is not from the plan.
    closing_index: usize,
    index: usize,
    /// When the current step began; `None` before that.
    step_start: Option<Time>,
    needs_leader: bool,
    /// The nodes that have been away since their last catch-up.
    disturbed: BTreeSet<NodeId>,
    /// The faults that end by themselves: after their `lasts`, or when all nodes are restarted.
    self_ending: BTreeSet<u32>,
    is_given_up: bool,
    pub(super) replicas: ReplicaWait,
    clients: Arc<ClientFilter>,
    record: MoveRecord,
}

#[expect(clippy::large_enum_variant, reason = "each result is used at once, and none is stored")]
pub(super) enum StepResult {
    Advanced,
    Waiting,
    Order(MoveOrder),
    MoveOver,
    /// No other move may follow, for this reason: a restart could hide what is wrong.
    Stop(MoveStop),
}

impl RunningMove {
    pub(super) fn new(
        mut planned: FaultMove,
        clients: Arc<ClientFilter>,
        replicas: ReplicaWait,
        limits: MoveLimits,
        now: Time,
    ) -> RunningMove {
        let timeout = limits.recovery.timeout;
        let closing_index = planned.steps.len();
        let fault_ids = planned.fault_ids().collect();
        planned.steps.extend([
            MoveStep::Heal(fault_ids),
            MoveStep::Clients(ClientAccess::Connected),
            MoveStep::Wait(MoveWait::CatchUp, timeout.max(limits.start_timeout)),
            MoveStep::Wait(MoveWait::Answers(OperationClass::Writes, 1, None), timeout),
        ]);
        clients.set_access(ClientAccess::Connected);
        RunningMove {
            record: MoveRecord { name: planned.name.clone(), start_ns: now.nanos(), ..MoveRecord::default() },
            needs_leader: planned.leader.is_some(),
            planned,
            closing_index,
            index: 0,
            step_start: None,
            disturbed: BTreeSet::new(),
            limits,
            self_ending: BTreeSet::new(),
            is_given_up: false,
            replicas,
            clients,
        }
    }

    pub(super) fn fault_ids(&self) -> impl Iterator<Item = u32> {
        self.planned.fault_ids()
    }

    pub(super) fn record(&self, now: Time) -> MoveRecord {
        let completed = self.index == self.planned.steps.len() && !self.is_given_up;
        MoveRecord { end_ns: now.nanos(), completed, divergence: self.replicas.divergence(), ..self.record.clone() }
    }

    pub(super) fn advance(
        &mut self,
        injections: &mut BTreeMap<u32, Injection>,
        faults: &FaultOverview,
        cluster: &mut dyn Cluster,
    ) -> StepResult {
        self.disturbed.extend(&faults.away);
        self.clients.set_away(&faults.away);
        if self.awaits_leader(cluster) {
            return StepResult::Waiting;
        }
        let Some(step) = self.planned.steps.get(self.index).cloned() else { return StepResult::MoveOver };
        let now = cluster.now();
        let Some(start) = self.step_start else { return self.begin_step(step, injections, faults, now) };
        match step {
            MoveStep::Begin(id) if faults.postponed.contains(&id) => StepResult::Waiting,
            MoveStep::Begin(id) if !faults.open.contains(&id) && !faults.armed.contains(&id) => self.give_up(),
            MoveStep::Heal(ids) if ids.iter().any(|id| faults.open.contains(id)) => StepResult::Waiting,
            MoveStep::Wait(wait, _) if self.has_happened(&wait, faults, cluster) => self.go_to(self.index + 1),
            MoveStep::Wait(MoveWait::Replicas, _) if self.replicas.has_divergence() => {
                StepResult::Stop(MoveStop::ReplicasDiffer)
            }
            MoveStep::Wait(wait, _)
                if !faults.open.is_empty() && (self.is_refused(now) || self.follows_failed_reads()) =>
            {
                self.time_out(&wait, faults, now)
            }
            MoveStep::Wait(_, limit) if now.since(start) < limit => StepResult::Waiting,
            MoveStep::Wait(wait, _) => self.time_out(&wait, faults, now),
            _ => self.go_to(self.index + 1),
        }
    }

    /// Gives the leader its role, as soon as it is known.
    fn awaits_leader(&mut self, cluster: &mut dyn Cluster) -> bool {
        self.needs_leader &= cluster.expects_leader() && cluster.now() < Time(self.record.start_ns) + LEADER_TIMEOUT;
        if self.needs_leader
            && let Some(leader) = cluster.leader()
        {
            self.planned.assign_leader(leader);
            self.needs_leader = false;
        }
        self.needs_leader
    }

    fn begin_step(
        &mut self,
        step: MoveStep,
        injections: &mut BTreeMap<u32, Injection>,
        faults: &FaultOverview,
        now: Time,
    ) -> StepResult {
        self.step_start = Some(now);
        match step {
            MoveStep::Begin(id) => match injections.remove(&id) {
                Some(injection) => self.begin_fault(injection, now),
                // The testbed or `faults.only` has left it out.
                None => self.go_to(self.index + 1),
            },
            MoveStep::Heal(ids) => self.begin_heal(ids, faults),
            MoveStep::Wait(wait, _) => self.begin_wait(wait, faults, now),
            MoveStep::Clients(access) => {
                self.clients.set_access(access);
                StepResult::Advanced
            }
        }
    }

    fn begin_heal(&mut self, mut ids: Vec<u32>, faults: &FaultOverview) -> StepResult {
        if self.index < self.closing_index {
            // A crash may wait for an event of the restart that this heal brings.
            ids.retain(|id| !faults.armed.contains(id));
            self.planned.steps[self.index] = MoveStep::Heal(ids.clone());
        } else {
            self.is_given_up |= ids.iter().any(|id| faults.armed.contains(id));
            ids.retain(|id| !self.self_ending.contains(id) || !faults.open.contains(id));
            self.clients.begin_wait(&MoveWait::Time, self.step_start.unwrap_or_default());
        }
        StepResult::Order(MoveOrder::Heal(ids))
    }

    fn begin_wait(&mut self, mut wait: MoveWait, faults: &FaultOverview, now: Time) -> StepResult {
        if let MoveWait::Answers(_, _, Some(target)) = &mut wait {
            *target = self.planned.resolve(target);
        }
        self.clients.begin_wait(&wait, now);
        self.replicas.begin();
        if wait != MoveWait::CatchUp {
            return StepResult::Advanced;
        }
        let returned = &std::mem::take(&mut self.disturbed) - &faults.away;
        StepResult::Order(MoveOrder::Probe(Vec::from_iter(returned)))
    }

    /// Gives a fault its time and its nodes. The events of one on a single node are those of that node.
    fn begin_fault(&mut self, mut injection: Injection, now: Time) -> StepResult {
        let spec = &mut injection.spec;
        if injection.lasts < self.limits.load || spec.effect.rolling_restart().is_some() {
            self.self_ending.insert(injection.id);
        }
        spec.target = self.planned.resolve(&spec.target);
        if let (Some(trigger), FaultTarget::Node(node)) = (&mut spec.trigger, &spec.target) {
            trigger.node.get_or_insert(*node);
        }
        StepResult::Order(MoveOrder::Begin(Injection { at: now.since(Time::ZERO), ..injection }))
    }

    fn has_happened(&mut self, wait: &MoveWait, faults: &FaultOverview, cluster: &mut dyn Cluster) -> bool {
        match wait {
            // Some plans have no writes, and some testbeds do not show them.
            MoveWait::Answers(..) if self.index >= self.closing_index && !self.clients.has_writes() => true,
            MoveWait::Answers(..) => self.clients.has_answers(),
            MoveWait::Leader => cluster.leader().is_some_and(|leader| !faults.away.contains(&leader)),
            MoveWait::CatchUp => faults.unready.is_subset(&faults.away) && !faults.has_rolling_restart,
            MoveWait::Event => {
                self.fault_ids().all(|id| !faults.armed.contains(&id) && !faults.postponed.contains(&id))
            }
            MoveWait::Replicas => self.replicas.have_agreed(&faults.away, cluster),
            _ => false,
        }
    }

    /// Whether the system has refused all writes of a wait of the plan for longer than a failover takes.
    fn is_refused(&self, now: Time) -> bool {
        let is_steady = |(since, failover): (Time, Duration)| now.since(since) > failover;
        self.index < self.closing_index && self.clients.refused_since().zip(self.limits.failover).is_some_and(is_steady)
    }

    /// Whether this is a wait for writes right after one for reads that was in vain.
    fn follows_failed_reads(&self) -> bool {
        let awaits = |index: usize, wanted: OperationClass| matches!(self.planned.steps[index], MoveStep::Wait(MoveWait::Answers(class, ..), _) if class == wanted);
        self.index < self.closing_index
            && self.record.timeouts.last() == Some(&self.index)
            && awaits(self.index - 1, OperationClass::Reads)
            && awaits(self.index, OperationClass::Writes)
    }

    fn time_out(&mut self, wait: &MoveWait, faults: &FaultOverview, now: Time) -> StepResult {
        if self.index >= self.closing_index {
            return match wait {
                MoveWait::CatchUp if self.limits.recovery.every_node => StepResult::Stop(MoveStop::NotReady),
                MoveWait::CatchUp => self.go_to(self.index + 1),
                _ => StepResult::Stop(MoveStop::NoRecovery),
            };
        }
        if *wait != MoveWait::Time {
            self.record.timeouts.push(self.index + 1);
        }
        match wait {
            MoveWait::Event | MoveWait::CatchUp => self.give_up(),
            // The next fault could end the refusals, and so hide them.
            MoveWait::Answers(..) if faults.open.is_empty() && self.is_refused(now) => self.give_up(),
            MoveWait::Replicas if self.replicas.differ() => StepResult::Stop(MoveStop::ReplicasDiffer),
            _ => self.go_to(self.index + 1),
        }
    }

    /// The further steps count on something that has not happened.
    fn give_up(&mut self) -> StepResult {
        self.is_given_up = true;
        self.go_to(self.closing_index)
    }

    fn go_to(&mut self, index: usize) -> StepResult {
        self.index = index;
        self.step_start = None;
        StepResult::Advanced
    }
}
