//! Finds reads of values that were overwritten in the reader's past, and the edges that they imply.
//!
//! If a read returns write `w` although another write `v` of the key precedes the read, then `v`
//! must precede `w`; if `w` already precedes `v`, that is a violation. With one global order, if
//! `w` precedes `v`, so does every read of `w`. Bouajjani et al. (POPL 2017) name the patterns; the
//! cursors that find them in `O(n k)` follow AWDIT (PLDI 2025).

use super::clocks::{Clocks, Edges, Graph};
use super::sessions::{INITIAL, NONE};

/// The writes so far per key and chain, and how far each reading chain has seen them.
pub(super) struct Cursors {
    width: usize,
    /// By key and chain: the first and the last write so far.
    heads: Vec<u32>,
    tails: Vec<u32>,
    /// By operation: the next write of its key in its chain.
    next: Vec<u32>,
    /// By key and reading chain: its row of `seen`.
    slots: Vec<u32>,
    /// Rows of the last write seen in each chain.
    seen: Vec<u32>,
}

impl Cursors {
    pub fn new(keys: usize, width: usize, operations: usize) -> Cursors {
        let table = || vec![NONE; keys * width];
        Cursors { width, heads: table(), tails: table(), next: vec![NONE; operations], slots: table(), seen: vec![] }
    }

    /// Adds a write. Writes must be added in topological order.
    pub fn add(&mut self, key: usize, clocks: &Clocks, write: u32) {
        let index = key * self.width + clocks.chain[write as usize] as usize;
        match std::mem::replace(&mut self.tails[index], write) {
            NONE => self.heads[index] = write,
            tail => self.next[tail as usize] = write,
        }
    }

    /// Advances a chain's cursors to the past of `op`, calling `on_write` for each new write.
    /// Returns the last write seen in each chain.
    #[inline]
    pub fn advance(&mut self, key: usize, clocks: &Clocks, op: u32, mut on_write: impl FnMut(u32)) -> &[u32] {
        let width = self.width;
        let slot = &mut self.slots[key * width + clocks.chain[op as usize] as usize];
        if *slot == NONE {
            *slot = (self.seen.len() / width) as u32;
            self.seen.resize(self.seen.len() + width, NONE);
        }
        let seen = &mut self.seen[*slot as usize * width..][..width];
        let heads = &self.heads[key * width..][..width];
        let row = clocks.row(op);
        for chain in 0..width {
            if row[chain] == 0 {
                continue;
            }
            loop {
                let next = if seen[chain] == NONE { heads[chain] } else { self.next[seen[chain] as usize] };
                if next == NONE || clocks.position[next as usize] > row[chain] {
                    break;
                }
                seen[chain] = next;
                on_write(next);
            }
        }
        seen
    }
}

/// For every read in scope, calls `on_overwrite(read, write)` with each chain's last write of the
/// key in the read's past, unless the read returned it. Stops at the first `Some`. `O(n k)`.
pub(super) fn overwritten<T>(
    graph: &Graph<'_>,
    clocks: &Clocks,
    order: impl Iterator<Item = u32>,
    in_scope: impl Fn(u32) -> bool,
    mut on_overwrite: impl FnMut(u32, u32) -> Option<T>,
) -> Option<T> {
    let sessions = graph.sessions;
    let mut cursors = Cursors::new(sessions.keys, clocks.width, sessions.len());
    for op in order {
        let i = op as usize;
        let key = sessions.key[op as usize] as usize;
        let from = graph.from[i];
        if from != NONE && in_scope(op) {
            for &overwrite in cursors.advance(key, clocks, op, |_| ()) {
                if overwrite != NONE
                    && overwrite != from
                    && let Some(answer) = on_overwrite(op, overwrite)
                {
                    return Some(answer);
                }
            }
        }
        if sessions.writes[i] {
            cursors.add(key, clocks, op);
        }
    }
    None
}

/// For every read, calls `on_edge(read, write)` with each chain's first write that follows the one
/// that was read, unless the read already precedes it. `O(n k)` plus the calls.
pub(super) fn must_precede(
    graph: &Graph<'_>,
    clocks: &Clocks,
    order: impl Iterator<Item = u32>,
    mut on_edge: impl FnMut(u32, u32),
) {
    let sessions = graph.sessions;
    // The targets are the writes, followed by the initial value of each key.
    let initial = |key: u32| sessions.len() as u32 + key;
    let source = |op: usize| match graph.from[op] {
        NONE => None,
        INITIAL => Some((op as u32, initial(sessions.key[op]))),
        from => Some((op as u32, from)),
    };
    let pairs: Vec<(u32, u32)> = (0..sessions.len()).filter_map(source).collect();
    let readers = Edges::new(&pairs, sessions.len() + sessions.keys);
    let mut cursors = Cursors::new(sessions.keys, clocks.width, sessions.len());
    for op in order.filter(|op| sessions.writes[*op as usize]) {
        let key = sessions.key[op as usize] as usize;
        let mut order_readers_first = |reads: &[u32]| {
            let unordered = reads.iter().filter(|&&read| read != op && !clocks.ordered(read, op));
            unordered.for_each(|&read| on_edge(read, op));
        };
        // The chain's first write to the key must follow all reads of the initial value.
        if cursors.heads[key * cursors.width + clocks.chain[op as usize] as usize] == NONE {
            order_readers_first(readers.to(initial(key as u32)));
        }
        cursors.advance(key, clocks, op, |write| order_readers_first(readers.to(write)));
        cursors.add(key, clocks, op);
    }
}
