//! Proposes the transactions outside a cycle on which its edges may depend;
//! [`witness`](super::witness) decides which are needed.
//!
//! - For lists: a read that shows the order of two appends.
//! - For registers: a reader of the later version that depends on the earlier writer, and the path.
//! - The writers of what was read, and the readers of transactions with unknown outcome.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions, UNREAD};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{EdgeKind, TxnAnomaly};

use crate::txn::graph::Adjacency;

const NONE: u32 = u32::MAX;

/// Proposes supporting transactions for anomalies. It indexes the history only once.
pub struct Support<'a> {
    transactions: &'a Transactions,
    /// The writer of each version; the last one, if there are several.
    writers: Vec<u32>,
    /// The session and wr edges.
    causal_graph: OnceCell<Adjacency>,
}

/// Two writers of a key, in version order.
#[derive(Clone, Copy)]
struct VersionPair {
    before: u32,
    after: u32,
    key: u32,
}

impl<'a> Support<'a> {
    pub fn new(transactions: &'a Transactions) -> Support<'a> {
        let mut writers = vec![NONE; transactions.sizes().1];
        for t in 0..transactions.len() as u32 {
            for op in transactions.ops(t).iter().filter(|op| op.kind.is_write()) {
                let writer = &mut writers[op.value as usize];
                if *writer == NONE || transactions.outcome[t as usize] != Outcome::Fail {
                    *writer = t;
                }
            }
        }
        Support { transactions, writers, causal_graph: OnceCell::new() }
    }

    /// The writer of a version, if any.
    pub fn writer(&self, version: u32) -> Option<u32> {
        Some(self.writers[version as usize]).filter(|writer| *writer != NONE)
    }

    /// The transactions of an anomaly, and those that its edges may depend on.
    pub fn candidates(&self, anomaly: &TxnAnomaly) -> Vec<u32> {
        let orders = self.orders(anomaly);
        let keys: BTreeSet<u32> = orders.iter().map(|order| order.key).chain(self.relevant_keys(anomaly)).collect();
        let readers = self.readers(&keys);
        let mut all: BTreeSet<u32> = anomaly.transactions.iter().copied().collect();
        for order in orders {
            let reads = readers.get(&order.key).map_or(&[][..], |reads| reads);
            all.extend(self.list_with_both(order, reads));
            all.extend(self.path_to_reader(order, reads));
        }
        for &t in &anomaly.transactions {
            if self.transactions.outcome[t as usize] == Outcome::Info {
                all.extend(self.smallest_observer(t, &readers));
            }
        }
        all.extend(self.fork_writers(anomaly, &keys));
        let sources: Vec<u32> = all.iter().flat_map(|t| self.sources(*t, &keys)).collect();
        all.extend(sources);
        all.into_iter().collect()
    }

    /// `seeds` and, transitively, the writers that they read from, up to `max` transactions.
    pub fn with_sources(&self, seeds: &[u32], max: usize) -> Vec<u32> {
        let mut all: BTreeSet<u32> = seeds.iter().copied().collect();
        let mut queue: VecDeque<u32> = seeds.iter().copied().collect();
        while let Some(t) = queue.pop_front() {
            let reads = self.transactions.ops(t).iter().filter(|op| is_known_read(op));
            let versions = reads.flat_map(|op| versions_read(self.transactions, op));
            for writer in versions.filter(|version| **version != INITIAL).filter_map(|version| self.writer(*version)) {
                if all.len() < max && all.insert(writer) {
                    queue.push_back(writer);
                }
            }
        }
        all.into_iter().collect()
    }

    /// The nearest transactions on an anomaly's keys, up to about `operations` micro-operations.
    pub fn near(&self, anomaly: &TxnAnomaly, operations: usize) -> Vec<u32> {
        let keys: BTreeSet<u32> = self.relevant_keys(anomaly).collect();
        let distance = |t: u32| anomaly.transactions.iter().map(|member| member.abs_diff(t)).min().unwrap_or(t);
        let on_keys = |t: &u32| self.transactions.ops(*t).iter().any(|op| keys.is_empty() || keys.contains(&op.key));
        let mut near: Vec<u32> = (0..self.transactions.len() as u32).filter(on_keys).collect();
        sort_by_key(&mut near, |t| distance(*t));
        let mut budget = operations;
        near.retain(|t| {
            let ops = self.transactions.ops(*t);
            let size = ops.len() + ops.iter().map(|op| self.transactions.list(op).len()).sum::<usize>();
            let fits = size <= budget;
            budget = budget.saturating_sub(size);
            fits || distance(*t) == 0
        });
        near
    }

    /// The version orders that an anomaly claims: its ww edges or, without a cycle, both orders for
    /// every key that two of its transactions wrote.
    fn orders(&self, anomaly: &TxnAnomaly) -> Vec<VersionPair> {
        if !anomaly.cycle.is_empty() {
            let overwrites = anomaly.cycle.iter().filter(|edge| edge.kind() == EdgeKind::Ww);
            return overwrites.map(|edge| VersionPair { before: edge.from, after: edge.to, key: edge.key() }).collect();
        }
        let pairs = anomaly.transactions.iter().flat_map(|a| anomaly.transactions.iter().map(move |b| (*a, *b)));
        let shared_keys = |(before, after): (u32, u32)| {
            let written = |t: u32| self.transactions.ops(t).iter().filter(|op| op.kind.is_write()).map(|op| op.key);
            let others: BTreeSet<u32> = written(after).collect();
            let keys: BTreeSet<u32> = written(before).filter(|key| others.contains(key)).collect();
            keys.into_iter().map(move |key| VersionPair { before, after, key })
        };
        pairs.filter(|(a, b)| a != b).flat_map(shared_keys).collect()
    }

    /// The keys of an anomaly's cycle or, without one, of all its transactions.
    fn relevant_keys(&self, anomaly: &TxnAnomaly) -> impl Iterator<Item = u32> {
        let data_edges = anomaly.cycle.iter().filter(|edge| !matches!(edge.kind(), EdgeKind::So | EdgeKind::Rt));
        let members = anomaly.transactions.iter().filter(|_| anomaly.cycle.is_empty());
        data_edges.map(|edge| edge.key()).chain(members.flat_map(|t| self.transactions.ops(*t).iter().map(|op| op.key)))
    }

    /// The reads of these keys, each with its transaction.
    fn readers(&self, keys: &BTreeSet<u32>) -> BTreeMap<u32, Vec<(u32, &'a MicroOp)>> {
        let mut readers: BTreeMap<u32, Vec<(u32, &MicroOp)>> = BTreeMap::new();
        for t in (0..self.transactions.len() as u32).filter(|t| self.transactions.outcome[*t as usize] == Outcome::Ok) {
            for op in self.transactions.ops(t).iter().filter(|op| is_known_read(op) && keys.contains(&op.key)) {
                readers.entry(op.key).or_default().push((t, op));
            }
        }
        readers
    }

    /// The shortest list that shows both versions in order, or else only the earlier one.
    fn list_with_both(&self, order: VersionPair, reads: &[(u32, &MicroOp)]) -> Option<u32> {
        let [first, second] = [order.before, order.after].map(|t| written(self.transactions, t, order.key));
        let rank = |(reader, op): &(u32, &MicroOp)| {
            let list = self.transactions.list(op);
            let early = list.iter().position(|version| first.contains(version))?;
            let late = list.iter().rposition(|version| second.contains(version));
            (late.unwrap_or(list.len()) > early).then_some((late.is_none(), list.len(), *reader))
        };
        reads.iter().filter_map(rank).min().map(|(.., reader)| reader)
    }

    /// A path from the earlier writer to a reader of the later version.
    fn path_to_reader(&self, order: VersionPair, reads: &[(u32, &MicroOp)]) -> Vec<u32> {
        let versions = written(self.transactions, order.after, order.key);
        let saw = |op: &MicroOp| match op.kind {
            MicroOpKind::Read => versions.contains(&op.value),
            _ => self.transactions.list(op).last().is_some_and(|last| versions.contains(last)),
        };
        let readers: BTreeSet<u32> = reads.iter().filter(|(_, op)| saw(op)).map(|(reader, _)| *reader).collect();
        // Read committed also needs a reader that observed the two writers in that order.
        let reads_in_order = |reader: &&u32| {
            let ops = self.transactions.ops(**reader);
            let first = ops.iter().position(|op| self.observes(op, order.before));
            first.is_some_and(|first| ops[first + 1..].iter().any(|op| op.key == order.key && saw(op)))
        };
        let in_order = readers.iter().find(reads_in_order).copied();
        in_order.into_iter().chain(self.shortest_path(order.before, &readers)).collect()
    }

    fn shortest_path(&self, from: u32, to: &BTreeSet<u32>) -> Vec<u32> {
        let causal_graph = self.causal_graph.get_or_init(|| self.build_causal_graph());
        let mut parent = BTreeMap::from([(from, NONE)]);
        let mut queue = VecDeque::from([from]);
        while let Some(t) = queue.pop_front() {
            if to.contains(&t) && t != from {
                return std::iter::successors(Some(t), |t| parent.get(t).copied().filter(|t| *t != NONE)).collect();
            }
            for next in causal_graph.targets(t) {
                parent.entry(next).or_insert_with(|| {
                    queue.push_back(next);
                    t
                });
            }
        }
        Vec::new()
    }

    fn build_causal_graph(&self) -> Adjacency {
        let mut edges = Vec::new();
        let mut last: BTreeMap<u32, u32> = BTreeMap::new();
        for t in (0..self.transactions.len() as u32).filter(|t| self.transactions.outcome[*t as usize] == Outcome::Ok) {
            let before = last.insert(self.transactions.process[t as usize], t);
            edges.extend(before.map(|before| (before, t)));
            for op in self.transactions.ops(t).iter().filter(|op| is_known_read(op)) {
                let writer = self.source(op);
                edges.extend(writer.filter(|writer| *writer != t).map(|writer| (writer, t)));
            }
        }
        Adjacency::new(self.transactions.len(), edges.iter().copied())
    }

    /// Whether a read observed a version of `writer`.
    fn observes(&self, op: &MicroOp, writer: u32) -> bool {
        let of_writer = |version: &u32| *version != INITIAL && self.writers[*version as usize] == writer;
        match op.kind {
            MicroOpKind::Read => op.value != UNREAD && of_writer(&op.value),
            _ => self.transactions.list(op).iter().any(of_writer),
        }
    }

    /// The smallest read that saw a write of `t`.
    fn smallest_observer(&self, t: u32, readers: &BTreeMap<u32, Vec<(u32, &MicroOp)>>) -> Option<u32> {
        let saw = |(_, op): &&(u32, &MicroOp)| self.observes(op, t);
        readers.values().flatten().filter(saw).min_by_key(|(_, op)| op.length).map(|(reader, _)| *reader)
    }

    /// The writers of the elements at which two lists of an anomaly diverge.
    fn fork_writers(&self, anomaly: &TxnAnomaly, keys: &BTreeSet<u32>) -> Vec<u32> {
        let ops = anomaly.transactions.iter().flat_map(|t| self.transactions.ops(*t));
        let lists: Vec<(u32, &[u32])> = ops
            .filter(|op| op.kind == MicroOpKind::ReadList && op.value != UNREAD && keys.contains(&op.key))
            .map(|op| (op.key, self.transactions.list(op)))
            .collect();
        let mut writers = Vec::new();
        for (at, (key, one)) in lists.iter().enumerate() {
            for (_, other) in lists[..at].iter().filter(|(other, _)| other == key) {
                let common = one.iter().zip(*other).take_while(|(a, b)| a == b).count();
                let diverging = [one.get(common), other.get(common)].into_iter().flatten();
                writers.extend(diverging.filter_map(|version| self.writer(*version)));
            }
        }
        writers
    }

    /// The writers that a transaction read `keys` from.
    fn sources(&self, t: u32, keys: &BTreeSet<u32>) -> Vec<u32> {
        let reads = self.transactions.ops(t).iter().filter(|op| is_known_read(op) && keys.contains(&op.key));
        reads.filter_map(|op| self.source(op)).collect()
    }

    /// The writer of the version that was read; for a list, of its last element.
    fn source(&self, op: &MicroOp) -> Option<u32> {
        self.writer(*versions_read(self.transactions, op).last().filter(|version| **version != INITIAL)?)
    }
}

/// The version of a register read, or the elements of a list read.
pub(crate) fn versions_read<'a>(transactions: &'a Transactions, op: &'a MicroOp) -> &'a [u32] {
    if op.kind == MicroOpKind::Read { std::slice::from_ref(&op.value) } else { transactions.list(op) }
}

/// The versions that a transaction wrote to a key.
pub(crate) fn written(transactions: &Transactions, t: u32, key: u32) -> Vec<u32> {
    transactions.ops(t).iter().filter(|op| op.kind.is_write() && op.key == key).map(|op| op.value).collect()
}

pub(crate) fn is_known_read(op: &MicroOp) -> bool {
    op.kind.is_read() && op.value != UNREAD
}
