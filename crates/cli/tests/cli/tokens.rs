//! Tests plans whose clients have one token for the whole run.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
testbed = "virtual"
seed = 1
client = { headers = ["Authorization: Bearer {init.token}"], generate.request = "POST /ids" }
workload.kind = "unique-ids"
load.rate = "5/s"
phases = { warmup = "0s", load = "4s" }
recovery.timeout = "1s"
objectives.error_share = "1%"

[system]
kind = "command"
vars = { status = "401", seconds = "2" }
start = "/usr/bin/python3 -IS server.py {ip} {port} {vars.status}"
init = "echo token=until-$(($(date +%s) + {vars.seconds}))"
"#;

pub fn bench() -> Bench {
    let bench = Bench::new();
    bench.write("server.py", include_str!("tokens.py"));
    bench.write("plan.toml", PLAN);
    bench
}

fn run(bench: &Bench, settings: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], settings))
}

#[test]
fn an_expired_token_is_no_failure_of_the_service() {
    testkit::require!(virtual time);
    let bench = bench();
    run(&bench, &[]).expect(2).says(&["outlasts"]);
    run(&bench, &["system.vars.status='403'"]).expect(2);
    run(&bench, &["system.vars.status='500'"]).expect(1).says(&["did not recover"]);
}

#[test]
fn a_refusal_that_the_virtual_date_causes_is_explained() {
    testkit::require!(virtual time);
    let bench = bench();
    let until_2029 = "client.headers=['Authorization: Bearer until-1861920000']";
    bench.assize(&with_settings(&["try", "plan.toml"], &[until_2029])).says(&["virtual.date"]);
    run(&bench, &[until_2029, "virtual.date='2028-01-01'"]).expect(0);
    run(&bench, &["system.start=echo certificate has expired; exit 1"]).refuses(69, &["virtual.date"]);
}

#[test]
fn a_saved_start_keeps_the_token_for_its_owner_alone() {
    testkit::require!(virtual time);
    let bench = bench();
    let settings = ["virtual.saved_start=true", "system.vars.seconds='999'"];
    run(&bench, &settings).expect(0).says(&["running the first start"]);
    let digest = bench.digest();
    assert!(!run(&bench, &settings).expect(0).out.contains("running the first start"));
    assert_eq!(bench.digest(), digest);
    let script = "grep -rl 'until-[0-9]' . | xargs stat -c %a";
    let modes = Command::new("sh").args(["-c", script]).current_dir(bench.path(".")).output();
    assert_eq!(CommandOutput::of(modes.expect("it runs")).out, "600\n");
}
