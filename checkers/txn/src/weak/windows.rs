//! Detects cycles in a graph that is nearly sorted already, as recorded histories are by time.
//!
//! A backward edge spans a window of the order. Every cycle lies within one union of overlapping
//! windows, so only those are sorted, and everything outside keeps its position.

use check_types::Edge;

use super::super::cycles::shortest_cycle;
use crate::graph::{components_of, topological};

/// A set of edges that can be visited repeatedly.
pub trait Edges {
    /// Visits the same edges each time, flagging those that count (a branch would be slower).
    fn each(&self, visit: impl FnMut(Edge, bool));
}

/// A permutation of the transactions, initially in order of invocation.
pub struct Order {
    /// The place of each transaction.
    pub place: Vec<u32>,
    /// The transaction at each place.
    pub at: Vec<u32>,
}

impl Order {
    /// By number.
    pub fn identity(count: usize) -> Order {
        let places: Vec<u32> = (0..count as u32).collect();
        Order { place: places.clone(), at: places }
    }

    /// As given.
    pub fn given(at: Vec<u32>) -> Order {
        let mut place = vec![0; at.len()];
        at.iter().zip(0..).for_each(|(node, at)| place[*node as usize] = at);
        Order { place, at }
    }

    /// Changes the order so that it keeps all edges. `Err`: a short cycle of them. O(edges +
    /// transactions), and little more than a look at each edge if few go back.
    pub fn keep(&mut self, all: &impl Edges) -> Result<(), Vec<Edge>> {
        let mut back: Vec<(u32, u32)> = Vec::new();
        all.each(|edge, counts| {
            let (from, to) = (self.place[edge.from as usize], self.place[edge.to as usize]);
            if counts & (from >= to) {
                back.push((to, from));
            }
        });
        if back.is_empty() {
            return Ok(());
        }
        let windows = merge(back);
        // What is inside windows gets small numbers. Most is not, which a small table tells.
        let (mut is_inside, mut inner) = (vec![false; self.place.len()], vec![0; self.place.len()]);
        let mut outer: Vec<u32> = Vec::new();
        for (low, high) in &windows {
            for place in *low..=*high {
                let node = self.at[place as usize] as usize;
                (is_inside[node], inner[node]) = (true, outer.len() as u32);
                outer.push(place);
            }
        }
        let mut edges = Vec::new();
        all.each(|edge, counts| {
            if counts & is_inside[edge.from as usize] & is_inside[edge.to as usize] {
                edges.push(edge.between(inner[edge.from as usize], inner[edge.to as usize]));
            }
        });
        let sorted = topological(outer.len(), &edges);
        if sorted.len() < outer.len() {
            return Err(self.cycle(edges, &outer));
        }
        self.rearrange(&sorted, &outer, &windows);
        Ok(())
    }

    /// Puts the transactions of each window into its places again, sorted.
    fn rearrange(&mut self, sorted: &[u32], outer: &[u32], windows: &[(u32, u32)]) {
        let mut next: Vec<u32> = windows.iter().map(|(low, _)| *low).collect();
        let moved: Vec<(u32, u32)> = (sorted.iter())
            .map(|inner| {
                let place = outer[*inner as usize];
                let slot = &mut next[windows.partition_point(|(_, high)| *high < place)];
                *slot += 1;
                (*slot - 1, self.at[place as usize])
            })
            .collect();
        for (place, t) in moved {
            (self.at[place as usize], self.place[t as usize]) = (t, place);
        }
    }

    fn cycle(&self, edges: Vec<Edge>, outer: &[u32]) -> Vec<Edge> {
        let component = components_of(outer.len(), &edges);
        let inside = |edge: &Edge| component[edge.from as usize] == component[edge.to as usize];
        let edges = edges.into_iter().filter(inside).collect();
        let outside = |inner: u32| self.at[outer[inner as usize] as usize];
        let cycle = shortest_cycle(outer.len(), edges).unwrap_or_default();
        cycle.into_iter().map(|edge| edge.between(outside(edge.from), outside(edge.to))).collect()
    }
}

/// Intervals that share a place become one.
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
