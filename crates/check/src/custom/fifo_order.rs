//! A heuristic for queues and logs: values went in in the order in which answers show them.
//!
//! The order of overlapping enqueues shows only when their values come out. A search that has chosen
//! badly must first try every order of all the enqueues in between.

use crate::search::Map;
use serde_json::Value;

use crate::custom::json::scalars;
use crate::custom::named_history::NamedOperation;
use crate::custom::protocol::ModelAnswer;

/// The rank of an event, and a position in its answer.
type Moment = (u64, usize);

/// When a value first came out.
#[derive(Clone, Copy)]
struct Observation {
    from: Moment,
    to: Moment,
}

const NEVER: Observation = Observation { from: (u64::MAX, 0), to: (u64::MAX, 0) };

/// A partial order of the operations of one key: A is before B if A's observation ends before B's begins.
pub(crate) struct FifoOrder {
    /// By the index of the operation that has put the value in. Other operations may go anywhere.
    observations: Vec<Option<Observation>>,
    /// The ends of all observations, sorted.
    ends: Vec<Moment>,
}

/// How far a search has come in a [`FifoOrder`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct FifoProgress {
    count: usize,
    latest_start: Moment,
}

impl FifoOrder {
    /// `None` if no answer shows a unique value.
    pub fn from_operations(operations: &[&NamedOperation]) -> Option<FifoOrder> {
        let writers = writers_of_unique_values(operations);
        let mut observations = first_observations(operations, &writers);
        let last_observed = observations.iter().rposition(Option::is_some)?;
        let last_invoked = operations[last_observed].invoked;
        // What never came out is at the tail if it can be. Otherwise an unknown outcome has taken it.
        for &writer in writers.values() {
            if operations[writer].completed.is_none_or(|completed| completed > last_invoked) {
                observations[writer].get_or_insert(NEVER);
            }
        }
        let mut ends = Vec::from_iter(observations.iter().flatten().map(|observation| observation.to));
        ends.sort_unstable();
        Some(FifoOrder { observations, ends })
    }

    /// The progress after the operation at this index; `None` if it is not its turn.
    pub fn advance(&self, progress: FifoProgress, operation: usize) -> Option<FifoProgress> {
        let Some(observation) = self.observations[operation] else { return Some(progress) };
        let predecessors = self.ends.partition_point(|end| *end < observation.from);
        if progress.count < predecessors || observation.to < progress.latest_start {
            return None;
        }
        Some(FifoProgress { count: progress.count + 1, latest_start: progress.latest_start.max(observation.from) })
    }
}

/// The values that occur in the arguments of only one operation, each with the index of that operation.
fn writers_of_unique_values<'a>(operations: &[&'a NamedOperation]) -> Map<&'a Value, usize> {
    let mut users = Map::<&Value, Vec<usize>>::default();
    for (index, operation) in operations.iter().enumerate() {
        for value in scalars(&operation.arguments) {
            users.entry(value).or_default().push(index);
        }
    }
    users.retain(|_, indices| indices.len() == 1);
    users.into_iter().map(|(value, indices)| (value, indices[0])).collect()
}

fn first_observations(operations: &[&NamedOperation], writers: &Map<&Value, usize>) -> Vec<Option<Observation>> {
    let mut observations: Vec<Option<Observation>> = vec![None; operations.len()];
    for (reader, operation) in operations.iter().enumerate() {
        let Some(ModelAnswer::Value { value: answer, .. }) = &operation.answer else { continue };
        let Some(completed) = operation.completed else { continue };
        let mut shown = Vec::from_iter(scalars(answer).into_iter().filter_map(|value| writers.get(value).copied()));
        shown.retain(|&writer| writer != reader && operations[writer].invoked < completed);
        for (position, &writer) in shown.iter().enumerate() {
            let to = (completed, position);
            // A list has its own order. Single values may have come out at any time during the operation.
            let from = if shown.len() > 1 { to } else { (operation.invoked, 0) };
            if observations[writer].is_none_or(|first| to < first.to) {
                observations[writer] = Some(Observation { from, to });
            }
        }
    }
    observations
}
