//! Compares the object checkers with brute force, and tests their explanations.

use base::{Rng, Seed};
use check::{Object, Options, Verdict, check_object, object};
use expect_test::expect;
use history::Outcome;
use history::object::{Call, NOTHING, ObjectAction, Objects};
use testkit::brute_guarded::{guarded, random_guarded};
use testkit::brute_objects::{self as brute, ObjectMix, Rule, random_objects};
use testkit::{brute_invariants as promises, brute_observers as seen};

use crate::common::{ADD_AND_READ, LOCK, QUEUE, SET, STACK, USUAL_ROUNDS, find_object, rounds, sample};

pub fn show(history: &Objects) -> String {
    let line = |call| object::sentence(history, call);
    history.calls.iter().map(|call| format!("[{}, {}] {}\n", call.invoked, call.completed as i64, line(call))).collect()
}

/// Random histories with and without pending operations, unique values and lies.
fn agrees(name: &str, rule: Rule, actions: &'static [ObjectAction]) {
    let checker = find_object(name);
    let base = ObjectMix { rule, actions, operations: 8, unique: true, pending: 0.0, lies: 0.15, sequential: false };
    let mixes = [
        base,
        ObjectMix { pending: 0.25, ..base },
        ObjectMix { pending: 0.4, lies: 0.05, ..base },
        ObjectMix { unique: false, pending: 0.2, ..base },
        ObjectMix { sequential: true, operations: 10, pending: 0.2, ..base },
        ObjectMix { sequential: true, operations: 10, lies: 0.05, ..base },
    ];
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive(name));
        let mut valid = 0;
        let mut invalid = 0;
        for _ in sample(USUAL_ROUNDS, mixes.len()) {
            let history = random_objects(&mut rng, mix);
            *if compare(checker, rule, &history) { &mut valid } else { &mut invalid } += 1;
        }
        println!("{name}, mix {i}: {valid} valid, {invalid} invalid, all as brute force says");
        assert!(valid.min(invalid) > (valid + invalid) / 100, "{name}, mix {i} is one-sided: {valid} {invalid}");
    }
}

/// Once by the checker, and once by an order that proves the verdict, if one is found at once.
fn compare(checker: &Object, rule: Rule, history: &Objects) -> bool {
    let expected = brute::linearizable(history, rule);
    for recheck in [false, true] {
        let report = check_object(history, checker, &Options { recheck, ..Options::default() });
        match &report.verdict {
            Verdict::Valid => assert!(expected, "missed:\n{}", show(history)),
            Verdict::Invalid => {
                let story = &report.anomalies[0].story;
                assert!(!expected, "false alarm {story:#?}:\n{}", show(history));
                assert!(report.anomalies.iter().all(|anomaly| !anomaly.indices.is_empty()), "{story:#?}");
                let witness = history.part(&report.anomalies[0].indices);
                assert!(!alone(checker) || !brute::linearizable(&witness, rule), "no contradiction alone: {story:#?}");
            }
            Verdict::Unknown { reason, .. } => panic!("undecided, {reason}:\n{}", show(history)),
        }
    }
    expected
}

/// Whether a witness must be a contradiction alone. Of sets and counters, it shows a read and what
/// it should have seen; the additions that make it so are counted in words.
fn alone(checker: &Object) -> bool {
    !matches!(checker.name, "linearizable-set" | "linearizable-counter")
}

#[test]
fn fifo_queue_agrees() {
    agrees("fifo-queue", brute::fifo, QUEUE);
}

#[test]
fn stack_agrees() {
    agrees("stack", brute::stack, STACK);
}

#[test]
fn long_histories_of_a_stack_with_few_values_are_decided() {
    let stack = find_object("stack");
    let actions = STACK;
    let mix = ObjectMix {
        rule: brute::stack,
        actions,
        operations: 1_000,
        unique: false,
        pending: 0.02,
        lies: 0.0,
        sequential: false,
    };
    let mut rng = Rng::new(Seed(1));
    for _ in 0..50 {
        let report = check_object(&random_objects(&mut rng, mix), stack, &Options::default());
        assert_eq!(report.verdict, Verdict::Valid);
    }
}

/// Scanning the whole stack for each value would take minutes.
#[test]
fn a_deep_stack_is_decided() {
    const DEPTH: i64 = 100_000;
    let pushes = (0..DEPTH).map(|value| (ObjectAction::Push, value, NOTHING));
    let pops = (0..DEPTH).rev().map(|value| (ObjectAction::Pop, NOTHING, value));
    let mut history = Objects::default();
    for ((action, argument, result), at) in pushes.chain(pops).zip((0..).step_by(2)) {
        let outcome = if result % 100 == 1 { Outcome::Info } else { Outcome::Ok };
        history.push(Call { argument, result, outcome, ..Call::new(0, action, at, at + 3) }, &[]);
    }
    let report = check_object(&history, find_object("stack"), &Options { recheck: true, ..Options::default() });
    assert_eq!(report.verdict, Verdict::Valid);
}

#[test]
fn priority_queue_agrees() {
    agrees("priority-queue", brute::priority_queue, QUEUE);
}

#[test]
fn set_agrees() {
    agrees("linearizable-set", brute::set, SET);
    agrees(
        "linearizable-set",
        brute::set,
        &[ObjectAction::Add, ObjectAction::Remove, ObjectAction::Contains, ObjectAction::Read],
    );
}

#[test]
fn growing_set_agrees() {
    agrees("linearizable-set", brute::set, ADD_AND_READ);
}

#[test]
fn counter_agrees() {
    agrees("linearizable-counter", brute::counter, ADD_AND_READ);
}

#[test]
fn locks_agree() {
    agrees("mutex", brute::mutex, LOCK);
    agrees("owned-mutex", brute::owned, LOCK);
    agrees("fenced-mutex", brute::fenced, LOCK);
    agrees("reentrant-mutex", brute::reentrant, LOCK);
    agrees("semaphore", brute::semaphore, LOCK);
}

#[test]
fn guarded_files_agree() {
    let checker = find_object("guarded-file");
    let mut rng = Rng::new(Seed(0).derive(checker.name));
    let mut valid = 0;
    let mut invalid = 0;
    for round in 0..rounds() {
        let history = random_guarded(&mut rng, [0.0, 0.05, 0.2][round as usize % 3]);
        // What one holder writes at the same time has no order that anybody knows.
        let report = check_object(&history, checker, &Options::default());
        if !matches!(report.verdict, Verdict::Unknown { .. }) {
            *if compare(checker, guarded, &history) { &mut valid } else { &mut invalid } += 1;
        }
    }
    assert!(valid.min(invalid) > rounds() / 10, "one-sided: {valid} {invalid}");
}

/// Compares a checker that searches for no linearization with its definition.
fn agrees_with<V: Into<Option<bool>>>(name: &str, brute: fn(&Objects) -> V, random: fn(&mut Rng) -> Objects) {
    let checker = find_object(name);
    let mut rng = Rng::new(Seed(0).derive(name));
    let mut valid = 0;
    let mut invalid = 0;
    let mut unknown = 0;
    for _ in sample(USUAL_ROUNDS, 1) {
        let history = random(&mut rng);
        let report = check_object(&history, checker, &Options::default());
        let expected = brute(&history).into().map_or("unknown", |keeps| if keeps { "valid" } else { "invalid" });
        assert_eq!(report.verdict.name(), expected, "{:#?}\n{}", report.anomalies, show(&history));
        // Of a sum, the read is shown; the additions that make it wrong are counted in words.
        if let Some(anomaly) = report.anomalies.first().filter(|_| name != "pn-counter") {
            let witness = history.part(&anomaly.indices);
            assert_eq!(brute(&witness).into(), Some(false), "no contradiction alone: {:#?}", anomaly.story);
        }
        *match expected {
            "valid" => &mut valid,
            "invalid" => &mut invalid,
            _ => &mut unknown,
        } += 1;
    }
    println!("{name}: {valid} valid, {invalid} invalid, {unknown} unknown, all as brute force says");
    assert!(valid.min(invalid) > (valid + invalid + unknown) / 100, "{name} is one-sided: {valid} {invalid}");
}

#[test]
fn broadcast_agrees() {
    agrees_with("broadcast", seen::broadcast, seen::random_broadcast);
}

#[test]
fn leaders_agree() {
    agrees_with("leader", seen::leader, seen::random_leaders);
}

#[test]
fn watchers_agree() {
    agrees_with("watch", seen::watch, seen::random_watchers);
}

#[test]
fn banks_agree() {
    agrees_with("bank", promises::bank, promises::random_bank);
}

#[test]
fn ids_agree() {
    agrees_with("unique-ids", promises::unique_ids, promises::random_ids);
}

#[test]
fn long_forks_agree() {
    agrees_with("long-fork", promises::long_fork, promises::random_forks);
}

#[test]
fn deliveries_agree() {
    agrees_with("total-queue", promises::total_queue, promises::random_deliveries);
    agrees_with("at-least-once-queue", promises::at_least_once, promises::random_deliveries);
}

#[test]
fn sums_agree() {
    agrees_with("pn-counter", promises::pn_counter, promises::random_sums);
}

#[test]
fn logs_agree() {
    agrees_with("kafka", promises::log, promises::random_logs);
}

/// Every history of up to so many operations, each of one of these kinds; a kind is an action, an
/// argument and an answer (`None`: unknown).
fn every(count: usize, kinds: &[(ObjectAction, i64, Option<i64>)], each: &mut dyn FnMut(&Objects)) {
    fn extend(
        calls: &mut Vec<Call>,
        open: &[usize],
        at: u64,
        count: usize,
        kinds: &[(ObjectAction, i64, Option<i64>)],
        each: &mut dyn FnMut(&Objects),
    ) {
        if calls.len() == count && open.is_empty() {
            let mut history = Objects::default();
            calls.iter().for_each(|call| history.push(*call, &[]));
            return each(&history);
        }
        for (place, &returning) in open.iter().enumerate() {
            calls[returning].completed = at;
            let rest: Vec<usize> =
                open.iter().copied().enumerate().filter(|(i, _)| *i != place).map(|(_, o)| o).collect();
            extend(calls, &rest, at + 1, count, kinds, each);
        }
        if calls.len() == count {
            return;
        }
        for (action, argument, answer) in kinds {
            let mut call = Call::new(calls.len() as u32 % 2, *action, at, at);
            call.argument = *argument;
            call.result = answer.unwrap_or(NOTHING);
            call.outcome = if answer.is_some() { Outcome::Ok } else { Outcome::Info };
            let mut open = open.to_vec();
            if answer.is_some() {
                open.push(calls.len());
            }
            calls.push(call);
            extend(calls, &open, at + 1, count, kinds, each);
            calls.pop();
        }
    }
    (1..=count).for_each(|count| extend(&mut Vec::new(), &[], 1, count, kinds, each));
}

/// Every history of up to three operations, and of four when a million random ones are asked for.
fn exhaust(name: &str, rule: Rule, kinds: &[(ObjectAction, i64, Option<i64>)]) {
    let checker = find_object(name);
    let mut valid = 0;
    let mut invalid = 0;
    every(if rounds() > 100_000 { 4 } else { 3 }, kinds, &mut |history| {
        *if compare(checker, rule, history) { &mut valid } else { &mut invalid } += 1;
    });
    println!("{name}: {valid} valid, {invalid} invalid, all that there are, as brute force says");
    assert!(valid > 40 && invalid > 40, "{valid} {invalid}");
}

/// What can be put in (1 or 2) and taken out (those, or nothing), with and without an answer.
fn put_and_take(put: ObjectAction, take: ObjectAction) -> [(ObjectAction, i64, Option<i64>); 8] {
    let none = Some(NOTHING);
    [
        (put, 1, none),
        (put, 2, none),
        (put, 1, None),
        (put, 2, None),
        (take, NOTHING, Some(1)),
        (take, NOTHING, Some(2)),
        (take, NOTHING, none),
        (take, NOTHING, None),
    ]
}

#[test]
fn every_small_history_agrees() {
    let none = Some(NOTHING);
    exhaust("fifo-queue", brute::fifo, &put_and_take(ObjectAction::Enqueue, ObjectAction::Dequeue));
    exhaust("stack", brute::stack, &put_and_take(ObjectAction::Push, ObjectAction::Pop));
    exhaust("priority-queue", brute::priority_queue, &put_and_take(ObjectAction::Enqueue, ObjectAction::Dequeue));
    let add_and_ask = [
        (ObjectAction::Add, 1, none),
        (ObjectAction::Add, 1, None),
        (ObjectAction::Remove, 1, none),
        (ObjectAction::Remove, 1, None),
    ];
    let asked = [(ObjectAction::Contains, 1, Some(0)), (ObjectAction::Contains, 1, Some(1))];
    exhaust("linearizable-set", brute::set, &[&add_and_ask[..], &asked].concat());
    let adds = [1, -1, 2].map(|amount| [(ObjectAction::Add, amount, none), (ObjectAction::Add, amount, None)]);
    let reads = [0, 1, 2, -1].map(|sum| (ObjectAction::Read, NOTHING, Some(sum)));
    exhaust("linearizable-counter", brute::counter, &[adds.as_flattened(), &reads].concat());
    let lock = [(ObjectAction::Acquire, NOTHING), (ObjectAction::Release, NOTHING)];
    let lock: Vec<_> =
        lock.iter().flat_map(|(action, argument)| [(*action, *argument, none), (*action, *argument, None)]).collect();
    for (name, rule) in [
        ("mutex", brute::mutex as Rule),
        ("owned-mutex", brute::owned),
        ("reentrant-mutex", brute::reentrant),
        ("semaphore", brute::semaphore),
    ] {
        exhaust(name, rule, &lock);
    }
    let tokens = [1, 2].map(|token| (ObjectAction::Acquire, NOTHING, Some(token)));
    exhaust("fenced-mutex", brute::fenced, &[&lock[..], &tokens].concat());
}

/// What is found in a history in Jepsen's notation, `[process type f value]` per event, a
/// millisecond apart.
fn explained(object: &str, events: &str) -> String {
    let mut text = String::new();
    for (i, event) in events.lines().map(str::trim).filter(|line| !line.is_empty()).enumerate() {
        let mut words = event.splitn(4, ' ');
        let mut word = || words.next().unwrap_or("nil");
        let process = word();
        let kind = word();
        let function = word();
        let value = word();
        let time = (i + 1) * 1_000_000;
        text += &format!("{{:process {process}, :type :{kind}, :f :{function}, :value {value}, :time {time}}}\n");
    }
    let events =
        history::import::read(text.as_bytes(), history::import::Format::JepsenEdn).expect("the notation is read");
    let history = history::object::from_events(&events).expect("the functions are known");
    let object = find_object(object);
    let report = check_object(&history, object, &Options::default());
    let stories =
        report.anomalies.iter().map(|anomaly| format!("\n{}\n  {}", anomaly.title, anomaly.story.join("\n  ")));
    format!("{}{}\n", report.verdict, stories.collect::<String>())
}

#[test]
fn a_queue_must_not_pass_a_value_over() {
    expect![[r#"
        invalid
        lost value
          process 0 enqueued 7, from 0.001 s to 0.002 s
          process 0 enqueued 8, from 0.003 s to 0.004 s
          process 1 dequeued 8, from 0.005 s to 0.006 s
          7 was in the queue before 8, but 8 was dequeued and 7 never was
    "#]]
    .assert_eq(&explained(
        "fifo-queue",
        "0 invoke enqueue 7
         0 ok enqueue 7
         0 invoke enqueue 8
         0 ok enqueue 8
         1 invoke dequeue nil
         1 ok dequeue 8",
    ));
}

#[test]
fn a_queue_with_a_value_in_it_is_not_empty() {
    expect![[r#"
        invalid
        not empty
          process 0 enqueued 7, from 0.001 s to 0.002 s
          process 1 found nothing to dequeue, from 0.003 s to 0.004 s
          process 1 dequeued 7, from 0.005 s to 0.006 s
          process 1 found the queue empty, but all the time some value was in it
    "#]]
    .assert_eq(&explained(
        "fifo-queue",
        "0 invoke enqueue 7
         0 ok enqueue 7
         1 invoke dequeue nil
         1 ok dequeue nil
         1 invoke dequeue nil
         1 ok dequeue 7",
    ));
}

#[test]
fn an_unknown_dequeue_may_have_taken_the_value() {
    expect![[r#"
        valid
    "#]]
    .assert_eq(&explained(
        "fifo-queue",
        "0 invoke enqueue 7
         0 ok enqueue 7
         1 invoke dequeue nil
         1 info dequeue nil
         2 invoke dequeue nil
         2 ok dequeue nil",
    ));
}

#[test]
fn deliveries_keep_a_producers_order() {
    expect![[r#"
        invalid
        reordered, producer process 0
          process 0 enqueued 7, from 0.001 s to 0.002 s
          process 0 enqueued 8, from 0.003 s to 0.004 s
          process 1 dequeued 8, from 0.005 s to 0.006 s
          process 1 dequeued 7, from 0.007 s to 0.008 s
          process 0 sent these in one order, and they were first delivered in the other
    "#]]
    .assert_eq(&explained(
        "at-least-once-queue",
        "0 invoke enqueue 7
         0 ok enqueue 7
         0 invoke enqueue 8
         0 ok enqueue 8
         1 invoke dequeue nil
         1 ok dequeue 8
         1 invoke dequeue nil
         1 ok dequeue 7
         1 invoke dequeue nil
         1 ok dequeue 7",
    ));
}

#[test]
fn what_is_missing_after_a_drain_is_lost_and_without_one_nobody_knows() {
    let events = "0 invoke enqueue 7
         0 ok enqueue 7
         1 invoke drain nil
         1 ";
    expect![[r#"
        invalid
        lost value
          process 0 enqueued 7, from 0.001 s to 0.002 s
          process 1 drained [], from 0.003 s to 0.004 s
          7 was acknowledged, but never came out
    "#]]
    .assert_eq(&explained("total-queue", &format!("{events}ok drain []")));
    let undecided = explained("total-queue", &format!("{events}fail drain nil"));
    assert!(undecided.starts_with("unknown") && undecided.contains("no drain succeeded"), "{undecided}");
}

#[test]
fn a_read_of_a_later_write_is_found_behind_an_earlier_one() {
    let history = |before: &str| {
        let events = format!("{before}\n 2 invoke read nil\n 2 ok read 7\n 0 invoke write [5 6]\n 0 ok write [5 6]");
        format!("0 invoke acquire nil\n 0 ok acquire 5\n {events}")
    };
    let future = explained("guarded-file", &(history("") + "\n 0 invoke write [5 7]\n 0 ok write [5 7]"));
    assert!(future.starts_with("invalid\nread from the future"), "{future}");
    let late = explained("guarded-file", &(history("1 invoke write [6 7]") + "\n 1 ok write [6 7]"));
    assert!(late.starts_with("invalid\nlate write"), "{late}");
}

#[test]
fn a_read_dates_a_write_against_an_acquire() {
    let read = "2 invoke read nil\n 2 ok read";
    let acquire = "1 invoke acquire nil\n 1 ok acquire";
    let during_write =
        |events: String| explained("guarded-file", &format!("0 invoke write [5 7]\n {events}\n 0 ok write [5 7]"));
    assert!(during_write(format!("{read} 7\n {acquire} 4")).starts_with("invalid\ntoken did not grow"));
    assert!(during_write(format!("{acquire} 6\n {read} nil")).starts_with("invalid\nstale read"));
    assert_eq!(during_write(format!("{acquire} 6\n {read} 7")), "valid\n");
    assert_eq!(during_write(format!("{read} nil\n {acquire} 4")), "valid\n");
}

#[test]
fn a_former_holder_writes_no_more() {
    let lost = "0 invoke acquire nil
         0 ok acquire 5
         1 invoke acquire nil
         1 ok acquire 6
         0 invoke write [5 10]
         0 ";
    assert_eq!(explained("guarded-file", &format!("{lost}fail write [5 10]")), "valid\n");
    expect![[r#"
        invalid
        late write
          process 1 acquired with token 6, from 0.003 s to 0.004 s
          process 0 wrote 10 with token 5, from 0.005 s to 0.006 s
          process 0 wrote 10 with token 5 after process 1 had been given token 6, and it was taken
    "#]]
    .assert_eq(&explained("guarded-file", &format!("{lost}ok write [5 10]")));
}

#[test]
fn a_lock_has_one_holder_and_growing_tokens() {
    let events = "0 invoke acquire nil
         0 ok acquire 5
         0 invoke release nil
         0 ok release nil
         1 invoke acquire nil
         1 ok acquire 6
         1 invoke release nil
         1 ok release nil
         2 invoke acquire nil
         2 ok acquire 4";
    assert_eq!(explained("mutex", events), "valid\n");
    expect![[r#"
        invalid
        token did not grow
          process 0 acquired with token 5, from 0.001 s to 0.002 s
          process 0 released, from 0.003 s to 0.004 s
          process 2 acquired with token 4, from 0.009 s to 0.010 s
          process 2 was given token 4 after process 0 had been given token 5
    "#]]
    .assert_eq(&explained("fenced-mutex", events));
    expect![[r#"
        invalid
        lock held twice
          process 0 acquired, from 0.001 s to 0.002 s
          process 1 acquired, from 0.003 s to 0.004 s
          process 1 was given the lock while process 0 held it
    "#]]
    .assert_eq(&explained(
        "owned-mutex",
        "0 invoke acquire nil
         0 ok acquire nil
         1 invoke acquire nil
         1 ok acquire nil
         0 invoke release nil
         0 ok release nil",
    ));
}

#[test]
fn a_record_in_the_wrong_log_names_the_log_that_it_was_sent_to() {
    let explanation = explained(
        "kafka",
        "0 invoke send [[:send x 1]]
         0 ok send [[:send x [0 1]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {y [[0 1]]}]]",
    );
    assert!(explanation.contains("1 was polled from log y, but it was acknowledged for log x"), "{explanation}");
}

#[test]
fn a_log_loses_nothing_and_says_one_thing() {
    expect![[r#"
        invalid
        inconsistent offset, log x
          process 0 sent 1 to log x at offset 0, from 0.001 s to 0.002 s
          process 1 polled 9 from log x at offset 0, polled 2 from log x at offset 1, from 0.005 s to 0.006 s
          offset 0 of log x holds 1 and 9
        phantom value, log x
          process 1 polled 9 from log x at offset 0, polled 2 from log x at offset 1, from 0.005 s to 0.006 s
          9 was polled from log x, but nobody sent it
        lost value, log x
          process 0 sent 1 to log x at offset 0, from 0.001 s to 0.002 s
          process 1 polled 9 from log x at offset 0, polled 2 from log x at offset 1, from 0.005 s to 0.006 s
          1 was acknowledged at offset 0 of log x; offset 1 was polled, it never was
    "#]]
    .assert_eq(&explained(
        "kafka",
        "0 invoke send [[:send x 1]]
         0 ok send [[:send x [0 1]]]
         0 invoke send [[:send x 2]]
         0 ok send [[:send x [1 2]]]
         1 invoke poll [[:poll]]
         1 ok poll [[:poll {x [[0 9] [1 2]]}]]",
    ));
}

#[test]
fn a_consumer_that_begins_anew_is_not_sent_ahead_of_what_was_committed() {
    let after = |found: &str| {
        let committed = "0 invoke commit {x 7}\n 0 ok commit {x 7}\n 1 invoke commit {x 5}";
        explained("kafka", &format!("{committed}\n 0 invoke assign [x]\n 0 ok assign {found}"))
    };
    // What is behind is read again, and some systems keep the last offset, some the next.
    for found in ["{x 7}", "{x 6}", "{x 0}", "{}"] {
        assert!(after(found).starts_with("valid"), "{found}");
    }
    expect![[r#"
        invalid
        committed offset ahead, log x
          process 0 began anew, and was to go on from offset 8 of log x, from 0.004 s to 0.005 s
          process 0 was to go on from offset 8 of log x, but nobody had committed more than what comes before 7
    "#]]
    .assert_eq(&after("{x 8}"));
}

#[test]
fn ids_are_given_out_once() {
    expect![[r#"
        invalid
        duplicate id, id a
          process 0 was given the id a, from 0.001 s to 0.002 s
          process 1 was given the id a, from 0.003 s to 0.004 s
          the id a was given out twice
    "#]]
    .assert_eq(&explained(
        "unique-ids",
        "0 invoke generate nil
         0 ok generate \"a\"
         1 invoke generate nil
         1 ok generate \"a\"",
    ));
}

#[test]
fn an_element_that_is_read_twice_is_shown_with_its_addition() {
    expect![[r#"
        invalid
        duplicate
          process 0 added 7, from 0.001 s to 0.002 s
          process 1 read [7 7], from 0.003 s to 0.004 s
          a read sees an element twice: 7
    "#]]
    .assert_eq(&explained(
        "linearizable-set",
        "0 invoke add 7
         0 ok add 7
         1 invoke read nil
         1 ok read [7 7]",
    ));
}

#[test]
fn a_growing_set_is_read_in_one_order() {
    expect![[r#"
        invalid
        reads that disagree
          process 0 added 1, from 0.001 s to 0.007 s
          process 2 read [1], from 0.003 s to 0.004 s
          process 2 read [2], from 0.005 s to 0.006 s
          the later read lacks 1, which the earlier one sees
    "#]]
    .assert_eq(&explained(
        "linearizable-set",
        "0 invoke add 1
         1 invoke add 2
         2 invoke read nil
         2 ok read [1]
         2 invoke read nil
         2 ok read [2]
         0 ok add 1
         1 ok add 2",
    ));
}

#[test]
fn a_counter_may_lag_until_the_reads_that_are_called_final() {
    let asked = "0 invoke add 2\n0 ok add 2\n1 invoke read nil\n1 ok read 0\n";
    assert_eq!(
        explained("pn-counter", &format!("{asked}1 invoke read nil :final? true\n1 ok read 2 :final? true")),
        "valid\n"
    );
    let late = explained("pn-counter", &format!("{asked}1 invoke read nil :final? true\n1 ok read 0 :final? true"));
    assert_eq!(late.matches("wrong sum").count(), 1, "{late}");
    // Nobody says which reads are final: all after the last addition are.
    assert!(explained("pn-counter", asked).starts_with("invalid"));
}
