//! Tests that a run with default settings does not pass if it has lost writes, has had errors, or has
//! not tested what its plan asks for.

use crate::bench::{Bench, CommandOutput, with_settings};

const WEB: &str = r#"
seed = 1
system = { kind = "command", nodes = 2, start = "python3 -S app.py {ip} {port}" }
workload = { kind = "scenario", scenario = [{ step = [{ request = "GET /" }] }] }
load.rate = "10/s"
phases = { warmup = "0s", load = "3s", settle = "0s" }
"#;

const FORGETFUL: &str = r#"
seed = 1
testbed = "virtual"
system = { kind = "command", start = "sleep 600", ready = "true" }
client = { kind = "stdio", command = "python3 -S app.py client", processes = 1 }
workload = { kind = "list-append", keys = 4 }
load.rate = "20/s"
phases = { warmup = "0s", load = "6s", settle = "1s" }
recovery.timeout = "3s"
objectives.model = "serializable"
"#;

fn bench_with(plan: &str) -> Bench {
    let bench = Bench::new();
    bench.write("app.py", include_str!("earned_passes.py"));
    bench.write("plan.toml", plan);
    bench
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

fn fault(settings: &str) -> String {
    format!("faults.at=[{{ at = '1s', lasts = '500ms', {settings} }}]")
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn losses_fail_a_run_although_its_model_allows_them() {
    testkit::require!(virtual time);
    let bench = bench_with(FORGETFUL);
    run(&bench, &[]).expect(1).says(&["lost writes", "`objectives.lost_writes`"]);
    run(&bench, &["objectives.lost_writes=any"]).expect(0);
    run(&bench, &["objectives.lost_writes=many"]).refuses(65, &["a whole number or"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn errors_fail_a_run_unless_a_fault_explains_them() {
    testkit::require!(virtual time);
    let bench = bench_with(&format!("testbed = 'virtual'\n{WEB}"));
    let flaky = "workload.scenario=[{ step = [{ request = 'GET /flaky' }] }]";
    run(&bench, &[flaky]).expect(1).says(&["error share", "objectives.error_share"]);
    run(&bench, &[flaky, "objectives.error_share=60%"]).expect(0);

    run(&bench, &["system.nodes=1", "phases.load=8s", &fault("kind = 'kill', target = 'n1'")]).expect(0);
    assert!(bench.results()["availability"].as_f64().is_some_and(|answered| answered < 0.99));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_fault_that_misses_the_leader_is_not_tested() {
    testkit::require!(virtual time);
    let bench = bench_with(&format!("testbed = 'virtual'\n{WEB}"));
    let pause = fault("kind = 'pause', target = 'leader'");
    run(&bench, &[&pause]).expect(2).says(&["`pause leader` was not tested", r#"untested = ["pause leader"]"#]);
    for accepted in [r#"untested = ["pause leader"]"#, r#"untested = ["missed-target"]"#] {
        run(&bench, &[&pause, accepted]).expect(0).says(&["as the plan accepts"]);
    }
}

#[test]
fn a_plan_without_a_testbed_gets_one_that_offers_its_faults() {
    let testbed = |settings: &[(&str, &str)]| {
        let set = Vec::from_iter(settings.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        run::read_plan(&run::PlanSource { name: "plan.toml", text: WEB, set: &set, seed: None })
            .expect("a plan")
            .backend
            .name
    };
    let [kill, partition, power_cut] = ["kill", "partition", "power-cut"]
        .map(|kind| format!("[{{ at = '1s', lasts = '500ms', kind = '{kind}', target = 'n1' }}]"));
    assert_eq!(testbed(&[]), "auto");
    assert_eq!(testbed(&[("faults.at", &kill)]), "auto");
    assert_eq!(testbed(&[("faults.at", &partition)]), "auto");
    assert_eq!(testbed(&[("faults.at", &partition), ("testbed", "loopback")]), "loopback");
    assert_eq!(testbed(&[("faults.at", &power_cut)]), "virtual");
    assert_eq!(testbed(&[("faults.at", &power_cut), ("objectives.p99", "1s")]), "auto");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn random_faults_that_do_not_fit_and_a_load_that_is_cut_short_are_not_tested() {
    testkit::require!(virtual time);
    let bench = bench_with(&format!("testbed = 'virtual'\n{WEB}"));
    run(&bench, &["faults.random={ kinds = ['partition'], gap = '10s' }"])
        .expect(2)
        .says(&["`faults.random` was not tested"]);
    run(&bench, &["load={ rate = '10/s', count = 1000 }"]).expect(2).says(&["`the rest of the load` was not tested"]);
    run(&bench, &["load={ rate = '10/s', count = 10 }"]).expect(0);
}
