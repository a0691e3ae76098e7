//! Shrinks a non-linearizable history of any object to a small witness.

use std::collections::{BTreeMap, BTreeSet};

use history::verdicts::Limit;

use super::depth_first::{Linearization, linearize};
use super::kinds::by_invocation;
use super::{Budget, IntervalOf, SequentialModel};
use crate::search::minimal;

/// The total number of operations that the searches for one witness may visit.
const MAX_SHRINK_WORK: usize = 5_000_000;

/// Returns the indices, in order of invocation, of operations that no order explains. Where
/// possible, they become linearizable without the operation whose return made the violation
/// certain. No read, no value with all its operations, and no do-undo pair of a process can be
/// removed. `None`: the history is linearizable, or `budget` did not suffice.
pub fn contradiction<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    budget: impl Into<Budget>,
) -> Option<Vec<u32>> {
    let budget = budget.into();
    let Linearization::Contradiction { at, operation } = linearize(model, operations, budget.clone()) else {
        return None;
    };
    // An operation that returned later may have observed one that is not included.
    let known_by_then = |i: &u32| {
        let mut operation = operations[*i as usize].clone();
        if operation.completed.is_none_or(|completed| completed > at) {
            operation.completed = None;
            operation.answer = None;
        }
        operation
    };
    let search = |indices: &[u32]| {
        let operations: Vec<IntervalOf<M>> = indices.iter().map(known_by_then).collect();
        linearize(model, &operations, budget.clone())
    };
    let is_read = |i: u32| model.is_read(&operations[i as usize].call, operations[i as usize].answer.as_ref());
    let kept: Vec<u32> = (0..operations.len() as u32).filter(|&i| operations[i as usize].invoked <= at).collect();
    let before: Vec<u32> = kept.iter().copied().filter(|&i| i != operation).collect();
    let last = matches!(search(&before), Linearization::Order(_)).then_some(operation);
    let groups = groups(model, operations, &kept);
    let needs = Dependencies::from_operations(model, operations, &kept);
    let mut shrinker =
        Shrinker { search: &search, is_read: &is_read, needs, limit: &budget.limit, work: MAX_SHRINK_WORK, last };
    let mut remaining = shrinker.shrink(groups).concat();
    by_invocation(&mut remaining, &|i| operations[i as usize].invoked);
    Some(remaining)
}

/// The units that shrinking removes together: the operations on one value; two consecutive,
/// different operations of a process (an acquire and its release); single reads.
fn groups<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>], kept: &[u32]) -> Vec<Vec<u32>> {
    let mut values: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    let mut unpaired: BTreeMap<u32, u32> = BTreeMap::new();
    let mut groups = Vec::new();
    for &i in kept {
        let op = &operations[i as usize];
        if let Some(value) = model.value(&op.call, op.answer.as_ref()) {
            values.entry(value).or_default().push(i);
        } else if model.is_read(&op.call, op.answer.as_ref()) {
            groups.push(vec![i]);
        } else {
            match unpaired.remove(&op.process) {
                Some(before) if operations[before as usize].call != op.call => groups.push(vec![before, i]),
                before => {
                    groups.extend(before.map(|before| vec![before]));
                    unpaired.insert(op.process, i);
                }
            }
        }
    }
    groups.extend(unpaired.into_values().map(|i| vec![i]));
    values.into_values().chain(groups).collect()
}

/// The dependencies of read-only operations: the operations that insert or remove what they saw.
struct Dependencies {
    seen: BTreeMap<u32, Vec<u64>>,
    changes: BTreeMap<u64, Vec<u32>>,
}

impl Dependencies {
    fn from_operations<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>], kept: &[u32]) -> Dependencies {
        let mut needs = Dependencies { seen: BTreeMap::new(), changes: BTreeMap::new() };
        for &i in kept {
            let call = &operations[i as usize].call;
            let answer = operations[i as usize].answer.as_ref();
            let value = model.value(call, answer);
            if model.is_read(call, answer) {
                needs.seen.insert(i, model.sees(call, answer).into_iter().chain(value).collect());
            } else {
                value.into_iter().for_each(|value| needs.changes.entry(value).or_default().push(i));
            }
        }
        needs
    }

    /// Whether these operations (ascending) include all their dependencies.
    fn are_met(&self, operations: &[u32]) -> bool {
        let seen: BTreeSet<u64> = operations.iter().filter_map(|i| self.seen.get(i)).flatten().copied().collect();
        let mut needed = seen.iter().filter_map(|value| self.changes.get(value)).flatten();
        needed.all(|i| operations.binary_search(i).is_ok())
    }
}

/// Removes unneeded operations. It knows the object only through `search`, so it is compiled once.
struct Shrinker<'a> {
    /// Searches for an order of the operations with these indices.
    search: &'a dyn Fn(&[u32]) -> Linearization,
    is_read: &'a dyn Fn(u32) -> bool,
    needs: Dependencies,
    limit: &'a Limit,
    work: usize,
    /// The operation whose return made the violation certain, if the others are linearizable.
    last: Option<u32>,
}

impl Shrinker<'_> {
    /// Removes whole groups first, then reads within them.
    fn shrink(&mut self, groups: Vec<Vec<u32>>) -> Vec<Vec<u32>> {
        let groups = self.minimize(groups);
        let (reads, fixed): (Vec<u32>, Vec<u32>) = groups.into_iter().flatten().partition(|&i| (self.is_read)(i));
        if reads.is_empty() {
            return vec![fixed];
        }
        self.minimize(reads.into_iter().map(|i| vec![i]).chain([fixed]).collect())
    }

    fn minimize(&mut self, groups: Vec<Vec<u32>>) -> Vec<Vec<u32>> {
        let flatten = |indices: &[usize]| indices.iter().flat_map(|&at| &groups[at]).copied().collect();
        let remaining =
            minimal((0..groups.len()).collect(), |indices| indices, |indices| self.contradicts(flatten(indices)));
        remaining.into_iter().map(|at| groups[at].clone()).collect()
    }

    /// `None`: the budget is spent.
    fn contradicts(&mut self, mut rest: Vec<u32>) -> Option<bool> {
        if self.limit.exceeded().is_some() {
            return None;
        }
        self.work = self.work.checked_sub(rest.len() + 1)?;
        rest.sort_unstable();
        if !self.needs.are_met(&rest) {
            return Some(false);
        }
        let contradicts = matches!((self.search)(&rest), Linearization::Contradiction { .. });
        let Some(last) = self.last else { return Some(contradicts) };
        rest.retain(|i| *i != last);
        Some(contradicts && matches!((self.search)(&rest), Linearization::Order(_)))
    }
}
