//! Counts the wait for a free user for the objectives of later steps and transactions.
//!
//! The latency of an iteration's first request includes that wait. But a stall of any step keeps users busy, and the
//! visitors who wait for one would have met it too. So an objective must also hold with the wait added to each request,
//! and without an answer for each iteration that was never begun. If it does not, the run cannot tell whose delay it was.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use base::Time;
use history::{Operation, Phase};
use measure::{Histogram, Measurement, ObjectiveInputs, ObjectiveStatus};

use super::StoredRun;
use super::outside_work::EvaluatedObjective;
use crate::plan::step_names::scenarios;

/// A shorter delay is the load generator's own.
const MIN_WAIT: Duration = Duration::from_millis(5);

/// What the later requests of iterations inherit from their first.
#[derive(Default)]
struct InheritedWaits {
    /// By the process of a request, and when it was sent.
    waits: BTreeMap<(u32, Time), Duration>,
    /// The iterations that were never begun, by the key of their first step.
    never_begun: BTreeMap<u32, u64>,
}

impl StoredRun {
    /// Makes the met objectives `unknown` that do not hold with the waits.
    pub(super) fn count_waits(&self, objectives: &mut [EvaluatedObjective], inputs: &ObjectiveInputs<'_>) {
        let mut met = objectives.iter_mut().filter(|it| it.result.standing == ObjectiveStatus::Met).peekable();
        if met.peek().is_none() {
            return;
        }
        let scenarios = Vec::from_iter(scenarios(&self.steps).into_iter().map(|(_, keys)| keys));
        let load = self.timed_history().all().filter(|operation| operation.phase == Phase::Load);
        let inherited = InheritedWaits::from_operations(load, &scenarios);
        if inherited.waits.is_empty() && inherited.never_begun.is_empty() {
            return;
        }
        for EvaluatedObjective { objective, step, result } in met {
            let Some(key) = *step else { continue };
            let latency = self.latency_with_waits(key, &inherited, &scenarios);
            let measured = Measurement { latency, ..inputs.measured.clone() };
            let with_waits = objective.evaluate(&ObjectiveInputs { measured: &measured, ..inputs.clone() });
            if with_waits.standing != ObjectiveStatus::Met {
                result.standing = ObjectiveStatus::Unknown;
                result.reason =
                    format!("{} with the wait for a free user; raise `client.processes`", with_waits.measured);
            }
        }
    }

    /// Of a step or a transaction.
    fn latency_with_waits(&self, key: u32, inherited: &InheritedWaits, scenarios: &[Range<u32>]) -> Histogram {
        let mut latency = Histogram::new();
        for operation in self.due_in(self.span()).chain(self.passes()).filter(|it| it.request.key == key) {
            let wait = inherited.waits.get(&(operation.process.0, operation.due)).copied().unwrap_or_default();
            if operation.completion.is_answer() {
                latency.record((operation.done.since(operation.due) + wait).as_nanos() as u64);
            } else {
                latency.record_infinite();
            }
        }
        let transaction = (key as usize).checked_sub(self.steps.len()).map(|index| &self.transactions()[index]);
        let own_steps = transaction.map_or(key as usize..key as usize + 1, |transaction| transaction.steps.clone());
        let sessions = self.plan.load.generator.sessions();
        let is_certain = own_steps.clone().any(|step| sessions.is_some_and(|it| !it.schedule(step).may_be_skipped()));
        // The history already counts these iterations for their first step.
        let first = own_steps.start as u32;
        if let Some(scenario) = scenarios.iter().find(|keys| is_certain && keys.contains(&first) && keys.start < first)
        {
            let count = inherited.never_begun.get(&scenario.start).copied().unwrap_or_default();
            let sampled = if transaction.is_some() { self.sampled_passes(count) } else { count };
            (0..sampled).for_each(|_| latency.record_infinite());
        }
        latency
    }
}

impl InheritedWaits {
    /// `scenarios` has the keys of each scenario. A loop looks like a new iteration, so only its first pass inherits.
    fn from_operations(operations: impl Iterator<Item = Operation>, scenarios: &[Range<u32>]) -> InheritedWaits {
        let mut inherited = InheritedWaits::default();
        // For each process: the wait of its iteration, and the keys with which that can go on.
        let mut iterations = BTreeMap::<u32, (Duration, Range<u32>)>::new();
        for operation in operations {
            let key = operation.request.key;
            let Some(scenario) = scenarios.iter().find(|keys| keys.contains(&key)) else { continue };
            if operation.was_never_sent() {
                *inherited.never_begun.entry(key).or_default() += 1;
                continue;
            }
            // Only the first request of an iteration is due before it is sent.
            let own_wait = operation.sent.since(operation.due);
            let (wait, later_keys) = iterations.entry(operation.process.0).or_default();
            if !own_wait.is_zero() || !later_keys.contains(&key) {
                *wait = own_wait;
            } else if *wait >= MIN_WAIT {
                inherited.waits.insert((operation.process.0, operation.sent), *wait);
            }
            *later_keys = key + 1..scenario.end;
        }
        inherited
    }
}

#[cfg(test)]
mod tests {
    use history::{Completion, Request};

    use super::*;

    #[test]
    fn later_steps_inherit_the_wait_of_their_own_iteration() {
        let at = |ms: u64| Time(ms * 1_000_000);
        let request = |(key, due, sent): (u32, u64, u64)| Operation {
            sent: at(sent),
            ..Operation::new(1, Request::read(key), (at(due), at(sent + 1)), Completion::ok(0))
        };
        let requests = [(0, 0, 100), (1, 110, 110), (2, 120, 120), (0, 200, 200), (1, 210, 210), (4, 300, 300)];
        let inherited = InheritedWaits::from_operations(requests.into_iter().map(request), &[0..3, 3..5]);
        let wait = Duration::from_millis(100);
        assert_eq!(Vec::from_iter(inherited.waits), [((1, at(110)), wait), ((1, at(120)), wait)]);
    }
}
