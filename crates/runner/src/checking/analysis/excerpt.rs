//! Keeps the report of a long load within bounded memory.
//!
//! If no step declares an operation, each answer is right or wrong by itself. Counts, latencies and
//! evidence then come from passes over the files. The checker, the timeline and the summaries, which
//! need single requests with their texts, get an excerpt. It has the first and the last request of each
//! step that has ended in each way on each node, so its verdict is that of the whole history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use history::{Function, Operation, OperationClass, OperationSource, Phase, RecordStream};
use sut::RunError;

use super::{StoredRun, history_error};
use crate::checking::operation_tally::is_success;
use crate::plan::RunPlan;
use crate::run_folder::folder::Folder;

/// A load with no more operations is read whole.
const MAX_WHOLE: usize = 20_000;
/// How many operations are taken at even distances.
const SAMPLED: usize = 1_000;
/// How many are taken around all faults, and again around all first failures.
const NEAR_MOMENTS: usize = 6_000;
/// How many are taken on each side of the start of the load, of a focus, and of the end.
const NEAR_ONE_MOMENT: usize = 1_500;

/// The operations of a run, if it is too long to hold them and no check needs that.
pub(super) fn open_long_load(plan: &RunPlan, folder: &Folder) -> Result<Option<RecordStream>, RunError> {
    if plan.needs_whole_history() {
        return Ok(None);
    }
    let stream = RecordStream::open(folder.path()).map_err(history_error)?;
    Ok((stream.count() > MAX_WHOLE).then_some(stream))
}

impl StoredRun {
    /// Sets the history and the events of a long load. The excerpt has more detail around `focus`.
    pub(super) fn read_excerpt(&mut self, focus: Option<Time>) -> Result<(), RunError> {
        let Some(stream) = &self.stream else { return Ok(()) };
        let moments = Vec::from_iter([self.load_start()].into_iter().chain(focus));
        let faults = Vec::from_iter(self.faults.iter().flat_map(|fault| [Time(fault.start_ns), Time(fault.end_ns)]));
        let (history, events) = stream.excerpt(&choose(stream.sent(), moments, faults)).map_err(history_error)?;
        self.history = history;
        self.events = events.into();
        Ok(())
    }
}

/// The indices of the operations in an excerpt.
fn choose(operations: impl Iterator<Item = Operation>, moments: Vec<Time>, faults: Vec<Time>) -> BTreeSet<usize> {
    let mut examples = Examples::default();
    let mut moments = MomentIndices::new(moments);
    let mut faults = MomentIndices::new(faults);
    let mut count = 0_usize;
    for (index, operation) in operations.enumerate() {
        examples.add(index, &operation);
        moments.add(index, operation.sent);
        faults.add(index, operation.sent);
        count += 1;
    }
    let mut chosen = BTreeSet::from_iter((0..count).step_by(count.div_ceil(SAMPLED).max(1)));
    let mut add_around = |centres: &[usize], total: usize| {
        let reach = total / 2 / centres.len().max(1);
        chosen.extend(centres.iter().flat_map(|at| at.saturating_sub(reach)..count.min(at + reach)));
    };
    for at in moments.indices.into_iter().chain([count]) {
        add_around(&[at], 2 * NEAR_ONE_MOMENT);
    }
    add_around(&faults.indices, NEAR_MOMENTS);
    add_around(&examples.first_failures(), NEAR_MOMENTS);
    chosen.extend(examples.indices());
    chosen
}

/// Finds the first operation that was sent at or after each of some times.
struct MomentIndices {
    /// The latest comes first.
    remaining: Vec<Time>,
    indices: Vec<usize>,
}

impl MomentIndices {
    fn new(mut times: Vec<Time>) -> MomentIndices {
        times.sort_by(|a, b| b.cmp(a));
        MomentIndices { remaining: times, indices: Vec::new() }
    }

    fn add(&mut self, index: usize, sent: Time) {
        while self.remaining.pop_if(|time| *time <= sent).is_some() {
            self.indices.push(index);
        }
    }
}

/// The operations that a finding or its summary may name.
#[derive(Default)]
struct Examples {
    by_class: BTreeMap<(OperationClass, NodeId, Phase), ClassExamples>,
    /// The first failure since the last answer, for each function on all nodes or on one, and for each step.
    outages: BTreeMap<OutageScope, usize>,
}

struct ClassExamples {
    first: usize,
    last: usize,
    slowest: (Duration, usize),
    is_failure: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum OutageScope {
    Function(Function),
    Node(Function, NodeId),
    Step(u32),
}

impl Examples {
    fn add(&mut self, index: usize, operation: &Operation) {
        let slow = (operation.done.since(operation.sent), index);
        let is_failure = !is_success(&operation.completion);
        let new_class = ClassExamples { first: index, last: index, slowest: slow, is_failure };
        let class = self.by_class.entry((operation.class(), operation.node, operation.phase)).or_insert(new_class);
        class.last = index;
        class.slowest = class.slowest.max(slow);

        let is_answer = operation.completion.is_answer();
        if is_answer && self.outages.is_empty() {
            return;
        }
        let function = operation.request.function;
        let node = OutageScope::Node(function, operation.node);
        for scope in [OutageScope::Function(function), node, OutageScope::Step(operation.request.key)] {
            if is_answer {
                self.outages.remove(&scope);
            } else {
                self.outages.entry(scope).or_insert(index);
            }
        }
    }

    fn first_failures(&self) -> Vec<usize> {
        self.by_class.values().filter(|class| class.is_failure).map(|class| class.first).collect()
    }

    fn indices(&self) -> impl Iterator<Item = usize> {
        let of_classes = self.by_class.values().flat_map(|class| [class.first, class.last, class.slowest.1]);
        of_classes.chain(self.outages.values().copied())
    }
}

#[cfg(test)]
mod tests {
    use history::{Completion, ErrorKind, Request};

    use super::*;

    #[test]
    fn an_excerpt_is_small_and_has_each_rare_operation() {
        let operation = |index: u64| {
            let completion = match index {
                123_457 => Completion { error: ErrorKind::Unexpected, ..Completion::ok(1) },
                200_001 | 400_003.. => Completion::fail(ErrorKind::Other),
                _ => Completion::ok(1),
            };
            let sent = Time(index * 1000);
            let done = Time(sent.0 + if index == 300_001 { 900 } else { 10 });
            Operation::new(0, Request::read(0), (sent, done), completion)
        };
        let chosen = choose((0..500_000).map(operation), vec![Time::ZERO], vec![Time(50_001_000)]);
        assert!(chosen.len() < MAX_WHOLE, "{}", chosen.len());
        for index in [50_001, 123_457, 200_001, 300_001, 400_002, 400_003, 499_999] {
            assert!(chosen.contains(&index), "{index}");
        }
    }
}
