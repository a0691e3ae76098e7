//! Tests moves, written and drawn, on the reference Raft as ordinary processes.

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, read_json, read_lines, root, with_settings};

const FAILOVER: &str =
    "faults.moves=[{ steps = [{ kind = 'kill', target = 'leader' }, { wait = 'leader' }, { wait = 'writes' }] }]";

fn plan(name: &str) -> String {
    root().join("suites/planted").join(name).display().to_string()
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", &plan("stale-majority.toml"), "--seed=1"], set))
}

fn moves(bench: &Bench) -> Vec<Value> {
    read_lines(&bench.path("runs/latest/moves.jsonl"))
}

#[test]
fn a_written_move_shows_a_planted_bug_and_repeats() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    run(&bench, &[]).expect(0).says(&["no move was left"]);
    assert_eq!(moves(&bench)[0]["completed"], true);
    run(&bench, &["system.bug=leader-counts-unsynced"]).expect(1).says(&["not linearizable"]);
    let digest = bench.digest();
    bench.assize(&["run", "runs/latest/plan.toml"]).expect(1);
    assert_eq!(bench.digest(), digest);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_fault_lasts_as_long_as_the_failover_in_virtual_and_in_real_time() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let seconds = |setting: &str| {
        run(&bench, &[FAILOVER, setting]).expect(0);
        let fault = &bench.results()["faults"][0];
        fault["end"].as_f64().unwrap() - fault["start"].as_f64().unwrap()
    };
    assert!((0.2..2.0).contains(&seconds("system.election_timeout=300ms..600ms")));
    assert!((3.9..12.0).contains(&seconds("system.election_timeout=4s..5s")));
    assert!((0.2..25.0).contains(&seconds("testbed=loopback")));
}

#[test]
fn a_move_whose_event_never_comes_is_not_completed_and_the_run_is_unknown() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let steps = "{ kind = 'kill', target = 'n1', after = 'log', matching = 'never' }, { wait = 'event', within = '1s' }, \
                 { kind = 'pause', target = 'n2' }";
    run(&bench, &[&format!("faults.moves=[{{ steps = [{steps}] }}]")]).expect(2);
    let [only] = &moves(&bench)[..] else { panic!("not one move") };
    assert_eq!((&only["completed"], &only["timeouts"][0]), (&false.into(), &2.into()));
}

#[test]
fn a_wait_for_writes_ends_at_once_where_reads_have_just_failed() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let seconds_of_move = |first_wait: &str| {
        let steps = format!(
            "{{ kind = 'pause', target = 'all' }}, {{ wait = '{first_wait}', within = '2s' }}, \
             {{ wait = 'writes', within = '12s' }}"
        );
        run(&bench, &[&format!("faults.moves=[{{ steps = [{steps}] }}]"), "phases.load=60s"]).expect(0);
        let record = &moves(&bench)[0];
        (record["end_ns"].as_u64().unwrap() - record["start_ns"].as_u64().unwrap()) / 1_000_000_000
    };
    assert!(seconds_of_move("reads") < 12);
    assert!(seconds_of_move("writes") >= 14);
}

#[test]
fn a_fault_keeps_its_own_length_unless_the_load_is_too_short() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let pause = "faults.moves=[{ steps = [{ kind = 'pause', target = 'n1', lasts = '2s' }] }]";
    run(&bench, &[pause]).expect(0);
    let fault = &bench.results()["faults"][0];
    assert!(fault["end"].as_f64().unwrap() - fault["start"].as_f64().unwrap() > 1.99, "{fault}");
    run(&bench, &[pause, "phases.load=4s"]).expect(2).says(&["its move was cut short"]);
}

#[test]
fn mistakes_in_a_move_are_named() {
    let bench = Bench::new();
    for (more, step, message) in [
        ("", "{ heal = 'pause' }", "there is no such `pause` to heal"),
        ("", "{ wait = 'writes', sleep = '1s' }", "is not one step"),
        ("", "{ wait = 'write' }", "writes"),
        ("", "{ wait = 'writes', count = 0 }", "write 1 to 10000"),
        ("", "{ wait = 'reads', target = 'leader' }", "a wait needs a fixed target"),
        ("leader = 'a',", "", "the move has no role `a`"),
        ("roles.a = ['n9'],", "", "the role `a` needs nodes of the system"),
        ("roles.leader = ['n1'],", "", "`leader` is a target already"),
    ] {
        let moves = format!("faults.moves=[{{ {more} steps = [{{ kind = 'kill', target = 'n1' }}, {step}] }}]");
        run(&bench, &[&moves]).refuses(65, &[message]);
    }
    run(&bench, &["objectives.p99=1s"]).refuses(65, &["moves skip operations"]);
    run(&bench, &["testbed=simulated"]).refuses(65, &["simulated nodes"]);
    run(&bench, &["faults.random.gap=1s"]).refuses(65, &["moves cannot be combined"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_finds_a_bug_with_moves_and_shrinks_them_to_one() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let search = ["explore", &plan("raft.toml"), "--seed=1", "--jobs=1", "--times=8", "--until-invalid"];
    bench.assize(&with_settings(&search, &["system.bug=forgets"])).expect(1).says(&["(sequences of faults) completed"]);
    assert!(read_json(&bench.path("runs/explore/latest/summary.json"))["moves_completed"].as_u64() >= Some(2));
    let saved = "runs/explore/latest/failures/1.toml";
    bench.assize(&["run", saved]).expect(1);
    assert_eq!(moves(&bench).len(), 1);
    bench.assize(&["run", saved, "--set=system.bug=none"]).expect(0);
}
