//! Tests that a fault means the same on every testbed. `probe.py` runs in three nodes and beside the
//! clients, and must observe what the fault's row says: on the paths of the fault, and nowhere else.
//!
//! - `rows` is the table. A new kind of fault needs one row there.
//! - `cases` combines the rows with testbeds and forms of targets.
//! - `runs` injects cases on a testbed.
//! - `observations` compares the probes' logs with a row.
//!
//! `cargo xtask accept faults` runs all cases, or those whose names have all words of `FAULT_CASES`.

mod cases;
mod observations;
mod rows;
mod runs;

use std::collections::BTreeSet;

use base::thread::in_parallel;

use crate::bench::{exclusive, root};
use cases::Case;
use rows::{ROWS, Row, Support, TESTBEDS, Testbed};

/// CI runs the first case that has all words of a line.
const SAMPLE: &[&str] = &[
    "loopback delay",
    "namespaces lost-reply",
    "namespaces flaky from='clients'",
    "ssh reset_on_heal",
    "compose loss from='n1'",
    "compose http-error when='after'",
    "virtual bandwidth",
    "virtual new-address",
    "simulated partition",
    "simulated slow-disk",
];

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_sample_of_faults_means_the_same_on_every_testbed() {
    let all = cases::all();
    let find = |words: &&str| *all.iter().find(|case| case.has_words(words)).expect(words);
    check(&Vec::from_iter(SAMPLE.iter().map(find)));
}

#[test]
#[ignore = "takes minutes: cargo xtask accept faults"]
fn every_fault_means_the_same_on_every_testbed() {
    let words = std::env::var("FAULT_CASES").unwrap_or_default();
    check(&Vec::from_iter(cases::pairwise().into_iter().filter(|case| case.has_words(&words))));
}

#[test]
fn every_kind_has_a_row_and_every_testbed_a_column() {
    // Kubernetes decides itself when a node comes back, so it has tests of its own, and so have its faults.
    let of_kubernetes = [&fault::DELETE_POD, &fault::EVICT, &fault::ROLLOUT, &fault::SCALE].map(|kind| kind.name);
    // What a change of members does is up to the system.
    let has_row = |name: &&str| !of_kubernetes.contains(name) && *name != fault::MEMBERS.name;
    let kinds = fault::FAULTS.iter().map(|kind| kind.name).filter(has_row).chain(["command"]);
    assert_eq!(BTreeSet::from_iter(ROWS.iter().map(|row| row.kind)), kinds.collect());
    let testbeds = run::REGISTRY
        .listed_backends()
        .map(|it| it.name.to_string())
        .filter(|name| name != "auto" && name != "kubernetes");
    assert_eq!(BTreeSet::from(TESTBEDS.map(Testbed::name)), testbeds.collect());
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn what_the_table_does_not_offer_is_refused() {
    in_parallel(available_testbeds(), runs::check_refusals);
}

#[test]
fn the_manual_has_the_table() {
    let line = |first: &str, cells: &[String]| format!("| {first} | {} |\n", cells.join(" | "));
    let mut groups: Vec<(Vec<&str>, [String; TESTBEDS.len()])> = Vec::new();
    for row in ROWS.chunk_by(|a, b| a.kind == b.kind).map(|rows| &rows[0]) {
        let cells = TESTBEDS.map(|testbed| describe_support(row, testbed).to_string());
        match groups.iter_mut().find(|(_, others)| *others == cells) {
            Some((kinds, _)) => kinds.push(row.kind),
            None => groups.push((vec![row.kind], cells)),
        }
    }
    let mut table = line("fault", &TESTBEDS.map(|testbed| format!("`{}`", testbed.name())));
    table += &line("---", &TESTBEDS.map(|_| "---".to_string()));
    table.extend(groups.iter().map(|(kinds, cells)| line(&kinds.join(", "), cells)));
    table += &line("with `from` or `port`", &TESTBEDS.map(|it| if it.has_flows() { "yes" } else { "no" }.to_string()));
    let page = std::fs::read_to_string(root().join("docs/reference/testbeds.md")).expect("the page");
    assert!(page.contains(&format!("\n{table}\n")), "testbeds.md must have this table:\n\n{table}");
}

fn describe_support(row: &Row, testbed: Testbed) -> &'static str {
    match row.support(testbed) {
        Support::AnyProgram => "yes",
        Support::BuiltIn if testbed == Testbed::Simulated => "yes",
        Support::BuiltIn => "built-in systems",
        Support::Services if testbed == Testbed::Compose => "yes",
        Support::Services => "Compose projects",
        Support::Netem => "with netem",
        Support::OneLink => "on one link",
        Support::No => "no",
    }
}

fn available_testbeds() -> impl Iterator<Item = Testbed> {
    TESTBEDS.into_iter().filter(|testbed| runs::is_available(*testbed))
}

/// The testbeds that wait for the wall clock run side by side. Virtual time would disturb them.
fn check(cases: &[Case]) {
    assert!(!cases.is_empty(), "no case has these words");
    let _turn = exclusive();
    let batches = |testbed| runs::batches(cases.iter().copied().filter(|case| case.testbed == testbed).collect());
    let (virtual_time, wall_clock): (Vec<_>, Vec<_>) = available_testbeds().partition(|it| it.has_virtual_time());
    let in_turn = |testbed| Vec::from_iter(batches(testbed).into_iter().flat_map(runs::check_batch));
    let mut failures = in_parallel(wall_clock, in_turn).concat();
    failures.extend(in_parallel(virtual_time.into_iter().flat_map(batches), runs::check_batch).concat());
    assert!(failures.is_empty(), "{} of {} cases differ:\n{}", failures.len(), cases.len(), failures.join("\n"));
}
