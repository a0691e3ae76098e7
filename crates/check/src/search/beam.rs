//! Beam search: follows several candidate orders in lockstep and keeps only the best.
//!
//! A wrong guess about a pending operation shows only much later, when sums or contents no longer
//! match, so a best-first search must backtrack far. Here all kept configurations have explained
//! the same returns, so they are ranked only by what that cost: fewer pending operations used,
//! fewer operations linearized early, more open reads explained. The cost is linear in the history.
//! When the beam dies, it restarts a little earlier, further back and wider each time. A dropped
//! configuration might have been right, so failure proves nothing.

use std::cmp::Reverse;

use super::Budget;
use super::cursor::Cursor;
use super::depth_first::Events;
use super::priority_queue::BestFirstQueue;
use super::space::{Config, Space};
use super::visited::VisitedSet;

/// The initial width of the beam. It doubles each time the beam dies at the same return.
const INITIAL_WIDTH: usize = 16;
/// How often the beam may die at the same return.
const MAX_RESTARTS: usize = 4;
/// The number of returns between checkpoints.
const CHECKPOINT_INTERVAL: usize = 32;
/// The maximum number of configurations visited for each one kept.
const MAX_VISITS_PER_KEPT: usize = 20;
/// Visits allowed per configuration of the budget; most visits create no new state.
const VISITS_PER_CONFIGURATION: usize = 2;
/// The cost of a used pending operation, relative to an operation linearized early.
const PENDING_COST: usize = 4;
/// The step log is garbage-collected when it reaches this length.
const GC_THRESHOLD: usize = 1 << 22;

/// Searches for an order from `starts`, which explain all returns before `level`. The space is at
/// `level` before and after. `Err` holds the level that was reached.
pub(super) fn beam(
    space: &mut Space<'_>,
    events: &Events,
    level: usize,
    starts: &mut [Config],
    budget: &Budget,
) -> Result<Vec<u32>, usize> {
    let mut beam = Beam {
        width: INITIAL_WIDTH,
        configs: starts.to_vec(),
        checkpoints: vec![(level, starts.to_vec())],
        visited: VisitedSet::default(),
        visits_left: budget.configurations.saturating_mul(VISITS_PER_CONFIGURATION),
        gc_at: GC_THRESHOLD,
    };
    let mut cursor = Cursor::new(space, events, level);
    let outcome = beam.run(&mut cursor, budget);
    cursor.seek(level);
    starts.copy_from_slice(&beam.checkpoints[0].1);
    outcome
}

struct Beam {
    width: usize,
    configs: Vec<Config>,
    /// Checkpoints, by level. The first is the start.
    checkpoints: Vec<(usize, Vec<Config>)>,
    visited: VisitedSet,
    /// How many configurations may still be visited.
    visits_left: usize,
    gc_at: usize,
}

impl Beam {
    fn run(&mut self, cursor: &mut Cursor<'_, '_>, budget: &Budget) -> Result<Vec<u32>, usize> {
        let mut restarts = 0;
        let mut furthest = cursor.level;
        while let Some((_, operation)) = cursor.events.returned(cursor.level) {
            if cursor.level > furthest {
                restarts = 0;
                self.width = INITIAL_WIDTH;
            }
            if cursor.level >= self.checkpoints[self.checkpoints.len() - 1].0 + CHECKPOINT_INTERVAL {
                self.checkpoints.push((cursor.level, self.configs.clone()));
            }
            self.complete(cursor.space, operation, budget);
            if self.configs.is_empty() {
                restarts += 1;
                furthest = furthest.max(cursor.level);
                if restarts > MAX_RESTARTS || !self.has_budget(budget) {
                    return Err(furthest);
                }
                self.restart_wider(cursor, CHECKPOINT_INTERVAL << restarts);
                continue;
            }
            cursor.seek(cursor.level + 1);
            if cursor.overfull {
                return Err(cursor.level);
            }
            self.collect_garbage(cursor.space);
        }
        self.configs.first().map(|config| cursor.space.order(config)).ok_or(cursor.level)
    }

    /// Restarts at least `returns` returns earlier, twice as wide.
    fn restart_wider(&mut self, cursor: &mut Cursor<'_, '_>, returns: usize) {
        let before = self.checkpoints.partition_point(|(level, _)| level + returns <= cursor.level).max(1);
        self.checkpoints.truncate(before);
        let (level, configs) = &self.checkpoints[before - 1];
        self.configs.clone_from(configs);
        self.width *= 2;
        cursor.seek(*level);
    }

    /// The best configurations in which the returning `operation` has taken effect. Empty when the
    /// budget or memory runs out.
    fn complete(&mut self, space: &mut Space<'_>, operation: u32, budget: &Budget) {
        let bit = space.bit(operation);
        let mut heap = BestFirstQueue::default();
        for config in self.configs.drain(..) {
            heap.push(rank(space, &config), config);
        }
        self.visited.clear();
        for _ in 0..MAX_VISITS_PER_KEPT * self.width {
            let Some(config) = heap.pop() else { return };
            if self.configs.len() == self.width {
                return;
            }
            if !self.has_budget(budget) {
                return self.configs.clear();
            }
            self.visits_left = self.visits_left.saturating_sub(1 + self.visited.cost());
            let config = space.observe(config);
            if !self.visited.insert(&config, 0, space.slots, &space.used) {
                continue;
            }
            if config.mask & bit != 0 {
                self.configs.push(Config { mask: config.mask & !bit, ..config });
                continue;
            }
            if config.hidden & bit != 0 {
                self.configs.push(space.hide(config, operation, bit));
            }
            space.branch(config, |space, config| heap.push(rank(space, &config), config));
        }
    }

    fn has_budget(&self, budget: &Budget) -> bool {
        self.visits_left > 0 && self.visited.reserve(&budget.limit).is_ok() && budget.limit.exceeded().is_none()
    }

    fn collect_garbage(&mut self, space: &mut Space<'_>) {
        if space.trail.len() < self.gc_at {
            return;
        }
        let kept = || self.checkpoints.iter().flat_map(|(_, configs)| configs).chain(&self.configs);
        let mut all: Vec<Config> = kept().copied().collect();
        space.collect_steps(&mut all);
        space.collect_interned(&mut all);
        let slots = self.checkpoints.iter_mut().flat_map(|(_, configs)| configs).chain(&mut self.configs);
        slots.zip(all).for_each(|(slot, config)| *slot = config);
        self.gc_at = GC_THRESHOLD.max(space.trail.len() * 2);
    }
}

/// Ranks higher with fewer pending and early operations used, and more open reads explained.
fn rank(space: &Space<'_>, config: &Config) -> Reverse<isize> {
    let early = (config.mask & !space.slots.reads).count_ones() as isize;
    let explained = (config.mask & space.slots.reads).count_ones() as isize;
    Reverse(early - explained + (space.total_used(config) * PENDING_COST) as isize)
}
