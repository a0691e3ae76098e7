//! Checks files that are written under leased locks with fencing tokens. `O(n log n)`; exact if
//! each holder writes sequentially.
//!
//! A lease can pass to the next holder without a release, so mutual exclusion is not observable.
//! Fencing guarantees that tokens grow, and that a write is accepted only with the latest token. So
//! tokens order all acquires and writes, and each read is between the write that it saw and the next.
//! That order respects real time unless some operation ended before an earlier one in the order
//! began; for intervals, checking pairs suffices.
//!
//! An acquire with unknown outcome gave no token. A write with unknown outcome counts only if read.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::words::client;
use history::object::{Call, NOTHING, ObjectAction, Objects};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{AnomalyType, Options};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A file and its lock.
pub const GUARDED_FILE: Object = Object {
    name: "guarded-file",
    summary: "every holder of a lock has a greater token, only the last holder writes, and a read sees the last write",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

/// An operation and its position in the order. Equal positions may come in any order.
#[derive(Clone, Copy)]
struct OrderedCall<'a> {
    position: (i64, u64),
    at: usize,
    call: &'a Call,
}

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let acquires = part.succeeded(ObjectAction::Acquire);
    let acquires: Vec<OrderedCall<'_>> =
        acquires.map(|(at, call)| OrderedCall { position: (call.result, 0), at, call }).collect();
    let reads: Vec<(usize, &Call)> = part.succeeded(ObjectAction::Read).collect();
    let Some(writes) = writes_in_order(part, &reads, &mut findings) else { return findings };
    check_unique_tokens(part, &acquires, &mut findings);
    let accepted = acquires.iter().copied().chain(writes.values().copied()).collect();
    let disorder = real_time_violation(accepted, None);
    if let Some((early, late)) = disorder {
        report_order(part, &acquires, early, late, &mut findings);
    }
    let mut seen: Vec<OrderedCall<'_>> = writes.values().copied().collect();
    for (at, call) in reads {
        match writes.get(&call.result) {
            // After its write, and before the next.
            Some(write) => seen.push(OrderedCall { position: (write.position.0, write.position.1 + 1), at, call }),
            None if call.result == NOTHING => seen.push(OrderedCall { position: (i64::MIN, 0), at, call }),
            None => {
                let because = format!("{} was read, but no write of it was taken", part.history.show(call.result));
                findings.add(AnomalyType::PhantomRead, part.location(), because, [at]);
            }
        }
    }
    // A write that is too late for its token has been reported.
    let is_new = |(early, late): &(OrderedCall<'_>, OrderedCall<'_>)| {
        disorder.is_none() || early.call.action == ObjectAction::Read || is_from_future(&writes, *late)
    };
    if let Some((early, late)) = real_time_violation(seen.clone(), None).filter(is_new) {
        report_read(part, &acquires, &writes, early, late, &mut findings);
    } else if disorder.is_none() {
        seen.retain(|placed| placed.call.action == ObjectAction::Read);
        check_reads_against_acquires(part, &acquires, &writes, &seen, &mut findings);
    }
    findings
}

/// A read follows the acquires before its write, and precedes those after the next write.
fn check_reads_against_acquires(
    part: KeyHistory<'_>,
    acquires: &[OrderedCall<'_>],
    writes: &BTreeMap<i64, OrderedCall<'_>>,
    reads: &[OrderedCall<'_>],
    findings: &mut Findings,
) {
    let name = |placed: OrderedCall<'_>| client(&part.history.labels, placed.call.process);
    let show = |value| part.history.show(value);
    let order = Some([ObjectAction::Acquire, ObjectAction::Read]);
    if let Some((acquire, read)) = real_time_violation([acquires, reads].concat(), order) {
        let write = writes[&read.call.result];
        let [token, value, newer] = [acquire, read, write].map(|placed| show(placed.call.result));
        let own = name(acquire);
        let other = name(read);
        let because =
            format!("{own} was given token {token} after {other} had read {value}, written with token {newer}");
        return findings.add(
            AnomalyType::TokenDidNotGrow,
            part.location(),
            because,
            BTreeSet::from([acquire.at, read.at, write.at]),
        );
    }
    let by_position = BTreeMap::from_iter(writes.values().map(|write| (write.position, *write)));
    let next_write = |read: &OrderedCall<'_>| by_position.range(read.position..).next();
    let latest = reads.iter().filter_map(|read| Some(OrderedCall { position: *next_write(read)?.0, ..*read }));
    let order = Some([ObjectAction::Read, ObjectAction::Acquire]);
    if let Some((read, acquire)) = real_time_violation(latest.chain(acquires.iter().copied()).collect(), order) {
        let next = by_position[&read.position];
        let [old, token, new] = [read.call.result, acquire.call.result, next.call.argument].map(show);
        let own = name(read);
        let other = name(acquire);
        let because =
            format!("{own} read {old} after {other} had been given token {token}, and so after the write of {new}");
        let evidence = reads.iter().find(|it| !next.call.is_ok() && it.call.result == next.call.argument);
        let witness = [&read, &acquire, &next].into_iter().chain(writes.get(&read.call.result)).chain(evidence);
        findings.add(
            AnomalyType::StaleRead,
            part.location(),
            because,
            BTreeSet::from_iter(witness.map(|placed| placed.at)),
        );
    }
}

/// The accepted writes by value, ordered by token and invocation. `None`: the order is unknown.
fn writes_in_order<'a>(
    part: KeyHistory<'a>,
    reads: &[(usize, &Call)],
    findings: &mut Findings,
) -> Option<BTreeMap<i64, OrderedCall<'a>>> {
    let read: BTreeSet<i64> = reads.iter().map(|(_, call)| call.result).collect();
    let is_accepted = |call: &Call| call.is_ok() || read.contains(&call.argument);
    let mut writes: Vec<_> = part.possible(ObjectAction::Write).filter(|(_, call)| is_accepted(call)).collect();
    sort_by_key(&mut writes, |(_, call)| (call.result, call.invoked));
    let overlap =
        |pair: &&[(usize, &Call)]| pair[0].1.result == pair[1].1.result && pair[0].1.completed > pair[1].1.invoked;
    let unordered = writes.windows(2).find(overlap).map(|pair| pair[0].1.result);
    let ordered = |(order, (at, call)): (u64, (usize, &'a Call))| {
        (call.argument, OrderedCall { position: (call.result, 2 * order), at, call })
    };
    let placed: BTreeMap<i64, OrderedCall<'a>> = (1..).zip(writes.iter().copied()).map(ordered).collect();
    if writes.first().is_some_and(|(_, call)| call.result == NOTHING) {
        findings.undecided(format!("a write does not say its token, {}", part.location()));
        return None;
    }
    if let Some(token) = unordered {
        let token = part.history.show(token);
        findings.undecided(format!("the holder of token {token} writes several things at a time, {}", part.location()));
        return None;
    }
    if placed.len() < writes.len() {
        findings.undecided(format!("a value is written twice, {}", part.location()));
        return None;
    }
    Some(placed)
}

fn check_unique_tokens(part: KeyHistory<'_>, acquires: &[OrderedCall<'_>], findings: &mut Findings) {
    let mut first: BTreeMap<i64, usize> = BTreeMap::new();
    for acquire in acquires {
        let earlier = *first.entry(acquire.call.result).or_insert(acquire.at);
        if earlier != acquire.at {
            let token = part.history.show(acquire.call.result);
            let because = format!("two holders were given token {token}");
            return findings.add(AnomalyType::TokenGivenTwice, part.location(), because, [earlier, acquire.at]);
        }
    }
}

/// The first pair that violates real time: the earliest operation invoked after a later one ended.
/// `actions`: those that the earlier and the later one must have.
fn real_time_violation(
    mut calls: Vec<OrderedCall<'_>>,
    actions: Option<[ObjectAction; 2]>,
) -> Option<(OrderedCall<'_>, OrderedCall<'_>)> {
    let fits =
        |placed: &OrderedCall<'_>, side: usize| actions.is_none_or(|actions| placed.call.action == actions[side]);
    sort_by_key(&mut calls, |placed| std::cmp::Reverse(placed.position));
    let mut pair: Option<(OrderedCall<'_>, OrderedCall<'_>)> = None;
    let mut earliest: Option<OrderedCall<'_>> = None;
    for group in calls.chunk_by(|a, b| a.position == b.position) {
        for &placed in group.iter().filter(|placed| fits(placed, 0)) {
            if let Some(later) = earliest
                && later.call.completed < placed.call.invoked
                && pair.is_none_or(|(early, _)| placed.call.invoked < early.call.invoked)
            {
                pair = Some((placed, later));
            }
        }
        let later = group.iter().copied().filter(|placed| fits(placed, 1));
        earliest = later.chain(earliest).min_by_key(|placed| placed.call.completed);
    }
    pair
}

/// The acquire that issued an operation's token, which a witness needs.
fn acquire_of(acquires: &[OrderedCall<'_>], operation: &Call) -> Option<usize> {
    acquires.iter().find(|acquire| acquire.call.result == operation.result).map(|acquire| acquire.at)
}

/// Reports acquires and writes that contradict the order of their tokens.
fn report_order(
    part: KeyHistory<'_>,
    acquires: &[OrderedCall<'_>],
    early: OrderedCall<'_>,
    late: OrderedCall<'_>,
    findings: &mut Findings,
) {
    let [name, other] = [early, late].map(|placed| client(&part.history.labels, placed.call.process));
    let [token, newer] = [early, late].map(|placed| part.history.show(placed.call.result));
    let verb = if late.call.action == ObjectAction::Acquire { "been given" } else { "written with" };
    let (kind, because) = if early.call.action == ObjectAction::Write {
        let value = part.history.show(early.call.argument);
        let because =
            format!("{name} wrote {value} with token {token} after {other} had {verb} token {newer}, and it was taken");
        (AnomalyType::LateWrite, because)
    } else {
        (AnomalyType::TokenDidNotGrow, format!("{name} was given token {token} after {other} had {verb} token {newer}"))
    };
    let witness: BTreeSet<usize> = [early.at, late.at].into_iter().chain(acquire_of(acquires, late.call)).collect();
    findings.add(kind, part.location(), because, witness);
}

/// Whether it is a read that ended before the write of its value began.
fn is_from_future(writes: &BTreeMap<i64, OrderedCall<'_>>, OrderedCall { call, .. }: OrderedCall<'_>) -> bool {
    call.action == ObjectAction::Read
        && writes.get(&call.result).is_some_and(|write| call.completed < write.call.invoked)
}

/// Reports reads that contradict the order of the writes.
fn report_read(
    part: KeyHistory<'_>,
    acquires: &[OrderedCall<'_>],
    writes: &BTreeMap<i64, OrderedCall<'_>>,
    early: OrderedCall<'_>,
    late: OrderedCall<'_>,
    findings: &mut Findings,
) {
    let reads = |placed: OrderedCall<'_>| placed.call.action == ObjectAction::Read;
    let value = |placed: OrderedCall<'_>| if reads(placed) { placed.call.result } else { placed.call.argument };
    let [own, other] = [early, late].map(|placed| client(&part.history.labels, placed.call.process));
    let [old, new] = [early, late].map(|placed| part.history.show(value(placed)));
    let sources: Vec<OrderedCall<'_>> =
        [early, late].iter().filter_map(|placed| writes.get(&value(*placed)).copied()).collect();
    let grants = sources.iter().filter_map(|write| acquire_of(acquires, write.call));
    let witness: BTreeSet<usize> =
        [early.at, late.at].into_iter().chain(sources.iter().map(|write| write.at)).chain(grants).collect();
    if reads(early)
        && let Some(because) = late_write_reason(part, writes, value(early), value(late))
    {
        return findings.add(AnomalyType::LateWrite, part.location(), format!("{because}: {own} read it"), witness);
    }
    let (kind, because) = match (reads(early), reads(late)) {
        (true, true) => {
            (AnomalyType::StaleRead, format!("{own} read {old} after {other} had read {new}, which was written later"))
        }
        (true, false) => (AnomalyType::StaleRead, format!("{own} read {old} after {other} had written {new} over it")),
        (false, _) if is_from_future(writes, late) => {
            (AnomalyType::ReadFromTheFuture, format!("{other} read {new} before it was written"))
        }
        (false, _) => (
            AnomalyType::LateWrite,
            format!("{own} wrote {old} after {other} had read {new} of a later holder, and it was taken"),
        ),
    };
    findings.add(kind, part.location(), because, witness);
}

/// Explains a stale value by its write still being open when the next holder had written.
fn late_write_reason(
    part: KeyHistory<'_>,
    writes: &BTreeMap<i64, OrderedCall<'_>>,
    old: i64,
    new: i64,
) -> Option<String> {
    let late = writes.get(&old)?.call;
    let next = writes.get(&new)?.call;
    if next.completed >= late.completed || late.result >= next.result {
        return None;
    }
    let [former, holder] = [late, next].map(|write| client(&part.history.labels, write.process));
    let [token, greater] = [late, next].map(|write| part.history.show(write.result));
    let [old, new] = [old, new].map(|value| part.history.show(value));
    Some(format!(
        "{former} wrote {old} with token {token}, which was taken after {holder} had written {new} with token {greater}"
    ))
}
