//! Tests the scenario checker on existing data, several operations in a step and unknown outcomes,
//! and compares it with brute force.

use base::{Rng, Seed};
use check::workload::{CheckRequest, Workload};
use expect_test::expect;
use history::import::{self, Format};

/// The verdict and its explanation. `;` separates steps, and `&` their operations, which are
/// `FUNCTION KEY VALUE`. A step may begin with `SENT-DONE:`, and end with its error.
fn check(object: &str, steps: &str) -> String {
    let lines: String = (0..).zip(steps.split("; ")).map(|(index, step)| line(object, index, step)).collect();
    let events = import::read(lines.as_bytes(), Format::JsonLines).expect(&lines);
    let scenario = Workload::find("scenario").unwrap();
    let report = scenario.check(&events, &CheckRequest::default()).expect(&lines);
    for found in &report.anomalies {
        // It is the last line that is no step, no heading and no whole sentence.
        let clause = found.story.iter().rfind(|line| !line.contains(" at `") && !line.ends_with(':'));
        assert_eq!(found.facts.conclusion.as_deref(), clause.filter(|line| !line.ends_with('.')).map(String::as_str));
    }
    let explained = report.anomalies.iter().map(|found| format!("\n{}\n{}", found.title, found.story.join("\n")));
    format!("{}{}", report.verdict, String::from_iter(explained))
}

fn line(object: &str, index: u32, step: &str) -> String {
    let in_turn = format!("{}-{}", 2 * index + 1, 2 * index + 2);
    let (times, step) = step.split_once(": ").unwrap_or((&in_turn, step));
    let (sent, done) = times.split_once('-').unwrap();
    let (step, outcome, error) = match step.rsplit_once(' ').unwrap() {
        (step, "refused") => (step, "fail", "precondition-failed"),
        (step, error @ ("timeout" | "disconnected")) => (step, "info", error),
        _ => (step, "ok", "none"),
    };
    let (means, took): (Vec<_>, Vec<_>) = step.split(" & ").map(|text| operation(object, text)).unzip();
    let value = format!(r#"{{"step":"s","means":[{}],"took":{{{}}}}}"#, means.join(","), took.join(","));
    let result = format!(r#""outcome":"{outcome}","error":"{error}","sent":{sent}000000,"done":{done}000000"#);
    format!("{{\"process\":{index},\"f\":\"submit\",{result},\"value\":{value}}}\n")
}

/// Its entries in `means` and in `took`.
fn operation(object: &str, text: &str) -> (String, String) {
    let [function, key, value] = Vec::from_iter(text.split(' '))[..] else { panic!("{text}") };
    let names = format!(r#""key":"{key}","item":"{key}","account":"{key}""#);
    let fields = match function {
        "read" | "dequeue" | "generate" => format!(r#"{names},"answer":"{key}""#),
        "transfer" => format!(r#""from":"{}","to":"{}","amount":{value}"#, &key[..1], &key[1..]),
        _ => format!(r#"{names},"value":{value},"amount":{value}"#),
    };
    (format!(r#"{{"object":"{object}","function":"{function}",{fields}}}"#), format!(r#""{key}":{value}"#))
}

#[track_caller]
fn assert_verdicts(object: &str, cases: &[(&str, &str)]) {
    for (steps, expected) in cases {
        let result = check(object, steps);
        assert!(result.starts_with(expected), "{steps}: {result}");
    }
}

#[test]
fn registers_may_have_a_value_at_first() {
    let cases = [
        ("read a 7 & read b 8; write a 1 & write b 2; read a 1 & read b 2", "valid"),
        ("read a 7 & read b 8; write a 1 & write b 2; read a 1 & read b 8", "invalid\nstale read, key b"),
        ("read a 7; read a null", "invalid"),
        ("write a 1; read a 7", "invalid"),
        ("write a 1 refused; read a 1", "unknown"),
        (r#"write a 1 & write b "19.90"; read a "1" & read b 19.9"#, "valid"),
        (r#"write a "007"; read a 7"#, "invalid"),
    ];
    assert_verdicts("register", &cases);
}

#[test]
fn sets_keep_what_they_had() {
    let cases = [
        (r#"read s [7,8]; add s 1 & add s 2; read s ["2",8,"1",7]"#, "valid"),
        ("read s [7,8]; add s 1; read s [1,7]", "invalid\nlost"),
        ("read s [7]; add s 1; read s [1,7,9]", "invalid\nphantom"),
        ("add s 1; read s [1,7]", "unknown"),
        ("add s 1; read s [1]; add s 2", "unknown"),
        ("1-9: read s []; add s 1; read s [1]", "valid"),
    ];
    assert_verdicts("set", &cases);
}

#[test]
fn queues_may_have_a_backlog() {
    let cases = [
        ("enqueue q 1; dequeue q 7; dequeue q 1", "valid"),
        ("enqueue q 1; dequeue q 1; dequeue q 7", "invalid\nphantom"),
        ("dequeue q null; dequeue q 7", "invalid\nphantom"),
        ("enqueue q 1; dequeue q 7", "unknown"),
        ("enqueue q 1; dequeue q 7; dequeue q null", "invalid\nlost"),
        ("enqueue q 1; dequeue q null refused", "invalid\nlost"),
    ];
    assert_verdicts("total-queue", &cases);
}

#[test]
fn ids_are_unique_within_their_sequence() {
    let cases = [("generate order 1 & generate invoice 1", "valid"), (r#"generate id 1; generate id "1""#, "invalid")];
    assert_verdicts("unique-ids", &cases);
}

#[test]
fn an_unknown_outcome_does_not_excuse_everything() {
    let stock = [
        ("read x 1; sell x 1; sell x 1 timeout; read x -1", "invalid\noversold"),
        ("read x -2; restock x 1; read x -1", "valid"),
        ("read x 1; sell x 1 timeout; read x 0; sell x 1; restock x 1; read x 0", "invalid\noversold"),
    ];
    assert_verdicts("stock", &stock);
    let bank = [
        ("read a 0; deposit a 5 timeout; read a 5; read a 0", "invalid\nmoney lost"),
        ("read a 9 & read b 0; transfer ab 5 timeout; read a 4; read b 5", "valid"),
        ("read a 9 & read b 0; transfer ab 5 timeout; read a 4; read b 0", "invalid\nmoney lost, all"),
        ("read a 9 & read b 0; transfer ab 5 timeout; read b 0; read a 4", "unknown"),
        ("read a 9 & read b 0; transfer ab 5 disconnected; read b 0; read a 4", "invalid\nmoney lost, all"),
    ];
    assert_verdicts("bank", &bank);
}

#[test]
fn a_race_that_a_read_has_cleared_is_not_blamed() {
    let steps = "read x 3; 3-5: sell x 1; 4-6: sell x 1; read x 1; 10-12: sell x 1; 11-13: sell x 1; 20-21: read x 0";
    expect![[r#"
        invalid
        oversold, item x
        1 was read: p3 at `s`, from 0.007 s to 0.008 s: s
        after that, there were never more than 1 to sell, and 2 were sold
        the first that was sold although none was left: p5 at `s`, from 0.011 s to 0.013 s: s
        these two were done at the same time, and one may have undone the other:
        -1: p4 at `s`, from 0.010 s to 0.012 s: s
        -1: p5 at `s`, from 0.011 s to 0.013 s: s"#]]
    .assert_eq(&check("stock", steps));
    expect![[r#"
        invalid
        money made, account x
        1 was read: p3 at `s`, from 0.007 s to 0.008 s: s
        0 was read: p6 at `s`, from 0.020 s to 0.021 s: s
        between them it changed by -1; what was done explains at most -2, which is 1 too much
        these two were done at the same time, and one may have undone the other:
        -1: p4 at `s`, from 0.010 s to 0.012 s: s
        -1: p5 at `s`, from 0.011 s to 0.013 s: s"#]]
    .assert_eq(&check("bank", &steps.replace("sell", "withdraw")));
    expect![[r#"
        invalid
        stale read, key b
        process "existing data" wrote 8 (1 ns to 1 ns). After that process "1, operation 2" wrote 2 (0.003000 s to 0.004000 s): so 2 came after 8.
        But at 0.005000 s process 2 sent a query and read 8 (returned at 0.006000 s), 1.00 ms after process "1, operation 2"'s write of 2 had returned: so 8 came after 2.
        Each value was written once, so 8 cannot come both before and after 2.
        p0 at `s`, from 0.001 s to 0.002 s: s
        p1 at `s`, from 0.003 s to 0.004 s: s
        p2 at `s`, from 0.005 s to 0.006 s: s"#]].assert_eq(&check("register", "read a 7 & read b 8; write a 1 & write b 2; read b 8"));
}

#[derive(Clone, Copy)]
struct RandomOperation {
    function: &'static str,
    value: i64,
    sent: u64,
    /// `None` if the outcome is unknown.
    done: Option<u64>,
}

impl RandomOperation {
    fn draw(rng: &mut Rng, functions: &[&'static str]) -> RandomOperation {
        let function = *rng.pick(functions);
        let value = if matches!(function, "sell" | "restock") { 1 } else { rng.below(3) as i64 - 1 };
        let sent = rng.within(1..=20);
        let done = (function == "read" || rng.chance(0.7)).then(|| sent + rng.within(1..=6));
        RandomOperation { function, value, sent, done }
    }

    fn text(&self) -> String {
        let error = if self.done.is_none() { " timeout" } else { "" };
        format!("{}-{}: {} x {}{error}", self.sent, self.done.unwrap_or(self.sent), self.function, self.value)
    }

    fn apply(&self, state: i64) -> Option<i64> {
        match self.function {
            "read" => (state == self.value).then_some(state),
            "sell" => (state >= self.value).then_some(state - self.value),
            "restock" => Some(state + self.value),
            _ => Some(self.value),
        }
    }
}

fn has_order(left: &[RandomOperation], state: i64) -> bool {
    let Some(first_done) = left.iter().filter_map(|it| it.done).min() else { return true };
    (0..left.len()).filter(|index| left[*index].sent <= first_done).any(|index| {
        let mut rest = left.to_vec();
        rest.remove(index).apply(state).is_some_and(|state| has_order(&rest, state))
    })
}

/// Fails on a false alarm. Returns how many wrong histories were found, and how many missed.
fn compare_with_brute_force(object: &str, functions: &[&'static str]) -> (u32, u32) {
    let mut rng = Seed(1).rng();
    let mut found = 0;
    let mut missed = 0;
    for _ in 0..3000 {
        let operations = Vec::from_iter((0..6).map(|_| RandomOperation::draw(&mut rng, functions)));
        let steps = Vec::from_iter(operations.iter().map(RandomOperation::text)).join("; ");
        let result = check(object, &steps);
        assert!(!result.contains("bug"), "{steps}: {result}");
        match ((-8..=8).any(|initial| has_order(&operations, initial)), result.starts_with("invalid")) {
            (true, is_invalid) => assert!(!is_invalid, "{steps}: {result}"),
            (false, true) => found += 1,
            (false, false) => missed += 1,
        }
    }
    (found, missed)
}

#[test]
fn registers_agree_with_brute_force() {
    let (found, missed) = compare_with_brute_force("register", &["read", "write"]);
    assert!(found > 500 && missed == 0, "{found} found, {missed} missed");
}

/// Bounds allow more than orders do where reads overlap changes.
#[test]
fn stock_is_invalid_only_if_brute_force_finds_no_order() {
    let (found, missed) = compare_with_brute_force("stock", &["read", "read", "sell", "restock"]);
    assert!(found > 500 && missed < found / 5, "{found} found, {missed} missed");
}
