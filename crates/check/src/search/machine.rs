//! Hides the user's model behind a trait object with interned states, so that the search is
//! compiled once and not for every model. Steps are memoised, so the dynamic calls are rare.

use super::kinds::Interner;
use super::space::Config;
use super::{IntervalOf, SequentialModel};

/// A model and its operations, with states as dense ids.
pub(super) trait Machine {
    /// The invocation and completion of an operation.
    fn interval(&self, operation: u32) -> (u64, Option<u64>);
    fn initial(&mut self) -> u32;
    /// The state after an operation; `None` if it is impossible in `state`.
    fn step(&mut self, state: u32, operation: u32) -> Option<u32>;
    /// The number of interned states.
    fn states(&self) -> usize;
    /// Keeps only the states of these configurations, and renumbers them.
    fn retain(&mut self, configs: &mut [Config]);
}

pub(super) struct ModelMachine<'a, M: SequentialModel> {
    model: &'a M,
    operations: &'a [IntervalOf<M>],
    states: Interner<M::State>,
}

impl<'a, M: SequentialModel> ModelMachine<'a, M> {
    pub(super) fn new(model: &'a M, operations: &'a [IntervalOf<M>]) -> Self {
        ModelMachine { model, operations, states: Interner::default() }
    }
}

impl<M: SequentialModel> Machine for ModelMachine<'_, M> {
    fn interval(&self, operation: u32) -> (u64, Option<u64>) {
        let op = &self.operations[operation as usize];
        (op.invoked, op.completed)
    }

    fn initial(&mut self) -> u32 {
        self.states.intern(self.model.initial())
    }

    fn step(&mut self, state: u32, operation: u32) -> Option<u32> {
        let op = &self.operations[operation as usize];
        let next = self.model.step(&self.states.all[state as usize], &op.call, op.answer.as_ref())?;
        Some(self.states.intern(next))
    }

    fn states(&self) -> usize {
        self.states.all.len()
    }

    fn retain(&mut self, configs: &mut [Config]) {
        let old = std::mem::take(&mut self.states);
        for config in configs {
            config.state = self.states.intern(old.all[config.state as usize].clone());
        }
    }
}
