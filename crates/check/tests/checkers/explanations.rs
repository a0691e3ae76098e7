//! Tests the text of register verdicts, counterexamples and lost writes.

use check::{LINEARIZABLE, Model, Options, Report, Verdict, check, lost_writes};
use expect_test::{Expect, expect};
use history::History;
use testkit::timeline;

fn verdict_of(drawing: &str) -> Report {
    check(&timeline(drawing), &LINEARIZABLE, &Options { own_run: true, ..Options::default() })
}

fn tells(drawing: &str, expected: &Expect) {
    let report = verdict_of(drawing);
    let mut out = format!("{}\n", report.verdict);
    for anomaly in &report.anomalies {
        out.push_str(&format!("{}\n", anomaly.title));
        anomaly.story.iter().for_each(|sentence| out.push_str(&format!("  {sentence}\n")));
        let svg = anomaly.svg();
        assert!(svg.starts_with("<svg") && svg.ends_with("</svg>") && !svg.contains("script"));
        assert_eq!(svg.matches("<rect").count(), anomaly.operations.len(), "a bar per operation");
    }
    expected.assert_eq(&out);
}

#[test]
fn a_read_must_not_go_back_in_time() {
    tells(
        "p0: [w x=1]
         p1:         [r x=1]
         p2:                 [r x=nil]",
        &expect![[r#"
            invalid
            stale read, key 0
              At first the key held nothing; then p0 wrote 1 (0.001000 s to 0.007000 s).
              But at 0.017000 s p2 queried n1 and read nothing (returned at 0.025000 s), 10.0 ms after p0's write of 1 had returned: so the key held nothing after it had held 1.
              Nothing deletes, so a key is empty only before its first write.
        "#]],
    );
}

#[test]
fn a_key_that_is_empty_again_is_explained_by_its_last_write() {
    tells(
        "p0: [w x=1]  [w x=2]  [w x=3]
         p1:                             [r x=nil]",
        &expect![[r#"
            invalid
            stale read, key 0
              At first the key held nothing; then p0 wrote 3 (0.019000 s to 0.025000 s).
              But at 0.029000 s p1 queried n1 and read nothing (returned at 0.037000 s), 4.00 ms after p0's write of 3 had returned: so the key held nothing after it had held 3.
              Nothing deletes, so a key is empty only before its first write.
        "#]],
    );
}

#[test]
fn a_value_that_was_replaced_must_not_come_back() {
    tells(
        "p0: [w x=1]  [w x=2]
         p1:                   [r x=2]
         p2: [r x=1]                    [r x=1]",
        &expect![[r#"
            invalid
            stale read, key 0
              p0 wrote 1 (0.001000 s to 0.007000 s). After that p0 wrote 2 (0.010000 s to 0.016000 s): so 2 came after 1.
              But at 0.028000 s p2 queried n1 and read 1 (returned at 0.034000 s), 12.0 ms after p0's write of 2 had returned: so 1 came after 2.
              Each value was written once, so 1 cannot come both before and after 2.
        "#]],
    );
}

#[test]
fn what_a_compare_and_set_replaced_is_one_with_its_value() {
    tells(
        "p0: [w x=1]
         p1:       [cas x=1->2       ]
         p2:                 [w x=3]
         p3:                               [r x=2]",
        &expect![[r#"
            invalid
            stale read, key 0
              p0 wrote 1 (0.001000 s to 0.007000 s). After that p2 wrote 3 (0.017000 s to 0.023000 s): so 3 came after 1.
              But at 0.031000 s p3 queried n1 and read 2 (returned at 0.037000 s), 8.00 ms after p2's write of 3 had returned: so 2 came after 3.
              But p1 replaced 1 by 2 (0.007000 s to 0.025000 s): nothing can have come between 1 and 2.
        "#]],
    );
}

#[test]
fn a_compare_and_set_must_not_fail_on_the_value_that_is_there() {
    tells(
        "p0: [w x=1]
         p1:         [cas x=1->2 !]
         p2:         [w x=3                   ]
         p3:                        [r x=1]",
        &expect![[r#"
            invalid
            false refusal, key 0
              p0 wrote 1 (0.001000 s to 0.007000 s).
              Later p3 read 1 (0.024000 s to 0.030000 s). Nothing is written twice, so 1 was there all the time.
              But p1 failed to replace 1 by 2 (precondition-failed) (0.009000 s to 0.022000 s).
        "#]],
    );
}

#[test]
fn an_acknowledged_write_must_be_seen() {
    tells(
        "p0: [w x=1]  [w x=2]
         p1:                   [r x=1]",
        &expect![[r#"
            invalid
            stale read, key 0
              p0 wrote 1 (0.001000 s to 0.007000 s). After that p0 wrote 2 (0.010000 s to 0.016000 s): so 2 came after 1.
              But at 0.019000 s p1 queried n1 and read 1 (returned at 0.025000 s), 3.00 ms after p0's write of 2 had returned: so 1 came after 2.
              Each value was written once, so 1 cannot come both before and after 2.
        "#]],
    );
}

#[test]
fn a_value_must_have_been_written_and_before_it_is_read() {
    tells(
        "p0: [r x=7]\np1: [w x=1]",
        &expect![[r#"
            invalid
            phantom read, key 0
              p0 read 7 (0.001000 s to 0.007000 s), but nobody ever wrote 7.
              Nobody wrote 7, which is read before the first write only: if registers begin with it, say `workload.initial = 7`.
        "#]],
    );
    tells(
        "p0: [w x=7 !]\np1:            [r x=7]",
        &expect![[r#"
            invalid
            aborted read, key 0
              p0 failed to write 7 (other) (0.001000 s to 0.009000 s), so that value 7 must never be seen.
              But p1 read 7 (0.012000 s to 0.018000 s).
        "#]],
    );
    tells(
        "p0: [r x=7]\np1:           [w x=7]",
        &expect![[r#"
            invalid
            read from the future, key 0
              p0 read 7 (0.001000 s to 0.007000 s).
              But the only write of 7 was invoked by p1 later, at 0.011000 s.
        "#]],
    );
}

#[test]
fn one_value_is_replaced_once() {
    tells(
        "p0: [w x=1]
         p1:          [cas x=1->2]
         p2:           [cas x=1->3]",
        &expect![[r#"
            invalid
            lost update, key 0
              p1 replaced 1 by 2 (0.010000 s to 0.021000 s).
              p2 replaced 1 by 3 (0.011000 s to 0.022000 s).
              Both replaced 1, but 1 was written only once: one of the two updates was lost.
        "#]],
    );
}

#[test]
fn a_failed_cas_saw_another_value() {
    tells(
        "p0: [w x=1]                 [r x=1]
         p1:         [cas x=1->2 !]",
        &expect![[r#"
            invalid
            false refusal, key 0
              p0 wrote 1 (0.001000 s to 0.007000 s).
              Nobody wrote anything that can have replaced 1 by then.
              But p1 failed to replace 1 by 2 (precondition-failed) (0.009000 s to 0.022000 s).
        "#]],
    );
    // An unknown write may have been there for a moment.
    tells(
        "p0: [w x=1]                 [r x=2]
         p1:         [cas x=1->3 !]  [cas x=2->4]
         p2:    [w x=2 ?]",
        &expect![[r#"
            valid
        "#]],
    );
}

#[test]
fn an_unknown_write_may_happen_late_or_never() {
    tells(
        "p0: [w x=1]                 [r x=1]   [r x=2]\np1:  [w x=2 ?]",
        &expect![[r#"
        valid
    "#]],
    );
    tells(
        "p0: [w x=1]                 [r x=1]\np1:  [w x=2 ?]   [w y=1]",
        &expect![[r#"
        valid
    "#]],
    );
}

#[test]
fn a_run_that_never_succeeds_has_proved_nothing() {
    tells(
        "p0: [w x=1 ?]   [w x=2 !]\np1: [r x=nil]",
        &expect![[r#"
        unknown: no write was ever ok
    "#]],
    );
    let nothing = check(&History::default(), &LINEARIZABLE, &Options { own_run: true, ..Options::default() });
    assert_eq!(nothing.verdict.name(), "unknown");
    let imported = check(&timeline("p0: [w x=1 ?]"), &LINEARIZABLE, &Options::default());
    assert_eq!(imported.verdict, Verdict::Valid, "an imported history is judged as it is");
}

#[test]
fn other_functions_are_not_checked_as_registers() {
    let mut history = timeline("p0: [w x=1]   [r x=2]");
    history.operations.function[1] = history::Function::Add;
    let report = check(&history, &LINEARIZABLE, &Options::default());
    assert_eq!(report.verdict.to_string(), "unknown: `add` is not a register function; check it with another workload");
}

#[test]
fn what_the_budget_does_not_reach_is_unknown() {
    let history = timeline("p0: [w x=1 ]\np1: [w x=1 ]\np2: [w x=2 ]\np3: [r x=2 ]\np4: [r x=1 ]");
    let report = check(&history, &LINEARIZABLE, &Options { budget: 1, ..Options::default() });
    expect!["unknown: key 0: the budget of the exact search ran out at 0.008 s; it is consistent up to there"]
        .assert_eq(&report.verdict.to_string());
}

/// Each failed compare-and-set needs one write of which nobody heard again, between the value that
/// it expected and the next; with one such write less there is no order.
#[test]
fn writes_that_nobody_saw_explain_failed_compare_and_sets_without_a_search() {
    let verdict = |spare: &str| {
        let rest = "p0: [w x=1]                   [w x=2]\np1:             [cas x=1->7 !]         [cas x=2->8 !]";
        let options = Options { budget: 1, ..Options::default() };
        check(&timeline(&format!("{rest}\n{spare}")), &LINEARIZABLE, &options).verdict
    };
    assert_eq!(verdict("p3: [w x=5 ?]\np4: [w x=6 ?]"), Verdict::Valid);
    assert_ne!(verdict("p3: [w x=5 ?]"), Verdict::Valid);
}

#[test]
fn the_worst_verdict_wins() {
    let unknown = || Verdict::unknown("why");
    assert_eq!(Verdict::Valid.merge(unknown()), unknown());
    assert_eq!(unknown().merge(Verdict::Invalid), Verdict::Invalid);
    assert_eq!(Verdict::Valid.merge(Verdict::Valid), Verdict::Valid);
    assert_eq!(Model::find("linearizable").map(|model| model.name), Some("linearizable"));
    assert!(Model::find("linearisable").is_none());
}

fn loses(drawing: &str, expected: &Expect) {
    let history = timeline(drawing);
    let explained = |lost: check::LostWrite| {
        let write = history.operations.get(lost.write as usize);
        let read = history.operations.get(lost.read as usize);
        format!(
            "{} of {} by {}, final read {}\n",
            check::explain::describe(&write),
            lost.key,
            write.process,
            read.process
        )
    };
    expected.assert_eq(&lost_writes(&history).into_iter().map(explained).collect::<String>());
}

#[test]
fn a_write_is_lost_when_the_final_reads_leave_no_room_for_it() {
    // Acknowledged, gone: the final value is older.
    loses(
        "p0: [w x=1]  [w x=2]\np1:                   [final r x=1]",
        &expect![[r#"
        wrote 2 of 0 by p0, final read p1
    "#]],
    );
    loses(
        "p0: [w x=1]  [w x=2 ?]\np1:                    [final r x=nil]",
        &expect![[r#"
        wrote 1 of 0 by p0, final read p1
    "#]],
    );
    // Overwritten is not lost, nor is what may have been before the final value.
    loses("p0: [w x=1]  [w x=2]\np1:                   [final r x=2]", &expect![[r#""#]]);
    loses("p0: [w x=1]  \np1:  [w x=2]\np2:             [final r x=1]", &expect![[r#""#]]);
    // Without final reads nobody can say.
    loses("p0: [w x=1]  [w x=2]\np1:                   [r x=1]", &expect![[r#""#]]);
}

fn first_anomaly(drawing: &str) -> check::Anomaly {
    verdict_of(drawing).anomalies.swap_remove(0)
}

#[test]
fn an_initial_value_is_suggested_only_if_all_keys_may_have_had_it() {
    let suggests = |drawing| first_anomaly(drawing).story.iter().any(|line| line.contains("workload.initial = 7"));
    assert!(suggests("p0: [r x=7] [r y=7]"));
    assert!(!suggests("p0: [r x=7] [r y=nil]"));
    assert!(!suggests("p0: [r x=7] [r y=8]"));
}

#[test]
fn a_stale_read_of_a_repeated_value_needs_three_operations() {
    let others = "[w x=1] [r x=1] [w x=2] ".repeat(20);
    let anomaly = first_anomaly(&format!("p0: {others}[w x=1] [w x=2] [r x=1] {others}"));
    assert_eq!(anomaly.indices, [60, 61, 62]);
}
