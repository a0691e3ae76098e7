//! A beam search for which pop took which push, when values repeat.
//!
//! It walks over the returns with the [`WIDTH`] best configurations. The order of overlapping
//! pushes is not guessed, but stays open in [`Stacks`] until a pop decides it.
//!
//! - A push goes on the stack when it returns. A pop may take the value of a push that is still
//!   open.
//! - A pop takes effect when it returns, or earlier if its value is in the way or would be buried.
//! - A push with unknown outcome stays open forever; such a pop removes a value that is in the way.
//!
//! Configurations rank higher if they used fewer unknown and unreturned operations. Of those with
//! the same top of the stack, one is kept. At a dead end the search backs up, further each time and
//! later wider, and randomises its choices.
//!
//! This is a heuristic: `nest` verifies what it finds, and failure proves nothing.

use crate::search::{Budget, Interner, Map};

use super::spans::{Cell, EMPTY, Stacks};
use super::{StackProblem, TimedOperation};
use crate::object::cut::ProcessedSet;

/// The width of the beam, and the configurations expanded for each one kept.
const WIDTH: usize = 16;
const EXPANSIONS_PER_KEPT: usize = 8;
/// The maximum number of expansions per return, and in total.
const MAX_STEPS_PER_RETURN: usize = 100;
const MAX_STEPS: usize = 2_000_000;
/// How many values from the top distinguish configurations.
const TOP_VALUES: usize = 4;
/// The returns between checkpoints, and the shortest distance to back up.
const CHECKPOINT_INTERVAL: usize = 32;
const MIN_BACKTRACK: usize = 128;
/// The rank penalty of an unknown operation, and the maximum random penalty after backing up.
const UNKNOWN_PENALTY: u32 = 16;
const MAX_NOISE: u32 = 24;
/// The maximum number of open operations, and of values in the way of one.
const MAX_OPEN: usize = 128;
const MAX_DEPTH: usize = 16;

const NONE: u32 = u32::MAX;

/// An order, if one was found.
pub(super) fn search(problem: &StackProblem, budget: &Budget) -> Option<Vec<u32>> {
    let StackProblem { pushes, pops, empties, .. } = problem;
    let events = |all: &[TimedOperation], kind: Kind| -> Vec<(u64, Kind, u32)> {
        (0..).zip(all).map(|(at, timed)| (timed.returned, kind, at)).collect()
    };
    let mut returns = [events(pushes, Kind::Push), events(pops, Kind::Pop), events(empties, Kind::Empty)].concat();
    returns.sort_unstable();
    let stacks = Stacks::default();
    let used = Interner::default();
    PairSearch { problem, returns, stacks, used, path: Vec::new(), steps: 0, noise: 0 }.run(budget)
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Push,
    Pop,
    Empty,
}

#[derive(Clone, Copy, Default)]
struct StackConfig {
    top: u32,
    /// The pushes and pops that were processed.
    pushes: ProcessedSet,
    pops: ProcessedSet,
    /// Lower bounds on the instants of the last pop and of the last empty pop.
    popped: u64,
    floor: u64,
    /// The unknown operations that took effect: pushes as the id of a [`UsedPushes`], pops as a count.
    used: u32,
    unknown_pop_count: u32,
    path: u32,
}

impl StackConfig {
    /// The pops that were invoked and not yet processed, in order of return.
    fn open_pops(self, problem: &StackProblem, now: u64) -> impl Iterator<Item = usize> {
        let pops = (self.pops.low as usize..problem.pops.len()).take(MAX_OPEN);
        pops.filter(move |&pop| !self.pops.has(pop) && problem.pops[pop].invoked <= now)
    }
}

/// By value: the number of its pushes with unknown outcome that were popped, if any.
type UsedPushes = Vec<(u32, u32)>;

/// The configurations being expanded at one return.
struct Step {
    now: u64,
    /// Configurations that have processed the return (`next`), and that have not yet (`todo`).
    next: Vec<StackConfig>,
    todo: Vec<StackConfig>,
    seen: Map<(u32, ProcessedSet, ProcessedSet, u64, u32, u32), ()>,
}

struct PairSearch<'a> {
    problem: &'a StackProblem,
    returns: Vec<(u64, Kind, u32)>,
    stacks: Stacks,
    used: Interner<UsedPushes>,
    /// The matched pairs as a linked list: (previous entry, push, pop).
    path: Vec<[u32; 3]>,
    steps: usize,
    noise: u32,
}

impl PairSearch<'_> {
    fn run(mut self, budget: &Budget) -> Option<Vec<u32>> {
        let used = self.used.intern(UsedPushes::new());
        let start = StackConfig { top: EMPTY, used, path: NONE, ..StackConfig::default() };
        let mut beam = vec![start];
        let mut checkpoints = Vec::new();
        let mut level = 0;
        let mut furthest = 0;
        let mut tries = 0;
        let max_steps = MAX_STEPS.min(MAX_STEPS_PER_RETURN * self.returns.len()).min(budget.configurations);
        while level < self.returns.len() {
            if self.steps > max_steps || budget.limit.exceeded().is_some() {
                return None;
            }
            if level % CHECKPOINT_INTERVAL == 0 {
                checkpoints.push((level, beam.clone()));
            }
            let is_past_dead_end = level > furthest + CHECKPOINT_INTERVAL;
            let width = if is_past_dead_end { WIDTH } else { WIDTH << (tries / 8).min(4) };
            beam = self.advance(level, beam, width);
            level += 1;
            if beam.is_empty() {
                tries = if is_past_dead_end { 1 } else { tries + 1 };
                furthest = furthest.max(level);
                self.noise += 1;
                let distance = MIN_BACKTRACK << (2 * ((tries - 1) % 4));
                let restart = checkpoints.iter().rposition(|(at, _)| at + distance <= level).unwrap_or(0);
                checkpoints.truncate(restart + 1);
                (level, beam) = checkpoints.pop()?;
            }
        }
        beam.iter().find_map(|config| self.problem.order(&self.pairs(config), true))
    }

    fn pairs(&self, config: &StackConfig) -> Vec<(TimedOperation, TimedOperation)> {
        let StackProblem { pushes, pops, unknown_pops, pending, .. } = self.problem;
        let all = [pushes, pops, unknown_pops].into_iter().chain(pending).flatten();
        let timed: Map<u32, TimedOperation> = all.map(|timed| (timed.operation, *timed)).collect();
        let mut pairs = Vec::new();
        let mut at = config.path;
        while at != NONE {
            let [before, push, pop] = self.path[at as usize];
            pairs.push((timed[&push], timed[&pop]));
            at = before;
        }
        pairs
    }

    /// The most promising configurations after a return.
    fn advance(&mut self, level: usize, todo: Vec<StackConfig>, width: usize) -> Vec<StackConfig> {
        let (now, kind, at) = self.returns[level];
        let mut step = Step { now, next: Vec::new(), todo, seen: Map::default() };
        let mut expanded = 0;
        while expanded < step.todo.len().min(EXPANSIONS_PER_KEPT * width) {
            self.step(step.todo[expanded], kind, at as usize, &mut step);
            expanded += 1;
        }
        self.steps += expanded;
        step.next.sort_by_cached_key(|config| self.rank(config));
        let mut best = Vec::new();
        let mut tops = Map::default();
        for config in step.next {
            let mut top = [NONE; TOP_VALUES];
            top.iter_mut().zip(self.stacks.cells(config.top)).for_each(|(top, cell)| *top = cell.push);
            if best.len() < width && tops.insert((config.pushes, config.pops, top), ()).is_none() {
                best.push(config);
            }
        }
        best
    }

    /// Lower is better.
    fn rank(&self, config: &StackConfig) -> u32 {
        let early = config.pops.mask.count_ones() + config.pushes.mask.count_ones();
        let noise = (config.top ^ config.path).wrapping_mul(0x9E37_79B1).wrapping_add(self.noise) >> 16;
        let noise = if self.noise > 0 { noise % MAX_NOISE } else { 0 };
        let pushes: u32 = self.used.all[config.used as usize].iter().map(|(_, popped)| popped).sum();
        early + UNKNOWN_PENALTY * (config.unknown_pop_count + pushes) + noise
    }

    fn step(&mut self, mut config: StackConfig, kind: Kind, at: usize, step: &mut Step) -> Option<()> {
        match kind {
            Kind::Push if !config.pushes.has(at) => {
                let push = self.problem.pushes[at];
                let span = (push.invoked.max(config.floor), push.returned);
                config.top = self.stacks.push(config.top, (at as u32, push.value), span);
                config.pushes = config.pushes.with(at)?;
            }
            Kind::Pop if !config.pops.has(at) => return self.choose(config, kind, at, step),
            // Otherwise it can share the instant of the previous empty pop.
            Kind::Empty if self.problem.empties[at].invoked > config.floor => {
                return self.choose(config, kind, at, step);
            }
            _ => {}
        }
        step.next.push(config);
        Some(())
    }

    /// Branches at the return of a pop: it takes effect next, or other pops do first.
    fn choose(&mut self, config: StackConfig, kind: Kind, at: usize, step: &mut Step) -> Option<()> {
        let StackConfig { top, pushes, pops, popped, used, unknown_pop_count, .. } = config;
        if step.seen.insert((top, pushes, pops, popped, used, unknown_pop_count), ()).is_some() {
            return None;
        }
        self.pop_early(config, kind, at, step);
        self.apply_pop(config, kind, at, &mut step.next);
        if kind == Kind::Pop {
            self.pop_open_push(config, at, step);
        }
        self.pop_blocking_values(config, kind, at, step)
    }

    /// Lets open pops go first if their value would be buried, or they must find nothing.
    fn pop_early(&mut self, config: StackConfig, kind: Kind, at: usize, step: &mut Step) {
        let problem = self.problem;
        let returning = if kind == Kind::Pop { problem.pops[at] } else { problem.empties[at] };
        let after = config.popped.max(returning.invoked);
        for other in config.open_pops(problem, step.now) {
            let TimedOperation { invoked, value, .. } = problem.pops[other];
            let since = config.popped.max(invoked);
            let poppable = |since| self.stacks.tops(config.top, since).filter(|cell: &&Cell| cell.value == value);
            if since < after && poppable(since).count() > poppable(after).count() {
                self.pop(config, other, &mut step.todo);
            }
        }
        let first = problem.empties.partition_point(|empty| empty.returned < step.now);
        for empty in problem.empties[first..].iter().take(MAX_OPEN) {
            let is_open = empty.invoked > config.floor && empty.invoked < after;
            if is_open && !self.stacks.is_after(config.top, after) {
                self.pop_empty(config, *empty, &mut step.todo);
            }
        }
    }

    /// Removes the values that are in the way of a pop, by open pops or else by unknown ones.
    fn pop_blocking_values(&mut self, mut config: StackConfig, kind: Kind, at: usize, step: &mut Step) -> Option<()> {
        let problem = self.problem;
        let before = step.next.len();
        for _ in 0..MAX_DEPTH {
            let mut after = Vec::new();
            let mut others = config.open_pops(problem, step.now).filter(|other| kind != Kind::Pop || *other != at);
            while let (true, Some(other)) = (after.is_empty(), others.next()) {
                self.pop(config, other, &mut after);
            }
            if after.is_empty() {
                self.apply_unknown_pop(config, step.now, &mut after);
            }
            config = *after.first()?;
            self.apply_pop(config, kind, at, &mut step.next);
            if step.next.len() > before {
                break;
            }
        }
        Some(())
    }

    fn apply_pop(&mut self, config: StackConfig, kind: Kind, at: usize, to: &mut Vec<StackConfig>) {
        if kind == Kind::Pop {
            self.pop(config, at, to);
        } else {
            self.pop_empty(config, self.problem.empties[at], to);
        }
    }

    /// Applies an empty pop, if everything on the stack can have been pushed later.
    fn pop_empty(&mut self, config: StackConfig, empty: TimedOperation, to: &mut Vec<StackConfig>) {
        let since = config.popped.max(empty.invoked);
        if self.stacks.is_after(config.top, since) {
            let top = self.stacks.narrow(config.top, since);
            to.push(StackConfig { top, popped: since, floor: since, ..config });
        }
    }

    /// Each way in which a pop takes its value from the stack.
    fn pop(&mut self, config: StackConfig, pop: usize, to: &mut Vec<StackConfig>) -> Option<()> {
        let pop_op = self.problem.pops[pop];
        let pops = config.pops.with(pop)?;
        let popped = config.popped.max(pop_op.invoked);
        for (top, push) in self.stacks.pop(config.top, pop_op, popped) {
            let push = self.problem.pushes[push as usize];
            to.push(self.with_pair(StackConfig { top, pops, popped, ..config }, push, pop_op));
        }
        Some(())
    }

    /// The next pop of unknown outcome takes a value.
    fn apply_unknown_pop(&mut self, config: StackConfig, now: u64, to: &mut Vec<StackConfig>) -> Option<()> {
        let next = self.problem.unknown_pops.get(config.unknown_pop_count as usize);
        let unknown_pop = *next.filter(|unknown_pop| unknown_pop.invoked <= now)?;
        let popped = config.popped.max(unknown_pop.invoked);
        let unknown_pop_count = config.unknown_pop_count + 1;
        for (top, push) in self.stacks.pop(config.top, unknown_pop, popped) {
            let push = self.problem.pushes[push as usize];
            to.push(self.with_pair(StackConfig { top, popped, unknown_pop_count, ..config }, push, unknown_pop));
        }
        Some(())
    }

    /// A pop takes the value of a push that has not returned.
    fn pop_open_push(&mut self, config: StackConfig, pop: usize, step: &mut Step) -> Option<()> {
        let problem = self.problem;
        let now = step.now;
        let pop_op = problem.pops[pop];
        let pops = config.pops.with(pop)?;
        let mut open = (config.pushes.low as usize..problem.pushes.len()).take(MAX_OPEN).filter(|&push| {
            let push_op = problem.pushes[push];
            push_op.value == pop_op.value && push_op.invoked <= now && !config.pushes.has(push)
        });
        if let Some(push) = open.next() {
            let pushes = config.pushes.with(push)?;
            step.next.push(self.with_pair(StackConfig { pushes, pops, ..config }, problem.pushes[push], pop_op));
        }
        let mut used = self.used.all[config.used as usize].clone();
        let index = used.binary_search_by_key(&pop_op.value, |(value, _)| *value).unwrap_or_else(|index| {
            used.insert(index, (pop_op.value, 0));
            index
        });
        let push =
            *problem.pending[pop_op.value as usize].get(used[index].1 as usize).filter(|push| push.invoked <= now)?;
        used[index].1 += 1;
        let used = self.used.intern(used);
        step.next.push(self.with_pair(StackConfig { used, pops, ..config }, push, pop_op));
        Some(())
    }

    fn with_pair(&mut self, config: StackConfig, push: TimedOperation, pop: TimedOperation) -> StackConfig {
        self.path.push([config.path, push.operation, pop.operation]);
        StackConfig { path: self.path.len() as u32 - 1, ..config }
    }
}
