//! The [`Backend`] interface: where programs run, with their files, network, clock and faults.
//!
//! A backend starts the nodes and then lets the runner drive it through two further traits. The
//! [`FaultScheduler`](crate::FaultScheduler) applies faults to its [`Cluster`], and the
//! [`PhaseRunner`](crate::PhaseRunner) sends the load through its [`Stages`]. It may use threads for
//! them, or do one after another in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Lies, NodeId, Time};
use fault::FaultAction;
use history::{Action, AdminOperation, Answer};
use load::Stage;
use sut::{LinkCounters, RunError};

use crate::end_record::EndRecord;
use crate::journal::Journal;
use crate::plan::RunPlan;
use crate::record::LeaderRecord;
use crate::stop::Stop;

/// Runs the nodes of a system. The runner assumes nothing about where they are.
pub trait Backend {
    /// Runs a plan from the start of its nodes to the final reads, and stops the nodes however it
    /// ends. The backend
    ///
    /// - takes the faults that it cannot inject out of the plan ([`leave_out`](crate::leave_out));
    /// - records the operations in `history/` of the journal's folder;
    /// - keeps or copies each node's log in `nodes/NAME/log` there.
    ///
    /// # Errors
    /// If the nodes do not come up, the load engine fails, or the user stops the run.
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError>;
}

/// What was seen of a change after it was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEvidence {
    /// In words.
    pub text: String,
    /// Whether it is as it should be.
    pub holds: bool,
}

/// In which ways a node lies by now.
pub fn describe_lies(node: NodeId, lies: Lies) -> String {
    if lies.is_empty() { format!("{node} is honest again") } else { format!("{node} lies: {lies}") }
}

/// What passed over each directed link since the start.
pub type Traffic = BTreeMap<(NodeId, NodeId), LinkCounters>;

/// What can be done to a system where it runs, and what can be seen of it there.
pub trait Cluster {
    /// The run's clock.
    fn now(&self) -> Time;

    /// How many nodes the system has.
    fn nodes(&self) -> usize;

    /// Makes the changes. Says what is seen of each change to a process or a machine; links show
    /// theirs in [`traffic`](Cluster::traffic).
    fn change(&mut self, changes: &[FaultAction]) -> Vec<FaultEvidence>;

    /// Takes from the disks of nodes that were just killed what was not durable. Says what is seen
    /// of that; nothing where every kill does it.
    fn cut_power(&mut self, _nodes: &[NodeId]) -> Vec<FaultEvidence> {
        Vec::new()
    }

    /// From now on the disks of these nodes fail, and no others. Says what is seen of that.
    fn fail_disks(&mut self, _nodes: &BTreeSet<NodeId>) -> Vec<FaultEvidence> {
        Vec::new()
    }

    /// How many calls have failed on a node because its disk did.
    fn disk_errors(&self, _node: NodeId) -> u64 {
        0
    }

    /// From now on these nodes lie, each in its ways, and no others. Says what is seen of that.
    fn lie(&mut self, _liars: &BTreeMap<NodeId, Lies>) -> Vec<FaultEvidence> {
        vec![FaultEvidence { text: "nodes cannot be made to lie here".into(), holds: false }]
    }

    /// How many lies were told so far, and on how many of them somebody acted.
    fn lies(&mut self) -> (u64, u64) {
        (0, 0)
    }

    /// What passed over the links so far.
    fn traffic(&mut self) -> Traffic {
        Traffic::new()
    }

    /// Whether every message passes through our hands: then a rule of a link holds even if nobody
    /// sends anything over it.
    fn carries_messages(&self) -> bool {
        false
    }

    /// Who leads, as far as anybody can see. A node that a fault has stopped does not.
    fn leader(&mut self) -> Option<NodeId> {
        None
    }

    /// Whether it is worth waiting for a leader when there is none.
    fn expects_leader(&self) -> bool {
        true
    }

    /// Who was seen to take the lead since this was last asked.
    fn elected(&mut self) -> Vec<LeaderRecord> {
        Vec::new()
    }

    /// Asks the system for something, as its operator would. One action at a time; `limit` is when
    /// it may be given up.
    fn administer(&mut self, action: Action, limit: Time);

    /// What came of it, once.
    fn administered(&mut self) -> Option<AdminOperation>;
}

/// The load and the passing of time, for the phases of a run.
pub trait Stages {
    /// A phase begins that is not the load.
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError>;

    /// The load that counts begins, and the schedule of faults with it.
    fn begin_load(&mut self) -> Result<(), RunError>;

    /// Runs a stage to its end. Returns the answer to each entry of a list.
    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError>;

    /// The run's clock.
    fn now(&self) -> Time;

    /// The index of the workload's next operation.
    fn next_index(&self) -> u64;

    /// Leaves the operations of later stages out of the history.
    fn stop_recording(&mut self);

    /// Returns when every fault is over and healed, and the operator is done.
    fn wait_healed(&mut self) -> Result<(), RunError>;

    /// Lets time pass while nobody asks anything.
    fn idle(&mut self, span: Duration) -> Result<(), RunError>;

    /// Stores what came of the final reads and the probes.
    fn ended(&mut self, record: EndRecord) -> Result<(), RunError>;

    /// Whether the run ends before its time.
    fn is_stopped(&self) -> bool {
        false
    }
}
