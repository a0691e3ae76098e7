//! What results call the steps of scenarios, and which steps belong to each scenario.

use std::ops::Range;

use measure::Objective;
use workload::StepName;

/// What findings and objectives call a step: `buy: pay`.
pub(crate) fn step_label(name: &StepName) -> String {
    format!("{}: {}", name.scenario, name.step)
}

/// What results call an objective of one step.
pub(crate) fn objective_name(objective: &Objective, step: &StepName) -> String {
    format!("{} of `{}`", objective.name(), step_label(step))
}

/// The range of keys of each scenario.
pub(crate) fn scenarios(names: &[StepName]) -> Vec<(&str, Range<u32>)> {
    let mut scenarios: Vec<(&str, Range<u32>)> = Vec::new();
    for (key, name) in (0..).zip(names).filter(|(_, name)| !name.scenario.is_empty()) {
        match scenarios.last_mut().filter(|(last, _)| *last == name.scenario) {
            Some((_, range)) => range.end = key + 1,
            None => scenarios.push((&name.scenario, key..key + 1)),
        }
    }
    scenarios
}
