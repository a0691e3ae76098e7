//! Tests the seed search of `assize sim`: its output, the files that it saves, and `--replay`.

use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::bench::Bench;

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_counterexample_leaves_a_page_a_diagram_and_a_case_that_fails_again() {
    let bench = Bench::new();
    let found = bench.assize(&["sim", "paxos", "--bug", "own-value-first", "--times", "500"]).expect(1);
    assert!(found.out.contains("INVALID"), "{}", found.out);
    let folder = bench.path("runs/sim-paxos-register-own-value-first-1");
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).expect(name);
    let page = read("report.html");
    for heading in ["INVALID", "Space and time", "Trace", "Statistics", "Rare paths", "Coverage"] {
        assert!(page.contains(heading), "{heading}");
    }
    assert!(read("case.svg").starts_with("<svg"));
    let again = bench.assize(&["sim", "--replay", &folder.join("case.json").display().to_string()]).expect(1);
    assert!(again.out.contains("INVALID"), "{}", again.out);
}

/// The case names its workload, so that it can be replayed by itself.
#[test]
#[ignore = "slow: cargo xtask test"]
fn a_bug_that_only_a_queue_shows_is_searched_with_queues() {
    let bench = Bench::new();
    let found =
        bench.assize(&["sim", "raft", "--bug", "lost-element", "--times", "500", "--save", "find.json"]).expect(1);
    assert!(found.out.contains("INVALID · total-queue: ") && found.out.contains("never came out"), "{}", found.out);
    let again = bench.assize(&["sim", "--replay", "find.json"]).expect(1);
    assert!(again.out.contains("INVALID · total-queue: "), "{}", again.out);
    let quiet = bench.assize(&["sim", "raft", "--workload", "fenced-mutex", "--times", "3", "--whole"]).expect(0);
    assert!(quiet.out.contains("VALID"), "{}", quiet.out);
}

#[test]
fn a_valid_search_names_the_paths_that_it_did_not_reach() {
    let bench = Bench::new();
    let quiet = bench.assize(&["sim", "raft", "--times", "3", "--whole"]).expect(0);
    assert!(quiet.out.contains("VALID") && quiet.out.contains("  never: "), "{}", quiet.out);
    let page = std::fs::read_to_string(bench.path("runs/sim-raft-kv-1/report.html")).expect("a page");
    assert!(page.contains("nothing was found") && page.contains("never: "));
}

/// One run of so many members takes minutes.
#[test]
#[ignore = "wall clock: cargo xtask test"]
fn nobody_waits_for_the_end_of_a_long_run() {
    let began = Instant::now();
    let ended = Bench::new().assize(&["sim", "gossip", "--nodes", "400", "--for", "1s"]).expect(2);
    assert!(ended.out.contains("UNKNOWN · no run came to its end"), "{}", ended.out);
    assert!(began.elapsed() < Duration::from_secs(60), "it took {:?}", began.elapsed());
}

/// The trace of a bug among servers leaves out the clients, which would be most of it.
#[test]
#[ignore = "slow: cargo xtask test"]
fn a_bug_among_servers_shrinks_to_few_steps() {
    let bench = Bench::new();
    let found = bench.assize(&["sim", "gossip", "--bug", "incarnation-restarts", "--times", "500"]).expect(1);
    assert!(found.out.contains(" steps of ") && found.out.contains("report and diagram in"), "{}", found.out);
    assert!(found.out.lines().count() < 60, "{}", found.out);
}

/// The counterexample is printed and saved before it is shrunk, so an interrupt loses nothing.
#[test]
fn ctrl_c_while_shrinking_prints_and_saves_the_counterexample() {
    let bench = Bench::new();
    let mut command = bench.command(&["sim", "raft", "--bug", "stale-read", "--save", "find.json"]);
    let mut child = command.stdout(Stdio::piped()).spawn().expect("the binary runs");
    let mut out = BufReader::new(child.stdout.take().expect("piped"));
    let mut told = String::new();
    while !told.contains("INVALID") {
        assert!(out.read_line(&mut told).expect("text") > 0, "it ended: {told}");
    }
    assert!(bench.path("find.json").exists(), "kept before it is shrunk");
    kill_process(Pid::from_child(&child), Signal::INT).expect("it runs");
    out.read_to_string(&mut told).expect("text");
    assert_eq!(child.wait().expect("our child").code(), Some(1), "{told}");
    assert!(told.contains("interrupted") && told.contains("--replay"), "{told}");
    let again = bench.assize(&["sim", "--replay", "find.json"]).expect(1);
    assert!(again.out.contains("INVALID"), "{}", again.out);
}
