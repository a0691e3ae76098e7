//! Graph algorithms on flat arrays: adjacency lists, topological sort (Kahn) with real time as a
//! cursor, and strongly connected components.

use std::collections::BTreeMap;

use history::Outcome;
use history::txn::{NEVER, Transactions};
use history::verdicts::{Edge, EdgeKind};

/// Successors of every node in one array.
pub struct Adjacency {
    first: Vec<u32>,
    /// The successors and, in parallel, the indices of their edges.
    to: Vec<u32>,
    edge: Vec<u32>,
}

impl Adjacency {
    /// Builds the lists by counting sort, in O(nodes + edges).
    pub fn new(nodes: usize, edges: impl Iterator<Item = (u32, u32)> + Clone) -> Adjacency {
        let mut first = vec![0u32; nodes + 1];
        edges.clone().for_each(|(from, _)| first[from as usize + 1] += 1);
        (0..nodes).for_each(|node| first[node + 1] += first[node]);
        let mut next = first.clone();
        let mut to = vec![0; first[nodes] as usize];
        let mut edge = vec![0; first[nodes] as usize];
        for (index, (from, target)) in edges.enumerate() {
            let slot = &mut next[from as usize];
            (to[*slot as usize], edge[*slot as usize]) = (target, index as u32);
            *slot += 1;
        }
        Adjacency { first, to, edge }
    }

    /// The indices of a node's successors.
    pub fn range(&self, node: u32) -> std::ops::Range<usize> {
        self.first[node as usize] as usize..self.first[node as usize + 1] as usize
    }

    /// The successor and the edge number at an index.
    pub fn at(&self, index: usize) -> (u32, u32) {
        (self.to[index], self.edge[index])
    }

    /// A node's successors.
    pub fn targets(&self, node: u32) -> impl Iterator<Item = u32> + '_ {
        self.to[self.range(node)].iter().copied()
    }
}

/// A topological order of the live transactions that also respects real time, if it is known. `Err`
/// holds the prefix that could be placed. O(transactions + edges).
///
/// Real-time edges are never built. A cursor walks over the events, releases invoked transactions,
/// and stops at the completion of one that is not placed yet.
pub fn order(transactions: &Transactions, live: &[bool], edges: &[Edge]) -> Result<Vec<u32>, Vec<u32>> {
    let count = transactions.len();
    let (first, to) = successors(count, edges);
    let mut in_degree = vec![0u32; count];
    edges.iter().for_each(|edge| in_degree[edge.to as usize] += 1);
    let events = events(transactions, live);
    let mut placed = vec![false; count];
    let mut released = vec![false; count];
    let mut ready = Vec::new();
    let mut order = Vec::with_capacity(count);
    let mut cursor = 0;
    let total = live.iter().filter(|live| **live).count();
    while order.len() < total {
        while let Some(node) = ready.pop() {
            placed[node as usize] = true;
            order.push(node);
            for target in &to[first[node as usize] as usize..first[node as usize + 1] as usize] {
                let degree = &mut in_degree[*target as usize];
                *degree -= 1;
                if *degree == 0 && released[*target as usize] {
                    ready.push(*target);
                }
            }
        }
        let Some(&event) = events.get(cursor) else { break };
        let node = event >> 1;
        match event & 1 {
            0 => {
                released[node as usize] = true;
                if in_degree[node as usize] == 0 {
                    ready.push(node);
                }
            }
            _ if !placed[node as usize] => break,
            _ => {}
        }
        cursor += 1;
    }
    if order.len() == total { Ok(order) } else { Err(order) }
}

fn successors(count: usize, edges: &[Edge]) -> (Vec<u32>, Vec<u32>) {
    let mut first = vec![0u32; count + 2];
    edges.iter().for_each(|edge| first[edge.from as usize + 2] += 1);
    (0..=count).for_each(|node| first[node + 1] += first[node]);
    let mut to = vec![0; edges.len()];
    for edge in edges {
        let slot = &mut first[edge.from as usize + 1];
        to[*slot as usize] = edge.to;
        *slot += 1;
    }
    first.pop();
    (first, to)
}

/// Invocations (even) and completions (odd) of live transactions, in order.
fn events(transactions: &Transactions, live: &[bool]) -> Vec<u32> {
    const NONE: u32 = u32::MAX;
    let mut events = vec![NONE; transactions.len() * 2];
    for at in (0..live.len()).filter(|at| live[*at]) {
        events[transactions.invoked[at] as usize] = (at as u32) << 1;
        if transactions.timed && transactions.completed[at] != NEVER {
            events[transactions.completed[at] as usize] = (at as u32) << 1 | 1;
        }
    }
    events.retain(|event| *event != NONE);
    events
}

/// The invocations and completions of `members`, as (time, is completion, index in `members`).
pub(crate) fn timeline(transactions: &Transactions, members: &[u32]) -> Vec<(u32, bool, u32)> {
    let mut events = Vec::with_capacity(members.len() * 2);
    for (t, index) in members.iter().zip(0..) {
        events.push((transactions.invoked[*t as usize], false, index));
        if transactions.completed[*t as usize] != NEVER {
            events.push((transactions.completed[*t as usize], true, index));
        }
    }
    events.sort_unstable();
    events
}

/// An edge to each of `members` from the last `ok` one of its process, by index in `members`.
pub(crate) fn session_edges(transactions: &Transactions, members: &[u32]) -> impl Iterator<Item = Edge> {
    let mut last = BTreeMap::new();
    members.iter().zip(0..).filter_map(move |(t, index)| {
        let process = transactions.process[*t as usize];
        let before = match transactions.outcome[*t as usize] {
            Outcome::Ok => last.insert(process, index),
            _ => last.get(&process).copied(),
        };
        Some(Edge::new(EdgeKind::So, before?, index, 0))
    })
}

/// The strongly connected component of every node; components are numbered against the direction of
/// the edges (a component's successors have smaller numbers). Tarjan, 1972, without recursion.
pub fn components(graph: &Adjacency) -> Vec<u32> {
    const NEW: u32 = u32::MAX;
    let count = graph.first.len() - 1;
    let mut index = vec![NEW; count];
    let mut low = vec![0u32; count];
    let mut component = vec![NEW; count];
    let mut stack: Vec<u32> = Vec::new();
    let mut path: Vec<(u32, usize)> = Vec::new();
    let mut clock = 0;
    let mut next_component = 0;
    for root in 0..count as u32 {
        if index[root as usize] != NEW {
            continue;
        }
        path.push((root, graph.range(root).start));
        while let Some((node, cursor)) = path.last_mut() {
            let at = *node as usize;
            if index[at] == NEW {
                (index[at], low[at]) = (clock, clock);
                clock += 1;
                stack.push(*node);
            }
            if *cursor < graph.range(*node).end {
                let (target, _) = graph.at(*cursor);
                *cursor += 1;
                if index[target as usize] == NEW {
                    path.push((target, graph.range(target).start));
                } else if component[target as usize] == NEW {
                    low[at] = low[at].min(index[target as usize]);
                }
                continue;
            }
            if low[at] == index[at] {
                while let Some(member) = stack.pop() {
                    component[member as usize] = next_component;
                    if member as usize == at {
                        break;
                    }
                }
                next_component += 1;
            }
            let done = low[at];
            path.pop();
            if let Some((parent, _)) = path.last() {
                low[*parent as usize] = low[*parent as usize].min(done);
            }
        }
    }
    component
}

/// The components of a graph given by its edges.
pub fn components_of(count: usize, edges: &[Edge]) -> Vec<u32> {
    components(&Adjacency::new(count, edges.iter().map(|edge| (edge.from, edge.to))))
}

/// A topological order. Nodes on or after a cycle are left out.
pub fn topological(count: usize, edges: &[Edge]) -> Vec<u32> {
    let (first, to) = successors(count, edges);
    let mut in_degree = vec![0u32; count];
    edges.iter().for_each(|edge| in_degree[edge.to as usize] += 1);
    let mut order: Vec<u32> = Vec::with_capacity(count);
    let mut ready = Vec::new();
    for root in 0..count as u32 {
        if in_degree[root as usize] == 0 {
            ready.push(root);
            in_degree[root as usize] = u32::MAX;
        }
        // Depth first from the earliest node, so that neighbours in time stay close in memory.
        while let Some(node) = ready.pop() {
            order.push(node);
            for target in &to[first[node as usize] as usize..first[node as usize + 1] as usize] {
                let degree = &mut in_degree[*target as usize];
                *degree -= 1;
                if *degree == 0 && *target < root {
                    *degree = u32::MAX;
                    ready.push(*target);
                }
            }
        }
    }
    order
}
