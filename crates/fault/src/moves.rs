//! Moves: sequences of faults that advance on events, such as a new leader or some acknowledged writes.
//! Times are only their limits. `read` has their form in a plan.

mod read;

use std::collections::BTreeMap;
use std::time::Duration;

use base::NodeId;

use crate::target::FaultTarget;

pub use read::MoveSchedule;
pub(crate) use read::{MOVE_SECTION, STEP_SECTION};

/// One entry of `[[faults.moves]]`. At its end all its faults are healed, and the system must recover.
#[derive(Clone, Debug, Default)]
pub struct FaultMove {
    /// For reports.
    pub name: String,
    /// The nodes of each role. Invariant: no list is empty.
    pub roles: BTreeMap<String, Vec<NodeId>>,
    /// The role that the leader takes.
    pub leader: Option<String>,
    /// One after another.
    pub steps: Vec<MoveStep>,
}

/// A step of a [`FaultMove`].
#[derive(Clone, Debug, PartialEq)]
pub enum MoveStep {
    /// Begins the fault with this id, or lets it wait for its event.
    Begin(u32),
    /// Heals the faults with these ids.
    Heal(Vec<u32>),
    /// Waits for something, but no longer than this.
    Wait(MoveWait, Duration),
    /// Limits the clients for the rest of the move.
    Clients(ClientAccess),
}

/// What a step waits for.
#[derive(Clone, Debug, PartialEq)]
pub enum MoveWait {
    /// Its whole limit.
    Time,
    /// So many answers to new operations of a class, which were sent to this target.
    Answers(OperationClass, usize, Option<FaultTarget>),
    /// A node leads that no fault has cut off.
    Leader,
    /// The nodes that were down or cut off are ready.
    CatchUp,
    /// The faults that wait for events have begun.
    Event,
    /// The replicas hold the same data.
    Replicas,
}

/// Operations by their effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationClass {
    /// Those without any.
    Reads,
    /// All others.
    Writes,
    /// The writes that remove a key.
    Deletes,
}

/// Which operations the clients send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAccess {
    /// All of them, so both sides of a partition get some.
    #[default]
    All,
    /// None to a node that is down or cut off.
    Connected,
    /// Of those only the reads, so that no write hides a lost one.
    Reads,
    /// Only those that a wait counts.
    None,
}

impl FaultMove {
    /// The ids of its faults.
    pub fn fault_ids(&self) -> impl Iterator<Item = u32> {
        self.steps.iter().filter_map(|step| if let MoveStep::Begin(id) = step { Some(*id) } else { None })
    }

    /// Lets the leader change places with the first node of its role, if it has any role.
    pub fn assign_leader(&mut self, leader: NodeId) {
        let Some(&other) = self.leader.as_ref().and_then(|role| self.roles.get(role)?.first()) else { return };
        if self.roles.values().flatten().all(|node| *node != leader) {
            return;
        }
        for node in self.roles.values_mut().flatten() {
            if *node == leader {
                *node = other;
            } else if *node == other {
                *node = leader;
            }
        }
    }

    /// Replaces one of its roles with all nodes of that. Any other target stays as it is.
    pub fn resolve(&self, target: &FaultTarget) -> FaultTarget {
        let FaultTarget::Role { name, .. } = target else { return target.clone() };
        match self.roles.get(name).map(Vec::as_slice) {
            Some([node]) => FaultTarget::Node(*node),
            Some(nodes) => FaultTarget::Role { name: name.clone(), nodes: nodes.to_vec(), all: true },
            None => target.clone(),
        }
    }
}
