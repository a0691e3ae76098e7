//! Checks a small witness by trying all orders (Wing & Gong, 1993), with memoised states (Lowe,
//! 2017). It deliberately has no other optimisation.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::hash::Hash;

use history::{Columns, ErrorKind, Function, NIL, Outcome};

const MAX_OPERATIONS: usize = 128;
const MAX_STATES: usize = 100_000;

/// Whether no order explains these operations, given as (invocation, completion or never).
/// `step(i, state)` applies operation `i`, if it is possible. `None`: too many to try.
pub fn contradicts<S: Clone + Eq + Hash>(
    operations: &[(u64, Option<u64>)],
    initial: S,
    step: impl Fn(usize, &S) -> Option<S>,
) -> Option<bool> {
    if operations.len() > MAX_OPERATIONS {
        return None;
    }
    let mut visited: HashSet<(u128, S)> = HashSet::new();
    let mut stack = vec![(0u128, initial)];
    while let Some((linearized, state)) = stack.pop() {
        let remaining = || (0..operations.len()).filter(move |i| linearized & (1 << i) == 0);
        // The first operation to return must precede everything invoked after that.
        let Some(first_completion) = remaining().filter_map(|i| operations[i].1).min() else { return Some(false) };
        if visited.len() > MAX_STATES {
            return None;
        }
        for i in remaining().filter(|i| operations[*i].0 <= first_completion) {
            let next = step(i, &state).map(|state| (linearized | 1 << i, state));
            stack.extend(next.filter(|next| visited.insert(next.clone())));
        }
    }
    Some(true)
}

/// Whether no order explains these operations on one register. `None`: too many to try. A
/// compare-and-set that may have found its value from a write outside the witness counts as a write.
pub fn register_contradicts(columns: &Columns, witness: &[u32]) -> Option<bool> {
    let failed_precondition =
        |i: usize| columns.function[i] == Function::Cas && columns.error[i] == ErrorKind::Precondition;
    let constrains = |i: &usize| match columns.outcome[*i] {
        Outcome::Ok => true,
        Outcome::Fail => failed_precondition(*i),
        Outcome::Info => columns.function[*i] != Function::Read,
    };
    let indices: Vec<usize> = witness.iter().map(|&i| i as usize).filter(constrains).collect();
    let done = |i: usize| (columns.outcome[i] != Outcome::Info).then_some(columns.done[i]);
    let operations: Vec<_> = indices.iter().map(|&i| (columns.sent[i], done(i))).collect();
    let writes = |i: usize, value: u64| {
        columns.function[i] != Function::Read && columns.outcome[i] != Outcome::Fail && columns.argument[i] == value
    };
    let has_outside_source = |cas: usize| {
        let key = columns.key[cas];
        let value = columns.expected[cas];
        let is_visible = visible_to(columns, witness, cas);
        (0..columns.len()).any(|i| columns.key[i] == key && writes(i, value) && is_visible(i) && !indices.contains(&i))
    };
    let checks_expected = |&i: &usize| columns.function[i] != Function::Cas || !has_outside_source(i);
    let checks_expected: Vec<bool> = indices.iter().map(checks_expected).collect();
    contradicts(&operations, NIL, |at, value| {
        let i = indices[at];
        match columns.function[i] {
            Function::Read => (columns.result[i] == *value).then_some(*value),
            Function::Write => Some(columns.argument[i]),
            Function::Cas if columns.outcome[i] == Outcome::Fail => (columns.expected[i] != *value).then_some(*value),
            _ => (!checks_expected[at] || columns.expected[i] == *value).then_some(columns.argument[i]),
        }
    })
}

/// Whether a write can be the last one before `reader`: it was not invoked after the reader
/// completed, and no write of the witness lies wholly between the two. A compare-and-set with
/// unknown outcome also needs its expected value from such a write.
pub(super) fn visible_to(columns: &Columns, witness: &[u32], reader: usize) -> impl Fn(usize) -> bool {
    let done = |i: usize| if columns.outcome[i] == Outcome::Info { u64::MAX } else { columns.done[i] };
    let precedes = |i: &usize| {
        columns.function[*i].is_mutation() && columns.outcome[*i] == Outcome::Ok && done(*i) < columns.sent[reader]
    };
    let overwritten = witness.iter().map(|&i| i as usize).filter(precedes).map(|i| columns.sent[i]).max();
    let is_in_time = move |i: usize| columns.sent[i] <= done(reader) && Some(done(i)) >= overwritten;
    let is_pending_cas = |i: usize| columns.function[i] == Function::Cas && columns.outcome[i] == Outcome::Info;
    let writes_value = move |&i: &usize| {
        let changes_nothing = is_pending_cas(i) && columns.expected[i] == columns.argument[i];
        let may_write = columns.function[i].is_mutation() && columns.outcome[i] != Outcome::Fail;
        columns.key[i] == columns.key[reader] && may_write && !changes_nothing && is_in_time(i)
    };
    let values = LazyCell::new(move || {
        (0..columns.len()).filter(writes_value).map(|i| columns.argument[i]).collect::<HashSet<u64>>()
    });
    move |i| is_in_time(i) && (overwritten.is_none() || !is_pending_cas(i) || values.contains(&columns.expected[i]))
}
