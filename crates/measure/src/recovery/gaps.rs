//! Finds the stretches of a load in which operations were due and none succeeded.

use std::time::Duration;

use base::Time;
use history::{Operation, Outcome};

use crate::series::Span;

/// The stretches without an `ok` while operations were due, in order of time.
#[derive(Clone, Debug, Default)]
pub struct Gaps {
    pub(super) gaps: Vec<Span>,
}

/// Shorter gaps are ignored, because they are normal spacing between operations.
const MIN_GAP: Duration = Duration::from_millis(2);
/// How many times of each kind are held. A cell keeps at most two, so thinning frees half of them.
const MAX_TIMES: usize = 1 << 19;
const MAX_CELLS: u32 = 1 << 17;

impl Gaps {
    /// Finds the gaps of a span. Beyond `MAX_TIMES` operations, their starts are only as exact as
    /// a cell: `MIN_GAP`, or for a long span one of `MAX_CELLS` parts of it.
    pub fn new(operations: impl IntoIterator<Item = Operation>, span: Span) -> Gaps {
        let cell = MIN_GAP.max(span.length() / MAX_CELLS);
        let mut min_gap = MIN_GAP;
        let mut due = Vec::new();
        let mut oks = Vec::new();
        for operation in operations {
            let ok = operation.completion.outcome == Outcome::Ok;
            if span.contains(operation.due) {
                due.push((operation.due, if ok { operation.done } else { operation.due }));
            }
            if ok && span.contains(operation.done) {
                oks.push(operation.done);
            }
            if due.len().max(oks.len()) >= MAX_TIMES {
                thin_out(&mut due, &mut oks, cell);
                min_gap = cell;
            }
        }
        due.sort_unstable();
        oks.sort_unstable();
        oks.push(span.end);
        Gaps { gaps: find_gaps(&due, &oks, span, min_gap) }
    }

    /// The longest gap of all, and when it began.
    pub fn longest(&self) -> Option<Span> {
        self.gaps.iter().copied().max_by_key(|gap| gap.length())
    }

    /// The length of the longest gap that overlaps a span, counted whole; zero when there is none.
    pub fn longest_in(&self, span: Span) -> Duration {
        let overlapping = self.gaps.iter().filter(|gap| gap.start < span.end && span.start < gap.end);
        overlapping.map(|gap| gap.length()).max().unwrap_or_default()
    }
}

/// Merges the operations that were due in one cell, and keeps the first and the last `ok` of each cell.
fn thin_out(due: &mut Vec<(Time, Time)>, oks: &mut Vec<Time>, cell: Duration) {
    let cell_nanos = cell.as_nanos() as u64;
    let share_cell = |a: Time, b: Time| a.0 / cell_nanos == b.0 / cell_nanos;
    due.sort();
    due.dedup_by(|(later, later_done), (first, done)| {
        let is_merged = share_cell(*first, *later);
        if is_merged {
            *done = (*done).max(*later_done);
        }
        is_merged
    });
    oks.sort();
    *oks = oks.chunk_by(|a, b| share_cell(*a, *b)).flat_map(|cell| [cell[0], cell[cell.len() - 1]]).collect();
}

/// `due` has each operation's due time and, if it was `ok`, its completion time. `oks` has the
/// times of all `ok`s and the span's end. Both are sorted.
fn find_gaps(due: &[(Time, Time)], oks: &[Time], span: Span, min_gap: Duration) -> Vec<Span> {
    let mut gaps = Vec::new();
    let mut next_due = 0;
    let mut pending_until = Time::ZERO;
    let mut last_ok = span.start;
    for &ok in oks {
        while let Some(&(_, done)) = due.get(next_due).filter(|(at, _)| *at <= last_ok) {
            pending_until = pending_until.max(done);
            next_due += 1;
        }
        let start = match due.get(next_due) {
            _ if pending_until > last_ok => last_ok,
            Some(&(at, _)) => at,
            None => ok,
        };
        if ok - start >= min_gap {
            gaps.push(Span { start, end: ok });
        }
        last_ok = ok;
    }
    gaps
}

#[cfg(test)]
mod tests {
    use history::{Completion, Request};

    use super::*;

    #[test]
    fn a_stall_is_found_among_more_operations_than_are_held() {
        let stall = Span { start: Time(3_000_300_000), end: Time(3_050_300_000) };
        let operations = (0..1_200_000).map(|index| {
            let sent = Time(index * 10_000);
            let done = if stall.contains(sent) { stall.end } else { Time(sent.0 + 100) };
            Operation::new(0, Request::read(0), (sent, done), Completion::ok(1))
        });
        let gaps = Gaps::new(operations, Span { start: Time::ZERO, end: Time(12_000_000_000) });
        let [gap] = gaps.gaps[..] else { panic!("{:?}", gaps.gaps) };
        assert_eq!(gap.end, stall.end);
        assert!(gap.start.0.abs_diff(stall.start.0) < 2_000_000, "{gap:?}");
    }
}
