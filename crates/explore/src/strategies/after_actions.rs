//! Alternates an operator's action with a crash of the same node. What an action has stored, such as a
//! snapshot, is often read only by the node's next start.

use base::{Rng, Seed};

use crate::case::{Case, DrawnFault};
use crate::coverage::Novelty;
use crate::drawing::DrawContext;
use crate::drawing::series::{Series, SeriesDraw};
use crate::drawing::settings::{SettingsPolicy, Variation};
use crate::kinds::ACTION;
use crate::strategies::{Strategy, StrategyKind, Weights};

pub(super) const AFTER_ACTIONS: StrategyKind = StrategyKind {
    name: "after-actions",
    description: "crashes after actions",
    weights: Weights { one_node: 0.5, cluster: 3.0, application: 0.5 },
    late_factor: 1.0,
    repeats_failpoints: false,
    new: || Box::new(AfterActions),
};

const SETTINGS: SettingsPolicy = SettingsPolicy { variation: Variation::Always, needs_overlapping_requests: false };

struct AfterActions;

impl Strategy for AfterActions {
    fn draw(&self, context: &mut DrawContext<'_>, rng: &mut Rng) -> Option<Case> {
        let plan = context.plan;
        let crashes = Vec::from_iter(plan.faults.kinds.iter().copied().filter(|kind| kind.is_crash()));
        let mut nodes = Vec::from_iter(plan.nodes.actions.keys().cloned());
        // Replicas have a move for this.
        let groups = context.coverage.replica_groups(plan);
        nodes.retain(|node| !groups.iter().any(|group| group.contains(node)));
        if crashes.is_empty() || nodes.is_empty() || !plan.allows(&ACTION) {
            return None;
        }
        // A series keeps that gap only within its round.
        let rounds = if plan.faults.min_gap_ms.is_some() { 1 } else { context.rounds };
        let mut source = SeriesDraw::new(plan, context.coverage, Seed(rng.next_u64()));
        let mut case = Case::default();
        for round in 0..rounds {
            let series = Series {
                kinds: vec![&ACTION, *rng.pick(&crashes)],
                target: Some(rng.pick(&nodes).clone()),
                alternates: true,
                ..source.series(vec![&ACTION])
            };
            for fault in source.faults(&series) {
                case.faults.push(DrawnFault { at_ms: round * plan.times.load_ms + fault.at_ms, ..fault });
            }
        }
        if rounds > 1 {
            case.set_load_ms(rounds * plan.times.load_ms);
        }
        Some(context.complete(case, SETTINGS, rng))
    }

    /// What an action stores depends on the requests that it meets, so the same code is worth many tries.
    fn has_yield(&self, _novelty: &Novelty) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DrySearch, read};

    fn cases(faults: &str) -> Vec<Case> {
        DrySearch::new(read("system = { kind = 'etcd', nodes = 1 }", &format!("explore.faults = {faults}")))
            .cases(&AFTER_ACTIONS)
    }

    #[test]
    fn each_crash_follows_an_action_on_its_node() {
        let faults = Vec::from_iter(cases("['kill', 'action']").into_iter().flat_map(|case| case.faults));
        assert!(faults.iter().any(|fault| fault.kind.is_crash()));
        for pair in faults.windows(2).filter(|pair| pair[1].kind.is_crash()) {
            assert_eq!(pair[0].kind, &ACTION);
            assert_eq!(pair[0].name_in("target"), pair[1].name_in("target"));
        }
    }

    #[test]
    fn the_failure_model_must_have_both() {
        assert_eq!(cases("['pause', 'action']"), []);
        assert_eq!(cases("['kill']"), []);
    }
}
