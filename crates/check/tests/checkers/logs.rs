//! Tests the rules of logs and watches on small histories, most with one planted bug.

use check::object::sentence;
use check::{CheckRequest, LogRemarks, Options, Report, Verdict, WORKLOADS, Workload};
use expect_test::expect;
use history::import::{self, Format};
use testkit::brute_invariants;

use crate::simulated::{self, Simulation};

/// Checks operations that are written as `process outcome function argument -> result`, in EDN. Each
/// begins after the one before has ended, unless it has a leading `&`.
fn check(workload: &str, operations: &[&str]) -> Report {
    let mut text = String::new();
    let mut completions = String::new();
    for line in operations {
        if !line.starts_with('&') {
            text += &std::mem::take(&mut completions);
        }
        let words: Vec<&str> = line.trim_start_matches('&').splitn(4, ' ').collect();
        let [process, outcome, function, values] = words[..] else { panic!("four parts: {line}") };
        let (argument, result) = values.split_once(" -> ").unwrap_or((values, values));
        text += &format!("{{:process {process} :type :invoke :f :{function} :value {argument}}}\n");
        completions += &format!("{{:process {process} :type :{outcome} :f :{function} :value {result}}}\n");
    }
    let events = import::read((text + &completions).as_bytes(), Format::JepsenEdn).expect("a history");
    let request = CheckRequest { options: Options { recheck: true, ..Options::default() }, ..CheckRequest::default() };
    Workload::find(workload).expect("a workload").check(&events, &request).expect("a report")
}

/// The kind of the first anomaly, or else the verdict.
fn finding(workload: &str, operations: &[&str]) -> &'static str {
    let report = check(workload, operations);
    report.anomalies.first().map_or(report.verdict.name(), |anomaly| anomaly.kind.title())
}

/// The finding in a history that begins with three acknowledged sends to the log `x`.
fn after_sends(operations: &[&str]) -> &'static str {
    let sends =
        "0 ok send [[:send x 10] [:send x 11] [:send x 12]] -> [[:send x [0 10]] [:send x [1 11]] [:send x [2 12]]]";
    finding("kafka", &[&[sends], operations].concat())
}

const FIRST: &str = "1 ok poll [[:poll]] -> [[:poll {x [[0 10]]}]]";
const SECOND_BY_OTHER: &str = "2 ok poll [[:poll]] -> [[:poll {x [[1 11]]}]]";
const THIRD: &str = "1 ok poll [[:poll]] -> [[:poll {x [[2 12]]}]]";
const EMPTY: &str = "1 ok poll [[:poll]] -> [[:poll {}]]";

#[test]
fn a_subscriber_may_move_between_its_polls() {
    let with = |first: &str| after_sends(&[first, FIRST, SECOND_BY_OTHER, THIRD]);
    assert_eq!(with("1 ok subscribe [x]"), "valid");
    assert_eq!(with("1 info subscribe [x]"), "valid");
    assert_eq!(with("1 fail subscribe [x]"), "poll skipped");
    assert_eq!(with("1 ok assign [x]"), "poll skipped");
    assert_eq!(after_sends(&["1 ok subscribe [x]", FIRST, FIRST]), "valid");
    assert_eq!(after_sends(&["1 ok subscribe [x]", "1 ok assign [x]", FIRST, FIRST]), "poll went back");
    assert_eq!(after_sends(&["1 ok subscribe [x]", FIRST, THIRD]), "lost value");
}

#[test]
fn only_a_rebalance_excuses_a_jump_within_an_operation() {
    let with = |records: &str, more: &str| {
        let poll = format!("1 ok poll [[:poll]] -> [[:poll {{x {records}}}]] {more}");
        after_sends(&["1 ok subscribe [x y]", SECOND_BY_OTHER, &poll])
    };
    assert_eq!(with("[[0 10] [2 12]]", ""), "poll skipped");
    assert_eq!(with("[[1 11] [0 10]]", ":rebalance-log [{:keys [y]}]"), "poll went back");
    assert_eq!(with("[[0 10] [2 12]]", ":rebalance-log [{:type :revoked :keys [y]} {:keys [x]}]"), "valid");
}

#[test]
fn an_assignment_keeps_the_positions_in_logs_that_stay() {
    let with = |between: &[&str]| after_sends(&[&[FIRST], between, &[FIRST]].concat());
    assert_eq!(with(&["1 ok assign [x y]"]), "poll went back");
    assert_eq!(with(&["1 fail assign [y]"]), "poll went back");
    assert_eq!(with(&["1 ok assign [y]", "1 ok assign [x]"]), "valid");
    assert_eq!(with(&["1 ok assign [x] :seek-to-beginning? true"]), "valid");
    assert_eq!(with(&["1 ok assign [x] -> {x 0}"]), "valid");
    assert_eq!(with(&["1 ok assign [x]", "1 ok poll [[:poll {x 0}]] -> [[:poll {}]]"]), "valid");
    assert_eq!(with(&["1 info crash nil", "1 ok debug-topic-partitions [x] -> {x {:leader 1}}"]), "valid");
}

#[test]
fn a_poll_with_an_unknown_outcome_may_have_consumed_records() {
    let with = |between: &str| after_sends(&[FIRST, SECOND_BY_OTHER, between, THIRD]);
    assert_eq!(with("1 info poll [[:poll]]"), "valid");
    assert_eq!(with("1 fail poll [[:poll]] -> [[:poll {x [[1 11]]}]]"), "poll skipped");
}

#[test]
fn offsets_are_known_from_all_polls_and_from_committed_sends() {
    assert_eq!(after_sends(&["1 fail poll [[:poll]] -> [[:poll {x [[0 11]]}]]"]), "inconsistent offset");
    for outcome in ["fail", "info"] {
        let aborted = format!("2 {outcome} send [[:send x 13]] -> [[:send x [3 13]]]");
        let poll = "1 ok poll [[:poll]] -> [[:poll {x [[0 10] [1 11] [2 12] [4 14]]}]]";
        assert_eq!(after_sends(&[&aborted, "0 ok send [[:send x 14]] -> [[:send x [4 14]]]", poll]), "valid");
    }
    // One of its sends was polled, so the transaction committed.
    let torn = [
        "0 info txn [[:send x 1] [:send y 2]] -> [[:send x [0 1]] [:send y [0 2]]]",
        "2 ok send [[:send y 3]] -> [[:send y [1 3]]]",
        "1 ok poll [[:poll]] -> [[:poll {x [[0 1]] y [[1 3]]}]]",
    ];
    assert_eq!(finding("kafka", &torn), "lost value");
    let without_offsets =
        ["0 ok send [[:send x 1]]", "0 ok send [[:send x 2]]", "1 ok poll [[:poll]] -> [[:poll {x [[0 2] [1 1]]}]]"];
    assert_eq!(finding("kafka", &without_offsets), "send went back");
}

#[test]
fn a_record_is_invisible_until_it_is_committed() {
    let own = "0 ok txn [[:send x 1] [:poll]] -> [[:send x [0 1]] [:poll {x [[0 1]]}]]";
    assert_eq!(finding("kafka", &[own]), "precommitted read");
    let send = "0 ok send [[:send x 10]]";
    let poll = FIRST;
    assert_eq!(finding("kafka", &[poll, send]), "value from the future");
    assert_eq!(finding("kafka", &[poll, &format!("&{send}")]), "valid");
    assert_eq!(finding("kafka", &["0 fail send [[:send x 10]]", poll]), "aborted read");
    assert_eq!(finding("kafka", &[send, "0 fail send [[:send x 10]]", poll]), "valid");
    let each_other = [
        "0 ok txn [[:send x 1] [:poll]] -> [[:send x [0 1]] [:poll {y [[0 2]]}]]",
        "&1 ok txn [[:send y 2] [:poll]] -> [[:send y [0 2]] [:poll {x [[0 1]]}]]",
    ];
    expect![[r#"
        process 0 sent 1 to log x at offset 0, polled 2 from log y at offset 0
        process 1 sent 2 to log y at offset 0, polled 1 from log x at offset 0
        each of these transactions polled a send of another, so one saw a record that was not yet committed"#]]
    .assert_eq(&check("kafka", &each_other).anomalies[0].story.join("\n"));
}

#[test]
fn the_sends_of_transactions_may_interleave() {
    let interleaved = [
        "0 ok txn [[:send x 1] [:send x 3]] -> [[:send x [0 1]] [:send x [2 3]]]",
        "&1 ok txn [[:send x 2] [:send x 4]] -> [[:send x [1 2]] [:send x [3 4]]]",
    ];
    assert_eq!(finding("kafka", &interleaved), "valid");
}

#[test]
fn unseen_records_and_write_cycles_are_counted_as_by_brute_force() {
    let mut rng = base::Seed(1).rng();
    let mut with_cycles = 0;
    for _ in 0..20_000 {
        let history = brute_invariants::random_logs(&mut rng);
        if brute_invariants::log(&history) {
            let LogRemarks { unseen, in_write_cycles, .. } = LogRemarks::from_history(&history);
            assert_eq!((unseen, in_write_cycles), brute_invariants::log_remarks(&history), "{history:?}");
            with_cycles += usize::from(in_write_cycles > 0);
        }
    }
    assert!(with_cycles > 100, "{with_cycles}");
}

#[test]
fn an_aborted_read_of_a_part_of_a_transaction_is_called_torn() {
    let story = |second_log: &str| {
        let poll = format!("1 ok poll [[:poll]] -> [[:poll {{x [[0 1]] y {second_log}}}]]");
        let later = "2 ok send [[:send y 3]] -> [[:send y [1 3]]]";
        check("kafka", &["0 fail txn [[:send x 1] [:send y 2]]", later, &poll]).anomalies[0].story.join("\n")
    };
    assert!(story("[[1 3]]").contains("the transaction is torn, since it also sent 2"), "{}", story("[[1 3]]"));
    assert!(!story("[[0 2] [1 3]]").contains("torn"));
}

#[test]
fn a_transaction_may_commit_the_offsets_that_it_has_polled() {
    let with = |outcome: &str, offset: u32| {
        let transaction = format!("1 {outcome} txn [[:poll] [:send y 1]] -> [[:poll {{x [[0 10]]}}] [:send y [0 1]]]");
        after_sends(&[&transaction, &format!("2 ok assign [x] -> {{x {offset}}}"), SECOND_BY_OTHER, FIRST_BY_THIRD])
    };
    const FIRST_BY_THIRD: &str = "3 ok poll [[:poll]] -> [[:poll {x [[0 10]] y [[0 1]]}]]";
    assert_eq!([with("ok", 1), with("info", 3)], ["valid", "valid"]);
    assert_eq!(with("ok", 2), "committed offset ahead");
}

#[test]
fn the_tail_of_a_log_may_stay_unseen_but_not_all_of_it() {
    assert_eq!(after_sends(&[FIRST, EMPTY, EMPTY]), "valid");
    assert_eq!(after_sends(&[EMPTY, EMPTY]), "unknown");
    assert_eq!(after_sends(&["1 fail poll [[:poll]]"]), "unknown");
    let other_log = "0 ok send [[:send y 5]] -> [[:send y [0 5]]]";
    assert_eq!(after_sends(&[other_log, "1 ok assign [x y]", FIRST]), "unknown");
    assert_eq!(after_sends(&[other_log, "1 ok assign [x]", FIRST]), "valid");
    assert_eq!(after_sends(&[FIRST, other_log]), "valid");
}

/// The finding if these values are written one after another, and then watched.
fn after_writes(values: &[u32], watches: &[&str]) -> &'static str {
    let writes: Vec<String> = values.iter().map(|value| format!("0 ok write {value}")).collect();
    finding("watch", &writes.iter().map(String::as_str).chain(watches.iter().copied()).collect::<Vec<_>>())
}

#[test]
fn watchers_receive_the_writes_in_their_real_order() {
    let receive = |values: &str| after_writes(&[1, 2, 3, 4], &[&format!("1 ok watch nil -> {values}")]);
    assert_eq!(["[1 2 3 4]", "[2 3]", "[]"].map(receive), ["valid", "valid", "unknown"]);
    assert_eq!(["[1 2 4]", "[4 3 2 1]"].map(receive), ["missed notification", "out of order"]);
    assert_eq!(finding("watch", &["0 ok write 1", "&2 ok write 2", "1 ok watch nil -> [2 1]"]), "valid");
    let around = |write| finding("watch", &["0 ok write 1", write, "0 ok write 3", "1 ok watch nil -> [1 3]"]);
    assert_eq!(
        ["2 info write 2", "&2 ok write 2", "2 ok write 2"].map(around),
        ["valid", "valid", "missed notification"]
    );
    assert_eq!(finding("watch", &["0 fail write 1", "1 ok watch nil -> [1]"]), "phantom value");
}

#[test]
fn a_watch_resumes_where_it_broke_off() {
    let with = |between| after_writes(&[1, 2, 3], &["1 ok watch nil -> [1]", between, "1 ok watch nil -> [3]"]);
    assert_eq!(["1 fail watch nil", "1 info watch nil"].map(with), ["missed notification", "valid"]);
}

#[test]
fn a_value_that_is_written_twice_is_received_twice() {
    assert_eq!(after_writes(&[1, 2, 1, 3], &["1 ok watch nil -> [1 2 1 3]", "2 ok watch nil -> [1 3]"]), "valid");
    assert_eq!(after_writes(&[1, 2, 1, 3], &["1 ok watch nil -> [1 1 3]"]), "unknown");
    assert_eq!(after_writes(&[1, 2, 1, 3], &["1 ok watch nil -> [2 3]"]), "missed notification");
}

#[test]
fn a_write_of_a_watched_key_names_its_value() {
    let report = check("watch", &["1 ok watch nil -> [71]", "0 ok write 71"]);
    assert_eq!(report.verdict, Verdict::Invalid);
    assert_eq!(report.anomalies[0].story[..2], ["process 1 saw [71]", "process 0 wrote 71"]);
}

#[test]
fn every_operation_on_an_object_says_what_its_process_did() {
    let others = ["register", "cas-register", "list-append", "rw-register", "scenario", "files", "job"];
    for workload in WORKLOADS.iter().filter(|workload| !others.contains(&workload.name)) {
        let simulation = Simulation { operations: 60, failed: 0.2, unknown: 0.2, ..Simulation::default() };
        let events = simulated::events(&simulated::text(&simulation.run(workload.name, base::Seed(1))));
        let history = history::object::from_events(&events).expect("operations on objects");
        for call in &history.calls {
            let sentence = sentence(&history, call);
            let deed = sentence.splitn(3, ' ').nth(2).unwrap_or_default();
            assert!(deed.starts_with(char::is_alphabetic), "{}: {sentence}", workload.name);
            assert!(call.is_ok() || !deed.contains("nothing") && !deed.contains("[]"), "{}: {sentence}", workload.name);
        }
    }
}
