//! Brute-force definitions and history generators for broadcasts, leader elections and watches.

use base::Rng;
use history::Outcome;
use history::object::{Call, ObjectAction, Objects};

use crate::brute::orders;
use crate::brute_invariants::{ok_calls, possible_calls};

/// Whether no element is read before its addition began, and the final reads of all processes agree
/// and contain every acknowledged element. `None` if there is no final read.
pub fn broadcast(history: &Objects) -> Option<bool> {
    let added = ok_calls(history, ObjectAction::Add);
    let reads = ok_calls(history, ObjectAction::Read);
    let explained = |read: &&Call| {
        let was_added = |element: i64| {
            possible_calls(history, ObjectAction::Add)
                .any(|add| add.argument == element && add.invoked <= read.completed)
        };
        history.list(read).iter().all(|element| was_added(*element))
    };
    if !reads.iter().all(explained) {
        return Some(false);
    }
    let reads_after_adds: Vec<&&Call> =
        reads.iter().filter(|read| added.iter().all(|add| add.completed <= read.invoked)).collect();
    let is_last_of_process = |read: &&&&Call| {
        !reads_after_adds.iter().any(|other| other.process == read.process && other.invoked > read.invoked)
    };
    let final_reads: Vec<&&&Call> = reads_after_adds.iter().filter(is_last_of_process).collect();
    if final_reads.is_empty() {
        return possible_calls(history, ObjectAction::Add).next().is_none().then_some(true);
    }
    let sees = |read: &Call, element: i64| history.list(read).contains(&element);
    let none_lost = final_reads.iter().all(|read| added.iter().all(|add| sees(read, add.argument)));
    let is_subset = |a: &Call, b: &Call| history.list(a).iter().all(|element| sees(b, *element));
    Some(none_lost && final_reads.iter().all(|a| final_reads.iter().all(|b| is_subset(a, b))))
}

/// Whether no two inspections saw different leaders of a term.
pub fn leader(history: &Objects) -> bool {
    let inspections = ok_calls(history, ObjectAction::Inspect);
    inspections.iter().all(|a| inspections.iter().all(|b| a.result != b.result || a.argument == b.argument))
}

/// Whether some order of all values respects real time and contains each process's received values
/// contiguously. Tries every order. No value is written twice.
pub fn watch(history: &Objects) -> bool {
    let watches = ok_calls(history, ObjectAction::Watch);
    let mut logs: Vec<(u32, Vec<i64>)> = Vec::new();
    for call in &watches {
        match logs.iter_mut().find(|(process, _)| *process == call.process) {
            Some((_, log)) => log.extend(history.list(call)),
            None => logs.push((call.process, history.list(call).to_vec())),
        }
    }
    let writes: Vec<&Call> = history.calls.iter().filter(|call| call.action == ObjectAction::Transact).collect();
    let acknowledged = writes.iter().filter(|write| write.is_ok()).map(|write| write.argument);
    let mut values: Vec<i64> = logs.iter().flat_map(|(_, log)| log.clone()).chain(acknowledged).collect();
    values.sort_unstable();
    values.dedup();
    // Each write takes effect as early as possible, which must be before it returns or is observed.
    let respects_real_time = |order: &[i64]| {
        let mut now = 0;
        order.iter().all(|value| {
            let write = writes.iter().find(|write| write.argument == *value && write.may_have_happened());
            let mut bounding_calls = watches.iter().filter(|watch| history.list(watch).contains(value)).chain(write);
            now = write.map_or(now, |write| write.invoked.max(now));
            write.is_some() && bounding_calls.all(|call| now <= call.completed)
        })
    };
    let mut is_valid_order = |order: &[i64]| {
        logs.iter().all(|(_, log)| log.is_empty() || order.windows(log.len()).any(|part| part == log.as_slice()))
            && (writes.is_empty() || respects_real_time(order))
    };
    orders(&values, &|_, _| false, &mut is_valid_order)
}

/// A few additions and reads on three processes, some of them falsified.
pub fn random_broadcast(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    let count = rng.within(2..=9);
    let adds = rng.below(count.min(4));
    for i in 0..count {
        let at = i * 2 + 4;
        let adding = i < adds || rng.chance(0.05);
        let action = if adding { ObjectAction::Add } else { ObjectAction::Read };
        let mut call = Call::new(rng.below(3) as u32, action, at - rng.within(0..=3), at + rng.within(0..=3));
        let mut list = Vec::new();
        if adding {
            call.argument = if rng.chance(0.9) { i as i64 } else { rng.below(3) as i64 };
            call.outcome = if rng.chance(0.25) { Outcome::Info } else { Outcome::Ok };
        } else {
            list = (0..adds as i64).filter(|_| rng.chance(0.93)).collect();
            if rng.chance(0.06) {
                list.push(rng.below(6) as i64);
            }
        }
        history.push(call, &list);
    }
    history.sort();
    // Make invocation times distinct, so that each process has one last read.
    for i in 0..history.calls.len() {
        history.calls[i].invoked = history.calls[i].invoked * 16 + i as u64;
        history.calls[i].completed = history.calls[i].completed.saturating_mul(16).max(history.calls[i].invoked);
    }
    history
}

/// A few inspections.
pub fn random_leaders(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    for i in 0..rng.within(1..=6) {
        let mut call = Call::new(rng.below(3) as u32, ObjectAction::Inspect, i * 2, i * 2 + 1);
        call.result = rng.below(4) as i64;
        call.argument = if rng.chance(0.85) { call.result * 10 } else { rng.below(3) as i64 };
        history.push(call, &[]);
    }
    history
}

/// Watchers that receive parts of one order, some of them falsified. Most histories have the writes
/// too.
pub fn random_watchers(rng: &mut Rng) -> Objects {
    let mut history = Objects::default();
    let mut order: Vec<i64> = (1..=rng.within(2..=5) as i64).collect();
    rng.shuffle(&mut order);
    if rng.chance(0.8) {
        for (at, &argument) in (1..).map(|index| index * 4).zip(&order) {
            let call = Call::new(3, ObjectAction::Transact, at - rng.below(5), at + rng.below(5));
            let outcome =
                if rng.chance(0.03) { Outcome::Fail } else { *rng.pick(&[Outcome::Ok, Outcome::Ok, Outcome::Info]) };
            history.push(Call { argument, outcome, ..call }, &[]);
        }
    }
    // All watchers see the same falsified order.
    let index = rng.below(order.len() as u64) as usize;
    match rng.below(4) {
        0 => drop(order.remove(index)),
        1 => order.swap(index, index.saturating_sub(1)),
        _ => {}
    }
    let mut at = [0, 1, 2].map(|_| rng.below(order.len() as u64) as usize);
    let start = rng.within(8..=24);
    for i in 0..rng.within(1..=6) {
        let process = rng.below(3) as usize;
        let end = (at[process] + rng.below(4) as usize).min(order.len());
        let mut list = order[at[process]..end].to_vec();
        at[process] = end;
        match rng.below(24) {
            0 if !list.is_empty() => drop(list.remove(rng.below(list.len() as u64) as usize)),
            1 if list.len() > 1 => list.swap(0, 1),
            2 => list.push(rng.within(1..=order.len() as u64) as i64),
            _ => {}
        }
        history.push(Call::new(process as u32, ObjectAction::Watch, start + i * 2, start + i * 2 + 1), &list);
    }
    history.sort();
    history
}
