//! What a plan asks for and cannot test: what is known before the run starts, and what a stand-in could not answer.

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

/// Refuses a testbed on which the nodes would reach the real hosts.
pub(super) fn check_stand_in(plan: &RunPlan) -> Result<(), sut::RunError> {
    const TESTBEDS: [&str; 4] = ["auto", "namespaces", "compose", "virtual"];
    if plan.system.info().stand_in_files.is_empty() || TESTBEDS.contains(&plan.backend.name) {
        return Ok(());
    }
    Err(sut::RunError::Unavailable("`system.stand_ins` needs the testbed `namespaces`, `compose` or `virtual`".into()))
}

/// The calls to outside hosts that have had no reply. A script counts them for each of its tests instead.
pub(super) fn of_stand_in(plan: &RunPlan) -> Vec<Untested> {
    let proxy = plan.system.info().outside_proxy.get().filter(|_| !plan.system.driver_properties().has_script);
    let calls = proxy.and_then(|proxy| proxy.as_stand_in()).map(|it| it.take_unanswered()).unwrap_or_default();
    calls.into_iter().map(|call| Untested::new(UntestedKind::UnansweredCall, call.name, call.reason)).collect()
}
