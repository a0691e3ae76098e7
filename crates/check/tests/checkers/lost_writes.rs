//! Compares the finders of lost writes with brute force, and with a store whose losses are known.

use base::{Rng, Seed, Time};
use check::{losses, lost_writes};
use history::import::{self, Format};
use history::{Completion, History, NIL, Operation, Outcome, Phase, Request};
use testkit::{Mix, brute, random_history};

use crate::common::{sample, show};

/// No loss is claimed of a linearizable history. Among writes alone, no loss is missed either.
#[test]
fn registers_agree() {
    compare("register", |rng| {
        let has_only_writes = rng.chance(0.5);
        let unique = has_only_writes || rng.chance(0.5);
        let cas = if has_only_writes { 0.0 } else { 0.3 };
        let mut operations = random_history(rng, Mix { operations: 7, keys: 1, unique, cas, pending: 0.2, lies: 0.0 });
        let first = operations[0];
        let may_write = |op: &Operation| op.request.function.is_mutation() && op.completion.outcome != Outcome::Fail;
        if has_only_writes {
            operations.retain(may_write);
        }
        let written = operations.iter().filter(|op| may_write(op)).map(|op| op.request.argument);
        let completion = Completion::ok(*rng.pick(&Vec::from_iter(written.chain([NIL]))));
        // The initial value is older than every write.
        for op in &mut operations {
            op.sent.0 += 1;
            op.done.0 = op.done.0.saturating_add(1);
        }
        let request = Request::read(first.request.key);
        operations.push(Operation {
            request,
            completion,
            phase: Phase::Final,
            sent: Time(900),
            done: Time(901),
            ..first
        });
        let has_lost = !lost_writes(&History::from_operations(operations.iter().copied())).is_empty();
        if has_lost || has_only_writes {
            assert_eq!(has_lost, !brute::linearizable(&operations), "{}", show(&operations));
        }
        has_lost
    });
}

#[test]
fn collections_agree() {
    for workload in ["set", "list-append", "total-queue", "kafka"] {
        compare(workload, |rng| {
            let writes = random_writes(rng);
            let expected = writes.iter().filter(|write| write.outcome == Outcome::Ok && !write.is_kept).count();
            assert_eq!(count_lost(workload, &writes), expected, "{workload}: {writes:#?}");
            expected > 0
        });
    }
}

/// An addition of unknown outcome can hide a loss.
#[test]
fn sums_agree() {
    for workload in ["counter", "bank"] {
        compare(workload, |rng| {
            let writes = random_writes(rng);
            let acknowledged = writes.iter().filter(|write| write.outcome == Outcome::Ok).count();
            let expected = acknowledged.saturating_sub(writes.iter().filter(|write| write.is_kept).count());
            assert_eq!(count_lost(workload, &writes), expected, "{workload}: {writes:#?}");
            expected > 0
        });
    }
}

/// A write is lost if no order has it before the one that the final read found.
#[test]
fn registers_in_transactions_agree() {
    compare("rw-register", |rng| {
        let writes = random_writes(rng);
        let found = writes.iter().rfind(|write| write.is_kept);
        let is_later = |write: &Write| found.is_none_or(|it| it.outcome == Outcome::Ok && it.done < write.sent);
        let expected = writes.iter().filter(|write| write.outcome == Outcome::Ok && is_later(write)).count();
        assert_eq!(count_lost("rw-register", &writes), expected, "{writes:#?}");
        expected > 0
    });
}

/// `round` compares one history, and returns whether it has a loss.
fn compare(name: &str, round: impl Fn(&mut Rng) -> bool) {
    let mut rng = Rng::new(Seed(0).derive(name));
    let mut whole = 0;
    let mut lossy = 0;
    for _ in sample(2_000, 1) {
        *if round(&mut rng) { &mut lossy } else { &mut whole } += 1;
    }
    println!("lost writes of {name}: {whole} histories without, {lossy} with, all as expected");
    assert!(whole.min(lossy) > (whole + lossy) / 50, "{name} is one-sided");
}

#[derive(Debug)]
struct Write {
    value: u64,
    sent: u64,
    done: u64,
    outcome: Outcome,
    /// Whether the store has it in the end.
    is_kept: bool,
}

fn random_writes(rng: &mut Rng) -> Vec<Write> {
    let values = 1..=rng.within(1..=5);
    let write = |value| {
        let outcomes = [(Outcome::Ok, 1.0), (Outcome::Ok, 0.6), (Outcome::Info, 0.5), (Outcome::Fail, 0.0)];
        let (outcome, chance_to_keep) = *rng.pick(&outcomes);
        let sent = value * 10;
        Write { value, sent, done: sent + 5 + 10 * rng.below(3), outcome, is_kept: rng.chance(chance_to_keep) }
    };
    values.map(write).collect()
}

/// The losses that are found in a history of these writes and the final reads.
fn count_lost(workload: &str, writes: &[Write]) -> usize {
    let mut events: Vec<(u64, String)> = Vec::new();
    let mut add = |at: u64, process: u64, kind: &str, function: &str, value: &str| {
        let phase = if at < 100 { "load" } else { "final" };
        let event =
            format!(r#"{{"type":"{kind}","process":{process},"f":"{function}","phase":"{phase}","value":{value}}}"#);
        events.push((at, event + "\n"));
    };
    if workload == "bank" {
        add(0, 0, "invoke", "read", "null");
        add(0, 0, "ok", "read", r#"{"0":9,"1":0}"#);
    }
    for write in writes {
        let (function, argument) = write_request(workload, write.value);
        add(write.sent, write.value, "invoke", function, &argument);
        add(write.done, write.value, &write.outcome.to_string(), function, &argument);
    }
    let kept = Vec::from_iter(writes.iter().filter(|write| write.is_kept).map(|write| write.value));
    for (function, argument, result) in final_reads(workload, &kept) {
        add(100, 0, "invoke", function, argument);
        add(100, 0, "ok", function, &result);
    }
    events.sort_by_key(|(at, _)| *at);
    let text: String = events.into_iter().map(|(_, event)| event).collect();
    let events = import::read(text.as_bytes(), Format::JepsenJson).expect("a history");
    losses(&events, workload).expect("the final reads are complete").iter().map(|loss| loss.writes as usize).sum()
}

/// The function and the argument.
fn write_request(workload: &str, value: u64) -> (&'static str, String) {
    match workload {
        "set" => ("add", value.to_string()),
        "total-queue" => ("enqueue", value.to_string()),
        "list-append" => ("txn", format!(r#"[["append",0,{value}]]"#)),
        "rw-register" => ("txn", format!(r#"[["w",0,{value}]]"#)),
        "kafka" => ("send", format!(r#"[["send",0,{value}]]"#)),
        "counter" => ("add", "1".into()),
        "bank" => ("transfer", r#"{"from":0,"to":1,"amount":1}"#.into()),
        _ => unreachable!("{workload}"),
    }
}

/// The function, the argument and the result of each.
fn final_reads(workload: &str, kept: &[u64]) -> Vec<(&'static str, &'static str, String)> {
    match workload {
        "set" => vec![("read", "null", format!("{kept:?}"))],
        "total-queue" => vec![("drain", "null", format!("{kept:?}"))],
        "list-append" => vec![("txn", r#"[["r",0,null]]"#, format!(r#"[["r",0,{kept:?}]]"#))],
        "rw-register" => {
            let last = kept.last().map_or("null".into(), u64::to_string);
            vec![("txn", r#"[["r",0,null]]"#, format!(r#"[["r",0,{last}]]"#))]
        }
        "kafka" => {
            let records = Vec::from_iter(kept.iter().map(|value| [value, value]));
            vec![
                ("poll", r#"[["poll",{"0":0}]]"#, format!(r#"[["poll",{{"0":{records:?}}}]]"#)),
                ("poll", r#"[["poll",{"0":9}]]"#, r#"[["poll",{}]]"#.into()),
            ]
        }
        "counter" => vec![("read", "null", kept.len().to_string())],
        "bank" => vec![("read", "null", format!(r#"{{"0":{},"1":{}}}"#, 9 - kept.len(), kept.len()))],
        _ => unreachable!("{workload}"),
    }
}
