//! Checks the invariants that relate the servers' logs: log matching, leader completeness, and that
//! a quorum has each committed entry.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use base::{Fingerprint, NodeId, NodeSet, StableMap, Time};
use proto::{Oracle, StateMachine};

use crate::log::Log;
use crate::oracle::{COMMIT, FilteredOracle, LEADERSHIP, LOG, digest};
use crate::replica::Replica;

pub(super) fn oracles<S: StateMachine>(nodes: usize) -> Vec<FilteredOracle<S>> {
    let mirrors = vec![LogMirror::default(); nodes];
    let ends = vec![ChainEnd::default(); nodes];
    vec![
        (LOG | COMMIT, Box::new(Logs { mirrors, chains: Chains::default(), ends, commit: 0, broken: "" })),
        (LEADERSHIP | LOG | COMMIT, Box::new(LeaderCompleteness { led: vec![0; nodes], committed: None })),
    ]
}

/// The terms of a server's log as last seen.
#[derive(Clone, Debug, Default, Hash)]
struct LogMirror {
    /// Entries up to this one are in the server's snapshot.
    base: u64,
    terms: VecDeque<u64>,
    truncations: u64,
    /// The server restarted, so its log may have changed.
    stale: bool,
}

impl LogMirror {
    /// Brings the mirror up to date and returns the first index that is new.
    fn update(&mut self, log: &Log) -> u64 {
        if log.base() < self.base || log.base() > self.base + self.terms.len() as u64 {
            self.base = log.base();
            self.terms = VecDeque::new();
        }
        if log.base() > self.base {
            self.terms.drain(..(log.base() - self.base) as usize);
            self.base = log.base();
        }
        if self.stale || self.truncations != log.truncations() {
            let agrees = |&(index, term): &(u64, &u64)| log.term(index) == Some(*term);
            let kept = (self.base + 1..).zip(&self.terms).take_while(agrees).count();
            self.terms.truncate(kept);
        }
        self.truncations = log.truncations();
        self.stale = false;
        let first = self.base + self.terms.len() as u64 + 1;
        for index in first..=log.last_index() {
            self.terms.push_back(log.term(index).unwrap_or(0));
        }
        first
    }

    fn has(&self, index: u64, term: u64) -> bool {
        index <= self.base || self.term(index) == Some(term)
    }

    /// The term of an entry that is in the log.
    #[inline]
    fn term(&self, index: u64) -> Option<u64> {
        self.terms.get(index.checked_sub(self.base + 1)? as usize).copied()
    }
}

/// Log matching: logs with the same term at an index are identical up to it. Also, a committed
/// entry is on a quorum (of both the old and the new voters in a joint configuration).
#[derive(Clone, Debug, Hash)]
struct Logs {
    mirrors: Vec<LogMirror>,
    chains: Chains,
    /// For each node, the end of its log as last seen.
    ends: Vec<ChainEnd>,
    /// The highest index that was committed so far.
    commit: u64,
    /// The property that was broken last.
    broken: &'static str,
}

/// The hash of the log prefix that ends at each (index, term).
#[derive(Clone, Debug, Default)]
struct Chains {
    /// The first (term, hash) seen at each index; term 0 is vacant. Most indices have only one
    /// term.
    first: Vec<(u64, u64)>,
    others: StableMap<(u64, u64), u64>,
}

impl Chains {
    fn get(&self, (index, term): (u64, u64)) -> Option<u64> {
        match self.first.get(index as usize) {
            Some((first, chain)) if *first == term && term > 0 => Some(*chain),
            _ => self.others.get(&(index, term)).copied(),
        }
    }

    /// The hash for this index and term. Inserts `chain` if there is none.
    #[inline]
    fn get_or_insert(&mut self, (index, term): (u64, u64), chain: u64) -> u64 {
        /// An index at most this far past the last one still goes into the vector.
        const MAX_INDEX_GAP: usize = 1 << 12;
        let position = index as usize;
        if position >= self.first.len() && position < self.first.len() + MAX_INDEX_GAP {
            self.first.resize(position + 1, (0, 0));
        }
        match self.first.get_mut(position) {
            Some((first, stored)) if *first == term && term > 0 => *stored,
            Some(vacant @ (0, _)) if term > 0 && !self.others.contains(&(index, term)) => {
                *vacant = (term, chain);
                chain
            }
            _ => *self.others.get_or_insert((index, term), chain),
        }
    }
}

/// Hashes the contents, regardless of insertion order.
impl Hash for Chains {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let first = (0..).zip(&self.first).filter(|(_, (term, _))| *term > 0);
        let sum = first.fold(0u64, |sum, (index, (term, chain))| {
            sum.wrapping_add(Fingerprint::of(&((index as u64, *term), *chain)))
        });
        let (count, others) = self.others.sum();
        let first_count = self.first.iter().filter(|(term, _)| *term > 0).count();
        (first_count + count, sum.wrapping_add(others)).hash(state);
    }
}

/// Caches one entry of `chains`, because the next append usually follows it.
#[derive(Clone, Copy, Debug, Default)]
struct ChainEnd {
    at: (u64, u64),
    chain: u64,
}

/// A cache adds nothing to the state's hash.
impl Hash for ChainEnd {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

impl<S: StateMachine> Oracle<Replica<S>> for Logs {
    proto::fork_by_clone!(Replica<S>);

    /// The property that was broken last.
    fn name(&self) -> &'static str {
        self.broken
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let first = self.mirrors[node.index()].update(server.log());
        let matching = self.check_log_matching(node, server.log(), first).map_err(|message| ("log-matching", message));
        let committed = self.committed_on_quorum(node, server).map_err(|message| ("committed-on-quorum", message));
        matching.and(committed).map_err(|(property, message)| {
            self.broken = property;
            message
        })
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        self.mirrors[node.index()].stale = true;
    }
}

impl Logs {
    /// Checks log matching for the entries from `first` on.
    fn check_log_matching(&mut self, node: NodeId, log: &Log, first: u64) -> Result<(), String> {
        if first > log.last_index() {
            return Ok(());
        }
        let prev = (first - 1, self.mirrors[node.index()].term(first - 1).or_else(|| log.term(first - 1)).unwrap_or(0));
        let end = &mut self.ends[node.index()];
        let mut chain = if end.at == prev { end.chain } else { self.chains.get(prev).unwrap_or(0) };
        for index in first..=log.last_index() {
            let Some(entry) = log.entry(index) else { break };
            let term = entry.term;
            chain = base::mix(chain, digest(&entry));
            if self.chains.get_or_insert((index, term), chain) != chain {
                return Err(format!("{node} has a different log from the others up to entry {index} of term {term}"));
            }
            *end = ChainEnd { at: (index, term), chain };
        }
        Ok(())
    }

    fn committed_on_quorum<S: StateMachine>(&mut self, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let index = server.commit();
        if index <= self.commit {
            return Ok(());
        }
        self.commit = index;
        let term = server.log().term(index).unwrap_or(0);
        let has = |node: &NodeId| self.mirrors[node.index()].has(index, term);
        let holders: NodeSet = NodeId::all(self.mirrors.len()).filter(has).collect();
        // One step may commit a change and start the next, so the earlier configuration counts too.
        let members = server.members();
        let old_members = server.log().members_at(index);
        if members.has_quorum(holders) || old_members.has_quorum(holders) {
            return Ok(());
        }
        let who = if holders.is_empty() { "nobody has".into() } else { format!("only {holders} have") };
        Err(format!("{node} committed entry {index} of term {term}, which {who}; members are {members}"))
    }
}

/// A leader has every entry that was committed in an earlier term.
#[derive(Clone, Debug, Hash)]
struct LeaderCompleteness {
    /// By node: the last term in which it was seen to lead.
    led: Vec<u64>,
    /// The last committed entry (index, term) and the term of the node that was first seen to have
    /// committed it.
    committed: Option<(u64, u64, u64)>,
}

impl<S: StateMachine> Oracle<Replica<S>> for LeaderCompleteness {
    proto::fork_by_clone!(Replica<S>);

    fn name(&self) -> &'static str {
        "leader-completeness"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        if self.committed.is_none_or(|(index, ..)| server.commit() > index) {
            let index = server.commit();
            self.committed = server.log().term(index).map(|term| (index, term, server.term()));
        }
        if !server.is_leader() || self.led[node.index()] == server.term() {
            return Ok(());
        }
        self.led[node.index()] = server.term();
        let has = |index, term| index < server.log().base() || server.log().term(index) == Some(term);
        match self.committed {
            // By log matching, it is enough to check the last one.
            Some((index, term, by)) if by < server.term() && !has(index, term) => Err(format!(
                "{node} was elected in term {} without entry {index} of term {term}, committed in term {by}",
                server.term()
            )),
            _ => Ok(()),
        }
    }
}
