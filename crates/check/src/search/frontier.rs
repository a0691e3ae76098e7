//! Breadth-first search: advances the set of all possible configurations, one return at a time.

use history::verdicts::Limit;

use super::Budget;
use super::space::{Config, Space};
use super::visited::{Slots, VisitedSet};

/// The step log and the interned states are garbage-collected when they reach this size.
const GC_THRESHOLD: usize = 1 << 20;

/// All undominated configurations that explain the returns so far.
pub(super) struct Frontier<'a> {
    configs: Vec<Config>,
    visited: VisitedSet,
    gc_at: usize,
    /// Configurations that may still be visited before the next quiescent instant.
    budget_left: usize,
    limit: &'a Limit,
}

/// Why a return was not completed. The frontier is left unchanged.
pub(super) enum FrontierStop {
    /// It needs more configurations than the caller allows for one return.
    TooWide,
    Budget(&'static str),
}

impl<'a> Frontier<'a> {
    pub(super) fn new(space: &mut Space<'_>, budget: &'a Budget) -> Self {
        Frontier {
            configs: vec![space.start()],
            visited: VisitedSet::default(),
            gc_at: GC_THRESHOLD,
            budget_left: budget.configurations,
            limit: &budget.limit,
        }
    }

    pub(super) fn configs(&self) -> &[Config] {
        &self.configs
    }

    pub(super) fn configs_mut(&mut self) -> &mut [Config] {
        &mut self.configs
    }

    pub(super) fn replenish(&mut self, budget: &Budget) {
        self.budget_left = budget.configurations;
    }

    /// Every configuration in which `operation`, which now returns, has taken effect.
    pub(super) fn complete(
        &mut self,
        space: &mut Space<'_>,
        operation: u32,
        mut visits_left: usize,
    ) -> Result<(), FrontierStop> {
        let bit = space.bit(operation);
        self.visited.clear();
        let mut next = Vec::new();
        // Grouped by pending operations used, so that dominating configurations come first.
        let mut waiting: Vec<Vec<Config>> = Vec::new();
        self.configs.iter().for_each(|config| enqueue(space, &mut waiting, *config));
        let mut used = 0;
        while used < waiting.len() {
            let Some(config) = waiting[used].pop() else {
                used += 1;
                continue;
            };
            let config = space.observe(config);
            self.visited.reserve(self.limit).map_err(FrontierStop::Budget)?;
            if !self.visited.insert(&config, 0, space.slots, &space.used) {
                continue;
            }
            if config.mask & bit != 0 {
                next.push(Config { mask: config.mask & !bit, ..config });
                continue;
            }
            if config.hidden & bit != 0 {
                next.push(space.hide(config, operation, bit));
            }
            self.spend(&mut visits_left)?;
            space.branch(config, |space, config| enqueue(space, &mut waiting, config));
        }
        self.undominated(space, next, bit);
        self.collect_garbage(space);
        Ok(())
    }

    fn spend(&mut self, visits_left: &mut usize) -> Result<(), FrontierStop> {
        let cost = 1 + self.visited.cost();
        if self.budget_left < cost {
            return Err(FrontierStop::Budget("the budget of the exact search ran out"));
        }
        if let Some(reason) = self.limit.exceeded() {
            return Err(FrontierStop::Budget(reason));
        }
        self.budget_left -= cost;
        *visits_left = visits_left.checked_sub(cost).ok_or(FrontierStop::TooWide)?;
        Ok(())
    }

    /// Keeps the undominated `configs` and clears `bit`, whose slot is now free.
    fn undominated(&mut self, space: &Space<'_>, mut configs: Vec<Config>, bit: u128) {
        let mut slots = space.slots;
        slots.reads &= !bit;
        slots.overwrites &= !bit;
        dominating_first(&mut configs, slots, &|config| space.total_used(config));
        self.visited.clear();
        configs.retain(|config| self.visited.insert(config, 0, slots, &space.used));
        self.configs = configs;
    }

    /// Frees what no configuration needs, so that memory does not grow with the history.
    fn collect_garbage(&mut self, space: &mut Space<'_>) {
        if space.trail.len() >= self.gc_at {
            space.collect_steps(&mut self.configs);
            self.gc_at = GC_THRESHOLD.max(space.trail.len() * 2);
        }
        if space.interned_count() >= GC_THRESHOLD {
            space.collect_interned(&mut self.configs);
        }
    }
}

fn enqueue(space: &Space<'_>, waiting: &mut Vec<Vec<Config>>, config: Config) {
    let used = space.total_used(&config);
    if waiting.len() <= used {
        waiting.resize_with(used + 1, Vec::new);
    }
    waiting[used].push(config);
}

/// Sorts dominating configurations first: fewer pending operations `used`, more hidden or read.
fn dominating_first(configs: &mut [Config], slots: Slots, used: &dyn Fn(&Config) -> usize) {
    configs.sort_by_key(|config| {
        let reads = (config.mask & slots.reads).count_ones();
        (used(config), std::cmp::Reverse((config.hidden.count_ones(), reads)))
    });
}
