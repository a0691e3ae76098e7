//! The exact linearizability search over any [`SequentialModel`]. [`linearize`] finds an order, and
//! [`contradiction`] a small counterexample. `check::sequential` has an example.

mod beam;
mod best_first;
mod cursor;
mod depth_first;
mod frontier;
mod kinds;
mod machine;
mod priority_queue;
mod shrink;
mod space;
mod visited;

use std::fmt::Debug;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

pub use base::delta_debug::minimal;
pub use depth_first::{Linearization, linearize, linearize_best_first};
pub use history::verdicts::{Budget, Interval, IntervalOf, SearchResult, SequentialModel};
pub use kinds::{Interner, Map};
pub use priority_queue::BestFirstQueue;
pub use shrink::contradiction;

/// Records a history in a test: from any thread, in memory.
#[derive(Debug)]
pub struct Recording<C, A> {
    clock: AtomicU64,
    operations: Mutex<Vec<Interval<C, A>>>,
}

impl<C, A> Default for Recording<C, A> {
    fn default() -> Self {
        Recording { clock: AtomicU64::new(0), operations: Mutex::new(Vec::new()) }
    }
}

impl<C, A> Recording<C, A> {
    /// Runs `operate` as the operation `call` of `process`, and returns what it returns.
    pub fn call(&self, process: u32, call: C, operate: impl FnOnce() -> A) -> A
    where
        A: Clone,
    {
        let invoked = self.clock.fetch_add(1, Ordering::SeqCst);
        let answer = operate();
        let completed = Some(self.clock.fetch_add(1, Ordering::SeqCst));
        self.push(Interval { process, call, answer: Some(answer.clone()), invoked, completed });
        answer
    }

    /// Runs `operate` as an operation with unknown outcome (Jepsen's `info`).
    pub fn unknown(&self, process: u32, call: C, operate: impl FnOnce()) {
        let invoked = self.clock.fetch_add(1, Ordering::SeqCst);
        operate();
        self.push(Interval { process, call, answer: None, invoked, completed: None });
    }

    fn push(&self, operation: Interval<C, A>) {
        self.operations.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push(operation);
    }

    /// The history in order of invocation.
    pub fn finish(self) -> Vec<Interval<C, A>> {
        let mut operations = self.operations.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
        operations.sort_by_key(|op| op.invoked);
        operations
    }
}

/// Panics with a small witness unless the operations are linearizable (Herlihy & Wing, 1990). Also
/// panics if ten million configurations do not decide it, so that an inconclusive test fails.
#[track_caller]
pub fn assert_linearizable<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>]) {
    const BUDGET: usize = 10_000_000;
    match linearize(model, operations, BUDGET) {
        Linearization::Order(_) => {}
        Linearization::Undecided { from, at, reason } => {
            panic!("not decided whether the history is linearizable: {reason}, between {from} and {at}")
        }
        Linearization::Contradiction { .. } => {
            let witness = contradiction(model, operations, BUDGET).unwrap_or_default();
            let lines: Vec<String> = witness.iter().map(|&i| describe_interval(&operations[i as usize])).collect();
            panic!("not linearizable: no order explains these operations\n{}", lines.join("\n"))
        }
    }
}

fn describe_interval<C: Debug, A: Debug>(op: &Interval<C, A>) -> String {
    let Interval { process, call, answer, invoked, completed } = op;
    match (answer, completed) {
        (Some(answer), Some(completed)) => format!("  p{process} [{invoked}, {completed}] {call:?} -> {answer:?}"),
        (_, Some(completed)) => format!("  p{process} [{invoked}, {completed}] {call:?}"),
        (_, None) => format!("  p{process} [{invoked}, ...] {call:?} -> unknown"),
    }
}

#[cfg(test)]
mod tests;
