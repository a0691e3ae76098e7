//! Tests what a search aims with: crash points by their context and from the first start, holds,
//! actions, the comparison of replicas and the budget of work. The system is `aiming/store.c`.

use serde_json::{Value, json};

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

const PLAN: &str = "testbed = 'virtual'\nseed = 1\nload.rate = '20/s'\nphases = { warmup = '0s', load = '3s' }\n\
    system = { kind = 'command', start = './store {ip} {port} {dir} {vars.bug}', vars.bug = 'none' }\n\
    client = { get = { request = 'GET /{key}', missing = [404] }, put = { request = 'PUT /{key}/{value}' } }\n\
    workload = { kind = 'register', keys = 4 }\nfaults.recover = '1s'\nexplore.settings.workload.value_size = ['16B']\n";

/// Builds the store in the bench's folder `app`, beside its plan.
pub fn with_store(bench: Bench) -> Bench {
    std::fs::create_dir(bench.path("app")).unwrap();
    bench.write("app/store.c", include_str!("aiming/store.c"));
    bench.write("app/plan.toml", PLAN);
    let mut compiler = std::process::Command::new("cc");
    assert!(
        compiler
            .args(["-pthread", "store.c", "-o", "store"])
            .current_dir(bench.path("app"))
            .status()
            .unwrap()
            .success()
    );
    bench
}

pub fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "app/plan.toml"], set))
}

pub fn explore(bench: &Bench, options: &[&str], set: &[&str]) -> Value {
    let arguments = [&["explore", "app/plan.toml", "--json", "--until-invalid"], options].concat();
    serde_json::from_str(&bench.assize(&with_settings(&arguments, set)).out).expect("a summary")
}

pub fn fault(settings: &str) -> String {
    format!("faults.at=[{{ {settings} }}]")
}

fn first_evidence(bench: &Bench) -> String {
    bench.results()["faults"][0]["evidence"][0].as_str().unwrap_or_default().into()
}

#[test]
fn every_call_that_changes_a_file_is_an_event() {
    testkit::require!(virtual time);
    testkit::require!(&["cc", "fallocate"], root = false);
    let bench = with_store(Bench::new());
    let setup = "system.setup=cd {dir}; test ! -e f; mkdir -p d; echo a > d/1; : > d/1; fallocate -l 1 d/1; ln -f d/1 f; sleep 1";
    for (event, path) in [("create", "d"), ("write", "d/1"), ("truncate", "d/1"), ("allocate", "d/1"), ("link", "f")] {
        let kill = fault(&format!("kind = 'kill', lasts = '10ms', from_start = true, after = '{event}'"));
        // After the link, the setup refuses to run again, and gets an empty folder.
        run(&bench, &[setup, &kill, "phases.load=1100ms"]).expect(0);
        assert_eq!(first_evidence(&bench), format!("it began after n1's {event} `{path}`"));
    }
}

#[test]
fn a_fault_waits_for_the_calls_before_its_event() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let kill =
        |calls| fault(&format!("kind = 'kill', lasts = '10ms', at = '1s', before = 'write', following = '{calls}'"));
    run(&bench, &["system.vars.bug=rewrite", "workload.keys=30", &kill("truncate data")]).expect(1);
    run(&bench, &[&kill("truncate data")]).expect(2).says(&["following `truncate data`, and that event did not come"]);
    run(&bench, &[&kill("write data, fsync data")]).expect(0);
}

#[test]
fn a_node_that_a_crash_in_its_first_start_has_broken_fails_the_run() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let kill = fault("kind = 'kill', lasts = '10ms', from_start = true, after = 'create'");
    run(&bench, &[&kill]).expect(0);
    run(&bench, &[&kill, "system.vars.bug=header"]).expect(1).says(&["ended by itself", "there was no load"]);
    bench.assize(&["check", "runs/latest"]).expect(1);
    let hangs = "system.start=test -e {dir}/data && sleep 999; ./store {ip} {port} {dir} none";
    run(&bench, &[&kill, hangs]).expect(1).says(&["has not come up after a fault"]);
    // The plan's own commands need not survive a crash.
    run(&bench, &[&kill, "fixture.setup=['false']"]).refuses(69, &["`fixture.setup` failed"]);
}

#[test]
fn a_hold_shows_a_race_and_breakpoints_alone_change_nothing() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let racy = ["system.vars.bug=race", "load.rate=200/s", "phases.load=2s"];
    let run = |more: &str| run(&bench, &[&racy[..], &[more]].concat());
    run("virtual.functions=false").expect(0);
    let plain = bench.digest();
    run("virtual.functions=true").expect(0);
    assert_eq!(bench.digest(), plain);
    let reached = &read_json(&bench.path("runs/latest/activity.json"))["modules"]["store"]["reached"];
    assert!(
        reached.as_array().unwrap().contains(&json!("fill_cache")) && !reached.to_string().contains("main"),
        "{reached}"
    );

    let hold = |name| {
        fault(&format!(
            "kind = 'hold', at = '0s', lasts = '1s', target = 'n1', functions = ['{name}'], span = '30ms..50ms'"
        ))
    };
    run(&hold("fill_cache")).expect(1).says(&["stale read"]);
    let held = bench.digest();
    run(&hold("fill_cache")).expect(1);
    assert_eq!(bench.digest(), held);
    run(&hold("fill_cash")).expect(2);
    assert_eq!(first_evidence(&bench), "n1: 0 of 0 calls were held; its programs have no function `fill_cash`");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn replicas_must_converge_and_actions_reach_their_nodes() {
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::exclusive());
    for testbed in ["testbed=virtual", "testbed=loopback"] {
        // Only the first node has clients, and the action marks the others.
        let system = "system.roles={ first.nodes = 1, rest = { nodes = 2, clients = false } }";
        let common = [
            testbed,
            system,
            "system.actions.mark=touch {dir}/mark",
            "phases.load=500ms",
            "phases.settle=0s",
            "faults.recover=0s",
        ];
        let run = |more: &[&str]| run(&bench, &[&common[..], &["recovery.timeout=600ms"], more].concat());
        let mark = fault("kind = 'action', name = 'mark', at = '0s', lasts = '500ms', target = 'n2'");
        run(&["system.replica=echo a 1; echo {node} >&2; ls {dir} | grep mark; true", &mark])
            .expect(1)
            .says(&["replicas differ in 1 of 2 keys; key `mark`: `` on n2; missing on n1, n3"]);
        assert_eq!(first_evidence(&bench), "n2 has carried out `mark`");
        // These differ only when they are first read.
        run(&["system.replica=test -e {dir}/read || echo a {node}; touch {dir}/read; echo b"]).expect(0);
        run(&["system.replica=echo a; test {node} != n3"]).expect(2).says(&["the copy of n3 cannot be read"]);
        run(&[&mark.replace("'mark'", "'mock'")]).refuses(65, &["no action `mock`"]);
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn replicas_that_differ_stop_the_moves_and_come_before_a_missed_recovery() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let common = [
        "system.roles={ first.nodes = 1, rest = { nodes = 2, clients = false } }",
        "system.actions={ mark = 'touch {dir}/mark', repair = 'rm {dir}/mark' }",
        "system.replica=echo a 1; ls {dir} | grep mark; true",
        "recovery.timeout=600ms",
        "faults.at=[]",
        "phases.load=20s",
    ];
    let run = |more: &[&str]| run(&bench, &[&common[..], more].concat());
    let action = |name: &str| format!("{{ kind = 'action', name = '{name}', target = 'n2' }}, {{ heal = 'action' }}");
    let moves = |between: &str| {
        format!("faults.moves=[{{ steps = [{}, {between}] }}, {{ steps = [{}] }}]", action("mark"), action("repair"))
    };
    run(&[&moves("{ wait = 'writes' }")]).expect(0);
    run(&[&moves("{ wait = 'replicas', within = '1s' }")]).expect(1).says(&["replicas differ in 1 of 2 keys"]);
    let stays_unready = ["system.ready=sleep 0.1; ! test -e {dir}/mark", "system.start_limit=2s"];
    run(&[&stays_unready[..], &[&moves("{ kind = 'kill', target = 'n2' }")]].concat())
        .expect(1)
        .says(&["did not recover"]);
    assert!(bench.results()["reasons"][0].as_str().unwrap().starts_with("replicas differ"));
}

#[test]
fn long_variables_do_not_hide_why_an_action_has_failed() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let variable = format!("system.env.OPTIONS={}", "x".repeat(1000));
    let compact = fault("kind = 'action', name = 'compact', at = '0s', lasts = '500ms', target = 'n1'");
    run(&bench, &[&variable, "system.actions.compact=echo it is off >&2; exit 3", &compact]).expect(2);
    let evidence = first_evidence(&bench);
    assert!(evidence.ends_with("it is off"), "{evidence}");
}

#[test]
fn a_later_kill_does_not_hide_that_an_action_has_failed() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let faults = "faults.at=[{ kind = 'action', name = 'compact', at = '0s', lasts = '2s', target = 'n1' }, \
                  { kind = 'kill', at = '1s', lasts = '100ms', target = 'n1' }]";
    run(&bench, &["system.actions.compact=echo it is off >&2; exit 3", faults]).expect(2).says(&["it is off"]);
}

#[test]
fn a_busy_node_that_serves_no_write_is_a_livelock() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let set = [&*fault("kind = 'kill', at = '1s', lasts = '10ms', target = 'n1'"), "virtual.max_calls=5000"];
    run(&bench, &set).expect(0);
    run(&bench, &[&set[..], &["system.vars.bug=spin"]].concat()).expect(1).says(&["n1 has a livelock"]);
    assert!(bench.results()["problems"].to_string().contains("(`store`) has made"));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn every_aimed_fault_fires_and_the_schedule_of_the_plan_is_ignored() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let too_late = fault("kind = 'power-cut', at = '1m', lasts = '1s', target = 'n1'");
    let summary = explore(&bench, &["--times", "30"], &[&too_late]);
    let aimed = &summary["aimed_runs"];
    assert!(summary["verdict"] == "valid" && aimed[0] == aimed[1] && aimed[0].as_u64() > Some(5), "{summary}");
    assert!(summary["faults_by_kind"]["power-cut"].as_u64() > Some(0) && summary["functions"]["store"].is_array());
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_failure_works_in_a_copy_of_the_project_and_needs_its_faults() {
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let summary = explore(&bench, &["--times", "200"], &["system.vars.bug=header", "explore.faults=['kill']"]);
    assert_eq!(summary["failures"][0]["evidence"], json!(["n1 | the header is missing"]), "{summary}");
    let saved = std::fs::read_to_string(bench.path(summary["failures"][0]["plan"].as_str().unwrap())).unwrap();
    assert!(saved.contains("{current_dir}/app/store ") && !saved.contains("timeout = \"5s\""), "{saved}");

    let copy = with_store(Bench::new());
    drop(std::fs::remove_dir_all(bench.path("app")));
    copy.write("saved.toml", &saved);
    let run = |set: &[&str]| copy.assize(&with_settings(&["run", "saved.toml", "--quiet"], set));
    run(&[]).expect(1);
    run(&["system.vars.bug=none"]).expect(0);
    run(&["faults.at.0.matching=nothing"]).expect(2);
    run(&["testbed=loopback"]).refuses(69, &["`faults.required`"]);

    let case = "[[case]]\nid = 'header'\nexplore = 'app/plan.toml'\nargs = ['--until-invalid', '--minimize-for=0s']\n\
        set = ['system.vars.bug=header', 'explore.faults=[\"kill\"]']\nexpect.invalid = 'header is missing'";
    copy.write("suite.toml", case);
    copy.assize(&["suite", "suite.toml"]).expect(0);
}

#[test]
fn a_write_to_proc_is_no_crash_point() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    run(&bench, &["system.setup=echo 0x37 >/proc/self/coredump_filter; echo a >{dir}/own-file"]).expect(0);
    let points = std::fs::read_to_string(bench.path("runs/latest/crash-points.json")).unwrap();
    assert!(points.contains("own-file") && !points.contains("coredump_filter"), "{points}");
}

#[test]
fn a_search_quotes_the_exception_and_not_the_lines_after_it() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    bench.write("app/last-words", "java.io.EOFException\n\tat a.B.read(B.java:6)\n\tat a.B.open(B.java:7)\n");
    let start = "system.start=mkdir {dir}/once && exec ./store {ip} {port} {dir} none; \
                 cat {plan_dir}/last-words; seq 9; exit 1";
    let options = ["--times", "6", "--jobs", "1", "--minimize-for", "0s"];
    let summary = explore(&bench, &options, &[start, "explore.faults=['kill']", "recovery.timeout=1s"]);
    let expected = ["n1 | java.io.EOFException", "n1 |   at a.B.read(B.java:6)"];
    assert_eq!(summary["failures"][0]["evidence"], json!(expected));
}

fn names_the_action_that_has_ended_its_node(testbed: &str) {
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let start =
        "system.start=./store {ip} {port} {dir} none & until test -e {dir}/end; do sleep 0.1; done; kill $!; exit 7";
    let action = fault("kind = 'action', name = 'compact', target = 'n1', at = '1s', lasts = '1s', optional = true");
    let set = [testbed, start, &action, "system.actions.compact=touch {dir}/end; exit 1", "recovery.timeout=1s"];
    run(&bench, &set).expect(1).says(&["exit code 7"]);
    assert_eq!(first_evidence(&bench), "n1 ended by itself during `compact`");
}

#[test]
fn an_action_that_ends_its_node_has_had_an_effect_in_virtual_time() {
    testkit::require!(virtual time);
    names_the_action_that_has_ended_its_node("testbed=virtual");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_action_that_ends_its_node_has_had_an_effect_in_real_time() {
    names_the_action_that_has_ended_its_node("testbed=loopback");
}
