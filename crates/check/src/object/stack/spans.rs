//! Persistent stacks in which each value carries the interval in which it was pushed.
//!
//! The order of pushes stays open as long as possible. When a value is popped, every other must
//! have been pushed before it or after the pop, which narrows its interval; one that can be neither
//! is in the way.

use crate::search::Interner;

use super::TimedOperation;

/// The id of the empty stack.
pub(super) const EMPTY: u32 = u32::MAX;

/// The top cell of a stack, whose id names the stack. Cells are ordered by the ends of their spans.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Cell {
    pub(super) push: u32,
    pub(super) value: u32,
    /// The earliest and the latest possible instant of the push.
    pub(super) span: (u64, u64),
    pub(super) below: u32,
}

/// All stacks built so far, sharing their common tails.
#[derive(Default)]
pub(super) struct Stacks(Interner<Cell>);

impl Stacks {
    /// The values from the top down.
    pub(super) fn cells(&self, top: u32) -> impl Iterator<Item = &Cell> {
        let mut next = top;
        std::iter::from_fn(move || {
            let cell = self.0.all.get(next as usize)?;
            next = cell.below;
            Some(cell)
        })
    }

    /// The stack `below` with a value pushed on it.
    pub(super) fn push(&mut self, below: u32, (push, value): (u32, u32), span: (u64, u64)) -> u32 {
        self.0.intern(Cell { push, value, span, below })
    }

    /// Whether everything on the stack can have been pushed at `since` or later.
    pub(super) fn is_after(&self, top: u32, since: u64) -> bool {
        self.cells(top).all(|cell| cell.span.1 >= since)
    }

    /// Narrows every push interval on the stack to begin at `since` or later.
    pub(super) fn narrow(&mut self, top: u32, since: u64) -> u32 {
        let all: Vec<Cell> = self.cells(top).copied().collect();
        all.into_iter().rev().fold(EMPTY, |below, Cell { push, value, span, .. }| {
            self.push(below, (push, value), (span.0.max(since), span.1))
        })
    }

    /// The values that can be popped at `since` or later, with those above them, from the top down.
    pub(super) fn tops(&self, top: u32, since: u64) -> impl Iterator<Item = &Cell> {
        let mut latest = 0;
        self.cells(top).take_while(move |cell| {
            let is_poppable = cell.span.1 >= latest;
            if cell.span.1 < since {
                latest = latest.max(cell.span.0);
            }
            is_poppable
        })
    }

    /// Each stack that can remain after `pop` takes effect at `since` or later, with the push that
    /// it removed. Of adjacent equal values the topmost is taken; a lower one only if it must have
    /// been pushed later.
    pub(super) fn pop(&mut self, top: u32, pop: TimedOperation, since: u64) -> Vec<(u32, u32)> {
        let is_unknown = pop.returned == u64::MAX;
        if !is_unknown && !self.tops(top, since).any(|cell| cell.value == pop.value) {
            return Vec::new();
        }
        let tops: Vec<Cell> = self.tops(top, since).copied().collect();
        let is_dominated = |index: usize| {
            let cell = tops[index];
            let mut equal_above = tops[..index].iter().rev().take_while(|other| other.value == cell.value);
            equal_above.any(|other| other.span.0 >= cell.span.0)
        };
        let is_candidate = |index: &usize| (is_unknown || tops[*index].value == pop.value) && !is_dominated(*index);
        let indices: Vec<usize> = (0..tops.len()).filter(is_candidate).collect();
        indices.into_iter().map(|index| (self.without(&tops, index, since), tops[index].push)).collect()
    }

    /// The stack without the value at `index` of its `tops`, which was popped at `since` or later.
    fn without(&mut self, tops: &[Cell], index: usize, since: u64) -> u32 {
        let Cell { span: (_, pushed), below, .. } = tops[index];
        let narrowed = tops[..index].iter().map(|cell| match cell.span {
            (begin, end) if begin > pushed => (end, begin.max(since), cell.push, cell.value),
            (begin, end) if end < since => (end.min(pushed), begin, cell.push, cell.value),
            (begin, end) => (end, begin, cell.push, cell.value),
        });
        let mut above: Vec<(u64, u64, u32, u32)> = narrowed.collect();
        above.sort_unstable();
        above.into_iter().fold(below, |below, (end, begin, push, value)| self.push(below, (push, value), (begin, end)))
    }
}
