//! Tests the logins of the workload `api` on `api_logins.py`, and descriptions that `$ref` splits.

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = "testbed = 'virtual'
system = { kind = 'command', nodes = 1 }
workload.kind = 'api'
client.kind = 'api'
api.openapi = '/openapi.json'
phases.load = '2s'
";
const PASSWORD: [&str; 2] = ["api.user=ann", "api.password=open-sesame"];

fn run(bench: &Bench, style: &str, set: &[&str]) -> CommandOutput {
    bench.write("app.py", include_str!("api_logins.py"));
    bench.write("plan.toml", PLAN);
    let start = format!("system.start=python3 -S app.py {{ip}} {{port}} {style}");
    bench.assize(&with_settings(&["run", "plan.toml", "--seed", "1", "--set", &start], set))
}

fn latest(bench: &Bench, file: &str) -> String {
    std::fs::read_to_string(bench.path("runs/latest").join(file)).unwrap()
}

/// Each login is learnt, and then works from the API file alone.
fn check(styles: &[&str], login: &[&str]) {
    for style in styles {
        let bench = Bench::new();
        run(&bench, style, login).expect(0);
        let learnt = latest(&bench, "api.toml");
        assert!(learnt.contains("id = \"data.id\""), "{style}: {learnt}");
        bench.write("api.toml", &learnt);
        run(&bench, style, &[login, &["api.file=api.toml"]].concat()).expect(0);
        assert!(!latest(&bench, "nodes/n1/log").contains("WRONG PASSWORD"), "{style}");
    }
}

#[test]
fn a_token_url_is_a_login() {
    testkit::require!(virtual time);
    check(&["PasswordFlow", "JsonFlow", "ClientFlow"], &PASSWORD);
    run(&Bench::new(), "ForeignFlow", &PASSWORD).refuses(69, &["credentials go only to the tested server"]);
}

#[test]
fn unusual_logins_and_keys_are_found() {
    testkit::require!(virtual time);
    check(&["TokenInHeader", "OddNames", "Unlisted", "Always200"], &PASSWORD);
    check(&["NamedKey", "BasicKey"], &["api.token=open-sesame"]);
}

#[test]
fn csrf_tokens_are_fetched_and_returned() {
    testkit::require!(virtual time);
    check(&["Sanctum", "Express", "FlaskJwt", "LoginPage"], &PASSWORD);
}

#[test]
fn a_wrong_password_is_sent_at_most_three_times() {
    testkit::require!(virtual time);
    for style in ["ClientFlow", "Unlisted", "LoginPage"] {
        let bench = Bench::new();
        run(&bench, style, &["api.user=ann", "api.password=mistyped"]).refuses(69, &["wrong password"]);
        let attempts = latest(&bench, "nodes/n1/log").matches("WRONG PASSWORD").count();
        assert!((1..=3).contains(&attempts), "{style}: {attempts}");
    }
}

#[test]
fn references_stay_on_this_machine_and_on_the_tested_server() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    run(&bench, "Listed", &PASSWORD).expect(0).says(&["`file:///private.json` was not followed: a served file"]);

    let settings = [&PASSWORD[..], &["api.openapi=main.yaml"]].concat();
    bench.write("main.yaml", "{openapi: 3.0.3, paths: {$ref: paths.yaml}}");
    bench.write("paths.yaml", "$ref: http://localhost/openapi.json#/paths");
    run(&bench, "Listed", &settings).expect(0);
    bench.write("paths.yaml", "$ref: http://other.invalid/openapi.json#/paths");
    run(&bench, "Listed", &settings).refuses(69, &["`http://other.invalid/openapi.json` was not followed"]);
}
