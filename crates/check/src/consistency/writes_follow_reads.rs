//! Checks writes follow reads: a process that sees a write also sees what the writer had read
//! before it, on any key.
//!
//! The check builds a graph of the reads only. A read `r` has two predecessors: the previous read
//! of its session, and the last read that the writer of `r`'s value made before writing. A write is
//! visible to `r` if a read in `r`'s causal past returned it; vector clocks represent that past.

use history::verdicts::{AnomalyType, Limit};

use super::check_patterns;
use super::clocks::{Clocks, Edges, Graph, Reason, poll};
use super::counterexample::{Argument, Refutation};
use super::guarantees::{BySession, WriteSequences};
use super::overwritten::Cursors;
use super::saturate::Inference;
use super::sessions::{INITIAL, NONE, Sessions};
use crate::consistency::model::Model;

/// Writes follow reads (a session guarantee), assuming monotonic reads. `O(n k²)` at worst with k
/// concurrent processes; exact where values are unique.
pub const WRITES_FOLLOW_READS: Model = Model {
    name: "writes-follow-reads",
    summary: "monotonic reads, and nobody sees a write before what its process had read before it",
    decide: |history, options| check_patterns(history, options, "writes-follow-reads", refute),
};

fn refute(sessions: &Sessions, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    let reads = ReadGraph::from_sessions(sessions);
    let no_edges = Edges::default();
    let graph = Graph { sessions: &reads.graph, from: &reads.graph.from, edges: &no_edges };
    let order = match graph.order() {
        Ok(order) => order,
        Err(cycle) => {
            let path = cycle.iter().rev().map(|read| reads.ops[*read as usize]).collect();
            return Ok(Some(violation(Argument::cycle(path))));
        }
    };
    let clocks = Clocks::from_graph(&graph, &order, limit)?;
    let by_session = BySession::from_sessions(sessions);
    let writes = WriteSequences::from_sessions(sessions, &by_session);
    let seen = first_seen(sessions, &reads, &writes, &clocks);
    let check = WritesFollowReadsCheck { sessions, reads: &reads, graph, clocks: &clocks, writes: &writes, seen };
    let refutation = check.run(order.into_iter().take_while(|_| limit.exceeded().is_none()));
    poll(limit).map(|()| refutation)
}

fn violation(argument: Argument) -> Refutation {
    Refutation::new(AnomalyType::WriteBeforeItsRead, argument)
}

/// The graph of reads. `graph.from[r]` is the writer's last read before the write that `r` saw.
struct ReadGraph {
    graph: Sessions,
    /// For each read, its operation index in the full history.
    ops: Vec<u32>,
    /// For each operation, its session's latest read at or before it, or [`NONE`].
    last_read: Vec<u32>,
}

impl ReadGraph {
    fn from_sessions(sessions: &Sessions) -> ReadGraph {
        let mut reads = ReadGraph { graph: Sessions::default(), ops: vec![], last_read: vec![NONE; sessions.len()] };
        let mut latest = vec![NONE; sessions.sessions];
        for op in 0..sessions.len() {
            let latest = &mut latest[sessions.session[op] as usize];
            if sessions.from[op] != NONE {
                reads.graph.previous.push(*latest);
                *latest = reads.ops.len() as u32;
                reads.ops.push(op as u32);
            }
            reads.last_read[op] = *latest;
        }
        let pick = |column: &[u32]| reads.ops.iter().map(|op| column[*op as usize]).collect();
        let before_write = |op: &u32| match sessions.from[*op as usize] {
            INITIAL => NONE,
            from => reads.last_read[from as usize],
        };
        reads.graph.from = reads.ops.iter().map(before_write).collect();
        (reads.graph.index, reads.graph.session) = (pick(&sessions.index), pick(&sessions.session));
        reads.graph.key = pick(&sessions.key);
        (reads.graph.sessions, reads.graph.keys) = (sessions.sessions, sessions.keys);
        reads
    }
}

/// For each write `w` and clock chain: the position of the first read that returned `w` or a later
/// write of the same process to the same key. `NONE` if the chain has no such read.
fn first_seen(sessions: &Sessions, reads: &ReadGraph, writes: &WriteSequences, clocks: &Clocks) -> Vec<u32> {
    let width = clocks.width;
    let mut seen = vec![NONE; sessions.len() * width];
    for (read, op) in reads.ops.iter().enumerate() {
        let from = sessions.from[*op as usize];
        if from != INITIAL {
            let entry = &mut seen[from as usize * width + clocks.chain[read] as usize];
            *entry = (*entry).min(clocks.position[read]);
        }
    }
    // Iterate backwards, so that the entries of a write's successor are already final.
    for write in (0..sessions.len()).rev() {
        let next = writes.next[write];
        if next != NONE {
            let (early, late) = seen.split_at_mut(next as usize * width);
            let own = &mut early[write * width..][..width];
            own.iter_mut().zip(&late[..width]).for_each(|(entry, other)| *entry = (*entry).min(*other));
        }
    }
    seen
}

struct WritesFollowReadsCheck<'a> {
    sessions: &'a Sessions,
    reads: &'a ReadGraph,
    graph: Graph<'a>,
    clocks: &'a Clocks,
    writes: &'a WriteSequences,
    seen: Vec<u32>,
}

impl WritesFollowReadsCheck<'_> {
    fn run(&self, order: impl Iterator<Item = u32>) -> Option<Refutation> {
        let width = self.clocks.width;
        let mut cursors = Cursors::new(self.sessions.keys, width, self.reads.ops.len());
        // Per key and chain: the joined clocks of the reads that preceded the visible writes.
        let mut dependencies: Vec<u32> = Vec::new();
        let mut slots = vec![NONE; self.sessions.keys * width];
        // The latest read of each (session, key).
        let mut previous_reads = std::collections::BTreeMap::<(u32, u32), u32>::new();
        let mut new_dependencies = Vec::new();
        for read in order {
            let op = self.reads.ops[read as usize];
            let key = self.sessions.key[op as usize];
            let from = self.sessions.from[op as usize];
            let slot = &mut slots[key as usize * width + self.clocks.chain[read as usize] as usize];
            if *slot == NONE {
                *slot = (dependencies.len() / width) as u32;
                dependencies.resize(dependencies.len() + width, 0);
            }
            let dependencies = &mut dependencies[*slot as usize * width..][..width];
            let latest_reads = cursors.advance(key as usize, self.clocks, read, |earlier_read| {
                new_dependencies.push(self.graph.from[earlier_read as usize]);
            });
            // The later reads come first, because their clocks cover most of the others.
            for before in new_dependencies.drain(..).rev().filter(|before| *before < INITIAL) {
                if dependencies[self.clocks.chain[before as usize] as usize] < self.clocks.position[before as usize] {
                    super::clocks::join(dependencies, self.clocks.row(before));
                }
            }
            if from == INITIAL {
                if let Some(latest_read) = latest_reads.iter().find(|latest_read| **latest_read != NONE) {
                    return Some(self.initial_value_violation(*latest_read, read));
                }
                continue;
            }
            if let Some(refutation) = self.find_stale_read(read, from, dependencies) {
                return Some(refutation);
            }
            let session_key = (self.sessions.session[op as usize], key);
            if let Some(before) = previous_reads.insert(session_key, read)
                && self.sessions.from[self.reads.ops[before as usize] as usize] != from
                && let Some(observer) = self.observer(from, self.clocks.row(before))
            {
                return Some(self.non_monotonic_read_violation(observer, before, read));
            }
            cursors.add(key as usize, self.clocks, read);
        }
        None
    }

    /// A read covered by `clock` that returned `write` or a later write of its write sequence.
    fn observer(&self, write: u32, clock: &[u32]) -> Option<u32> {
        if write == NONE {
            return None;
        }
        let seen = &self.seen[write as usize * self.clocks.width..][..self.clocks.width];
        let chain = (0..clock.len()).find(|chain| seen[*chain] <= clock[*chain])?;
        let is_at_position = |read: &u32| {
            let read = *read as usize;
            self.clocks.chain[read] as usize == chain && self.clocks.position[read] == seen[chain]
        };
        (0..self.reads.ops.len() as u32).find(is_at_position)
    }

    /// Reports a stale read: `read` returned the write `from` although a newer write was visible.
    fn find_stale_read(&self, read: u32, from: u32, dependencies: &[u32]) -> Option<Refutation> {
        if let Some(newer) = self.observer(self.writes.next[from as usize], self.clocks.row(read)) {
            let path = self.path(newer, read);
            let text = "{0} saw something that the same process wrote after {1}; but {2}, which comes later ({path}), saw the former.";
            return Some(violation(Argument::along(text, vec![path[0], from, self.reads.ops[read as usize]], path)));
        }
        let observer = self.observer(from, dependencies)?;
        // Look for a visible write to the key whose writer had already observed `from`.
        let saw_dependent_write = |revealing_read: &u32| {
            let i = *revealing_read as usize;
            let before = self.graph.from[i];
            self.graph.sessions.key[i] == self.graph.sessions.key[read as usize]
                && *revealing_read != read
                && before < INITIAL
                && self.clocks.ordered(*revealing_read, read)
                && self.clocks.ordered(observer, before)
        };
        let revealing_read = (0..self.reads.ops.len() as u32).find(saw_dependent_write)?;
        let mut path = self.path(observer, self.graph.from[revealing_read as usize]);
        let newer = self.sessions.from[self.reads.ops[revealing_read as usize] as usize];
        path.push(newer);
        path.extend(self.path(revealing_read, read));
        let text = "{0} was read before {1} was written; but {2}, which rests on the latter, saw the former: {path}.";
        Some(violation(Argument::along(text, vec![from, newer, self.reads.ops[read as usize]], path)))
    }

    fn initial_value_violation(&self, latest_read: u32, read: u32) -> Refutation {
        let path = self.path(latest_read, read);
        let text = "{0} saw a value, and {1}, which comes later ({path}), found nothing.";
        violation(Argument::along(text, vec![path[0], self.reads.ops[read as usize]], path))
    }

    fn non_monotonic_read_violation(&self, observer: u32, before: u32, read: u32) -> Refutation {
        let mut path = self.path(observer, before);
        path.push(self.reads.ops[read as usize]);
        let [observer, before, read] = [observer, before, read].map(|read| self.reads.ops[read as usize]);
        let text = "What {2} saw was known when {1} saw another value ({path}), so that one is newer; {0} shows that it was known.";
        violation(Argument::along(text, vec![observer, before, read], path))
    }

    /// The operations on a shortest path from one read to another.
    fn path(&self, early: u32, late: u32) -> Vec<u32> {
        if early == late {
            return vec![self.reads.ops[early as usize]];
        }
        let path = Inference::new(self.graph).shortest_path(early, late);
        path.into_iter().map(|read| self.reads.ops[read as usize]).collect()
    }
}
