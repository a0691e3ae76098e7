//! The exact search on one register, for what zones cannot decide: values that are written more
//! than once, and some failed compare-and-sets.
//!
//! This file turns a register into a [`SequentialModel`] for [`linearize`]. All unobserved values
//! are merged into one.

use std::collections::BTreeSet;

use crate::search::{Budget, Interval, Linearization, SequentialModel, linearize};
use history::{Columns, ErrorKind, Function, Outcome};

/// One operation of a key, as the search needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Op {
    /// Its index in the history.
    pub index: u32,
    /// Its effect, if it took place.
    pub step: Step,
    /// Invocation, ns.
    pub sent: u64,
    /// Completion, ns; `u64::MAX`: never.
    pub done: u64,
}

/// The effect of an operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Saw this value.
    Read(u64),
    /// Set this value.
    Write(u64),
    /// A compare-and-set: the expected value and the new value.
    Cas(u64, u64),
    /// A failed compare-and-set: the register did not hold this value.
    Not(u64),
}

impl Step {
    /// The value that it must observe.
    pub fn needs(self) -> Option<u64> {
        match self {
            Step::Read(value) | Step::Cas(value, _) => Some(value),
            Step::Write(_) | Step::Not(_) => None,
        }
    }

    /// The value that it writes.
    pub fn sets(self) -> Option<u64> {
        match self {
            Step::Write(value) | Step::Cas(_, value) => Some(value),
            Step::Read(_) | Step::Not(_) => None,
        }
    }

    /// The value that it compares the register with.
    fn compared_value(self) -> Option<u64> {
        match self {
            Step::Not(value) => Some(value),
            step => step.needs(),
        }
    }

    /// The step with every value that is not `observed` replaced by `unseen`.
    fn merged(self, observed: &BTreeSet<u64>, unseen: u64) -> Step {
        let merge = |value| if observed.contains(&value) { value } else { unseen };
        match self {
            Step::Write(value) => Step::Write(merge(value)),
            Step::Cas(old, new) => Step::Cas(old, merge(new)),
            step => step,
        }
    }

    fn apply(self, state: u64) -> Option<u64> {
        match self {
            Step::Read(value) => (state == value).then_some(state),
            Step::Write(value) => Some(value),
            Step::Cas(old, new) => (state == old).then_some(new),
            Step::Not(value) => (state != value).then_some(state),
        }
    }
}

impl Op {
    /// The operation at `index`, or `None` if it constrains nothing, such as a failed write.
    pub fn from_columns(columns: &Columns, index: u32) -> Option<Op> {
        let i = index as usize;
        let argument = columns.argument[i];
        let expected = columns.expected[i];
        let step = match (columns.function[i], columns.outcome[i]) {
            (Function::Read, Outcome::Ok) => Step::Read(columns.result[i]),
            (Function::Read, _) => return None,
            (Function::Write, Outcome::Ok | Outcome::Info) => Step::Write(argument),
            (Function::Cas, Outcome::Ok | Outcome::Info) => Step::Cas(expected, argument),
            (Function::Cas, Outcome::Fail) if columns.error[i] == ErrorKind::Precondition => Step::Not(expected),
            (_, _) => return None,
        };
        let done = if columns.outcome[i] == Outcome::Info { u64::MAX } else { columns.done[i] };
        Some(Op { index, step, sent: columns.sent[i], done })
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.done == u64::MAX
    }
}

/// What the search found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// An order that explains everything, as indices into the history.
    Order(Vec<u32>),
    /// No order explains the operations up to the return at this time.
    None {
        /// When it became certain, ns.
        at: u64,
    },
    /// The budget ran out.
    GaveUp {
        /// How far the search got, ns.
        at: u64,
        /// Which limit was exceeded.
        reason: &'static str,
    },
}

/// Searches an order of `ops` (of one key, whose first value is `initial`) within `budget`.
pub fn search(ops: &[Op], initial: u64, budget: impl Into<Budget>) -> SearchOutcome {
    let mut observed: BTreeSet<u64> = ops.iter().filter_map(|op| op.step.compared_value()).collect();
    observed.insert(initial);
    if let Some(phantom) = phantom(ops, initial) {
        return SearchOutcome::None { at: phantom.done };
    }
    let has_failed_cas = ops.iter().any(|op| matches!(op.step, Step::Not(_)));
    // Without a failed compare-and-set, a pending mutation of an unobserved value is irrelevant.
    let relevant =
        |op: &&Op| has_failed_cas || !op.is_pending() || op.step.sets().is_some_and(|value| observed.contains(&value));
    let kept: Vec<&Op> = ops.iter().filter(relevant).collect();
    let unseen = (0..=u64::MAX).find(|value| !observed.contains(value)).unwrap_or(initial);
    let interval = |op: &&Op| Interval {
        process: 0,
        call: op.step.merged(&observed, unseen),
        answer: (!op.is_pending()).then_some(()),
        invoked: op.sent,
        completed: (!op.is_pending()).then_some(op.done),
    };
    let intervals: Vec<_> = kept.iter().map(interval).collect();
    match linearize(&Register { initial }, &intervals, budget) {
        Linearization::Order(order) => {
            SearchOutcome::Order(order.into_iter().map(|i| kept[i as usize].index).collect())
        }
        Linearization::Contradiction { at, .. } => SearchOutcome::None { at },
        Linearization::Undecided { at, reason, .. } => SearchOutcome::GaveUp { at, reason },
    }
}

/// The first operation to return a value that nobody wrote.
fn phantom(ops: &[Op], initial: u64) -> Option<&Op> {
    let mut written: BTreeSet<u64> = ops.iter().filter_map(|op| op.step.sets()).collect();
    written.insert(initial);
    let is_phantom = |op: &&Op| !op.is_pending() && op.step.needs().is_some_and(|value| !written.contains(&value));
    ops.iter().filter(is_phantom).min_by_key(|op| op.done)
}

/// A register that first holds `initial`.
struct Register {
    initial: u64,
}

impl SequentialModel for Register {
    type State = u64;
    type Call = Step;
    type Answer = ();

    fn initial(&self) -> u64 {
        self.initial
    }

    fn step(&self, state: &u64, call: &Step, _answer: Option<&()>) -> Option<u64> {
        call.apply(*state)
    }

    fn is_read(&self, call: &Step, _answer: Option<&()>) -> bool {
        call.sets().is_none()
    }

    fn overwrites(&self, call: &Step, _answer: Option<&()>) -> bool {
        matches!(call, Step::Write(_))
    }
}
