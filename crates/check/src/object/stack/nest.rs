//! Decides a stack whose pops are matched to their pushes, in `O(nd)` for `n` operations and depth
//! `d`.
//!
//! A value is certainly on the stack between its push's return and its pop's invocation. (Compare
//! Lee & Mathur, *Efficient decrease-and-conquer linearizability monitoring*, 2024.)
//!
//! - A value without such an interval is pushed and popped at one instant, which affects nothing.
//! - At an instant outside all these intervals the stack may be empty, so the history splits there.
//!   Empty pops need such an instant.
//! - Between two such instants, some value must be able to be pushed first and popped last. Any
//!   such value can be the bottom, because the rest must fit without it.

use history::verdicts::sort::sort_by_key;

/// When a value was pushed and popped, from invocation to return; `u64::MAX`: never.
#[derive(Clone, Copy, Debug)]
pub(super) struct Value {
    pub(super) pushed: (u64, u64),
    pub(super) popped: (u64, u64),
    /// The operations; `u32::MAX`: it was not popped.
    pub(super) push: u32,
    pub(super) pop: u32,
}

impl Value {
    /// Whether its push and pop overlap.
    fn is_instantaneous(&self) -> bool {
        self.pushed.1 >= self.popped.0
    }
}

/// An operation of the order, as (invocation, operation).
type OrderEntry = (u64, u32);

enum Task {
    Emit(OrderEntry),
    /// Values whose intervals leave no gap, in order of their pushes' returns.
    Nest(Vec<u32>),
}

/// An order of all operations, including `empties` (invocation, return, operation).
pub(super) fn nest(values: &[Value], empties: &[(u64, u64, u32)]) -> Option<Vec<u32>> {
    let mut order: Vec<OrderEntry> = Vec::with_capacity(values.len() * 2 + empties.len());
    let mut tasks = first_tasks(values, empties)?;
    while let Some(task) = tasks.pop() {
        match task {
            Task::Emit(placed) => order.push(placed),
            Task::Nest(mut group) => {
                let at = bottom(values, &group)?;
                let value = values[group.remove(at) as usize];
                if value.pop != u32::MAX {
                    tasks.push(Task::Emit((value.popped.0, value.pop)));
                }
                let parts = split_at_gaps(values, group);
                tasks.extend(parts.into_iter().rev().map(|(_, part)| Task::Nest(part)));
                tasks.push(Task::Emit((value.pushed.0, value.push)));
            }
        }
    }
    insert_instantaneous(values, order)
}

/// The independent parts of the history and the empty pops, in reverse order.
fn first_tasks(values: &[Value], empties: &[(u64, u64, u32)]) -> Option<Vec<Task>> {
    let mut stacked: Vec<u32> = (0..values.len() as u32).filter(|&i| !values[i as usize].is_instantaneous()).collect();
    sort_by_key(&mut stacked, |&i| values[i as usize].pushed.1);
    let parts = split_at_gaps(values, stacked);
    let mut tasks: Vec<((u64, u64), u64, Task)> = Vec::new();
    for &(invoked, returned, operation) in empties {
        let before = parts.partition_point(|((begin, _), _)| *begin < invoked);
        let until = if before > 0 { parts[before - 1].0.1 } else { 0 };
        let instant = invoked.max(until);
        if instant > returned {
            return None;
        }
        tasks.push(((instant, 0), invoked, Task::Emit((invoked, operation))));
    }
    tasks.extend(parts.into_iter().map(|((begin, _), part)| ((begin, 1), begin, Task::Nest(part))));
    tasks.sort_by_key(|(instant, invoked, _)| std::cmp::Reverse((*instant, *invoked)));
    Some(tasks.into_iter().map(|(.., task)| task).collect())
}

/// Splits values at the gaps between their intervals, giving each part's interval and values.
fn split_at_gaps(values: &[Value], sorted: Vec<u32>) -> Vec<((u64, u64), Vec<u32>)> {
    let mut parts: Vec<((u64, u64), Vec<u32>)> = Vec::new();
    for i in sorted {
        let Value { pushed, popped, .. } = values[i as usize];
        match parts.last_mut() {
            Some(((_, end), part)) if pushed.1 < *end => {
                *end = (*end).max(popped.0);
                part.push(i);
            }
            _ => parts.push(((pushed.1, popped.0), vec![i])),
        }
    }
    parts
}

/// The index of a value that can be at the bottom.
fn bottom(values: &[Value], group: &[u32]) -> Option<usize> {
    let members = || group.iter().map(|&i| &values[i as usize]);
    let first_push_return = members().map(|value| value.pushed.1).min()?;
    let last_pop_invoked = members().map(|value| value.popped.0).max()?;
    members().position(|value| value.pushed.0 <= first_push_return && value.popped.1 >= last_pop_invoked)
}

/// Inserts the values that are pushed and popped at one instant.
fn insert_instantaneous(values: &[Value], order: Vec<OrderEntry>) -> Option<Vec<u32>> {
    let mut instantaneous: Vec<(u64, &Value)> = Vec::new();
    for value in values.iter().filter(|value| value.is_instantaneous() && value.pop != u32::MAX) {
        let instant = value.pushed.0.max(value.popped.0);
        if instant > value.popped.1 || instant > value.pushed.1 {
            return None;
        }
        instantaneous.push((instant, value));
    }
    sort_by_key(&mut instantaneous, |(instant, _)| *instant);
    let mut instantaneous = instantaneous.into_iter().peekable();
    let mut merged = Vec::with_capacity(values.len() * 2);
    let mut latest = 0;
    for (invoked, operation) in order {
        latest = invoked.max(latest);
        while let Some((_, value)) = instantaneous.next_if(|(instant, _)| *instant < latest) {
            merged.extend([value.push, value.pop]);
        }
        merged.push(operation);
    }
    merged.extend(instantaneous.flat_map(|(_, value)| [value.push, value.pop]));
    Some(merged)
}
