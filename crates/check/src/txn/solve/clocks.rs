//! Answers reachability queries with vector clocks over a chain cover of the transactions.
//!
//! It takes O((nodes + edges) × chains) time and nodes × chains words; a query is one comparison.
//! Chains are the sessions, or in real time about as many as the concurrent transactions. With many
//! chains, a clock is a bit set over the nodes instead.

use std::collections::BTreeSet;

use history::txn::NEVER;
use history::verdicts::{EdgeKind, Limit};

use super::form::Layout;
use super::problem::Problem;
use crate::txn::graph::Adjacency;

const NONE: u32 = u32::MAX;
/// Up to this many chains, bit sets are never used.
const MAX_CHAINS_WITHOUT_BIT_SETS: u32 = 64;

/// A chain cover of the transactions: within a chain, each precedes the next.
pub struct Chains {
    /// The chain of each transaction.
    pub chain: Vec<u32>,
    /// Its position in the chain.
    pub place: Vec<u32>,
    /// The number of chains.
    pub count: u32,
    /// Whether every chain has one transaction, so that clocks are bit sets.
    bit_sets: bool,
}

impl Chains {
    /// Appends each transaction to a chain whose last member is known to precede it. `order` is a
    /// topological order of the known edges.
    pub fn new(problem: &Problem, layout: &Layout, order: impl Iterator<Item = u32>) -> Chains {
        // Prefer session edges, so that a reader does not displace the next one of the session.
        let edges_of = |kind: EdgeKind| problem.edges.iter().filter(move |edge| edge.kind() == kind);
        let preds: Vec<(u32, u32)> =
            edges_of(EdgeKind::So).chain(edges_of(EdgeKind::Wr)).map(|edge| (edge.to, edge.from)).collect();
        let incoming = Adjacency::new(problem.count as usize, preds.iter().copied());
        let count = problem.count as usize;
        let mut chains = Chains { chain: vec![NONE; count], place: vec![0; count], count: 0, bit_sets: false };
        let mut is_tail = vec![false; count];
        let mut completed: BTreeSet<(u32, u32)> = BTreeSet::new();
        for t in order {
            let mut preds = incoming.targets(t).filter(|p| is_tail[*p as usize]);
            let span = problem.spans.as_ref().and_then(|spans| spans.get(t as usize));
            let earlier = || span.and_then(|span| completed.range(..(span.0, 0)).next_back()).map(|(_, p)| *p);
            match preds.next().or_else(earlier) {
                Some(previous) => {
                    let at = previous as usize;
                    is_tail[at] = false;
                    if let Some(span) = problem.spans.as_ref().and_then(|spans| spans.get(at)) {
                        completed.remove(&(span.1, previous));
                    }
                    (chains.chain[t as usize], chains.place[t as usize]) = (chains.chain[at], chains.place[at] + 1);
                }
                None => {
                    chains.chain[t as usize] = chains.count;
                    chains.count += 1;
                }
            }
            is_tail[t as usize] = true;
            if let Some((_, end)) = span.filter(|span| span.1 != NEVER) {
                completed.insert((*end, t));
            }
        }
        chains.maybe_use_bit_sets(layout)
    }

    /// The number of words in each node's clock.
    pub fn width(&self, layout: &Layout) -> usize {
        if self.bit_sets { layout.nodes().div_ceil(32) } else { self.count as usize }
    }

    /// Switches to one chain per transaction if bit sets then take less memory.
    fn maybe_use_bit_sets(self, layout: &Layout) -> Chains {
        let count = self.chain.len();
        if self.count <= MAX_CHAINS_WITHOUT_BIT_SETS || self.count as usize * 32 < layout.nodes() {
            return self;
        }
        Chains { chain: (0..count as u32).collect(), place: vec![0; count], count: count as u32, bit_sets: true }
    }
}

/// For every node, how many nodes of each chain reach it, itself included.
pub struct Clocks<'a> {
    chains: &'a Chains,
    layout: Layout,
    width: usize,
    flat: Vec<u32>,
}

impl<'a> Clocks<'a> {
    /// Computes the clocks of a graph, given a topological `order`.
    pub fn new(chains: &'a Chains, layout: Layout, graph: &Adjacency, order: &[u32], limit: &Limit) -> Clocks<'a> {
        let width = chains.width(&layout);
        let mut clocks = Clocks { chains, layout, width, flat: vec![0; layout.nodes() * width] };
        let mut row = vec![0; width];
        for node in order.iter().take_while(|_| limit.exceeded().is_none()) {
            let begin = *node as usize * width;
            if chains.bit_sets {
                clocks.flat[begin + *node as usize / 32] |= 1 << (node % 32);
            } else if let Some(t) = layout.transaction(*node) {
                clocks.flat[begin + chains.chain[t as usize] as usize] = clocks.position(*node) + 1;
            }
            row.copy_from_slice(&clocks.flat[begin..begin + width]);
            for to in graph.targets(*node) {
                let begin = to as usize * width;
                let pairs = clocks.flat[begin..begin + width].iter_mut().zip(&row);
                if chains.bit_sets {
                    pairs.for_each(|(to, from)| *to |= *from)
                } else {
                    pairs.for_each(|(to, from)| *to = (*to).max(*from))
                }
            }
        }
        clocks
    }

    /// Whether `from`, a transaction's node, equals or reaches `to`.
    #[inline]
    pub fn reaches(&self, from: u32, to: u32) -> bool {
        let row = self.row(to);
        if self.chains.bit_sets {
            return row[from as usize / 32] >> (from % 32) & 1 == 1;
        }
        row[self.chains.chain[(from / self.layout.width()) as usize] as usize] > self.position(from)
    }

    /// Whether a node's clock has advanced since `before`.
    pub fn differ(&self, before: Option<&Clocks>, node: u32) -> bool {
        before.is_none_or(|before| before.row(node) != self.row(node))
    }

    /// Whether a node's clock has advanced in one chain since `before`.
    #[inline]
    pub fn advanced_in_chain(&self, before: Option<&Clocks>, node: u32, chain: u32) -> bool {
        // The bits of a transaction's start and commit may be in different words.
        let at = if self.chains.bit_sets { self.layout.start(chain) / 32 } else { chain } as usize;
        let end = if self.chains.bit_sets { self.layout.commit(chain) / 32 } else { chain } as usize;
        before.is_none_or(|before| before.row(node)[at..=end] != self.row(node)[at..=end])
    }

    fn row(&self, node: u32) -> &[u32] {
        let width = self.width;
        &self.flat[node as usize * width..(node as usize + 1) * width]
    }

    /// The position of a transaction's node in its chain.
    #[inline]
    fn position(&self, node: u32) -> u32 {
        let width = self.layout.width();
        self.chains.place[(node / width) as usize] * width + node % width
    }
}
