//! Saturation: infers the version orders that every solution shares, up to a fixed point or a
//! cycle, which shows that there is no solution.
//!
//! For a version `w` of a key, its reader `r`, and another writer `b` of that key:
//! - if `b` is in the past of `r`, then `b` was overwritten by `w`: `b -> w`;
//! - if `w` cannot come after `b`, then `w -> b`, and `b` overwrote what `r` had read: `r -> b`.
//!
//! In each chain, only the last `b` before and the first `b` after matter. Binary search finds
//! them, so a round costs versions × chains, not pairs of versions. This is the pruning of PolySI
//! (Huang et al. 2023) without its n² matrix.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use history::verdicts::sort::sort_by_key;
use history::verdicts::{Edge, EdgeKind, Limit};

use super::clocks::{Chains, Clocks};
use super::form::{Form, Layout};
use super::problem::Problem;
use super::rules::{NOBODY, Rules};
use crate::txn::graph::{Adjacency, components};

/// The maximum number of words in the clocks (1 GB).
const MAX_CLOCK_WORDS: usize = 1 << 28;
const MAX_ROUNDS: usize = 1000;
/// Limits of the search for a short cycle: start edges per component, and components.
const MAX_ROOTS: usize = 32;
const MAX_COMPONENTS: usize = 256;

/// Why an edge was inferred.
#[derive(Clone, Copy, Debug)]
pub struct Reason {
    /// For `b -> w`: the reader of `w` that has `b` in its past. For an anti-dependency: the writer
    /// of the version that was read. Otherwise [`NOBODY`].
    pub via: u32,
    /// The number of edges that existed when it was inferred. Its proof uses only those.
    pub horizon: u32,
}

/// The dependency graph of one form, which saturation extends.
pub struct Graph<'a> {
    /// The input.
    pub problem: &'a Problem,
    /// The node numbering.
    pub layout: Layout,
    /// The edges between transactions: known ones first, then inferred ones.
    pub edges: Vec<Edge>,
    /// In the parallel form: the anti-dependencies that no path may reverse.
    pub barred: Vec<Edge>,
    /// The number of known edges.
    pub known: usize,
    /// The reason for each inferred edge.
    pub reasons: Vec<Reason>,
}

/// A cycle that shows that there is no solution.
#[derive(Clone, Debug)]
pub struct Contradiction {
    /// The indices of its edges.
    pub walk: Vec<u32>,
    /// In the parallel form: the anti-dependency that closes it.
    pub closing: Option<Edge>,
    /// The edges of other cycles.
    pub others: Vec<u32>,
}

impl Contradiction {
    /// The endpoints of the closing edge, if any.
    pub fn pairs(&self) -> Vec<(u32, u32)> {
        self.closing.iter().map(|edge| (edge.from, edge.to)).collect()
    }
}

/// The result of saturation.
pub enum Saturation {
    /// There is no solution.
    Contradiction(Contradiction),
    /// These pairs of versions are still unordered (indices in [`Problem::versions`]).
    Open(Vec<(u32, u32)>),
    /// The problem is too large, or the check was cancelled.
    GaveUp(String),
}

impl<'a> Graph<'a> {
    /// The graph of the known edges.
    pub fn new(problem: &'a Problem, form: Form) -> Graph<'a> {
        let layout = Layout { form, count: problem.count, instants: problem.instants };
        let (edges, barred): (Vec<Edge>, Vec<Edge>) = problem.edges.iter().partition(|edge| layout.has(edge));
        Graph { problem, layout, known: edges.len(), edges, barred, reasons: Vec::new() }
    }

    /// Assumes an order of two versions. Call this before saturating.
    pub fn assume(&mut self, order: Edge) {
        self.edges.push(order);
        self.known += 1;
    }

    /// Adds inferred edges in rounds, until none is new.
    pub fn saturate(&mut self, limit: &Limit) -> Saturation {
        // Each step of a round ends early when the check is stopped, and then its result is incomplete.
        let stopped = || limit.exceeded().map(|reason| Saturation::GaveUp(reason.to_string()));
        stopped().unwrap_or_else(|| {
            let saturation = self.run_rounds(limit);
            stopped().unwrap_or(saturation)
        })
    }

    fn run_rounds(&mut self, limit: &Limit) -> Saturation {
        let graph = self.adjacency(self.edges.len());
        let order = self.topological(&graph);
        if order.len() < self.layout.nodes() {
            return Saturation::Contradiction(self.cycle(&graph, limit));
        }
        let starts =
            order.iter().filter(|node| self.layout.transaction(**node).is_some_and(|t| self.layout.start(t) == **node));
        let chains = Chains::new(self.problem, &self.layout, starts.map(|node| node / self.layout.width()));
        let words = self.layout.nodes() * chains.width(&self.layout);
        if words > MAX_CLOCK_WORDS || !limit.reserve(words as u64 * 4) {
            let count = self.problem.members.len();
            return Saturation::GaveUp(format!("too little is known about the order of {count} transactions"));
        }
        let rules = Rules::new(self.problem, self.layout, &chains);
        let mut graph = graph;
        let mut order = order;
        let mut before = None;
        for _ in 0..MAX_ROUNDS {
            if let Some(reason) = limit.exceeded() {
                return Saturation::GaveUp(reason.to_string());
            }
            let clocks = Clocks::new(&chains, self.layout, &graph, &order, limit);
            let derived = match rules.derive(&clocks, before.as_ref(), &self.barred, limit) {
                Ok(derived) => derived,
                Err(missed) => return Saturation::Contradiction(self.read_skew(&graph, missed)),
            };
            if derived.is_empty() {
                return Saturation::Open(rules.open(&clocks, limit));
            }
            let horizon = self.edges.len() as u32;
            for (edge, via) in derived {
                self.edges.push(edge);
                self.reasons.push(Reason { via, horizon });
            }
            graph = self.adjacency(self.edges.len());
            order = self.topological(&graph);
            if order.len() < self.layout.nodes() {
                return Saturation::Contradiction(self.cycle(&graph, limit));
            }
            before = Some(clocks);
        }
        Saturation::GaveUp(format!("orders still followed from each other after {MAX_ROUNDS} rounds"))
    }

    /// The adjacency lists of the first `edges` edges, followed by an edge from every start to its
    /// commit.
    pub fn adjacency(&self, edges: usize) -> Adjacency {
        let split = if self.layout.form.split() { self.layout.count } else { 0 };
        let start_to_commit = (0..split).map(|t| (self.layout.start(t), self.layout.commit(t)));
        let ends = self.edges[..edges].iter().map(|edge| self.layout.ends(edge));
        Adjacency::new(self.layout.nodes(), ends.chain(start_to_commit))
    }

    /// A topological order. Nodes on or after a cycle are left out.
    fn topological(&self, graph: &Adjacency) -> Vec<u32> {
        let nodes = self.layout.nodes() as u32;
        let mut in_degree = vec![0u32; nodes as usize];

        (0..nodes).flat_map(|node| graph.targets(node)).for_each(|to| in_degree[to as usize] += 1);
        let mut order: Vec<u32> = (0..nodes).filter(|node| in_degree[*node as usize] == 0).collect();
        let mut next = 0;
        while let Some(node) = order.get(next).copied() {
            next += 1;
            for to in graph.targets(node) {
                in_degree[to as usize] -= 1;
                if in_degree[to as usize] == 0 {
                    order.push(to);
                }
            }
        }
        order
    }

    /// Each node's position in a topological order that follows time where it can.
    pub fn positions(&self, graph: &Adjacency) -> Vec<u32> {
        let nodes = self.layout.nodes() as u32;
        let mut in_degree = vec![0u32; nodes as usize];

        (0..nodes).flat_map(|node| graph.targets(node)).for_each(|to| in_degree[to as usize] += 1);
        let time = |node: u32| {
            let time = self.layout.transaction(node).and_then(|t| self.problem.time.get(t as usize));
            time.copied().unwrap_or(0)
        };
        let ready = (0..nodes).filter(|node| in_degree[*node as usize] == 0);
        let mut ready: BinaryHeap<Reverse<(u64, u32)>> = ready.map(|node| Reverse((time(node), node))).collect();
        let mut positions = vec![0; nodes as usize];
        let mut next = 0;
        while let Some(Reverse((_, node))) = ready.pop() {
            positions[node as usize] = next;
            next += 1;
            for to in graph.targets(node) {
                in_degree[to as usize] -= 1;
                if in_degree[to as usize] == 0 {
                    ready.push(Reverse((time(to), to)));
                }
            }
        }
        positions
    }

    /// These edges and their premises, each with the path that implies it (empty if known).
    /// Incomplete if `limit` stops it.
    pub fn proof(&self, edges: Vec<u32>, limit: &Limit) -> BTreeMap<u32, Vec<u32>> {
        let mut graphs: BTreeMap<u32, Adjacency> = BTreeMap::new();
        let mut proof = BTreeMap::new();
        let mut paths = PathFinder::new(self);
        let mut pending = edges;
        while limit.exceeded().is_none()
            && let Some(edge) = pending.pop()
        {
            if proof.contains_key(&edge) {
                continue;
            }
            let mut path = Vec::new();
            // That the root precedes everything needs no proof.
            if let Some(reason) = self.reason(edge).filter(|reason| reason.via != self.problem.root()) {
                let graph = graphs.entry(reason.horizon).or_insert_with(|| self.adjacency(reason.horizon as usize));
                let (begin, end) = self.justifying_ends(&self.edges[edge as usize], reason.via);
                path = paths.find(graph, begin, end, |_| true).unwrap_or_default();
                path.retain(|edge| (*edge as usize) < self.edges.len());
            }
            pending.extend(&path);
            proof.insert(edge, path);
        }
        proof
    }

    /// Why an edge was inferred; `None` if it was known.
    pub fn reason(&self, edge: u32) -> Option<Reason> {
        (edge as usize).checked_sub(self.known).map(|at| self.reasons[at])
    }

    /// Maps an order of nodes to history indices `t`, or to starts (`2 t`) and commits (`2 t + 1`).
    pub fn members(&self, nodes: &[u32]) -> Vec<u32> {
        let width = self.layout.width();
        let txn_nodes = nodes.iter().filter(|node| **node < self.problem.root() * width);
        txn_nodes.map(|node| self.problem.members[(node / width) as usize] * width + node % width).collect()
    }

    /// The history indices of the transactions in these edges, pairs and their premises.
    pub fn transactions(&self, edges: Vec<u32>, pairs: Vec<(u32, u32)>, limit: &Limit) -> Vec<u32> {
        let mut involved: Vec<u32> = pairs.into_iter().flat_map(|(a, b)| [a, b]).collect();
        for edge in self.proof(edges, limit).keys() {
            let Edge { from, to, .. } = self.edges[*edge as usize];
            involved.extend([from, to]);
            involved.extend(self.reason(*edge).map(|reason| reason.via));
        }
        involved.retain(|t| *t < self.problem.root());
        involved.sort_unstable();
        involved.dedup();
        involved.iter().map(|t| self.problem.members[*t as usize]).collect()
    }

    /// Whether these edges or their premises include a session edge.
    pub fn blames_sessions(&self, edges: Vec<u32>, limit: &Limit) -> bool {
        self.proof(edges, limit).keys().any(|edge| self.is_session(&self.edges[*edge as usize]))
    }

    /// The session edges that touch these edges or their premises.
    pub fn sessions_near(&self, edges: impl Iterator<Item = u32>, limit: &Limit) -> Vec<(u32, u32)> {
        let mut near = vec![false; self.layout.count as usize + self.layout.instants as usize];
        for edge in self.proof(edges.collect(), limit).keys() {
            let Edge { from, to, .. } = self.edges[*edge as usize];
            (near[from as usize], near[to as usize]) = (true, true);
        }
        let sessions = self.edges[..self.known].iter().filter(|edge| self.is_session(edge));
        sessions.filter(|edge| near[edge.from as usize] || near[edge.to as usize]).map(|e| (e.from, e.to)).collect()
    }

    fn is_session(&self, edge: &Edge) -> bool {
        edge.kind() == EdgeKind::So && edge.from != self.problem.root()
    }

    /// The endpoints of the path that justifies an edge.
    fn justifying_ends(&self, edge: &Edge, via: u32) -> (u32, u32) {
        let layout = &self.layout;
        match edge.kind() {
            EdgeKind::Rw => (layout.head(via), layout.commit(edge.to)),
            _ if via == NOBODY => (layout.head(edge.from), layout.commit(edge.to)),
            _ => (layout.commit(edge.from), layout.start(via)),
        }
    }

    /// The contradiction of an anti-dependency and the path back from its writer to its reader.
    fn read_skew(&self, graph: &Adjacency, closing: Edge) -> Contradiction {
        let from = self.layout.commit(closing.to);
        let to = self.layout.start(closing.from);
        let path = PathFinder::new(self).find(graph, from, to, |_| true);
        Contradiction { walk: path.unwrap_or_default(), closing: Some(closing), others: Vec::new() }
    }

    /// A short cycle, which must exist, and one from every other cyclic component.
    fn cycle(&self, graph: &Adjacency, limit: &Limit) -> Contradiction {
        let component = components(graph);
        let scc = |edge: &u32| {
            let (from, to) = self.layout.ends(&self.edges[*edge as usize]);
            let from = component[from as usize];
            let to = component[to as usize];
            (from == to).then_some(from)
        };
        let mut cyclic_edges: Vec<(u32, u32)> =
            (0..self.edges.len() as u32).filter_map(|edge| scc(&edge).map(|scc| (scc, edge))).collect();
        cyclic_edges.sort_unstable();
        let mut paths = PathFinder::new(self);
        let shortest = |edges: &[(u32, u32)]| {
            let roots = edges.iter().step_by(edges.len().div_ceil(MAX_ROOTS)).map(|(scc, edge)| {
                let (_, to) = self.layout.ends(&self.edges[*edge as usize]);
                paths.find(graph, to, to, |node| component[node as usize] == *scc)
            });
            roots.flatten().min_by_key(Vec::len)
        };
        let components = cyclic_edges.chunk_by(|a, b| a.0 == b.0).take(MAX_COMPONENTS);
        let walks = components.take_while(|_| limit.exceeded().is_none()).filter_map(shortest);
        let mut walks: Vec<Vec<u32>> = walks.collect();
        walks.iter_mut().for_each(|walk| walk.retain(|edge| (*edge as usize) < self.edges.len()));
        sort_by_key(&mut walks, Vec::len);
        let others = walks.iter().skip(1).flatten().copied().collect();
        Contradiction { walk: walks.into_iter().next().unwrap_or_default(), closing: None, others }
    }
}

/// Breadth-first searches that share their memory.
struct PathFinder {
    /// By node: the last search that reached it, its predecessor and the edge.
    visits: Vec<(u32, u32, u32)>,
    searches: u32,
}

impl PathFinder {
    fn new(graph: &Graph) -> PathFinder {
        PathFinder { visits: vec![(0, 0, 0); graph.layout.nodes()], searches: 0 }
    }

    /// The edges of a shortest non-empty path over nodes that are `allowed`.
    fn find(&mut self, graph: &Adjacency, from: u32, to: u32, allowed: impl Fn(u32) -> bool) -> Option<Vec<u32>> {
        self.searches += 1;
        let mut queue = VecDeque::from([from]);
        while let Some(node) = queue.pop_front() {
            for (target, edge) in graph.range(node).map(|at| graph.at(at)) {
                if self.visits[target as usize].0 == self.searches || !allowed(target) {
                    continue;
                }
                self.visits[target as usize] = (self.searches, node, edge);
                if target == to {
                    return Some(self.trace(from, to));
                }
                queue.push_back(target);
            }
        }
        None
    }

    fn trace(&self, from: u32, to: u32) -> Vec<u32> {
        let mut path = Vec::new();
        let mut at = to;
        loop {
            let (_, before, edge) = self.visits[at as usize];
            path.push(edge);
            at = before;
            if at == from {
                path.reverse();
                return path;
            }
        }
    }
}
