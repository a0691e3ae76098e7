//! Tests that the workload `api` learns by experiment, whatever the style of an API is.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

const PLAN: &str = "system = { kind = 'command', nodes = 1, start = 'python3 -S styles.py {ip} {port}' }";
const API: [&str; 6] = [
    "testbed=virtual",
    "workload.kind=api",
    "client.kind=api",
    "api.openapi=/openapi.json",
    "api.settle=300ms",
    "phases.load=10m",
];

fn run(bench: &Bench, settings: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml", "--seed=1"], &[&API, settings].concat()))
}

fn with_styles() -> Bench {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("styles.py", include_str!("api_styles.py"));
    bench
}

fn learnt_file(bench: &Bench) -> String {
    std::fs::read_to_string(bench.path("runs/latest/api.toml")).unwrap()
}

#[test]
fn each_style_is_learnt_and_shows_its_lost_update_from_the_api_file() {
    testkit::require!(virtual time);
    let bench = with_styles();
    run(&bench, &["api.ids.dag_id=nightly", "api.pairs=[['delete movie']]"]).expect(0);
    let learnt = learnt_file(&bench);
    assert!(learnt.contains(r#""blip":"{movie.id}""#), "{learnt}");
    bench.write("api.toml", &learnt);

    let updates = ["post note", "patch book", "patch page", "put movie", "patch zork", "patch job"];
    let pairs = updates.map(|update| format!("['{update} title', '{update} text']")).join(", ");
    run(&bench, &["api.file=api.toml", &format!("api.pairs=[{pairs}]")]).expect(1);
    let record = read_json(&bench.path("runs/latest/api.json"));
    assert_eq!(record["findings"].as_array().unwrap().len(), updates.len(), "{}", record["notes"]);
}

#[test]
fn a_shared_system_gets_no_guessed_link_and_the_missing_id_is_named() {
    let bench = with_styles();
    run(&bench, &["testbed=loopback", "api.pairs=[['delete movie']]"]).expect(0);
    let learnt = learnt_file(&bench);
    assert!(!learnt.contains(r#""blip":"{"#) && !learnt.contains(r#""blip":1"#), "{learnt}");
    assert_eq!(read_json(&bench.path("runs/latest/api.json"))["reach"]["missing_ids"]["dag_id"], 3);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_write_that_no_request_reads_is_seen_in_the_rows() {
    testkit::require!(virtual time);
    testkit::require!(&["pg_createcluster", "/usr/lib/python3/dist-packages/psycopg2"]);
    let bench = Bench::outside_checkout();
    std::fs::set_permissions(bench.path(""), Permissions::from_mode(0o755)).unwrap();
    bench.write("plan.toml", crate::har::POSTGRES_PLAN);
    bench.write("invoices.py", include_str!("api_rows.py"));
    let pairs = "api.pairs=[['post invoice pay', 'post invoice pay']]";
    run(&bench, &[pairs]).expect(0);
    bench.write("api.toml", &learnt_file(&bench));
    run(&bench, &[pairs, "api.file=api.toml", "system.env.TRAIT=racy"]).expect(1).says(&["payments is found 2 times"]);
}
