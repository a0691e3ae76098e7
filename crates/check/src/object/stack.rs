//! A specialised linearizability search for stacks.
//!
//! - [`nest`] decides without search when it is known which pop took which push.
//! - [`pairs`] searches for likely matchings when values repeat or pops have unknown outcome.
//!
//! If no matching fits, nothing is proven, and the general search takes over.

mod nest;
mod pairs;
mod spans;

use std::collections::{BTreeMap, BTreeSet};

use crate::search::{Budget, Interval, SearchResult};
use history::object::{NOTHING, ObjectAction};
use history::verdicts::sort::sort_by_key;

use self::nest::{Value, nest};
use super::search::ObjectCall;

type Op = Interval<ObjectCall, Vec<i64>>;

/// Searches for an order of stack operations. `None`: other operations, or undecided.
pub(super) fn search(operations: &[Op], budget: &Budget) -> Option<SearchResult> {
    let problem = StackProblem::from_operations(operations)?;
    if let Some(popped) = problem.unique_pairs() {
        // Dropping a value's operations preserves linearizability; unpopped values may be gone.
        let Some(matched) = popped else { return Some(SearchResult::None) };
        let Some(order) = problem.order(&matched, problem.unknown_pops.is_empty()) else {
            return Some(SearchResult::None);
        };
        if problem.unknown_pops.is_empty() {
            return Some(SearchResult::Order(order));
        }
        let Some(extended) = problem.with_unknown_pops(matched) else { return Some(SearchResult::None) };
        if let Some(order) = problem.order(&extended, true) {
            return Some(SearchResult::Order(order));
        }
    }
    pairs::search(&problem, budget).map(SearchResult::Order)
}

/// The pops that no other pop beats with both a later invocation and an earlier return. Invariant:
/// the returns (values) grow with the invocations (keys).
#[derive(Default)]
struct UrgentPops(BTreeMap<u64, u64>);

impl UrgentPops {
    fn insert(&mut self, pop: TimedOperation) {
        if self.first_return(pop.invoked).is_some_and(|returned| returned <= pop.returned) {
            return;
        }
        while let Some((&invoked, &returned)) = self.0.range(..=pop.invoked).next_back()
            && returned >= pop.returned
        {
            self.0.remove(&invoked);
        }
        self.0.insert(pop.invoked, pop.returned);
    }

    /// The first return of a pop that was invoked at `from` or later.
    fn first_return(&self, from: u64) -> Option<u64> {
        self.0.range(from..).next().map(|(_, returned)| *returned)
    }
}

/// An operation, its interval (`u64::MAX`: it never returned) and the dense id of its value.
#[derive(Clone, Copy)]
struct TimedOperation {
    invoked: u64,
    returned: u64,
    value: u32,
    operation: u32,
}

/// The operations by kind, each list in order of return.
#[derive(Default)]
struct StackProblem {
    pushes: Vec<TimedOperation>,
    pops: Vec<TimedOperation>,
    empties: Vec<TimedOperation>,
    /// The pops and, by value, the pushes with unknown outcome, in order of invocation.
    unknown_pops: Vec<TimedOperation>,
    pending: Vec<Vec<TimedOperation>>,
}

impl StackProblem {
    fn from_operations(operations: &[Op]) -> Option<StackProblem> {
        let mut problem = StackProblem::default();
        let mut value_ids: BTreeMap<i64, u32> = BTreeMap::new();
        for (operation, op) in (0..).zip(operations) {
            let result = op.answer.as_ref().and_then(|answer| answer.first()).copied();
            let value = if op.call.1 == ObjectAction::Push { op.call.2 } else { result.unwrap_or(NOTHING) };
            let next = value_ids.len() as u32;
            let value = *value_ids.entry(value).or_insert(next);
            problem.pending.resize_with(value_ids.len(), Vec::new);
            let returned = op.completed.unwrap_or(u64::MAX);
            let list = match (op.call.1, op.completed, result) {
                (ObjectAction::Push, None, _) => &mut problem.pending[value as usize],
                (ObjectAction::Push, Some(_), _) => &mut problem.pushes,
                (ObjectAction::Pop, None, _) => &mut problem.unknown_pops,
                (ObjectAction::Pop, Some(_), Some(NOTHING)) => &mut problem.empties,
                (ObjectAction::Pop, Some(_), Some(_)) => &mut problem.pops,
                _ => return None,
            };
            list.push(TimedOperation { invoked: op.invoked, returned, value, operation });
        }
        for list in [&mut problem.pushes, &mut problem.pops, &mut problem.empties] {
            sort_by_key(list, |timed| timed.returned);
        }
        for list in problem.pending.iter_mut().chain([&mut problem.unknown_pops]) {
            sort_by_key(list, |timed| timed.invoked);
        }
        Some(problem)
    }

    /// The push of each pop, if every value was pushed once. `Some(None)`: a value was popped
    /// twice, or without a push.
    fn unique_pairs(&self) -> Option<Option<Vec<(TimedOperation, TimedOperation)>>> {
        let mut push_of: Vec<Option<TimedOperation>> = vec![None; self.pending.len()];
        for push in self.pushes.iter().chain(self.pending.iter().flatten()) {
            if push_of[push.value as usize].replace(*push).is_some() {
                return None;
            }
        }
        Some(self.pops.iter().map(|pop| Some((push_of[pop.value as usize].take()?, *pop))).collect())
    }

    /// Assigns pops with unknown outcome, in order of invocation, to the values that must have
    /// left, in order of deadline. `None`: there are too few pops.
    fn with_unknown_pops(
        &self,
        mut pairs: Vec<(TimedOperation, TimedOperation)>,
    ) -> Option<Vec<(TimedOperation, TimedOperation)>> {
        let taken: BTreeSet<u32> = pairs.iter().map(|(push, _)| push.operation).collect();
        let unpopped = self.pushes.iter().filter(|push| !taken.contains(&push.operation));
        let mut must_leave = self.deadlines(unpopped.copied().collect(), pairs.clone());
        sort_by_key(&mut must_leave, |(deadline, push)| (*deadline, push.operation));
        let mut unknown_pops = self.unknown_pops.iter();
        for (deadline, push) in must_leave {
            let unknown_pop = unknown_pops.next().filter(|unknown_pop| unknown_pop.invoked <= deadline)?;
            pairs.push((push, *unknown_pop));
        }
        Some(pairs)
    }

    /// Those of the `unpopped` values that must be popped, each with the time by which: the first
    /// return of a later pop of a value beneath it, or of a later empty pop.
    fn deadlines(
        &self,
        mut unpopped: Vec<TimedOperation>,
        mut pairs: Vec<(TimedOperation, TimedOperation)>,
    ) -> Vec<(u64, TimedOperation)> {
        sort_by_key(&mut unpopped, |push| push.invoked);
        sort_by_key(&mut pairs, |(push, _)| push.returned);
        let mut pairs = pairs.into_iter().peekable();
        let mut pops = UrgentPops::default();
        self.empties.iter().for_each(|pop| pops.insert(*pop));
        let mut deadlines = Vec::new();
        for push in unpopped {
            while let Some((_, pop)) = pairs.next_if(|(below, _)| below.returned < push.invoked) {
                pops.insert(pop);
            }
            deadlines.extend(pops.first_return(push.returned.saturating_add(1)).map(|deadline| (deadline, push)));
        }
        deadlines
    }

    /// An order in which these pops take these pushes; `with_unpopped` includes the unpopped pushes.
    fn order(&self, pairs: &[(TimedOperation, TimedOperation)], with_unpopped: bool) -> Option<Vec<u32>> {
        let mut taken = BTreeSet::new();
        let mut values = Vec::with_capacity(self.pushes.len());
        for (push, pop) in pairs {
            taken.insert(push.operation);
            let pushed = (push.invoked, push.returned);
            let popped = (pop.invoked, pop.returned);
            values.push(Value { pushed, popped, push: push.operation, pop: pop.operation });
        }
        let unpopped = self.pushes.iter().filter(|push| with_unpopped && !taken.contains(&push.operation));
        let never = (u64::MAX, u64::MAX);
        values.extend(unpopped.map(|push| Value {
            pushed: (push.invoked, push.returned),
            popped: never,
            push: push.operation,
            pop: u32::MAX,
        }));
        let empties: Vec<_> = self.empties.iter().map(|pop| (pop.invoked, pop.returned, pop.operation)).collect();
        nest(&values, &empties)
    }
}
