//! Decides a stack whose pops are matched to their pushes, in `O(n log n)` if few operations
//! overlap.
//!
//! A value is certainly on the stack between its push's return and its pop's invocation. (Compare
//! Lee & Mathur, *Efficient decrease-and-conquer linearizability monitoring*, 2024.)
//!
//! - A value without such an interval is pushed and popped at one instant, which affects nothing.
//! - At an instant outside all these intervals the stack may be empty, so the history splits there.
//!   Empty pops need such an instant.
//! - Between two such instants, some value must be able to be pushed first and popped last. Any
//!   such value can be the bottom, because the rest must fit without it.

use std::ops::Range;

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
    /// A range of [`StackedValues`] whose intervals leave no gap. Its first value is not yet placed.
    Nest(Range<usize>),
}

/// An order of all operations, including `empties` (invocation, return, operation).
pub(super) fn nest(values: &[Value], empties: &[(u64, u64, u32)]) -> Option<Vec<u32>> {
    let mut order: Vec<OrderEntry> = Vec::with_capacity(values.len() * 2 + empties.len());
    let mut stacked = StackedValues::from_values(values);
    let mut tasks = first_tasks(&stacked, empties)?;
    while let Some(task) = tasks.pop() {
        match task {
            Task::Emit(placed) => order.push(placed),
            Task::Nest(group) => {
                let value = stacked.take_bottom(group.clone())?;
                if value.pop != u32::MAX {
                    tasks.push(Task::Emit((value.popped.0, value.pop)));
                }
                let parts = stacked.split_at_gaps(group);
                tasks.extend(parts.into_iter().rev().map(|(_, part)| Task::Nest(part)));
                tasks.push(Task::Emit((value.pushed.0, value.push)));
            }
        }
    }
    insert_instantaneous(values, order)
}

/// The independent parts of the history and the empty pops, in reverse order.
fn first_tasks(stacked: &StackedValues, empties: &[(u64, u64, u32)]) -> Option<Vec<Task>> {
    let parts = stacked.split_at_gaps(0..stacked.values.len());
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

/// The values that are certainly on the stack for some time, in order of their pushes' returns.
struct StackedValues {
    values: Vec<Value>,
    /// A segment tree of the latest invocation of a pop. The leaf of value `i` is at
    /// `values.len() + i`, and is [`PLACED`] once the value is in the order.
    latest_pops: Vec<u64>,
}

/// No pop of a stacked value is invoked at this time, because its push returns earlier.
const PLACED: u64 = 0;

impl StackedValues {
    fn from_values(all: &[Value]) -> StackedValues {
        let mut values: Vec<Value> = all.iter().filter(|value| !value.is_instantaneous()).copied().collect();
        sort_by_key(&mut values, |value| value.pushed.1);
        let mut latest_pops = vec![PLACED; values.len()];
        latest_pops.extend(values.iter().map(|value| value.popped.0));
        for node in (1..values.len()).rev() {
            latest_pops[node] = latest_pops[2 * node].max(latest_pops[2 * node + 1]);
        }
        StackedValues { values, latest_pops }
    }

    /// Splits the unplaced values of a range at the gaps between their intervals. Returns each part's
    /// interval and range.
    fn split_at_gaps(&self, mut rest: Range<usize>) -> Vec<((u64, u64), Range<usize>)> {
        let mut parts = Vec::new();
        while let Some(first) = rest.find(|index| !self.is_placed(*index)) {
            let mut until = self.values[first].popped.0;
            loop {
                let overlapping = self.values[rest.clone()].partition_point(|value| value.pushed.1 < until);
                if overlapping == 0 {
                    break;
                }
                until = until.max(self.latest_pop(rest.start..rest.start + overlapping));
                rest.start += overlapping;
            }
            parts.push(((self.values[first].pushed.1, until), first..rest.start));
        }
        parts
    }

    /// Places a value that can be at the bottom of a part, if there is one.
    fn take_bottom(&mut self, mut part: Range<usize>) -> Option<Value> {
        let first_push_return = self.values[part.start].pushed.1;
        let last_pop_invoked = self.latest_pop(part.clone());
        let spans_part = |value: &Value| value.pushed.0 <= first_push_return && value.popped.1 >= last_pop_invoked;
        let bottom = part.find(|index| !self.is_placed(*index) && spans_part(&self.values[*index]))?;
        let mut node = self.values.len() + bottom;
        self.latest_pops[node] = PLACED;
        while node > 1 {
            node /= 2;
            self.latest_pops[node] = self.latest_pops[2 * node].max(self.latest_pops[2 * node + 1]);
        }
        Some(self.values[bottom])
    }

    fn is_placed(&self, index: usize) -> bool {
        self.latest_pops[self.values.len() + index] == PLACED
    }

    /// The latest invocation of a pop among the unplaced values of a range.
    fn latest_pop(&self, range: Range<usize>) -> u64 {
        let mut low = self.values.len() + range.start;
        let mut high = self.values.len() + range.end;
        let mut latest = PLACED;
        while low < high {
            latest = latest.max(self.latest_pops[low]).max(self.latest_pops[high - 1]);
            low = low.div_ceil(2);
            high /= 2;
        }
        latest
    }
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
