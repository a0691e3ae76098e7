//! The steps of scenarios in results: their names from the plan, their figures from the history.

use std::collections::BTreeMap;
use std::ops::Range;

use history::event::Events;
use history::{History, Phase};
use measure::{Figures, Judgement, Measurement, Objective, ScenarioFigures, Span, StepFigures};
use report::{Results, Scenario, Step};
use workload::StepName;

use crate::evidence::load::without_refusals;

/// What was measured of the steps of a plan. Audits are no part of the load.
pub struct Steps<'a> {
    names: &'a [StepName],
    steps: BTreeMap<u32, StepFigures>,
    scenarios: Vec<(&'a str, ScenarioFigures)>,
}

impl<'a> Steps<'a> {
    /// Measures the steps with these names, in order of their keys.
    pub fn measure(history: &History, span: Span, names: &'a [StepName]) -> Steps<'a> {
        let scenarios = scenarios(names);
        let ranges: Vec<Range<u32>> = scenarios.iter().map(|(_, range)| range.clone()).collect();
        let (steps, figures) = measure::steps(history.iter().chain(history.never_sent.iter()), span, &ranges);
        Steps { names, steps, scenarios: scenarios.into_iter().map(|(name, _)| name).zip(figures).collect() }
    }

    /// Adds the figures to the results.
    pub fn add_to(&self, results: &mut Results) {
        let step = |(key, figures): (&u32, _)| {
            let StepName { scenario, step, .. } = &self.names[*key as usize];
            Step::measured(scenario, step, figures)
        };
        results.steps = self.steps.iter().map(step).collect();
        results.scenarios = self.scenarios.iter().map(|(name, figures)| Scenario::measured(name, figures)).collect();
    }

    /// Judges the objectives that single steps have.
    pub fn judge(&self, figures: &Figures<'_>, history: &History) -> Vec<Judgement> {
        let of_step = |(name, key): (&StepName, u32)| {
            let latency = self.steps.get(&key).map(|step| step.latency.clone()).unwrap_or_default();
            let measured = Measurement { latency, ..figures.measured.clone() };
            let judge = |(quantile, limit): &(f64, std::time::Duration)| {
                let (objective, figures) =
                    (Objective::Latency(*quantile, *limit), Figures { measured: &measured, ..figures.clone() });
                let all = history.iter().chain(history.never_sent.iter());
                let of_step = all.filter(|operation| operation.phase == Phase::Load && operation.request.key == key);
                let judgement = without_refusals(&objective, objective.judge(&figures), &figures, of_step);
                Judgement { name: format!("{} of `{}: {}`", judgement.name, name.scenario, name.step), ..judgement }
            };
            name.objectives.iter().map(judge).collect::<Vec<_>>()
        };
        self.names.iter().zip(0..).filter(|(name, _)| !name.objectives.is_empty()).flat_map(of_step).collect()
    }
}

/// Why steps were not answered as expected, the most frequent first: `115 times: ...`.
pub fn reasons(events: &Events) -> Vec<String> {
    /// After these a reader has understood.
    const MOST: usize = 5;
    const STATUS: &str = " with status 404";
    let mut counts: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    let words = events.iter().filter_map(|event| event.error().word()?.split_once(": "));
    for (_, reason) in words {
        // Pages and values differ, and the status or what was expected says enough.
        let status = reason.find(" with status ").map(|at| (at + STATUS.len()).min(reason.len()));
        let end = status.or_else(|| reason.find(", not ")).unwrap_or(reason.len());
        let alike = reason.get(..end).unwrap_or(reason);
        counts.entry(alike).or_insert((0, reason)).0 += 1;
    }
    let mut counts: Vec<(u64, &str)> = counts.into_values().collect();
    counts.sort_by_key(|(count, _)| std::cmp::Reverse(*count));
    let told = |(count, reason): &(u64, &str)| {
        if *count == 1 { reason.to_string() } else { format!("{count} times: {reason}") }
    };
    counts.iter().take(MOST).map(told).collect()
}

/// The keys of each scenario.
fn scenarios(names: &[StepName]) -> Vec<(&str, Range<u32>)> {
    let mut scenarios: Vec<(&str, Range<u32>)> = Vec::new();
    for (key, name) in (0..).zip(names).filter(|(_, name)| !name.scenario.is_empty()) {
        match scenarios.last_mut().filter(|(last, _)| *last == name.scenario) {
            Some((_, range)) => range.end = key + 1,
            None => scenarios.push((&name.scenario, key..key + 1)),
        }
    }
    scenarios
}
