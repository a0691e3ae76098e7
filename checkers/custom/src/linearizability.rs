//! Searches for an order of one key's operations that the user's model allows.
//!
//! The search is much faster if it knows which operations only read. So it first takes for a read
//! whatever has not been seen to change a state. An order that it finds so is an order all the same.
//! A contradiction counts only without that assumption.

use std::cell::RefCell;
use std::collections::BTreeSet;

use check_search::{Budget, Interval, Linearization, Map, SequentialModel, linearize_best_first};

use crate::named_history::NamedOperation;
use crate::protocol::ModelAnswer;
use crate::remote_model::{INITIAL, RemoteModel, StateSet, Undecided};

/// The call is the index of an operation with the same input, and the answer an id of the [`RemoteModel`].
pub(crate) type SearchedOperation = Interval<usize, u32>;

/// The operations that have been seen to change a state: their name, and whether they were refused.
pub(crate) type KnownWrites = BTreeSet<(String, bool)>;

pub(crate) struct KeySearch<'a> {
    pub operations: &'a [&'a NamedOperation],
    pub model: RefCell<RemoteModel<'a>>,
    writes: &'a RefCell<KnownWrites>,
    budget: Budget,
    /// The id of a refusal.
    refused: u32,
}

/// What a search has found.
pub(crate) enum KeyOutcome {
    Order(Vec<u32>),
    /// No order explains the answer of the operation at this index.
    Contradiction(usize),
}

impl<'a> KeySearch<'a> {
    pub fn new(
        operations: &'a [&'a NamedOperation],
        mut model: RemoteModel<'a>,
        writes: &'a RefCell<KnownWrites>,
        budget: Budget,
    ) -> KeySearch<'a> {
        let refused = model.answers.intern(ModelAnswer::REFUSED);
        KeySearch { operations, model: RefCell::new(model), writes, budget, refused }
    }

    pub fn intervals(&self) -> Vec<SearchedOperation> {
        let mut calls = Map::default();
        let interval = |(index, operation): (usize, &&'a NamedOperation)| Interval {
            process: operation.process,
            call: *calls.entry((&operation.name, &operation.arguments)).or_insert(index),
            answer: operation.answer.clone().map(|answer| self.model.borrow_mut().answers.intern(answer)),
            invoked: operation.invoked,
            completed: operation.completed,
        };
        self.operations.iter().enumerate().map(interval).collect()
    }

    pub fn decide(&self, intervals: &[SearchedOperation]) -> Result<KeyOutcome, Undecided> {
        loop {
            let known = self.writes.borrow().clone();
            let outcome = SearchPass::new(self, Some(&known)).run(intervals)?;
            if matches!(outcome, KeyOutcome::Order(_)) {
                return Ok(outcome);
            }
            if *self.writes.borrow() == known {
                return SearchPass::new(self, None).run(intervals);
            }
        }
    }

    /// The states in which a search tries the operations that have this answer, the latest first.
    pub fn states_before(&self, intervals: &[SearchedOperation], answer: u32) -> Result<Vec<u32>, Undecided> {
        let pass = SearchPass { watched_answer: Some(answer), ..SearchPass::new(self, None) };
        pass.run(intervals)?;
        Ok(pass.watched_states.into_inner().into_iter().rev().collect())
    }

    pub fn may_write(&self, operation: &SearchedOperation) -> bool {
        self.writes.borrow().contains(&self.kind(operation.call, operation.answer))
    }

    fn kind(&self, call: usize, answer: Option<u32>) -> (String, bool) {
        (self.operations[call].name.clone(), answer == Some(self.refused))
    }
}

/// One run of the search.
struct SearchPass<'s, 'a> {
    search: &'s KeySearch<'a>,
    /// If set, all other operations with an answer are taken for reads.
    only_writes: Option<&'s KnownWrites>,
    watched_answer: Option<u32>,
    watched_states: RefCell<BTreeSet<u32>>,
    /// After a failure no step is possible, so the search ends soon.
    failure: RefCell<Option<Undecided>>,
}

impl<'s, 'a> SearchPass<'s, 'a> {
    fn new(search: &'s KeySearch<'a>, only_writes: Option<&'s KnownWrites>) -> Self {
        SearchPass {
            search,
            only_writes,
            watched_answer: None,
            watched_states: RefCell::default(),
            failure: RefCell::default(),
        }
    }

    fn run(&self, intervals: &[SearchedOperation]) -> Result<KeyOutcome, Undecided> {
        let found = linearize_best_first(self, intervals, &self.search.budget);
        if let Some(reason) = self.search.budget.limit.exceeded() {
            return Err(Undecided::Stopped(reason));
        }
        match (self.failure.take(), found) {
            (Some(failure), _) => Err(failure),
            (None, Linearization::Order(order)) => Ok(KeyOutcome::Order(order)),
            (None, Linearization::Contradiction { operation, .. }) => Ok(KeyOutcome::Contradiction(operation as usize)),
            (None, Linearization::Undecided { .. }) => Err(Undecided::TooManyStates),
        }
    }
}

impl SequentialModel for SearchPass<'_, '_> {
    type State = StateSet;
    type Call = usize;
    type Answer = u32;

    fn initial(&self) -> StateSet {
        vec![INITIAL]
    }

    fn step(&self, states: &StateSet, call: &usize, answer: Option<&u32>) -> Option<StateSet> {
        if self.failure.borrow().is_some() {
            return None;
        }
        if answer.is_some() && answer == self.watched_answer.as_ref() {
            self.watched_states.borrow_mut().extend(states);
        }
        let after = self.search.model.borrow_mut().step(states, *call, answer.copied());
        let after = after.map_err(|failure| self.failure.replace(Some(failure))).ok()??;
        if after == *states {
            return Some(after);
        }
        self.search.writes.borrow_mut().insert(self.search.kind(*call, answer.copied()));
        (!self.is_read(call, answer)).then_some(after)
    }

    fn is_read(&self, call: &usize, answer: Option<&u32>) -> bool {
        answer.is_some() && self.only_writes.is_some_and(|it| !it.contains(&self.search.kind(*call, answer.copied())))
    }
}
