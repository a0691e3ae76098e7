//! Orders the pairs of versions that saturation left open, by conflict-driven clause learning with
//! graph acyclicity as the theory (like MonoSAT, which PolySI and Viper use).
//!
//! A variable says which of two writers of the same keys comes first. Setting it adds edges, and a
//! cycle becomes a clause. Decisions go from early to late and initially follow time, so in a valid
//! history few are wrong.

use history::verdicts::Limit;
use history::verdicts::sort::sort_by_key;

use super::acyclic::Acyclic;
use super::clauses::Clauses;
use super::form::Form;
use super::saturate::Graph;

/// Conflicts before the first restart.
const FIRST_RESTART: u64 = 256;
/// The maximum number of pairs (about 2 GB).
const MAX_PAIRS: usize = 1 << 24;

/// How a search ended.
pub enum SearchOutcome {
    /// A topological order of the nodes that satisfies every constraint.
    Order(Vec<u32>),
    /// No order exists. The fields are the unsatisfiable core.
    None {
        /// Indices of edges.
        edges: Vec<u32>,
        /// Transactions whose order was tried both ways.
        pairs: Vec<(u32, u32)>,
        /// Indices of the edges of other contradictions.
        others: Vec<u32>,
    },
    /// Undecided, for this reason.
    GaveUp(String),
}

/// Orders the open pairs of versions within `budget` steps.
pub fn search(graph: &Graph, open: &[(u32, u32)], budget: u64, limit: &Limit) -> SearchOutcome {
    if open.len() > MAX_PAIRS || !limit.reserve(open.len() as u64 * 128) {
        return SearchOutcome::GaveUp(format!("{} pairs of versions have no known order", open.len()));
    }
    PairSearch::new(graph, open).run(budget, limit)
}

struct PairSearch<'a> {
    graph: &'a Graph<'a>,
    /// The two transactions of each variable, which is true if the first precedes the second.
    pairs: Vec<(u32, u32)>,
    /// Where the versions of each pair begin in `versions`.
    first: Vec<u32>,
    versions: Vec<(u32, u32)>,
    clauses: Clauses,
    theory: Acyclic,
    /// Labels from here on are literals.
    first_literal_label: u32,
    /// For each trail literal given to the theory: the number of added edges before it.
    theory_marks: Vec<usize>,
    scratch: Vec<(u32, u32)>,
    used_edges: Vec<bool>,
    used_pairs: Vec<bool>,
}

impl<'a> PairSearch<'a> {
    fn new(graph: &'a Graph<'a>, open: &[(u32, u32)]) -> PairSearch<'a> {
        let writer = |version: u32| graph.problem.versions[version as usize].writer;
        let forward = |(a, b): &(u32, u32)| if writer(*a) < writer(*b) { (*a, *b) } else { (*b, *a) };
        let mut versions: Vec<(u32, u32)> = open.iter().map(forward).collect();
        versions.sort_unstable_by_key(|(a, b)| (writer(*a), writer(*b)));
        let mut pairs = Vec::new();
        let mut first = Vec::new();
        for (at, (a, b)) in versions.iter().enumerate() {
            let pair = (writer(*a), writer(*b));
            if pairs.last() != Some(&pair) {
                pairs.push(pair);
                first.push(at as u32);
            }
        }
        first.push(versions.len() as u32);
        let fixed = graph.adjacency(graph.edges.len());
        let position = graph.positions(&fixed);
        let commit = |t: u32| position[graph.layout.commit(t) as usize];
        let rank = pairs.iter().map(|(a, b)| commit(*a).min(commit(*b))).collect();
        let phase = pairs.iter().zip(0..).map(|((a, b), pair)| pair * 2 + u32::from(commit(*a) > commit(*b))).collect();
        let clauses = Clauses::new(rank, phase);
        let first_literal_label = graph.edges.len() as u32 + graph.layout.count;
        PairSearch {
            graph,
            first,
            versions,
            clauses,
            theory: Acyclic::new(fixed, position),
            first_literal_label,
            theory_marks: Vec::new(),
            scratch: Vec::new(),
            used_edges: vec![false; graph.edges.len()],
            used_pairs: vec![false; pairs.len()],
            pairs,
        }
    }

    fn run(&mut self, budget: u64, limit: &Limit) -> SearchOutcome {
        let mut conflicts = 0u64;
        let mut restart = FIRST_RESTART;
        loop {
            if let Some(reason) = limit.exceeded() {
                return self.gave_up(reason);
            }
            if let Some(conflict) = self.propagate() {
                conflicts += 1;
                let Some(trail_len) = self.clauses.learn(conflict) else { return self.unsatisfiable() };
                self.undo(trail_len);
                continue;
            }
            if conflicts >= restart {
                conflicts = 0;
                restart = restart + restart / 4;
                let trail_len = self.clauses.restart();
                self.undo(trail_len);
            }
            if self.theory.steps + self.clauses.steps >= budget {
                return self.gave_up("the search ran out of its budget");
            }
            match self.clauses.choose() {
                Some(literal) => self.clauses.decide(literal),
                None => match self.read_skew_conflict(limit) {
                    Some(conflict) => {
                        let Some(trail_len) = self.clauses.learn(conflict) else { return self.unsatisfiable() };
                        self.undo(trail_len);
                    }
                    None => return limit.exceeded().map_or_else(|| self.order(), |reason| self.gave_up(reason)),
                },
            }
        }
    }

    fn gave_up(&self, reason: &str) -> SearchOutcome {
        let total = self.pairs.len();
        let open = total - self.clauses.trail.len();
        SearchOutcome::GaveUp(format!("{reason}, with {open} of {total} pairs open"))
    }

    /// Runs unit propagation, then adds the edges of new literals. Returns a conflict clause, if
    /// any.
    fn propagate(&mut self) -> Option<Vec<u32>> {
        if let Some(conflict) = self.clauses.propagate() {
            return Some(conflict);
        }
        while let Some(literal) = self.clauses.trail.get(self.theory_marks.len()).copied() {
            self.theory_marks.push(self.theory.added());
            self.edges_of(literal);
            for at in 0..self.scratch.len() {
                let (from, to) = self.scratch[at];
                if let Err(path) = self.theory.add(from, to, self.first_literal_label + literal) {
                    self.used_pairs[literal as usize / 2] = true;
                    let mut clause = self.clause(&path);
                    clause.push(literal ^ 1);
                    return Some(clause);
                }
            }
        }
        None
    }

    fn undo(&mut self, trail_len: usize) {
        if let Some(edges) = self.theory_marks.get(trail_len) {
            self.theory.undo(*edges);
            self.theory_marks.truncate(trail_len);
        }
    }

    /// Puts the edges of a literal into `scratch`.
    fn edges_of(&mut self, literal: u32) {
        let problem = self.graph.problem;
        let layout = &self.graph.layout;
        let pair = literal as usize / 2;
        let forward = literal.is_multiple_of(2);
        let (a, b) = self.pairs[pair];
        let (earlier, later) = if forward { (a, b) } else { (b, a) };
        self.scratch.clear();
        let mut needs_ww = !layout.form.ignores_unread();
        for (a, b) in &self.versions[self.first[pair] as usize..self.first[pair + 1] as usize] {
            let overwritten = if forward { *a } else { *b };
            let mut has_reader = false;
            for reader in problem.readers(overwritten).iter().filter(|reader| **reader != later) {
                has_reader = true;
                if layout.form != Form::Parallel {
                    self.scratch.push((layout.start(*reader), layout.commit(later)));
                }
            }
            needs_ww |= !has_reader;
        }
        if needs_ww {
            self.scratch.push((layout.commit(earlier), layout.head(later)));
        }
    }

    /// The clause that forbids these edges together.
    fn clause(&mut self, path: &[u32]) -> Vec<u32> {
        let mut clause = Vec::new();
        for label in path {
            match label.checked_sub(self.first_literal_label) {
                Some(literal) => {
                    self.used_pairs[literal as usize / 2] = true;
                    clause.push(literal ^ 1);
                }
                None if (*label as usize) < self.used_edges.len() => self.used_edges[*label as usize] = true,
                None => {}
            }
        }
        clause
    }

    /// For the parallel form, once all pairs are ordered: the conflict clause of a read that missed
    /// a later version in its past. Also `None` if the limit stops it.
    fn read_skew_conflict(&mut self, limit: &Limit) -> Option<Vec<u32>> {
        if self.graph.layout.form != Form::Parallel {
            return None;
        }
        let problem = self.graph.problem;
        let layout = self.graph.layout;
        for edge in self.graph.barred.iter().take_while(|_| limit.exceeded().is_none()) {
            if let Some(path) = self.theory.path(layout.commit(edge.to), layout.start(edge.from)) {
                return Some(self.clause(&path));
            }
        }
        for (begin, end) in &problem.keys {
            for version in *begin..*end {
                let w = problem.versions[version as usize].writer;
                for other in (*begin..*end).filter(|other| *other != version) {
                    if limit.exceeded().is_some() {
                        return None;
                    }
                    let b = problem.versions[other as usize].writer;
                    if self.theory.position(layout.commit(b)) < self.theory.position(layout.commit(w)) {
                        continue;
                    }
                    for reader in problem.readers(version).iter().filter(|reader| **reader != b) {
                        if let Some(mut path) = self.theory.path(layout.commit(b), layout.start(*reader)) {
                            path.extend(self.theory.path(layout.commit(w), layout.commit(b)).unwrap_or_default());
                            return Some(self.clause(&path));
                        }
                    }
                }
            }
        }
        None
    }

    fn order(&self) -> SearchOutcome {
        let mut nodes: Vec<u32> = (0..self.graph.layout.nodes() as u32).collect();
        sort_by_key(&mut nodes, |node| self.theory.position(*node));
        SearchOutcome::Order(nodes)
    }

    fn unsatisfiable(&self) -> SearchOutcome {
        let used = |flags: &[bool]| (0..flags.len()).filter(|at| flags[*at]).collect::<Vec<usize>>();
        SearchOutcome::None {
            edges: used(&self.used_edges).into_iter().map(|edge| edge as u32).collect(),
            pairs: used(&self.used_pairs).into_iter().map(|pair| self.pairs[pair]).collect(),
            others: Vec::new(),
        }
    }
}
