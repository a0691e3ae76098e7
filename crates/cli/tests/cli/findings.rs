//! Tests that findings are data: what a user calls an item, a step or a test changes no verdict, group
//! or expectation.

use serde_json::{Value, json};

use crate::bench::{Bench, read_json};

/// Sells without end, and always says that two are left.
const SHOP: &str = r#"
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    with server.accept()[0] as client:
        if client.recv(4096):
            client.sendall(b'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 11\r\n\r\n{"left": 2}')
"#;

const PLAN: &str = r#"
name = "shop"
seed = 1
testbed = "loopback"
system = { kind = "command", start = "exec python3 -S shop.py {ip} {port}" }
load.rate = "40/s"
phases = { warmup = "0s", load = "500ms", settle = "0s" }
tests.lost-value = { command = "exit 1", when = "after" }
[workload]
kind = "scenario"
audit = [{ request = "GET /", take = { left = "/left" }, means = { function = "read", item = "NAME", value = "{left}" } }]
scenario = [{ name = "buy", step = [{ name = "NAME", request = "POST /", means = { function = "sell", item = "NAME", amount = 1 } }] }]
"#;

const NAME: &str = "lost value, in the end, a node has x: stale read, acknowledged write";

fn shop() -> Bench {
    let bench = Bench::new();
    bench.write("shop.py", SHOP);
    bench.write("plan.toml", &PLAN.replace("NAME", NAME));
    bench
}

fn edit(bench: &Bench, file: &str, change: impl Fn(&mut Value)) {
    let mut value = read_json(&bench.path(file));
    change(&mut value);
    bench.write(file, &value.to_string());
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn names_change_no_verdict_and_no_group() {
    let bench = shop();
    bench.assize(&["run", "plan.toml"]).expect(1);
    let first = bench.results()["findings"][0].take();
    assert_eq!(first["kind"], "oversold");
    assert_eq!(first["fields"], json!({ "item": NAME }));

    let groups = || bench.assize(&["runs", "--rebuild", "--failures"]).out;
    let by_kinds = groups();
    assert!(by_kinds.contains("oversold\n") && by_kinds.contains("`lost-value` failed"), "{by_kinds}");
    assert!(!by_kinds.contains("acknowledged"), "{by_kinds}");
    // Earlier versions stored only the text.
    edit(&bench, "runs/latest/results.json", |results| results["findings"] = json!([]));
    assert!(groups().contains("oversold\n"));

    // A run that was killed before its end still proves the violation.
    edit(&bench, "runs/latest/run.json", |run| run["complete"] = false.into());
    for file in ["end.json", "oracles.json"] {
        std::fs::remove_file(bench.path("runs/latest").join(file)).unwrap();
    }
    bench.assize(&["check", "runs/latest"]).expect(1).says(&["oversold"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_suite_expects_kinds_and_fields() {
    let bench = shop();
    let cases = [
        ("'failed-test'", "passed"),
        ("{ kind = 'failed-test', command = 'lost-value' }", "passed"),
        ("[{ kind = 'oversold', item = 'tea' }, { kind = 'lost-value' }]", "failed"),
        ("['stale read', 'lost writes', 'lost value', 'lost-value']", "failed"),
    ];
    let case = |id: usize, expected: &str| {
        format!("[[case]]\nid = 'c{id}'\nplan = 'plan.toml'\nexpect.invalid = {expected}\n")
    };
    bench.write("suite.toml", &String::from_iter((0..).zip(cases).map(|(id, (expected, _))| case(id, expected))));
    bench.assize(&["suite", "suite.toml"]).expect(1);
    let record = read_json(&bench.path("runs/suites/latest/suite.json"));
    for (id, (expected, status)) in cases.iter().enumerate() {
        assert_eq!(record["cases"][id]["status"], *status, "{expected}");
    }
    for (misspelt, hint) in [("{ kind = 'oversld' }", "oversold"), ("{ kind = 'oversold', itme = 'tea' }", "item")] {
        bench.write("suite.toml", &case(0, misspelt));
        bench.assize(&["suite", "suite.toml"]).refuses(65, &[hint]);
    }
}
