//! The parts from which strategies make their cases.
//!
//! - `series`: faults at random times. `failpoints`: faults at events.
//! - `holds`, `actions` and `resets`: what some faults need besides a node or a link.
//! - `orders`: orders of threads.
//! - `settings`: the rest of a new case.

pub(crate) mod actions;
pub(crate) mod failpoints;
pub(crate) mod holds;
pub(crate) mod orders;
pub(crate) mod resets;
pub(crate) mod series;
pub(crate) mod settings;

use base::Rng;

use crate::case::Case;
use crate::coverage::Coverage;
use crate::drawing::settings::{SettingsDraw, SettingsPolicy};
use crate::space::BasePlan;

/// What the next case is drawn from.
pub(crate) struct DrawContext<'a> {
    pub plan: &'a BasePlan,
    /// A strategy changes it only to count a try, so that the next case goes elsewhere.
    pub coverage: &'a mut Coverage,
    /// The seed of the run, unless it repeats an earlier one.
    pub seed: u64,
    /// How many times the plan's load a new run should have.
    pub rounds: u64,
    /// Or how many moves.
    pub moves: u64,
    pub is_resumed: bool,
}

impl DrawContext<'_> {
    /// Gives a new case its seed and settings. A case that repeats an earlier run keeps those of that run.
    pub(crate) fn complete(&self, mut case: Case, policy: SettingsPolicy, rng: &mut Rng) -> Case {
        case.seed = self.seed;
        if self.plan.testbed.is_traced && !case.has_moves() && self.coverage.expects_failover(self.plan) {
            case.set_failover_ms(self.coverage.failovers.longest_outage_ms(self.plan));
        }
        SettingsDraw { plan: self.plan, coverage: self.coverage, rng }.add_to(&mut case, policy);
        case
    }
}
