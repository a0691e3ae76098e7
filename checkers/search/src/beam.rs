//! Many orders side by side, and of those only the best.
//!
//! A pending operation that took effect is missed only much later, where the sums or the contents
//! no longer fit, and a dive must then come back from far. Here all configurations that are kept
//! have explained the same returns, so that one is better than another only by what it used for
//! that: fewer pending operations, and fewer that took effect before they had to; and by the open
//! reads that it has explained already. Cost is linear in the history. The beam is narrow, and
//! where it ends it comes back from a little before, wider, until it is past that place: from
//! further and wider each time. What was dropped might have been right, so the end of all proves
//! nothing.

use std::cmp::Reverse;

use super::best::Best;
use super::search::Events;
use super::seen::Seen;
use super::space::{Config, Space};
use super::walk::Walk;
use super::{Budget, SequentialModel};

/// Configurations kept at a return, at first. Each time that the beam ends at one place, twice as
/// many.
const NARROW: usize = 16;
/// How often it may end at one place.
const ENDS: usize = 4;
/// Returns between configurations that are saved to come back to.
const SAVED: usize = 32;
/// Configurations looked at for each that is kept, at most.
const LOOKS: usize = 20;
/// Looks in all for each configuration of the budget: a look names no new state in most cases.
const PATIENCE: usize = 2;
/// What a used pending operation costs, in operations that took effect early or reads that were
/// explained early.
const USED: usize = 4;
/// The trail is swept when it has grown to so many steps.
const SWEEP: usize = 1 << 22;

/// An order of all operations from `starts`, which explain all returns before `level`, where the
/// space is, and will be afterwards. `Err`: how far it came.
pub(super) fn beam<M: SequentialModel>(
    space: &mut Space<'_, M>,
    events: &Events,
    level: usize,
    starts: &mut [Config],
    budget: &Budget,
) -> Result<Vec<u32>, usize> {
    let mut beam = Beam {
        width: NARROW,
        configs: starts.to_vec(),
        saved: vec![(level, starts.to_vec())],
        seen: Seen::default(),
        patience: budget.configurations.saturating_mul(PATIENCE),
        sweep_at: SWEEP,
    };
    let mut walk = Walk::new(space, events, level);
    let outcome = beam.run(&mut walk, budget);
    walk.go(level);
    starts.copy_from_slice(&beam.saved[0].1);
    outcome
}

struct Beam {
    width: usize,
    configs: Vec<Config>,
    /// By level. The first are where it began.
    saved: Vec<(usize, Vec<Config>)>,
    seen: Seen,
    /// Configurations that may still be looked at.
    patience: usize,
    sweep_at: usize,
}

impl Beam {
    fn run<M: SequentialModel>(&mut self, walk: &mut Walk<'_, '_, M>, budget: &Budget) -> Result<Vec<u32>, usize> {
        let (mut ends, mut furthest) = (0, walk.level);
        while let Some((_, operation)) = walk.events.returned(walk.level) {
            if walk.level > furthest {
                (ends, self.width) = (0, NARROW);
            }
            if walk.level >= self.saved[self.saved.len() - 1].0 + SAVED {
                self.saved.push((walk.level, self.configs.clone()));
            }
            self.complete(walk.space, operation, budget);
            if self.configs.is_empty() {
                ends += 1;
                furthest = furthest.max(walk.level);
                if ends > ENDS || !self.may_go_on(budget) {
                    return Err(furthest);
                }
                self.come_back(walk, SAVED << ends);
                continue;
            }
            walk.go(walk.level + 1);
            if walk.overfull {
                return Err(walk.level);
            }
            self.sweep(walk.space);
        }
        self.configs.first().map(|config| walk.space.order(config)).ok_or(walk.level)
    }

    /// Begins again, so many returns before or more, and twice as wide.
    fn come_back<M: SequentialModel>(&mut self, walk: &mut Walk<'_, '_, M>, returns: usize) {
        let before = self.saved.partition_point(|(level, _)| level + returns <= walk.level).max(1);
        self.saved.truncate(before);
        let (level, configs) = &self.saved[before - 1];
        self.configs.clone_from(configs);
        self.width *= 2;
        walk.go(*level);
    }

    /// The best configurations in which `operation`, which now returns, has taken effect. None when
    /// patience or memory ends.
    fn complete<M: SequentialModel>(&mut self, space: &mut Space<'_, M>, operation: u32, budget: &Budget) {
        let bit = space.bit(operation);
        let mut heap = Best::default();
        for config in self.configs.drain(..) {
            heap.push(rank(space, &config), config);
        }
        self.seen.clear();
        for _ in 0..LOOKS * self.width {
            let Some(config) = heap.pop() else { return };
            if self.configs.len() == self.width {
                return;
            }
            if !self.may_go_on(budget) {
                return self.configs.clear();
            }
            self.patience = self.patience.saturating_sub(1 + self.seen.cost());
            let config = space.observe(config);
            if !self.seen.insert(&config, 0, space.slots, &space.used) {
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

    fn may_go_on(&self, budget: &Budget) -> bool {
        self.patience > 0 && self.seen.room(&budget.limit).is_ok() && budget.limit.exceeded().is_none()
    }

    fn sweep<M: SequentialModel>(&mut self, space: &mut Space<'_, M>) {
        if space.trail.len() < self.sweep_at {
            return;
        }
        let kept = || self.saved.iter().flat_map(|(_, configs)| configs).chain(&self.configs);
        let mut all: Vec<Config> = kept().copied().collect();
        space.forget_steps(&mut all);
        space.forget_names(&mut all);
        let places = self.saved.iter_mut().flat_map(|(_, configs)| configs).chain(&mut self.configs);
        places.zip(all).for_each(|(place, config)| *place = config);
        self.sweep_at = SWEEP.max(space.trail.len() * 2);
    }
}

/// The less it used for what it explained, the better.
fn rank<M: SequentialModel>(space: &Space<'_, M>, config: &Config) -> Reverse<isize> {
    let early = (config.mask & !space.slots.reads).count_ones() as isize;
    let explained = (config.mask & space.slots.reads).count_ones() as isize;
    Reverse(early - explained + (space.total_used(config) * USED) as isize)
}
