//! The [`Backend`] interface: where programs run, with their files, network, clock and faults.
//!
//! A backend starts the nodes and then lets the runner drive it through two further traits. The
//! [`FaultScheduler`](crate::FaultScheduler) applies faults to its [`Cluster`], and the
//! [`PhaseRunner`](crate::PhaseRunner) sends the load through its [`Stages`]. It may use threads
//! for them, or do one after another in virtual time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use base::{ByzantineModes, NodeId, Time};
use fault::{FaultAction, FaultSpec, Injection, PacketCounters, Trigger, TriggerHit};
use history::{AdminAction, AdminOperation, Answer};
use load::Stage;
use sut::{LinkCounters, MemberStep, RunError};

use crate::backend::fault_support::Unsupported;
use crate::backend::journal::Journal;
use crate::backend::snapshot_cache::CachedSnapshot;
use crate::backend::startup::NotReady;
use crate::extension::command_host::CommandHost;
use crate::extension::scrape::ScrapeSender;
use crate::plan::RunPlan;
use crate::run_folder::calls::CallLog;
use crate::run_folder::end_record::EndRecord;
use crate::run_folder::event::Event;
use crate::run_folder::node_text::error_excerpt;
use crate::run_folder::record::LeaderRecord;
use crate::stop::Stop;

/// Runs the nodes of a system. The runner assumes nothing about where they are.
pub trait Backend {
    /// Runs a plan from the start of its nodes to the final reads, and stops the nodes however it
    /// ends. The backend
    ///
    /// - takes the faults that it cannot inject out of the plan ([`leave_out`](crate::leave_out));
    /// - announces the run with [`Journal::started`];
    /// - records the operations in `history/` of the journal's folder;
    /// - keeps or copies each node's log in `nodes/NAME/log` there.
    ///
    /// # Errors
    /// If the nodes do not come up, the load engine fails, or the user stops the run.
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError>;

    /// The disks after a first start, if the run is to begin with those. It then finds their path in
    /// [`Fixture::restore`](sut::Fixture::restore).
    ///
    /// # Errors
    /// If they must be made, and the first start fails.
    fn saved_start(
        &self,
        _plan: &mut RunPlan,
        _stop: &Stop,
        _emit: &mut dyn FnMut(&Event),
    ) -> Result<Option<CachedSnapshot>, RunError> {
        Ok(None)
    }
}

/// An observation that shows whether a fault action took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEvidence {
    /// The observation in words.
    pub text: String,
    /// Whether it confirms the action.
    pub holds: bool,
    /// Whether the run has ended an operator's action before that was done.
    pub is_cut_off: bool,
    /// How long the fault has gone on only because the cluster had not started its nodes again.
    pub restart_wait: Option<Duration>,
    /// The node of which the kernel has killed a process for lack of memory.
    pub memory_kill: Option<NodeId>,
}

impl FaultEvidence {
    /// An observation, and whether it confirms the action.
    pub fn new(holds: bool, text: impl Into<String>) -> FaultEvidence {
        FaultEvidence { text: text.into(), holds, is_cut_off: false, restart_wait: None, memory_kill: None }
    }

    /// The evidence of a SIGTERM to this many processes of a node.
    pub fn terminated(node: NodeId, processes: usize) -> FaultEvidence {
        let what = if processes > 0 { "got SIGTERM" } else { "was not running" };
        FaultEvidence::new(processes > 0, format!("{node} {what}"))
    }

    /// The evidence that a node's disk has failed this many system calls.
    pub fn disk_errors(node: NodeId, count: u64) -> FaultEvidence {
        let calls = if count == 1 { "1 call".into() } else { format!("{count} calls") };
        FaultEvidence::new(count > 0, format!("{node}: {calls} failed with an I/O error"))
    }

    /// The evidence that the kernel has killed this many processes of a node for lack of memory.
    pub fn memory_kills(node: NodeId, count: u64) -> FaultEvidence {
        let processes = if count == 1 { "a process".into() } else { format!("{count} processes") };
        let text = format!("the kernel killed {processes} of {node} for lack of memory");
        FaultEvidence { memory_kill: Some(node), ..FaultEvidence::new(true, text) }
    }

    /// The evidence of an operator's action, from its result.
    pub fn action(node: NodeId, name: &str, result: Result<String, String>) -> FaultEvidence {
        match result {
            Ok(_) => FaultEvidence::new(true, format!("{node} has carried out `{name}`")),
            Err(why) => FaultEvidence::new(false, format!("`{name}` failed on {node}: {}", error_excerpt(&why))),
        }
    }

    /// The evidence of an action that was still going on when its fault ended.
    pub fn cut_off_action(node: NodeId, name: &str) -> FaultEvidence {
        let text = format!("`{name}` was cut off on {node}, because it took longer than its fault; raise `lasts`");
        FaultEvidence { is_cut_off: true, ..FaultEvidence::new(false, text) }
    }

    /// The evidence of an action that has failed because its node has ended. That is an effect.
    pub fn exit_during_action(node: NodeId, name: &str) -> FaultEvidence {
        FaultEvidence::new(true, format!("{node} ended by itself during `{name}`"))
    }

    /// The evidence of a kill that finds one of a node's programs dead. The restart must not hide
    /// that.
    pub fn program_had_ended(node: NodeId, program: &str, exit: &str) -> FaultEvidence {
        FaultEvidence::new(false, format!("the program `{program}` of {node} had already ended with {exit}"))
    }
}

/// A fault whose target has been resolved to nodes.
#[derive(Clone, Debug)]
pub struct ResolvedFault {
    /// Its number in the schedule.
    pub id: u32,
    /// Its kind and options.
    pub spec: FaultSpec,
    /// Its actions.
    pub actions: Vec<FaultAction>,
}

impl ResolvedFault {
    /// The nodes that it names without acting on them, which `Resume` stands for.
    pub fn named(&self) -> Vec<NodeId> {
        self.nodes(|action| matches!(action, FaultAction::Resume(_)))
    }

    /// The name of its action, if it is an operator's action that the system has.
    pub fn operator_action(&self, system: &sut::System) -> Option<String> {
        self.spec.effect.mechanism()?.downcast_ref::<fault::OperatorAction>()?.choose(system.actions(), self.id)
    }

    /// The nodes whose disks it fails.
    pub fn failing_disks(&self) -> Vec<NodeId> {
        self.nodes(|action| self.spec.effect.fails_disks() && matches!(action, FaultAction::Machine { .. }))
    }

    /// The nodes that it kills.
    pub fn killed(&self) -> Vec<NodeId> {
        self.nodes(|action| matches!(action, FaultAction::Kill(_)))
    }

    /// The nodes that it affects: those whose processes change, or the smaller side of a partition.
    pub fn affected(&self) -> Vec<NodeId> {
        affected_nodes(&self.actions)
    }

    /// The nodes of the actions that satisfy a condition.
    pub fn nodes(&self, condition: impl Fn(&FaultAction) -> bool) -> Vec<NodeId> {
        self.actions.iter().filter(|action| condition(action)).filter_map(FaultAction::node).collect()
    }
}

fn affected_nodes(actions: &[FaultAction]) -> Vec<NodeId> {
    let mut touched: BTreeMap<NodeId, usize> = BTreeMap::new();
    for action in actions {
        let ends = action.link_faults().into_iter().flat_map(|(link, _)| [link.from, link.to]);
        ends.chain(action.node()).for_each(|node| *touched.entry(node).or_default() += 1);
    }
    // Each node of the smaller side loses more links than each of the larger.
    let max_count = touched.values().max().copied().unwrap_or(0);
    touched.into_iter().filter(|(_, count)| *count == max_count).map(|(node, _)| node).collect()
}

/// The evidence of a healed fault; `None` while it is still being healed.
pub type HealResult = Result<Option<Vec<FaultEvidence>>, RunError>;

/// The evidence text for a node's current Byzantine behaviour.
pub fn describe_byzantine(node: NodeId, modes: ByzantineModes) -> String {
    if modes.is_empty() { format!("{node} is honest again") } else { format!("{node} lies: {modes}") }
}

/// The traffic on each directed link since the start.
pub type Traffic = BTreeMap<(NodeId, NodeId), LinkCounters>;

/// What packet rules have done on each directed link since the start.
pub type PacketTraffic = BTreeMap<(NodeId, NodeId), PacketCounters>;

/// The running nodes, as the fault scheduler controls and observes them. The first five methods are
/// required.
pub trait Cluster {
    /// The run's clock.
    fn now(&self) -> Time;

    /// How many nodes the system has.
    fn nodes(&self) -> usize;

    /// Applies the actions, and returns evidence for each action on a process or a machine. The
    /// evidence for links comes from [`traffic`](Cluster::traffic).
    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence>;

    /// Starts an admin operation, which may be abandoned at `deadline`. Only one is pending at a
    /// time.
    fn administer(&mut self, action: AdminAction, deadline: Time);

    /// Takes the result of the pending admin operation, once it is complete.
    fn take_admin_result(&mut self) -> Option<AdminOperation>;

    // Links: the evidence for network faults.

    /// The traffic on the links so far.
    fn traffic(&mut self) -> Traffic {
        Traffic::new()
    }

    /// The packets that were duplicated, reordered or limited in bandwidth so far.
    fn packet_traffic(&mut self) -> PacketTraffic {
        PacketTraffic::new()
    }

    /// Whether the backend routes every message. A link fault then counts as effective even if the
    /// link had no traffic.
    fn routes_messages(&self) -> bool {
        false
    }

    /// The nodes that have stopped after damage to their files. They count as down.
    fn stopped_by_damage(&self) -> Vec<NodeId> {
        Vec::new()
    }

    // The leader, for faults that aim at it.

    /// The current leader. A node that a fault has killed or paused does not count.
    fn leader(&mut self) -> Option<NodeId> {
        None
    }

    /// Whether it is worth waiting for a leader when there is none.
    fn expects_leader(&self) -> bool {
        true
    }

    /// Takes the changes of leader since the last call.
    fn leader_changes(&mut self) -> Vec<LeaderRecord> {
        Vec::new()
    }

    /// Sends no periodic probes to these nodes, until the next call. Returns false while one is still pending.
    fn suspend_probes(&mut self, _nodes: &BTreeSet<NodeId>) -> bool {
        true
    }

    // Capabilities.

    /// Gets ready for a fault that the plan does not list, or returns why it cannot be injected.
    fn prepare_fault(&mut self, _injection: &Injection) -> Option<Unsupported> {
        Some(Unsupported::new("this testbed injects only the faults of the plan", "choose another `testbed`"))
    }

    /// Injects a fault that needs more than its actions, after those were applied. `None` if the
    /// backend has no mechanism for it. See [`FaultMechanisms`](crate::FaultMechanisms).
    fn inject_fault(&mut self, _fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        None
    }

    /// As [`FaultMechanism::is_in_force`](crate::FaultMechanism::is_in_force).
    fn is_in_force(&self, _fault: &ResolvedFault) -> Option<bool> {
        Some(true)
    }

    /// Heals what [`inject_fault`](Cluster::inject_fault) did.
    ///
    /// # Errors
    /// As [`FaultMechanism::heal`](crate::FaultMechanism::heal).
    fn heal_fault(&mut self, _fault: &ResolvedFault) -> HealResult {
        Ok(Some(Vec::new()))
    }

    /// Without this capability a rolling restart kills its nodes, and a node is ready as soon as it
    /// has started.
    fn as_restartable(&mut self) -> Option<&mut dyn Restartable> {
        None
    }

    /// Without this capability faults can only wait for a change of leader or for a log line.
    fn as_event_source(&mut self) -> Option<&mut dyn EventSource> {
        None
    }

    /// Without this capability the plan can have no tests, and no command after a restart.
    fn as_command_host(&mut self) -> Option<&mut dyn CommandHost> {
        None
    }

    /// Without this capability the nodes' own metrics cannot be read.
    fn as_scrape_sender(&mut self) -> Option<&mut dyn ScrapeSender> {
        None
    }

    /// Without this capability only the system's own client can change its members.
    fn as_member_caller(&mut self) -> Option<&mut dyn MemberCaller> {
        None
    }

    /// Without this capability the replicas are compared only at the end of a run.
    fn as_replica_reader(&mut self) -> Option<&mut dyn ReplicaReader> {
        None
    }

    /// The calls between the nodes so far, if the backend sees them.
    fn call_log(&self) -> Option<Rc<RefCell<CallLog>>> {
        None
    }
}

/// A [`Cluster`] that can make the calls by which nodes join and leave, one at a time.
pub trait MemberCaller {
    /// Begins the call of a step. An earlier one is dropped.
    fn begin_member_call(&mut self, step: MemberStep);

    /// Advances that call without blocking. `None` until it has its output or its error.
    fn poll_member_call(&mut self) -> Option<Result<String, String>>;
}

/// A [`Cluster`] whose replicas can be read during the load.
pub trait ReplicaReader {
    /// Begins to read the copy of each node that has one. Earlier reads are dropped.
    fn begin_replica_reads(&mut self);

    /// The same for their logs. Returns whether any node has one.
    fn begin_log_reads(&mut self) -> bool {
        false
    }

    /// Advances those reads without blocking. `None` until each has its listing or its error.
    fn poll_replica_reads(&mut self) -> Option<Vec<(NodeId, Result<String, String>)>>;
}

/// A [`Cluster`] whose nodes can be stopped gracefully, upgraded, and probed for readiness.
pub trait Restartable {
    /// Begins to stop a node gracefully.
    fn begin_stop(&mut self, node: NodeId) -> Vec<FaultEvidence>;

    /// Whether a node that is being stopped still has a process.
    fn has_process(&mut self, node: NodeId) -> bool;

    /// Starts a node that was stopped, with this binary from now on; for a container, `bin` is an image.
    /// Kills what is left of it first.
    fn start_again(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence>;

    /// Advances a readiness probe of a node without blocking. `None` while it is pending; the next
    /// call after a result sends a new one.
    fn poll_readiness(&mut self, node: NodeId) -> Option<Result<(), NotReady>>;

    /// How a node has ended by itself, unless a fault holds it down.
    fn own_exit(&mut self, _node: NodeId) -> Option<crate::backend::logs::NodeExit> {
        None
    }
}

/// Uses the cluster's capability if it has one. Otherwise a stop is a kill, and a node is ready as
/// soon as it has started.
impl Restartable for dyn Cluster + '_ {
    fn begin_stop(&mut self, node: NodeId) -> Vec<FaultEvidence> {
        match self.as_restartable() {
            Some(cluster) => cluster.begin_stop(node),
            None => self.apply(&[FaultAction::Kill(node)]),
        }
    }

    fn has_process(&mut self, node: NodeId) -> bool {
        self.as_restartable().is_some_and(|cluster| cluster.has_process(node))
    }

    fn start_again(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        if let Some(cluster) = self.as_restartable() {
            return cluster.start_again(node, bin);
        }
        let mut evidence = self.apply(&[FaultAction::Start(node)]);
        if bin.is_some() {
            evidence.push(FaultEvidence::new(false, format!("the binary of {node} cannot be replaced here")));
        }
        evidence
    }

    fn poll_readiness(&mut self, node: NodeId) -> Option<Result<(), NotReady>> {
        self.as_restartable().map_or(Some(Ok(())), |cluster| cluster.poll_readiness(node))
    }
}

/// A [`Cluster`] that sees events inside its nodes, at which faults can begin.
pub trait EventSource {
    /// Starts to watch for the event of a fault. Returns false if the backend cannot see it; the
    /// scheduler then watches the leader and the logs itself.
    fn watch(&mut self, id: u32, trigger: &Trigger) -> bool;

    /// Stops watching for the event of a fault.
    fn unwatch(&mut self, id: u32);

    /// Takes an event that a fault was waiting for. The nodes stay suspended until it is taken.
    fn take_event(&mut self) -> Option<TriggerHit>;
}

/// Sends the load and advances time, as the phases of a run require.
pub trait Stages {
    /// Begins a phase other than the load phase.
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError>;

    /// Begins the measured load, and the fault schedule with it.
    fn begin_load(&mut self) -> Result<(), RunError>;

    /// Passes the values of a workload's setup to the load agents, if there are any. They have not
    /// started yet.
    fn share_setup(&mut self, _values: &history::Datum) {}

    /// Marks the start and the end of `workload.preload`, which belongs to the start of the nodes.
    fn set_preloading(&mut self, _is_on: bool) {}

    /// Runs a stage to its end. If the stage is a list of operations, returns the answer to each.
    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError>;

    /// The run's clock.
    fn now(&self) -> Time;

    /// The index of the workload's next operation.
    fn next_index(&self) -> u64;

    /// Leaves the operations of later stages out of the history.
    fn stop_recording(&mut self);

    /// Pauses or resumes the recording. Returns false if the backend cannot, and then the final reads
    /// wait for no late write.
    fn set_recording(&mut self, _is_on: bool) -> bool {
        false
    }

    /// Sends a node's readiness probe once, and waits for it at most this long. A failed probe is the
    /// inner `Err`. By default a node is ready as soon as it has started.
    fn probe_readiness(&mut self, _node: NodeId, _limit: Duration) -> Result<Result<(), NotReady>, RunError> {
        Ok(Ok(()))
    }

    /// The nodes that have stopped after damage to their files. The end of the run does not wait for them.
    fn stopped_by_damage(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Waits until every fault is healed and every admin operation is complete.
    fn wait_healed(&mut self) -> Result<(), RunError>;

    /// Lets time pass without load.
    fn idle(&mut self, span: Duration) -> Result<(), RunError>;

    /// Makes the call that lists a node's own copy of the data. `None` if the node is no replica.
    fn read_replica(&mut self, _node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        Ok(None)
    }

    /// The same for the entries of its log.
    fn read_replica_log(&mut self, _node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        Ok(None)
    }

    /// Carries out an operator's action on a node, and waits for it. `None` if the backend cannot.
    fn run_action(&mut self, _name: &str, _node: NodeId) -> Result<Option<Result<String, String>>, RunError> {
        Ok(None)
    }

    /// Stores the outcome of the final reads and the probes.
    fn ended(&mut self, record: EndRecord) -> Result<(), RunError>;

    /// From now on an interrupt lets the operations in flight finish, and later stages still run.
    fn stop_gracefully(&mut self) {}

    /// Whether the run was stopped early.
    fn is_stopped(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use fault::LinkRule;

    use super::*;

    #[test]
    fn a_partition_affects_its_smaller_side() {
        let cut = |from: u16, to: u16| FaultAction::Link { from: NodeId(from), to: NodeId(to), rule: LinkRule::CLEAR };
        let minority = [cut(0, 2), cut(0, 3), cut(0, 4), cut(1, 2), cut(1, 3), cut(1, 4)];
        assert_eq!(affected_nodes(&minority), [NodeId(0), NodeId(1)]);
        assert_eq!(affected_nodes(&[FaultAction::Kill(NodeId(3))]), [NodeId(3)]);
    }
}
