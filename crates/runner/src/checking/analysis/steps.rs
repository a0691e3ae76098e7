//! Measures each step of an HTTP scenario and evaluates its objectives. The names of the steps come
//! from the plan, and their statistics from the history.

use std::collections::BTreeMap;
use std::ops::Range;

use history::event::{EventKind, Events};
use history::{ErrorKind, History, Operation, Phase};
use measure::{ErrorBar, Measurement, Objective, ObjectiveInputs, ObjectiveResult, ScenarioMetrics, Span, StepMetrics};
use report::{LoadBreakdown, Scenario, Step};
use workload::StepName;
use workload::scenario::{FIRST_MARK, LAST_MARK, Sessions};

use super::outside_work::EvaluatedObjective;
use crate::checking::evidence::load;
use crate::checking::operation_tally::step_label;
use crate::run_folder::error_response::ErrorResponse;

/// The statistics of a plan's steps. Audit steps do not count as load.
pub(crate) struct StepStats<'a> {
    names: &'a [StepName],
    steps: BTreeMap<u32, StepMetrics>,
    scenarios: Vec<(&'a str, ScenarioMetrics)>,
}

impl<'a> StepStats<'a> {
    /// Measures the steps with these names, in order of their keys.
    pub(crate) fn measure(history: &History, span: Span, names: &'a [StepName]) -> StepStats<'a> {
        let scenarios = scenarios(names);
        let ranges: Vec<Range<u32>> = scenarios.iter().map(|(_, range)| range.clone()).collect();
        let (steps, metrics) = measure::steps(history.iter().chain(history.never_sent.iter()), span, &ranges);
        StepStats { names, steps, scenarios: scenarios.into_iter().map(|(name, _)| name).zip(metrics).collect() }
    }

    /// Counts the iterations of scenarios with loops or conditions again, by the marks in the events.
    /// The keys of their steps do not tell where an iteration begins and ends.
    pub(crate) fn count_marked(&mut self, history: &History, events: &Events, sessions: &Sessions) {
        let in_load = |operation: &Operation| operation.phase == Phase::Load;
        let load_start = history.iter().filter(in_load).map(|operation| operation.sent.0).min().unwrap_or(u64::MAX);
        let mut by_step = BTreeMap::new();
        for (index, (_, keys)) in scenarios(self.names).into_iter().enumerate() {
            if sessions.marks_iterations(keys.start as usize) {
                let never_sent = history.never_sent.iter().filter(|it| in_load(it) && keys.contains(&it.request.key));
                self.scenarios[index].1 = ScenarioMetrics { begun: never_sent.count() as u64, ..Default::default() };
                let names = keys.map(|key| &self.names[key as usize]);
                by_step.extend(names.map(|name| (step_label(name), index)));
            }
        }
        // An iteration that began before the load phase is not counted.
        let mut in_progress = BTreeMap::new();
        for event in events.iter().filter(|event| event.time().is_some_and(|time| time >= load_start)) {
            let value = event.value();
            if value.get(FIRST_MARK).is_some()
                && let Some(&index) = value.get("step").and_then(|step| by_step.get(step.word()?))
                && event.kind() == EventKind::Invoke
            {
                self.scenarios[index].1.begun += 1;
                in_progress.insert(event.process(), index);
            } else if let Some(nanos) = value.get(LAST_MARK).and_then(|nanos| nanos.integer())
                && let Some(index) = in_progress.remove(&event.process())
            {
                self.scenarios[index].1.completed += 1;
                self.scenarios[index].1.duration.record(nanos as u64);
            }
        }
    }

    /// Adds the statistics to the results.
    pub(crate) fn add_to(&self, breakdown: &mut LoadBreakdown) {
        let step = |(key, metrics): (&u32, _)| {
            let StepName { scenario, step, .. } = &self.names[*key as usize];
            Step::measured(scenario, step, metrics)
        };
        breakdown.steps = self.steps.iter().map(step).collect();
        let answered =
            breakdown.steps.iter().zip(self.steps.values()).filter_map(|(step, it)| step.answered(&it.latency));
        breakdown.answered_steps = answered.collect();
        breakdown.scenarios = self.scenarios.iter().map(|(name, metrics)| Scenario::measured(name, metrics)).collect();
    }

    /// Evaluates the objectives of individual steps.
    pub(crate) fn evaluate(
        &self,
        inputs: &ObjectiveInputs<'_>,
        error_bar: Option<&ErrorBar>,
        history: &History,
    ) -> Vec<EvaluatedObjective> {
        let evaluate_step = |(name, key): (&StepName, u32)| {
            let latency = self.steps.get(&key).map(|step| step.latency.clone()).unwrap_or_default();
            let measured = Measurement { latency, ..inputs.measured.clone() };
            let evaluate = |(quantile, limit): &(f64, std::time::Duration)| {
                let objective = Objective::Latency(*quantile, *limit);
                let inputs = ObjectiveInputs { measured: &measured, ..inputs.clone() };
                let all = history.iter().chain(history.never_sent.iter());
                let operations = all.filter(|operation| operation.phase == Phase::Load && operation.request.key == key);
                let result = load::evaluate(&objective, &inputs, error_bar, operations);
                let name = objective_name(&objective, name);
                EvaluatedObjective { objective, step: Some(key), result: ObjectiveResult { name, ..result } }
            };
            name.objectives.iter().map(evaluate).collect::<Vec<_>>()
        };
        self.names.iter().zip(0..).filter(|(name, _)| !name.objectives.is_empty()).flat_map(evaluate_step).collect()
    }
}

/// What results call an objective of one step.
pub(super) fn objective_name(objective: &Objective, step: &StepName) -> String {
    format!("{} of `{}`", objective.name(), step_label(step))
}

/// The errors that count as one reason.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ErrorGroup<'e> {
    /// The function or step, and the status that it got.
    Response(&'e str, u16),
    /// The function or step, and the kind of error. The messages quote what was not understood.
    BadResponse(&'e str, &'e str),
    Message(&'e str),
}

/// The reasons why operations failed, the most frequent first.
pub(crate) fn reasons(events: &Events) -> Vec<report::ErrorCount> {
    const MAX_REASONS: usize = 10;
    /// Further bodies with the same status count as the first.
    const MAX_BODIES: usize = 4;
    let mut groups: BTreeMap<ErrorGroup<'_>, Vec<(String, u64, &str)>> = BTreeMap::new();
    for event in events.iter() {
        let Some((kind, reason)) = event.error().word().and_then(|error| error.split_once(": ")) else { continue };
        let name = ["step", "name"].into_iter().find_map(|field| event.value().get(field)?.word());
        let request = name.unwrap_or(event.function());
        let response = ErrorResponse::from_event(&event);
        let group = match &response {
            Some(response) => ErrorGroup::Response(request, response.status),
            None if ErrorKind::find(kind).is_some_and(ErrorKind::is_bad_response) => {
                ErrorGroup::BadResponse(request, kind)
            }
            None => ErrorGroup::Message(reason),
        };
        // Bodies differ by the words that are no keys, ids or times.
        let body = response.map(|response| response.body).unwrap_or_default();
        let words = body.split(|c: char| !c.is_alphanumeric() && c != '-');
        let words = Vec::from_iter(words.filter(|word| !word.contains(|c: char| c.is_ascii_digit()))).join(" ");
        let bodies = groups.entry(group).or_default();
        match bodies.iter().position(|(known, ..)| *known == words) {
            None if bodies.len() < MAX_BODIES => bodies.push((words, 1, reason)),
            known => bodies[known.unwrap_or(0)].1 += 1,
        }
    }
    let mut counts: Vec<(u64, &str)> =
        groups.into_values().flatten().map(|(_, count, reason)| (count, reason)).collect();
    counts.sort_by_key(|&(count, reason)| (std::cmp::Reverse(count), reason));
    counts.iter().take(MAX_REASONS).map(|&(count, reason)| report::ErrorCount { kind: reason.into(), count }).collect()
}

/// The range of keys of each scenario.
pub(super) fn scenarios(names: &[StepName]) -> Vec<(&str, Range<u32>)> {
    let mut scenarios: Vec<(&str, Range<u32>)> = Vec::new();
    for (key, name) in (0..).zip(names).filter(|(_, name)| !name.scenario.is_empty()) {
        match scenarios.last_mut().filter(|(last, _)| *last == name.scenario) {
            Some((_, range)) => range.end = key + 1,
            None => scenarios.push((&name.scenario, key..key + 1)),
        }
    }
    scenarios
}
