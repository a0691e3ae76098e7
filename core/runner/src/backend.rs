//! The [`Backend`] interface: where programs run, with their files, network, clock and faults.
//!
//! A backend starts the nodes and then lets the runner drive it through two further traits. The
//! [`FaultScheduler`](crate::FaultScheduler) applies faults to its [`Cluster`], and the
//! [`PhaseRunner`](crate::PhaseRunner) sends the load through its [`Stages`]. It may use threads
//! for them, or do one after another in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{ByzantineModes, NodeId, Time};
use fault::{CommandFault, FaultAction, FileDamage, PacketCounters, Trigger, TriggerHit};
use history::{AdminAction, AdminOperation, Answer};
use load::Stage;
use sut::{LinkCounters, RunError};

use crate::end_record::EndRecord;
use crate::journal::Journal;
use crate::plan::RunPlan;
use crate::record::LeaderRecord;
use crate::startup::NotReady;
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
}

/// An observation that shows whether a fault action took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FaultEvidence {
    /// The observation in words.
    pub text: String,
    /// Whether it confirms the action.
    pub holds: bool,
}

impl FaultEvidence {
    /// An observation, and whether it confirms the action.
    pub fn new(holds: bool, text: impl Into<String>) -> FaultEvidence {
        FaultEvidence { text: text.into(), holds }
    }

    /// The evidence of a SIGTERM to this many processes of a node.
    pub fn terminated(node: NodeId, processes: usize) -> FaultEvidence {
        let what = if processes > 0 { "got SIGTERM" } else { "was not running" };
        FaultEvidence::new(processes > 0, format!("{node} {what}"))
    }

    /// The evidence of a kill that finds one of a node's programs dead. The restart must not hide
    /// that.
    pub fn program_had_ended(node: NodeId, program: &str, exit: &str) -> FaultEvidence {
        FaultEvidence::new(false, format!("the program `{program}` of {node} had already ended with {exit}"))
    }
}

/// The evidence text for a node's current Byzantine behaviour.
pub fn describe_byzantine(node: NodeId, lies: ByzantineModes) -> String {
    if lies.is_empty() { format!("{node} is honest again") } else { format!("{node} lies: {lies}") }
}

/// The traffic on each directed link since the start.
pub type Traffic = BTreeMap<(NodeId, NodeId), LinkCounters>;

/// What packet rules have done on each directed link since the start.
pub type PacketTraffic = BTreeMap<(NodeId, NodeId), PacketCounters>;

/// The running nodes, as the fault scheduler controls and observes them.
pub trait Cluster {
    /// The run's clock.
    fn now(&self) -> Time;

    /// How many nodes the system has.
    fn nodes(&self) -> usize;

    /// Applies the actions, and returns evidence for each action on a process or a machine. The
    /// evidence for links comes from [`traffic`](Cluster::traffic).
    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence>;

    /// Begins to stop a node gracefully. By default it is killed.
    fn terminate(&mut self, node: NodeId) -> Vec<FaultEvidence> {
        self.apply(&[FaultAction::Kill(node)])
    }

    /// Whether a node that was [terminated](Cluster::terminate) still has a process.
    fn is_stopping(&mut self, _node: NodeId) -> bool {
        false
    }

    /// Starts a node that was terminated, with this binary from now on. Kills what is left of it
    /// first.
    fn restart(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        let mut evidence = self.apply(&[FaultAction::Start(node)]);
        evidence
            .extend(bin.map(|_| FaultEvidence::new(false, format!("the binary of {node} cannot be replaced here"))));
        evidence
    }

    /// Advances a readiness probe of a node without blocking. `None` while it is pending; the next
    /// call after a result sends a new one.
    fn poll_ready(&mut self, _node: NodeId) -> Option<Result<(), NotReady>> {
        Some(Ok(()))
    }

    /// Starts to inject a fault into these nodes with the plan's commands, without blocking.
    fn inject_by_commands(&mut self, _id: u32, _fault: &CommandFault, _nodes: &[NodeId]) {}

    /// Starts to heal that fault. It is called again until it returns the fault's evidence.
    ///
    /// # Errors
    /// If a node stays broken. The run must not break further ones.
    fn heal_by_commands(&mut self, _id: u32) -> Result<Option<Vec<FaultEvidence>>, RunError> {
        Ok(Some(vec![FaultEvidence::new(false, "no command can reach these nodes")]))
    }

    /// Discards the unsynced writes of nodes that were just killed, and returns the evidence. A
    /// backend on which every kill does that returns nothing.
    fn cut_power(&mut self, _nodes: &[NodeId]) -> Vec<FaultEvidence> {
        Vec::new()
    }

    /// Damages one file of a node that was just killed, and returns the evidence.
    fn damage_file(&mut self, node: NodeId, _damage: &FileDamage) -> FaultEvidence {
        FaultEvidence::new(false, format!("the files of {node} cannot be damaged here"))
    }

    /// Makes the disks of exactly these nodes fail, and returns the evidence.
    fn fail_disks(&mut self, _nodes: &BTreeSet<NodeId>) -> Vec<FaultEvidence> {
        Vec::new()
    }

    /// How many system calls of a node have failed with a disk error.
    fn disk_errors(&self, _node: NodeId) -> u64 {
        0
    }

    /// Makes exactly these nodes Byzantine, each in the given modes, and returns the evidence.
    fn set_byzantine(&mut self, _nodes: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence> {
        vec![FaultEvidence { text: "nodes cannot be made to lie here".into(), holds: false }]
    }

    /// How many Byzantine messages were sent so far, and how many of them a receiver acted on.
    fn byzantine_counts(&mut self) -> (u64, u64) {
        (0, 0)
    }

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

    /// Starts to watch for the event of a fault. Returns false if the backend cannot see it; the
    /// scheduler then watches the leader and the logs itself.
    fn arm(&mut self, _id: u32, _trigger: &Trigger) -> bool {
        false
    }

    /// Stops that.
    fn disarm(&mut self, _id: u32) {}

    /// Takes an event that a fault was waiting for. The nodes do not continue before that.
    fn take_trigger_hit(&mut self) -> Option<TriggerHit> {
        None
    }

    /// Starts an admin operation, which may be abandoned at `deadline`. Only one is pending at a
    /// time.
    fn administer(&mut self, action: AdminAction, deadline: Time);

    /// Takes the result of the pending admin operation, once it is complete.
    fn take_admin_result(&mut self) -> Option<AdminOperation>;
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

    /// Runs a stage to its end. If the stage is a list of operations, returns the answer to each.
    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError>;

    /// The run's clock.
    fn now(&self) -> Time;

    /// The index of the workload's next operation.
    fn next_index(&self) -> u64;

    /// Leaves the operations of later stages out of the history.
    fn stop_recording(&mut self);

    /// Waits until every fault is healed and every admin operation is complete.
    fn wait_healed(&mut self) -> Result<(), RunError>;

    /// Lets time pass without load.
    fn idle(&mut self, span: Duration) -> Result<(), RunError>;

    /// Stores the outcome of the final reads and the probes.
    fn ended(&mut self, record: EndRecord) -> Result<(), RunError>;

    /// Whether the run was stopped early.
    fn is_stopped(&self) -> bool {
        false
    }
}
