//! Takes a run through its moves. It decides when each step is over, and the scheduler carries out its orders.
//!
//! - `running`: the steps of one move.
//! - `clients`: counts the answers for which a step waits, and skips the operations that it has no use for.
//! - `replicas`: waits until the replicas agree.

mod clients;
mod replicas;
mod running;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, Time};
use fault::{ClientAccess, FaultMove, Injection};

use self::clients::ClientFilter;
use self::replicas::ReplicaWait;
use self::running::{MoveLimits, RunningMove, StepResult};
use crate::backend::interface::Cluster;
use crate::plan::RunPlan;
use crate::run_folder::move_record::{MoveRecord, MoveStop};

pub(crate) struct MoveSequence {
    upcoming: VecDeque<FaultMove>,
    current: Option<RunningMove>,
    /// The faults whose steps have not come.
    injections: BTreeMap<u32, Injection>,
    clients: Arc<ClientFilter>,
    /// What the earlier moves have read; the current one has it meanwhile.
    replicas: ReplicaWait,
    limits: MoveLimits,
    /// `faults.recover`.
    recover: Duration,
    may_end_load: bool,
    /// When the last move has ended, and why no other follows.
    end: Option<(Time, MoveStop)>,
}

/// What the scheduler knows of the faults.
#[derive(Default)]
pub(crate) struct FaultOverview {
    /// The faults that are in force, or are being healed.
    pub open: BTreeSet<u32>,
    /// Those that wait for their events.
    pub armed: BTreeSet<u32>,
    /// Those that are due, and had to be put off.
    pub postponed: BTreeSet<u32>,
    /// The nodes that are down or cut off.
    pub away: BTreeSet<NodeId>,
    /// The nodes that are being probed until they are ready.
    pub unready: BTreeSet<NodeId>,
    pub has_rolling_restart: bool,
}

/// What the scheduler is to do.
pub(crate) enum MoveOrder {
    Begin(Injection),
    Heal(Vec<u32>),
    /// Probe these nodes until they are ready.
    Probe(Vec<NodeId>),
    End(MoveEnd),
}

/// What is left of a move, or of all of them.
pub(crate) struct MoveEnd {
    pub record: Option<MoveRecord>,
    /// The faults that are still to be healed.
    pub fault_ids: Vec<u32>,
    /// The faults that never begin.
    pub missed: Vec<Injection>,
    /// Set if no move follows.
    pub stop: Option<MoveStop>,
}

impl MoveSequence {
    /// `None` if the plan has no move with a fault that its testbed can inject.
    pub(crate) fn from_plan(plan: &RunPlan) -> Option<MoveSequence> {
        let injections = BTreeMap::from_iter(plan.schedule.faults.iter().map(|it| (it.id, it.clone())));
        let possible = plan.schedule.moves.iter().filter(|it| it.fault_ids().any(|id| injections.contains_key(&id)));
        let upcoming = VecDeque::from_iter(possible.cloned());
        (!upcoming.is_empty()).then(|| MoveSequence {
            upcoming,
            current: None,
            injections,
            clients: Arc::default(),
            replicas: ReplicaWait::default(),
            limits: MoveLimits::from_plan(plan),
            recover: plan.settings.document().root().section("faults").get("recover").unwrap_or_default(),
            may_end_load: plan.has_steady_load(),
            end: None,
        })
    }

    pub(crate) fn filter(&self) -> Arc<dyn load::OperationFilter> {
        self.clients.clone()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.end.is_some()
    }

    pub(crate) fn withholds_writes(&self) -> bool {
        self.clients.withholds_writes()
    }

    /// Whether an operation has ended that a step may be waiting for.
    pub(crate) fn has_news(&self) -> bool {
        self.clients.take_news()
    }

    /// Why the load should end now, if it should. It says so once.
    pub(crate) fn take_reason_to_end_load(&mut self, now: Time) -> Option<&'static str> {
        let (ended, reason) = self.end?;
        (now >= ended + self.recover && std::mem::take(&mut self.may_end_load)).then_some(reason.text())
    }

    /// `None` while a step waits.
    pub(crate) fn next_order(
        &mut self,
        load_start: Time,
        faults: &FaultOverview,
        cluster: &mut dyn Cluster,
    ) -> Option<MoveOrder> {
        let now = cluster.now();
        if self.is_over() {
            return None;
        }
        if let Some(reason) = self.reason_to_stop(now.since(load_start), cluster) {
            return Some(MoveOrder::End(self.stop(reason, now)));
        }
        let current = match &mut self.current {
            Some(current) => current,
            none => {
                let clients = Arc::clone(&self.clients);
                let replicas = std::mem::take(&mut self.replicas);
                none.insert(RunningMove::new(self.upcoming.pop_front()?, clients, replicas, self.limits, now))
            }
        };
        loop {
            match current.advance(&mut self.injections, faults, cluster) {
                StepResult::Advanced => {}
                StepResult::Waiting => return None,
                StepResult::Order(order) => return Some(order),
                StepResult::MoveOver => return Some(MoveOrder::End(self.end_move(None, now))),
                StepResult::Stop(reason) => return Some(MoveOrder::End(self.stop(reason, now))),
            }
        }
    }

    fn reason_to_stop(&self, elapsed: Duration, cluster: &dyn Cluster) -> Option<MoveStop> {
        if self.current.is_none() && self.upcoming.is_empty() {
            Some(MoveStop::NoneLeft)
        } else if elapsed.saturating_add(self.recover) >= self.limits.load {
            Some(MoveStop::OutOfTime)
        } else if !cluster.stopped_by_damage().is_empty() {
            Some(MoveStop::Damage)
        } else {
            None
        }
    }

    fn end_move(&mut self, stop: Option<MoveStop>, now: Time) -> MoveEnd {
        let current = self.current.take();
        let fault_ids = Vec::from_iter(current.iter().flat_map(RunningMove::fault_ids));
        let record = current.as_ref().map(|current| MoveRecord { stop, ..current.record(now) });
        self.replicas = current.map(|current| current.replicas).unwrap_or_default();
        MoveEnd {
            record,
            missed: fault_ids.iter().filter_map(|id| self.injections.remove(id)).collect(),
            fault_ids,
            stop,
        }
    }

    /// Ends the current move and drops the others.
    pub(crate) fn stop(&mut self, reason: MoveStop, now: Time) -> MoveEnd {
        self.end.get_or_insert((now, reason));
        self.upcoming.clear();
        self.clients.admit_all();
        // A write could repair the difference before the end of the run has seen it.
        if reason == MoveStop::ReplicasDiffer {
            self.clients.set_access(ClientAccess::None);
        }
        let missed = std::mem::take(&mut self.injections).into_values().collect();
        MoveEnd { missed, ..self.end_move(Some(reason), now) }
    }
}
