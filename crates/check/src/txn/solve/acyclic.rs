//! Keeps a graph acyclic while edges are added and removed (Pearce & Kelly, "A dynamic topological
//! sort algorithm for directed acyclic graphs", 2007).
//!
//! It maintains a topological order. A forward edge costs nothing; a backward edge searches and
//! reorders only the nodes between its ends. Removing edges leaves the order as it is.

use crate::txn::graph::Adjacency;

/// An incrementally sorted graph. A cycle is reported as the labels of its edges.
pub struct Acyclic {
    /// The position of every node in the order.
    position: Vec<u32>,
    fixed: Adjacency,
    fixed_back: Adjacency,
    outgoing: Vec<Vec<(u32, u32)>>,
    incoming: Vec<Vec<u32>>,
    added: Vec<(u32, u32)>,
    /// By node: the stamp of the last search that reached it, its predecessor and the edge label.
    reached: Vec<(u32, u32, u32)>,
    stamp: u32,
    /// Edges visited so far.
    pub steps: u64,
}

impl Acyclic {
    /// Starts with the edges of `fixed`, labelled by their edge numbers. `position` must be a
    /// topological order of them.
    pub fn new(fixed: Adjacency, position: Vec<u32>) -> Acyclic {
        let nodes = position.len();
        let reversed = (0..nodes as u32).flat_map(|node| fixed.targets(node).map(move |to| (to, node)));
        let fixed_back = Adjacency::new(nodes, reversed.collect::<Vec<_>>().iter().copied());
        Acyclic {
            position,
            fixed,
            fixed_back,
            outgoing: vec![Vec::new(); nodes],
            incoming: vec![Vec::new(); nodes],
            added: Vec::new(),
            reached: vec![(0, 0, 0); nodes],
            stamp: 0,
            steps: 0,
        }
    }

    /// The position of a node in the order.
    pub fn position(&self, node: u32) -> u32 {
        self.position[node as usize]
    }

    /// The number of added edges.
    pub fn added(&self) -> usize {
        self.added.len()
    }

    /// Adds an edge. `Err`: it would close a cycle; holds the labels of a shortest path from `to`
    /// to `from`.
    pub fn add(&mut self, from: u32, to: u32, label: u32) -> Result<(), Vec<u32>> {
        if self.position(from) >= self.position(to) {
            let forward = self.forward(to, from)?;
            let backward = self.backward(from, self.position(to));
            self.reorder(backward, forward);
        }
        self.outgoing[from as usize].push((to, label));
        self.incoming[to as usize].push(from);
        self.added.push((from, to));
        Ok(())
    }

    /// Removes all added edges but the first `count`.
    pub fn undo(&mut self, count: usize) {
        for (from, to) in self.added.drain(count.min(self.added.len())..) {
            self.outgoing[from as usize].pop();
            self.incoming[to as usize].pop();
        }
    }

    /// The labels of a shortest path, if there is one.
    pub fn path(&mut self, from: u32, to: u32) -> Option<Vec<u32>> {
        if self.position(from) > self.position(to) {
            return None;
        }
        self.forward(from, to).err()
    }

    /// The descendants of `root` that precede `end`. `Err`: the labels of a path to `end`.
    fn forward(&mut self, root: u32, end: u32) -> Result<Vec<u32>, Vec<u32>> {
        self.stamp += 1;
        self.reached[root as usize] = (self.stamp, root, 0);
        if root == end {
            return Err(Vec::new());
        }
        let limit = self.position(end);
        let mut queue = vec![root];
        let mut next = 0;
        while let Some(node) = queue.get(next).copied() {
            next += 1;
            let fixed = self.fixed.range(node).map(|at| self.fixed.at(at));
            for (to, label) in fixed.chain(self.outgoing[node as usize].iter().copied()) {
                self.steps += 1;
                if self.reached[to as usize].0 == self.stamp || self.position[to as usize] > limit {
                    continue;
                }
                self.reached[to as usize] = (self.stamp, node, label);
                if to == end {
                    return Err(self.trace(root, end));
                }
                queue.push(to);
            }
        }
        Ok(queue)
    }

    fn trace(&self, root: u32, mut node: u32) -> Vec<u32> {
        let mut labels = Vec::new();
        while node != root {
            let (_, before, label) = self.reached[node as usize];
            labels.push(label);
            node = before;
        }
        labels.reverse();
        labels
    }

    /// The ancestors of `root` at position `first` or later.
    fn backward(&mut self, root: u32, first: u32) -> Vec<u32> {
        self.stamp += 1;
        self.reached[root as usize].0 = self.stamp;
        let mut queue = vec![root];
        let mut next = 0;
        while let Some(node) = queue.get(next).copied() {
            next += 1;
            for from in self.fixed_back.targets(node).chain(self.incoming[node as usize].iter().copied()) {
                self.steps += 1;
                if self.reached[from as usize].0 != self.stamp && self.position[from as usize] >= first {
                    self.reached[from as usize].0 = self.stamp;
                    queue.push(from);
                }
            }
        }
        queue
    }

    /// Moves the nodes of `first` before those of `second`, reusing their positions.
    fn reorder(&mut self, mut first: Vec<u32>, mut second: Vec<u32>) {
        first.sort_unstable_by_key(|node| self.position[*node as usize]);
        second.sort_unstable_by_key(|node| self.position[*node as usize]);
        first.append(&mut second);
        let mut positions: Vec<u32> = first.iter().map(|node| self.position[*node as usize]).collect();
        positions.sort_unstable();
        first.iter().zip(positions).for_each(|(node, position)| self.position[*node as usize] = position);
    }
}
