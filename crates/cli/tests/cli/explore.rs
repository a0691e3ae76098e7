//! Tests the search for bugs and its parts: faults at events, the oracles beside the history, and
//! replays. The system is `examples/compaction`, whose bug needs a kill between two system calls.

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, read_json, root, with_settings};

fn plan(name: &str) -> String {
    root().join(format!("examples/compaction/{name}.toml")).display().to_string()
}

fn run(bench: &Bench, name: &str, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", &plan(name), "--seed", "1", "--quiet"], set))
}

fn kill_at(event: &str) -> String {
    format!("faults.at=[{{ kind = 'kill', lasts = '100ms', {event} }}]")
}

/// The store's command, after another that runs on its node.
fn start_after(command: &str) -> String {
    let store = root().join("examples/compaction/store.py");
    format!("system.start=\"\"\"{command}; python3 -S '{}' {{addr}} {{dir}}\"\"\"", store.display())
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_fault_begins_exactly_before_or_after_its_event() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    // The wrong order is: sync the draft, unlink the log, rename the draft, log a line.
    for (event, code, evidence) in [
        ("after = 'fsync', matching = 'new$'", 0, "after n1's fsync `snapshot.new`"),
        ("before = 'unlink'", 0, "before n1's unlink `log`"),
        ("after = 'unlink'", 1, "after n1's unlink `log`"),
        ("before = 'rename', nth = 2", 1, "before n1's rename `snapshot`"),
        ("after = 'rename'", 0, "after n1's rename `snapshot`"),
        ("after = 'log', matching = 'compacted'", 0, "after n1's log `compacted 5 entries`"),
        ("before = 'send', nth = 7", 0, "before n1's send `clients`"),
        ("after = 'send', at = '1s'", 0, "after n1's send `clients`"),
    ] {
        run(&bench, "wrong", &[&kill_at(event), "workload.keys=30", "phases.load=6s"]).expect(code);
        assert_eq!(bench.results()["faults"][0]["evidence"][0], format!("it began {evidence}"));
    }
}

#[test]
fn a_fault_whose_event_does_not_come_is_unknown_unless_it_is_optional() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let fault = kill_at("after = 'rename', matching = 'nothing'");
    run(&bench, "right", &[&fault]).expect(2).says(&["no evidence that fault #1"]);
    run(&bench, "right", &[&fault, "faults.optional=true"]).expect(0);
    bench.assize(&["check", "runs/latest"]).expect(0).says(&["valid, without its fault"]);
    assert_eq!(bench.results()["faults"], serde_json::json!([]));
    run(&bench, "right", &[&kill_at("after = 'log', matching = '('")]).refuses(65, &["no regular expression"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn in_real_time_a_log_line_starts_a_fault_and_a_system_call_is_refused() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    let settings = ["testbed=loopback", "phases.load=3s", "faults.recover=1s"];
    run(&bench, "right", &[&settings[..], &[&kill_at("after = 'log', matching = '^compacted'")]].concat()).expect(0);
    assert_eq!(bench.results()["faults"][0]["evidence"][0], "it began after n1's log `compacted 5 entries`");
    let arguments =
        ["run", &plan("right"), "--strict", "--set", "testbed=loopback", "--set", &kill_at("after = 'fsync'")];
    bench.assize(&arguments).refuses(69, &["seen only in virtual time"]);
}

#[test]
fn a_new_leader_is_hit_and_no_more_nodes_go_down_than_allowed() {
    let bench = Bench::new();
    bench.write(
        "plan.toml",
        "testbed = 'simulated'\nsystem = { kind = 'raft-kv', nodes = 3 }\nload.rate = '20/s'\nphases.load = '12s'\n\
         [faults]\nmax_down = 1\noptional = true\nat = [\n\
         { after = 'leader-change', lasts = '1s', kind = 'partition' },\n\
         { at = '1s', lasts = '3s', kind = 'kill', target = 'leader' },\n\
         { at = '2s', lasts = '1s', kind = 'pause', target = 'all' }]",
    );
    bench.assize(&["run", "plan.toml", "--seed", "1", "--quiet"]).expect(0);
    let results = bench.results();
    let [partition, kill] = &results["faults"].as_array().unwrap()[..] else { panic!("{}", results["faults"]) };
    assert_eq!([&partition["kind"], &kill["kind"]], ["partition", "kill"]);
    assert_eq!(partition["nodes"][0], results["leaders"][1]["node"]);
    assert_eq!(partition["start"].as_f64().map(f64::round), results["leaders"][1]["at"].as_f64().map(f64::round));
}

#[test]
fn a_node_that_is_killed_while_paused_runs_again() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let faults = "faults.at=[{ at = '1s', lasts = '1s', kind = 'pause', target = 'n1' }, \
                  { at = '1500ms', lasts = '1s', kind = 'kill', target = 'n1' }]";
    run(&bench, "right", &[faults]).expect(0);
}

#[test]
fn log_patterns_and_the_command_decide_a_run() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let run = |setting| run(&bench, "right", &[setting, "phases.load=2s"]);
    run("check.log_patterns=['corrupt', '^compacted \\d+']").expect(1).says(&["a log matches `^compacted \\d+`"]);
    run("check.log_patterns=['corrupt']").expect(0);
    run("check.command=test -s {dir}/snapshot").expect(0);
    run("check.command=echo {node} is torn; exit 3").expect(1).says(&["rejects the data"]);
    assert_eq!(bench.results()["problems"][0]["evidence"][1], "| n1 is torn");
    run("check.command=no-such-checker {dir}").expect(2).says(&["cannot be run"]);
}

#[test]
fn an_assertion_of_an_earlier_start_survives_a_power_cut_and_fails_the_run() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let line = |message, kind: &str| {
        let fields =
            format!(r#""message":"{message}","display_type":"{kind}","assert_type":"{}""#, kind.to_lowercase());
        format!(r#"{{"antithesis_assert":{{{fields},"hit":true,"must_hit":true,"condition":false}}}}"#)
    };
    bench.write("first", &[line("terms grow", "Always"), line("a snapshot is sent", "Sometimes")].join("\n"));
    // As the Rust SDK does, each start truncates its file.
    let first = bench.path("first").display().to_string();
    let start = start_after(&format!(
        "(test -e {{dir}}/log -o -e {{dir}}/snapshot || cat '{first}') > $ANTITHESIS_SDK_LOCAL_OUTPUT"
    ));
    for (testbed, kind) in [("virtual", "power-cut"), ("loopback", "kill")] {
        let fault = format!("faults.at=[{{ at = '1s', lasts = '100ms', kind = '{kind}', target = 'n1' }}]");
        let set = [&start, &fault, &format!("testbed={testbed}"), "phases.load=2s"];
        run(&bench, "right", &set).expect(1).says(&["assertion failed: terms grow"]);
        assert!(bench.results()["notes"].to_string().contains("never true: Sometimes `a snapshot is sent`"));
    }
}

/// Opens its file as the C++ SDK does, fails an assertion, and never flushes.
const UNFLUSHED: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
int main(void) {
    FILE *file = fopen(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), "w");
    if (!file || fchmod(fileno(file), 0644)) return puts("[* antithesis-sdk-cpp *] no file");
    fprintf(file, "%s\n", "{\"antithesis_assert\":{\"message\":\"terms grow\",\"display_type\":\"Always\","
        "\"assert_type\":\"always\",\"hit\":true,\"condition\":false}}");
    return pause();
}"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn an_assertion_that_is_never_flushed_arrives_or_leaves_the_run_unknown() {
    testkit::require!(virtual time);
    testkit::require!(&["python3", "cc"], root = false);
    let bench = Bench::exclusive();
    bench.write("node.c", UNFLUSHED);
    bench.write("hidden.sh", &format!("exec '{}'", bench.path("node").display()));
    let built = std::process::Command::new("cc").arg(bench.path("node.c")).arg("-o").arg(bench.path("node")).status();
    assert!(built.expect("cc runs").success());
    for (testbed, command, code, text) in [
        ("virtual", "sh hidden.sh", 1, "assertion failed: terms grow"),
        ("loopback", "./node", 1, "assertion failed: terms grow"),
        ("loopback", "sh hidden.sh", 2, "has not written all its assertions"),
    ] {
        let start = start_after(&format!("{command} & true"));
        let testbed = format!("testbed={testbed}");
        run(&bench, "right", &[&start, &testbed, "faults={}", "phases.load=1s"]).expect(code).says(&[text]);
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn no_fault_hides_a_crash() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let full_disk = "faults.at=[{ at = '1s', lasts = '3s', kind = 'full-disk', target = 'n1' }]";
    let crash = start_after("(sleep 2; python3 -c 'import ctypes; ctypes.string_at(0)') 2> /dev/null & true");
    run(&bench, "right", &[&crash, full_disk]).expect(1).says(&["crashed with a segmentation fault"]);
    let kill = "faults.at=[{ at = '3s', lasts = '1s', kind = 'kill', target = 'n1' }]";
    let exits_once = start_after("test -e {dir}/once || (touch {dir}/once; sleep 2; kill -9 $$) & true");
    run(&bench, "right", &[&exits_once, kill]).expect(1).says(&["ended by itself"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_search_finds_a_crash_point_and_saves_a_regression_test() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let search = bench.assize(&["explore", &plan("wrong"), "--until-invalid", "--minimize-for", "90s"]).expect(1);
    let parts = ["found/1.toml", "minimising", "distinct failure", "failures/1.toml", "with an effect"];
    assert!(parts.map(|part| search.out.find(part).expect(part)).is_sorted(), "{}", search.out);
    search.says(&["found: ", ", so the history breaks `linearizable`", "distinct failure", "targets: n1"]);
    let failure = &read_json(&bench.path("runs/explore/latest/summary.json"))["failures"][0];
    let faults: Vec<&String> = failure["faults"].as_object().unwrap().keys().collect();
    let is_cause = |class: &&String| class.contains("after unlink `^log$`") || class.contains("before rename");
    assert!(faults.iter().any(is_cause) && failure["repeats"] == true, "{failure}");
    let saved = failure["plan"].as_str().unwrap();
    let version = bench.assize(&["--version"]).out;
    let release = format!("assize = \"{}\"", version.trim().trim_start_matches("assize "));
    assert!(std::fs::read_to_string(bench.path(saved)).unwrap().contains(&release));
    bench.assize(&["run", saved, "--quiet", "--set", "system.env.ORDER=right"]).expect(0);
    bench.assize(&["run", saved, "--quiet"]).expect(1);
    bench.assize(&["replay", "runs/latest"]).expect(1).says(&["it did the same as the run"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_of_a_correct_system_passes_and_resumes() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let explore =
        |more: &[&str]| bench.assize(&[&["explore", &plan("right"), "--times", "4", "--json"], more].concat());
    explore(&[]).expect(0);
    let summary: Value = serde_json::from_str(&explore(&["--resume", "runs/explore/latest"]).expect(0).out).unwrap();
    assert!(summary["runs"] == 8 && summary["passed"] == 8 && summary["faults"].as_u64() > Some(0), "{summary}");
    assert!(summary["crash_points"]["rename"][1].as_u64() >= Some(2), "{summary}");
    explore(&["--resume", "runs/explore/latest", "--set", "load.rate=5/s"]).refuses(69, &["another plan"]);
    explore(&["--set", "system.start=exit 1"]).refuses(69, &["does not run even without faults"]);
    explore(&["--set", "explore.settings.workload.kees=1..3"]).refuses(65, &["did you mean `keys`"]);
}

#[test]
fn a_replay_stops_with_the_files_and_calls_of_that_moment() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    run(&bench, "wrong", &[&kill_at("after = 'unlink'"), "workload.keys=30"]).expect(1);
    let until = format!("{:.3}s", bench.results()["faults"][0]["start"].as_f64().unwrap() + 0.05);
    bench.assize(&["replay", "runs/latest", "--until", &until]).expect(0).says(&["it did the same as the run"]);
    let node = bench.path("runs/replay/latest/nodes/n1");
    let files: Vec<_> = std::fs::read_dir(node.join("data")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(files, ["snapshot.new"]);
    let calls = std::fs::read_to_string(node.join("syscalls.txt")).unwrap();
    assert!(calls.ends_with("unlink(\"/srv/nodes/n1/data/log\") = 0\n"), "{calls}");
}
