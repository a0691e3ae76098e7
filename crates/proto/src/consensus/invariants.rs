//! The invariants of a replicated log, one function each, and the state that they keep between
//! steps.

use std::collections::VecDeque;

use base::{NodeId, NodeSet, StableMap};

use super::replicas::{LogReplica, ReplicaStatus, ReplicaVoters};

/// Checks a server after a step. An error describes the violation in one sentence.
pub(super) type Invariant = fn(&mut ClusterRecord, &ServerStep<'_>) -> Result<(), String>;

/// A list of named invariants.
pub(super) type Invariants = &'static [(&'static str, Invariant)];

/// The invariants of every leader-based library.
pub(super) const LEADER_BASED: Invariants = &[
    ("election-safety", election_safety),
    ("leader-completeness", leader_completeness),
    ("state-machine-safety", state_machine_safety),
    ("same-voters", same_voters),
    ("monotone", monotone),
];

/// The additional invariants of Raft.
pub(super) const RAFT: Invariants = &[
    ("one-vote-a-term", one_vote_a_term),
    ("log-matching", log_matching),
    ("commits-own-term", commits_own_term),
    ("committed-on-quorum", committed_on_quorum),
    ("one-change-at-a-time", one_change_at_a_time),
    ("knows-its-voters", knows_its_voters),
    ("match-monotone", match_monotone),
];

/// A server's status before and after a step.
pub(super) struct ServerStep<'a> {
    pub node: NodeId,
    /// The status after the previous step, unless the server has restarted since.
    pub before: Option<ReplicaStatus>,
    pub now: ReplicaStatus,
    /// The first index of its log that is new.
    pub new_from: u64,
    pub server: &'a dyn LogReplica,
}

impl ServerStep<'_> {
    /// Whether the server has just become leader.
    fn is_elected(&self) -> bool {
        self.now.leads && !self.led_before()
    }

    /// Whether the server already led in this term before the step.
    fn led_before(&self) -> bool {
        self.before.is_some_and(|before| before.leads && before.term == self.now.term)
    }

    fn term_of(&self, index: u64) -> Option<u64> {
        self.server.entry(index).map(|entry| entry.term)
    }

    /// Counts the entries in (`after`, `last`] that change the voters.
    fn count_voter_changes(&self, after: u64, last: u64) -> usize {
        let is_change = |index| self.server.entry(index).is_some_and(|entry| entry.changes_voters);
        (after.max(self.now.log.0.saturating_sub(1)) + 1..=last).filter(|index| is_change(*index)).count()
    }
}

/// What the oracle has seen of all servers.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct ClusterRecord {
    nodes: Vec<ServerRecord>,
    /// The leader of each term.
    leaders: StableMap<u64, NodeId>,
    /// (index, term) -> (value, term of the preceding entry).
    entries: StableMap<(u64, u64), (u64, Option<u64>)>,
    /// Last applied index -> state digest, and last applied index -> voters.
    states: StableMap<u64, u64>,
    voters: StableMap<u64, ReplicaVoters>,
    /// The highest index that any server has committed.
    commit: u64,
    /// The last committed entry (index, term) and the term of the server that was first seen to
    /// have committed it.
    committed: Option<(u64, u64, u64)>,
}

/// What the oracle has seen of one server.
#[derive(Clone, Debug, Default, Hash)]
struct ServerRecord {
    is_alive: bool,
    status: ReplicaStatus,
    /// The last index in the server's snapshot.
    base: u64,
    /// The terms of the entries after `base`.
    terms: VecDeque<u64>,
    /// Its match index for each peer, while it led.
    matched: Vec<Option<u64>>,
}

impl ServerRecord {
    /// Whether an entry is in its log or its snapshot.
    fn has(&self, index: u64, term: u64) -> bool {
        index.checked_sub(self.base + 1).is_none_or(|offset| self.terms.get(offset as usize) == Some(&term))
    }

    /// Whether the entry would survive a crash of this server.
    fn has_durably(&self, index: u64, term: u64) -> bool {
        index <= self.status.durable.unwrap_or(u64::MAX) && self.has(index, term)
    }
}

impl ClusterRecord {
    pub(super) fn new(nodes: usize) -> Self {
        let recorded = ServerRecord { matched: vec![None; nodes], ..ServerRecord::default() };
        ClusterRecord { nodes: vec![recorded; nodes], ..ClusterRecord::default() }
    }

    pub(super) fn before(&self, node: NodeId) -> Option<ReplicaStatus> {
        let recorded = &self.nodes[node.index()];
        recorded.is_alive.then_some(recorded.status)
    }

    /// Brings the terms of a server's log up to date, and returns the first index that is new.
    pub(super) fn mirror(&mut self, node: NodeId, now: &ReplicaStatus, server: &dyn LogReplica) -> u64 {
        let recorded = &mut self.nodes[node.index()];
        let (first, last) = now.log;
        let base = now.log.0.saturating_sub(1);
        match base.checked_sub(recorded.base) {
            Some(cut) if cut <= recorded.terms.len() as u64 => drop(recorded.terms.drain(..cut as usize)),
            _ => recorded.terms.clear(),
        }
        recorded.base = base;
        recorded.terms.truncate((last + 1).saturating_sub(first) as usize);
        // Logs that agree on an entry's index and term are equal up to it, so comparing the ends
        // suffices.
        while let Some(term) = recorded.terms.back()
            && server.entry(base + recorded.terms.len() as u64).is_none_or(|entry| entry.term != *term)
        {
            recorded.terms.pop_back();
        }
        let new_from = base + recorded.terms.len() as u64 + 1;
        recorded.terms.extend((new_from..=last).map(|index| server.entry(index).map_or(0, |entry| entry.term)));
        recorded.status = *now;
        new_from
    }

    /// Records the step that the invariants have just checked.
    pub(super) fn learn(&mut self, step: &ServerStep<'_>) {
        let commit = step.now.commit;
        if commit > self.commit {
            self.commit = commit;
            self.committed = step.term_of(commit).map(|term| (commit, term, step.now.term)).or(self.committed);
        }
        self.nodes[step.node.index()].is_alive = true;
    }

    /// The server restarted with its disk. Forgets any leadership that it may not have persisted,
    /// and entries that only it had and its disk may have lost: a cluster's only voter is elected
    /// before its disk has synced.
    pub(super) fn on_crash(&mut self, node: NodeId) {
        let ServerRecord { base, status, .. } = self.nodes[node.index()];
        self.nodes[node.index()].is_alive = false;
        if status.leads && status.may_forget_term && self.leaders.get(&status.term) == Some(&node) {
            self.leaders.remove(&status.term);
        }
        for index in status.durable.unwrap_or(u64::MAX).max(base).saturating_add(1)..=status.log.1 {
            let Some(&term) = self.nodes[node.index()].terms.get((index - base - 1) as usize) else { return };
            let has = |other: &ServerRecord| other.has(index, term);
            if !NodeId::all(self.nodes.len()).any(|other| other != node && has(&self.nodes[other.index()])) {
                self.entries.remove(&(index, term));
            }
        }
    }

    /// Without faults, a voter has all of its leader's entries.
    pub(super) fn caught_up(&self, node: NodeId, now: &ReplicaStatus) -> Result<(), String> {
        let leaders = self.nodes.iter().filter(|server| server.is_alive && server.status.leads);
        let Some(leader) = leaders.map(|server| server.status).max_by_key(|status| status.term) else { return Ok(()) };
        let is_voter = leader.voters.is_none_or(|voters| voters.contains(node));
        if !is_voter || now.commit >= leader.commit {
            return Ok(());
        }
        Err(format!("{node} does not catch up: it has entries up to {} of {}", now.commit, leader.commit))
    }
}

/// At most one server leads in a term.
fn election_safety(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    if !step.is_elected() {
        return Ok(());
    }
    let node = step.node;
    let term = step.now.term;
    match *record.leaders.get_or_insert(term, node) {
        leader if leader == node => Ok(()),
        other => Err(format!("{other} and {node} both lead in term {term}")),
    }
}

/// A new leader has every entry that was committed in an earlier term. By log matching, it suffices
/// to check the last.
fn leader_completeness(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let Some((index, term, by_term)) = record.committed.filter(|_| step.is_elected()) else { return Ok(()) };
    let has_entry = index < step.now.log.0 || step.term_of(index) == Some(term);
    if has_entry || by_term >= step.now.term {
        return Ok(());
    }
    let node = step.node;
    let new_term = step.now.term;
    Err(format!(
        "{node} was elected in term {new_term} without entry {index} of term {term}, committed in term {by_term}"
    ))
}

/// Servers that have applied the same entries have the same state, whether they got them singly or
/// in a snapshot.
fn state_machine_safety(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let (Some(index), Some(digest)) = (step.now.applied, step.now.state) else { return Ok(()) };
    match *record.states.get_or_insert(index, digest) {
        expected if expected == digest => Ok(()),
        _ => Err(format!("{} has a different state from the others after entry {index}", step.node)),
    }
}

/// Servers that have applied the same entries have the same voters.
fn same_voters(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let (Some(index), Some(voters)) = (step.now.applied, step.now.voters) else { return Ok(()) };
    match *record.voters.get_or_insert(index, voters) {
        expected if expected == voters => Ok(()),
        expected => {
            Err(format!("after entry {index} the voters of {} are {voters}, and those of others {expected}", step.node))
        }
    }
}

/// Between restarts, the term, the commit index and the applied index never decrease, and only
/// committed entries are applied.
fn monotone(_: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let node = step.node;
    let now = step.now;
    let before = step.before.unwrap_or_default();
    let applied = [before, now].map(|status| status.applied.unwrap_or(0));
    let all = [("term", before.term, now.term), ("commit index", before.commit, now.commit)];
    for (name, before, now) in all.into_iter().chain([("applied index", applied[0], applied[1])]) {
        if now < before {
            return Err(format!("the {name} of {node} went back from {before} to {now}"));
        }
    }
    if applied[1] > now.commit {
        return Err(format!("{node} has applied entry {}, but the commit index is {}", applied[1], now.commit));
    }
    Ok(())
}

/// A server does not change its vote within a term.
fn one_vote_a_term(_: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let node = step.node;
    let term = step.now.term;
    let Some(first) = step.before.filter(|before| before.term == term).and_then(|before| before.vote) else {
        return Ok(());
    };
    match step.now.vote {
        Some(vote) if vote == first => Ok(()),
        Some(second) => Err(format!("{node} voted for {first} and for {second} in term {term}")),
        None => Err(format!("{node} forgot in term {term} that it had voted for {first}")),
    }
}

/// Logs with an entry of the same index and term are equal up to it. By induction, it suffices that
/// such entries have the same value and the same preceding term.
fn log_matching(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    for index in step.new_from..=step.now.log.1 {
        let Some(entry) = step.server.entry(index) else { continue };
        let prev_term = step.term_of(index - 1);
        let (value, recorded_prev) = record.entries.get_or_insert((index, entry.term), (entry.value, prev_term));
        let prev_differs = prev_term.is_some() && recorded_prev.is_some() && prev_term != *recorded_prev;
        if *value != entry.value || prev_differs {
            let node = step.node;
            let term = entry.term;
            return Err(format!("{node} has a different log from the others up to entry {index} of term {term}"));
        }
        *recorded_prev = recorded_prev.or(prev_term);
    }
    Ok(())
}

/// A leader commits an entry by counting replicas only if the entry is of its own term. Earlier
/// entries are committed indirectly (paper §5.4.2).
fn commits_own_term(_: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let node = step.node;
    let now = step.now;
    if !step.led_before() || !now.leads || step.before.is_none_or(|before| before.commit >= now.commit) {
        return Ok(());
    }
    match step.term_of(now.commit) {
        Some(term) if term != now.term => {
            Err(format!("{node} leads in term {} and commits entry {}, which is of term {term}", now.term, now.commit))
        }
        _ => Ok(()),
    }
}

/// When an entry is first committed, a quorum would keep it through a crash.
fn committed_on_quorum(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let node = step.node;
    let index = step.now.commit;
    let (Some(voters), Some(term)) = (step.now.voters, step.term_of(index)) else { return Ok(()) };
    if index <= record.commit {
        return Ok(());
    }
    let has_durably = |node: &NodeId| record.nodes[node.index()].has_durably(index, term);
    let holders: NodeSet = NodeId::all(record.nodes.len()).filter(has_durably).collect();
    // A step that commits a change may also apply it, so use the voters from before the step.
    let before = step.before.and_then(|before| before.voters);
    if voters.has_quorum(holders) || before.is_some_and(|voters| voters.has_quorum(holders)) {
        return Ok(());
    }
    let who = if holders.is_empty() { "nobody would keep".into() } else { format!("only {holders} would keep") };
    Err(format!("{node} committed entry {index} of term {term}, which {who} in a crash; the voters are {voters}"))
}

/// A leader's log has at most one uncommitted change of voters. Another server may learn of a
/// commit first.
fn one_change_at_a_time(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    if !step.now.leads {
        return Ok(());
    }
    match step.count_voter_changes(record.commit.max(step.now.commit), step.now.log.1) {
        0 | 1 => Ok(()),
        changes => Err(format!("{} leads with {changes} uncommitted changes of voters in its log", step.node)),
    }
}

/// A candidate has applied every membership change that it knows to be committed. Otherwise it
/// would count the votes of the wrong servers.
fn knows_its_voters(_: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    let Some(applied) = step.now.applied.filter(|_| step.now.campaigns) else { return Ok(()) };
    if step.before.is_some_and(|before| before.campaigns && before.term == step.now.term) {
        return Ok(());
    }
    match step.count_voter_changes(applied, step.now.commit) {
        0 => Ok(()),
        _ => Err(format!("{} requests votes and has yet to apply a committed change of voters", step.node)),
    }
}

/// A leader's match index for a follower never decreases while it leads and the voters stay the
/// same.
fn match_monotone(record: &mut ClusterRecord, step: &ServerStep<'_>) -> Result<(), String> {
    if !step.now.leads {
        return Ok(());
    }
    let same_leadership = step.led_before() && step.before.is_some_and(|before| before.voters == step.now.voters);
    let nodes = record.nodes.len();
    for (peer, match_index) in NodeId::all(nodes).zip(&mut record.nodes[step.node.index()].matched) {
        let before = std::mem::replace(match_index, step.server.matched(peer));
        if let (Some(before), Some(now), true) = (before, *match_index, same_leadership)
            && now < before
        {
            return Err(format!("{} knew {peer} to have entry {before}, and now only {now}", step.node));
        }
    }
    Ok(())
}
