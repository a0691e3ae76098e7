//! Tests what the workload `api` learns and may send, on a bank that has customers already.

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

const PLAN: &str = r#"
seed = 1
system = { kind = "command", nodes = 1, start = "python3 -S bank.py {ip} {port} {vars.traits}" }
workload.kind = "api"
client.kind = "api"
api = { openapi = "/openapi.json", settle = "300ms" }
phases = { warmup = "0s", load = "1m", settle = "0s" }
"#;
const TRANSFERS: &str = "api.pairs=[['post account transfers', 'post account transfers back'], \
                         ['post account transfers back', 'post account transfers back']]";

fn run(bench: &Bench, testbed: &str, traits: &str, more: &[&str]) -> CommandOutput {
    bench.write("bank.py", include_str!("api_bank.py"));
    bench.write("plan.toml", &PLAN.replace("{vars.traits}", traits));
    let testbed = format!("testbed={testbed}");
    bench.assize(&with_settings(&["run", "plan.toml", "--set", &testbed], more))
}

#[test]
fn a_race_in_a_transfer_is_found_from_the_openapi_file() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    for style in ["", "envelope"] {
        run(&bench, "virtual", style, &[TRANSFERS]).expect(0);
        run(&bench, "virtual", &format!("racy {style}"), &[TRANSFERS])
            .expect(1)
            .says(&["balance` of the account is wrong"]);
        let observations = read_json(&bench.path("runs/latest/observations-1.json"));
        assert_eq!(observations["trial"]["state"]["objects"].as_array().unwrap().len(), 2, "{observations}");
    }
}

#[test]
fn a_shared_system_gets_no_guessed_id() {
    let bench = Bench::new();
    run(&bench, "loopback", "", &["api.pairs=[['delete account', 'delete account']]"]).expect(0);
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
    assert!(!log.contains("HARM"), "{log}");
    let learnt = std::fs::read_to_string(bench.path("runs/latest/api.toml")).unwrap();
    assert!(learnt.split_once("[skipped]").is_some_and(|(_, skipped)| skipped.contains("POST /transfers")), "{learnt}");
}

#[test]
fn learning_stops_at_a_write_that_changes_what_was_there() {
    let bench = Bench::new();
    run(&bench, "loopback", "fee", &[]).refuses(69, &["after `POST /accounts`", "`balance` of the object with id 1"]);
}
