//! Repeats a run of the corpus up to a moment at which it has reached something new, and goes on with
//! other faults.

use base::{Rng, Seed};

use crate::case::{Case, DrawnFault};
use crate::coverage::Coverage;
use crate::drawing::DrawContext;
use crate::drawing::series::SeriesDraw;
use crate::kinds::{Overlap, Targets};
use crate::space::BasePlan;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const MUTATE: StrategyKind = StrategyKind {
    name: "mutate",
    description: "variations",
    weights: Weights { one_node: 0.5, cluster: 1.0, application: 0.5 },
    late_factor: 1.0,
    repeats_failpoints: true,
    new: || Box::new(Mutate),
};

const MAX_NEW_FAULTS: u64 = 4;
const MAX_HELD_FUNCTIONS: usize = 64;

struct Mutate;

impl Strategy for Mutate {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        // A new search finds known bugs no sooner with mutations.
        if !context.is_resumed {
            return None;
        }
        mutate(context.plan, context.coverage, rng)
    }
}

/// A mutation of an entry; `None` if there is none, or no fault may overlap with the entry's.
fn mutate(plan: &BasePlan, coverage: &Coverage, rng: &mut Rng) -> Option<Case> {
    let entries = coverage.corpus.entries();
    let mut kinds = coverage.possible_kinds(plan);
    kinds.retain(|kind| kind.overlap == Overlap::Any && !kind.is_destructive());
    if entries.is_empty() || kinds.is_empty() || plan.faults.min_gap_ms.is_some() {
        return None;
    }
    // What was reached late is hard to reach, and has had the fewest mutations.
    let count = entries.len() as u64;
    let entry = &entries[rng.below(count).max(rng.below(count)) as usize];
    let moment_ms = *rng.pick(&entry.moments);
    let mut faults = SeriesDraw::new(plan, coverage, Seed(rng.next_u64())).draw_series(&kinds);
    faults.truncate(rng.within(1..=MAX_NEW_FAULTS) as usize);
    let first = faults.first_mut()?;
    let first_ms = first.at_ms;
    let mut start_ms = moment_ms + rng.pick(&[1, 2, 10, 100]);
    let ahead = entry.functions.iter().filter(|(at_ms, _)| *at_ms >= moment_ms).take(MAX_HELD_FUNCTIONS);
    let functions = Vec::from_iter(ahead.map(|(_, name)| name.clone()));
    if first.kind.targets == Targets::Threads && !functions.is_empty() {
        first.functions = functions;
        start_ms = moment_ms;
    }
    let mut case = entry.case.up_to(Some(moment_ms));
    case.faults
        .extend(faults.into_iter().map(|fault| DrawnFault { at_ms: start_ms + fault.at_ms - first_ms, ..fault }));
    case.sort_faults();
    let needed_ms = case.faults.iter().map(DrawnFault::end_ms).max()? + plan.times.recover_ms;
    if !plan.load.is_steady {
        return (needed_ms <= plan.times.load_ms).then_some(case);
    }
    case.set_load_ms(needed_ms.max(plan.times.load_ms));
    case.records_functions = plan.records_functions() && rng.chance(0.3);
    Some(case)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, WITNESS_SEED, cluster, run_with_rename};

    #[test]
    fn a_new_search_has_no_mutations() {
        assert_eq!(DrySearch::new(cluster("")).after(run_with_rename(Some(5_000))).cases(&MUTATE), []);
    }

    #[test]
    fn faults_that_may_overlap_follow_right_after_the_new_event() {
        let plan = cluster("explore.faults = ['reset', 'wipe', 'full-disk', 'slow-disk']");
        let cases = DrySearch::new(plan).after(run_with_rename(Some(5_000))).resumed().cases(&MUTATE);
        assert!(!cases.is_empty());
        for case in cases {
            assert_eq!(case.seed, WITNESS_SEED);
            assert!((5_001..=5_100).contains(&case.faults[0].at_ms));
            assert!(case.faults.iter().all(|fault| fault.kind == &crate::kinds::RESET));
        }
    }
}
