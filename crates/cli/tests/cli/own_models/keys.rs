//! A script that ignores its key is a mistake in the plan, and hides no bug of the system.

use super::{run_seats, seats, seats_with};

const RESERVE: &str = "f\"/shows/{c.key}/tickets\", {";
const LISTING: &str = "c.get(f\"/shows/{c.key}/tickets\")";
const WRONG_LISTING: &str = "c.get(\"/shows/0/tickets\")";

#[test]
#[ignore = "slow: cargo xtask test"]
fn an_ignored_key_is_a_mistake_in_the_plan() {
    testkit::require!(virtual time);
    let bench = seats_with(&[("{c.key}", "gala")]);
    run_seats(&bench, &[]).expect(2).says(&["`c.key` is not used in `reserve`, `tickets`"]);
    assert!(bench.results()["findings"].to_string().contains("missing-key"));
    bench.assize(&["check", "runs/latest"]).expect(2).says(&["`c.key`"]);
    bench.assize(&["try", "seats/plan.toml"]).expect(2).says(&["`c.key` is not used"]);
    run_seats(&bench, &["workload.keys=1", "workload.operations_per_key=0"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn so_is_one_that_a_single_operation_ignores() {
    testkit::require!(virtual time);
    run_seats(&seats_with(&[(RESERVE, "\"/shows/0/tickets\", {")]), &[]).expect(2).says(&["not used in `reserve`,"]);
    run_seats(&seats_with(&[(LISTING, WRONG_LISTING)]), &[]).expect(2).says(&["not used in `tickets`,"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_read_without_its_key_excuses_no_other_answer() {
    testkit::require!(virtual time);
    let bench = seats_with(&[(LISTING, WRONG_LISTING), ("del self.seats[ticket]", "pass")]);
    run_seats(&bench, &[]).expect(1).says(&["the model does not allow"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_key_that_does_not_reach_the_system_gets_a_hint() {
    testkit::require!(virtual time);
    run_seats(&seats_with(&[("{c.key}", "gala{c.key[:0]}")]), &[]).expect(1).says(&["one object for all keys"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn only_a_rule_that_tells_keys_apart_is_excused() {
    testkit::require!(virtual time);
    let script = |histories: &str| {
        format!(
            "from assize_model import *\n\
             @operation(seat=unique)\n\
             def reserve(c, seat): c.post('/shows/gala/tickets', {{'seat': seat}})\n\
             @rule\n\
             def sells_little(history): return [('sold out', it[3]) for it in {histories}]\n"
        )
    };
    let bench = seats();
    bench.write("seats/model.py", &script("history.by_key()"));
    run_seats(&bench, &[]).expect(2).says(&["not used in `reserve`"]);
    bench.write("whole.py", &script("[history]"));
    bench.assize(&["check", "runs/latest", "--model", "whole.py"]).expect(1).says(&["sold out"]);
}
