//! Detects cycles in a graph that is nearly sorted already, as recorded histories are by time.
//!
//! A backward edge spans a window of the order. Every cycle lies within one union of overlapping
//! windows, so only those are sorted, and everything outside keeps its position.

use history::verdicts::Edge;

use super::super::cycles::shortest_cycle;
use crate::txn::graph::{components_of, topological};

/// A set of edges that can be visited repeatedly.
pub trait Edges {
    /// Visits every edge, with a flag that says whether it applies (filtering would be slower).
    fn each(&self, visit: impl FnMut(Edge, bool));
}

/// A permutation of the transactions, initially in order of invocation.
pub struct Order {
    /// The position of each transaction.
    pub position: Vec<u32>,
    /// The transaction at each position.
    pub at: Vec<u32>,
}

impl Order {
    /// The order by index.
    pub fn identity(count: usize) -> Order {
        let positions: Vec<u32> = (0..count as u32).collect();
        Order { position: positions.clone(), at: positions }
    }

    /// The order of these nodes.
    pub fn from_nodes(at: Vec<u32>) -> Order {
        let mut position = vec![0; at.len()];
        at.iter().zip(0..).for_each(|(node, at)| position[*node as usize] = at);
        Order { position, at }
    }

    /// Reorders the nodes so that all edges point forward. `Err`: a short cycle. O(edges +
    /// transactions), and little more than one pass over the edges if few point backward.
    pub fn sort_by_edges(&mut self, graph: &impl Edges) -> Result<(), Vec<Edge>> {
        let mut back_edges: Vec<(u32, u32)> = Vec::new();
        graph.each(|edge, applies| {
            let from = self.position[edge.from as usize];
            let to = self.position[edge.to as usize];
            if applies & (from >= to) {
                back_edges.push((to, from));
            }
        });
        if back_edges.is_empty() {
            return Ok(());
        }
        let windows = merge(back_edges);
        // Renumber the nodes inside windows. Most are outside, which a compact table shows faster.
        let mut in_window = vec![false; self.position.len()];
        let mut local_id = vec![0; self.position.len()];
        let mut slots: Vec<u32> = Vec::new();
        for (low, high) in &windows {
            for position in *low..=*high {
                let node = self.at[position as usize] as usize;
                (in_window[node], local_id[node]) = (true, slots.len() as u32);
                slots.push(position);
            }
        }
        let mut edges = Vec::new();
        graph.each(|edge, applies| {
            if applies & in_window[edge.from as usize] & in_window[edge.to as usize] {
                edges.push(edge.between(local_id[edge.from as usize], local_id[edge.to as usize]));
            }
        });
        let sorted = topological(slots.len(), &edges);
        if sorted.len() < slots.len() {
            return Err(self.cycle(edges, &slots));
        }
        self.rearrange(&sorted, &slots, &windows);
        Ok(())
    }

    /// Writes the sorted transactions of each window back into its positions.
    fn rearrange(&mut self, sorted: &[u32], slots: &[u32], windows: &[(u32, u32)]) {
        let mut next: Vec<u32> = windows.iter().map(|(low, _)| *low).collect();
        let moved: Vec<(u32, u32)> = (sorted.iter())
            .map(|local_id| {
                let position = slots[*local_id as usize];
                let slot = &mut next[windows.partition_point(|(_, high)| *high < position)];
                *slot += 1;
                (*slot - 1, self.at[position as usize])
            })
            .collect();
        for (position, t) in moved {
            (self.at[position as usize], self.position[t as usize]) = (t, position);
        }
    }

    fn cycle(&self, edges: Vec<Edge>, slots: &[u32]) -> Vec<Edge> {
        let component = components_of(slots.len(), &edges);
        let in_one_scc = |edge: &Edge| component[edge.from as usize] == component[edge.to as usize];
        let edges = edges.into_iter().filter(in_one_scc).collect();
        let to_node = |local_id: u32| self.at[slots[local_id as usize] as usize];
        let cycle = shortest_cycle(slots.len(), edges).unwrap_or_default();
        cycle.into_iter().map(|edge| edge.between(to_node(edge.from), to_node(edge.to))).collect()
    }
}

/// Merges overlapping intervals.
fn merge(mut intervals: Vec<(u32, u32)>) -> Vec<(u32, u32)> {
    intervals.sort_unstable();
    let mut merged: Vec<(u32, u32)> = Vec::new();
    for (low, high) in intervals {
        match merged.last_mut() {
            Some(last) if low <= last.1 => last.1 = last.1.max(high),
            _ => merged.push((low, high)),
        }
    }
    merged
}
