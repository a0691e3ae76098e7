//! Measures each step of an HTTP scenario and evaluates its objectives. The names of the steps come
//! from the plan, and their statistics from the history.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use history::event::{EventKind, Events};
use history::{Operation, OperationSource, Phase};
use measure::{ErrorBar, Measurement, ObjectiveInputs, ObjectiveResult, ScenarioMetrics, Span, StepMetrics};
use report::{LoadBreakdown, Scenario, Step};
use workload::StepName;
use workload::scenario::{FIRST_MARK, LAST_MARK, Sessions, Transaction};

use super::outside_work::EvaluatedObjective;
use super::transactions::TransactionStats;
use crate::checking::evidence::load;
use crate::plan::step_names::{objective_name, scenarios, step_label};

/// The statistics of a plan's steps. Audit steps do not count as load.
pub(crate) struct StepStats<'a> {
    names: &'a [StepName],
    steps: BTreeMap<u32, StepMetrics>,
    scenarios: Vec<(&'a str, ScenarioMetrics)>,
    /// Each with its key, which follows those of the steps.
    transactions: Vec<(u32, &'a StepName, StepMetrics)>,
    /// See [`TransactionStats::cut_off`].
    cut_off: BTreeMap<u32, Vec<Duration>>,
}

impl<'a> StepStats<'a> {
    /// Measures the steps with these names, in order of their keys.
    pub(crate) fn measure(history: &dyn OperationSource, span: Span, names: &'a [StepName]) -> StepStats<'a> {
        let scenarios = scenarios(names);
        let ranges: Vec<Range<u32>> = scenarios.iter().map(|(_, range)| range.clone()).collect();
        let (steps, metrics) = measure::steps(history.all(), span, &ranges);
        let scenarios = scenarios.into_iter().map(|(name, _)| name).zip(metrics).collect();
        StepStats { names, steps, scenarios, transactions: Vec::new(), cut_off: BTreeMap::new() }
    }

    /// Adds the transactions, with the metrics of those that have had a pass.
    pub(super) fn add_transactions(&mut self, all: &'a [Transaction], stats: &TransactionStats) {
        self.cut_off.clone_from(&stats.cut_off);
        for (key, transaction) in (self.names.len() as u32..).zip(all) {
            self.transactions.push((key, &transaction.name, stats.metrics.get(&key).cloned().unwrap_or_default()));
        }
    }

    /// Begins to count the iterations of scenarios with loops or conditions again, by the marks in the
    /// events. The keys of their steps do not tell where an iteration begins and ends.
    pub(crate) fn count_marked(&mut self, history: &dyn OperationSource, sessions: &Sessions) -> MarkCounter<'_, 'a> {
        let in_load = |operation: &Operation| operation.phase == Phase::Load;
        let load_start = history.sent().find(in_load).map_or(u64::MAX, |operation| operation.sent.0);
        let mut by_step = BTreeMap::new();
        for (index, (_, keys)) in scenarios(self.names).into_iter().enumerate() {
            if sessions.marks_iterations(keys.start as usize) {
                let never_sent = history.never_sent().filter(|it| in_load(it) && keys.contains(&it.request.key));
                self.scenarios[index].1 = ScenarioMetrics { begun: never_sent.count() as u64, ..Default::default() };
                let names = keys.map(|key| &self.names[key as usize]);
                by_step.extend(names.map(|name| (step_label(name), index)));
            }
        }
        MarkCounter { scenarios: &mut self.scenarios, by_step, load_start, in_progress: BTreeMap::new() }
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
        let begun = self.transactions.iter().filter(|(_, _, metrics)| metrics.outcomes.total() > 0);
        breakdown.transactions = begun.map(|(_, name, it)| Step::measured(&name.scenario, &name.step, it)).collect();
        breakdown.scenarios = self.scenarios.iter().map(|(name, metrics)| Scenario::measured(name, metrics)).collect();
    }

    /// Evaluates the objectives of individual steps and of transactions.
    pub(crate) fn evaluate(
        &self,
        inputs: &ObjectiveInputs<'_>,
        error_bar: Option<&ErrorBar>,
        history: &dyn OperationSource,
    ) -> Vec<EvaluatedObjective> {
        let steps = (0..).zip(self.names).map(|(key, name)| (key, name, self.steps.get(&key)));
        let transactions = self.transactions.iter().map(|(key, name, metrics)| (*key, *name, Some(metrics)));
        let mut evaluated = Vec::new();
        for (key, name, metrics) in steps.chain(transactions).filter(|(_, name, _)| !name.objectives.is_empty()) {
            for objective in name.objectives.iter().map(crate::plan::latency_objective) {
                let mut latency = metrics.map(|metrics| metrics.latency.clone()).unwrap_or_default();
                // A pass that was cut off has missed the limit if it had already taken longer.
                let cut_off = self.cut_off.get(&key).into_iter().flatten();
                let too_slow = cut_off.filter(|time| objective.latency_limit().is_some_and(|limit| **time > limit));
                too_slow.for_each(|time| latency.record(time.as_nanos() as u64));
                let measured = Measurement { latency, ..inputs.measured.clone() };
                let inputs = ObjectiveInputs { measured: &measured, ..inputs.clone() };
                let operations = history.all().filter(|it| it.phase == Phase::Load && it.request.key == key);
                let result = load::evaluate(&objective, &inputs, error_bar, operations);
                let result = ObjectiveResult { name: objective_name(&objective, name), ..result };
                evaluated.push(EvaluatedObjective { objective, step: Some(key), result });
            }
        }
        evaluated
    }
}

/// Counts the iterations of scenarios by their marks.
pub(crate) struct MarkCounter<'s, 'a> {
    scenarios: &'s mut [(&'a str, ScenarioMetrics)],
    /// The index of each step's scenario.
    by_step: BTreeMap<String, usize>,
    /// An iteration that began earlier is not counted.
    load_start: u64,
    /// The scenario that each process is in.
    in_progress: BTreeMap<Option<u32>, usize>,
}

impl MarkCounter<'_, '_> {
    /// Adds the next events.
    pub(crate) fn add(&mut self, events: &Events) {
        for event in events.iter().filter(|event| event.time().is_some_and(|time| time >= self.load_start)) {
            let value = event.value();
            if value.get(FIRST_MARK).is_some()
                && let Some(&index) = value.get("step").and_then(|step| self.by_step.get(step.word()?))
                && event.kind() == EventKind::Invoke
            {
                self.scenarios[index].1.begun += 1;
                self.in_progress.insert(event.process(), index);
            } else if let Some(nanos) = value.get(LAST_MARK).and_then(|nanos| nanos.integer())
                && let Some(index) = self.in_progress.remove(&event.process())
            {
                self.scenarios[index].1.completed += 1;
                self.scenarios[index].1.duration.record(nanos as u64);
            }
        }
    }
}
