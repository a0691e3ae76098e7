//! Tests `http-error` with curl, and that the search draws it. The fault table compares the testbeds.

use crate::aiming::explore;
use crate::bench::{Bench, CommandOutput, root, with_settings};

const PROGRAMS: &[&str] = &["/usr/bin/python3", "curl"];
const PROVIDER: &str = "seed = 1\nphases = { load = '1s', settle = '0s' }\ntests.api.repeat = false\n\
    system = { kind = 'command', start = '/usr/bin/python3 {plan_dir}/app.py provider {ip} {port} {dir}' }";

fn with_example() -> Bench {
    let bench = Bench::new();
    std::fs::create_dir(bench.path("app")).unwrap();
    for file in ["app.py", "plan.toml"] {
        let text = std::fs::read_to_string(root().join("examples/payments").join(file)).unwrap();
        bench.write(&format!("app/{file}"), &text.replace("python3", PROGRAMS[0]));
    }
    bench
}

fn run(bench: &Bench, function: &str) -> CommandOutput {
    bench.write("app/provider.toml", PROVIDER);
    bench.write("app/test.sh", include_str!("http_errors.sh"));
    let command = format!("tests.api.command=sh {{plan_dir}}/test.sh {function} {{addr}}");
    bench.assize(&with_settings(&["run", "app/provider.toml"], &[&command, "testbed=virtual"]))
}

#[test]
#[ignore = "needs curl: cargo xtask test"]
fn chosen_requests_fail_in_virtual_time_and_tls_is_named() {
    testkit::require!(PROGRAMS);
    let bench = with_example();
    run(&bench, "answers").expect(0).says(&["under 2 faults"]);
    run(&bench, "meets_tls").expect(2).says(&["cannot apply", "TLS"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_search_finds_an_order_that_is_paid_twice() {
    testkit::require!(PROGRAMS);
    let bench = with_example();
    let summary = explore(&bench, &["--times=10", "--minimize-for=0s"], &["system.vars.shop=wrong"]);
    assert_eq!(summary["verdict"], "invalid");
    assert_eq!(summary["failures"][0]["diagram"]["lanes"], serde_json::json!(["clients", "shop", "provider"]));
    let report = std::fs::read_to_string(bench.path(summary["failures"][0]["report"].as_str().unwrap())).unwrap();
    assert!(report.contains("the reply is replaced"), "{report}");
    let parts = summary["services"].as_array().unwrap().iter();
    let hit = Vec::from_iter(parts.filter(|part| part["faults"]["http-error"].is_u64()));
    assert!(matches!(hit[..], [link] if link["from"] == "n1" && link["node"] == "n2"), "{summary}");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_search_spares_the_link_between_two_nodes_that_share_the_load() {
    testkit::require!(PROGRAMS);
    let settings =
        ["system.roles.provider.clients=true", "explore.faults=['http-error', 'delay']", "untested=['http-error']"];
    let summary = explore(&with_example(), &["--times=4"], &settings);
    assert_eq!(summary["verdict"], "valid", "{summary}");
    assert_eq!(summary["faults_by_kind"]["http-error"], 0);
    assert!(summary["version"].as_str().unwrap().starts_with(base::release::VERSION));
}
