//! Tests which writes to objects and logs count as lost.

use check::{forgotten_commits, losses, losses_with_retention};
use history::event::Events;
use history::import::{self, Format};

/// The lost writes among operations that run one after another, each written as
/// `[final] outcome function argument [result]` with JSON values.
fn lost(workload: &str, operations: &[&str]) -> Option<u64> {
    Some(losses(&history(operations), workload)?.iter().map(|loss| loss.writes).sum())
}

/// The events of those operations.
fn history(operations: &[&str]) -> Events {
    let event = |(at, line): (usize, &&str)| {
        let (phase, line) = line.strip_prefix("final ").map_or(("load", *line), |line| ("final", line));
        let words: Vec<&str> = line.split(' ').collect();
        let common = format!(r#""process":{at},"f":"{}","phase":"{phase}""#, words[1]);
        let outcome = words[0];
        let argument = words[2];
        let result = words[words.len() - 1];
        format!(
            "{{\"type\":\"invoke\",{common},\"value\":{argument}}}\n{{\"type\":\"{outcome}\",{common},\"value\":{result}}}\n"
        )
    };
    let text: String = operations.iter().enumerate().map(event).collect();
    import::read(text.as_bytes(), Format::JepsenJson).expect("a history")
}

#[test]
fn transactions_lose_what_the_final_reads_lack() {
    let appends = [r#"ok txn [["append",1,7],["append",1,8]]"#, r#"info txn [["append",1,9]]"#];
    let with = |read| lost("list-append", &[appends[0], appends[1], read]);
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,[7,8]]]"#), Some(0));
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,null]]"#), Some(2));
    assert_eq!(with(r#"final info txn [["r",1,null]]"#), None);

    let writes = [r#"ok txn [["w",1,6],["w",1,7]]"#, r#"ok txn [["w",1,8]]"#, r#"info txn [["w",1,9]]"#];
    let with = |read| lost("rw-register", &[writes[0], writes[1], writes[2], read]);
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,9]]"#), Some(0));
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,8]]"#), Some(0));
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,7]]"#), Some(1));
    assert_eq!(with(r#"final ok txn [["r",1,null]] [["r",1,null]]"#), Some(2));
}

#[test]
fn sets_counters_and_files() {
    assert_eq!(lost("set", &["ok add 1", "ok add 2", "info add 3", "final ok read null [2]"]), Some(1));
    assert_eq!(lost("counter", &["ok add 1", "ok add 1", "info add 1", "final ok read null 2"]), Some(0));
    assert_eq!(lost("counter", &["ok add 1", "ok add 1", "final ok read null 0"]), Some(2));
    assert_eq!(lost("pn-counter", &["ok add 3", "ok add -1", "final ok read null 1"]), None);
    assert_eq!(lost("guarded-file", &["ok write [1,5]", "ok write [1,6]", "final ok read null 5"]), Some(1));
}

#[test]
fn a_dequeue_of_unknown_outcome_explains_one_value() {
    let with = |end: &[&str]| lost("total-queue", &[&["ok enqueue 1", "ok enqueue 2"], end].concat());
    assert_eq!(with(&["final ok drain null []"]), Some(2));
    assert_eq!(with(&["info dequeue null", "final ok drain null []"]), Some(1));
    assert_eq!(with(&["final info drain null", "final ok drain null []"]), None);
    assert_eq!(with(&["final info drain null", "final ok drain null [1,2]"]), Some(0));
}

#[test]
fn a_log_must_be_read_to_its_end() {
    let sends = [r#"ok send [["send",0,5]] [["send",0,[0,5]]]"#, r#"ok send [["send",0,6]] [["send",0,[1,6]]]"#];
    let first = r#"final ok poll [["poll",{"0":0}]] [["poll",{"0":[[0,5]]}]]"#;
    let end = r#"final ok poll [["poll",{"0":1}]] [["poll",{}]]"#;
    assert_eq!(lost("kafka", &[sends[0], sends[1], first]), None);
    assert_eq!(lost("kafka", &[sends[0], sends[1], first, end]), Some(1));
    let silent = r#"final info poll [["poll",{"0":1}]]"#;
    assert_eq!(lost("kafka", &[sends[0], sends[1], first, end, silent]), None, "it may have been catching up");
}

#[test]
fn a_bank_that_returns_to_its_opening_balances_has_lost_transfers() {
    let start = [r#"ok read null {"0":5,"1":5}"#, r#"ok transfer {"from":0,"to":1,"amount":2}"#];
    assert_eq!(lost("bank", &[start[0], start[1], r#"final ok read null {"0":3,"1":7}"#]), Some(0));
    assert_eq!(lost("bank", &[start[0], start[1], r#"final ok read null {"0":5,"1":5}"#]), Some(1));
    assert_eq!(lost("bank", &[start[1], r#"final ok read null {"0":5,"1":5}"#]), None);
}

/// The lost records without and with a retention, if the final polls return these offsets of four.
fn lost_records(offsets: &[i64]) -> [Option<u64>; 2] {
    let send = |at: i64| format!(r#"ok send [["send",0,1{at}]] [["send",0,[{at},1{at}]]]"#);
    let records = Vec::from_iter(offsets.iter().map(|at| format!("[{at},1{at}]"))).join(",");
    let mut operations = Vec::from_iter((0..4).map(send));
    operations.push(format!(r#"final ok poll [["poll",{{"0":0}}]] [["poll",{{"0":[{records}]}}]]"#));
    operations.push(r#"final ok poll [["poll",{"0":4}]] [["poll",{}]]"#.into());
    let events = history(&Vec::from_iter(operations.iter().map(String::as_str)));
    [losses(&events, "kafka"), losses_with_retention(&events)]
        .map(|losses| Some(losses?.iter().map(|loss| loss.writes).sum()))
}

#[test]
fn a_retention_excuses_only_the_head() {
    assert_eq!(lost_records(&[0, 1, 2, 3]), [Some(0), Some(0)]);
    assert_eq!(lost_records(&[2, 3]), [Some(2), Some(0)]);
    assert_eq!(lost_records(&[1, 3]), [Some(2), Some(1)]);
    assert_eq!(lost_records(&[0, 1]), [Some(2), Some(2)]);
    assert_eq!(lost_records(&[]), [Some(4), None]);
}

#[test]
fn a_transaction_of_unknown_outcome_is_all_or_nothing() {
    let torn = |first: &str, second: &str| {
        let poll =
            |log, records| format!(r#"final ok poll [["poll",{{"{log}":0}}]] [["poll",{{"{log}":[{records}]}}]]"#);
        let polls = [poll(0, first), poll(0, ""), poll(1, second), poll(1, "")];
        let mut operations = vec![r#"info txn [["send",0,10],["send",1,11]]"#];
        operations.extend(polls.iter().map(String::as_str));
        losses(&history(&operations), "kafka").expect("they are known")
    };
    assert!(torn("", "").is_empty() && torn("[0,10]", "[0,11]").is_empty());
    assert!(matches!(&torn("[0,10]", "")[..], [loss] if loss.description.contains("torn transaction")));
}

#[test]
fn a_commit_is_forgotten_unless_another_explains_the_offset() {
    let note = |commits: &[&str], found: i64| {
        let assign = format!(r#"ok assign [0] {{"0":{found}}}"#);
        forgotten_commits(&history(&[&[r#"ok commit {"0":9}"#], commits, &[&assign]].concat()))
    };
    assert!(note(&[], 0).is_some_and(|note| note.contains("1 of 1 times") && note.contains("0 instead of 9")));
    assert_eq!([note(&[], 9), note(&[], 8)], [None, None]);
    assert_eq!([note(&[r#"ok commit {"0":3}"#], 3), note(&[r#"info commit {"0":3}"#], 3)], [None, None]);
    assert!(note(&[r#"fail commit {"0":3}"#], 3).is_some());
    assert!(note(&[r#"ok commit {"0":20}"#], 9).is_some());
}
