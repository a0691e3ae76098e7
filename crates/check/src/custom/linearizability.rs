//! Searches for an order of one key's operations that the user's model allows.
//!
//! The search is much faster if it knows which operations only read. So it first takes for a read
//! whatever has not been seen to change a state. It also tries the [`ShownOrder`] and the
//! [`FifoOrder`]. An order that it finds so is an order all the same. A contradiction counts only
//! without these assumptions.

use std::cell::RefCell;
use std::collections::BTreeSet;

use crate::search::{Budget, Interval, Linearization, Map, SequentialModel, linearize_best_first};

use crate::custom::fifo_order::{FifoOrder, FifoProgress};
use crate::custom::named_history::NamedOperation;
use crate::custom::protocol::ModelAnswer;
use crate::custom::remote_model::{INITIAL, RemoteModel, StateSet, Undecided};
use crate::custom::shown_order::{ShownOrder, ShownProgress};

/// The call is the index of an operation with the same input, and the answer an id of the [`RemoteModel`].
pub(crate) type SearchedOperation = Interval<usize, u32>;

/// The operations that have been seen to change a state: their name, and whether they were refused.
type KnownWrites = BTreeSet<(String, bool)>;

/// Each attempt may fetch so many times the steps of the one before.
const ATTEMPT_GROWTH: usize = 8;

/// Which orders a short attempt tries.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Heuristic {
    #[default]
    Shown,
    AnyOrder,
    Fifo,
}

/// A [`Heuristic`] for the operations of one key.
enum OrderLimit {
    None,
    Shown(ShownOrder),
    Fifo(FifoOrder),
}

/// How far a search has come in its [`OrderLimit`].
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct OrderProgress {
    shown: ShownProgress,
    fifo: FifoProgress,
}

/// What earlier keys have shown about the model.
#[derive(Default)]
pub(crate) struct SearchHints {
    writes: KnownWrites,
    /// The heuristic with which the last order was found.
    heuristic: Heuristic,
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
            call: *calls.entry((&operation.name, &operation.arguments, &operation.typed_arguments)).or_insert(index),
            answer: operation.answer.as_ref().map(|answer| self.model.borrow_mut().intern_answer(answer)),
            invoked: operation.invoked,
            completed: operation.completed,
        };
        self.operations.iter().enumerate().map(interval).collect()
    }

    /// Decides the whole key: short attempts of so many steps each, longer ones while those are a small
    /// part of the steps that are left, then the full search. No step is fetched twice.
    pub fn decide_key(&self, intervals: &[SearchedOperation], first_attempt: usize) -> Result<KeyOutcome, Undecided> {
        let mut attempt_steps = first_attempt;
        loop {
            if let Some(order) = self.guess_order(intervals, attempt_steps)? {
                return Ok(KeyOutcome::Order(order));
            }
            attempt_steps *= ATTEMPT_GROWTH;
            if attempt_steps * ATTEMPT_GROWTH > self.model.borrow().steps_left {
                return self.decide(intervals);
            }
        }
    }

    /// Makes one attempt with each heuristic that applies. `None` proves nothing.
    pub fn guess_order(
        &self,
        intervals: &[SearchedOperation],
        attempt_steps: usize,
    ) -> Result<Option<Vec<u32>>, Undecided> {
        let mut heuristics = [Heuristic::Shown, Heuristic::AnyOrder, Heuristic::Fifo];
        heuristics.sort_by_key(|heuristic| *heuristic != self.hints.borrow().heuristic);
        for heuristic in heuristics {
            let Some(limit) = OrderLimit::from_heuristic(heuristic, self.operations) else { continue };
            let reserved_steps = self.model.borrow().steps_left.saturating_sub(attempt_steps);
            match self.find_order(intervals, &limit, reserved_steps) {
                Ok(Some(order)) => {
                    self.hints.borrow_mut().heuristic = heuristic;
                    return Ok(Some(order));
                }
                Ok(None) | Err(Undecided::TooManyStates) => {}
                Err(undecided) => return Err(undecided),
            }
        }
        Ok(None)
    }

    pub fn decide(&self, intervals: &[SearchedOperation]) -> Result<KeyOutcome, Undecided> {
        match self.find_order(intervals, &OrderLimit::None, 0)? {
            Some(order) => Ok(KeyOutcome::Order(order)),
            None => SearchPass::new(self, None).run(intervals),
        }
    }

    /// Searches with assumptions, again after each new kind of write. `None` proves nothing.
    fn find_order(
        &self,
        intervals: &[SearchedOperation],
        limit: &OrderLimit,
        reserved_steps: usize,
    ) -> Result<Option<Vec<u32>>, Undecided> {
        loop {
            let known = self.hints.borrow().writes.clone();
            let pass = SearchPass { limit, reserved_steps, ..SearchPass::new(self, Some(&known)) };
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

impl OrderLimit {
    /// `None` if the answers give the heuristic nothing to go by.
    fn from_heuristic(heuristic: Heuristic, operations: &[&NamedOperation]) -> Option<OrderLimit> {
        match heuristic {
            Heuristic::Shown => ShownOrder::from_operations(operations).map(OrderLimit::Shown),
            Heuristic::AnyOrder => Some(OrderLimit::None),
            Heuristic::Fifo => FifoOrder::from_operations(operations).map(OrderLimit::Fifo),
        }
    }
}

/// One run of the search.
struct SearchPass<'s, 'a> {
    search: &'s KeySearch<'a>,
    /// If set, all other operations with an answer are taken for reads.
    only_writes: Option<&'s KnownWrites>,
    /// No other order is tried.
    limit: &'s OrderLimit,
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
            limit: &OrderLimit::None,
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
    type State = (StateSet, OrderProgress);
    type Call = usize;
    type Answer = u32;

    fn initial(&self) -> Self::State {
        (vec![INITIAL], OrderProgress::default())
    }

    fn step(&self, (states, progress): &Self::State, call: &usize, answer: Option<&u32>) -> Option<Self::State> {
        if self.search.model.borrow().steps_left < self.reserved_steps {
            self.failure.borrow_mut().get_or_insert(Undecided::TooManyStates);
        }
        if self.failure.borrow().is_some() {
            return None;
        }
        let progress = match self.limit {
            OrderLimit::Fifo(order) => OrderProgress { fifo: order.advance(progress.fifo, *call)?, ..*progress },
            OrderLimit::Shown(order) if !self.is_read(call, answer) => {
                OrderProgress { shown: order.advance(progress.shown, *call)?, ..*progress }
            }
            OrderLimit::Shown(_) | OrderLimit::None => *progress,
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
