//! Searches the dependency graph for cycles of each anomaly class, and returns a short one of each.
//!
//! A class is a small automaton over edge kinds. A cycle of the class exists if the product of
//! graph and automaton has a suitable strongly connected component, which takes linear time; a
//! shortest cycle is then searched from a bounded number of its edges. Only "exactly one
//! anti-dependency" needs one search per anti-dependency, under a budget.

use std::collections::VecDeque;

use history::txn::Transactions;
use history::verdicts::{Class, Edge, EdgeKind, Limit, Variant};

use super::{statements, updates};
use crate::txn::graph::{Adjacency, components, session_edges, timeline};

/// The maximum number of edges visited per class.
const BUDGET: usize = 30_000_000;
/// The number of edges visited, beyond those of the graph, in search of a shorter cycle than one
/// that was found. Small graphs are searched to the end.
const SHORTENING_BUDGET: usize = 100_000;

const CLASSES: [Class; 9] = [
    Class::G0,
    Class::G1c,
    Class::PrefixCycle,
    Class::GSingle,
    Class::GNonadjacent,
    Class::G2Item,
    Class::GMonotonic,
    Class::GMsr,
    Class::GUpdate,
];

/// The subgraph left over by the topological sort. Barrier nodes (*instants*) encode real time.
pub struct UnsortedGraph {
    /// The transaction of each node. Nodes with higher numbers are instants.
    transactions: Vec<u32>,
    nodes: usize,
    edges: Vec<Edge>,
}

/// A cycle that was found.
pub struct FoundCycle {
    /// Its class.
    pub class: Class,
    /// The graph in which it was found.
    pub variant: Variant,
    /// Its edges between transactions.
    pub cycle: Vec<Edge>,
}

impl FoundCycle {
    /// Classifies a cycle by its edges (Adya 1999; Kingsbury & Alvaro 2020).
    pub(crate) fn from_edges(cycle: Vec<Edge>) -> FoundCycle {
        let count = |kind| cycle.iter().filter(|edge| edge.kind() == kind).count();
        let class = match count(EdgeKind::Rw) {
            0 if count(EdgeKind::Wr) == 0 => Class::G0,
            0 => Class::G1c,
            1 => Class::GSingle,
            _ if adjacent_rw(&cycle) => Class::G2Item,
            _ => Class::GNonadjacent,
        };
        let has_all = |variant: &Variant| cycle.iter().all(|edge| variant.has(edge.kind()));
        let variant = Variant::ALL.into_iter().find(has_all).unwrap_or(Variant::Realtime);
        FoundCycle { class, variant, cycle }
    }
}

/// The cycles of an [`UnsortedGraph`].
#[derive(Default)]
pub struct Cycles {
    /// One witness per class, in the weakest variant that has one.
    pub found: Vec<FoundCycle>,
    /// Classes that were not decided within the budget.
    pub undecided: Vec<(Class, Variant)>,
    /// The unsorted transactions, ascending, each with its strongly connected component.
    pub components: Vec<(u32, u32)>,
}

/// Finds every class of cycle among the transactions that are not `placed`. If the limit stops it
/// early, a class that was not found is undecided.
pub fn cycles(transactions: &Transactions, live: &[bool], placed: &[bool], edges: &[Edge], limit: &Limit) -> Cycles {
    let unsorted = UnsortedGraph::new(transactions, live, placed, edges);
    let mut cycles = Cycles::default();
    for variant in Variant::ALL {
        if variant == Variant::Realtime && !transactions.timed {
            break;
        }
        if unsorted.search(transactions, variant, &mut cycles, limit).is_none() {
            cycles.undecided.extend(CLASSES.iter().map(|class| (*class, variant)));
        }
    }
    let all = CycleGraph::from_edges(unsorted.nodes, unsorted.transactions.len(), unsorted.edges);
    cycles.components = unsorted.transactions.into_iter().zip(components(&all.adjacency)).collect();
    cycles
}

/// A short cycle of any kind among these edges, by a bounded search.
pub fn shortest_cycle(count: usize, edges: Vec<Edge>) -> Option<Vec<Edge>> {
    let graph = CycleGraph::from_edges(count, count, edges);
    [EdgeKind::Ww, EdgeKind::Wr].into_iter().find_map(|needs| graph.shortest_with(needs))
}

/// A shortest path between two nodes; empty if there is none.
pub fn shortest_path(count: usize, edges: Vec<Edge>, from: u32, to: u32) -> Vec<Edge> {
    let graph = CycleGraph::from_edges(count, count, edges);
    let path = PathSearch::new(count).path(&graph, 1, from, to, u32::MAX, |_, _| Some(0));
    path.unwrap_or_default().into_iter().map(|edge| graph.edges[edge as usize]).collect()
}

impl UnsortedGraph {
    fn new(transactions: &Transactions, live: &[bool], placed: &[bool], edges: &[Edge]) -> UnsortedGraph {
        const NONE: u32 = u32::MAX;
        let members: Vec<u32> =
            (0..transactions.len() as u32).filter(|t| live[*t as usize] && !placed[*t as usize]).collect();
        let mut number = vec![NONE; transactions.len()];
        members.iter().enumerate().for_each(|(node, t)| number[*t as usize] = node as u32);
        let renumber = |edge: &Edge| {
            let from = number[edge.from as usize];
            let to = number[edge.to as usize];
            (from != NONE && to != NONE).then(|| edge.between(from, to))
        };
        let mut edges: Vec<Edge> = edges.iter().filter_map(renumber).collect();
        edges.extend(session_edges(transactions, &members));
        let mut unsorted = UnsortedGraph { nodes: members.len(), edges, transactions: members };
        if transactions.timed {
            unsorted.add_real_time(transactions);
        }
        unsorted
    }

    /// Encodes real-time order in O(n) edges: completion -> instant -> later invocation. Each
    /// completion gets its own instant, and the instants form a chain.
    fn add_real_time(&mut self, transactions: &Transactions) {
        let mut instant = None;
        for (_, completion, node) in timeline(transactions, &self.transactions) {
            let rt = |from, to| Edge::new(EdgeKind::Rt, from, to, 0);
            if completion {
                let next = self.nodes as u32;
                self.nodes += 1;
                self.edges.extend(instant.map(|last| rt(last, next)));
                self.edges.push(rt(node, next));
                instant = Some(next);
            } else {
                self.edges.extend(instant.map(|last| rt(last, node)));
            }
        }
    }

    /// Searches all classes in one variant. `None`: the limit has stopped it.
    fn search(&self, transactions: &Transactions, variant: Variant, cycles: &mut Cycles, limit: &Limit) -> Option<()> {
        poll(limit)?;
        let edges = self.edges.iter().copied().filter(|edge| variant.has(edge.kind())).collect();
        let graph = CycleGraph::from_edges(self.nodes, self.transactions.len(), edges);
        self.search_class(&graph, Class::G0, variant, cycles, limit)?;
        self.search_class(&graph, Class::G1c, variant, cycles, limit)?;
        if variant == Variant::Process {
            self.search_class(&graph, Class::PrefixCycle, variant, cycles, limit)?;
        }
        let has_found = |cycles: &Cycles, class| cycles.found.iter().any(|found| found.class == class);
        if !has_found(cycles, Class::GSingle) {
            poll(limit)?;
            match graph.read_skew() {
                Ok(Some(cycle)) => cycles.found.push(FoundCycle::from_edges(self.collapse(&cycle))),
                Ok(None) => {}
                Err(OutOfBudget) => cycles.undecided.push((Class::GSingle, variant)),
            }
        }
        // A long fork changes no verdict if there is read skew, so it is searched only without.
        if !has_found(cycles, Class::GSingle) {
            self.search_class(&graph, Class::GNonadjacent, variant, cycles, limit)?;
        }
        self.search_class(&graph, Class::G2Item, variant, cycles, limit)?;
        if variant == Variant::Plain {
            self.search_inside_transactions(transactions, &graph, cycles, limit)?;
        }
        Some(())
    }

    /// Searches the classes that depend on statements, or on which transactions write.
    fn search_inside_transactions(
        &self,
        transactions: &Transactions,
        graph: &CycleGraph,
        cycles: &mut Cycles,
        limit: &Limit,
    ) -> Option<()> {
        // Transactions on cycles, and the edges between those of one component.
        let component = components(&graph.adjacency);
        let in_one_scc = |edge: &&Edge| component[edge.from as usize] == component[edge.to as usize];
        let mut number = vec![u32::MAX; graph.nodes];
        let mut members = Vec::new();
        let mut edges = Vec::new();
        for edge in graph.edges.iter().filter(in_one_scc) {
            let mut member = |node: u32| {
                if number[node as usize] == u32::MAX {
                    number[node as usize] = members.len() as u32;
                    members.push(self.transactions[node as usize]);
                }
                number[node as usize]
            };
            edges.push(edge.between(member(edge.from), member(edge.to)));
        }
        for search in [statements::monotonic_view, statements::monotonic_snapshot, updates::update_serializable] {
            poll(limit)?;
            match search(transactions, &members, &edges) {
                Ok(found) => cycles.found.extend(found),
                Err(class) => cycles.undecided.push((class, Variant::Plain)),
            }
        }
        Some(())
    }

    fn search_class(
        &self,
        graph: &CycleGraph,
        class: Class,
        variant: Variant,
        cycles: &mut Cycles,
        limit: &Limit,
    ) -> Option<()> {
        if cycles.found.iter().any(|found| found.class == class) {
            return Some(());
        }
        poll(limit)?;
        if let Some(cycle) = graph.shortest(&automaton(class)) {
            let found = FoundCycle::from_edges(self.collapse(&cycle));
            match class {
                // The shortest cycle over all edges belongs to a class that was already reported.
                Class::G2Item if found.class != class => {}
                Class::PrefixCycle => cycles.found.push(FoundCycle { class, variant, ..found }),
                _ => cycles.found.push(found),
            }
        }
        Some(())
    }

    fn collapse(&self, cycle: &[Edge]) -> Vec<Edge> {
        collapse_instants(cycle, self.transactions.len() as u32, &self.transactions)
    }
}

/// Converts a walk to edges between `members`. Nodes from `count` on are instants, and each run of
/// them becomes one real-time edge.
pub(crate) fn collapse_instants(walk: &[Edge], count: u32, members: &[u32]) -> Vec<Edge> {
    let begin = walk.iter().position(|edge| edge.from < count).unwrap_or(0);
    let mut collapsed = Vec::new();
    let mut run_start = None;
    for edge in walk[begin..].iter().chain(&walk[..begin]) {
        let from = run_start.take().unwrap_or(edge.from);
        if edge.to >= count {
            run_start = Some(from);
        } else {
            collapsed.push(edge.between(members[from as usize], members[edge.to as usize]));
        }
    }
    collapsed
}

/// `None` if the check has been stopped.
fn poll(limit: &Limit) -> Option<()> {
    limit.exceeded().is_none().then_some(())
}

fn adjacent_rw(cycle: &[Edge]) -> bool {
    let rw = |at: usize| cycle[at % cycle.len()].kind() == EdgeKind::Rw;
    cycle.len() > 1 && (0..cycle.len()).any(|at| rw(at) && rw(at + 1))
}

/// The automaton of a class: its states, its transitions, and the edge kind that must occur.
struct Automaton {
    states: u32,
    step: fn(u32, EdgeKind) -> Option<u32>,
    needs: EdgeKind,
}

fn automaton(class: Class) -> Automaton {
    use EdgeKind::{Rt, Rw, So, Wr, Ww};
    match class {
        Class::G0 => Automaton { states: 1, step: |_, kind| (!matches!(kind, Wr | Rw)).then_some(0), needs: Ww },
        Class::G1c => Automaton { states: 1, step: |_, kind| (kind != Rw).then_some(0), needs: Wr },
        // The state says whether the last edge was an anti-dependency.
        Class::GNonadjacent => Automaton {
            states: 2,
            step: |state, kind| match (state, kind) {
                (0, Rw) => Some(1),
                (_, Rw) => None,
                _ => Some(0),
            },
            needs: Rw,
        },
        // The state says whether the last edge was wr, session order or real time.
        Class::PrefixCycle => Automaton {
            states: 2,
            step: |state, kind| match (state, kind) {
                (_, Wr | So | Rt) => Some(1),
                (_, Ww) => Some(0),
                (1, Rw) => Some(0),
                _ => None,
            },
            needs: Rw,
        },
        _ => Automaton { states: 1, step: |_, _| Some(0), needs: Rw },
    }
}

/// A graph in which cycles are searched.
pub struct CycleGraph {
    nodes: usize,
    /// Nodes from here on are instants or statements; leaving one by time or session order costs 0.
    instants: u32,
    edges: Vec<Edge>,
    adjacency: Adjacency,
}

/// A search exceeded its budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutOfBudget;

impl CycleGraph {
    /// Builds a graph whose first `transactions` nodes are transactions.
    pub fn from_edges(nodes: usize, transactions: usize, edges: Vec<Edge>) -> CycleGraph {
        let adjacency = Adjacency::new(nodes, edges.iter().map(|edge| (edge.from, edge.to)));
        CycleGraph { nodes, instants: transactions as u32, edges, adjacency }
    }

    fn is_free(&self, edge: &Edge) -> bool {
        edge.from >= self.instants && matches!(edge.kind(), EdgeKind::Rt | EdgeKind::So)
    }

    /// The cost of a witness: its edges (a run of instants counts once), then its keys.
    fn cost(&self, cycle: &[Edge]) -> (u32, usize) {
        let on_keys = cycle.iter().filter(|edge| !matches!(edge.kind(), EdgeKind::Rt | EdgeKind::So));
        let mut keys: Vec<u32> = on_keys.map(|edge| edge.key()).collect();
        keys.sort_unstable();
        keys.dedup();
        (cycle.iter().filter(|edge| !self.is_free(edge)).count() as u32, keys.len())
    }

    /// The shortest cycle with an edge of some kind.
    pub fn shortest_with(&self, needs: EdgeKind) -> Option<Vec<Edge>> {
        self.shortest(&Automaton { states: 1, step: |_, _| Some(0), needs })
    }

    /// A short closed walk of a class, by a bounded search; `None` only if there is none.
    fn shortest(&self, automaton: &Automaton) -> Option<Vec<Edge>> {
        let states = automaton.states;
        let product: Vec<(u32, u32)> = (self.edges.iter())
            .flat_map(|edge| (0..states).map(move |state| (edge, state)))
            .filter_map(|(edge, state)| {
                (automaton.step)(state, edge.kind()).map(|next| (edge.from * states + state, edge.to * states + next))
            })
            .collect();
        let component = components(&Adjacency::new(self.nodes * states as usize, product.iter().copied()));
        let scc_edge = |edge: &Edge, state: u32| {
            let next = (automaton.step)(state, edge.kind())?;
            let from = edge.from * states + state;
            let to = edge.to * states + next;
            (component[from as usize] == component[to as usize]).then_some((from, to))
        };
        let roots: Vec<(u32, u32, u32)> = (0..self.edges.len() as u32)
            .filter(|edge| self.edges[*edge as usize].kind() == automaton.needs)
            .flat_map(|edge| (0..states).map(move |state| (edge, state)))
            .filter_map(|(edge, state)| scc_edge(&self.edges[edge as usize], state).map(|(from, to)| (from, to, edge)))
            .collect();
        let mut search = PathSearch::new(self.nodes * states as usize);
        let mut best: Option<Vec<Edge>> = None;
        for (from, to, root) in roots {
            // Plus 1, because an equally short cycle may involve fewer keys.
            let limit = best.as_ref().map_or(u32::MAX, |best| self.cost(best).0 + 1);
            let step = |edge: &Edge, state: u32| scc_edge(edge, state).map(|(_, to)| to % states);
            if let Some(path) = search.path(self, states, to, from, limit, step) {
                self.keep_cheaper(&mut best, root, path);
            }
            if best.is_some() && search.edges_visited > self.edges.len() + SHORTENING_BUDGET {
                break;
            }
        }
        best
    }

    /// Replaces `best` by the cycle of the edge `root` and the `path` back, if that costs less.
    fn keep_cheaper(&self, best: &mut Option<Vec<Edge>>, root: u32, path: Vec<u32>) {
        let cycle: Vec<Edge> = std::iter::once(root).chain(path).map(|edge| self.edges[edge as usize]).collect();
        if best.as_ref().is_none_or(|best| self.cost(&cycle) < self.cost(best)) {
            *best = Some(cycle);
        }
    }

    /// The shortest cycle with exactly one rw edge: for each, searches a path back without another.
    pub fn read_skew(&self) -> Result<Option<Vec<Edge>>, OutOfBudget> {
        self.shortest_with_first_edge(|edge| edge.kind() == EdgeKind::Rw, |edge| edge.kind() != EdgeKind::Rw)
    }

    /// The shortest cycle of one `is_first` edge and a path back over `is_return` edges.
    pub fn shortest_with_first_edge(
        &self,
        is_first: impl Fn(&Edge) -> bool,
        is_return: impl Fn(&Edge) -> bool,
    ) -> Result<Option<Vec<Edge>>, OutOfBudget> {
        let scc = components(&self.adjacency);
        let return_edges = self.edges.iter().filter(|edge| is_return(edge)).map(|edge| (edge.from, edge.to));
        // A path back only reaches components with a smaller or equal number.
        let rank = components(&Adjacency::new(self.nodes, return_edges));
        let candidate = |edge: &Edge| {
            is_first(edge)
                && scc[edge.from as usize] == scc[edge.to as usize]
                && rank[edge.to as usize] >= rank[edge.from as usize]
        };
        let mut search = PathSearch::new(self.nodes);
        let mut best: Option<Vec<Edge>> = None;
        for (at, root) in self.edges.iter().enumerate().filter(|(_, edge)| candidate(edge)) {
            let limit = best.as_ref().map_or(u32::MAX, |best| self.cost(best).0 + 1);
            let step = |edge: &Edge, _| {
                (is_return(edge)
                    && rank[edge.to as usize] >= rank[root.from as usize]
                    && scc[edge.to as usize] == scc[root.from as usize])
                    .then_some(0)
            };
            if let Some(path) = search.path(self, 1, root.to, root.from, limit, step) {
                self.keep_cheaper(&mut best, at as u32, path);
            }
            if search.edges_visited > if best.is_some() { self.edges.len() + SHORTENING_BUDGET } else { BUDGET } {
                return best.map(Some).ok_or(OutOfBudget);
            }
        }
        Ok(best)
    }
}

/// Breadth-first searches (steps cost 0 or 1) that share their memory.
struct PathSearch {
    visits: Vec<Visit>,
    search_id: u32,
    edges_visited: usize,
    queue: VecDeque<(u32, u32)>,
}

/// The last search that reached a node, with the cost, predecessor and edge.
#[derive(Clone, Copy, Default)]
struct Visit {
    search_id: u32,
    cost: u32,
    from: u32,
    edge: u32,
}

impl PathSearch {
    fn new(nodes: usize) -> PathSearch {
        PathSearch { visits: vec![Visit::default(); nodes], search_id: 0, edges_visited: 0, queue: VecDeque::new() }
    }

    /// A shortest path in the product graph that closes a cycle shorter than `limit`.
    fn path(
        &mut self,
        graph: &CycleGraph,
        states: u32,
        from: u32,
        to: u32,
        limit: u32,
        step: impl Fn(&Edge, u32) -> Option<u32>,
    ) -> Option<Vec<u32>> {
        self.search_id += 1;
        self.queue.clear();
        self.queue.push_back((from, 0));
        self.visits[from as usize] = Visit { search_id: self.search_id, cost: 0, from, edge: u32::MAX };
        while let Some((node, cost)) = self.queue.pop_front() {
            if node == to {
                return Some(self.trace(from, to));
            }
            if cost.saturating_add(1) >= limit || cost > self.visits[node as usize].cost {
                continue;
            }
            for index in graph.adjacency.range(node / states) {
                let (target, edge) = graph.adjacency.at(index);
                self.edges_visited += 1;
                let Some(state) = step(&graph.edges[edge as usize], node % states) else { continue };
                let target = target * states + state;
                let free = graph.is_free(&graph.edges[edge as usize]);
                let cost = cost + u32::from(!free);
                let visit = &mut self.visits[target as usize];
                if visit.search_id != self.search_id || cost < visit.cost {
                    *visit = Visit { search_id: self.search_id, cost, from: node, edge };
                    if free { self.queue.push_front((target, cost)) } else { self.queue.push_back((target, cost)) }
                }
            }
        }
        None
    }

    fn trace(&self, from: u32, mut to: u32) -> Vec<u32> {
        let mut path = Vec::new();
        while to != from {
            let visit = self.visits[to as usize];
            path.push(visit.edge);
            to = visit.from;
        }
        path.reverse();
        path
    }
}
