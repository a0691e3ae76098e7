//! Tests that anomalies of transactions get only the names that their cycles earn, and that an
//! unknown outcome is not held against a history.

use std::collections::BTreeMap;

use base::{Rng, Seed};
use check::txn::{Class, EdgeKind, LEVELS, Level, TxnAnomaly, Variant, check_transactions, check_transactions_with};
use check::{Limit, Options, Verdict};
use history::Outcome;
use history::txn::{Transactions, notation};
use testkit::brute_txn::{Shape, random_transactions};

use crate::common::rounds_or;

/// Whether a cycle has the edges that the name of its anomaly stands for.
fn fits(anomaly: &TxnAnomaly) -> bool {
    let kinds: Vec<EdgeKind> = anomaly.cycle.iter().map(|edge| edge.kind()).collect();
    let count = |kind| kinds.iter().filter(|other| **other == kind).count();
    let rw = count(EdgeKind::Rw);
    let wr = count(EdgeKind::Wr);
    let adjacent = (0..kinds.len()).any(|at| [kinds[at], kinds[(at + 1) % kinds.len()]] == [EdgeKind::Rw; 2]);
    let shape = match anomaly.class {
        Class::G0 => rw + wr == 0,
        Class::G1c => rw == 0 && wr > 0,
        Class::GSingle => rw == 1,
        Class::GNonadjacent => rw > 1 && !adjacent,
        Class::G2Item => rw > 1 && adjacent,
        _ => return true,
    };
    let order = match (count(EdgeKind::Rt), count(EdgeKind::So)) {
        (0, 0) => Variant::Plain,
        (0, _) => Variant::Process,
        _ => Variant::Realtime,
    };
    // If the order of versions is inferred or supposed, that step may be what needs the order.
    let has_cases = anomaly.story.iter().any(|line| line.contains("had the version of"));
    shape && (order == anomaly.variant || has_cases && order < anomaly.variant)
}

#[test]
fn every_name_fits_its_cycle() {
    let lists = Shape { transactions: 7, keys: 3, ..Shape::LISTS };
    let registers = Shape { lists: false, ..lists };
    let mut seen: BTreeMap<Class, u32> = BTreeMap::new();
    for round in 0..rounds_or(9_000) {
        let shape = [lists, registers, Shape { read_before_write: true, ..registers }][round as usize % 3];
        let history = random_transactions(&mut Rng::new(Seed(9).derive("names").nth(round)), shape);
        for anomaly in check_transactions(&history).anomalies {
            assert!(fits(&anomaly), "round {round}: {anomaly:#?}");
            *seen.entry(anomaly.class).or_default() += 1;
        }
    }
    let cycles = [Class::G0, Class::G1c, Class::GSingle, Class::GNonadjacent, Class::G2Item];
    assert!(cycles.iter().all(|class| seen.contains_key(class)), "{seen:?}");
}

fn names(drawing: &str) -> Vec<String> {
    check_transactions(&notation(drawing)).counts.into_keys().collect()
}

#[test]
fn one_anti_dependency_is_read_skew_alone() {
    assert_eq!(names("p0: (x=nil x:=1)\np1:   (x:=2)\np2:               (x=1)"), ["G-single-realtime"]);
}

#[test]
fn transactions_that_read_each_other_are_no_fractured_read() {
    assert_eq!(names("p0: (x:=1 y=1)\np1: (y:=1 x=1)"), ["G1c"]);
}

/// The history of a drawing, with another outcome for one transaction.
fn with_outcome(drawing: &str, t: usize, outcome: Outcome) -> Transactions {
    let mut history = notation(drawing);
    (history.outcome[t], history.completed[t]) = (outcome, history::txn::NEVER);
    history
}

#[test]
fn a_dirty_read_may_see_an_unknown_transaction_that_rolls_back() {
    let drawing = "p0: (x+1)\np1:        (x+2)\np2:          (x=[1,2]) (x+3) (x=[1,3])";
    for outcome in [Outcome::Fail, Outcome::Info] {
        let history = with_outcome(drawing, 1, outcome);
        let report = check_transactions_with(&history, &Options { recheck: true, ..Options::default() });
        for level in LEVELS {
            let allows = level.name.ends_with("read-uncommitted");
            assert_eq!(report.verdict(level.name), if allows { Verdict::Valid } else { Verdict::Invalid }, "{level:?}");
            assert_eq!(
                report.report_for(&history, level.name, &Limit::default()).anomalies.is_empty(),
                allows,
                "{level:?}"
            );
        }
        assert!(report.is_proven(&history, Level::find("strong-read-uncommitted").expect("a level")));
    }
}

#[test]
fn a_retry_after_a_timeout_may_append_twice() {
    let history = with_outcome("p0: (x+1)\np1:        (x+1) (x=[1,1])", 0, Outcome::Info);
    let report = check_transactions(&history);
    assert!(report.levels.iter().all(|(_, verdict)| matches!(verdict, Verdict::Unknown { .. })), "{report:?}");
}
