//! Tests `assize try`.

use testkit::http::{Server, Then};

use crate::bench::{Bench, with_settings};

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn each_kind_of_operation_is_shown_with_its_bytes() {
    testkit::require!(&["python3"]);
    for testbed in ["testbed=loopback", "testbed=virtual"] {
        let output = Bench::new().assize_in_root(&with_settings(&["try", "examples/store/right.toml"], &[testbed]));
        let output = output.expect(0).says(&["n1 > PUT /kv/", "n1 < HTTP/1.1 404", "every operation was answered"]);
        let outcomes: Vec<&str> =
            output.out.lines().filter_map(|line| line.strip_prefix("  understood as: ")).collect();
        assert_eq!(outcomes[..2], ["ok, no value", "ok, no value"]);
        assert!(outcomes.len() == 3 && outcomes[2].starts_with("ok, value "), "{outcomes:?}");
    }
}

#[test]
fn a_response_that_is_not_understood_fails() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let set = ["testbed=virtual", "client.put.request=POST /kv/{key}"];
    let output = Bench::new().assize_in_root(&with_settings(&["try", "examples/store/right.toml"], &set));
    output.expect(2).says(&["n1 < HTTP/1.1 501", "understood as: info", "1 of 3 operations failed"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_log_of_a_client_that_crashes_is_shown() {
    let bench = Bench::new();
    bench.write(
        "plan.toml",
        "system = { kind = 'command', start = 'sleep 100', ready = 'true' }\n\
        client = { kind = 'stdio', command = 'read line; echo no such table >&2' }\nload.rate = '1/s'",
    );
    for testbed in ["testbed=loopback", "testbed=virtual"] {
        let output = bench.assize(&["try", "plan.toml", "--set", testbed]).says(&["no such table"]);
        assert_ne!(output.code, 0);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_steps_of_a_scenario_are_shown_without_secrets() {
    testkit::require!(&["python3"]);
    let output = Bench::new().assize_in_root(&["try", "examples/shop/right.toml"]).expect(0);
    output.says(&["step `log in`", "password=[redacted]", "Cookie: [redacted]", "\"csrf\": \"[redacted]\""]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_examples_run_from_any_folder() {
    testkit::require!(&["python3"]);
    let files = |folder| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let examples = crate::bench::root().join("examples");
    for plan in files(examples.clone()).flat_map(files).filter(|file| file.extension() == Some("toml".as_ref())) {
        let text = std::fs::read_to_string(&plan).expect("a plan");
        assert!(text.lines().all(|line| line.starts_with('#') || !line.contains("examples/")), "{}", plan.display());
    }
    Bench::new().assize(&["try", &examples.join("store/right.toml").display().to_string()]).expect(0);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_plan_that_changes_a_kind_leaves_out_the_settings_of_the_old_one() {
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let base = crate::bench::root().join("examples/store/right.toml");
    let extend = |changes: &str| {
        bench.write("plan.toml", &format!("extends = {base:?}\n{changes}"));
        bench.assize(&["try", "plan.toml"])
    };
    extend("system.kind = 'raft-kv'\nload = { profile = 'closed', processes = 2 }").expect(0);
    extend("system = { kind = 'raft-kv', start = 'true' }").refuses(65, &["unknown setting `start`"]);
}

#[test]
fn steps_that_were_not_sent_are_not_approved() {
    let server = Server::start(|_| ("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".into(), Then::Keep));
    let bench = Bench::new();
    let try_steps = |steps: &str| {
        let system = format!("system = {{ endpoints = ['{}'], settle = '0s' }}", server.address);
        let workload = format!("workload = {{ kind = 'scenario', scenario = [{{ step = [{steps}] }}] }}");
        bench.write("plan.toml", &format!("{system}\nload.rate = '1/s'\n{workload}"));
        bench.assize(&["try", "plan.toml"])
    };
    let skipped = "{ name = 'pay', request = 'POST /pay', chance = '0.0001%' }";
    try_steps(skipped).expect(2).says(&["nothing was tried"]);
    let both = try_steps(&format!("{{ request = 'GET /' }}, {skipped}"));
    both.expect(0).says(&["steps that were not tried: `pay`", "not every step was sent"]);
}
