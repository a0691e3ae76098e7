//! Decides Adya's isolation levels by trying every version order and looking for forbidden cycles.

use history::Outcome;
use history::txn::{INITIAL, MicroOp, MicroOpKind, Transactions};

use super::{Keep, any_committed_subset, is_known_read, must_precede, writes};

/// Levels that Adya (1999) defines by what the direct serialization graph must not contain. Every
/// order of the versions of every key is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adya {
    /// PL-1: no cycle of ww edges (G0).
    ReadUncommitted,
    /// PL-2: no aborted or intermediate reads, and no cycle of ww and wr edges (G1).
    ReadCommitted,
    /// PL-CS: PL-2, and no cycle of one rw edge and ww edges of the same key.
    CursorStability,
    /// PL-2L: PL-2, and no cycle with one rw edge whose read comes at or after the micro-operation
    /// where the cycle enters its transaction.
    MonotonicView,
    /// PL-2+: PL-2, and no cycle with exactly one rw edge (G-single).
    ConsistentView,
    /// PL-2.99: PL-2, and no cycle with item rw edges (G2-item).
    RepeatableRead,
    /// PL-3U: no cycle among the writing transactions and any one read-only transaction.
    UpdateSerializable,
}

/// Whether some order of versions satisfies a level, with the order of processes or real time as
/// further edges.
pub fn adya(history: &Transactions, level: Adya, keep: Keep) -> bool {
    any_committed_subset(history, |members| {
        let is_committed = |t: u32| members.contains(&t);
        let includes_observed = (0..history.len() as u32)
            .filter(|t| history.outcome[*t as usize] == Outcome::Info)
            .all(|t| is_committed(t) || !observed(history, t));
        // Read uncommitted may see a transaction that rolls back afterwards.
        let dirty = level == Adya::ReadUncommitted;
        (includes_observed || dirty) && {
            let candidate = Candidate { history, members, keep, dirty };
            candidate.orders(0, &mut Vec::new(), &mut |orders| {
                candidate.graph(orders).is_some_and(|graph| graph.allows(&candidate, level))
            })
        }
    })
}

/// Internal consistency, which Adya's levels presume: reads agree with their transaction's earlier
/// reads and writes.
pub fn agrees_with_itself(history: &Transactions) -> bool {
    (0..history.len() as u32).filter(|t| history.outcome[*t as usize] == Outcome::Ok).all(|t| {
        let ops = history.ops(t);
        let reads = || ops.iter().enumerate().filter(|(_, op)| is_known_read(op));
        reads().all(|(index, op)| {
            let own_writes: Vec<u32> =
                ops[..index].iter().filter(|o| writes(o) && o.key == op.key).map(|o| o.value).collect();
            let is_repeatable = |(_, earlier): (usize, &MicroOp)| {
                earlier.key != op.key || without_own_appends(history, t, earlier) == without_own_appends(history, t, op)
            };
            match op.kind {
                MicroOpKind::Read if !own_writes.is_empty() => own_writes.last() == Some(&op.value),
                MicroOpKind::Read => {
                    reads().take_while(|(p, _)| *p < index).all(|(_, o)| o.key != op.key || o.value == op.value)
                }
                _ => {
                    history.list(op).ends_with(&own_writes)
                        && reads().take_while(|(p, _)| *p < index).all(is_repeatable)
                }
            }
        })
    })
}

fn observed(history: &Transactions, t: u32) -> bool {
    let returns = |op: &MicroOp, version: u32| {
        op.kind == MicroOpKind::Read && op.value == version || history.list(op).contains(&version)
    };
    let was_read = |version: u32| {
        (0..history.len() as u32)
            .filter(|r| history.outcome[*r as usize] == Outcome::Ok)
            .any(|r| history.ops(r).iter().any(|op| is_known_read(op) && returns(op, version)))
    };
    history.ops(t).iter().any(|op| writes(op) && was_read(op.value))
}

/// A list read without the transaction's own trailing appends.
fn without_own_appends<'a>(history: &'a Transactions, t: u32, op: &MicroOp) -> &'a [u32] {
    let list = history.list(op);
    let before = history.ops(t).iter().take_while(|other| !std::ptr::eq(*other, op));
    let own_appends: Vec<u32> = before.filter(|o| writes(o) && o.key == op.key).map(|o| o.value).collect();
    list.strip_suffix(&own_appends[..]).unwrap_or(list)
}

struct Candidate<'a> {
    history: &'a Transactions,
    members: &'a [u32],
    keep: Keep,
    /// Whether lists may show appends that were rolled back.
    dirty: bool,
}

/// The versions of each key, oldest first.
type Orders = Vec<Vec<u32>>;

impl<'a> Candidate<'a> {
    /// A list without its aborted appends, if dirty reads are allowed. Duplicates stay.
    fn surviving(&self, list: &[u32]) -> Vec<u32> {
        let is_written = |version: u32| self.history.ops.iter().any(|op| writes(op) && op.value == version);
        let is_rolled_back = |at: usize| {
            self.dirty && self.writer(list[at]).is_none() && is_written(list[at]) && !list[..at].contains(&list[at])
        };
        (0..list.len()).filter(|at| !is_rolled_back(*at)).map(|at| list[at]).collect()
    }

    fn readers(&self) -> impl Iterator<Item = u32> {
        self.members.iter().copied().filter(|t| self.history.outcome[*t as usize] == Outcome::Ok)
    }

    fn reads(&self) -> impl Iterator<Item = (u32, usize, &'a MicroOp)> {
        self.readers().flat_map(|t| {
            self.history.ops(t).iter().enumerate().filter(|(_, op)| is_known_read(op)).map(move |(at, op)| (t, at, op))
        })
    }

    fn writer(&self, version: u32) -> Option<(u32, usize)> {
        let index = |t: u32| self.history.ops(t).iter().position(|op| writes(op) && op.value == version);
        self.members.iter().find_map(|t| index(*t).map(|at| (*t, at)))
    }

    fn is_final(&self, version: u32) -> bool {
        let Some((t, at)) = self.writer(version) else { return false };
        let ops = self.history.ops(t);
        let key = self.history.version_key[version as usize];
        !ops[at + 1..].iter().any(|op| writes(op) && op.key == key)
    }

    /// Whether some order of the versions of all keys from `key` on satisfies `holds`.
    fn orders(&self, key: usize, chosen: &mut Orders, holds: &mut dyn FnMut(&Orders) -> bool) -> bool {
        if key == self.history.keys.len() {
            return holds(chosen);
        }
        let key = key as u32;
        let reads = self.reads().filter(|(_, _, op)| op.kind == MicroOpKind::ReadList && op.key == key);
        let lists: Vec<Vec<u32>> = reads.map(|(_, _, op)| self.surviving(self.history.list(op))).collect();
        let installs_version = |op: &&MicroOp| match op.kind {
            MicroOpKind::Append => op.key == key,
            MicroOpKind::Write => op.key == key && self.is_final(op.value),
            _ => false,
        };
        let ops = |t: u32| self.history.ops(t).iter();
        let mut versions: Vec<u32> =
            self.members.iter().flat_map(|t| ops(*t).filter(installs_version)).map(|op| op.value).collect();
        let failed = (0..self.history.len() as u32).filter(|t| self.history.outcome[*t as usize] == Outcome::Fail);
        let was_read =
            |op: &&MicroOp| op.kind == MicroOpKind::Append && lists.iter().any(|list| list.contains(&op.value));
        versions.extend(failed.filter(|_| !self.dirty).flat_map(ops).filter(was_read).map(|op| op.value));
        self.extend(key as usize, &lists, &mut versions, &mut Vec::new(), chosen, holds)
    }

    fn extend(
        &self,
        key: usize,
        lists: &[Vec<u32>],
        remaining: &mut Vec<u32>,
        order: &mut Vec<u32>,
        chosen: &mut Orders,
        holds: &mut dyn FnMut(&Orders) -> bool,
    ) -> bool {
        if remaining.is_empty() {
            if lists.iter().any(|list| !order.starts_with(list)) {
                return false;
            }
            chosen.push(order.clone());
            let found = self.orders(key + 1, chosen, holds);
            chosen.pop();
            return found;
        }
        (0..remaining.len()).any(|at| {
            let next = remaining[at];
            let matches_reads = lists.iter().all(|list| list.get(order.len()).is_none_or(|version| *version == next));
            let keeps_program_order = |other: &u32| match (self.writer(*other), self.writer(next)) {
                (Some((a, first)), Some((b, second))) => a != b || first >= second,
                _ => true,
            };
            let keeps_read_order =
                |other: &u32| self.writer(*other).is_none_or(|(t, _)| Some(t) != self.replaced(next));
            if !matches_reads || !remaining.iter().all(|other| keeps_program_order(other) && keeps_read_order(other)) {
                return false;
            }
            remaining.remove(at);
            order.push(next);
            let found = self.extend(key, lists, remaining, order, chosen, holds);
            order.pop();
            remaining.insert(at, next);
            found
        })
    }

    /// If the writer of `version` first read that register: the transaction that it read from,
    /// which must precede it.
    fn replaced(&self, version: u32) -> Option<u32> {
        let (t, _) = self.writer(version)?;
        let first = self.history.ops(t).iter().find(|op| op.key == self.history.version_key[version as usize])?;
        let reads_first =
            self.history.outcome[t as usize] == Outcome::Ok && first.kind == MicroOpKind::Read && is_known_read(first);
        self.writer(first.value).map(|(writer, _)| writer).filter(|writer| reads_first && *writer != t)
    }

    /// The direct serialization graph; `None` if a read returned a value that was never written.
    fn graph(&self, orders: &Orders) -> Option<Graph> {
        let mut graph = Graph::default();
        for (key, order) in orders.iter().enumerate() {
            let installed: Vec<(u32, usize)> = order.iter().filter_map(|version| self.writer(*version)).collect();
            for pair in installed.windows(2).filter(|pair| pair[0].0 != pair[1].0) {
                graph.edges.push(Edge {
                    kind: EdgeKind::Ww,
                    key,
                    from: pair[0].0,
                    to: pair[1].0,
                    leaves: 0,
                    enters: pair[1].1,
                });
            }
        }
        for (t, at, op) in self.reads() {
            self.read(t, at, op, &orders[op.key as usize], &mut graph)?;
        }
        for a in self.members {
            for b in self.members.iter().filter(|b| *b != a && must_precede(self.history, self.keep, *a, **b)) {
                graph.edges.push(Edge {
                    kind: EdgeKind::Order,
                    key: usize::MAX,
                    from: *a,
                    to: *b,
                    leaves: 0,
                    enters: 0,
                });
            }
        }
        Some(graph)
    }

    fn read(&self, t: u32, at: usize, op: &MicroOp, order: &[u32], graph: &mut Graph) -> Option<()> {
        let key = op.key as usize;
        let (version, length) = match op.kind {
            MicroOpKind::Read => {
                let own_writes = self.history.ops(t)[..at].iter().rfind(|o| writes(o) && o.key == op.key);
                if let Some(own_writes) = own_writes {
                    graph.has_bad_read |= own_writes.value != op.value;
                    return Some(());
                }
                let was_written = (0..self.history.len() as u32)
                    .any(|w| self.history.ops(w).iter().any(|o| writes(o) && o.value == op.value));
                if op.value != INITIAL && !was_written {
                    return None;
                }
                let index = order.iter().position(|version| *version == op.value);
                ((op.value != INITIAL).then_some(op.value), index.map_or(0, |index| index + 1))
            }
            _ => {
                let own_writes = self.history.ops(t)[..at].iter().filter(|o| writes(o) && o.key == op.key);
                graph.has_bad_read |= own_writes.into_iter().any(|o| !self.history.list(op).contains(&o.value));
                let list = without_own_appends(self.history, t, op);
                graph.has_bad_read |= list.iter().any(|version| self.writer(*version).is_none());
                (list.last().copied(), list.len())
            }
        };
        if let Some(version) = version {
            match self.writer(version) {
                None => graph.has_bad_read = true,
                Some((writer, index)) if writer == t => graph.has_bad_read |= index > at,
                Some((writer, _)) => {
                    graph.has_bad_read |= !self.is_final(version);
                    graph.edges.push(Edge { kind: EdgeKind::Wr, key, from: writer, to: t, leaves: 0, enters: at });
                }
            }
        }
        let next = order.iter().skip(length).find_map(|version| self.writer(*version));
        if let Some((writer, _)) = next.filter(|(writer, _)| *writer != t) {
            graph.edges.push(Edge { kind: EdgeKind::Rw, key, from: t, to: writer, leaves: at, enters: 0 });
        }
        Some(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EdgeKind {
    Ww,
    Wr,
    Rw,
    /// Session or real-time order.
    Order,
}

#[derive(Clone, Copy)]
struct Edge {
    kind: EdgeKind,
    key: usize,
    from: u32,
    to: u32,
    /// The micro-operations at which it leaves `from` and enters `to`.
    leaves: usize,
    enters: usize,
}

#[derive(Default)]
struct Graph {
    edges: Vec<Edge>,
    /// An aborted, intermediate or future write was read.
    has_bad_read: bool,
}

impl Graph {
    fn allows(&self, candidate: &Candidate<'_>, level: Adya) -> bool {
        let is_rw = |edge: &Edge| edge.kind == EdgeKind::Rw;
        let has_single_rw_cycle = |allowed: &dyn Fn(&Edge, &Edge) -> bool, end: &dyn Fn(&Edge, &Edge) -> bool| {
            let mut rw_edges = self.edges.iter().filter(|first| is_rw(first));
            rw_edges.any(|first| self.closes_cycle(first, &|edge| allowed(first, edge), &|last| end(first, last)))
        };
        if level == Adya::ReadUncommitted {
            return !self.cycle(&|edge| matches!(edge.kind, EdgeKind::Ww | EdgeKind::Order));
        }
        if self.has_bad_read || self.cycle(&|edge| !is_rw(edge)) {
            return false;
        }
        match level {
            Adya::CursorStability => {
                !has_single_rw_cycle(&|first, edge| edge.kind == EdgeKind::Ww && edge.key == first.key, &|_, _| true)
            }
            Adya::MonotonicView => {
                !has_single_rw_cycle(&|_, edge| !is_rw(edge), &|first, last| last.enters <= first.leaves)
            }
            Adya::ConsistentView => !has_single_rw_cycle(&|_, edge| !is_rw(edge), &|_, _| true),
            Adya::RepeatableRead => !self.cycle(&|_| true),
            Adya::UpdateSerializable => {
                let is_update = |t: u32| candidate.history.ops(t).iter().any(writes);
                let has_cycle_with = |reader: u32| {
                    self.cycle(&|edge| [edge.from, edge.to].iter().all(|t| is_update(*t) || *t == reader))
                };
                !candidate.members.iter().any(|t| has_cycle_with(*t))
            }
            _ => true,
        }
    }

    /// Whether a path of `allowed` edges closes a cycle with `first`, ending in an edge that
    /// satisfies `end`.
    fn closes_cycle(&self, first: &Edge, allowed: &dyn Fn(&Edge) -> bool, end: &dyn Fn(&Edge) -> bool) -> bool {
        let mut reached = vec![first.to];
        let mut at = 0;
        while at < reached.len() {
            let here = reached[at];
            for edge in self.edges.iter().filter(|edge| edge.from == here && allowed(edge)) {
                if edge.to == first.from {
                    if end(edge) {
                        return true;
                    }
                } else if !reached.contains(&edge.to) {
                    reached.push(edge.to);
                }
            }
            at += 1;
        }
        false
    }

    fn cycle(&self, allowed: &dyn Fn(&Edge) -> bool) -> bool {
        self.edges.iter().any(|edge| allowed(edge) && self.closes_cycle(edge, allowed, &|_| true))
    }
}
