//! From a contradiction to its few operations.

use std::collections::{BTreeMap, BTreeSet};

use check_types::Limit;

use super::kinds::by_invocation;
use super::search::{Linearized, linearize};
use super::{Budget, IntervalOf, SequentialModel};
use crate::minimal;

/// Operations searched for one witness, over all searches.
const WORK: usize = 5_000_000;

/// Operations (as places in `operations`, in order of invocation) that no order explains, although
/// (if that can be told) one explains them without the operation at whose return it became certain.
/// They can no longer be made fewer by leaving out one read, one value with all its operations, or
/// what a process did and undid. `None`: an order explains everything, or that is not decided in
/// `budget`.
pub fn contradiction<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    budget: impl Into<Budget>,
) -> Option<Vec<u32>> {
    let budget = budget.into();
    let Linearized::Contradiction { at, operation } = linearize(model, operations, budget.clone()) else { return None };
    // Whoever returned later may have seen what is not among these.
    let known_by_then = |i: &u32| {
        let mut operation = operations[*i as usize].clone();
        if operation.completed.is_none_or(|completed| completed > at) {
            (operation.completed, operation.answer) = (None, None);
        }
        operation
    };
    let search = |places: &[u32]| {
        let operations: Vec<IntervalOf<M>> = places.iter().map(known_by_then).collect();
        linearize(model, &operations, budget.clone())
    };
    let is_read = |i: u32| model.is_read(&operations[i as usize].call, operations[i as usize].answer.as_ref());
    let kept: Vec<u32> = (0..operations.len() as u32).filter(|&i| operations[i as usize].invoked <= at).collect();
    let before: Vec<u32> = kept.iter().copied().filter(|&i| i != operation).collect();
    let last = matches!(search(&before), Linearized::Order(_)).then_some(operation);
    let groups = groups(model, operations, &kept);
    let needs = Needs::of(model, operations, &kept);
    let mut shrinker = Shrinker { search: &search, is_read: &is_read, needs, limit: &budget.limit, work: WORK, last };
    let mut left = shrinker.shrink(groups).concat();
    by_invocation(&mut left, &|i| operations[i as usize].invoked);
    Some(left)
}

/// What may be left out together: the operations of a value; what a process did and what it did
/// next, if that is something else (an acquire and its release); single reads.
fn groups<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>], kept: &[u32]) -> Vec<Vec<u32>> {
    let mut values: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    let mut undone: BTreeMap<u32, u32> = BTreeMap::new();
    let mut groups = Vec::new();
    for &i in kept {
        let op = &operations[i as usize];
        if let Some(value) = model.value(&op.call, op.answer.as_ref()) {
            values.entry(value).or_default().push(i);
        } else if model.is_read(&op.call, op.answer.as_ref()) {
            groups.push(vec![i]);
        } else {
            match undone.remove(&op.process) {
                Some(before) if operations[before as usize].call != op.call => groups.push(vec![before, i]),
                before => {
                    groups.extend(before.map(|before| vec![before]));
                    undone.insert(op.process, i);
                }
            }
        }
    }
    groups.extend(undone.into_values().map(|i| vec![i]));
    values.into_values().chain(groups).collect()
}

/// What has to stay with operations that only see values: whatever puts these in or takes them out.
struct Needs {
    seen: BTreeMap<u32, Vec<u64>>,
    changes: BTreeMap<u64, Vec<u32>>,
}

impl Needs {
    fn of<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>], kept: &[u32]) -> Needs {
        let mut needs = Needs { seen: BTreeMap::new(), changes: BTreeMap::new() };
        for &i in kept {
            let (call, answer) = (&operations[i as usize].call, operations[i as usize].answer.as_ref());
            let value = model.value(call, answer);
            if model.is_read(call, answer) {
                needs.seen.insert(i, model.sees(call, answer).into_iter().chain(value).collect());
            } else {
                value.into_iter().for_each(|value| needs.changes.entry(value).or_default().push(i));
            }
        }
        needs
    }

    /// Whether these operations, ascending, have all that they need among them.
    fn are_met(&self, operations: &[u32]) -> bool {
        let seen: BTreeSet<u64> = operations.iter().filter_map(|i| self.seen.get(i)).flatten().copied().collect();
        let mut needed = seen.iter().filter_map(|value| self.changes.get(value)).flatten();
        needed.all(|i| operations.binary_search(i).is_ok())
    }
}

/// Leaves out what is not needed; knows the object only through what can be asked of it.
struct Shrinker<'a> {
    /// Searches for an order of the operations at these places.
    search: &'a dyn Fn(&[u32]) -> Linearized,
    is_read: &'a dyn Fn(u32) -> bool,
    needs: Needs,
    limit: &'a Limit,
    work: usize,
    /// The operation at whose return the contradiction became certain, if an order explains the
    /// others.
    last: Option<u32>,
}

impl Shrinker<'_> {
    /// Leaves out what a contradiction does not need: first groups, then reads within them.
    fn shrink(&mut self, groups: Vec<Vec<u32>>) -> Vec<Vec<u32>> {
        let groups = self.leave_out(groups);
        let (reads, fixed): (Vec<u32>, Vec<u32>) = groups.into_iter().flatten().partition(|&i| (self.is_read)(i));
        if reads.is_empty() {
            return vec![fixed];
        }
        self.leave_out(reads.into_iter().map(|i| vec![i]).chain([fixed]).collect())
    }

    fn leave_out(&mut self, groups: Vec<Vec<u32>>) -> Vec<Vec<u32>> {
        let of = |places: &[usize]| places.iter().flat_map(|&at| &groups[at]).copied().collect();
        let left = minimal((0..groups.len()).collect(), |places| places, |places| self.contradicts(of(places)));
        left.into_iter().map(|at| groups[at].clone()).collect()
    }

    /// `None`: no more may be spent.
    fn contradicts(&mut self, mut rest: Vec<u32>) -> Option<bool> {
        if self.limit.exceeded().is_some() {
            return None;
        }
        self.work = self.work.checked_sub(rest.len() + 1)?;
        rest.sort_unstable();
        if !self.needs.are_met(&rest) {
            return Some(false);
        }
        let contradicts = matches!((self.search)(&rest), Linearized::Contradiction { .. });
        let Some(last) = self.last else { return Some(contradicts) };
        rest.retain(|i| *i != last);
        Some(contradicts && matches!((self.search)(&rest), Linearized::Order(_)))
    }
}
