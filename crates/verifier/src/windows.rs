//! Decides the failed compare-and-sets that do not fit the default install times of the values, by
//! cutting a small window out of the history around each.
//!
//! The default times order the *chains* of a key (a value and its compare-and-set descendants) by
//! `low = min(f, s)`, where `f` is the earliest completion and `s` the latest invocation. A chain
//! with a forward zone (`f < s`) is installed at its `f`, when everything before it is replaced. So
//! whatever lies between the `f` of two such chains can be reordered without affecting the rest: it
//! is a history of its own, of the operations open in between. A compare-and-set that extends
//! beyond the window can have failed outside it.

use std::cell::Cell;
use std::collections::BTreeSet;

use base::Time;
use history::verdicts::sort::sort_by_key;
use history::{Columns, ErrorKind, Function, Operation, Outcome};

/// The zone of an installed value, and of its chain.
#[derive(Clone, Copy)]
pub struct Zone {
    /// The earliest completion on the value or on one of its descendants.
    pub by: u64,
    /// The earliest completion on the chain; 0 if the chain starts with the initial value.
    pub f: u64,
    /// The latest invocation on the chain.
    pub s: u64,
    /// Whether the chain's first value has a forward zone.
    pub lasts: bool,
}

impl Zone {
    /// The key by which chains are ordered.
    #[inline]
    pub fn low(&self) -> u64 {
        self.f.min(self.s)
    }
}

/// How many operations before a window are scanned for mutations still open in it. Missing one only
/// makes the proof fail.
const LOOKBACK: usize = 256;

/// The attempts: how many forward zones to add on each side of a window, and the search budget.
const ATTEMPTS: [(usize, usize); 3] = [(1, 100), (2, 1000), (8, 10_000)];

/// If windows cover half of the history plus this many operations, the whole history is checked.
const MIN_WINDOW_BUDGET: usize = 1024;

type UnprovenKeys<'a> = &'a dyn Fn(&Columns, usize) -> BTreeSet<u32>;

const NEVER: u64 = u64::MAX;

/// Whether `misses` fit other install times, in a history that is otherwise linearizable.
/// `zone(i, value)` is the zone of `value` on the key of operation `i`. `undecided` returns the
/// keys of a small history that are not proven linearizable within a search budget.
pub fn fit(
    columns: &Columns,
    misses: &[u32],
    zone: &dyn Fn(usize, u64) -> Option<Zone>,
    undecided: UnprovenKeys<'_>,
) -> bool {
    let window_of = |&i: &u32| {
        let low = zone(i as usize, columns.expected[i as usize]).map_or(0, |zone| zone.low());
        Window { key: columns.key[i as usize], since: low, until: low }
    };
    let search = WindowSearch { columns, zone, steps: Cell::new(0) };
    let windows: Vec<Window> =
        misses.iter().filter(|&&i| !search.can_install_later(i as usize)).map(window_of).collect();
    windows.is_empty() || search.fit(windows, undecided).is_some()
}

/// The time between the `f` of two forward zones of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Window {
    key: u32,
    since: u64,
    until: u64,
}

/// Sorts windows and merges those that overlap.
fn merged(mut spans: Vec<Window>) -> Vec<Window> {
    spans.sort_unstable();
    spans.dedup_by(|next, span| {
        let overlap = next.key == span.key && next.since < span.until;
        span.until = if overlap { span.until.max(next.until) } else { span.until };
        overlap
    });
    spans
}

struct WindowSearch<'a> {
    columns: &'a Columns,
    zone: &'a dyn Fn(usize, u64) -> Option<Zone>,
    /// The number of operations scanned so far.
    steps: Cell<usize>,
}

impl WindowSearch<'_> {
    /// Whether the expected value of miss `i` can be installed later than by default: after the
    /// miss was invoked, or with the next chain. Its predecessor then stays longer, so no other
    /// miss may have expected that.
    fn can_install_later(&self, i: usize) -> bool {
        let columns = self.columns;
        let expected = columns.expected[i];
        let until = columns.sent[i];
        let low = |j: usize, value: u64| (self.zone)(j, value).map_or(0, |zone| zone.low());
        let own_zone = (self.zone)(i, expected).filter(|zone| zone.by >= until && self.has_budget().is_some());
        let Some(own_zone) = own_zone else { return false };
        // An earlier chain, and the latest chain that other misses expected meanwhile, which must
        // be replaced by then.
        let mut before = 0;
        let mut needed = 0;
        for j in (i.saturating_sub(LOOKBACK)..i).rev().filter(|&j| columns.key[j] == columns.key[i]) {
            self.steps.set(self.steps.get() + 1);
            if columns.sent[j] <= before {
                return needed < before;
            }
            let failed_meanwhile = columns.error[j] == ErrorKind::Precondition
                && columns.expected[j] != expected
                && (own_zone.low()..until).contains(&columns.done[j]);
            match value_of(columns, j) {
                Some(value) if low(j, value) < own_zone.low() => before = before.max(low(j, value)),
                None if failed_meanwhile && low(j, columns.expected[j]) <= own_zone.low() => {
                    needed = needed.max(low(j, columns.expected[j]));
                }
                _ => (),
            }
        }
        false
    }

    /// `None`: no other install times exist, or finding them takes too long.
    fn fit(&self, mut unproven: Vec<Window>, undecided: UnprovenKeys<'_>) -> Option<()> {
        let mut proven = BTreeSet::new();
        for (chains, budget) in ATTEMPTS {
            let widened = self.widen(unproven, chains)?;
            let mut unchecked = merged(widened.into_iter().chain(proven.iter().copied()).collect());
            unchecked.retain(|span| !proven.contains(span));
            let failed_keys = undecided(&self.operations(&unchecked)?, budget);
            if failed_keys.is_empty() {
                return Some(());
            }
            let (failed, fit): (Vec<_>, Vec<_>) =
                (0..).zip(unchecked).partition(|(index, _)| failed_keys.contains(index));
            unproven = failed.into_iter().map(|(_, span)| span).collect();
            proven.extend(fit.into_iter().map(|(_, span)| span));
        }
        None
    }

    /// Widens each window by `chains` forward zones on each side. `None`: that takes too long.
    fn widen(&self, mut spans: Vec<Window>, chains: usize) -> Option<Vec<Window>> {
        let sent = |instant: u64| self.columns.sent.partition_point(|sent| *sent <= instant);
        let mut wide: Vec<Window> = Vec::with_capacity(spans.len());
        spans.sort_unstable();
        for mut span in spans {
            if wide.last().is_some_and(|last| last.key == span.key && span.until < last.until) {
                continue;
            }
            let zone_start = |i: usize| self.forward_zone_start(span.key, i);
            for _ in 0..chains {
                let before = 0..sent(span.since);
                let after = sent(span.until)..self.columns.len();
                span.since = before.rev().filter_map(zone_start).find(|f| *f < span.since).unwrap_or(0);
                span.until = after.filter_map(zone_start).find(|f| *f > span.until).unwrap_or(NEVER);
            }
            wide.push(span);
            self.has_budget()?;
        }
        Some(merged(wide))
    }

    fn has_budget(&self) -> Option<()> {
        (self.steps.get() <= 4 * self.columns.len() + MIN_WINDOW_BUDGET).then_some(())
    }

    /// The `f` of the chain that operation `i` saw, if it is on `key` and has a forward zone.
    fn forward_zone_start(&self, key: u32, i: usize) -> Option<u64> {
        self.steps.set(self.steps.get() + 1);
        let value = value_of(self.columns, i).filter(|_| self.columns.key[i] == key)?;
        (self.zone)(i, value).filter(|zone| zone.lasts).map(|zone| zone.f)
    }

    /// A history with one key per window. `None`: the windows are too large to be worth it.
    fn operations(&self, spans: &[Window]) -> Option<Columns> {
        let mut operations = Vec::new();
        for (index, span) in (0..).zip(spans) {
            let begin = self.columns.sent.partition_point(|sent| *sent < span.since).saturating_sub(LOOKBACK);
            let end = self.columns.sent.partition_point(|sent| *sent <= span.until);
            self.steps.set(self.steps.get() + end - begin);
            self.has_budget()?;
            if operations.len() > self.columns.len() / 2 + MIN_WINDOW_BUDGET {
                return None;
            }
            for mut operation in (begin..end).filter_map(|i| self.clip(span, i)) {
                operation.request.key = index;
                operations.push(operation);
            }
        }
        sort_by_key(&mut operations, |operation| operation.sent.0);
        Some(operations.as_slice().into())
    }

    /// Operation `i` clipped to a window, if it matters there.
    fn clip(&self, &Window { key, since, until }: &Window, i: usize) -> Option<Operation> {
        let columns = self.columns;
        let sent = self.columns.sent[i];
        let done = self.columns.done[i];
        if columns.key[i] != key || done < since {
            return None;
        }
        let zone = |value: u64| (self.zone)(i, value).filter(|zone| (since..until).contains(&zone.low()));
        let Some(value) = value_of(columns, i) else {
            let failed_precondition =
                columns.error[i] == ErrorKind::Precondition && (since..until).contains(&sent) && done < until;
            return (failed_precondition && zone(columns.expected[i]).is_some()).then(|| columns.get(i));
        };
        let zone = zone(value)?;
        let mut operation = columns.get(i);
        // An operation outside the window may have seen the value before its mutation completed.
        let done = if operation.request.function == Function::Read { done } else { done.min(zone.by) };
        operation.sent = Time(sent.max(since));
        operation.done = Time(done.min(until));
        operation.completion.outcome = Outcome::Ok;
        Some(operation)
    }
}

/// The value that an operation read or wrote, if it happened or may have.
fn value_of(columns: &Columns, i: usize) -> Option<u64> {
    match (columns.function[i], columns.outcome[i]) {
        (_, Outcome::Fail) | (Function::Read, Outcome::Info) => None,
        (Function::Read, _) => Some(columns.result[i]),
        _ => Some(columns.argument[i]),
    }
}
