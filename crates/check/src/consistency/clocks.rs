//! Sorts operations topologically and gives each a vector clock of its past.
//!
//! A clock has one entry per *chain*. A chain is a session, but a new session reuses the chain of a
//! finished session if that whole chain is in its past. So there are about as many chains as
//! concurrent processes, however often an unknown outcome starts a new session.

use history::verdicts::Limit;

use super::sessions::{INITIAL, NONE, Sessions};

/// The reason why a check is undecided.
pub(super) type Reason = String;

/// Fails if the check has been stopped.
pub(super) fn poll(limit: &Limit) -> Result<(), Reason> {
    limit.exceeded().map_or(Ok(()), |reason| Err(reason.to_string()))
}

/// The maximum size of one table; beyond it the verdict is `unknown`.
const MAX_TABLE_BYTES: usize = 4 << 30;

// The states of an operation in the depth-first search; 0 is unvisited.
const ON_PATH: u8 = 1;
const DONE: u8 = 2;

/// Edges besides session order and reads-from, indexed by target.
#[derive(Clone, Debug, Default)]
pub(super) struct Edges {
    start: Vec<u32>,
    sources: Vec<u32>,
}

impl Edges {
    /// Sorts edges (source, target) by target. Linear.
    pub fn new(edges: &[(u32, u32)], operations: usize) -> Edges {
        if edges.is_empty() { Edges::default() } else { Edges::from_pairs(edges.iter().copied(), operations) }
    }

    /// Like [`Edges::new`], for pairs that are not stored.
    pub fn from_pairs(edges: impl ExactSizeIterator<Item = (u32, u32)> + Clone, targets: usize) -> Edges {
        let mut start = vec![0u32; targets + 1];
        edges.clone().for_each(|(_, target)| start[target as usize + 1] += 1);
        for target in 0..targets {
            start[target + 1] += start[target];
        }
        let mut cursors = start.clone();
        let mut sources = vec![0; edges.len()];
        for (source, target) in edges {
            let cursor = &mut cursors[target as usize];
            sources[*cursor as usize] = source;
            *cursor += 1;
        }
        Edges { start, sources }
    }

    /// The sources of the edges into `op`.
    #[inline]
    pub fn to(&self, op: u32) -> &[u32] {
        match self.start.get(op as usize..op as usize + 2) {
            Some(&[from, to]) => &self.sources[from as usize..to as usize],
            _ => &[],
        }
    }
}

/// Operations and the edges between them.
#[derive(Clone, Copy)]
pub(super) struct Graph<'a> {
    pub sessions: &'a Sessions,
    /// Per operation: the write that it read from, or `NONE` or `INITIAL` for no edge.
    pub from: &'a [u32],
    pub edges: &'a Edges,
}

impl Graph<'_> {
    /// The operations that directly precede `op`.
    fn predecessors(&self, op: u32) -> impl Iterator<Item = u32> + '_ {
        let i = op as usize;
        let direct = [self.sessions.previous[i], self.from[i]].into_iter().filter(|before| *before < INITIAL);
        direct.chain(self.edges.to(op).iter().copied())
    }

    /// A topological order that is as close to invocation order as possible, or a cycle. Linear.
    pub fn order(&self) -> Result<Vec<u32>, Vec<u32>> {
        let mut state = vec![0u8; self.sessions.len()];
        let mut order = Vec::with_capacity(state.len());
        let mut stack = Vec::new();
        for root in 0..state.len() as u32 {
            stack.push(root);
            while let Some(&op) = stack.last() {
                if state[op as usize] == DONE {
                    stack.pop();
                    continue;
                }
                state[op as usize] = ON_PATH;
                let stack_len = stack.len();
                for predecessor in self.predecessors(op) {
                    match state[predecessor as usize] {
                        DONE => {}
                        // A back edge: the predecessor is on the current depth-first path.
                        ON_PATH => return Err(cycle(&stack, &state, predecessor)),
                        _ => stack.push(predecessor),
                    }
                }
                if stack.len() == stack_len {
                    state[op as usize] = DONE;
                    order.push(op);
                    stack.pop();
                }
            }
        }
        Ok(order)
    }
}

/// The cycle on the depth-first stack from `start` on. Each operation precedes the previous entry.
fn cycle(path: &[u32], state: &[u8], start: u32) -> Vec<u32> {
    let from = path.iter().rposition(|op| *op == start).unwrap_or(0);
    let mut ops: Vec<u32> = path[from..].iter().copied().filter(|op| state[*op as usize] == ON_PATH).collect();
    ops.dedup();
    ops
}

/// The vector clock of every operation.
pub(super) struct Clocks {
    /// The number of entries per row, a multiple of eight.
    pub width: usize,
    rows: Vec<u32>,
    /// The chain of each operation.
    pub chain: Vec<u32>,
    /// The position of each operation in its chain, from 1.
    pub position: Vec<u32>,
}

impl Clocks {
    /// Computes the clocks in `O(n k)`. Fails if too many sessions are concurrent to fit in memory,
    /// or the check is stopped.
    pub fn from_graph(graph: &Graph<'_>, order: &[u32], limit: &Limit) -> Result<Clocks, Reason> {
        let mut width = graph.sessions.sessions.clamp(1, 32).next_multiple_of(8);
        loop {
            poll(limit)?;
            if width.saturating_mul(order.len()) > MAX_TABLE_BYTES / size_of::<u32>() {
                return Err(format!("too many sessions at a time ({width}) for {} operations", order.len()));
            }
            match Clocks::with_width(graph, order, width, limit) {
                Some(clocks) => return Ok(clocks),
                None => width *= 2,
            }
        }
    }

    fn with_width(graph: &Graph<'_>, order: &[u32], width: usize, limit: &Limit) -> Option<Clocks> {
        let n = graph.sessions.len();
        let mut clocks = Clocks { width, rows: vec![0; n * width], chain: vec![0; n], position: vec![0; n] };
        let mut chains = Chains::new(graph.sessions, width);
        let mut row = vec![0; width];
        for &op in order {
            poll(limit).ok()?;
            row.fill(0);
            for before in graph.predecessors(op) {
                join(&mut row, clocks.row(before));
            }
            let (chain, position) = chains.assign(graph.sessions, op, &row)?;
            row[chain] = position;
            clocks.chain[op as usize] = chain as u32;
            clocks.position[op as usize] = position;
            clocks.rows[op as usize * width..][..width].copy_from_slice(&row);
        }
        Some(clocks)
    }

    /// How many operations of each chain are in the past of `op`, itself included.
    #[inline]
    pub fn row(&self, op: u32) -> &[u32] {
        &self.rows[op as usize * self.width..][..self.width]
    }

    /// Whether `a` precedes or equals `b`.
    #[inline]
    pub fn ordered(&self, a: u32, b: u32) -> bool {
        self.row(b)[self.chain[a as usize] as usize] >= self.position[a as usize]
    }
}

/// The componentwise maximum of two clocks.
#[inline]
pub(super) fn join(row: &mut [u32], other: &[u32]) {
    for (entry, other) in row.iter_mut().zip(other) {
        *entry = (*entry).max(*other);
    }
}

/// Assigns sessions to chains.
struct Chains {
    width: usize,
    lengths: Vec<u32>,
    /// Chains whose session has ended or has moved to another.
    free: Vec<usize>,
    /// The chain of each session.
    chain_of_session: Vec<u32>,
    /// The number of remaining operations of each session.
    remaining_ops: Vec<u32>,
}

impl Chains {
    fn new(sessions: &Sessions, width: usize) -> Chains {
        let mut remaining_ops = vec![0; sessions.sessions];
        sessions.session.iter().for_each(|session| remaining_ops[*session as usize] += 1);
        Chains {
            width,
            lengths: Vec::new(),
            free: Vec::new(),
            chain_of_session: vec![NONE; sessions.sessions],
            remaining_ops,
        }
    }

    /// The chain and position of `op`, whose clock is `row`. `None`: more than `width` chains.
    fn assign(&mut self, sessions: &Sessions, op: u32, row: &[u32]) -> Option<(usize, u32)> {
        let session = sessions.session[op as usize] as usize;
        let current_chain = self.chain_of_session[session];
        let chain = match self.take_free_chain(current_chain, row) {
            Some(chain) => chain,
            None if current_chain != NONE => current_chain as usize,
            None if self.lengths.len() < self.width => {
                self.lengths.push(0);
                self.lengths.len() - 1
            }
            None => return None,
        };
        if current_chain != NONE && current_chain as usize != chain {
            self.free.push(current_chain as usize);
        }
        self.chain_of_session[session] = chain as u32;
        self.remaining_ops[session] -= 1;
        if self.remaining_ops[session] == 0 {
            self.free.push(chain);
        }
        self.lengths[chain] += 1;
        Some((chain, self.lengths[chain]))
    }

    /// Takes a free chain that is numbered below `current_chain` and lies wholly in the past `row`.
    fn take_free_chain(&mut self, current_chain: u32, row: &[u32]) -> Option<usize> {
        let is_reusable =
            |chain: &usize| (*chain as u64) < u64::from(current_chain) && row[*chain] == self.lengths[*chain];
        let at = self.free.iter().position(is_reusable)?;
        Some(self.free.swap_remove(at))
    }
}
