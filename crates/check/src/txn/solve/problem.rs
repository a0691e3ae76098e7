//! The input of the solver: the transactions, the known edges, and each key's versions and readers.

use std::collections::{BTreeMap, BTreeSet};

use history::Outcome;
use history::txn::{MicroOpKind, NEVER, Transactions, UNREAD};
use history::verdicts::{Edge, EdgeKind, Variant};

use crate::txn::facts::Facts;
use crate::txn::graph::{session_edges, timeline};
use crate::txn::weak::{NOBODY, Reads};

/// The dependencies of a history, for all levels. Transactions have their history indices.
#[derive(Clone, Default)]
pub struct Data {
    /// The live transactions, ascending.
    pub members: Vec<u32>,
    /// Dependencies that hold under every version order.
    pub edges: Vec<Edge>,
    /// (key, writer) of the versions whose order is unknown, sorted and distinct.
    pub writes: Vec<(u32, u32)>,
    /// Their reads as (key, writer or [`NOBODY`], reader), sorted and distinct.
    pub reads: Vec<(u32, u32, u32)>,
    /// A hint for the position of each member. If empty, time is used.
    pub places: Vec<u64>,
}

impl Data {
    /// For registers, where only the reads-from relation is known.
    pub fn from_registers(facts: &Facts, reads: &Reads) -> Data {
        let mut data = Data::with_live_members(facts);
        for t in &data.members {
            let range = |first: &[u32]| first[*t as usize] as usize..first[*t as usize + 1] as usize;
            data.writes.extend(reads.writes[range(&reads.first_write)].iter().map(|key| (*key, *t)));
            data.reads.extend(reads.reads[range(&reads.first_read)].iter().map(|(key, writer)| (*key, *writer, *t)));
        }
        data.sorted()
    }

    /// For lists, where everything is known but the order of unread appends.
    pub fn new(transactions: &Transactions, facts: &Facts) -> Data {
        let mut data = Data::with_live_members(facts);
        data.edges = facts.edges.clone();
        let mut writer = vec![u32::MAX; transactions.sizes().1];
        for t in &data.members {
            let appends = transactions.ops(*t).iter().filter(|op| op.kind == MicroOpKind::Append);
            appends.for_each(|op| writer[op.value as usize] = *t);
        }
        for t in data.members.iter().filter(|t| transactions.outcome[**t as usize] == Outcome::Ok) {
            for op in transactions.ops(*t).iter().filter(|op| op.kind == MicroOpKind::ReadList && op.value != UNREAD) {
                transactions.list(op).iter().for_each(|version| writer[*version as usize] = u32::MAX);
            }
        }
        let unread = writer.iter().enumerate().filter(|(_, t)| **t != u32::MAX);
        data.writes = unread.map(|(version, t)| (transactions.version_key[version], *t)).collect();
        data.sorted()
    }

    fn with_live_members(facts: &Facts) -> Data {
        let live = facts.live.iter().enumerate().filter(|(_, live)| **live);
        Data { members: live.map(|(t, _)| t as u32).collect(), ..Data::default() }
    }

    /// Sorts and deduplicates the fields.
    pub fn sorted(mut self) -> Data {
        self.writes.sort_unstable();
        self.writes.dedup();
        self.reads.sort_unstable();
        self.reads.dedup();
        self
    }

    /// Removes transactions and the reads of their writes, which preserves solvability.
    pub fn without(&self, is_removed: &dyn Fn(u32) -> bool) -> Data {
        let is_kept = |t: u32| t == NOBODY || !is_removed(t);
        Data {
            members: self.members.iter().copied().filter(|t| is_kept(*t)).collect(),
            edges: self.edges.iter().copied().filter(|edge| is_kept(edge.from) && is_kept(edge.to)).collect(),
            writes: self.writes.iter().copied().filter(|(_, t)| is_kept(*t)).collect(),
            reads: self.reads.iter().copied().filter(|(_, w, r)| is_kept(*w) && is_kept(*r)).collect(),
            places: Vec::new(),
        }
    }
}

/// A version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    /// The key.
    pub key: u32,
    /// The local index of its writer, or the root.
    pub writer: u32,
}

/// [`Data`] plus the session or real-time edges of one variant. Transactions have local indices
/// here. The last is the *root*, which precedes all others and wrote every initial version. Indices
/// from `count` on are *instants*: barrier nodes that encode real-time order.
#[derive(Default)]
pub struct Problem {
    /// The history index of each local index, except the root.
    pub members: Vec<u32>,
    /// The number of transactions, the root included.
    pub count: u32,
    /// The number of instants.
    pub instants: u32,
    /// The wr edges, the known dependencies, and the edges of the variant.
    pub edges: Vec<Edge>,
    /// Versions by key and writer.
    pub versions: Vec<Version>,
    /// The range in `versions` of each key that has several.
    pub keys: Vec<(u32, u32)>,
    first_reader: Vec<u32>,
    readers: Vec<u32>,
    /// A logical time for each transaction. The search tries this order first.
    pub time: Vec<u64>,
    /// Invocation and completion of each transaction, if real time counts.
    pub spans: Option<Vec<(u32, u32)>>,
}

impl Problem {
    /// The problem of one variant. O(n log n).
    pub fn new(transactions: &Transactions, data: &Data, variant: Variant) -> Problem {
        let count = data.members.len() as u32 + 1;
        // Large problems use a lookup table, small ones binary search.
        let mut number = vec![u32::MAX; if data.members.len() > 64 { transactions.len() } else { 0 }];
        if !number.is_empty() {
            data.members.iter().enumerate().for_each(|(i, t)| number[*t as usize] = i as u32);
        }
        let local = |t: u32| match number.get(t as usize) {
            _ if t == NOBODY => count - 1,
            Some(number) => *number,
            None => data.members.binary_search(&t).map_or(u32::MAX, |i| i as u32),
        };
        let mut edges: Vec<Edge> =
            data.edges.iter().map(|edge| edge.between(local(edge.from), local(edge.to))).collect();
        let mut problem = Problem {
            members: data.members.clone(),
            count,
            time: if data.places.is_empty() { times(transactions, &data.members) } else { data.places.clone() },
            ..Problem::default()
        };
        edges.extend(problem.add_versions(data, local));
        problem.edges = edges;
        match variant {
            Variant::Plain => {}
            Variant::Realtime if transactions.timed => problem.add_real_time(transactions),
            _ => problem.add_session_order(transactions, &BTreeSet::new()),
        }
        problem.put_root_first();
        problem
    }

    /// The plain problem plus session order, minus the pairs in `except`. Fewer chains make it
    /// easier, but a contradiction that uses an added edge proves nothing.
    pub fn with_sessions(transactions: &Transactions, data: &Data, except: &BTreeSet<(u32, u32)>) -> Problem {
        let mut problem = Problem::new(transactions, data, Variant::Plain);
        problem.add_session_order(transactions, except);
        problem
    }

    /// The root, which precedes all other transactions.
    pub fn root(&self) -> u32 {
        self.count - 1
    }

    /// The readers of a version, given by its index in [`versions`](Problem::versions).
    pub fn readers(&self, version: u32) -> &[u32] {
        &self.readers[self.first_reader[version as usize] as usize..self.first_reader[version as usize + 1] as usize]
    }

    /// Fills in versions and readers, and returns the wr edges.
    fn add_versions(&mut self, data: &Data, local: impl Fn(u32) -> u32) -> Vec<Edge> {
        let mut edges = Vec::with_capacity(data.reads.len());
        let mut reads = data.reads.iter().copied().peekable();
        self.first_reader.push(0);
        for group in data.writes.chunk_by(|a, b| a.0 == b.0) {
            let key = group[0].0;
            let begin = self.versions.len() as u32;
            // `NOBODY`, the initial version's writer, sorts last, in `reads` too.
            let initial = std::iter::once((key, NOBODY));
            for (_, writer) in group.iter().copied().chain(initial) {
                let before = self.readers.len();
                // Keys that nobody wrote have no versions.
                while reads.next_if(|(k, w, _)| (*k, *w) < (key, writer)).is_some() {}
                while let Some((_, _, reader)) = reads.next_if(|(k, w, _)| (*k, *w) == (key, writer)) {
                    self.readers.push(local(reader));
                    if writer != NOBODY {
                        edges.push(Edge::new(EdgeKind::Wr, local(writer), local(reader), key));
                    }
                }
                if writer == NOBODY && self.readers.len() == before {
                    continue;
                }
                self.first_reader.push(self.readers.len() as u32);
                self.versions.push(Version { key, writer: local(writer) });
            }
            if self.versions.len() as u32 - begin > 1 {
                self.keys.push((begin, self.versions.len() as u32));
            }
        }
        edges
    }

    fn add_session_order(&mut self, transactions: &Transactions, except: &BTreeSet<(u32, u32)>) {
        let edges = session_edges(transactions, &self.members);
        self.edges.extend(edges.filter(|edge| !except.contains(&(edge.from, edge.to))));
    }

    /// Encodes real-time order in O(n) edges: completion -> instant -> later invocation.
    fn add_real_time(&mut self, transactions: &Transactions) {
        let rt = |from, to| Edge::new(EdgeKind::Rt, from, to, 0);
        let mut instant = None;
        let mut in_run = false;
        for (_, completion, i) in timeline(transactions, &self.members) {
            if completion {
                if !in_run {
                    let next = self.count + self.instants;
                    self.instants += 1;
                    self.edges.extend(instant.map(|last| rt(last, next)));
                    instant = Some(next);
                    in_run = true;
                }
                self.edges.extend(instant.map(|now| rt(i, now)));
            } else {
                self.edges.extend(instant.map(|last| rt(last, i)));
                in_run = false;
            }
        }
        let span = |t: &u32| (transactions.invoked[*t as usize], transactions.completed[*t as usize]);
        self.spans = Some(self.members.iter().map(span).collect());
    }

    fn put_root_first(&mut self) {
        let mut has_predecessor = vec![false; (self.count + self.instants) as usize];
        self.edges.iter().for_each(|edge| has_predecessor[edge.to as usize] = true);
        let root = self.root();
        let sources = (0..root).filter(|i| !has_predecessor[*i as usize]);
        self.edges.extend(sources.map(|i| Edge::new(EdgeKind::So, root, i, 0)));
    }
}

/// A logical time for each member: its completion or, without times, the fraction of its session
/// that precedes it.
pub fn times(transactions: &Transactions, members: &[u32]) -> Vec<u64> {
    if transactions.timed {
        let time = |t: &u32| match transactions.completed[*t as usize] {
            NEVER => transactions.invoked[*t as usize],
            completed => completed,
        };
        return members.iter().map(time).map(u64::from).collect();
    }
    let mut lengths: BTreeMap<u32, u64> = BTreeMap::new();
    members.iter().for_each(|t| *lengths.entry(transactions.process[*t as usize]).or_default() += 1);
    let mut seen: BTreeMap<u32, u64> = BTreeMap::new();
    let mut fraction = |t: &u32| {
        let process = transactions.process[*t as usize];
        let position = seen.entry(process).or_default();
        *position += 1;
        (*position << 32) / lengths[&process]
    };
    members.iter().map(&mut fraction).collect()
}
