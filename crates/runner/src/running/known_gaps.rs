//! What a plan asks for and cannot test, as far as that is known before the run starts.

use report::{Untested, UntestedKind};

use crate::plan::RunPlan;

pub(super) fn of_plan(plan: &RunPlan) -> Vec<Untested> {
    let mut gaps = Vec::new();
    for name in &plan.checks.untranslated_assertions {
        let reason = "the import could not translate it; write a `check`, and take it out of `untranslated_assertions`";
        gaps.push(Untested::new(UntestedKind::UntranslatedAssertion, name, reason));
    }
    if plan.schedule.lacks_random_faults {
        let reason = "no random fault fits into the load; make `phases.load` longer, or `gap` and `lasts` shorter";
        gaps.push(Untested::new(UntestedKind::LeftOutFault, "faults.random", reason));
    }
    gaps
}
