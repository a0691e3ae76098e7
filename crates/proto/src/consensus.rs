//! Oracles (invariant checkers) for the properties of consensus (Chandra & Toueg 1996, section 4.1;
//! Cachin, Guerraoui & Rodrigues, "Introduction to Reliable and Secure Distributed Programming",
//! module 5.2):
//!
//! - *agreement*: no two servers decide differently, even if one crashes later;
//! - *validity*: a decided value was proposed;
//! - *integrity*: no server decides twice between two restarts;
//! - *termination* cannot be checked step by step. A simulation checks it as progress after the
//!   faults are healed.
//!
//! A protocol reports its proposals and decisions through [`ConsensusNode`]. A library with a
//! leader and a replicated log only needs to implement [`LogReplica`]: it then gets these oracles,
//! and [`replicas::oracles`] and [`replicas::raft_oracles`] check much more.

mod invariants;
pub mod replicas;

use base::{NodeId, StableMap, Time};

use crate::protocol::Oracle;
pub use replicas::LogReplica;

/// Identifies one consensus instance, such as a log slot or a version of a key.
pub type Instance = (u64, u64);

/// A server that reports the values it has proposed and decided.
pub trait ConsensusNode {
    /// Reports each new proposal as its instance and a fingerprint of its value. `cursor` is 0
    /// after a restart, and otherwise what the last call returned.
    fn proposed(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64;

    /// Reports each decision that the server has made or learned since the last call.
    fn decided(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64;

    /// Names an instance for messages: `entry 5`, `version 2 of key 7`.
    fn show(instance: Instance) -> String;
}

/// The consensus oracle for a cluster of `nodes` servers. It checks all properties from one report
/// per step.
pub fn oracles<S: ConsensusNode + 'static>(nodes: usize) -> Vec<Box<dyn Oracle<S>>> {
    vec![Box::new(ConsensusOracle { nodes: vec![Cursors::default(); nodes], ..ConsensusOracle::default() })]
}

#[derive(Clone, Debug, Default, Hash)]
struct ConsensusOracle {
    instances: Instances,
    /// The proposals that differ from the first one for their instance.
    other_proposals: StableMap<(Instance, u64), ()>,
    nodes: Vec<Cursors>,
    /// The property that was violated last.
    violated: &'static str,
}

/// The proposals and the decision seen for one instance.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct InstanceState {
    /// The value that was proposed first.
    proposed: Option<u64>,
    /// The first decided value, and the server that decided it.
    decided: Option<(u64, NodeId)>,
}

/// How many proposals and decisions of a server the oracle has seen since its last restart.
#[derive(Clone, Debug, Default, Hash)]
struct Cursors {
    proposals: u64,
    decisions: u64,
    decided: InstanceSet,
}

/// The state of all instances. Log slots count up from 1, so they are kept in a vector.
#[derive(Clone, Debug, Default, Hash)]
struct Instances {
    slots: Vec<InstanceState>,
    others: StableMap<Instance, InstanceState>,
}

impl Instances {
    #[inline]
    fn entry(&mut self, instance: Instance) -> &mut InstanceState {
        /// A slot at most this far past the last one still goes into the vector.
        const MAX_SLOT_GAP: usize = 1 << 10;
        let slot = instance.0 as usize;
        if instance.1 != 0 || slot >= self.slots.len() + MAX_SLOT_GAP {
            return self.others.entry(instance);
        }
        if slot >= self.slots.len() {
            self.slots.resize(slot + 1, InstanceState::default());
        }
        &mut self.slots[slot]
    }
}

/// A set of instances, stored as one range of slots and the rest.
#[derive(Clone, Debug, Default, Hash)]
struct InstanceSet {
    range: std::ops::Range<u64>,
    others: StableMap<Instance, ()>,
}

impl InstanceSet {
    /// Whether the instance is new to the set.
    #[inline]
    fn insert(&mut self, instance: Instance) -> bool {
        let (slot, part) = instance;
        if part == 0 && self.others.is_empty() {
            if self.range.is_empty() {
                self.range = slot..slot;
            }
            if slot == self.range.end {
                self.range.end += 1;
                return true;
            }
        }
        let is_in_range = part == 0 && self.range.contains(&slot);
        !is_in_range && self.others.insert(instance, ()).is_none()
    }

    fn clear(&mut self) {
        self.range = 0..0;
        self.others.clear();
    }
}

impl<S: ConsensusNode + 'static> Oracle<S> for ConsensusOracle {
    crate::fork_by_clone!(S);

    /// The property that was violated last.
    fn name(&self) -> &'static str {
        self.violated
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &S) -> Result<(), String> {
        let ConsensusOracle { instances, other_proposals, nodes, .. } = self;
        let cursors = &mut nodes[node.index()];
        cursors.proposals = server.proposed(cursors.proposals, &mut |instance, value| {
            let state = instances.entry(instance);
            if *state.proposed.get_or_insert(value) != value {
                other_proposals.insert((instance, value), ());
            }
        });
        let mut unproposed = None;
        let mut conflicting = None;
        let mut decided_twice = None;
        cursors.decisions = server.decided(cursors.decisions, &mut |instance, value| {
            let state = instances.entry(instance);
            if state.proposed != Some(value) && !other_proposals.contains(&(instance, value)) {
                unproposed.get_or_insert(instance);
            }
            let (first, decider) = *state.decided.get_or_insert((value, node));
            if first != value {
                conflicting.get_or_insert((instance, decider));
            }
            if !cursors.decided.insert(instance) {
                decided_twice.get_or_insert(instance);
            }
        });
        let (property, sentence) = if let Some(instance) = unproposed {
            ("validity", format!("{node} decided {} with a value that nobody proposed", S::show(instance)))
        } else if let Some((instance, decider)) = conflicting {
            ("agreement", format!("{decider} and {node} decided {} differently", S::show(instance)))
        } else if let Some(instance) = decided_twice {
            ("integrity", format!("{node} decided {} twice", S::show(instance)))
        } else {
            return Ok(());
        };
        self.violated = property;
        Err(sentence)
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        let cursors = &mut self.nodes[node.index()];
        cursors.proposals = 0;
        cursors.decisions = 0;
        cursors.decided.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Proposes and decides what its lists say, one after another.
    #[derive(Default)]
    struct ScriptedNode {
        proposed: Vec<(Instance, u64)>,
        decided: Vec<(Instance, u64)>,
    }

    fn report_from(list: &[(Instance, u64)], cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
        list[cursor as usize..].iter().for_each(|(instance, value)| report(*instance, *value));
        list.len() as u64
    }

    impl ConsensusNode for ScriptedNode {
        fn proposed(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
            report_from(&self.proposed, cursor, report)
        }

        fn decided(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
            report_from(&self.decided, cursor, report)
        }

        fn show((slot, _): Instance) -> String {
            format!("slot {slot}")
        }
    }

    /// What the oracles say when n1 proposes 7 for slot 1 and decides `first`, and then n2 decides
    /// `second`.
    fn check_steps(first: &[(Instance, u64)], second: &[(Instance, u64)]) -> Vec<String> {
        let mut oracles = oracles::<ScriptedNode>(2);
        let n1 = ScriptedNode { proposed: vec![((1, 0), 7), ((1, 0), 8)], decided: first.to_vec() };
        let n2 = ScriptedNode { decided: second.to_vec(), ..ScriptedNode::default() };
        let mut said = Vec::new();
        for oracle in &mut oracles {
            for (node, server) in [(NodeId(0), &n1), (NodeId(1), &n2)] {
                said.extend(oracle.after_step(Time::ZERO, node, server).err());
            }
        }
        said
    }

    #[test]
    fn each_clause_of_the_contract_has_its_oracle() {
        assert_eq!(check_steps(&[((1, 0), 7)], &[((1, 0), 7)]), [""; 0]);
        assert_eq!(check_steps(&[((1, 0), 7)], &[((1, 0), 8)]), ["n1 and n2 decided slot 1 differently"]);
        assert_eq!(check_steps(&[], &[((1, 0), 9)]), ["n2 decided slot 1 with a value that nobody proposed"]);
        assert_eq!(check_steps(&[((1, 0), 7), ((1, 0), 7)], &[]), ["n1 decided slot 1 twice"]);
    }
}
