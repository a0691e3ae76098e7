//! Tests the scenario checker on money, stock and other objects, with its explanations.

use check::workload::{CheckRequest, Workload};
use expect_test::{Expect, expect};
use history::import::{self, Format};

/// Operations as `[sent-done means]`, each a step of its own process.
fn check(operations: &[(u64, u64, &str, &str)], expected: Expect) {
    let line = |(process, (sent, done, outcome, rest)): (usize, &(u64, u64, &str, &str))| {
        let (function, means) = if rest.contains("\"read\"") { ("visit", rest) } else { ("submit", rest) };
        let sent = sent * 1_000_000;
        let done = done * 1_000_000;
        let done = if *outcome == "info" { String::new() } else { format!(",\"done\":{done}") };
        format!(
            "{{\"process\":{process},\"f\":\"{function}\",\"outcome\":\"{outcome}\",\"sent\":{sent}{done},\"value\":\
             {{\"step\":\"a step\",\"send\":[\"GET\",\"/x\",\"\",\"\"],\"took\":{{\"v\":{}}},\"means\":[{}]}}}}\n",
            means.split_once(" = ").map_or("0", |(_, value)| value),
            means.split(" = ").next().unwrap_or_default()
        )
    };
    let text: String = operations.iter().enumerate().map(line).collect();
    let events = import::read(text.as_bytes(), Format::JsonLines).unwrap_or_else(|wrong| panic!("{wrong:?}: {text}"));
    let scenario = Workload::find("scenario").expect("it is known");
    let report = scenario.check(&events, &CheckRequest::default()).unwrap_or_else(|refusal| panic!("{refusal:?}"));
    let explained = report.anomalies.iter().map(|found| format!("\n{}\n  {}", found.title, found.story.join("\n  ")));
    expected.assert_eq(&format!("{}{}", report.verdict, explained.collect::<String>()));
}

const READ: &str = r#"{"object":"bank","function":"read","account":1,"answer":"v"}"#;
const SEND: &str = r#"{"object":"bank","function":"transfer","from":1,"to":2,"amount":"2.50"}"#;

#[test]
fn what_was_sent_must_be_gone() {
    let read = |value: &str| format!("{READ} = {value}");
    let other = |value: &str| format!("{} = {value}", READ.replace("\"account\":1", "\"account\":2"));
    let before = [(0, 1, "ok", &*read("10")), (0, 1, "ok", &*other("0"))];
    let history = |send: &[(u64, u64, &'static str, &'static str)], one: &str, two: &str, expected| {
        let after = [(8, 9, "ok", read(one)), (8, 9, "ok", other(two))];
        let after = after.iter().map(|(sent, done, outcome, read)| (*sent, *done, *outcome, read.as_str()));
        let all: Vec<_> = before.iter().copied().chain(send.iter().copied()).chain(after).collect();
        check(&all, expected);
    };
    history(&[(2, 3, "ok", SEND)], "7.5", "2.5", expect!["valid"]);
    // Nobody knows whether the second one was carried out.
    history(&[(2, 3, "ok", SEND), (4, 5, "info", SEND)], "7.5", "2.5", expect!["valid"]);
    history(&[(2, 3, "ok", SEND), (4, 5, "info", SEND)], "5", "5", expect!["valid"]);
    history(
        &[(2, 3, "ok", SEND), (4, 5, "fail", SEND)],
        "5",
        "2.5",
        expect![[r#"
        invalid
        money lost, account 1
          10 was read: p0 at `a step`, from 0.000 s to 0.001 s: GET /x
          5 was read: p4 at `a step`, from 0.008 s to 0.009 s: GET /x
          between them it changed by -5; what was done explains at least -2.5, which is 2.5 too little"#]],
    );
    history(
        &[(2, 4, "ok", SEND), (3, 5, "ok", SEND)],
        "5",
        "2.5",
        expect![[r#"
        invalid
        money lost, account 2
          0 was read: p1 at `a step`, from 0.000 s to 0.001 s: GET /x
          2.5 was read: p5 at `a step`, from 0.008 s to 0.009 s: GET /x
          between them it changed by 2.5; what was done explains at least 5, which is 2.5 too little
          these two were done at the same time, and one may have undone the other:
          2.5: p2 at `a step`, from 0.002 s to 0.004 s: GET /x
          2.5: p3 at `a step`, from 0.003 s to 0.005 s: GET /x"#]],
    );
}

#[test]
fn changes_that_nobody_read_are_not_checked() {
    check(
        &[(2, 3, "ok", SEND), (8, 9, "ok", &format!("{READ} = 7"))],
        expect![
            "unknown: nobody knows what account 1 held before its first change; `[[workload.audit]]` reads at both ends of the run (and 1 more like this)"
        ],
    );
}

#[test]
fn ids_and_registers_go_to_their_own_checkers() {
    let id = |value: u32| format!(r#"{{"object":"unique-ids","function":"generate","answer":"v"}} = {value}"#);
    let write = |value: u32| format!(r#"{{"object":"register","function":"write","key":"a","value":{value}}}"#);
    let read = |value: u32| format!(r#"{{"object":"register","function":"read","key":"a","answer":"v"}} = {value}"#);
    let steps = [(0, 1, "ok", id(1)), (2, 3, "ok", id(2)), (4, 5, "ok", write(1)), (6, 7, "ok", read(1))];
    let steps = |more: &[(u64, u64, &'static str, String)]| -> Vec<(u64, u64, &'static str, String)> {
        steps.iter().chain(more).cloned().collect()
    };
    let check = |steps: Vec<(u64, u64, &'static str, String)>, expected| {
        let steps: Vec<_> = steps.iter().map(|(sent, done, outcome, rest)| (*sent, *done, *outcome, &**rest)).collect();
        check(&steps, expected);
    };
    check(steps(&[]), expect!["valid"]);
    check(
        steps(&[(8, 9, "ok", id(1))]),
        expect![[r#"
        invalid
        duplicate id, id 1
          process 0 was given the id 1, from 3 ns to 0.001 s
          process 4 was given the id 1, from 0.008 s to 0.009 s
          the id 1 was given out twice
          p0 at `a step`, from 0.000 s to 0.001 s: GET /x
          p4 at `a step`, from 0.008 s to 0.009 s: GET /x"#]],
    );
    check(
        steps(&[(8, 9, "ok", write(2)), (10, 11, "ok", read(1))]),
        expect![[r#"
            invalid
            stale read, key a
              process 2 wrote 1 (0.004000 s to 0.005000 s). After that process 4 wrote 2 (0.008000 s to 0.009000 s): so 2 came after 1.
              But at 0.010000 s process 5 sent a query and read 1 (returned at 0.011000 s), 1.00 ms after process 4's write of 2 had returned: so 1 came after 2.
              Each value was written once, so 1 cannot come both before and after 2.
              p2 at `a step`, from 0.004 s to 0.005 s: GET /x
              p4 at `a step`, from 0.008 s to 0.009 s: GET /x
              p5 at `a step`, from 0.010 s to 0.011 s: GET /x"#]],
    );
}
