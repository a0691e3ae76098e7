//! Oracles for any library that replicates a log under a leader, including third-party ones.
//!
//! A library implements the two methods of [`LogReplica`] to report its state. It is then checked
//! against the properties of consensus, of leader election and, optionally, of Raft. A field that
//! the library cannot report stays `None`, and the invariants that need it are skipped.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use base::{Fingerprint, NodeId, NodeSet, Time};

use super::invariants::{self, ClusterRecord, Invariants, ServerStep};
use super::{ConsensusNode, Instance};
use crate::protocol::Oracle;

/// A server of a leader-based replicated log: Raft and its relatives.
///
/// Implementing it enables [`oracles`], and [`raft_oracles`] for libraries that follow Raft.
pub trait LogReplica {
    /// Its current status.
    fn status(&self) -> ReplicaStatus;

    /// The entry of its log at this index; `None` for one that it does not have, or no longer has.
    fn entry(&self, index: u64) -> Option<LogEntry>;

    /// The leader's match index for a peer, if the library tracks it.
    fn matched(&self, _peer: NodeId) -> Option<u64> {
        None
    }
}

/// The state that a server reports after a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReplicaStatus {
    /// The term (ballot, view, epoch) that it is in.
    pub term: u64,
    /// Whether it leads in that term.
    pub leads: bool,
    /// Whether it is a candidate.
    pub campaigns: bool,
    /// The candidate that it voted for in that term.
    pub vote: Option<NodeId>,
    /// The first and the last index of its log. Earlier entries are in a snapshot. An empty log has
    /// last < first.
    pub log: (u64, u64),
    /// The server's commit index.
    pub commit: u64,
    /// The last index applied to the state machine.
    pub applied: Option<u64>,
    /// The last index that is durable.
    pub durable: Option<u64>,
    /// Whether a crash may take it back to an earlier term, because it has not yet sent anything in
    /// this one.
    pub may_forget_term: bool,
    /// A digest of its state: equal states have equal digests.
    pub state: Option<u64>,
    /// The voters, according to its applied state.
    pub voters: Option<ReplicaVoters>,
}

/// The voting servers. A joint configuration needs a majority of each half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReplicaVoters {
    /// The current or future voters.
    pub incoming: NodeSet,
    /// The voters before a joint configuration. It is empty outside one.
    pub outgoing: NodeSet,
}

impl ReplicaVoters {
    /// Whether these servers form a quorum.
    pub fn has_quorum(&self, servers: NodeSet) -> bool {
        let has_majority = |half: NodeSet| half.is_empty() || half.and(servers).count() > half.count() / 2;
        has_majority(self.incoming) && has_majority(self.outgoing)
    }

    /// Whether a server is a voter.
    pub fn contains(&self, node: NodeId) -> bool {
        self.incoming.or(self.outgoing).contains(node)
    }
}

impl std::fmt::Display for ReplicaVoters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.outgoing.is_empty() {
            self.incoming.fmt(f)
        } else {
            write!(f, "{} and {}", self.incoming, self.outgoing)
        }
    }
}

/// An entry of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LogEntry {
    /// The term of the leader that made it.
    pub term: u64,
    /// A fingerprint of its content.
    pub value: u64,
    /// Whether it changes the voters.
    pub changes_voters: bool,
}

/// Each log index is an instance, and a leader proposes the entries that it appends.
impl<S: LogReplica> ConsensusNode for S {
    fn proposed(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
        let ReplicaStatus { term, leads, log: (first, last), .. } = self.status();
        // The entries already in a new leader's log were proposed by others.
        for index in cursor.min(last).max(first.saturating_sub(1)) + 1..=last {
            let proposed_entry = self.entry(index).filter(|entry| leads && entry.term == term);
            proposed_entry.into_iter().for_each(|entry| report((index, 0), fingerprint(entry)));
        }
        last
    }

    fn decided(&self, cursor: u64, report: &mut dyn FnMut(Instance, u64)) -> u64 {
        let ReplicaStatus { log: (first, _), commit, .. } = self.status();
        for index in cursor.max(first.saturating_sub(1)) + 1..=commit {
            self.entry(index).into_iter().for_each(|entry| report((index, 0), fingerprint(entry)));
        }
        commit.max(cursor)
    }

    fn show((index, _): Instance) -> String {
        format!("entry {index}")
    }
}

fn fingerprint(entry: LogEntry) -> u64 {
    Fingerprint::of(&(entry.term, entry.value))
}

/// The oracles for any leader-based library: the properties of consensus, election safety, leader
/// completeness, equal states and voters after equal entries, monotonicity, and that every voter
/// catches up after the faults end.
pub fn oracles<S: LogReplica + 'static>(nodes: usize) -> Vec<Box<dyn Oracle<S>>> {
    with_invariants(nodes, &[invariants::LEADER_BASED])
}

/// [`oracles`], plus the rules by which Raft achieves those properties (Ongaro & Ousterhout 2014,
/// figures 2 and 3). A broken rule does harm only after a specific sequence of further faults, so
/// the rules are checked directly.
pub fn raft_oracles<S: LogReplica + 'static>(nodes: usize) -> Vec<Box<dyn Oracle<S>>> {
    with_invariants(nodes, &[invariants::LEADER_BASED, invariants::RAFT])
}

fn with_invariants<S: LogReplica + 'static>(
    nodes: usize,
    invariants: &'static [Invariants],
) -> Vec<Box<dyn Oracle<S>>> {
    let mut all = super::oracles(nodes);
    all.push(Box::new(ReplicaOracle { invariants, record: ClusterRecord::new(nodes), violated: "" }));
    all
}

/// Checks a list of invariants, which share one record of the cluster.
#[derive(Clone)]
struct ReplicaOracle {
    invariants: &'static [Invariants],
    record: ClusterRecord,
    /// The invariant that was violated last.
    violated: &'static str,
}

/// How long a server may take to catch up when there are no faults.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

impl<S: LogReplica + 'static> Oracle<S> for ReplicaOracle {
    fn name(&self) -> &'static str {
        self.violated
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &S) -> Result<(), String> {
        let now = server.status();
        let before = self.record.before(node);
        if before == Some(now) && !now.leads {
            return Ok(());
        }
        let new_from = self.record.mirror(node, &now, server);
        let step = ServerStep { node, before, now, new_from, server };
        let mut first_error = Ok(());
        for (name, invariant) in self.invariants.iter().copied().flatten() {
            // All invariants run even after a violation, because they update the record.
            let result = invariant(&mut self.record, &step);
            if result.is_err() && first_error.is_ok() {
                self.violated = name;
                first_error = result;
            }
        }
        self.record.learn(&step);
        first_error
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        self.record.on_crash(node);
    }

    fn rests_after(&self) -> Option<Duration> {
        Some(CATCH_UP_TIMEOUT)
    }

    fn at_rest(&mut self, _at: Time, node: NodeId, server: &S) -> Result<(), String> {
        self.record.caught_up(node, &server.status())
    }

    fn fork(&self) -> Option<Box<dyn Oracle<S>>> {
        Some(Box::new(self.clone()))
    }

    fn fingerprint(&self, mut state: &mut dyn Hasher) {
        self.record.hash(&mut state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that reports what the test tells it to. An entry is represented by its term, and an
    /// odd term means that it changes the voters.
    #[derive(Clone, Default)]
    struct ScriptedReplica {
        status: ReplicaStatus,
        log: Vec<u64>,
        matched: u64,
    }

    impl LogReplica for ScriptedReplica {
        fn status(&self) -> ReplicaStatus {
            ReplicaStatus { log: (1, self.log.len() as u64), ..self.status }
        }

        fn entry(&self, index: u64) -> Option<LogEntry> {
            let term = *self.log.get(index.checked_sub(1)? as usize)?;
            Some(LogEntry { term, value: index, changes_voters: term % 2 == 1 })
        }

        fn matched(&self, _peer: NodeId) -> Option<u64> {
            Some(self.matched)
        }
    }

    const N1: NodeId = NodeId(0);
    const N2: NodeId = NodeId(1);

    /// A leader of a term, whose log has entries of these terms.
    fn leader(term: u64, log: &[u64]) -> ScriptedReplica {
        let voters = Some(ReplicaVoters { incoming: NodeSet::first(3), outgoing: NodeSet::EMPTY });
        let status = ReplicaStatus { term, leads: true, voters, ..ReplicaStatus::default() };
        ScriptedReplica { status, log: log.to_vec(), matched: 0 }
    }

    fn with(parrot: &ScriptedReplica, change: impl FnOnce(&mut ReplicaStatus)) -> ScriptedReplica {
        let mut parrot = parrot.clone();
        change(&mut parrot.status);
        parrot
    }

    /// What is said of these steps, and by which clause.
    fn check_steps(steps: &[(NodeId, &ScriptedReplica)]) -> Vec<String> {
        let mut oracles = raft_oracles::<ScriptedReplica>(3);
        let mut result = Vec::new();
        for (node, server) in steps {
            for oracle in &mut oracles {
                let outcome = oracle.after_step(Time::ZERO, *node, server);
                result.extend(outcome.err().map(|sentence| format!("{}: {sentence}", oracle.name())));
            }
        }
        result
    }

    #[test]
    fn a_leader_that_commits_what_a_quorum_has_is_right() {
        let first = leader(2, &[2, 2]);
        let follower =
            ScriptedReplica { status: ReplicaStatus { term: 2, ..ReplicaStatus::default() }, ..first.clone() };
        let commits = with(&first, |status| status.commit = 2);
        assert_eq!(check_steps(&[(N1, &first), (N2, &follower), (N1, &commits)]), [""; 0]);
    }

    #[test]
    fn each_violation_names_its_property() {
        let first = leader(2, &[2]);
        let result = check_steps(&[(N1, &first), (N2, &first)]);
        assert_eq!(result, ["election-safety: n1 and n2 both lead in term 2"]);

        let commits = with(&first, |status| status.commit = 1);
        let result = check_steps(&[(N1, &first), (N1, &commits)]);
        let quorum = "committed-on-quorum: n1 committed entry 1 of term 2, which only n1 would keep in a crash; the voters are n1 n2 n3";
        assert_eq!(result, [quorum]);
        let result = check_steps(&[
            (N1, &first),
            (N2, &ScriptedReplica { log: vec![2], ..ScriptedReplica::default() }),
            (N1, &commits),
            (N2, &leader(4, &[4])),
        ]);
        assert_eq!(
            result,
            ["leader-completeness: n2 was elected in term 4 without entry 1 of term 2, committed in term 2"]
        );

        let older = leader(4, &[2, 4]);
        let follower = ScriptedReplica { log: vec![2], ..ScriptedReplica::default() };
        let result = check_steps(&[(N2, &follower), (N1, &older), (N1, &with(&older, |status| status.commit = 1))]);
        assert_eq!(result[1..], ["commits-own-term: n1 leads in term 4 and commits entry 1, which is of term 2"]);

        let result = check_steps(&[(N1, &leader(3, &[3, 3]))]);
        assert_eq!(result, ["one-change-at-a-time: n1 leads with 2 uncommitted changes of voters in its log"]);

        let result = check_steps(&[
            (N1, &ScriptedReplica { matched: 5, ..first.clone() }),
            (N1, &ScriptedReplica { matched: 4, ..first.clone() }),
        ]);
        assert_eq!(result, ["match-monotone: n1 knew n1 to have entry 5, and now only 4"]);
    }

    #[test]
    fn a_voter_that_never_catches_up_is_reported() {
        let mut oracle = raft_oracles::<ScriptedReplica>(3).pop().expect("the clauses");
        let first = with(&leader(2, &[]), |status| status.commit = 7);
        let _ = oracle.after_step(Time::ZERO, N1, &first);
        assert_eq!(oracle.at_rest(Time::ZERO, N1, &first), Ok(()));
        let result = oracle.at_rest(Time::ZERO, N2, &ScriptedReplica::default());
        assert_eq!(result, Err("n2 does not catch up: it has entries up to 0 of 7".into()));
    }
}
