//! The sequential specification of an object, and the operations that are checked against it.

use std::fmt::Debug;
use std::hash::Hash;

use crate::limit::Limit;
use crate::options::Options;

/// What an object does, one operation at a time.
///
/// The object is deterministic: `step` without an answer must allow whatever `step` with any answer
/// allows, and lead to the same state.
pub trait SequentialModel {
    /// All that the object remembers. Two equal states must behave alike.
    type State: Clone + Eq + Hash;
    /// What is asked: function and argument.
    type Call: Clone + Eq + Hash + Debug;
    /// What comes back.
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

    /// A search of one's own, where the general one is slow. `None`: there is none for these
    /// operations.
    fn search(&self, _operations: &[IntervalOf<Self>], _budget: &Budget) -> Option<Searched>
    where
        Self: Sized,
    {
        None
    }

    /// The value that an operation puts in or sees. Operations of one value stay together in a
    /// witness, so that it shows no value that nobody put in.
    fn value(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> Option<u64> {
        None
    }

    /// The values that an operation sees which has none of its own. In a witness it has all
    /// operations on them beside it.
    fn sees(&self, _call: &Self::Call, _answer: Option<&Self::Answer>) -> Vec<u64> {
        Vec::new()
    }
}

/// One operation: what was asked, what came back, and between which instants it took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval<C, A> {
    /// Who asked.
    pub process: u32,
    /// What was asked.
    pub call: C,
    /// What came back; `None`: unknown.
    pub answer: Option<A>,
    /// The invocation, in any unit.
    pub invoked: u64,
    /// The completion; `None`: never, so it may take effect at any time after the invocation, or
    /// not at all. Operations that touch (one completes when the other is invoked) are concurrent.
    pub completed: Option<u64>,
}

/// The operation of a model.
pub type IntervalOf<M> = Interval<<M as SequentialModel>::Call, <M as SequentialModel>::Answer>;

/// What a search for one kind of object found
/// ([`SequentialModel::search`](super::SequentialModel::search)).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Searched {
    /// An order that explains everything, as places in the operations.
    Order(Vec<u32>),
    /// There is none.
    None,
    /// It took too much.
    GaveUp {
        /// How far it came, about.
        at: u64,
        /// Why.
        reason: &'static str,
    },
}

/// How much a search may take: so many configurations between quiescent instants, until the limit
/// stops it.
#[derive(Clone, Debug)]
pub struct Budget {
    /// Configurations between quiescent instants.
    pub configurations: usize,
    /// Asked at every configuration.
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
