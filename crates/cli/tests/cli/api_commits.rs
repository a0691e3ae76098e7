//! Tests that the workload `api` loses the reply to a commit, whatever its statements look like.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
seed = 1
testbed = "virtual"
workload.kind = "api"
client.kind = "api"
api = { file = "api.toml", settle = "1s", calls = { operations = ["like"], faults = ["lost-reply"] } }
phases.load = "1h"
[system]
kind = "command"
roles.app.start = "python3 -S {plan_dir}/counters.py app {ip} {port} {store.addr}"
roles.store = { start = "python3 -S {plan_dir}/counters.py store {ip} {port}", clients = false }
"#;

const API: &str = r#"
resource = [{ name = "counter", create = { request = "POST /counters" }, read = "GET /counters/{counter.id}" }]
operation = [{ name = "like", request = "POST /counters/{counter.id}/likes", changes = ["counter: likes"] }]
"#;

fn run(bench: &Bench, store: &str) -> CommandOutput {
    bench.write("plan.toml", PLAN);
    bench.write("api.toml", API);
    bench.write("counters.py", include_str!("api_commits.py"));
    bench.assize(&with_settings(&["run", "plan.toml"], &[&format!("system.env.STORE={store}")]))
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_write_that_looks_like_a_read_loses_its_reply() {
    testkit::require!(virtual time);
    for (store, call) in [
        ("function", "`SELECT add_like(?)`"),
        ("function-in-transaction", "`COMMIT (SELECT add_like)`"),
        ("view", "`SELECT * FROM liking WHERE id = ?`"),
        ("view-in-transaction", "`COMMIT`"),
    ] {
        run(&Bench::new(), store).expect(1).says(&["lost or repeated request", &format!("a lost reply to {call}")]);
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_finding_says_that_tls_hides_the_commit() {
    testkit::require!(virtual time);
    testkit::require!(&["openssl"]);
    let bench = Bench::new();
    let make = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=store -keyout -";
    let made = Command::new("openssl").args(make.split(' ')).output().unwrap();
    bench.write("server.pem", &String::from_utf8(made.stdout).unwrap());
    let expected = ["lost or repeated request", "turn 14 of the request", "TLS hides", "`sslmode=disable`"];
    run(&bench, "tls").expect(1).says(&expected);
}
