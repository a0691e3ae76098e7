//! Draws sequences of faults that replication must survive. Faults at random times hardly ever line up
//! so, and often end before the system has noticed them.
//!
//! A case has some `moves`, one after another. Each gives the replicas their roles, and adds a few faults
//! to the `timeline`, with lengths that earlier runs have shown.

mod moves;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeMap;

use base::Rng;

use self::moves::{FAILOVER, HELD_CRASH, MOVES, Move};
use self::timeline::{FaultTimeline, LONG_FAULT_MS};
use crate::case::Case;
use crate::coverage::Novelty;
use crate::drawing::DrawContext;
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const SEQUENCES: StrategyKind = StrategyKind {
    name: "sequences",
    description: "sequences on replicas",
    weights: Weights { one_node: 1.0, cluster: 10.0, application: 2.0 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(Sequences { moves: MOVES, draws: BTreeMap::new() }),
};

/// This move is short and takes many tries, so it has a share of its own.
pub(super) const HELD_CRASHES: StrategyKind = StrategyKind {
    name: "held-crashes",
    description: "crashes of held replicas",
    weights: Weights { one_node: 1.0, cluster: 4.0, application: 0.2 },
    late_factor: 1.5,
    repeats_failpoints: false,
    new: || Box::new(Sequences { moves: &[HELD_CRASH], draws: BTreeMap::new() }),
};

/// Up to so many cases only look for the first failover.
const MAX_PROBING_CASES: u32 = 5;
/// A longer run learns nothing from its own first moves, and is slow to minimise.
const MAX_ROUNDS: u64 = 3;
/// The learnt times fit the plan's latencies, so most cases keep those.
const VARIATION: Variation = Variation::Share(0.25);

struct Sequences {
    moves: &'static [Move],
    /// By the name of a move.
    draws: BTreeMap<String, u32>,
}

impl Strategy for Sequences {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let is_probing = self.is_probing(context);
        let wanted_ms = context.rounds.min(MAX_ROUNDS) * context.plan.load_ms - context.plan.recover_ms;
        let mut timeline = FaultTimeline::new(context.plan, context.coverage, rng)?;
        if is_probing && timeline.try_move(&FAILOVER) {
            return Some(complete(timeline.finish()?, context, Variation::Never, rng));
        }
        while self.add_move(&mut timeline) && timeline.now_ms < wanted_ms {}
        Some(complete(timeline.finish()?, context, VARIATION, rng))
    }

    fn count_draw(&mut self, case: &Case) {
        for name in &case.moves {
            *self.draws.entry(name.clone()).or_default() += 1;
        }
    }

    /// A move finds its bug by its timing, in code that has run before.
    fn has_yield(&self, _novelty: &Novelty) -> bool {
        true
    }
}

impl Sequences {
    /// Whether the time of a failover is still to be found. The other moves depend on it.
    fn is_probing(&self, context: &DrawContext<'_>) -> bool {
        let max_cases = if context.coverage.expects_failover(context.plan) { MAX_PROBING_CASES } else { 1 };
        self.moves.iter().any(|it| it.name == FAILOVER.name)
            && !context.coverage.failovers.has_measured_failover()
            && self.draws_of(&FAILOVER) < max_cases
    }

    /// Adds the move whose turn it is, of those that are possible. Returns whether there is one.
    fn add_move(&self, timeline: &mut FaultTimeline<'_>) -> bool {
        let mut moves = Vec::from_iter(self.moves);
        timeline.rng.shuffle(&mut moves);
        moves.sort_by_key(|it| (2 * (self.draws_of(it) + timeline.count_of(it)) + 1) * it.interval);
        moves.into_iter().any(|it| timeline.try_move(it))
    }

    fn draws_of(&self, wanted: &Move) -> u32 {
        self.draws.get(wanted.name).copied().unwrap_or(0)
    }
}

/// Adds the settings. A closed loop cannot thin out for a while, so with long faults it is slow throughout.
fn complete(case: Case, context: &DrawContext<'_>, variation: Variation, rng: &mut Rng) -> Case {
    let plan = context.plan;
    let mut case = context.complete(case, SettingsPolicy { variation, needs_overlapping_requests: false }, rng);
    if plan.rate_setting == "load.think" && case.longest_fault_ms() > LONG_FAULT_MS {
        case.settings.extend(plan.lower_rates.last().map(|think| (plan.rate_setting.to_string(), think.clone())));
    }
    case
}
