//! Explains a ww edge in words: which read shows that one version preceded the other.

use std::collections::{BTreeMap, VecDeque};

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions};
use history::verdicts::Edge;

use crate::txn::graph::Adjacency;
use crate::txn::support::{is_known_read, versions_read, written};

/// Why one version of a key precedes the other. Linear in the history.
pub fn reason(transactions: &Transactions, edge: &Edge) -> String {
    let order = VersionOrder::new(transactions, edge);
    let text = order.by_replacement().or_else(|| order.by_list()).or_else(|| order.by_reader());
    text.unwrap_or_else(|| {
        let from = transactions.name(edge.from);
        let to = transactions.name(edge.to);
        format!("{} had the version of {from} before that of {to}", order.key)
    })
}

struct VersionOrder<'a> {
    transactions: &'a Transactions,
    edge: &'a Edge,
    /// The name of the key.
    key: &'a str,
    /// The versions of the key written by the edge's source, and by its target.
    first: Vec<u32>,
    second: Vec<u32>,
}

impl<'a> VersionOrder<'a> {
    fn new(transactions: &'a Transactions, edge: &'a Edge) -> VersionOrder<'a> {
        let writes = |t: u32| written(transactions, t, edge.key());
        let key = &transactions.keys[edge.key() as usize];
        VersionOrder { transactions, edge, key, first: writes(edge.from), second: writes(edge.to) }
    }

    fn names(&self) -> (String, String) {
        (self.transactions.name(self.edge.from), self.transactions.name(self.edge.to))
    }

    /// All reads of the key.
    fn reads(&self) -> impl Iterator<Item = (u32, &'a MicroOp)> {
        let ok = |t: &u32| self.transactions.outcome[*t as usize] == Outcome::Ok;
        let key = self.edge.key();
        (0..self.transactions.len() as u32).filter(ok).flat_map(move |t| {
            let read = move |op: &&MicroOp| op.key == key && is_known_read(op);
            self.transactions.ops(t).iter().filter(read).map(move |op| (t, op))
        })
    }

    /// Evidence: the target read the source's version and replaced it.
    fn by_replacement(&self) -> Option<String> {
        let ops = self.transactions.ops(self.edge.to).iter().filter(|op| op.key == self.edge.key());
        let ops: Vec<&MicroOp> = ops.collect();
        let read = ops.iter().position(|op| op.kind == MicroOpKind::Read && self.first.contains(&op.value))?;
        let write = ops[read..].iter().find(|op| op.kind == MicroOpKind::Write)?;
        let (from, to) = self.names();
        let old = self.transactions.value(ops[read].value);
        let new = self.transactions.value(write.value);
        Some(format!("{to} read {} = {old} of {from} and replaced it by {new}", self.key))
    }

    /// Evidence: a list has an element of the source before one of the target, or has the source's
    /// element and not yet the target's.
    fn by_list(&self) -> Option<String> {
        let (from, to) = self.names();
        let value = |version: &u32| self.transactions.value(*version);
        let lists = || self.reads().map(|(t, op)| (t, self.transactions.list(op)));
        let neighbours = |list: &[u32]| -> Option<(u32, u32)> {
            let target_after = |at: usize| list[at..].iter().find(|version| self.second.contains(version)).copied();
            let sources = (0..list.len()).rev().filter(|at| self.first.contains(&list[*at]));
            sources.into_iter().find_map(|at| Some((list[at], target_after(at)?)))
        };
        let shortest = lists().filter_map(|(t, list)| Some((list.len(), t, list, neighbours(list)?))).min();
        if let Some((_, t, list, (a, b))) = shortest {
            let reader = self.transactions.name(t);
            let list = self.transactions.show_list(list);
            let a = value(&a);
            let b = value(&b);
            return Some(format!("{reader} read {} = {list}, with {a} of {from} before {b} of {to}", self.key));
        }
        let was_read = |version: &&u32| lists().any(|(_, list)| list.contains(version));
        // If lists contradict each other, one may contain an element that another lacks.
        let unseen = self.second.iter().find(|version| !was_read(version)).or(self.second.first())?;
        let last_source = |list: &[u32]| list.iter().rfind(|version| self.first.contains(version)).copied();
        let without = lists().filter(|(_, list)| !list.contains(unseen));
        let (_, t, list, last) =
            without.filter_map(|(t, list)| Some((list.len(), t, list, last_source(list)?))).min()?;
        let reader = self.transactions.name(t);
        let list = self.transactions.show_list(list);
        let last = value(&last);
        let unseen = value(unseen);
        Some(format!("{reader} read {} = {list}, with {last} of {from} and not yet {unseen} of {to}", self.key))
    }

    /// Evidence: a transaction that depends on the source read the target's version.
    fn by_reader(&self) -> Option<String> {
        let saw = |op: &MicroOp| match op.kind {
            MicroOpKind::Read => self.second.contains(&op.value),
            _ => self.transactions.list(op).last().is_some_and(|last| self.second.contains(last)),
        };
        let readers: BTreeMap<u32, &MicroOp> = self.reads().filter(|(t, op)| *t != self.edge.from && saw(op)).collect();
        let (dependency, reader) = self.dependency(&readers)?;
        let op = readers[&reader];
        let read = match op.kind {
            MicroOpKind::Read => self.transactions.value(op.value),
            _ => self.transactions.show_list(self.transactions.list(op)),
        };
        let (from, to) = self.names();
        let key = self.key;
        let reader = self.transactions.name(reader);
        Some(format!(
            "{dependency}, yet {reader} read {key} = {read} of {to}: so {key} had the version of {from} before that"
        ))
    }

    /// The nearest of `readers` that depends on the source, and the chain of dependencies in words.
    fn dependency(&self, readers: &BTreeMap<u32, &MicroOp>) -> Option<(String, u32)> {
        let path = causal_path(self.transactions, self.edge.from, |t| readers.contains_key(&t))?;
        let steps: Option<Vec<String>> = path.windows(2).map(|pair| self.step(pair[0], pair[1])).collect();
        Some((steps?.join(", "), *path.last()?))
    }

    /// Why `after` directly depends on `before`: it read from it, or followed it in its session.
    fn step(&self, before: u32, after: u32) -> Option<String> {
        let transactions = self.transactions;
        if transactions.outcome[after as usize] != Outcome::Ok {
            return None;
        }
        let wrote =
            |version: &u32| transactions.ops(before).iter().any(|op| op.kind.is_write() && op.value == *version);
        let a = transactions.name(before);
        let b = transactions.name(after);
        let seen = transactions.ops(after).iter().filter(|op| op.kind.is_read()).find_map(|op| {
            let versions = versions_read(transactions, op);
            let version = versions.iter().rfind(|version| **version < INITIAL && wrote(version))?;
            Some((&transactions.keys[op.key as usize], transactions.value(*version)))
        });
        if let Some((key, value)) = seen {
            return Some(format!("{b} saw {value} of {a} in {key}"));
        }
        let same_process =
            !transactions.anonymous && transactions.process[before as usize] == transactions.process[after as usize];
        (same_process && before < after).then(|| format!("{b} followed {a} in its process"))
    }
}

/// A shortest path from a transaction to a goal, over wr and session edges. Linear in the history.
fn causal_path(transactions: &Transactions, from: u32, is_goal: impl Fn(u32) -> bool) -> Option<Vec<u32>> {
    let ok = || (0..transactions.len() as u32).filter(|t| transactions.outcome[*t as usize] == Outcome::Ok);
    let reads = ok().flat_map(|t| transactions.ops(t).iter().filter(|op| op.kind.is_read()).map(move |op| (t, op)));
    let seen = reads.flat_map(|(t, op)| {
        let versions = versions_read(transactions, op);
        versions.iter().filter(|version| **version < INITIAL).map(move |version| (*version, t))
    });
    let readers = Adjacency::new(transactions.sizes().1, seen);
    // By process: the transactions not yet reached by session order.
    let mut sessions: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    ok().for_each(|t| sessions.entry(transactions.process[t as usize]).or_default().push(t));
    let mut parent = BTreeMap::from([(from, None)]);
    let mut queue = VecDeque::from([from]);
    while let Some(t) = queue.pop_front() {
        if t != from && is_goal(t) {
            let mut path: Vec<u32> = std::iter::successors(Some(t), |t| parent[t]).collect();
            path.reverse();
            return Some(path);
        }
        let session = sessions.entry(transactions.process[t as usize]).or_default();
        let mut next = session.split_off(session.partition_point(|other| *other <= t));
        let writes = transactions.ops(t).iter().filter(|op| !op.kind.is_read());
        next.extend(writes.flat_map(|op| readers.targets(op.value)));
        next.retain(|next| !parent.contains_key(next));
        next.sort_unstable();
        next.dedup();
        parent.extend(next.iter().map(|next| (*next, Some(t))));
        queue.extend(next);
    }
    None
}
