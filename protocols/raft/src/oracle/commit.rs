//! Checks Raft's commit rule: a leader commits by counting replicas only for entries of its own
//! term (paper §5.4.2).
//!
//! Breaking the rule does no visible harm until a leader without the entry is elected (figure 8),
//! which takes four more events in a specific order. The rule is therefore checked directly.

use base::{NodeId, Time};
use proto::{Oracle, StateMachine};

use crate::oracle::{COMMIT, FilteredOracle, LEADERSHIP};
use crate::replica::Replica;

pub(super) fn oracles<S: StateMachine>(nodes: usize) -> Vec<FilteredOracle<S>> {
    vec![(LEADERSHIP | COMMIT, Box::new(CommitsOwnTerm { seen: vec![None; nodes] }))]
}

/// While a server leads, its commit index moves only to entries of its term.
#[derive(Clone, Debug, Hash)]
struct CommitsOwnTerm {
    /// For each leader, its term and commit index after its last step.
    seen: Vec<Option<(u64, u64)>>,
}

impl<S: StateMachine> Oracle<Replica<S>> for CommitsOwnTerm {
    proto::fork_by_clone!(Replica<S>);

    fn name(&self) -> &'static str {
        "commits-own-term"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let term = server.term();
        let commit = server.commit();
        let now = server.is_leader().then_some((term, commit));
        let before = std::mem::replace(&mut self.seen[node.index()], now);
        if now.is_some()
            && before.is_some_and(|(last_term, last_commit)| last_term == term && commit > last_commit)
            && let Some(entry_term) = server.log().term(commit).filter(|entry_term| *entry_term != term)
        {
            return Err(format!(
                "{node} leads in term {term} and commits entry {commit}, which is of term {entry_term}"
            ));
        }
        Ok(())
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        self.seen[node.index()] = None;
    }
}
