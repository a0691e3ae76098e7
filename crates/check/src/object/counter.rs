//! Checks counters: linearizable ones, Jepsen's bounds on reads, and convergent PN-counters.
//!
//! For increments by one without a result, linearizability is decided exactly in `O(n log n)`. Let
//! `p(1) <= p(2) <= ...` be the instants at which the counter grows. A read of `v` requires
//! `p(v) <= completion` and `p(v + 1) >= invocation`, so each `p(k)` has a window, whose ends grow
//! with `k`. If reads are monotonic, an order exists exactly if increments can be matched to
//! windows that they overlap, covering every `k` up to the greatest read and every acknowledged
//! increment. Earliest deadline first finds such a matching. Other amounts are checked by bounds,
//! then by search.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use history::object::{NEVER, NOTHING, ObjectAction, Objects};
use history::verdicts::sort::sort_nearly_sorted;
use history::verdicts::{AnomalyType, Limit, Options};

use super::model::Counter;
use super::search::decide as search;
use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A counter.
pub const LINEARIZABLE_COUNTER: Object = Object {
    name: "linearizable-counter",
    summary: "a read returns the sum of what was added, linearizably",
    exactness: Exactness::Exact,
    decide: linearizable,
};

/// Jepsen's `counter`.
pub const COUNTER: Object = Object {
    name: "counter",
    summary: "a read is at least what had been added before it began and at most what could have been before it ended (Jepsen's counter)",
    exactness: Exactness::Conditions,
    decide: |history, options| each_key(history, options, &check_bounds),
};

/// A counter that may lag. Only reads after all additions count: the final ones, if any are marked.
pub const PN_COUNTER: Object = Object {
    name: "pn-counter",
    summary: "a read after all additions is the sum of all acknowledged and some of the unknown ones",
    exactness: Exactness::Conditions,
    decide: |history, options| each_key(history, options, &|part| check_convergence(part, &options.limit)),
};

fn linearizable(history: &Objects, options: &Options) -> Findings {
    each_key(history, options, &|part| {
        let windows = IncrementWindows::from_key(part);
        let has_unit_increments = windows.is_some();
        if windows.is_some_and(IncrementWindows::are_matchable) {
            return Findings::default();
        }
        let mut findings = check_bounds(part);
        if findings.is_empty() && has_unit_increments {
            findings = check_monotonic_reads(part);
        }
        if !findings.is_empty() {
            return findings;
        }
        let amounts = part.possible(ObjectAction::Add).map(|(_, call)| call.argument);
        if amounts.map(|amount| i128::from(amount).abs()).sum::<i128>() > i128::from(i64::MAX) {
            findings.undecided("the additions may exceed 64 bits".to_string());
            return findings;
        }
        search(part, options, &Counter, false)
    })
}

/// Prefix sums of additions, in time order.
pub struct PrefixSums {
    times: Vec<u64>,
    /// `sums[i]` is the sum of the first `i` additions.
    sums: Vec<i128>,
}

impl PrefixSums {
    /// Sums up additions, given as (time, amount).
    pub fn from_additions<A: Copy + Into<i128>>(mut added: Vec<(u64, A)>) -> PrefixSums {
        sort_nearly_sorted(&mut added, |(time, _)| *time);
        let mut sums = vec![0];
        for (i, (_, amount)) in added.iter().enumerate() {
            sums.push(sums[i] + (*amount).into());
        }
        PrefixSums { times: added.into_iter().map(|(time, _)| time).collect(), sums }
    }

    /// The sum of the additions before `time`.
    pub fn before(&self, time: u64) -> i128 {
        self.sums[self.times.partition_point(|&at| at < time)]
    }

    /// The sum of the additions up to and including `time`.
    pub fn until(&self, time: u64) -> i128 {
        self.sums[self.times.partition_point(|&at| at <= time)]
    }
}

fn check_bounds(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let added = |sign: i64, completed: bool| {
        let adds = part.possible(ObjectAction::Add);
        let selected = adds.filter(|(_, call)| call.argument.signum() == sign && (call.is_ok() || !completed));
        let timed = selected.map(|(_, call)| (if completed { call.completed } else { call.invoked }, call.argument));
        PrefixSums::from_additions(timed.collect())
    };
    let incs_invoked = added(1, false);
    let incs_completed = added(1, true);
    let decs_invoked = added(-1, false);
    let decs_completed = added(-1, true);
    for (i, call) in part.succeeded(ObjectAction::Read).filter(|(_, call)| call.result != NOTHING) {
        let low = incs_completed.before(call.invoked) + decs_invoked.until(call.completed);
        let high = incs_invoked.until(call.completed) + decs_completed.before(call.invoked);
        let value = i128::from(call.result);
        if value < low {
            let because = format!("at least {low} had certainly been added before, and {value} was read");
            findings.add(AnomalyType::CounterTooLow, part.location(), because, [i]);
        } else if value > high {
            let because = format!("at most {high} can have been added by then, and {value} was read");
            findings.add(AnomalyType::CounterTooHigh, part.location(), because, [i]);
        }
    }
    findings
}

fn check_monotonic_reads(part: KeyHistory<'_>) -> Findings {
    let history = part.history;
    let mut findings = Findings::default();
    let mut reads: Vec<(i64, usize)> = part.succeeded(ObjectAction::Read).map(|(i, call)| (call.result, i)).collect();
    reads.sort_unstable();
    let mut latest: Option<(i64, usize)> = None;
    for (value, i) in reads {
        let call = &history.calls[i];
        if let Some((lower, read)) = latest.filter(|(_, read)| call.completed < history.calls[*read].invoked) {
            let because = format!("the counter only grows, but {value} had been read before the read of {lower} began");
            findings.add(AnomalyType::CounterWentBack, part.location(), because, [i, read]);
            return findings;
        }
        if latest.is_none_or(|(_, read)| history.calls[read].invoked < call.invoked) {
            latest = Some((value, i));
        }
    }
    findings
}

/// The window of each instant at which the counter grows.
struct IncrementWindows {
    /// The bounds for `k` from 1, and one entry for everything beyond the greatest value read.
    earliest: Vec<u64>,
    latest: Vec<u64>,
    /// The invocation and completion of each increment; an unknown outcome never completes.
    adds: Vec<(u64, u64)>,
}

impl IncrementWindows {
    /// `None`: not all increments are by one, or a read is impossible.
    fn from_key(part: KeyHistory<'_>) -> Option<IncrementWindows> {
        let mut began = vec![0; 2];
        let mut ended = vec![NEVER; 2];
        let mut adds = Vec::with_capacity(part.indices.len() / 2);
        for (_, call) in part.happened() {
            match call.action {
                ObjectAction::Add if call.argument == 1 && call.result == NOTHING => {
                    adds.push((call.invoked, if call.is_ok() { call.completed } else { NEVER }));
                }
                ObjectAction::Read if !call.is_ok() => {}
                ObjectAction::Read => {
                    let value = usize::try_from(call.result).ok().filter(|value| *value <= part.indices.len())?;
                    if value + 2 > began.len() {
                        began.resize(value + 2, 0);
                        ended.resize(value + 2, NEVER);
                    }
                    began[value + 1] = call.invoked.max(began[value + 1]);
                    ended[value] = call.completed.min(ended[value]);
                }
                _ => return None,
            }
        }
        for k in 1..began.len() {
            began[k] = began[k].max(began[k - 1]);
        }
        for k in (1..ended.len()).rev() {
            ended[k - 1] = ended[k - 1].min(ended[k]);
        }
        Some(IncrementWindows { earliest: began, latest: ended, adds })
    }

    /// Whether no window is empty and each gets an increment, earliest deadline first.
    fn are_matchable(self) -> bool {
        let IncrementWindows { earliest, latest, adds } = self;
        let last = earliest.len() - 1;
        let mut adds = adds.into_iter().peekable();
        let mut waiting = BinaryHeap::new();
        for k in 1..last {
            while let Some((_, completed)) = adds.next_if(|(invoked, _)| *invoked <= latest[k]) {
                waiting.push(Reverse(completed));
            }
            let next = waiting.pop();
            if earliest[k] > latest[k] || next.is_none_or(|Reverse(completed)| completed < earliest[k]) {
                return false;
            }
        }
        let unmatched = waiting.into_iter().map(|Reverse(completed)| completed);
        unmatched.chain(adds.map(|(_, completed)| completed)).all(|completed| completed >= earliest[last])
    }
}

/// The maximum number of ranges of possible sums; beyond it only the bounds are checked.
const MAX_SUM_RANGES: usize = 1 << 16;

/// The possible sums, as ascending inclusive ranges with gaps between them.
struct PossibleSums(Vec<(i128, i128)>);

impl PossibleSums {
    /// The sums after an addition that may or may not have happened.
    fn with_unknown(self, amount: i128) -> PossibleSums {
        let shifted = self.0.iter().map(|(low, high)| (low + amount, high + amount));
        let mut ranges: Vec<(i128, i128)> = self.0.iter().copied().chain(shifted).collect();
        // The stable sort merges the two sorted halves in linear time.
        ranges.sort();
        ranges.dedup_by(|next, last| {
            let touches = next.0 <= last.1 + 1;
            if touches {
                last.1 = last.1.max(next.1);
            }
            touches
        });
        PossibleSums(ranges)
    }

    fn contains(&self, sum: i128) -> bool {
        let index = self.0.partition_point(|(_, high)| *high < sum);
        self.0.get(index).is_some_and(|(low, _)| *low <= sum)
    }
}

fn check_convergence(part: KeyHistory<'_>, limit: &Limit) -> Findings {
    let mut findings = Findings::default();
    let acknowledged = || part.succeeded(ObjectAction::Add).map(|(_, call)| call);
    let quiescent_from = acknowledged().map(|call| call.completed).max().unwrap_or(0);
    // A read that merely follows the last addition may still lag, if there are marked final reads.
    let quiescent_from = quiescent_from.max(part.history.settled.unwrap_or(0));
    let certain: i128 = acknowledged().map(|call| i128::from(call.argument)).sum();
    let mut sums = Some(PossibleSums(vec![(certain, certain)]));
    let mut low = certain;
    let mut high = certain;
    for (_, call) in part.possible(ObjectAction::Add).filter(|(_, call)| !call.is_ok()) {
        let amount = i128::from(call.argument);
        low += amount.min(0);
        high += amount.max(0);
        let grown = sums.map(|sums| sums.with_unknown(amount));
        sums = grown.filter(|sums| sums.0.len() <= MAX_SUM_RANGES && limit.exceeded().is_none());
    }
    for (i, call) in part.succeeded(ObjectAction::Read).filter(|(_, call)| call.invoked >= quiescent_from) {
        let value = i128::from(call.result);
        let possible = sums.as_ref().map_or((low..=high).contains(&value), |sums| sums.contains(value));
        if !possible {
            let because = format!(
                "all acknowledged additions make {certain}, and {value} cannot come of it and the unknown ones"
            );
            findings.add(AnomalyType::WrongSum, part.location(), because, [i]);
        }
    }
    findings
}
