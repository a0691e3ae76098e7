//! Checks read committed, read atomic and causal consistency, by the axioms of Biswas & Enea (2019)
//! and the algorithms of AWDIT (2025), for n micro-operations and k sessions.
//!
//! Each level forces some writes to commit before the one that was read. Together with session
//! order and reads-from, these edges must be acyclic. Read committed and read atomic take O(n^1.5),
//! and causal consistency O(n k). Cycles are searched only where edges go back in time.

mod causal;
mod reads;
pub(super) mod windows;

pub use reads::{NOBODY, Reads};

use history::verdicts::{Edge, EdgeKind, Limit};

use windows::{Edges, Order};

const NONE: u32 = u32::MAX;
/// One of the three levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weak {
    /// Read committed.
    ReadCommitted,
    /// Read atomic.
    ReadAtomic,
    /// Causal consistency.
    Causal,
}

/// Why no commit order was found.
pub enum NoOrder {
    /// A short cycle of `so`, `wr` and forced `ww` edges, or through a read of the initial version
    /// that missed a write.
    Cycle(Vec<Edge>),
    /// The check was stopped, for this reason.
    Stopped(&'static str),
}

/// A commit order of all transactions, if the level holds. `known`: further edges that must hold.
pub fn commit_order(reads: &Reads, level: Weak, known: &[Edge], limit: &Limit) -> Result<Vec<u32>, NoOrder> {
    let poll = || limit.exceeded().map_or(Ok(()), |reason| Err(NoOrder::Stopped(reason)));
    poll()?;
    let mut order = Order::identity(reads.len());
    let mut edges = Vec::new();
    let missed = match level {
        Weak::ReadCommitted => reads.read_committed(&mut edges),
        Weak::ReadAtomic => reads.read_atomic(&mut edges, limit),
        Weak::Causal => {
            // Vector clocks need a topological order of the session and wr edges.
            order.sort_by_edges(&ForcedEdges { reads, edges: &[], known: &[] }).map_err(NoOrder::Cycle)?;
            causal::forced(reads, &order, &mut edges, limit)
        }
    };
    if let Err((other, reader, key)) = missed {
        let mut cycle = reads.path_between(other, reader);
        cycle.push(Edge::new(EdgeKind::Rw, reader, other, key));
        return Err(NoOrder::Cycle(cycle));
    }
    // A stopped check may lack some of the forced edges.
    poll()?;
    order.sort_by_edges(&ForcedEdges { reads, edges: &edges, known }).map_err(NoOrder::Cycle)?;
    Ok(order.at)
}

/// The session and wr edges, the ww edges that a level forces, and further known edges.
struct ForcedEdges<'a> {
    reads: &'a Reads,
    edges: &'a [Edge],
    known: &'a [Edge],
}

impl Edges for ForcedEdges<'_> {
    fn each(&self, mut visit: impl FnMut(Edge, bool)) {
        self.reads.dependencies(|edge| visit(edge, true));
        self.edges.iter().chain(self.known).for_each(|edge| visit(*edge, true));
    }
}

/// A read of the initial version that missed a visible write: (writer, reader, key).
type MissedWrite = (u32, u32, u32);

impl Reads {
    /// Visits every session and wr edge.
    fn dependencies(&self, mut visit: impl FnMut(Edge)) {
        for t in 0..self.len() as u32 {
            if self.previous[t as usize] != NONE {
                visit(Edge::new(EdgeKind::So, self.previous[t as usize], t, 0));
            }
            let mut last = (NONE, NONE);
            for (key, writer) in self.read_by(t).iter().filter(|(_, writer)| *writer != NOBODY) {
                if last != (*key, *writer) {
                    visit(Edge::new(EdgeKind::Wr, *writer, t, *key));
                }
                last = (*key, *writer);
            }
        }
    }

    /// A shortest path over session and wr edges.
    fn path_between(&self, from: u32, to: u32) -> Vec<Edge> {
        let mut edges = Vec::new();
        self.dependencies(|edge| edges.push(edge));
        super::cycles::shortest_path(self.len(), edges, from, to)
    }

    /// Read committed: a writer that a transaction has read from precedes the writers of its later
    /// reads, on the keys that both wrote.
    fn read_committed(&self, edges: &mut Vec<Edge>) -> Result<(), MissedWrite> {
        // Per key the next two distinct writers that the transaction reads from.
        let mut next_writers = vec![(NONE, NONE, NONE); self.keys];
        let mut pending: Vec<u32> = Vec::new();
        for t in 0..self.len() as u32 {
            pending.clear();
            let reads = self.read_by(t);
            if reads.len() < 2 {
                continue;
            }
            for (at, (key, writer)) in reads.iter().enumerate().rev() {
                let is_first =
                    *writer != NOBODY && !reads[..at].iter().rev().take(64).any(|(_, other)| other == writer);
                if is_first {
                    let target = |key: u32| {
                        let (reader, nearest, second) = next_writers[key as usize];
                        let target = if nearest == *writer { second } else { nearest };
                        (reader == t && target != NONE - 1).then_some((key, target))
                    };
                    self.order_before_reads(*writer, &pending, target, t, edges)?;
                }
                let slot = &mut next_writers[*key as usize];
                if slot.0 != t {
                    *slot = (t, *writer, NONE - 1);
                    pending.push(*key);
                } else if slot.1 != *writer {
                    *slot = (t, *writer, slot.1);
                }
            }
        }
        Ok(())
    }

    /// Orders `other` before the writer read from, for each `pending` key that `other` wrote.
    /// Iterates over the smaller of the two sets.
    fn order_before_reads(
        &self,
        other: u32,
        pending: &[u32],
        target: impl Fn(u32) -> Option<(u32, u32)>,
        reader: u32,
        edges: &mut Vec<Edge>,
    ) -> Result<(), MissedWrite> {
        let written = self.written(other);
        let mut missed = Ok(());
        let mut add_edge = |x: u32| {
            if let Some((key, writer)) = target(x)
                && writer != other
            {
                if writer == NOBODY {
                    missed = Err((other, reader, key));
                } else {
                    edges.push(Edge::new(EdgeKind::Ww, other, writer, key));
                }
            }
        };
        if written.len() <= pending.len() {
            written.iter().for_each(|x| add_edge(*x));
        } else {
            pending.iter().filter(|x| written.binary_search(x).is_ok()).for_each(|x| add_edge(*x));
        }
        missed
    }

    /// Read atomic: the writers that a transaction reads from, and the earlier writers of its
    /// session, precede the writers of its reads of the same keys. Sessions are processed in
    /// blocks, to bound the table of each session's last write per key.
    fn read_atomic(&self, edges: &mut Vec<Edge>, limit: &Limit) -> Result<(), MissedWrite> {
        let column_of = self.columns();
        let column_count = column_of.iter().filter(|column| **column != NONE).max().map_or(0, |max| *max as usize + 1);
        let mut current = CurrentReads { read: vec![(NONE, NONE); self.keys], keys: Vec::new() };
        let width = self.max_columns().clamp(1, column_count.max(1));
        let mut last = vec![NONE; self.keys * width];
        for t in (0..self.len() as u32).filter(|t| column_of[*t as usize] == NONE) {
            self.check_atomic_reads(t, &last[..self.keys], &mut current, edges)?;
        }
        for block in (0..column_count).step_by(width).take_while(|_| limit.exceeded().is_none()) {
            last.fill(NONE);
            for t in 0..self.len() as u32 {
                let column = (column_of[t as usize] as usize).wrapping_sub(block);
                if column >= width {
                    continue;
                }
                let session_writers = &mut last[column * self.keys..(column + 1) * self.keys];
                self.check_atomic_reads(t, session_writers, &mut current, edges)?;
                self.written(t).iter().for_each(|key| session_writers[*key as usize] = t);
            }
        }
        Ok(())
    }

    /// By transaction: its session's column. Sessions of one transaction have no earlier write, and
    /// get [`NONE`].
    fn columns(&self) -> Vec<u32> {
        let mut columns = vec![NONE; self.len()];
        for (column, session) in self.sessions.iter().filter(|session| session.len() > 1).enumerate() {
            session.iter().for_each(|t| columns[*t as usize] = column as u32);
        }
        columns
    }

    fn check_atomic_reads(
        &self,
        t: u32,
        session_writers: &[u32],
        current: &mut CurrentReads,
        edges: &mut Vec<Edge>,
    ) -> Result<(), MissedWrite> {
        current.keys.clear();
        for (key, writer) in self.read_by(t) {
            let before = session_writers[*key as usize];
            if before != NONE && before != *writer {
                if *writer == NOBODY {
                    return Err((before, t, *key));
                }
                edges.push(Edge::new(EdgeKind::Ww, before, *writer, *key));
            }
            let slot = &mut current.read[*key as usize];
            if slot.0 != t {
                current.keys.push(*key);
            } else if slot.1 != *writer {
                // The key was read from two writers, so each must precede the other.
                if *writer == NOBODY || slot.1 == NOBODY {
                    return Err((*writer.min(&slot.1), t, *key));
                }
                edges.push(Edge::new(EdgeKind::Ww, slot.1, *writer, *key));
                edges.push(Edge::new(EdgeKind::Ww, *writer, slot.1, *key));
            }
            *slot = (t, *writer);
        }
        let mut previous = NOBODY;
        for (_, writer) in self.read_by(t).iter().filter(|(_, writer)| *writer != NOBODY) {
            if std::mem::replace(&mut previous, *writer) == *writer {
                continue;
            }
            let read = &current.read;
            let target = |x: u32| (read[x as usize].0 == t).then_some((x, read[x as usize].1));
            self.order_before_reads(*writer, &current.keys, target, t, edges)?;
        }
        Ok(())
    }

    /// The number of entries per key that keeps a table linear in the history.
    fn max_columns(&self) -> usize {
        8 * (self.reads.len() + self.writes.len()) / self.keys.max(1)
    }
}

/// The reads of the current transaction.
struct CurrentReads {
    /// By key: the current transaction, if it read the key, and the writer it read from last.
    read: Vec<(u32, u32)>,
    keys: Vec<u32>,
}
