//! The exact search: just-in-time linearization (Lowe, *Testing for linearizability*, 2017) of any
//! [`SequentialModel`].
//!
//! It walks over the events in time order. A configuration is a state plus what has already taken
//! effect: a bit for each open operation that will return, and a count for each kind of pending
//! operation, which never returns. Operations take effect only when one must return. These rules
//! keep the configurations few:
//!
//! - Reads take effect as soon as they fit, because they change nothing.
//! - Among equal open operations, the one that returns first goes first; swapping them never hurts.
//!   A pending operation goes after all open ones with the same input.
//! - Pending operations of a kind are counted, so hundreds of them need no slots.
//! - A blind write that nobody saw *hides*: at its return it is placed just before the last
//!   operation that overwrote it, so there is no need to guess when it took effect.
//! - A configuration that another dominates is dropped (`visited`).
//!
//! While configurations are few, all are followed at once (`frontier`): memory does not grow with
//! the history, and a violation is certain when none is left. When they become many, the most
//! promising one is followed to the end (`best_first`), which explains a valid history long before
//! all its orders are known. If that takes too long too, a `beam` search is tried, and then the
//! frontier again until the budget ends. The cost grows with concurrency, not with length.

use super::beam::beam;
use super::best_first::{BestFirstResult, best_first};
use super::frontier::{Frontier, FrontierStop};
use super::kinds::{FREE, Kinds};
use super::machine::{Machine, ModelMachine};
use super::space::Space;
use super::{Budget, Interval, IntervalOf, SearchResult, SequentialModel};

/// What the search found. Times are in the unit of the operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Linearization {
    /// A linearization order, as indices into the operations.
    Order(Vec<u32>),
    /// No order explains the operations up to this return. Before it, everything is explained.
    Contradiction {
        /// The time at which the violation became certain.
        at: u64,
        /// The operation that returned then.
        operation: u32,
    },
    /// The budget ran out, or too many operations are open at once.
    Undecided {
        /// The last quiescent instant, where the hard window begins.
        from: u64,
        /// How far the search came: up to here everything is explained.
        at: u64,
        /// Which limit was exceeded.
        reason: &'static str,
    },
}

/// Searches for a linearization order of `operations` within `budget`.
pub fn linearize<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    budget: impl Into<Budget>,
) -> Linearization {
    let budget = budget.into();
    match model.search(operations, &budget) {
        None => linearize_with_threshold(model, operations, &budget, MAX_CONFIGS_PER_RETURN),
        Some(SearchResult::Order(order)) => Linearization::Order(order),
        Some(SearchResult::GaveUp { at, reason }) => Linearization::Undecided { from: 0, at, reason },
        Some(SearchResult::None) => {
            let (at, operation) = first_failing_return(model, operations, &budget);
            Linearization::Contradiction { at, operation }
        }
    }
}

/// Like [`linearize`], for a model whose steps are costly. It follows the most promising order from
/// the start, which takes fewer steps and more memory.
pub fn linearize_best_first<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    budget: &Budget,
) -> Linearization {
    linearize_with_threshold(model, operations, budget, 0)
}

/// The first return at which a non-linearizable history becomes so. Linearizability is
/// prefix-closed, so bisection finds it. If the limit stops that, the result may be a later return.
fn first_failing_return<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>], budget: &Budget) -> (u64, u32) {
    let returned = |(i, op): (usize, &IntervalOf<M>)| op.completed.map(|completed| (completed, i as u32));
    let mut returns: Vec<(u64, u32)> = operations.iter().enumerate().filter_map(returned).collect();
    returns.sort_unstable();
    let explained = |last: &(u64, u32)| {
        let begun = operations.iter().zip(0..).filter(|(op, _)| op.invoked <= last.0);
        let until = begun.map(|(op, i)| match op.completed {
            Some(completed) if (completed, i) > *last => Interval { answer: None, completed: None, ..op.clone() },
            _ => op.clone(),
        });
        model.search(&until.collect::<Vec<_>>(), budget) != Some(SearchResult::None)
    };
    let at = returns.partition_point(|last| budget.limit.exceeded().is_some() || explained(last));
    returns.get(at).or(returns.last()).copied().unwrap_or_default()
}

/// `per_return`: the configurations that one return may take before best-first search is tried.
pub(super) fn linearize_with_threshold<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    budget: &Budget,
    per_return: usize,
) -> Linearization {
    let kinds = Kinds::from_operations(model, operations);
    search(&mut ModelMachine::new(model, operations), &kinds, budget, per_return)
}

fn search(machine: &mut dyn Machine, kinds: &Kinds, budget: &Budget, per_return: usize) -> Linearization {
    let events = Events::new(machine, kinds);
    let mut space = Space::new(machine, kinds);
    let mut frontier = Frontier::new(&mut space, budget);
    // The last quiescent instant, the next return, and when to try best-first search again.
    let mut from = 0;
    let mut level = 0;
    let mut best_first_from = 0;
    let too_many = |at| Linearization::Undecided { from: 0, at, reason: "more than 128 operations are open at once" };
    if let Err(at) = events.enter(&mut space, 0) {
        return too_many(at);
    }
    while let Some((at, operation)) = events.returned(level) {
        let per_return = if level >= best_first_from { per_return } else { usize::MAX };
        match frontier.complete(&mut space, operation, per_return) {
            Ok(()) => {}
            Err(FrontierStop::Budget(reason)) => return Linearization::Undecided { from, at, reason },
            Err(FrontierStop::TooWide) => match best_first(&mut space, &events, level, frontier.configs(), budget) {
                BestFirstResult::Order(order) => return Linearization::Order(order),
                BestFirstResult::Contradiction(level) => {
                    let (at, operation) = events.returned(level).unwrap_or((at, operation));
                    return Linearization::Contradiction { at, operation };
                }
                BestFirstResult::GaveUp(reached) => {
                    match beam(&mut space, &events, level, frontier.configs_mut(), budget) {
                        Ok(order) => return Linearization::Order(order),
                        Err(best) => {
                            best_first_from = reached.max(best) + 1;
                            continue;
                        }
                    }
                }
            },
        }
        if level >= best_first_from {
            budget.limit.advance(1);
        }
        space.close(operation);
        if frontier.configs().is_empty() {
            return Linearization::Contradiction { at, operation };
        }
        if space.is_quiescent() {
            from = at;
            frontier.replenish(budget);
        }
        level += 1;
        if let Err(at) = events.enter(&mut space, level) {
            return too_many(at);
        }
    }
    Linearization::Order(frontier.configs().first().map_or_else(Vec::new, |config| space.order(config)))
}

/// Enough for every return of an easy history, and few enough to recognise a hard one soon.
const MAX_CONFIGS_PER_RETURN: usize = 100;

/// Invocations and returns in time order. At the same instant, invocations come first.
pub(super) struct Events {
    all: Vec<(u64, bool, u32)>,
    /// The indices of the returns. A *level* is an index into this vector.
    returns: Vec<u32>,
}

impl Events {
    pub(super) fn new(machine: &dyn Machine, kinds: &Kinds) -> Events {
        let mut all: Vec<(u64, bool, u32)> = Vec::with_capacity(kinds.of.len() * 2);
        for i in (0..kinds.of.len() as u32).filter(|&i| kinds.of[i as usize] != FREE) {
            let (invoked, completed) = machine.interval(i);
            all.push((invoked, false, i));
            all.extend(completed.map(|completed| (completed, true, i)));
        }
        all.sort_unstable();
        let returns = (0..all.len() as u32).filter(|&at| all[at as usize].1).collect();
        Events { all, returns }
    }

    /// The time and the operation of the return at `level`.
    pub(super) fn returned(&self, level: usize) -> Option<(u64, u32)> {
        self.returns.get(level).map(|&at| (self.all[at as usize].0, self.all[at as usize].2))
    }

    /// How many operations return.
    pub(super) fn levels(&self) -> usize {
        self.returns.len()
    }

    /// The invocations between the return before a level and its own.
    fn invocations(&self, level: usize) -> &[(u64, bool, u32)] {
        let begin = if level == 0 { 0 } else { self.returns[level - 1] as usize + 1 };
        &self.all[begin..self.returns.get(level).map_or(self.all.len(), |&end| end as usize)]
    }

    /// Applies the invocations before the return at `level`. `Err`: too many operations are open.
    pub(super) fn enter(&self, space: &mut Space<'_>, level: usize) -> Result<(), u64> {
        let mut result = Ok(());
        for &(at, _, operation) in self.invocations(level) {
            if !space.invoke(operation) {
                result = result.and(Err(at));
            }
        }
        result
    }

    /// Undoes [`Events::enter`].
    pub(super) fn leave(&self, space: &mut Space<'_>, level: usize) {
        self.invocations(level).iter().rev().for_each(|&(.., operation)| space.uninvoke(operation));
    }
}
