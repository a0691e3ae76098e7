//! The mechanism of `flip-bit` and `truncate-file`: damages one file of each node that was just
//! killed. Once such a node has opened that file it may stop, as long as another one is left.

use std::path::{Path, PathBuf};

use base::NodeId;
use fault::FileDamage;
use history::{History, NIL};
use report::{Finding, FindingKind};
use runner::logs::{NodeExit, check_node};
use runner::{FaultEvidence, FaultMechanism, ResolvedFault};
use tracer::DamageScope;

use super::VirtualCluster;

/// How many of the clients' values are looked for in the files.
const MAX_NUMBERS: usize = 1_000;

pub(super) struct DamagedFiles;

impl FaultMechanism<VirtualCluster<'_>> for DamagedFiles {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let damage = fault.spec.effect.damages_file()?;
        Some(fault.killed().into_iter().map(|node| cluster.damage_file(node, damage)).collect())
    }
}

impl VirtualCluster<'_> {
    fn damage_file(&mut self, node: NodeId, damage: &FileDamage) -> FaultEvidence {
        // The damage does not excuse an earlier panic.
        let earlier = self.finding(node).filter(Finding::is_failure);
        let scope = self.damage_scope(node);
        let result = self.shared.borrow_mut().world.world_mut().map(|it| it.damage_file(node.index(), damage, &scope));
        match result.unwrap_or(Ok(None)) {
            Ok(Some(result)) => {
                if let Some(earlier) = earlier {
                    self.hidden_exits.entry(node).or_insert(earlier);
                }
                FaultEvidence::new(true, format!("{node}: {result}"))
            }
            Ok(None) => FaultEvidence::new(false, format!("{node} has no such file with data in it")),
            Err(error) => FaultEvidence::new(false, format!("a file of {node} could not be damaged: {error}")),
        }
    }

    fn damage_scope(&self, node: NodeId) -> DamageScope {
        let mut scope = DamageScope::default();
        let of_plan = self.system.node_setup(node, self.site).files;
        scope.excluded.extend(of_plan.iter().map(|(path, _)| Path::new("data").join(path)));
        let logs = runner::folder::node_logs(&self.log(node));
        scope
            .excluded
            .extend(logs.iter().filter_map(|log| log.strip_prefix(self.node_folder(node)).ok()).map(PathBuf::from));
        scope.load_start = self.shared.borrow().events.borrow().load_start.unwrap_or_default();
        scope.numbers = self.written_numbers();
        scope
    }

    /// The arguments of the acknowledged writes, or an even sample of them.
    fn written_numbers(&self) -> Vec<u64> {
        let history = History::open(&self.folder).unwrap_or_default();
        let writes = history.iter().filter(|it| it.request.function.is_mutation() && it.completion.is_answer());
        let numbers = Vec::from_iter(writes.map(|write| write.request.argument).filter(|number| *number != NIL));
        numbers.iter().copied().step_by(1 + numbers.len() / MAX_NUMBERS).collect()
    }

    /// Whether a node has met damage, and another one is left to serve.
    pub(super) fn may_stop_on_damage(&self, node: NodeId) -> bool {
        let is_left = |other| other != node && !(self.has_met_damage(other) && self.has_stopped(other));
        self.has_met_damage(node) && NodeId::all(self.running.len()).any(is_left)
    }

    fn has_met_damage(&self, node: NodeId) -> bool {
        self.shared.borrow().world.world().is_some_and(|world| world.may_have_met_damage(node.index()))
    }

    /// Before a node gets a new disk: the damage of the old one excuses what is in its logs, and nothing later.
    pub(super) fn close_damage(&mut self, node: NodeId) {
        let Some(warning) = self.finding(node).filter(|it| it.kind == FindingKind::DamageDetected) else { return };
        self.past_damage.insert(node, warning);
        for log in runner::folder::node_logs(&self.log(node)) {
            let lines = sut::log_scan::count_lines(&log).unwrap_or(0);
            self.disk_fault_lines.push((log, 0..lines + 1));
        }
    }

    /// The warning that replaces the exit or panic of a damaged node. Nothing excuses a memory error.
    pub(super) fn detected_damage(&self, node: NodeId, exit: Option<NodeExit>) -> Option<Finding> {
        let log = self.log(node);
        if !self.may_stop_on_damage(node) || check_node(node, &log, None, |_, _| true).is_some() {
            return None;
        }
        let exit = exit.or_else(|| self.has_stopped(node).then(|| NodeExit::new("repeated exits".into(), None)));
        let failure = check_node(node, &log, exit, |_, _| false).filter(Finding::is_failure)?;
        let warning = Finding::new(FindingKind::DamageDetected).with("node", node);
        let warning = warning.with("exit", failure.field("exit").unwrap_or_default());
        Some(warning.with_evidence(failure.evidence))
    }

    pub(super) fn has_stopped(&self, node: NodeId) -> bool {
        self.unexpected_exit(node).is_some() || self.supervisor.as_ref().is_some_and(|it| it.keeps_exiting(node))
    }
}
