//! Brute-force definitions and history generators for the workloads that are checked by invariants:
//! banks, logs, at-least-once queues, unique ids, long forks and PN-counters.

use base::Rng;
use history::Outcome;
use history::object::{Call, KEEPS_POSITIONS, NOTHING, ObjectAction, Objects, SUBSCRIBES};

pub(crate) fn ok_calls(history: &Objects, action: ObjectAction) -> Vec<&Call> {
    history.calls.iter().filter(|call| call.action == action && call.outcome == Outcome::Ok).collect()
}

/// The calls of `action` that may have taken effect: `ok` or indeterminate.
pub(crate) fn possible_calls(history: &Objects, action: ObjectAction) -> impl Iterator<Item = &Call> {
    history.calls.iter().filter(move |call| call.action == action && call.outcome != Outcome::Fail)
}

/// Whether every read has all balances, none is negative, and all reads have the same total.
pub fn bank(history: &Objects) -> bool {
    let balances = |read: &Call| -> Vec<i64> { history.list(read).chunks(2).map(|account| account[1]).collect() };
    let reads: Vec<Vec<i64>> = ok_calls(history, ObjectAction::Read).into_iter().map(balances).collect();
    let total = |read: &Vec<i64>| read.iter().sum::<i64>();
    let is_non_negative = |read: &Vec<i64>| read.iter().all(|balance| *balance >= 0);
    // A missing balance is `NOTHING`, which is negative.
    reads.iter().all(is_non_negative) && reads.iter().all(|a| reads.iter().all(|b| total(a) == total(b)))
}

/// Whether no two requests were given one id.
pub fn unique_ids(history: &Objects) -> bool {
    let generated = ok_calls(history, ObjectAction::Generate);
    (0..generated.len()).all(|i| (0..i).all(|j| generated[i].result != generated[j].result))
}

/// Whether there is no long fork: two reads of the same keys that each see a write the other
/// misses.
pub fn long_fork(history: &Objects) -> bool {
    let reads = ok_calls(history, ObjectAction::Transact).into_iter().map(|call| history.list(call));
    let reads: Vec<&[i64]> = reads.filter(|list| list.chunks(3).all(|access| access[0] == 0)).collect();
    let sees = |read: &[i64], key: i64| read.chunks(3).any(|access| access[1] == key && access[2] != NOTHING);
    let keys = |read: &[i64]| -> Vec<i64> { read.chunks(3).map(|access| access[1]).collect() };
    let same_keys = |a: &[i64], b: &[i64]| {
        keys(a).iter().all(|key| keys(b).contains(key)) && keys(b).iter().all(|key| keys(a).contains(key))
    };
    let sees_more = |a: &[i64], b: &[i64]| keys(a).iter().any(|key| sees(a, *key) && !sees(b, *key));
    let forked = |a: &[i64], b: &[i64]| same_keys(a, b) && sees_more(a, b) && sees_more(b, a);
    reads.iter().all(|a| reads.iter().all(|b| !forked(a, b)))
}

/// The operations that returned a value.
fn deliveries(history: &Objects, value: i64) -> Vec<&Call> {
    let delivers = |call: &&Call| match call.action {
        ObjectAction::Dequeue => call.outcome == Outcome::Ok && call.result == value,
        ObjectAction::Drain => history.list(call).contains(&value),
        _ => false,
    };
    history.calls.iter().filter(delivers).collect()
}

/// Whether every acknowledged value was delivered, and every delivered value was enqueued.
pub fn total_queue(history: &Objects) -> bool {
    let is_delivered = |call: &&Call| !deliveries(history, call.argument).is_empty();
    let was_enqueued = |value: i64| possible_calls(history, ObjectAction::Enqueue).any(|call| call.argument == value);
    let dequeued =
        ok_calls(history, ObjectAction::Dequeue).into_iter().map(|call| call.result).filter(|value| *value != NOTHING);
    let drained =
        ok_calls(history, ObjectAction::Drain).into_iter().flat_map(|call| history.list(call).iter().copied());
    ok_calls(history, ObjectAction::Enqueue).iter().all(is_delivered) && dequeued.chain(drained).all(was_enqueued)
}

/// [`total_queue`], and each producer's values are first delivered in the order of sending.
pub fn at_least_once(history: &Objects) -> bool {
    let sent = ok_calls(history, ObjectAction::Enqueue);
    let is_enqueued_once = |call: &Call| {
        history.calls.iter().filter(|c| c.action == ObjectAction::Enqueue && c.argument == call.argument).count() == 1
    };
    let reordered = |a: &Call, b: &Call| {
        let a_deliveries = deliveries(history, a.argument);
        let b_deliveries = deliveries(history, b.argument);
        let overtakes_a = |of_b: &&Call| a_deliveries.iter().all(|of_a| of_b.completed < of_a.invoked);
        a.process == b.process
            && a.invoked < b.invoked
            && !a_deliveries.is_empty()
            && b_deliveries.iter().any(overtakes_a)
    };
    let sent: Vec<&Call> = sent.into_iter().filter(|call| is_enqueued_once(call)).collect();
    total_queue(history) && sent.iter().all(|a| sent.iter().all(|b| !reordered(a, b)))
}

/// Whether every final read is the sum of the acknowledged additions and some of the indeterminate
/// ones.
pub fn pn_counter(history: &Objects) -> bool {
    let acknowledged = ok_calls(history, ObjectAction::Add);
    let indeterminate: Vec<&Call> =
        possible_calls(history, ObjectAction::Add).filter(|call| call.outcome == Outcome::Info).collect();
    let sum: i64 = acknowledged.iter().map(|call| call.argument).sum();
    let is_possible = |value: i64| {
        (0..1u32 << indeterminate.len()).any(|subset| {
            let contribution = |(i, call): (usize, &&Call)| if subset >> i & 1 == 1 { call.argument } else { 0 };
            value == sum + indeterminate.iter().enumerate().map(contribution).sum::<i64>()
        })
    };
    let is_final = |read: &&Call| acknowledged.iter().all(|add| add.completed <= read.invoked);
    ok_calls(history, ObjectAction::Read).into_iter().filter(is_final).all(|read| is_possible(read.result))
}

/// A record that an operation sent or polled, or a rebalance of `log`.
#[derive(Clone, Copy)]
struct Record {
    /// The index of the operation in the history.
    op: usize,
    log: i64,
    offset: i64,
    value: i64,
}

// The kinds of micro-operation, each stored as `[kind, log, offset, value]`.
const SEND: i64 = 0;
const POLL: i64 = 1;
const REBALANCE: i64 = 2;

fn records(history: &Objects, kind: i64) -> Vec<Record> {
    let records_of_call = |(op, call): (usize, &Call)| -> Vec<Record> {
        let parts = history.list(call).chunks(4).filter(|part| part[0] == kind);
        parts.map(|part| Record { op, log: part[1], offset: part[2], value: part[3] }).collect()
    };
    history
        .calls
        .iter()
        .enumerate()
        .filter(|(_, call)| call.action == ObjectAction::Log)
        .flat_map(records_of_call)
        .collect()
}

/// Whether offsets and values map one to one, polled records were committed earlier, no committed
/// record below a polled offset is lost, and each process's sends and polls are monotonic, polls
/// without gaps. Values must be unique.
pub fn log(history: &Objects) -> bool {
    let calls = &history.calls;
    let sends = records(history, SEND);
    let polls = records(history, POLL);
    let same_message = |a: &Record, b: &Record| (a.log, a.value) == (b.log, b.value);
    let polled_from = |reader: usize, sender: usize| {
        polls
            .iter()
            .any(|poll| poll.op == reader && sends.iter().any(|send| send.op == sender && same_message(send, poll)))
    };
    let ops = || 0..calls.len();
    let committed = |index: usize| {
        calls[index].is_ok()
            || calls[index].may_have_happened() && ops().any(|by| calls[by].is_ok() && polled_from(by, index))
    };
    let mut with_offsets: Vec<Record> = sends.iter().filter(|send| committed(send.op)).chain(&polls).copied().collect();
    with_offsets.retain(|record| record.offset != NOTHING);
    let fill_in_offset = |send: &Record| {
        Some(Record { offset: with_offsets.iter().find(|record| same_message(record, send))?.offset, ..*send })
    };
    let committed_sends: Vec<Record> =
        sends.iter().filter(|send| committed(send.op)).filter_map(fill_in_offset).collect();
    let is_one_to_one = |a: &Record, b: &Record| a.log != b.log || (a.offset == b.offset) == (a.value == b.value);
    let was_sent =
        |poll: &Record| sends.iter().any(|send| same_message(send, poll) && calls[send.op].may_have_happened());
    let is_not_lost = |send: &Record| {
        let later_offset_polled =
            polls.iter().any(|poll| calls[poll.op].is_ok() && poll.log == send.log && send.offset < poll.offset);
        !later_offset_polled || polls.iter().any(|poll| calls[poll.op].may_have_happened() && same_message(poll, send))
    };
    let send_is_monotonic = |(index, send): (usize, &Record)| {
        let previous = committed_sends[..index]
            .iter()
            .rfind(|record| record.log == send.log && calls[record.op].process == calls[send.op].process);
        previous.is_none_or(|previous| {
            previous.offset < send.offset || previous.op != send.op && !calls[previous.op].is_ok()
        })
    };
    let poll_is_contiguous = |(index, poll): (usize, &Record)| {
        let skips_record = |after: i64| {
            with_offsets
                .iter()
                .any(|record| record.log == poll.log && after < record.offset && record.offset < poll.offset)
        };
        previous_offset(history, &polls[..index], poll)
            .is_none_or(|previous| previous < poll.offset && !skips_record(previous))
    };
    // Topological sort: what remains is in or behind a cycle.
    let mut unsorted: Vec<usize> = ops().filter(|index| calls[*index].may_have_happened()).collect();
    let depends_on = |a: usize, b: usize| (committed(a) && polled_from(a, b)) || calls[b].completed < calls[a].invoked;
    while let Some(first) = unsorted.iter().position(|&a| unsorted.iter().all(|&b| !depends_on(a, b))) {
        unsorted.remove(first);
    }
    unsorted.is_empty()
        && ops().all(|index| !polled_from(index, index))
        && with_offsets.iter().all(|a| with_offsets.iter().all(|b| is_one_to_one(a, b)))
        && polls.iter().filter(|poll| calls[poll.op].is_ok()).all(was_sent)
        && committed_sends.iter().all(is_not_lost)
        && committed_sends.iter().enumerate().all(send_is_monotonic)
        && polls.iter().enumerate().all(poll_is_contiguous)
}

/// The acknowledged records that nobody has polled, and the operations that reach themselves by "has sent a
/// record before one of". The history must be a valid one of [`log`].
pub fn log_remarks(history: &Objects) -> (usize, usize) {
    let calls = &history.calls;
    let sends = records(history, SEND);
    let polls = records(history, POLL);
    let polls_of =
        |send: &Record| Vec::from_iter(polls.iter().filter(|it| (it.log, it.value) == (send.log, send.value)));
    let unseen = sends.iter().filter(|send| calls[send.op].is_ok() && polls_of(send).is_empty()).count();
    let is_polled = |send: &Record| polls_of(send).iter().any(|poll| calls[poll.op].is_ok());
    let committed = |op: usize| calls[op].is_ok() || sends.iter().any(|send| send.op == op && is_polled(send));
    let offset = |send: &Record| {
        if !committed(send.op) {
            return None;
        }
        if send.offset == NOTHING { polls_of(send).first().map(|poll| poll.offset) } else { Some(send.offset) }
    };
    let mut reaches = vec![vec![false; calls.len()]; calls.len()];
    for (a, b) in sends.iter().flat_map(|a| sends.iter().map(move |b| (a, b))) {
        reaches[a.op][b.op] |= a.op != b.op && a.log == b.log && offset(a).is_some() && offset(a) < offset(b);
    }
    let ops = || 0..calls.len();
    for via in ops() {
        for (from, to) in ops().flat_map(|from| ops().map(move |to| (from, to))) {
            reaches[from][to] |= reaches[from][via] && reaches[via][to];
        }
    }
    (unseen, ops().filter(|op| reaches[*op][*op]).count())
}

/// The offset of the consumer's previous record in the same log, which `poll` must follow. `None`
/// if there is none, or if an assignment or a rebalance may have moved the consumer since.
fn previous_offset(history: &Objects, earlier: &[Record], poll: &Record) -> Option<i64> {
    let calls = &history.calls;
    let rebalances = records(history, REBALANCE);
    let same_process = |op: &usize| calls[*op].process == calls[poll.op].process;
    let advances_consumer = |record: &&Record| {
        record.log == poll.log && same_process(&record.op) && (record.op == poll.op || calls[record.op].is_ok())
    };
    let previous = earlier.iter().rfind(advances_consumer)?;
    let assigns = |op: &usize| calls[*op].action == ObjectAction::Assign && calls[*op].may_have_happened();
    let subscribes = |op: usize| calls[op].argument == SUBSCRIBES;
    let last_assignment =
        (0..previous.op).filter(same_process).filter(assigns).rfind(|op| calls[*op].is_ok() || subscribes(*op));
    let keeps_position =
        |op: usize| calls[op].argument == KEEPS_POSITIONS && history.list(&calls[op]).contains(&poll.log);
    let may_move_consumer = |op: usize| calls[op].outcome == Outcome::Info || assigns(&op) && !keeps_position(op);
    let is_rebalanced = |op: usize| rebalances.iter().any(|record| (record.op, record.log) == (op, poll.log));
    let may_have_moved = previous.op != poll.op
        && (last_assignment.is_some_and(subscribes)
            || (previous.op..poll.op).filter(same_process).any(may_move_consumer));
    (!may_have_moved && !(previous.op..=poll.op).filter(same_process).any(is_rebalanced)).then_some(previous.offset)
}

/// A few reads of two accounts with a total of ten, some of them falsified.
pub fn random_bank(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    for at in 0..rng.within(2..=5) {
        let first = rng.below(11) as i64;
        let mut a = first;
        let b = 10 - first;
        match rng.below(20) {
            0 => a = NOTHING,
            1 => a -= 12,
            2 => a += 1,
            _ => {}
        }
        let mut call = Call::new(rng.below(3) as u32, ObjectAction::Read, at * 2, at * 2 + 1);
        call.outcome = if rng.chance(0.15) { Outcome::Info } else { Outcome::Ok };
        history.push(call, &[1, a, 2, b]);
    }
    history
}

/// Requests for ids, of which few are equal.
pub fn random_ids(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    for at in 0..rng.within(2..=6) {
        let mut call = Call::new(rng.below(3) as u32, ObjectAction::Generate, at * 2, at * 2 + 1);
        call.result = if rng.chance(0.1) { NOTHING } else { rng.below(20) as i64 };
        call.outcome = *rng.pick(&[Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail]);
        history.push(call, &[]);
    }
    history
}

/// Reads of one of two groups of keys. Later reads see more, and some are falsified.
pub fn random_forks(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    for at in 0..rng.within(2..=6) {
        let group = rng.below(2) as i64 * 10;
        let mut list = Vec::new();
        for key in 1..=3 {
            let seen = (key as u64) <= at / 2;
            let value = if seen != rng.chance(0.06) { key } else { NOTHING };
            list.extend([i64::from(rng.chance(0.02)), group + key, value]);
        }
        let mut call = Call::new(rng.below(3) as u32, ObjectAction::Transact, at * 2, at * 2 + 1);
        call.outcome = if rng.chance(0.1) { Outcome::Info } else { Outcome::Ok };
        history.push(call, &list);
    }
    history
}

/// A few enqueues, dequeues with duplicates and reordering, and a final drain with losses.
pub fn random_deliveries(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    let count = rng.within(1..=5) as i64;
    let mut queued = Vec::new();
    for value in 1..=count {
        let at = value as u64 * 4;
        let mut call = Call::new(rng.below(2) as u32, ObjectAction::Enqueue, at, at + rng.below(4));
        call.argument = value;
        call.outcome = *rng.pick(&[Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail]);
        if call.outcome == Outcome::Ok || rng.chance(0.3) {
            queued.push(value);
        }
        history.push(call, &[]);
    }
    let mut at = 30;
    for _ in 0..rng.within(0..=4) {
        let begin = at + rng.below(4);
        let mut call = Call::new(2 + rng.below(2) as u32, ObjectAction::Dequeue, begin, begin + rng.below(6));
        call.result = if queued.is_empty() { NOTHING } else { queued[rng.below(queued.len().min(2) as u64) as usize] };
        if rng.chance(0.8) {
            queued.retain(|value| *value != call.result);
        }
        history.push(call, &[]);
        at += rng.below(6);
    }
    queued.retain(|_| !rng.chance(0.05));
    history.push(Call::new(4, ObjectAction::Drain, 60, 70), &queued);
    history.sort();
    history
}

/// Additions, and concurrent and final reads, some of them falsified.
pub fn random_sums(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    let mut sum = 0;
    for at in 0..rng.within(1..=5) {
        let mut call = Call::new(rng.below(3) as u32, ObjectAction::Add, at * 3, at * 3 + rng.below(6));
        call.argument = rng.below(9) as i64 - 4;
        call.outcome = *rng.pick(&[Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail]);
        let applied = call.outcome == Outcome::Ok || (call.outcome == Outcome::Info && rng.chance(0.5));
        sum += if applied { call.argument } else { 0 };
        history.push(call, &[]);
    }
    for _ in 0..rng.within(1..=3) {
        let at = rng.within(8..=30);
        let mut call = Call::new(3, ObjectAction::Read, at, at + 2);
        call.result = sum + if rng.chance(0.15) { rng.below(7) as i64 - 3 } else { 0 };
        history.push(call, &[]);
    }
    history.sort();
    history
}

/// Transactions of two processes on two logs, with assignments, rebalances and falsified results.
/// Their steps interleave, so that some poll uncommitted records.
pub fn random_logs(rng: &mut Rng) -> Objects {
    let outcomes = [Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail];
    let mut operations: Vec<(Call, Vec<i64>)> = Vec::new();
    let mut logs: [Vec<i64>; 2] = [Vec::new(), Vec::new()];
    let mut positions = [[0_usize; 2]; 2];
    let mut open_transaction = [None; 2];
    for i in 0..rng.within(2..=12) {
        let log = rng.below(2) as usize;
        let process = rng.below(2) as usize;
        let mut call = Call::new(process as u32, ObjectAction::Log, i * 2, i * 2 + 1);
        call.outcome = *rng.pick(&outcomes);
        if rng.chance(0.12) {
            let argument = *rng.pick(&[NOTHING, SUBSCRIBES, KEEPS_POSITIONS]);
            operations.push((Call { action: ObjectAction::Assign, argument, ..call }, vec![log as i64]));
            open_transaction[process] = None;
            continue;
        }
        let index = open_transaction[process].filter(|_| rng.chance(0.4)).unwrap_or(operations.len());
        operations.extend((index == operations.len()).then_some((call, Vec::new())));
        open_transaction[process] = Some(index);
        let (call, list) = &mut operations[index];
        // A transaction may claim to have ended before its last step.
        if rng.chance(0.8) {
            call.completed = i * 2 + 1;
        }
        if rng.chance(0.5) {
            let value = i as i64 + 1;
            let offset = logs[log].len() as i64;
            if call.is_ok() || rng.chance(if call.may_have_happened() { 0.5 } else { 0.1 }) {
                logs[log].push(value);
            }
            let offset_error = i64::from(rng.chance(0.04));
            list.extend([SEND, log as i64, if rng.chance(0.8) { offset + offset_error } else { NOTHING }, value]);
            continue;
        }
        if rng.chance(0.05) {
            list.extend([REBALANCE, log as i64, NOTHING, NOTHING]);
        }
        for _ in 0..rng.within(1..=2) {
            let next = &mut positions[process][log];
            if rng.chance(0.15) {
                *next = if rng.chance(0.5) { *next + 1 } else { next.saturating_sub(1) };
            }
            if let Some(&value) = logs[log].get(*next) {
                let value = if rng.chance(0.03) { rng.below(9) as i64 } else { value };
                list.extend([POLL, log as i64, *next as i64, value]);
                *next += 1;
            }
        }
    }
    let mut history = Objects::default();
    operations.iter().for_each(|(call, list)| history.push(*call, list));
    history
}
