//! The sequential models of the objects, and the objects that only the exact search checks: the
//! stack, the priority queue and the lock without an owner.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::Hash;

use crate::search::{Budget, IntervalOf, SearchResult, SequentialModel};
use history::object::{NOTHING, ObjectAction};
use verifier::definition::ObjectState;

use super::search::{ObjectCall, by_search, decide_container};
use super::{Exactness, Object, each_key, fifo, priority, stack};

/// A stack.
pub const STACK: Object = Object {
    name: "stack",
    summary: "a pop returns the value that was pushed last and not popped yet, linearizably",
    exactness: Exactness::Exact,
    decide: |history, options| each_key(history, options, &|part| decide_container(part, options, Stack)),
};

/// A priority queue.
pub const PRIORITY_QUEUE: Object = Object {
    name: "priority-queue",
    summary: "a dequeue returns the least value in the queue, linearizably",
    exactness: Exactness::Exact,
    decide: |history, options| each_key(history, options, &|part| decide_container(part, options, PriorityQueue)),
};

/// A lock that anyone may release, as in Knossos.
pub const MUTEX: Object = Object {
    name: "mutex",
    summary: "a lock is acquired only when it is free and released only when it is held",
    exactness: Exactness::Exact,
    decide: |history, options| by_search(history, options, &Mutex, false),
};

/// A collection that returns values in an order of its own.
pub trait Container {
    /// The state of the collection.
    type Values: Clone + Default + Eq + Hash;

    /// The empty collection in the verifier's definition.
    fn definition() -> ObjectState;

    /// Inserts `value`.
    fn put(values: &mut Self::Values, value: i64);

    /// Removes the next value, if there is one.
    fn take(values: &mut Self::Values) -> Option<i64>;

    /// A specialised search, as [`SequentialModel::search`].
    fn search(_operations: &[IntervalOf<ContainerModel<Self>>], _budget: &Budget) -> Option<SearchResult>
    where
        Self: Sized,
    {
        None
    }
}

/// A container as a sequential model: enqueue and push insert, dequeue and pop remove.
pub struct ContainerModel<C>(pub C);

impl<C: Container> SequentialModel for ContainerModel<C> {
    type State = C::Values;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> C::Values {
        C::Values::default()
    }

    fn step(&self, state: &C::Values, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<C::Values> {
        let mut next = state.clone();
        match call.1 {
            ObjectAction::Enqueue | ObjectAction::Push => C::put(&mut next, call.2),
            ObjectAction::Dequeue | ObjectAction::Pop => {
                let taken = C::take(&mut next).unwrap_or(NOTHING);
                return can_return(answer, taken).then_some(next);
            }
            _ => return None,
        }
        Some(next)
    }

    fn search(&self, operations: &[IntervalOf<Self>], budget: &Budget) -> Option<SearchResult> {
        C::search(operations, budget)
    }

    fn is_read(&self, call: &ObjectCall, answer: Option<&Vec<i64>>) -> bool {
        matches!(call.1, ObjectAction::Dequeue | ObjectAction::Pop) && is_nothing(answer)
    }

    fn value(&self, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<u64> {
        match call.1 {
            ObjectAction::Enqueue | ObjectAction::Push => Some(call.2 as u64),
            _ => answer.and_then(|answer| answer.first()).filter(|value| **value != NOTHING).map(|value| *value as u64),
        }
    }
}

/// First in, first out.
pub struct Fifo;

impl Container for Fifo {
    type Values = VecDeque<i64>;

    fn definition() -> ObjectState {
        ObjectState::Queue(VecDeque::new())
    }

    fn put(values: &mut VecDeque<i64>, value: i64) {
        values.push_back(value);
    }

    fn take(values: &mut VecDeque<i64>) -> Option<i64> {
        values.pop_front()
    }

    fn search(operations: &[IntervalOf<ContainerModel<Self>>], budget: &Budget) -> Option<SearchResult> {
        fifo::search(operations, budget)
    }
}

/// Last in, first out.
pub struct Stack;

impl Container for Stack {
    type Values = Vec<i64>;

    fn definition() -> ObjectState {
        ObjectState::Stack(Vec::new())
    }

    fn put(values: &mut Vec<i64>, value: i64) {
        values.push(value);
    }

    fn take(values: &mut Vec<i64>) -> Option<i64> {
        values.pop()
    }

    fn search(operations: &[IntervalOf<ContainerModel<Self>>], budget: &Budget) -> Option<SearchResult> {
        stack::search(operations, budget)
    }
}

/// Least first; equal values are counted.
pub struct PriorityQueue;

impl Container for PriorityQueue {
    type Values = BTreeMap<i64, u32>;

    fn definition() -> ObjectState {
        ObjectState::Least(BTreeMap::new())
    }

    fn put(values: &mut BTreeMap<i64, u32>, value: i64) {
        *values.entry(value).or_insert(0) += 1;
    }

    fn take(values: &mut BTreeMap<i64, u32>) -> Option<i64> {
        let mut least = values.first_entry()?;
        let value = *least.key();
        *least.get_mut() -= 1;
        if *least.get() == 0 {
            least.remove();
        }
        Some(value)
    }

    fn search(operations: &[IntervalOf<ContainerModel<Self>>], budget: &Budget) -> Option<SearchResult> {
        priority::search(operations, budget)
    }
}

/// A set with membership tests and reads of the full set.
pub struct Set;

impl SequentialModel for Set {
    type State = BTreeSet<i64>;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> BTreeSet<i64> {
        BTreeSet::new()
    }

    fn step(&self, state: &BTreeSet<i64>, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<BTreeSet<i64>> {
        let mut next = state.clone();
        match call.1 {
            ObjectAction::Add => drop(next.insert(call.2)),
            ObjectAction::Remove => drop(next.remove(&call.2)),
            ObjectAction::Contains => return can_return(answer, i64::from(state.contains(&call.2))).then_some(next),
            ObjectAction::Read => return answer.is_none_or(|seen| is_full_read(state, seen)).then_some(next),
            _ => return None,
        }
        Some(next)
    }

    fn is_read(&self, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> bool {
        matches!(call.1, ObjectAction::Contains | ObjectAction::Read)
    }

    fn value(&self, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> Option<u64> {
        (call.1 != ObjectAction::Read).then_some(call.2 as u64)
    }

    fn sees(&self, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Vec<u64> {
        let elements = answer.filter(|_| call.1 == ObjectAction::Read).into_iter().flatten();
        elements.filter(|element| **element != NOTHING).map(|element| *element as u64).collect()
    }
}

fn is_full_read(state: &BTreeSet<i64>, seen: &[i64]) -> bool {
    let seen = if seen == [NOTHING] { &[] } else { seen };
    seen.len() == state.len() && seen.iter().all(|element| state.contains(element))
}

/// A counter.
pub struct Counter;

impl SequentialModel for Counter {
    type State = i64;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> i64 {
        0
    }

    fn step(&self, state: &i64, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<i64> {
        match call.1 {
            // An increment may return the new value.
            ObjectAction::Add => {
                state.checked_add(call.2).filter(|next| is_nothing_or_none(answer) || can_return(answer, *next))
            }
            ObjectAction::Read => can_return(answer, *state).then_some(*state),
            _ => None,
        }
    }

    fn is_read(&self, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> bool {
        call.1 == ObjectAction::Read
    }
}

/// A lock without an owner.
pub struct Mutex;

impl SequentialModel for Mutex {
    type State = bool;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> bool {
        false
    }

    fn step(&self, held: &bool, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> Option<bool> {
        match call.1 {
            ObjectAction::Acquire => (!held).then_some(true),
            ObjectAction::Release => held.then_some(false),
            _ => None,
        }
    }
}

/// An owned lock that its holder may acquire up to `most` times, and must release as often.
pub struct Reentrant {
    /// The maximum nesting depth.
    pub most: u32,
}

impl SequentialModel for Reentrant {
    /// The holder and its hold count; a count of 0 means that the lock is free.
    type State = (u32, u32);
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> (u32, u32) {
        (0, 0)
    }

    fn step(&self, state: &(u32, u32), call: &ObjectCall, _answer: Option<&Vec<i64>>) -> Option<(u32, u32)> {
        let process = call.0;
        let (owner, times) = *state;
        match call.1 {
            ObjectAction::Acquire if times == 0 => Some((process, 1)),
            ObjectAction::Acquire => (owner == process && times < self.most).then_some((owner, times + 1)),
            ObjectAction::Release if times == 0 || owner != process => None,
            ObjectAction::Release if times == 1 => Some((0, 0)),
            ObjectAction::Release => Some((owner, times - 1)),
            _ => None,
        }
    }
}

/// An owned lock with increasing fencing tokens. An unknown token is assumed to be the least
/// possible.
pub struct Fenced;

impl SequentialModel for Fenced {
    /// The holder, and the last token.
    type State = (Option<u32>, i64);
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> Self::State {
        (None, NOTHING)
    }

    fn step(&self, state: &Self::State, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<Self::State> {
        let (holder, last) = *state;
        match call.1 {
            ObjectAction::Acquire if holder.is_none() => {
                let token = answer.and_then(|answer| answer.first()).copied().filter(|token| *token != NOTHING);
                // Without a result, assume the least token, which allows the most afterwards.
                let token = token.unwrap_or(last);
                (token > last || is_nothing_or_none(answer)).then_some((Some(call.0), token))
            }
            ObjectAction::Release => (holder == Some(call.0)).then_some((None, last)),
            _ => None,
        }
    }
}

/// A counting semaphore.
pub struct Semaphore {
    /// The number of permits.
    pub permits: u32,
}

impl SequentialModel for Semaphore {
    /// The permits that each process holds.
    type State = BTreeMap<u32, u32>;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> Option<Self::State> {
        let mut next = state.clone();
        match call.1 {
            ObjectAction::Acquire => {
                *next.entry(call.0).or_insert(0) += 1;
                (next.values().sum::<u32>() <= self.permits).then_some(next)
            }
            ObjectAction::Release => {
                let held = next.get_mut(&call.0)?;
                *held -= 1;
                if *held == 0 {
                    next.remove(&call.0);
                }
                Some(next)
            }
            _ => None,
        }
    }
}

/// Whether `value` can be the answer.
fn can_return(answer: Option<&Vec<i64>>, value: i64) -> bool {
    answer.is_none_or(|answer| answer.first() == Some(&value))
}

fn is_nothing(answer: Option<&Vec<i64>>) -> bool {
    answer.is_some_and(|answer| answer.first() == Some(&NOTHING))
}

fn is_nothing_or_none(answer: Option<&Vec<i64>>) -> bool {
    answer.is_none() || is_nothing(answer)
}
