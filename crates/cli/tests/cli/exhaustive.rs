//! Tests `assize sim --exhaustive`: the number of states, and the shortest counterexample of a
//! planted bug.

use crate::bench::Bench;

#[track_caller]
fn check(arguments: &[&str], code: i32, parts: &[&str]) {
    Bench::new().assize(&[&["sim"], arguments].concat()).expect(code).says(parts);
}

const PAXOS: [&str; 6] = ["paxos-register", "--exhaustive", "--nodes", "3", "--threads", "2"];

#[test]
fn every_state_is_seen_or_it_is_said_that_some_were_not() {
    let all = [&PAXOS[..], &["--timeouts", "1"]].concat();
    check(&all, 0, &["2 687 states", "VALID · every state within this scope was seen"]);
    check(&[&PAXOS[..], &["--depth", "5"]].concat(), 2, &["UNKNOWN", "`--depth`"]);
}

#[test]
fn a_planted_bug_yields_the_shortest_counterexample() {
    let broken = ["--operations", "2", "--timeouts", "0", "--bug", "read-local"];
    let told = ["INVALID · linearizable", "c1 invokes write k0=1", "n2 → c2  reply", "c2 ok read k0 → nothing"];
    check(&[&PAXOS[..], &broken].concat(), 1, &told);
}
