//! Compares the online register checker with the offline one, and tests that its memory is bounded.

use base::{Rng, Seed, Time};
use check::stream::RegisterStream;
use check::{LINEARIZABLE, Options, check};
use history::{Completion, ErrorKind, Function, History, Operation, Outcome, Phase, Request};
use testkit::{Mix, Small, brute, every_history, random_history};

use super::{Played, Tally, USUAL_ROUNDS, sample};
use crate::common::{decided, show};

/// An event of a history: the operation begins or ends.
#[derive(Clone, Copy, Debug)]
struct Event {
    at: u64,
    ends: bool,
    operation: usize,
}

/// All events in the order in which a stream must receive them. Operations of unknown outcome end when
/// their client gives up: `timeout` after their invocation.
fn events(operations: &[Operation], timeout: u64) -> Vec<Event> {
    let mut events = Vec::new();
    for (operation, op) in operations.iter().enumerate() {
        let end = if op.done == Time::MAX { op.sent.0 + timeout } else { op.done.0 };
        events.push(Event { at: op.sent.0, ends: false, operation });
        events.push(Event { at: end, ends: true, operation });
    }
    events.sort_by_key(|event| (event.at, event.ends));
    events
}

/// Plays the events; returns the first alarm and after how many events it came, and what is known
/// at the end.
fn play(operations: &[Operation], events: &[Event]) -> Played {
    let mut registers = RegisterStream::new();
    let mut tickets = vec![None; operations.len()];
    let mut first = None;
    for (i, event) in events.iter().enumerate() {
        let op = &operations[event.operation];
        if !event.ends {
            tickets[event.operation] = Some(registers.invoke(op.process.0, &op.request));
        } else if let Some(ticket) = tickets[event.operation] {
            let alarm = registers.complete(ticket, &op.completion, event.at);
            first = first.or(alarm.map(|alarm| (i + 1, alarm)));
        }
    }
    (first, registers.progress().clone())
}

/// What had happened after some events: what was under way is unknown.
fn prefix(operations: &[Operation], events: &[Event]) -> Vec<Operation> {
    let mut seen: Vec<Option<Operation>> = vec![None; operations.len()];
    for event in events {
        let op = operations[event.operation];
        let open = Operation { done: Time::MAX, completion: Completion::info(ErrorKind::Abandoned), ..op };
        seen[event.operation] = Some(if event.ends { op } else { open });
    }
    seen.into_iter().flatten().collect()
}

fn is_valid(operations: &[Operation]) -> bool {
    let report = check(&History::from_operations(operations.iter().copied()), &LINEARIZABLE, &Options::default());
    decided(&report.verdict).expect("the offline checker decides")
}

/// Compares one history with the check of its prefixes.
fn compare(operations: &[Operation], timeout: u64, verdict_of: &dyn Fn(&[Operation]) -> bool, tally: &mut Tally) {
    let events = events(operations, timeout);
    let failed = |op: &Operation| op.request.function == Function::Cas && op.completion.outcome == Outcome::Fail;
    let verdict_of = |n: usize| Some(verdict_of(&prefix(operations, &events[..n])));
    let exact = !operations.iter().any(failed);
    tally.note(events.len(), play(operations, &events), &verdict_of, exact, &|| show(operations));
}

fn exhaust(small: Small) -> Tally {
    let mut tally = Tally::default();
    every_history(small, &mut |operations| {
        compare(operations, 0, &brute::linearizable, &mut tally);
    });
    println!("{small:?}: {tally:?}");
    tally
}

#[test]
fn agrees_with_brute_force_on_every_history_of_three_operations() {
    let tally = exhaust(Small { operations: 3, cas: true, failures: true, pending: true });
    assert!(tally.valid.min(tally.invalid) > 10_000 && tally.undecided < tally.valid / 5, "{tally:?}");
}

#[test]
fn agrees_with_brute_force_on_every_history_of_four_reads_and_writes() {
    let tally = exhaust(Small { operations: 4, cas: false, failures: true, pending: true });
    assert!(tally.valid.min(tally.invalid) > 10_000 && tally.undecided == 0, "{tally:?}");
    assert_eq!(tally.earliest, tally.invalid);
}

#[test]
#[ignore = "tens of millions of histories: cargo xtask accept truth"]
fn accept_agrees_with_brute_force_on_every_history_of_four_and_five_operations() {
    exhaust(Small { operations: 4, cas: true, failures: true, pending: true });
    exhaust(Small { operations: 5, cas: false, failures: false, pending: true });
}

#[test]
fn agrees_with_the_check_afterwards_on_random_histories() {
    let base = Mix { operations: 12, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.1 };
    let mixes = [
        base,
        Mix { operations: 30, lies: 0.03, ..base },
        Mix { keys: 2, ..base },
        Mix { cas: 0.4, ..base },
        Mix { cas: 0.8, lies: 0.05, ..base },
        Mix { operations: 25, cas: 0.5, lies: 0.02, pending: 0.3, ..base },
        Mix { unique: false, operations: 10, ..base },
        Mix { unique: false, cas: 0.4, operations: 10, ..base },
    ];
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("streamed registers"));
        let mut tally = Tally::default();
        for _ in sample(USUAL_ROUNDS, mixes.len()) {
            let operations = random_history(&mut rng, mix);
            compare(&operations, rng.below(20), &is_valid, &mut tally);
        }
        println!("{mix:?}: {tally:?}");
        assert!(tally.valid.min(tally.invalid) > tally.undecided.min(100), "{mix:?}: {tally:?}");
        assert!(!mix.unique || mix.cas > 0.0 || tally.undecided == 0, "{mix:?}: {tally:?}");
    }
}

/// A closed loop of some processes, as a stream of events; nothing of it is kept.
fn stream(registers: &mut RegisterStream, operations: u64, keys: u64, each: &mut dyn FnMut(&RegisterStream)) {
    let mut rng = Rng::new(Seed(1).derive("a long stream"));
    let mut state = vec![history::NIL; keys as usize];
    let mut open: Vec<(check::stream::Ticket, Completion)> = Vec::new();
    for i in 0..operations {
        let key = rng.below(keys) as u32;
        let (request, completion) = if rng.chance(0.5) {
            (Request::read(key), Completion::ok(state[key as usize]))
        } else {
            (Request::write(key, i + 1), Completion::ok(history::NIL))
        };
        let ticket = registers.invoke(0, &request);
        if request.function == Function::Write {
            state[key as usize] = i + 1;
        }
        open.push((ticket, completion));
        if open.len() > 20 {
            let (ticket, completion) = open.swap_remove(rng.below(open.len() as u64) as usize);
            assert_eq!(registers.complete(ticket, &completion, i), None);
        }
        each(registers);
    }
}

#[test]
fn keeps_only_what_can_still_be_contradicted() {
    for keys in [1, 100] {
        let mut registers = RegisterStream::new();
        let mut most_early = 0;
        let mut most_late = 0;
        let mut explained = 0;
        stream(&mut registers, 200_000, keys, &mut |registers| {
            explained += 1;
            if explained % 1_000 == 0 {
                let most = if explained < 100_000 { &mut most_early } else { &mut most_late };
                *most = registers.entries().max(*most);
            }
        });
        println!("{keys} keys: at most {most_early} entries in the first half, {most_late} in the second");
        assert!(most_late <= most_early * 2 && most_late < 21 + 40 * keys as usize + 600, "{keys} keys");
    }
}

#[test]
fn says_what_is_wrong_and_where() {
    let history = testkit::timeline(
        "p0: [w x=1] [w x=2]
         p1:                   [r x=2]
         p2:                           [r x=1]  [r x=2]",
    );
    let operations: Vec<Operation> = history.iter().collect();
    let (first, _) = play(&operations, &events(&operations, 0));
    let (after, alarm) = first.expect("the read of 1 is stale");
    assert_eq!((after, alarm.title), (8, "stale read"));
    assert_eq!(alarm.because, "p2 read 1, although a newer value had been seen before this began");
    assert_eq!(operations[0].phase, Phase::Load);
}
