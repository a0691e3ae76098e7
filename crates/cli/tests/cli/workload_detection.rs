//! Tests how `assize check` infers the workload of a history, and that a history that shows nothing
//! is `unknown`.

use crate::bench::Bench;

/// Events in Jepsen's EDN: `w 3` is asked by process 0, `r nil -> 3` by process 1; `!` in front: it
/// failed, `?`: nobody knows.
fn events(lines: &[&str]) -> String {
    let mut text = String::new();
    for line in lines {
        let (kind, line) = match line.chars().next() {
            Some('!') => (":fail", &line[1..]),
            Some('?') => (":info", &line[1..]),
            _ => (":ok", *line),
        };
        let (function, value) = line.split_once(' ').expect("a function and a value");
        let (asked, got) = value.split_once(" -> ").unwrap_or((value, value));
        let process = u8::from(value.contains("->"));
        for (kind, value) in [(":invoke", asked), (kind, got)] {
            text += &format!("{{:type {kind}, :f :{function}, :value {value}, :process {process}}}\n");
        }
    }
    text
}

/// Checks the events, and compares exit code and part of the output.
#[track_caller]
fn check(lines: &[&str], options: &[&str], code: i32, part: &str) {
    let bench = Bench::new();
    bench.write("it.edn", &events(lines));
    bench.assize(&[&["check", "it.edn"], options].concat()).expect(code).says(&[part]);
}

#[test]
fn functions_and_the_whole_file_tell_the_workload() {
    check(&["write {:v 1}", "write {:v 2}", "read nil -> {:v 1}"], &[], 1, "it.edn: register: linearizable invalid");
    check(&["write {:a 1, :b 2}", "read nil -> {:b 2, :a 1}"], &[], 0, "it.edn: register: linearizable valid");
    check(&["write 1", "write 2", "read nil -> #{1 2}"], &[], 0, "it.edn: comments: jepsen valid");
    check(&["add {:a 1}", "read nil -> [{:a 1}]"], &[], 0, "it.edn: set: jepsen valid");
    check(&["add 2", "read nil -> 2"], &[], 0, "it.edn: counter: jepsen valid");
    check(&["cas [nil 1]", "read nil -> 1"], &[], 0, "it.edn: cas-register: linearizable valid");
    check(&["transfer {:from 0, :to 1, :amount 5}", "read nil -> {0 5, 1 5}"], &[], 0, "it.edn: bank: jepsen valid");
}

#[test]
fn a_guess_never_becomes_valid() {
    check(&["write 3", "read nil -> [\"row\" 4]"], &[], 64, "`--workload comments`");
    check(&["write 3", "read nil -> [3]"], &[], 64, "`--workload register`");
    check(&["read nil -> {0 5, 1 5}"], &[], 64, "`--workload bank`");
    check(&["read nil -> {0 5, 1 5}"], &["--workload", "bank"], 0, "it.edn: bank: jepsen valid");
    check(&["add 1", "read nil -> {\"n1\" [1], \"n2\" []}"], &[], 64, "`--workload set`");
    check(&["add 1", "read nil -> {\"n1\" [1]}"], &["--workload", "set"], 65, "it.edn:4:");
    check(&["add 1", "read nil -> \"1\""], &["--workload", "counter"], 65, "expected a number");
    check(&["enqueue 1", "dequeue nil -> 1"], &["--workload", "bank"], 65, "`enqueue` is not an operation of a `bank`");
    // A drain is many dequeues, whose instants nobody knows.
    let drained = ["enqueue 1", "enqueue 2", "drain nil -> [1 2]"];
    check(&drained, &["--workload", "fifo-queue"], 65, "`drain` is not an operation of a `fifo-queue`");
    check(&drained, &["--workload", "fifo-queue", "--model", "jepsen"], 0, "valid");
    // Both readings say the same, so nothing hangs on the guess.
    check(&["write 1", "write 2", "read nil -> [2 7]"], &[], 1, "invalid");
}

#[test]
fn a_list_of_two_is_a_key_and_its_value_only_where_reads_ask_for_the_key() {
    let values = ["write [1 2]", "write [1 3]", "read nil -> [1 2]"];
    check(&values, &[], 1, "`--set tuples=keys`");
    check(&values, &["--set", "tuples=keys"], 1, "key 1");
    check(&["write [1 2]", "write [7 3]", "read nil -> [1 2]"], &["--set", "tuples=keys"], 0, "valid");
    check(&["write [1 2]", "write [7 3]", "read [1 nil] -> [1 2]"], &[], 0, "valid");
    check(&["write 5", "write [7 3]", "read [7 nil] -> [7 3]"], &[], 65, "it.edn:1:");
    // Pairs in a queue: the second was enqueued first.
    check(&["enqueue [1 2]", "enqueue [7 3]", "dequeue nil -> [7 3]", "dequeue nil -> [1 2]"], &[], 1, "fifo-queue");
}

#[test]
fn nothing_is_known_where_nothing_was_observed() {
    let unknown: [&[&str]; 7] = [
        &["enqueue 1"],
        &["?write 1", "!read nil -> nil"],
        &["?txn [[:append 1 5]]", "!txn [[:r 1 nil]] -> [[:r 1 nil]]"],
        &["?add 1", "!read nil -> nil"],
        &["!acquire nil"],
        &["!transfer {:from 0, :to 1, :amount 5}", "?read nil -> nil"],
        &["!generate nil -> nil"],
    ];
    for lines in unknown {
        check(lines, &[], 2, " unknown: ");
    }
    for lines in [&["?write 1", "read nil -> nil"][..], &["write 1", "write 2"], &["txn [[:w 1 5]]"]] {
        check(lines, &[], 0, "valid");
    }
    check(&["release nil"], &[], 1, "invalid");
    let write = "{\"process\":0,\"f\":\"write\",\"key\":1,\"value\":5,\"sent\":10,\"outcome\":\"info\"}\n";
    let bench = Bench::new();
    bench.write("own.jsonl", write);
    let line = &bench.assize(&["check", "--json", "own.jsonl"]).expect(2).json()[0];
    assert_eq!((&line["workload"], &line["verdict"]), (&"register".into(), &"unknown".into()));
}

#[test]
fn a_register_may_begin_with_a_value() {
    let number = ["read nil -> 0", "write 7", "read nil -> 7"];
    check(&number, &[], 1, "`--set initial=0`");
    check(&number, &["--set", "initial=0"], 0, "valid");
    check(&number, &["--set", "initial=5"], 1, "invalid");
    check(&["read nil -> \"0\"", "write \"7\""], &["--set", "initial=0"], 0, "valid");
    check(&["read nil -> none", "cas [none 7]", "read nil -> 7"], &["--set", "initial=none"], 0, "valid");
    // It may be written again, and nothing is no longer what a key holds at first.
    check(&["write 7", "write 0", "read nil -> 0"], &["--set", "initial=0"], 0, "valid");
    check(&["write 7", "read nil -> 0"], &["--set", "initial=0"], 1, "invalid");
    check(&["read nil -> nil", "write 7"], &["--set", "initial=0"], 1, "invalid");
    check(&["write 7", "read nil -> 0"], &[], 1, "nobody ever wrote 0");
    let transactions = ["txn [[:r x nil]] -> [[:r x 0]]", "txn [[:w x 7]]", "txn [[:r x nil]] -> [[:r x 7]]"];
    check(&transactions, &[], 1, "`--set initial=0`");
    check(&transactions, &["--set", "initial=0"], 0, "rw-register: strict-serializable valid");
    check(&transactions[..2], &["--set", "initial=0", "--model", "serializable"], 0, "valid");
}

#[test]
fn the_certificate_of_a_register_knows_what_it_began_with() {
    let bench = Bench::new();
    bench.write("it.edn", &events(&["read nil -> 0", "write 7", "read nil -> 7"]));
    bench.assize(&["check", "it.edn", "--set", "initial=0", "--certify", "proof"]).expect(0);
    bench.assize(&["check", "it.edn", "--certificate", "proof"]).expect(0);
    bench.write("writes.edn", &events(&["?write 7"]));
    bench.assize(&["check", "writes.edn", "--certify", "none"]).expect(2);
    bench.assize(&["check", "writes.edn", "--certificate", "none"]).expect(2);
}

#[test]
fn a_run_that_read_none_of_its_values_is_unknown_and_says_where_to_look() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let (code, results) =
        bench.run_example("store/right", 1, &["testbed=virtual", "phases.load=5s", "client.get.json=\"/value\""]);
    assert_eq!((code, &results["verdict"]), (2, &"unknown".into()), "{}", results["reasons"]);
    assert!(results["reasons"].to_string().contains("client.get"), "{}", results["reasons"]);
    let again = bench.assize(&["check", "runs/latest"]).expect(2);
    assert!(again.out.contains("client.get"), "{}", again.out);
}
