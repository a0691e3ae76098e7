//! Tests generated data, setup and teardown, snapshots and line coverage, on nodes that are shell
//! scripts.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::bench::{Bench, with_settings};

const PLAN: &str = r#"
workload.kind = "job"
phases.load = "100ms"
untested = ["fixture.teardown"]
client = { kind = "job", command = "sleep 0.05; cat {dir}/loaded {dir}/address" }
data.rows = { count = 3, columns.id = { kind = "sequence", prefix = "row " } }

[system]
kind = "command"
files.address = "{addr}"
start = "touch {dir}/up; sleep 1000"
ready = "test -e {dir}/up"
settle = "0s"
allow_paths = ["."]

[fixture]
setup = ["cp {data.rows} {dir}/loaded", "echo setup >> {plan_dir}/steps"]
teardown = ["false", "echo teardown {addr} $(cat {dir}/address) >> {plan_dir}/steps"]
"#;

fn steps(bench: &Bench) -> Vec<String> {
    let text = fs::read_to_string(bench.path("steps")).expect("a step has run");
    fs::remove_file(bench.path("steps")).expect("removed");
    let name = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        [name, address, in_file] if address == in_file => name.to_string(),
        _ => line.to_string(),
    };
    text.lines().map(name).collect()
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_setup_runs_once_for_each_snapshot_and_the_teardown_always() {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    let loaded = || fs::read_to_string(bench.path("runs/latest/jobs/baseline/stdout")).expect("an output");
    run(&["untested=[]"]).expect(2).says(&["step 1 of `fixture.teardown` failed"]);
    assert_eq!(steps(&bench), ["setup", "teardown"]);
    assert!(loaded().starts_with(&bench.assize(&["data", "plan.toml"]).expect(0).says(&["\"row 3\""]).out));

    run(&["fixture.snapshots=kept"]).expect(0).says(&["from the snapshot"]);
    run(&["fixture.snapshots=kept", "phases.load=90ms"]).expect(0);
    assert_eq!(steps(&bench), ["setup", "teardown", "teardown"]);
    run(&["fixture.snapshots=kept", "data.rows.count=4"]).expect(0);
    assert_eq!(steps(&bench), ["setup", "teardown"]);
    assert!(loaded().contains("row 4"));

    bench.write("migrate.sh", "cp schema.sql $1/loaded; echo setup >>steps");
    let migrate = ["fixture.snapshots=kept", "fixture.setup=['cd {plan_dir}; sh migrate.sh {dir}']"];
    for (schema, expected) in
        [("first", &["setup", "teardown"][..]), ("first", &["teardown"]), ("second", &["setup", "teardown"])]
    {
        bench.write("schema.sql", schema);
        run(&migrate).expect(0);
        assert_eq!(steps(&bench), expected);
        assert!(loaded().starts_with(schema));
    }

    run(&["fixture.setup=['echo no table; false']"]).refuses(69, &["step 1 of `fixture.setup`", "no table"]);
    assert_eq!(steps(&bench), ["teardown"]);
    run(&["fixture.setup=['cat {data.row}']"]).refuses(65, &["there is no `data.row`"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn coverage_is_merged_and_says_what_a_kill_has_lost() {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("go.mod", "module example.test/store\n");
    // Stands in for `go tool covdata textfmt -i FOLDER -o FILE`.
    bench.write("go", "#!/bin/sh\ncat \"$5\"/covcounters* > \"$7\"\n");
    fs::set_permissions(bench.path("go"), fs::Permissions::from_mode(0o755)).expect("executable");
    let profile = "echo example.test/store/a.go:1.1,2.9 1 5 > $GOCOVERDIR/covcounters; exit";
    let start = format!("system.start=trap '{profile}' TERM; touch {{dir}}/up; sleep 1000 & wait");
    let kill = "faults.at=[{ at = '10ms', lasts = '10ms', kind = 'kill', target = 'n1' }]";
    let coverage = "coverage={ kind = 'go', module = 'go.mod', tools = '.' }";
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set)).expect(0);
    run(&[coverage]).says(&["coverage lacks all of n1"]);
    run(&[coverage, &start, kill, "phases.load=1s"]).says(&["line coverage", "what n1 ran before it was killed"]);
    let lcov = fs::read_to_string(bench.path("runs/latest/coverage.lcov")).expect("a tracefile");
    assert!(
        lcov.starts_with("SF:/") && lcov.contains("/a.go\nDA:1,5\nDA:2,5\n") && !lcov.contains("example"),
        "{lcov}"
    );

    let set = format!("{:?}", [coverage, &start]);
    bench.write("suite.toml", &format!("[[case]]\nid = 'a'\nplan = 'plan.toml'\ntimes = 2\nset = {set}"));
    bench.assize(&["suite", "suite.toml"]).expect(0);
    let read = |name: &str| fs::read_to_string(bench.path("runs/suites/latest").join(name)).expect("a file");
    assert!(read("coverage.lcov").contains("DA:1,10\n") && read("summary.md").contains("2 of 2 lines ran"));
}
