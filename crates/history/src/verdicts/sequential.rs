//! The sequential specification of an object, and the operations that are checked against it.

use std::fmt::Debug;
use std::hash::Hash;

use crate::verdicts::limit::Limit;
use crate::verdicts::options::Options;

/// The sequential specification of an object.
///
/// The object is deterministic: `step` without an answer must allow whatever `step` with any answer
/// allows, and lead to the same state.
pub trait SequentialModel {
    /// The state of the object. Two equal states must behave alike.
    type State: Clone + Eq + Hash;
    /// The input of an operation: function and argument.
    type Call: Clone + Eq + Hash + Debug;
    /// The output of an operation.
    type Answer: Clone + Eq + Hash + Debug;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The state after `call` that returned `answer` (`None`: unknown), or `None` if it cannot
    /// return that in this state.
    fn step(&self, state: &Self::State, call: &Self::Call, answer: Option<&Self::Answer>) -> Option<Self::State>;

    /// Whether an operation changes nothing, in whatever state. `true` makes the search faster;
    /// `false` is always right.
    fn is_read(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> bool {
        false
    }

    /// Whether an operation is possible in every state and leads to the same state from each, as a
    /// blind write does. `true` makes the search much faster; `false` is always right.
    fn overwrites(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> bool {
        false
    }

    /// A specialised search, for objects on which the general one is slow; `None` uses the latter.
    fn search(&self, _operations: &[IntervalOf<Self>], _budget: &Budget) -> Option<SearchResult>
    where
        Self: Sized,
    {
        None
    }

    /// The value that an operation inserts or observes. Shrinking keeps the operations on one value
    /// together, so that a witness never shows a value that nobody inserted.
    fn value(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> Option<u64> {
        None
    }

    /// The values observed by an operation that has no `value`. A witness that includes it also
    /// includes all operations on these values.
    fn sees(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> Vec<u64> {
        Vec::new()
    }
}

/// One operation: its input, its output, and the interval in which it took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval<C, A> {
    /// The client process.
    pub process: u32,
    /// The input.
    pub call: C,
    /// The output; `None` if unknown.
    pub answer: Option<A>,
    /// The invocation, in any unit.
    pub invoked: u64,
    /// The completion; `None`: never, so it may take effect at any time after the invocation, or
    /// not at all. Operations that touch (one completes when the other is invoked) are concurrent.
    pub completed: Option<u64>,
}

/// The operation of a model.
pub type IntervalOf<M> = Interval<<M as SequentialModel>::Call, <M as SequentialModel>::Answer>;

/// The result of a specialised search ([`SequentialModel::search`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchResult {
    /// A linearization order, as indices into the operations.
    Order(Vec<u32>),
    /// No order exists.
    None,
    /// The search exceeded its budget.
    GaveUp {
        /// Roughly the time up to which the history is explained.
        at: u64,
        /// Which limit was exceeded.
        reason: &'static str,
    },
}

/// The resources that a search may use.
#[derive(Clone, Debug)]
pub struct Budget {
    /// The maximum number of configurations between two quiescent instants.
    pub configurations: usize,
    /// Polled at every configuration.
    pub limit: Limit,
}

impl From<usize> for Budget {
    fn from(configurations: usize) -> Budget {
        Budget { configurations, limit: Limit::default() }
    }
}

impl From<&Options> for Budget {
    fn from(options: &Options) -> Budget {
        Budget { configurations: options.budget, limit: options.limit.clone() }
    }
}
