//! Carries out the orders of a plan's moves.

use std::collections::BTreeSet;
use std::sync::Arc;

use base::NodeId;
use sut::RunError;

use super::{ActiveFault, FaultScheduler};
use crate::backend::interface::Cluster;
use crate::backend::journal::Journal;
use crate::faults::moves::{FaultOverview, MoveEnd, MoveOrder, MoveSequence};
use crate::run_folder::move_record::{MoveRecord, MoveStop};

impl FaultScheduler {
    /// If the plan has moves, the filter that the load must pass. Without it, each wait for operations
    /// lasts until its limit.
    pub fn operation_filter(&self) -> Option<Arc<dyn load::OperationFilter>> {
        self.moves.as_ref().map(MoveSequence::filter)
    }

    /// Whether a move keeps the clients from writing.
    pub fn withholds_writes(&self) -> bool {
        self.moves.as_ref().is_some_and(MoveSequence::withholds_writes)
    }

    /// Takes all steps that need not wait.
    pub(super) fn advance_moves(
        &mut self,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        while let Some(order) = self.next_order(cluster) {
            match order {
                MoveOrder::Begin(injection) => match injection.spec.trigger.clone() {
                    _ if self.awaits_scrape(&injection.spec, cluster) => self.postpone(injection, None, cluster.now()),
                    Some(trigger) => self.arm(injection, trigger, cluster, journal),
                    None => self.begin_fault(injection, None, cluster, journal)?,
                },
                MoveOrder::Heal(ids) => self.heal_now(&ids, cluster, journal)?,
                MoveOrder::Probe(nodes) => self.down_limit.probe(nodes, cluster.now()),
                MoveOrder::End(end) => self.end_move(end, cluster, journal)?,
            }
        }
        Ok(())
    }

    /// Ends the moves, and returns what is left of them.
    pub(super) fn stop_moves(&mut self, cluster: &dyn Cluster) -> Option<MoveEnd> {
        let moves = self.moves.as_mut().filter(|moves| !moves.is_over())?;
        Some(moves.stop(MoveStop::LoadEnded, cluster.now()))
    }

    pub(super) fn end_move(
        &mut self,
        end: MoveEnd,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        self.heal_now(&end.fault_ids, cluster, journal)?;
        // That is a correct reaction, which a plan cannot foresee.
        if end.stop == Some(MoveStop::Damage) {
            let mut ids = end.fault_ids.iter().copied().chain(end.missed.iter().map(|injection| injection.id));
            ids.try_for_each(|id| journal.make_optional(id))?;
        }
        let reason = end.stop.map_or("an earlier step of its move had not succeeded", MoveStop::text);
        let why = format!("it was skipped, because {reason}");
        end.missed.iter().try_for_each(|injection| self.record_missed(injection, &why, cluster.now(), journal))?;
        if let Some(record) = end.record {
            journal.folder().append(MoveRecord::FILE)?.push(&record)?;
        }
        Ok(())
    }

    fn next_order(&mut self, cluster: &mut dyn Cluster) -> Option<MoveOrder> {
        let isolated = self.open.values().flat_map(isolated_nodes);
        let overview = FaultOverview {
            open: self.open.keys().copied().collect(),
            armed: self.events.waiting().iter().map(|injection| injection.id).collect(),
            postponed: self.transitions.iter().filter(|it| it.begins).map(|it| it.injection.id).collect(),
            away: BTreeSet::from_iter(isolated.chain(self.down_nodes()).chain(self.nodes_in_restart())),
            unready: self.down_limit.unready_nodes(),
            has_rolling_restart: self.open.values().any(|open| open.restart.is_some()),
        };
        self.moves.as_mut()?.next_order(self.start?, &overview, cluster)
    }

    fn heal_now(&mut self, ids: &[u32], cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let (own, others) = self.transitions.drain(..).partition(|it| ids.contains(&it.injection.id));
        self.transitions = others;
        for postponed in own.iter().filter(|transition| transition.begins) {
            self.record_missed(&postponed.injection, "its move had gone on without it", cluster.now(), journal)?;
        }
        ids.iter().try_for_each(|id| self.end_fault(*id, cluster, journal))
    }
}

fn isolated_nodes(open: &ActiveFault) -> Vec<NodeId> {
    let spec = &open.fault.spec;
    if spec.kind_name() != fault::PARTITION.name || spec.flows().is_some() || spec.effect.divides_quorum() {
        return Vec::new();
    }
    // The record has both sides if they are equally large.
    let mut nodes = Vec::from_iter(open.record.nodes.iter().filter_map(|node| node.parse().ok()));
    if let Some(named) = spec.target.named_nodes() {
        nodes.retain(|node| named.contains(node));
    }
    nodes
}
