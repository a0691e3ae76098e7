//! Tests power cuts and failing disks in virtual time, with two stores of `examples/`: one omits
//! `fsync`, the other does not.

use serde_json::Value;

use crate::bench::Bench;

/// Runs a plan of `examples/store` with faults of this kind, and returns the results.
fn run(plan: &str, fault: &str) -> Value {
    let kinds = [0, 1].map(|index| format!("faults.at.{index}.kind={fault}"));
    let (code, results) = Bench::new().run_example(&format!("store/{plan}"), 1, &[&kinds[0], &kinds[1]]);
    assert_ne!(code, 2, "{}", results["reasons"]);
    results
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_store_without_fsync_survives_kills_and_loses_writes_when_power_is_cut() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let killed = run("log-wrong", "kill");
    assert_eq!(killed["verdict"], "valid", "{}", killed["reasons"]);
    let cut = run("log-wrong", "power-cut");
    assert_eq!(cut["verdict"], "invalid");
    assert!(cut["faults"][0]["evidence"].to_string().contains("undone that no sync had covered"), "{}", cut["faults"]);
    let synced = run("log", "power-cut");
    assert_eq!(synced["verdict"], "valid", "{}", synced["reasons"]);
    assert_eq!(synced["faults"][0]["proven"], true, "{}", synced["faults"]);
    let failing = run("log", "failing-disk");
    assert_eq!(failing["verdict"], "valid", "{}", failing["reasons"]);
    assert!(failing["faults"][0]["evidence"].to_string().contains("failed with an I/O error"), "{}", failing["faults"]);
}

/// Appends each request to a file, of which it reads back only the one called `data`.
const APPENDING_SERVER: &str = r#"
import os, socket, sys
ip, port, path = sys.argv[1:]
for old in ["/tmp/pid", path] if path.endswith("data") else ["/tmp/pid"]:
    os.path.exists(old) and open(old).read()
open("/tmp/pid", "w").write(str(os.getpid()))
server = socket.create_server((ip, int(port)))
while True:
    server.accept()[0].close()
    with open(path, "a") as file: file.write("request")
"#;

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn a_power_cut_that_cannot_reach_the_data_is_not_tested() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.write("server.py", APPENDING_SERVER);
    let writing_to = |path: &str| {
        let plan = format!(
            "testbed = 'virtual'\nphases = {{ load = '3s', settle = '100ms' }}\n\
             system = {{ kind = 'command', nodes = 1, start = 'python3 -IS server.py {{ip}} {{port}} {path}' }}\n\
             faults.at = [{{ at = '1s', lasts = '1s', kind = 'power-cut', target = 'n1' }}]\n\
             tests.idle = {{ command = 'true', pause = '500ms' }}"
        );
        bench.write("plan.toml", &plan);
        bench.assize(&["run", "plan.toml", "--seed", "1"])
    };
    writing_to("/tmp/data").expect(2).says(&["`power-cut` was not tested", "n1 keeps its data in `/tmp/data`"]);
    writing_to("{dir}/data").expect(0);
    writing_to("/tmp/log").expect(0);
}
