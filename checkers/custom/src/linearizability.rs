//! Searches for an order of one key's operations that the user's model allows.
//!
//! The search is much faster if it knows which operations only read. So it first takes for a read
//! whatever has not been seen to change a state. It also tries the [`FifoOrder`]. An order that it
//! finds so is an order all the same. A contradiction counts only without these assumptions.

use std::cell::RefCell;
use std::collections::BTreeSet;

use check_search::{Budget, Interval, Linearization, Map, SequentialModel, linearize_best_first};

use crate::fifo_order::{FifoOrder, FifoProgress};
use crate::named_history::NamedOperation;
use crate::protocol::ModelAnswer;
use crate::remote_model::{INITIAL, RemoteModel, StateSet, Undecided};

/// The call is the index of an operation with the same input, and the answer an id of the [`RemoteModel`].
pub(crate) type SearchedOperation = Interval<usize, u32>;

/// The operations that have been seen to change a state: their name, and whether they were refused.
type KnownWrites = BTreeSet<(String, bool)>;

/// A first attempt gives up after so many new steps for each operation.
const STEPS_OF_FIRST_ATTEMPT: usize = 20;

/// What earlier keys have shown about the model.
#[derive(Default)]
pub(crate) struct SearchHints {
    writes: KnownWrites,
    /// Whether the last order was found with the [`FifoOrder`].
    is_fifo: bool,
}

pub(crate) struct KeySearch<'a> {
    pub operations: &'a [&'a NamedOperation],
    pub model: RefCell<RemoteModel<'a>>,
    hints: &'a RefCell<SearchHints>,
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
        hints: &'a RefCell<SearchHints>,
        budget: Budget,
    ) -> KeySearch<'a> {
        let refused = model.answers.intern(ModelAnswer::REFUSED);
        KeySearch { operations, model: RefCell::new(model), hints, budget, refused }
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

    /// Decides the whole key: two short attempts, with and without the [`FifoOrder`], then the full search.
    pub fn decide_key(&self, intervals: &[SearchedOperation]) -> Result<KeyOutcome, Undecided> {
        let was_fifo = self.hints.borrow().is_fifo;
        for is_fifo in [was_fifo, !was_fifo] {
            let fifo = is_fifo.then(|| FifoOrder::from_operations(self.operations));
            let reserved_steps =
                self.model.borrow().steps_left.saturating_sub(STEPS_OF_FIRST_ATTEMPT * intervals.len());
            match self.find_order(intervals, fifo.as_ref(), reserved_steps) {
                Ok(Some(order)) => {
                    self.hints.borrow_mut().is_fifo = is_fifo;
                    return Ok(KeyOutcome::Order(order));
                }
                Ok(None) | Err(Undecided::TooManyStates) => {}
                Err(undecided) => return Err(undecided),
            }
        }
        self.decide(intervals)
    }

    pub fn decide(&self, intervals: &[SearchedOperation]) -> Result<KeyOutcome, Undecided> {
        match self.find_order(intervals, None, 0)? {
            Some(order) => Ok(KeyOutcome::Order(order)),
            None => SearchPass::new(self, None).run(intervals),
        }
    }

    /// Searches with assumptions, again after each new kind of write. `None` proves nothing.
    fn find_order(
        &self,
        intervals: &[SearchedOperation],
        fifo: Option<&FifoOrder>,
        reserved_steps: usize,
    ) -> Result<Option<Vec<u32>>, Undecided> {
        loop {
            let known = self.hints.borrow().writes.clone();
            let pass = SearchPass { fifo, reserved_steps, ..SearchPass::new(self, Some(&known)) };
            if let KeyOutcome::Order(order) = pass.run(intervals)? {
                return Ok(Some(order));
            }
            if self.hints.borrow().writes == known {
                return Ok(None);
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
        self.hints.borrow().writes.contains(&self.kind(operation.call, operation.answer))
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
    /// If set, no other order is tried.
    fifo: Option<&'s FifoOrder>,
    /// So many of the model's steps are left for later passes.
    reserved_steps: usize,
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
            fifo: None,
            reserved_steps: 0,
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
    type State = (StateSet, FifoProgress);
    type Call = usize;
    type Answer = u32;

    fn initial(&self) -> Self::State {
        (vec![INITIAL], FifoProgress::default())
    }

    fn step(&self, (states, progress): &Self::State, call: &usize, answer: Option<&u32>) -> Option<Self::State> {
        if self.search.model.borrow().steps_left < self.reserved_steps {
            self.failure.borrow_mut().get_or_insert(Undecided::TooManyStates);
        }
        if self.failure.borrow().is_some() {
            return None;
        }
        let progress = match self.fifo {
            Some(fifo) => fifo.advance(*progress, *call)?,
            None => *progress,
        };
        if answer.is_some() && answer == self.watched_answer.as_ref() {
            self.watched_states.borrow_mut().extend(states);
        }
        let after = self.search.model.borrow_mut().step(states, *call, answer.copied());
        let after = after.map_err(|failure| self.failure.replace(Some(failure))).ok()??;
        if after == *states {
            return Some((after, progress));
        }
        self.search.hints.borrow_mut().writes.insert(self.search.kind(*call, answer.copied()));
        (!self.is_read(call, answer)).then_some((after, progress))
    }

    fn is_read(&self, call: &usize, answer: Option<&u32>) -> bool {
        answer.is_some() && self.only_writes.is_some_and(|it| !it.contains(&self.search.kind(*call, answer.copied())))
    }
}
