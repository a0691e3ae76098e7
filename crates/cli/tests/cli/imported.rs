//! Tests `assize check` on histories that prove nothing, hold giant values, or do not fit into
//! memory.

use std::process::Command;

use crate::bench::Bench;

/// Operations of one process in turn, each `function; argument; outcome; result`.
fn history(operations: &[&str]) -> String {
    let events = |operation: &&str| {
        let [function, argument, outcome, result] = operation.split("; ").collect::<Vec<_>>()[..] else {
            panic!("{operation}")
        };
        let event = |kind, value| format!("{{:process 0 :type :{kind} :f :{function} :value {value}}}\n");
        event("invoke", argument) + &event(outcome, result)
    };
    operations.iter().map(events).collect()
}

#[test]
fn writes_that_nobody_looked_for_are_unknown() {
    let bench = Bench::new();
    let transfer = "transfer; {:from 0 :to 1 :amount 1}; ok; {:from 0 :to 1 :amount 1}";
    // The workload, what is written, a read that gets no answer, and the answer that makes it valid.
    for (workload, before, read, answer) in [
        ("total-queue", &["enqueue; 1; ok; 1"][..], "drain; nil", "[1]"),
        ("total-queue", &["enqueue; 1; ok; 1", "enqueue; 2; ok; 2", "dequeue; nil; ok; 1"], "drain; nil", "[2]"),
        ("at-least-once", &["enqueue; 1; ok; 1"], "dequeue; nil", "1"),
        ("fifo-queue", &["enqueue; 1; ok; 1"], "dequeue; nil", "1"),
        ("stack", &["push; 1; ok; 1"], "pop; nil", "1"),
        ("set-full", &["add; 1; ok; 1", "read; nil; ok; [1]", "add; 2; ok; 2"], "read; nil", "[1 2]"),
        ("counter", &["add; 1; ok; 1", "read; nil; ok; 1", "add; 2; ok; 2"], "read; nil", "3"),
        (
            "counter",
            &["add; [7 1]; ok; [7 1]", "read; [7 nil]; ok; [7 1]", "add; [8 2]; ok; [8 2]"],
            "read; [8 nil]",
            "[8 2]",
        ),
        ("pn-counter", &["read; nil; ok; 0", "add; -1; ok; -1"], "read; nil", "-1"),
        ("comments", &["write; 1; ok; 1"], "read; nil", "[1]"),
        ("bank", &[transfer], "read; nil", "{0 4 1 6}"),
        ("watch", &["write; 1; ok; 1"], "watch; nil", "[1]"),
        ("kv", &["put; \"a\"; ok; \"a\""], "get; nil", "\"a\""),
        ("register", &["write; 1; ok; 1"], "read; nil", "1"),
        ("list-append", &["txn; [[:append 0 1]]; ok; [[:append 0 1]]"], "txn; [[:r 0 nil]]", "[[:r 0 [1]]]"),
    ] {
        for (ending, code) in [("info; nil".to_string(), 2), (format!("ok; {answer}"), 0)] {
            bench.write("h.edn", &history(&[before, &[&format!("{read}; {ending}")]].concat()));
            let ended = bench.assize(&["check", "--workload", workload, "h.edn"]);
            assert_eq!(ended.code, code, "{workload} {before:?} {ending}: {}{}", ended.out, ended.err);
        }
    }
}

#[test]
fn odd_arguments_are_no_bug_in_assize() {
    let bench = Bench::new();
    let huge = format!("add; {0}; ok; {0}", i64::MAX);
    for (workload, model, operations, code) in [
        ("cas-register", "monotonic-reads", &["cas; [2 2]; ok; [2 2]", "cas; [2 2]; ok; [2 2]"][..], 1),
        ("counter", "linearizable", &["add; nil; ok; nil", "add; nil; ok; nil"], 65),
        ("counter", "linearizable", &[&huge, &huge], 2),
        ("fifo-queue", "linearizable", &["enqueue; nil; ok; nil", "dequeue; nil; ok; nil"], 65),
    ] {
        bench.write("h.edn", &history(operations));
        bench.assize(&["check", "--workload", workload, "--model", model, "h.edn"]).expect(code);
    }
}

#[test]
fn giant_values_are_cut_short_in_every_output() {
    let bench = Bench::new();
    let text = format!("\"{}\"", "x".repeat(120_000));
    let list = format!("[{}]", "1 ".repeat(60_000));
    for giant in [text, list] {
        for (operations, code) in [
            (vec![format!("read; nil; ok; {giant}"), "write; 1; ok; 1".into()], 1),
            (vec![format!("dequeue; nil; ok; {giant}")], 1),
            (vec![format!("txn; [[:r {giant} nil]]; ok; [[:r {giant} 1]]")], 1),
            (vec![format!("write; 2; ok; {giant}"), "cas; [1 2]; ok; [1 2]".into()], 65),
        ] {
            bench.write("h.edn", &history(&operations.iter().map(String::as_str).collect::<Vec<_>>()));
            for more in ["--draw=pictures", "--json"] {
                let model = if operations[0].starts_with("read") { "--workload=register" } else { "--quiet" };
                let ended = bench.assize(&["check", "h.edn", model, more]).expect(code);
                assert!(ended.out.len() + ended.err.len() < 100_000, "{more} {}", &operations[0][..30]);
            }
            assert!(bench.path("pictures/h.edn-1.svg").metadata().expect("a picture").len() < 20_000);
        }
    }
}

#[test]
fn a_history_beyond_the_address_space_ends_with_a_message() {
    let bench = Bench::new();
    // Each element takes 2 bytes in the file and 8 in memory.
    bench.write("h.edn", &history(&[&format!("read; nil; ok; [{}]", "1 ".repeat(10_000_000))]));
    let mut limited = Command::new("sh");
    // The program itself must fit, with its libraries.
    let program = env!("CARGO_BIN_EXE_assize");
    let kibibytes = std::fs::metadata(program).expect("the binary").len() / 1024 + 16_000;
    limited.args(["-c", &format!("ulimit -v {kibibytes}; exec \"$0\" check \"$1\""), program]);
    let ended = limited.arg(bench.path("h.edn")).output().expect("a shell");
    let err = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.code() == Some(69) && err.contains("out of memory") && err.contains("ulimit -v"), "{err}");
}
