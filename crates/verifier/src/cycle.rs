//! Verifies a dependency cycle between transactions by deriving each edge again from the history.
//!
//! There is an edge from `a` to `b` on a key if both committed and
//!
//! - *wr*: `b` read what `a` wrote;
//! - *rw*: `b` appended an element that `a`'s read lacks, or replaced the version that `a` read;
//! - *ww*: some read list has an element of `a` before one of `b`, or still lacks `b`'s; or `b`
//!   read what `a` wrote and replaced it;
//! - *so*: one process ran them in this order; *rt*: `a` completed before `b` was invoked.
//!
//! The weak levels infer another kind of *ww* edge: a transaction that depends on `a` read the same
//! key from `b`.

use std::collections::{BTreeMap, BTreeSet};

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};
use history::verdicts::{Class, Edge, EdgeKind, TxnAnomaly};

use super::single;

/// Why the history does not show the anomaly; `None` if it does. Linear if there is a *ww* edge.
pub fn refute(transactions: &Transactions, anomaly: &TxnAnomaly) -> Option<String> {
    if anomaly.cycle.is_empty() {
        return single::refute(transactions, anomaly);
    }
    let cycle = &anomaly.cycle;
    let next = |at: usize| &cycle[(at + 1) % cycle.len()];
    if (0..cycle.len()).any(|at| cycle[at].to != next(at).from || cycle[at].from == cycle[at].to) {
        return Some("the edges do not form a cycle".to_string());
    }
    // Session order is part of causality in every variant.
    let is_allowed = |kind| anomaly.variant.has(kind) || anomaly.class == Class::StaleCausal && kind == EdgeKind::So;
    if let Some(edge) = cycle.iter().find(|edge| !is_allowed(edge.kind())) {
        return Some(format!("an edge {} does not belong to this anomaly", edge.kind().name()));
    }
    if !has_shape(anomaly.class, cycle) {
        return Some("the cycle has a different class".to_string());
    }
    let history = CycleReads::for_cycle(transactions, cycle);
    let flaw = cycle.iter().find(|edge| !history.shows(edge))?;
    Some(format!("nothing shows that {} precedes {} ({})", flaw.from, flaw.to, flaw.kind().name()))
}

fn has_shape(class: Class, cycle: &[Edge]) -> bool {
    let count = |kind| cycle.iter().filter(|edge| edge.kind() == kind).count();
    let rw = |at: usize| cycle[at % cycle.len()].kind() == EdgeKind::Rw;
    let adjacent = cycle.len() > 1 && (0..cycle.len()).any(|at| rw(at) && rw(at + 1));
    match class {
        Class::G0 => count(EdgeKind::Rw) + count(EdgeKind::Wr) == 0,
        Class::G1c => count(EdgeKind::Rw) == 0,
        Class::GSingle => count(EdgeKind::Rw) == 1,
        Class::GNonadjacent => count(EdgeKind::Rw) >= 1 && !adjacent,
        Class::G2Item => count(EdgeKind::Rw) >= 1,
        _ => true,
    }
}

/// The kind of evidence that one version of a key precedes another, strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VersionEvidence {
    /// A list that was read, or a read-modify-write.
    Versions,
    /// A transaction read from the first writer, and later read the second version (read
    /// committed).
    Statements,
    /// A transaction read from the first writer, and also read the second version (read atomic).
    Direct,
    /// A transaction followed the first writer in its session, and read the second version.
    Session,
    /// A transaction causally followed the first writer, and read the second version.
    Causal,
}

/// The weakest evidence for a *ww* edge of the cycle; `None` without edge or evidence.
pub(super) fn weakest_order(transactions: &Transactions, cycle: &[Edge]) -> Option<VersionEvidence> {
    let history = CycleReads::for_cycle(transactions, cycle);
    cycle.iter().filter(|edge| edge.kind() == EdgeKind::Ww).map(|edge| history.ww_evidence(edge)).max().flatten()
}

/// The reads of the keys of a cycle.
struct CycleReads<'a> {
    transactions: &'a Transactions,
    /// Per key: each reader and its read.
    reads: BTreeMap<u32, Vec<(u32, &'a MicroOp)>>,
}

impl<'a> CycleReads<'a> {
    fn for_cycle(transactions: &'a Transactions, cycle: &[Edge]) -> CycleReads<'a> {
        let is_ww = |edge: &&Edge| matches!(edge.kind(), EdgeKind::Ww);
        let mut reads: BTreeMap<u32, Vec<(u32, &MicroOp)>> =
            cycle.iter().filter(is_ww).map(|edge| (edge.key(), Vec::new())).collect();
        if reads.is_empty() {
            return CycleReads { transactions, reads };
        }
        for t in (0..transactions.len() as u32).filter(|t| transactions.outcome[*t as usize] == Outcome::Ok) {
            for op in transactions.ops(t).iter().filter(|op| is_read(op)) {
                if let Some(reads) = reads.get_mut(&op.key) {
                    reads.push((t, op));
                }
            }
        }
        CycleReads { transactions, reads }
    }

    fn shows(&self, edge: &Edge) -> bool {
        let from = edge.from;
        let to = edge.to;
        let t = self.transactions;
        match edge.kind() {
            // Failed transactions have no session order, and a session ends at an unknown outcome.
            EdgeKind::So => {
                self.ok(from) && self.committed(to) && t.process[from as usize] == t.process[to as usize] && from < to
            }
            EdgeKind::Rt => {
                let completed = t.completed[from as usize];
                self.ok(from) && self.committed(to) && completed != NEVER && completed < t.invoked[to as usize]
            }
            EdgeKind::Wr => self.committed(from) && self.saw(to, from, edge.key()),
            EdgeKind::Rw => self.committed(to) && self.missed(from, to, edge.key()),
            EdgeKind::Ww => self.committed(from) && self.committed(to) && self.ww_evidence(edge).is_some(),
        }
    }

    /// The evidence for a *ww* edge, if there is any.
    fn ww_evidence(&self, edge: &Edge) -> Option<VersionEvidence> {
        let before = edge.from;
        let after = edge.to;
        let key = edge.key();
        if self.overwrote(after, before, key) {
            return Some(VersionEvidence::Versions);
        }
        self.writes(before, key).next()?;
        self.read_after(after, before, key)
    }

    fn ok(&self, t: u32) -> bool {
        self.transactions.outcome[t as usize] == Outcome::Ok
    }

    /// Whether a transaction may have committed: it is `ok`, or its outcome is unknown.
    fn committed(&self, t: u32) -> bool {
        self.transactions.outcome[t as usize] != Outcome::Fail
    }

    fn writes(&self, t: u32, key: u32) -> impl Iterator<Item = u32> + '_ {
        let written = move |op: &&MicroOp| op.key == key && op.kind.is_write();
        self.transactions.ops(t).iter().filter(written).map(|op| op.value)
    }

    fn reads_of(&self, t: u32, key: u32) -> impl Iterator<Item = &'a MicroOp> {
        let ok = self.ok(t);
        self.transactions.ops(t).iter().filter(move |op| ok && op.key == key && is_read(op))
    }

    /// Whether the reader saw a version that the writer wrote.
    fn saw(&self, reader: u32, writer: u32, key: u32) -> bool {
        let written: BTreeSet<u32> = self.writes(writer, key).collect();
        self.reads_of(reader, key).any(|op| self.versions(op).any(|version| written.contains(&version)))
    }

    /// Whether the reader read the key before the writer wrote to it.
    fn missed(&self, reader: u32, writer: u32, key: u32) -> bool {
        let written: Vec<u32> = self.writes(writer, key).collect();
        self.reads_of(reader, key).any(|op| match op.kind {
            MicroOpKind::ReadList => {
                let list = self.transactions.list(op);
                written.iter().any(|version| !list.contains(version))
            }
            _ => self.replaced(op.value, writer, key),
        })
    }

    /// Whether `writer` replaced this version: it read it first, or the version is initial.
    fn replaced(&self, version: u32, writer: u32, key: u32) -> bool {
        let of_key = self.transactions.ops(writer).iter().filter(|op| op.key == key);
        let mut has_read_version = version == INITIAL;
        for op in of_key {
            match op.kind {
                MicroOpKind::Read if op.value == version => has_read_version = true,
                MicroOpKind::Write if op.value != version => return has_read_version,
                _ => {}
            }
        }
        false
    }

    /// Whether a list has an element of `before`, and one of `after` later or not yet; or `after`
    /// replaced the register version of `before`. With two appends this can hold both ways, which
    /// is a cycle by itself.
    fn overwrote(&self, after: u32, before: u32, key: u32) -> bool {
        let first: BTreeSet<u32> = self.writes(before, key).collect();
        let second: BTreeSet<u32> = self.writes(after, key).collect();
        if first.iter().any(|version| self.replaced(*version, after, key)) {
            return true;
        }
        let shows = |(_, op): &(u32, &MicroOp)| {
            let list = self.transactions.list(op);
            let early = list.iter().position(|version| first.contains(version));
            let late = if second.iter().all(|version| list.contains(version)) {
                list.iter().rposition(|version| second.contains(version))
            } else {
                Some(list.len())
            };
            early.zip(late).is_some_and(|(early, late)| early < late)
        };
        self.reads.get(&key).is_some_and(|reads| reads.iter().any(shows))
    }

    /// How a transaction that read the key from `seen` depends on `missed`.
    fn read_after(&self, seen: u32, missed: u32, key: u32) -> Option<VersionEvidence> {
        let reads = self.reads.get(&key).into_iter().flatten();
        let others = reads.filter(|(reader, op)| ![seen, missed].contains(reader) && self.shows_only(op, seen, missed));
        let mut readers: Vec<u32> = others.map(|(reader, _)| *reader).collect();
        readers.dedup();
        let session = |reader: u32| self.shows(&Edge::new(EdgeKind::So, missed, reader, 0));
        if readers.iter().any(|&reader| self.saw_before(reader, missed, seen, key)) {
            Some(VersionEvidence::Statements)
        } else if readers.iter().any(|&reader| self.saw_any(reader, missed)) {
            Some(VersionEvidence::Direct)
        } else if readers.iter().any(|&reader| session(reader)) {
            Some(VersionEvidence::Session)
        } else {
            let causal_future = if readers.is_empty() { BTreeSet::new() } else { self.causal_future(missed) };
            readers.iter().any(|reader| causal_future.contains(reader)).then_some(VersionEvidence::Causal)
        }
    }

    /// Whether a read shows a version of `seen` and none of `missed`.
    fn shows_only(&self, op: &'a MicroOp, seen: u32, missed: u32) -> bool {
        self.shows_write_of(op, seen) && !self.shows_write_of(op, missed)
    }

    fn shows_write_of(&self, op: &'a MicroOp, writer: u32) -> bool {
        self.versions(op).any(|version| self.writes(writer, op.key).any(|own| own == version))
    }

    /// Whether a transaction read from `first`, and after that the key from `then`.
    fn saw_before(&self, reader: u32, first: u32, then: u32, key: u32) -> bool {
        let reads = || self.transactions.ops(reader).iter().filter(|op| is_read(op));
        let first_read = reads().position(|op| self.shows_write_of(op, first));
        first_read.is_some_and(|first_read| {
            reads().skip(first_read + 1).any(|op| op.key == key && self.shows_only(op, then, first))
        })
    }

    fn saw_any(&self, reader: u32, writer: u32) -> bool {
        let keys: BTreeSet<u32> = self.transactions.ops(writer).iter().map(|op| op.key).collect();
        keys.into_iter().any(|key| self.saw(reader, writer, key))
    }

    /// All transactions that causally follow `start`, through session order and reads.
    fn causal_future(&self, start: u32) -> BTreeSet<u32> {
        let t = self.transactions;
        let mut future_versions: BTreeSet<u32> = BTreeSet::new();
        let mut future = BTreeSet::from([start]);
        let mut processes = BTreeSet::from([t.process[start as usize]]);
        let add_writes = |member: u32, future_versions: &mut BTreeSet<u32>| {
            let written = t.ops(member).iter().filter(|op| op.kind.is_write());
            written.for_each(|op| _ = future_versions.insert(op.value));
        };
        add_writes(start, &mut future_versions);
        // A cause is usually invoked before its effect; otherwise another round finds it.
        loop {
            let before = future.len();
            for next in 0..t.len() as u32 {
                if t.outcome[next as usize] == Outcome::Fail || future.contains(&next) {
                    continue;
                }
                let so = processes.contains(&t.process[next as usize]) && self.follows(&future, next);
                let ok = t.outcome[next as usize] == Outcome::Ok;
                let reads = || t.ops(next).iter().filter(|op| is_read(op)).flat_map(|op| self.versions(op));
                if so || ok && reads().any(|version| future_versions.contains(&version)) {
                    future.insert(next);
                    processes.insert(t.process[next as usize]);
                    add_writes(next, &mut future_versions);
                }
            }
            if future.len() == before {
                return future;
            }
        }
    }

    /// Whether the process of `next` ran one of these before.
    fn follows(&self, found: &BTreeSet<u32>, next: u32) -> bool {
        let process = self.transactions.process[next as usize];
        found.range(..next).rev().any(|t| self.transactions.process[*t as usize] == process)
    }

    fn versions(&self, op: &'a MicroOp) -> impl Iterator<Item = u32> + use<'a> {
        let single = (op.kind == MicroOpKind::Read && op.value != UNREAD && op.value != INITIAL).then_some(op.value);
        self.transactions.list(op).iter().copied().chain(single)
    }
}

/// Whether a micro-operation is a read of known result.
pub(super) fn is_read(op: &MicroOp) -> bool {
    op.kind.is_read() && op.value != UNREAD
}
