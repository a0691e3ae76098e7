//! Names everything that a plan asks for. Each of these items must end with a result, or is listed as not tested.

use measure::Objective;
use report::checks;
use workload::Profile;
use workload::scenario::Sessions;

use super::step_names::{objective_name, scenarios};
use super::test_commands::TestSource;
use super::{RunPlan, latency_objective};

pub(crate) const LOAD: &str = "the requests that were due";

/// The names of everything that must have a result.
pub(crate) fn planned_items(plan: &RunPlan) -> Vec<String> {
    let mut items = Vec::from_iter(has_countable_load(plan).then(|| LOAD.to_string()));
    let faults = plan.schedule.faults.iter().filter(|fault| !plan.is_optional_fault(fault.id));
    items.extend(faults.map(|fault| fault_name(fault.id)));
    items.extend((1..=plan.schedule.admin.len()).map(admin_name));
    // Every plan has a model, even without a load.
    let objectives = plan.checks.objectives.iter().filter(|it| plan.load.is_sent || !matches!(it, Objective::Model(_)));
    items.extend(objectives.map(Objective::name));
    let transactions = plan.load.generator.sessions().map_or(&[][..], Sessions::transactions);
    for name in plan.load.generator.steps().iter().chain(transactions.iter().map(|it| &it.name)) {
        items.extend(name.objectives.iter().map(|it| objective_name(&latency_objective(it), name)));
    }
    let commands = plan.tests().iter().filter(|test| !matches!(test.source, TestSource::Templates { .. }));
    items.extend(commands.map(|test| test.name.clone()));
    let oracles = &plan.checks.oracles;
    let own_checks = [
        (checks::TESTS, !plan.tests().is_empty()),
        (checks::LOG_PATTERNS, !oracles.log_patterns.is_empty()),
        (checks::DATA, oracles.command.is_some()),
    ];
    items.extend(own_checks.into_iter().filter(|(_, is_planned)| *is_planned).map(|(name, _)| name.into()));
    items
}

/// Whether a schedule says how many operations or iterations are due, and each of them sends a request.
fn has_countable_load(plan: &RunPlan) -> bool {
    let driver = plan.system.driver_properties();
    let is_scheduled = plan.load.is_sent && matches!(plan.load.profile, Profile::Open(_));
    let chooses_operations = driver.has_script || driver.runs_jobs || !plan.schedule.moves.is_empty();
    let always_sends = |sessions: &Sessions| {
        let is_certain = |key: u32| !sessions.schedule(key as usize).may_be_skipped();
        let names = plan.load.generator.steps();
        sessions.loads().is_empty() && scenarios(&names).into_iter().all(|(_, mut keys)| keys.any(is_certain))
    };
    is_scheduled && !chooses_operations && plan.load.generator.sessions().is_none_or(always_sends)
}

pub(crate) fn fault_name(id: u32) -> String {
    format!("fault #{id}")
}

pub(crate) fn admin_name(number: usize) -> String {
    format!("admin operation {number}")
}
