//! Best-first search: follows the most promising configuration to the end of the history.
//!
//! A configuration is promising if it explains many returns with few operations linearized early
//! and very few pending ones. All others wait in a heap. If the heap runs empty, no order exists.

use super::Budget;
use super::cursor::Cursor;
use super::depth_first::Events;
use super::priority_queue::BestFirstQueue;
use super::space::{Config, Space};
use super::visited::VisitedSet;

/// The result of a best-first search. A level is the index of a return.
pub(super) enum BestFirstResult {
    /// An order of all operations.
    Order(Vec<u32>),
    /// No order explains the return at this level.
    Contradiction(usize),
    /// The budget ran out at this level.
    GaveUp(usize),
}

/// The ranking weights of an explained return, an early operation and a used pending one.
const RETURN: i64 = 1;
const EARLY: i64 = 1;
const USED: i64 = 8;

/// Searches from `starts`, which explain all returns before `level`. The space is at `level` before
/// and after.
pub(super) fn best_first(
    space: &mut Space<'_>,
    events: &Events,
    level: usize,
    starts: &[Config],
    budget: &Budget,
) -> BestFirstResult {
    let visits_left = budget.configurations.min(100_000 + 20 * (events.levels() - level));
    let cursor = Cursor::new(space, events, level);
    let mut search = BestFirstSearch { cursor, heap: BestFirstQueue::default(), visited: VisitedSet::default() };
    starts.iter().for_each(|config| search.push(level, *config));
    let outcome = search.run(visits_left, budget);
    search.cursor.seek(level);
    outcome
}

struct BestFirstSearch<'s, 'a> {
    cursor: Cursor<'s, 'a>,
    /// Configurations, each with the level of the return that it explains next.
    heap: BestFirstQueue<(i64, u32), (u32, Config)>,
    visited: VisitedSet,
}

impl BestFirstSearch<'_, '_> {
    fn run(&mut self, mut visits_left: usize, budget: &Budget) -> BestFirstResult {
        while let Some((level, config)) = self.heap.pop() {
            let reached = self.cursor.reached;
            self.cursor.seek(level as usize);
            budget.limit.advance((self.cursor.reached - reached) as u64);
            if self.cursor.overfull {
                return BestFirstResult::GaveUp(self.cursor.reached);
            }
            if let Some(config) = self.follow(config) {
                return BestFirstResult::Order(self.cursor.space.order(&config));
            }
            visits_left = visits_left.saturating_sub(1 + self.visited.cost());
            let has_memory = self.visited.reserve(&budget.limit).is_ok() && budget.limit.exceeded().is_none();
            if visits_left == 0 || self.cursor.space.interned_count() > MAX_INTERNED || !has_memory {
                return BestFirstResult::GaveUp(self.cursor.reached);
            }
        }
        BestFirstResult::Contradiction(self.cursor.reached)
    }

    /// Advances while there is no choice, then pushes the choices. Returns a complete
    /// configuration.
    fn follow(&mut self, mut config: Config) -> Option<Config> {
        loop {
            let Some((_, operation)) = self.cursor.events.returned(self.cursor.level) else { return Some(config) };
            config = self.cursor.space.observe(config);
            if !self.visited.insert(&config, self.cursor.level as u32, self.cursor.space.slots, &self.cursor.space.used)
            {
                return None;
            }
            let bit = self.cursor.space.bit(operation);
            if config.mask & bit != 0 {
                config.mask &= !bit;
                self.cursor.seek(self.cursor.level + 1);
                continue;
            }
            let level = self.cursor.level;
            if config.hidden & bit != 0 {
                let hidden = self.cursor.space.hide(config, operation, bit);
                self.push(level + 1, hidden);
            }
            let heap = &mut self.heap;
            let reads = self.cursor.space.slots.reads;
            self.cursor.space.branch(config, |space, config| {
                heap.push(rank(space, level, &config, reads), (level as u32, config));
            });
            return None;
        }
    }

    fn push(&mut self, level: usize, config: Config) {
        let rank = rank(self.cursor.space, level, &config, self.cursor.space.slots.reads);
        self.heap.push(rank, (level as u32, config));
    }
}

/// The maximum number of states, steps and used vectors that one search may intern.
const MAX_INTERNED: usize = 1 << 21;

fn rank(space: &Space<'_>, level: usize, config: &Config, reads: u128) -> (i64, u32) {
    let early = i64::from((config.mask & !reads).count_ones());
    (level as i64 * RETURN - early * EARLY - space.total_used(config) as i64 * USED, level as u32)
}
