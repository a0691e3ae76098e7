//! Shrinks the witness of a searched object quickly, and to a few operations also if values repeat.

use std::collections::{BTreeMap, VecDeque};

use crate::search::{
    Interval, IntervalOf, Linearization, SearchResult, SequentialModel, contradiction, linearize, minimal,
};
use history::object::ObjectAction;
use history::verdicts::Options;

use super::MAX_WITNESS_SHOWN;
use super::search::ObjectCall;

/// Up to this many values, the general shrinker is fast enough.
const FEW_VALUES: usize = 64;
/// The shrinking budget per witness, in operations searched, on top of 10 × the history length.
const MAX_SHRINK_WORK: usize = 200_000;

/// The indices of a container's operations, grouped by value.
struct ValueGroups {
    /// In order of their first operation. An empty removal is a group of its own.
    groups: Vec<Vec<usize>>,
    /// The operations with unknown outcome and no value, which may have removed any value.
    unknown: Vec<usize>,
}

impl ValueGroups {
    /// `None`: there are only a few values.
    fn from_operations<M: SequentialModel>(model: &M, operations: &[IntervalOf<M>]) -> Option<ValueGroups> {
        let mut groups = Vec::<Vec<usize>>::new();
        let mut unknown = Vec::new();
        let mut by_value = BTreeMap::new();
        for (i, operation) in operations.iter().enumerate() {
            match model.value(&operation.call, operation.answer.as_ref()) {
                None if operation.answer.is_none() => unknown.push(i),
                None => groups.push(vec![i]),
                Some(value) => {
                    let group = *by_value.entry(value).or_insert(groups.len());
                    groups.resize_with(groups.len().max(group + 1), Vec::new);
                    groups[group].push(i);
                }
            }
        }
        (by_value.len() > FEW_VALUES).then_some(ValueGroups { groups, unknown })
    }
}

/// Shrinks a container's violation to the operations on a few values, and returns their indices.
/// Operations with unknown outcome and no value are kept, because they may have removed any value.
pub(super) fn to_few_values<M: SequentialModel>(
    model: &M,
    operations: &[IntervalOf<M>],
    options: &Options,
) -> Vec<usize> {
    let Some(ValueGroups { groups, unknown }) = ValueGroups::from_operations(model, operations) else {
        return (0..operations.len()).collect();
    };
    minimize_groups(&groups, &unknown, options, |kept| {
        model.search(&select(operations, kept), &options.into()) == Some(SearchResult::None)
    })
}

/// Shrinks a container's violation if its only cause is that more values are missing than the unknown
/// operations can have removed. The proof has all of those values, so only the first unexplained
/// removal and the latest missing value in its way are kept. Returns their indices.
pub(super) fn to_lost_value<M>(model: &M, operations: &[IntervalOf<M>], options: &Options) -> Option<Vec<usize>>
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>>,
{
    let ValueGroups { groups, unknown } = ValueGroups::from_operations(model, operations)?;
    if unknown.is_empty() {
        return None;
    }
    let search = |indices: &[usize]| model.search(&select(operations, indices), &options.into());
    let is_never_removed = |group: &Vec<usize>| group.iter().all(|&i| is_insertion(operations[i].call.1));
    let (never_removed, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(is_never_removed);
    if !matches!(search(&others.concat()), Some(SearchResult::Order(_))) {
        return None;
    }
    let Linearization::Contradiction { operation, .. } = linearize(model, operations, options) else { return None };
    let removal = others.iter().find(|group| group.contains(&(operation as usize)))?;
    let latest_first = never_removed.iter().rev().take_while(|_| options.limit.exceeded().is_none());
    let mut candidates = latest_first.map(|insertions| [&insertions[..], removal].concat());
    let mut kept = candidates.find(|candidate| search(candidate) == Some(SearchResult::None))?;
    kept.sort_unstable();
    Some(kept)
}

/// A small witness of operations that no order explains.
pub(super) fn witness<M>(model: &M, operations: &[IntervalOf<M>], options: &Options) -> Vec<u32>
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>>,
{
    // The general shrinking keeps all operations on a value, and is slow on nested holds of a lock.
    let is_lock = operations.iter().any(|operation| operation.call.1 == ObjectAction::Acquire);
    let all = (0..operations.len()).collect();
    let kept = if is_lock { without_pairs(model, operations, all, options) } else { all };
    let kept = match contradiction(model, &select(operations, &kept), options) {
        Some(shrunk) => shrunk.into_iter().map(|at| kept[at as usize]).collect(),
        None => kept,
    };
    without_pairs(model, operations, kept, options).into_iter().map(|i| i as u32).collect()
}

/// Removes pairs of operations that undo each other, as long as the same operation remains the
/// first unexplained one. The last pair or insertion of that operation's value stays.
fn without_pairs<M>(model: &M, operations: &[IntervalOf<M>], indices: Vec<usize>, options: &Options) -> Vec<usize>
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>>,
{
    let result =
        (indices.len() > MAX_WITNESS_SHOWN / 2).then(|| linearize(model, &select(operations, &indices), options));
    let Some(Linearization::Contradiction { at, operation }) = result else { return indices };
    let culprit = indices[operation as usize];
    let value = |i: usize| model.value(&operations[i].call, operations[i].answer.as_ref());
    let mut groups =
        pairs(model, operations, indices.into_iter().filter(|&i| i != culprit && operations[i].invoked <= at));
    let inserts = |group: &Vec<usize>| value(group[0]) == value(culprit) && is_insertion(operations[group[0]].call.1);
    let source = (0..groups.len()).filter(|&at| inserts(&groups[at])).max_by_key(|&at| (groups[at].len() == 1, at));
    let fixed: Vec<usize> = source.map(|at| groups.remove(at)).into_iter().flatten().chain([culprit]).collect();
    let search = |kept: &[usize], pending: Option<usize>| {
        let known_by_then = |&i: &usize| match operations[i].completed {
            Some(completed) if completed <= at && Some(i) != pending => operations[i].clone(),
            _ => Interval { answer: None, completed: None, ..operations[i].clone() },
        };
        linearize(model, &kept.iter().map(known_by_then).collect::<Vec<_>>(), options)
    };
    minimize_groups(&groups, &fixed, options, |kept| {
        matches!(search(kept, Some(culprit)), Linearization::Order(_))
            && matches!(search(kept, None), Linearization::Contradiction { .. })
    })
}

fn select<T: Clone>(operations: &[T], indices: &[usize]) -> Vec<T> {
    indices.iter().map(|&i| operations[i].clone()).collect()
}

fn is_insertion(action: ObjectAction) -> bool {
    matches!(action, ObjectAction::Enqueue | ObjectAction::Push | ObjectAction::Add | ObjectAction::Acquire)
}

/// Pairs each removal with an earlier insertion of its value. Other operations stay single.
fn pairs<M>(model: &M, operations: &[IntervalOf<M>], indices: impl Iterator<Item = usize>) -> Vec<Vec<usize>>
where
    M: SequentialModel<Call = ObjectCall, Answer = Vec<i64>>,
{
    let mut groups = Vec::<Vec<usize>>::new();
    let mut open = BTreeMap::<_, VecDeque<usize>>::new();
    let mut indices: Vec<usize> = indices.collect();
    // A removal may begin before its insertion does, but it cannot end before.
    let invoked = |i: usize| operations[i].invoked;
    indices.sort_by_key(|&i| {
        operations[i].completed.filter(|_| !is_insertion(operations[i].call.1)).unwrap_or(invoked(i))
    });
    for i in indices {
        let Interval { call: call @ (owner, action, _), answer, .. } = &operations[i];
        let open = open.entry((*owner, model.value(call, answer.as_ref()))).or_default();
        let undone = match action {
            ObjectAction::Dequeue => open.pop_front(),
            ObjectAction::Pop | ObjectAction::Remove | ObjectAction::Release => open.pop_back(),
            _ => None,
        };
        open.extend(is_insertion(*action).then_some(groups.len()));
        match undone {
            Some(group) => groups[group].push(i),
            None => groups.push(vec![i]),
        }
    }
    groups
}

/// Removes groups while the rest plus `fixed` is still a violation. Returns sorted indices.
fn minimize_groups(
    groups: &[Vec<usize>],
    fixed: &[usize],
    options: &Options,
    contradicts: impl Fn(&[usize]) -> bool,
) -> Vec<usize> {
    let members = |kept: &[usize]| {
        let mut members: Vec<usize> = kept.iter().flat_map(|&group| &groups[group]).chain(fixed).copied().collect();
        members.sort_unstable();
        members
    };
    let all: Vec<usize> = (0..groups.len()).collect();
    let mut work = MAX_SHRINK_WORK + 10 * members(&all).len();
    let still_contradicts = |kept: &[usize]| {
        let kept = members(kept);
        work = work.checked_sub(kept.len() + 1).filter(|_| options.limit.exceeded().is_none())?;
        Some(contradicts(&kept))
    };
    members(&minimal(all, |kept| kept, still_contradicts))
}
