//! Tests `system.replica.log`. Commands stand in for the logs of three nodes, and actions change them.

use crate::aiming::{self, with_store};
use crate::bench::{Bench, CommandOutput};

const PLAN: [&str; 7] = [
    "system.roles={ first.nodes = 1, rest = { nodes = 2, clients = false } }",
    "system.setup=printf '1 aa\\n2 bb\\n' >{dir}/applied; echo a 2 >{dir}/dump",
    "system.actions={ fork = 'echo 2 cc >{dir}/applied', snapshot = 'echo 2 bb >{dir}/applied', \
     shorten = 'echo 1 aa >{dir}/applied', forget = 'echo a 1 >{dir}/dump' }",
    "system.replica={ command = 'cat {dir}/dump', log = 'cat {dir}/applied' }",
    "recovery.timeout=600ms",
    "faults.at=[]",
    "phases.load=20s",
];

/// One move, in which `n2` gets these actions. A `wait` is one for the replicas.
fn run(bench: &Bench, steps: &[&str], set: &[&str]) -> CommandOutput {
    let step = |name: &&str| match *name {
        "wait" => "{ wait = 'replicas', within = '1s' }".to_string(),
        _ => format!("{{ kind = 'action', name = '{name}', target = 'n2' }}, {{ heal = 'action' }}"),
    };
    let moves = format!("faults.moves=[{{ steps = [{}] }}]", Vec::from_iter(steps.iter().map(step)).join(", "));
    aiming::run(bench, &[&PLAN[..], &[&moves], set].concat())
}

#[test]
fn different_entries_at_one_index_are_a_finding_also_if_the_data_agrees() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let finding = ["different entries at index 2", "`bb` on n1, n3; `cc` on n2"];
    run(&bench, &["snapshot", "wait"], &[]).expect(0);
    run(&bench, &["fork"], &[]).expect(1).says(&finding);
    run(&bench, &["fork", "wait", "snapshot"], &[]).expect(1).says(&finding);
    assert_eq!(bench.results()["findings"][0]["kind"], "logs-diverge");
    bench.assize(&["check", "runs/latest"]).expect(1).says(&finding[..1]);
}

#[test]
fn a_shorter_log_lags_only_if_its_data_differs() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    run(&bench, &["shorten"], &[]).expect(0);
    run(&bench, &["shorten", "forget"], &[]).expect(1).says(&["n2 has not caught up: it is at index 1 of 2"]);
    run(&bench, &["forget"], &[]).expect(1).says(&["replicas differ"]);
}

#[test]
fn logs_alone_prove_nothing_if_they_are_short_empty_or_unreadable() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let run = |step: &str, log: &str| {
        let replica = format!("system.replica={{ command = '', log = '{log}' }}");
        run(&bench, &[step], &[&replica])
    };
    run("snapshot", "cat {dir}/applied").expect(0);
    run("shorten", "cat {dir}/applied").expect(2).says(&["the log of n2 ends at index 1 of 2"]);
    run("snapshot", "echo entries").expect(2).says(&["lists no line like"]);
    run("snapshot", "cat {dir}/applied; test {node} != n3").expect(2).says(&["the log of n3 cannot be read"]);
}
