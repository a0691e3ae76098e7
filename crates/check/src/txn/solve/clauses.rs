//! The propositional half of the search: decisions, unit propagation with two watched literals
//! (Moskewicz et al., "Chaff", 2001), and learning from conflicts at the first unique implication
//! point (Marques-Silva & Sakallah, "GRASP", 1999).
//!
//! A literal is a variable times two, plus one if it is negated.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

const NONE: u32 = u32::MAX;
/// Learned clauses are not pruned below this number.
const MIN_LEARNED_CLAUSES: usize = 20_000;

/// The SAT solver's state: the assignment and the learned clauses.
pub struct Clauses {
    /// By literal: 1 if true, -1 if false, 0 if unassigned.
    value: Vec<i8>,
    /// By variable: the decision level at which it got its value, and the clause that implied it.
    level: Vec<u32>,
    reason: Vec<u32>,
    /// The true literals, in assignment order.
    pub trail: Vec<u32>,
    /// Where each decision level begins in the trail.
    levels: Vec<usize>,
    propagated: usize,
    literals: Vec<u32>,
    /// Each clause's start and end in `literals`, and its number of decision levels when learned.
    clauses: Vec<(u32, u32, u32)>,
    /// By literal: the clauses that watch it.
    watches: Vec<Vec<u32>>,
    max_clauses: usize,
    activity: Vec<u64>,
    bump: u64,
    /// By variable: breaks ties in activity, smaller first.
    rank: Vec<u32>,
    heap: BinaryHeap<(u64, Reverse<u32>, u32)>,
    /// By variable: its activity when last pushed on the heap, if it is still there.
    queued: Vec<u64>,
    /// By variable: its saved phase, the literal that was true last.
    phase: Vec<u32>,
    seen: Vec<bool>,
    /// Literals visited so far.
    pub steps: u64,
}

impl Clauses {
    /// Variables of low `rank` are decided first, and `phase` is the literal tried first.
    pub fn new(rank: Vec<u32>, phase: Vec<u32>) -> Clauses {
        let count = rank.len();
        let heap = rank.iter().enumerate().map(|(v, rank)| (0, Reverse(*rank), v as u32)).collect();
        Clauses {
            value: vec![0; count * 2],
            level: vec![0; count],
            reason: vec![NONE; count],
            trail: Vec::with_capacity(count),
            levels: Vec::new(),
            propagated: 0,
            literals: Vec::new(),
            clauses: Vec::new(),
            watches: vec![Vec::new(); count * 2],
            max_clauses: MIN_LEARNED_CLAUSES,
            activity: vec![0; count],
            bump: 1 << 10,
            rank,
            heap,
            queued: vec![0; count],
            phase,
            seen: vec![false; count],
            steps: 0,
        }
    }

    /// The next decision: the most active unassigned variable, in its saved phase (Pipatsrisawat &
    /// Darwiche, "A lightweight component caching scheme", 2007).
    pub fn choose(&mut self) -> Option<u32> {
        while let Some((activity, _, variable)) = self.heap.pop() {
            if self.queued[variable as usize] == activity {
                self.queued[variable as usize] = u64::MAX;
            }
            if self.value[variable as usize * 2] == 0 && activity == self.activity[variable as usize] {
                return Some(self.phase[variable as usize]);
            }
        }
        None
    }

    /// Assigns a literal at a new decision level.
    pub fn decide(&mut self, literal: u32) {
        self.levels.push(self.trail.len());
        self.assign(literal, NONE);
    }

    /// Runs unit propagation. Returns the literals of a conflicting clause, if any.
    pub fn propagate(&mut self) -> Option<Vec<u32>> {
        while let Some(literal) = self.trail.get(self.propagated).copied() {
            self.propagated += 1;
            if let Some(clause) = self.visit(literal ^ 1) {
                return Some(self.literals_of(clause).to_vec());
            }
        }
        None
    }

    /// Learns a clause from a conflict and backjumps. Returns the remaining length of the trail, or
    /// `None` if the problem is unsatisfiable.
    pub fn learn(&mut self, mut conflict: Vec<u32>) -> Option<usize> {
        conflict.sort_unstable();
        conflict.dedup();
        let deepest = conflict.iter().map(|literal| self.level_of(*literal)).max().unwrap_or(0);
        if deepest == 0 {
            return None;
        }
        self.backtrack(deepest);
        let learned = self.analyse(&conflict, deepest);
        let backjump_level = learned[1..].iter().map(|literal| self.level_of(*literal)).max().unwrap_or(0);
        self.backtrack(backjump_level);
        let trail_len = self.trail.len();
        let reason = if learned.len() > 1 { self.add(learned.clone()) } else { NONE };
        self.assign(learned[0], reason);
        self.bump += self.bump / 16;
        if self.bump > 1 << 50 {
            self.activity.iter_mut().for_each(|activity| *activity >>= 40);
            self.bump >>= 40;
            self.rebuild_heap();
        }
        Some(trail_len)
    }

    /// Undoes all decisions, prunes the learned clauses if they are too many, and returns the
    /// length of the trail.
    pub fn restart(&mut self) -> usize {
        self.backtrack(0);
        if self.clauses.len() > self.max_clauses {
            self.prune_clauses();
            self.max_clauses += self.max_clauses / 8;
        }
        self.trail.len()
    }

    fn level_of(&self, literal: u32) -> u32 {
        self.level[literal as usize / 2]
    }

    fn literals_of(&self, clause: u32) -> &[u32] {
        let (begin, end, _) = self.clauses[clause as usize];
        &self.literals[begin as usize..end as usize]
    }

    fn assign(&mut self, literal: u32, reason: u32) {
        let variable = literal as usize / 2;
        (self.value[literal as usize], self.value[literal as usize ^ 1]) = (1, -1);
        (self.level[variable], self.reason[variable]) = (self.levels.len() as u32, reason);
        self.trail.push(literal);
    }

    /// Visits the clauses that watch a falsified literal, and returns a violated one.
    fn visit(&mut self, falsified: u32) -> Option<u32> {
        let mut watching = std::mem::take(&mut self.watches[falsified as usize]);
        let mut kept = 0;
        let mut conflict = None;
        for at in 0..watching.len() {
            let clause = watching[at];
            if conflict.is_none() && self.rewatch(clause, falsified) {
                continue;
            }
            watching[kept] = clause;
            kept += 1;
            let first = self.literals_of(clause)[0];
            match self.value[first as usize] {
                0 if conflict.is_none() => self.assign(first, clause),
                -1 if conflict.is_none() => conflict = Some(clause),
                _ => {}
            }
        }
        watching.truncate(kept);
        self.watches[falsified as usize] = watching;
        conflict
    }

    /// Moves the falsified literal second and, unless the first is true, tries to watch another
    /// literal instead. Returns whether it did.
    fn rewatch(&mut self, clause: u32, falsified: u32) -> bool {
        let (begin, end, _) = self.clauses[clause as usize];
        let literals = &mut self.literals[begin as usize..end as usize];
        if literals[0] == falsified {
            literals.swap(0, 1);
        }
        if self.value[literals[0] as usize] == 1 {
            return false;
        }
        self.steps += literals.len() as u64;
        let Some(other) = (2..literals.len()).find(|at| self.value[literals[*at] as usize] >= 0) else { return false };
        literals.swap(1, other);
        self.watches[literals[1] as usize].push(clause);
        true
    }

    /// The learned clause: the asserting literal first, then one of the next deepest level.
    fn analyse(&mut self, conflict: &[u32], deepest: u32) -> Vec<u32> {
        let mut learned = vec![NONE];
        let mut unresolved = 0;
        let mut at = self.trail.len();
        let mut clause: Vec<u32> = conflict.to_vec();
        loop {
            for literal in &clause {
                let variable = literal / 2;
                let level = self.level[variable as usize];
                if level == 0 || std::mem::replace(&mut self.seen[variable as usize], true) {
                    continue;
                }
                self.activity[variable as usize] += self.bump;
                if level == deepest { unresolved += 1 } else { learned.push(*literal) }
            }
            let implied = loop {
                at -= 1;
                if self.seen[self.trail[at] as usize / 2] {
                    break self.trail[at];
                }
            };
            unresolved -= 1;
            self.seen[implied as usize / 2] = false;
            if unresolved == 0 {
                learned[0] = implied ^ 1;
                break;
            }
            clause.clear();
            let reason = self.literals_of(self.reason[implied as usize / 2]);
            clause.extend(reason.iter().filter(|literal| **literal != implied));
            self.steps += clause.len() as u64;
        }
        learned[1..].iter().for_each(|literal| self.seen[*literal as usize / 2] = false);
        if let Some(second) = (1..learned.len()).max_by_key(|at| self.level_of(learned[*at])) {
            learned.swap(1, second);
        }
        learned
    }

    fn add(&mut self, learned: Vec<u32>) -> u32 {
        let mut spans: Vec<u32> = learned.iter().map(|literal| self.level_of(*literal)).collect();
        spans.sort_unstable();
        spans.dedup();
        self.store(&learned, spans.len() as u32)
    }

    fn store(&mut self, learned: &[u32], span: u32) -> u32 {
        let number = self.clauses.len() as u32;
        let begin = self.literals.len() as u32;
        self.literals.extend_from_slice(learned);
        self.clauses.push((begin, self.literals.len() as u32, span));
        learned[..2].iter().for_each(|literal| self.watches[*literal as usize].push(number));
        number
    }

    fn backtrack(&mut self, level: u32) {
        let Some(trail_len) = self.levels.get(level as usize).copied() else { return };
        self.levels.truncate(level as usize);
        for literal in self.trail.drain(trail_len..) {
            self.phase[literal as usize / 2] = literal;
            (self.value[literal as usize], self.value[literal as usize ^ 1]) = (0, 0);
            let variable = literal / 2;
            let activity = self.activity[variable as usize];
            if std::mem::replace(&mut self.queued[variable as usize], activity) != activity {
                self.heap.push((activity, Reverse(self.rank[variable as usize]), variable));
            }
        }
        self.propagated = self.propagated.min(trail_len);
    }

    fn rebuild_heap(&mut self) {
        let unassigned = (0..self.rank.len()).filter(|v| self.value[v * 2] == 0);
        self.heap = unassigned.map(|v| (self.activity[v], Reverse(self.rank[v]), v as u32)).collect();
        self.queued.fill(u64::MAX);
        self.heap.iter().for_each(|(activity, _, variable)| self.queued[*variable as usize] = *activity);
    }

    /// Keeps the half of the learned clauses that span the fewest levels. Safe only at level 0.
    fn prune_clauses(&mut self) {
        let mut spans: Vec<u32> = self.clauses.iter().map(|clause| clause.2).collect();
        spans.sort_unstable();
        let median = spans[spans.len() / 2];
        let old = std::mem::take(&mut self.clauses);
        let literals = std::mem::take(&mut self.literals);
        self.watches.iter_mut().for_each(Vec::clear);
        for (begin, end, span) in old.into_iter().filter(|clause| clause.2 <= 2 || clause.2 < median) {
            self.store(&literals[begin as usize..end as usize], span);
        }
        self.trail.iter().for_each(|literal| self.reason[*literal as usize / 2] = NONE);
    }
}
