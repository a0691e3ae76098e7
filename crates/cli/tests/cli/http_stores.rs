//! Tests what HTTP stores need: a token from `init`, a command after each start, compare-and-set by
//! ETag, and signed requests.

use crate::bench::{Bench, with_settings};

const PLAN: &str = r#"
extends = "s3"
seed = 1
testbed = "virtual"
client.s3 = { bucket = "b", access_key = "id", secret_key = "{init.keys.0}" }
phases.load = "6s"
workload.keys = 6
faults.at = [{ at = "2s", lasts = "500ms", kind = "kill", target = "n1" }]

[system]
kind = "command"
vars.bug = "none"
start = "/usr/bin/python3 store.py {ip} {port} {dir} {vars.bug}"
init = "curl -fsS -X POST http://{addr}/init"
after_start = "curl -fsS -d {init.keys.0} http://{addr}/unseal"
"#;

#[test]
#[ignore = "needs curl: cargo xtask test"]
fn a_sealed_store_takes_signed_conditional_writes() {
    testkit::require!(&["/usr/bin/python3", "curl"]);
    let bench = Bench::new();
    bench.write("store.py", include_str!("http_stores/store.py"));
    bench.write("plan.toml", PLAN);
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    run(&[]).expect(0).says(&["precondition-failed"]);
    run(&["system.vars.bug=ignores-missing"]).expect(1).says(&["INVALID  linearizable"]);
    let leaks = std::process::Command::new("grep").args(["-rl", "key-from-init"]).arg(bench.path("runs")).output();
    assert_eq!(String::from_utf8_lossy(&leaks.expect("it runs").stdout), "");
    run(&["client.s3.secret_key='{init.none}'"]).refuses(69, &["prints no value for `{init.none}`"]);
    run(&["system.env.A='{init.keys.0}'"]).refuses(65, &["cannot have `{init.keys.0}`"]);
}

#[test]
fn the_plan_for_s3_has_no_default_for_its_store() {
    Bench::new().assize(&["run", "s3"]).refuses(65, &["endpoints", "bucket", "access_key", "secret_key"]);
}
