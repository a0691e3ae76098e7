//! Best-first search: follows the most promising configuration to the end of the history.
//!
//! A configuration is promising if it explains many returns with few operations linearized early
//! and very few pending ones. All others wait in a heap. If the heap runs empty, no order exists.

use super::Budget;
use super::cursor::Cursor;
use super::priority_queue::BestFirstQueue;
use super::search::Events;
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
    let walk = Cursor::new(space, events, level);
    let mut diver = BestFirstSearch { walk, heap: BestFirstQueue::default(), visited: VisitedSet::default() };
    starts.iter().for_each(|config| diver.put(level, *config));
    let outcome = diver.run(visits_left, budget);
    diver.walk.go(level);
    outcome
}

struct BestFirstSearch<'s, 'a> {
    walk: Cursor<'s, 'a>,
    /// Configurations, each with the level of the return that it explains next.
    heap: BestFirstQueue<(i64, u32), (u32, Config)>,
    visited: VisitedSet,
}

impl BestFirstSearch<'_, '_> {
    fn run(&mut self, mut visits_left: usize, budget: &Budget) -> BestFirstResult {
        while let Some((level, config)) = self.heap.pop() {
            let reached = self.walk.reached;
            self.walk.go(level as usize);
            budget.limit.advance((self.walk.reached - reached) as u64);
            if self.walk.overfull {
                return BestFirstResult::GaveUp(self.walk.reached);
            }
            if let Some(config) = self.follow(config) {
                return BestFirstResult::Order(self.walk.space.order(&config));
            }
            visits_left = visits_left.saturating_sub(1 + self.visited.cost());
            let room = self.visited.room(&budget.limit).is_ok() && budget.limit.exceeded().is_none();
            if visits_left == 0 || self.walk.space.names() > MAX_INTERNED || !room {
                return BestFirstResult::GaveUp(self.walk.reached);
            }
        }
        BestFirstResult::Contradiction(self.walk.reached)
    }

    /// Advances while there is no choice, then pushes the choices. Returns a complete
    /// configuration.
    fn follow(&mut self, mut config: Config) -> Option<Config> {
        loop {
            let Some((_, operation)) = self.walk.events.returned(self.walk.level) else { return Some(config) };
            config = self.walk.space.observe(config);
            if !self.visited.insert(&config, self.walk.level as u32, self.walk.space.slots, &self.walk.space.used) {
                return None;
            }
            let bit = self.walk.space.bit(operation);
            if config.mask & bit != 0 {
                config.mask &= !bit;
                self.walk.go(self.walk.level + 1);
                continue;
            }
            let level = self.walk.level;
            if config.hidden & bit != 0 {
                let hidden = self.walk.space.hide(config, operation, bit);
                self.put(level + 1, hidden);
            }
            let (heap, reads) = (&mut self.heap, self.walk.space.slots.reads);
            self.walk.space.branch(config, |space, config| {
                heap.push(rank(space, level, &config, reads), (level as u32, config));
            });
            return None;
        }
    }

    fn put(&mut self, level: usize, config: Config) {
        let rank = rank(self.walk.space, level, &config, self.walk.space.slots.reads);
        self.heap.push(rank, (level as u32, config));
    }
}

/// The maximum number of states, steps and used vectors that one search may intern.
const MAX_INTERNED: usize = 1 << 21;

fn rank(space: &Space<'_>, level: usize, config: &Config, reads: u128) -> (i64, u32) {
    let early = i64::from((config.mask & !reads).count_ones());
    (level as i64 * RETURN - early * EARLY - space.total_used(config) as i64 * USED, level as u32)
}
