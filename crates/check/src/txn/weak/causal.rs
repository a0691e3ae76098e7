//! Checks causal consistency with vector clocks over sessions (AWDIT, 2025, §4).
//!
//! One pass in topological order of the session and wr edges computes the clocks, and compares them
//! with each session's last write to every key that is read. A clock entry counts the transactions
//! of a session in the causal past, the transaction itself included. Columns are independent, so
//! sessions are processed in blocks: O(n k) time, O(n + block (n + keys)) memory. A block visits
//! only the transactions from its first session to the last read of a key that it wrote.

use std::ops::Range;

use history::verdicts::{Edge, EdgeKind, Limit};

use super::windows::Order;
use super::{MissedWrite, NOBODY, Reads};

const NONE: u32 = u32::MAX;
/// The maximum number of sessions in a block.
const MAX_BLOCK_SESSIONS: usize = 32;

/// Adds the forced ww edges: a writer in a transaction's causal past precedes the writer that it
/// read the same key from. `order` must respect the session and wr edges.
pub fn forced(reads: &Reads, order: &Order, edges: &mut Vec<Edge>, limit: &Limit) -> Result<(), MissedWrite> {
    let sessions = reads.sessions.len();
    // Keep the keys × sessions tables linear in the history.
    let blocks = sessions.div_ceil(reads.max_columns().clamp(4, MAX_BLOCK_SESSIONS));
    let width = sessions.div_ceil(blocks.max(1));
    let (session, position) = reads.positions();
    let positions = SessionPositions { session, position };
    let mut clocks = vec![0; reads.len() * width];
    let reads_end = (blocks > 1).then(|| reads_end(reads, order));
    for block in (0..blocks).take_while(|_| limit.exceeded().is_none()) {
        let columns = block * width..((block + 1) * width).min(sessions);
        let mut block = Block::new(reads, &positions, columns, &mut clocks);
        let Some(reads_end) = &reads_end else { return block.run(&order.at, edges) };
        let visited = &order.at[block.span(order, reads_end)];
        block.run(visited, edges)?;
        block.clear_clocks(visited);
    }
    Ok(())
}

/// By key: the position in `order` after its last reader.
fn reads_end(reads: &Reads, order: &Order) -> Vec<usize> {
    let mut ends = vec![0; reads.keys];
    for (position, t) in order.at.iter().enumerate() {
        reads.read_by(*t).iter().for_each(|(key, _)| ends[*key as usize] = position + 1);
    }
    ends
}

/// Each transaction's session and its position there; [`NONE`] if it is in none.
struct SessionPositions {
    session: Vec<u32>,
    position: Vec<u32>,
}

/// The clock columns of a block of sessions.
struct Block<'a> {
    reads: &'a Reads,
    positions: &'a SessionPositions,
    columns: Range<usize>,
    width: usize,
    /// By transaction and column. All blocks share the table, and each finds it filled with zeros.
    clocks: &'a mut [u32],
    /// By key and column: the position of the last writer visited, plus 1.
    last: Vec<u32>,
    /// By key and column: the start of its writers in `writers`, and the end of those visited.
    begin: Vec<u32>,
    end: Vec<u32>,
    /// The writers' positions in their sessions, by key and session.
    writers: Vec<u32>,
}

impl<'a> Block<'a> {
    fn new(
        reads: &'a Reads,
        positions: &'a SessionPositions,
        columns: Range<usize>,
        clocks: &'a mut [u32],
    ) -> Block<'a> {
        let width = columns.len();
        let mut begin = vec![0u32; reads.keys * width + 1];
        let sessions = &reads.sessions[columns.clone()];
        let first = sessions.iter().filter_map(|session| session.first()).min().copied().unwrap_or(0);
        let after_last = sessions.iter().filter_map(|session| session.last()).max().map_or(0, |last| last + 1);
        let for_each_write = |visit: &mut dyn FnMut(usize, u32)| {
            for t in first..after_last {
                let column = (positions.session[t as usize] as usize).wrapping_sub(columns.start);
                if column < width {
                    let position = positions.position[t as usize];
                    reads.written(t).iter().for_each(|key| visit(*key as usize * width + column, position));
                }
            }
        };
        for_each_write(&mut |slot, _| begin[slot + 1] += 1);
        (0..reads.keys * width).for_each(|slot| begin[slot + 1] += begin[slot]);
        let mut end = begin.clone();
        let mut writers = vec![0; begin[reads.keys * width] as usize];
        for_each_write(&mut |slot, position| {
            writers[end[slot] as usize] = position;
            end[slot] += 1;
        });
        end.copy_from_slice(&begin);
        Block { reads, positions, width, clocks, last: vec![0; reads.keys * width], begin, end, writers, columns }
    }

    /// The positions in `order` outside of which the block's sessions force no edge.
    fn span(&self, order: &Order, reads_end: &[usize]) -> Range<usize> {
        let firsts = self.reads.sessions[self.columns.clone()].iter().filter_map(|session| session.first());
        let start = firsts.map(|t| order.position[*t as usize] as usize).min().unwrap_or(0);
        let is_written = |key: &usize| self.begin[key * self.width] < self.begin[(key + 1) * self.width];
        start..(0..self.reads.keys).filter(is_written).map(|key| reads_end[key]).fold(start, usize::max)
    }

    fn clear_clocks(&mut self, visited: &[u32]) {
        visited.iter().for_each(|t| self.clocks[*t as usize * self.width..][..self.width].fill(0));
    }

    fn run(&mut self, visited: &[u32], edges: &mut Vec<Edge>) -> Result<(), MissedWrite> {
        for t in visited {
            if self.positions.session[*t as usize] == NONE {
                continue;
            }
            self.set_clock(*t);
            for (key, writer) in self.reads.read_by(*t) {
                if self.has_write_outside_past(*key, *writer) {
                    self.add_forced_edges(*t, *key, *writer, edges)?;
                }
            }
            self.record_writes(*t);
        }
        Ok(())
    }

    /// The column of a transaction's session, if it is in this block.
    fn column(&self, t: u32) -> Option<usize> {
        let column = (self.positions.session[t as usize] as usize).wrapping_sub(self.columns.start);
        (column < self.width).then_some(column)
    }

    fn clock(&self, t: u32) -> &[u32] {
        &self.clocks[t as usize * self.width..(t as usize + 1) * self.width]
    }

    fn set_clock(&mut self, t: u32) {
        let reads = self.reads;
        if reads.previous[t as usize] != NONE {
            self.join(t, reads.previous[t as usize]);
        }
        for (_, writer) in reads.read_by(t).iter().filter(|(_, writer)| *writer != NOBODY) {
            self.join(t, *writer);
        }
        if let Some(column) = self.column(t) {
            self.clocks[t as usize * self.width + column] = self.positions.position[t as usize] + 1;
        }
    }

    /// Joins the clock of `earlier` into that of `t`.
    fn join(&mut self, t: u32, earlier: u32) {
        if let Some(column) = self.column(earlier)
            && self.clocks[t as usize * self.width + column] > self.positions.position[earlier as usize]
        {
            return; // Already in the past of `t`, with its own past.
        }
        let to = t as usize * self.width;
        let from = earlier as usize * self.width;
        let Ok([to, from]) = self.clocks.get_disjoint_mut([to..to + self.width, from..from + self.width]) else {
            return;
        };
        to.iter_mut().zip(from).for_each(|(to, from)| *to = (*to).max(*from));
    }

    /// Whether some write to the key is outside the causal past of `writer`. Most reads stop here.
    fn has_write_outside_past(&self, key: u32, writer: u32) -> bool {
        let last = &self.last[key as usize * self.width..(key as usize + 1) * self.width];
        if writer == NOBODY {
            return last.iter().any(|last| *last > 0);
        }
        // No early exit, so that the loop is vectorized.
        last.iter().zip(self.clock(writer)).fold(false, |any, (last, seen)| any | (last > seen))
    }

    /// Orders each session's last writer in the past of `t` before the writer that `t` read from.
    fn add_forced_edges(&self, t: u32, key: u32, writer: u32, edges: &mut Vec<Edge>) -> Result<(), MissedWrite> {
        for column in 0..self.width {
            let past_len = self.clocks[t as usize * self.width + column];
            let Some(position) = self.last_before(key as usize * self.width + column, past_len) else { continue };
            let other = self.reads.sessions[self.columns.start + column][position as usize];
            if other == writer || other == t {
                continue;
            }
            if writer == NOBODY {
                return Err((other, t, key));
            }
            if self.clock(writer)[column] <= position {
                edges.push(Edge::new(EdgeKind::Ww, other, writer, key));
            }
        }
        Ok(())
    }

    /// The position of a key's last writer among the first `past_len` transactions of a session.
    fn last_before(&self, slot: usize, past_len: u32) -> Option<u32> {
        let last = self.last[slot];
        if last <= past_len {
            return last.checked_sub(1);
        }
        let writers = &self.writers[self.begin[slot] as usize..self.end[slot] as usize];
        writers[..writers.partition_point(|position| *position < past_len)].last().copied()
    }

    /// Records the writes of `t` as visited.
    fn record_writes(&mut self, t: u32) {
        let Some(column) = self.column(t) else { return };
        let position = self.positions.position[t as usize];
        for key in self.reads.written(t) {
            let slot = *key as usize * self.width + column;
            (self.last[slot], self.end[slot]) = (position + 1, self.end[slot] + 1);
        }
    }
}
