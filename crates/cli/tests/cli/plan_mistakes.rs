//! Tests that `try` and `run` blame a mistake in the plan on the plan, in the same words.

use crate::bench::{Bench, with_settings};

const KINDS: [&str; 3] = ["register", "set", "counter"];

const PLAN: &str = r#"
testbed = "virtual"
seed = 1
system.kind = "command"
system.start = "/usr/bin/python3 -S store.py {vars.address} {vars.folder} {vars.lag}"
system.vars = { address = "{ip} {port}", folder = "{dir}", lag = 0 }
load.rate = "40/s"
phases = { warmup = "0s", load = "2s" }
workload = { kind = "KIND", keys = 4 }
client.read.request = "GET /KIND/{key}"
client.WRITE.request = "POST /KIND/{key}/{value}"
"#;

fn bench(kind: &str) -> Bench {
    let bench = Bench::new();
    let write = if kind == "register" { "write" } else { "add" };
    bench.write("store.py", include_str!("plan_mistakes.py"));
    bench.write("plan.toml", &PLAN.replace("KIND", kind).replace("WRITE", write));
    bench
}

const BANK: &str = r#"workload = { kind = "bank", keys = 4 }
client.read.request = "GET /bank/a"
client.transfer.request = "POST /bank/a/{from}{to}{amount}"
"#;

const LOCKS: &str = r#"workload = { kind = "fenced-mutex", keys = 1 }
client.acquire = { request = "POST /lock/a", fail = [409] }
client.release.request = "POST /lock/a/release"
"#;

const SCENARIO: &str = r#"workload.kind = "scenario"
[[workload.scenario]]
[[workload.scenario.step]]
request = "POST /field/a/{unique}"
means = { function = "write", key = "a", value = "{unique}" }
[[workload.scenario.step]]
request = "GET /field/a"
take.found = "/value"
means = { function = "read", key = "a", value = "{found}" }
"#;

fn bench_with(workload: &str) -> Bench {
    let bench = bench("register");
    let (system, _) = PLAN.split_once("workload =").expect("a workload");
    bench.write("plan.toml", &format!("{system}{workload}"));
    bench
}

#[track_caller]
fn check(bench: &Bench, commands: &[&str], settings: &[&str], code: i32, part: &str) {
    for command in commands {
        let output = bench.assize(&with_settings(&[command, "plan.toml"], settings)).expect(code);
        let text = Vec::from_iter(output.out.split_whitespace().chain(output.err.split_whitespace())).join(" ");
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

#[test]
fn a_read_in_the_wrong_place_is_no_lost_write() {
    testkit::require!(virtual time);
    for kind in KINDS {
        let typo = format!("client.read.request=GET /{kind}/x{{key}}");
        check(&bench(kind), &["try", "run"], &[&typo], 2, "look at `client.");
    }
}

#[test]
fn a_trial_waits_for_reads_that_lag() {
    testkit::require!(virtual time);
    for kind in KINDS {
        check(&bench(kind), &["try"], &["system.vars.lag=2"], 0, "a later read has found a write");
    }
    check(&bench("set"), &["try"], &["system.vars.lag=12", "objectives.model=jepsen"], 0, "a later read");
}

#[test]
fn data_of_an_earlier_run_is_no_anomaly() {
    testkit::require!(virtual time);
    for kind in KINDS {
        let bench = bench(kind);
        // Unless the folder is allowed, each run has a copy of its own.
        let outside = Bench::outside_checkout();
        let folder = format!("system.vars.folder={}", outside.path("").display());
        let allowed = format!("system.allow_paths=['{}']", outside.path("").display());
        check(&bench, &["run"], &[&folder, &allowed], 0, "VALID");
        check(&bench, &["run", "try"], &[&folder, &allowed], 2, "`[system]` has no `{dir}`");
    }
}

#[test]
fn a_plan_without_a_folder_excuses_no_stale_read() {
    testkit::require!(virtual time);
    check(&bench("register"), &["run"], &["system.vars.folder=.", "system.vars.lag=1"], 1, "stale read");
}

#[test]
fn missing_and_misspelt_placeholders_are_named() {
    testkit::require!(virtual time);
    let bench = bench("register");
    let one_key = ["client.read.request=GET /register/a", "client.write.request=POST /register/a/{value}"];
    check(&bench, &["try", "run"], &one_key, 2, "`client.write` has no `{key}`");
    check(&bench, &["try"], &[one_key[0], one_key[1], "workload.keys=1"], 0, "every operation was answered");
    check(&bench, &["try"], &["system.files.config=log {name} port {prot}"], 0, "warning: `{prot}` is not a");
}

#[test]
fn a_start_error_says_where_the_server_listens() {
    testkit::require!(virtual time);
    let bench = bench("register");
    check(&bench, &["try"], &["system.vars.address=127.0.0.1 {port}"], 69, "it listens on 127.0.0.1:");
    check(&bench, &["run"], &["system.vars.address=0.0.0.0 4321"], 69, "it listens on 0.0.0.0:4321");
    let with_own_probe = ["system.vars.address=127.0.0.1 {port}", "system.ready=sleep 1"];
    check(&bench, &["try", "run"], &with_own_probe, 2, "must listen on `{addr}`");
}

#[test]
fn a_bank_must_show_its_transfers_and_begin_without_debts() {
    testkit::require!(virtual time);
    let bench = bench_with(BANK);
    check(&bench, &["run"], &[], 0, "VALID");
    check(&bench, &["try"], &["system.vars.lag=2"], 0, "a later read has found a write");
    check(&bench, &["try", "run"], &["client.read.request=GET /bank/b"], 2, "no transfer ever changed a balance");
    bench.write("bank-a", &"039 139 239\n".repeat(20));
    check(&bench, &["try", "run"], &["system.vars.folder=."], 2, "`[system]` has no `{dir}`");
    // The store allows overdrafts, and now the run causes them.
    bench.write("bank-a", &"039 139 239\n".repeat(11));
    check(&bench, &["run"], &["system.vars.folder=."], 1, "holds -");
}

#[test]
fn a_lock_of_an_earlier_run_is_named() {
    testkit::require!(virtual time);
    let bench = bench_with(LOCKS);
    check(&bench, &["try"], &[], 0, "every operation was answered");
    bench.write("lock-a", "");
    check(&bench, &["try", "run"], &["system.vars.folder=."], 2, "although this run had not acquired it");
}

#[test]
fn a_step_that_reads_in_the_wrong_place_differs_from_a_stale_one() {
    testkit::require!(virtual time);
    let typo = bench_with(&SCENARIO.replace("GET /field/a", "GET /field/b"));
    check(&typo, &["try", "run"], &["phases.load=6s"], 2, "look at step `");
    let bench = bench_with(SCENARIO);
    check(&bench, &["try"], &["system.vars.lag=3"], 0, "a later read has found a write");
    check(&bench, &["run"], &["system.vars.lag=3"], 1, "Check the plan too");
}

#[test]
fn any_file_of_a_plan_that_is_not_unicode_is_refused_by_name() {
    testkit::require!(virtual time);
    let bench = bench("register");
    let gbk = b"# \xd5\xe2\xca\xc7\xd2\xbb\xb8\xf6\xb2\xe2\xca\xd4\xce\xc4\xbc\xfe\n";
    let write = |name: &str, rest: &[u8]| std::fs::write(bench.path(name), [&gbk[..], rest].concat()).expect(name);
    write("base.toml", &std::fs::read(bench.path("plan.toml")).expect("a plan"));
    write("store.conf", b"");
    write("suite.toml", b"case = [{ id = 'a', plan = 'plan.toml' }]");
    check(&bench, &["try"], &["system.files.config.template=store.conf"], 65, "store.conf`: line 1 is not UTF-8");
    bench.write("plan.toml", "extends = 'base.toml'");
    check(&bench, &["try"], &[], 65, "base.toml`: line 1 is not UTF-8");
    bench.assize(&["suite", "suite.toml"]).refuses(66, &["suite.toml`: line 1 is not UTF-8"]);
}

#[test]
fn a_forgotten_kind_is_one_error_that_names_it() {
    let bench = Bench::new();
    let scenario = "workload.scenario = [{ name = 'visit', step = [{ request = 'GET /' }] }]";
    let client = "client.read.request = 'GET /{key}'\nclient.write.request = 'PUT /{key}/{value}'";
    for (settings, line) in [
        (format!("load.rate = '5/s'\n{scenario}"), "`kind = \"scenario\"`"),
        (format!("load.processes = 4\n{client}"), "`profile = \"closed\"`"),
        (format!("load = {{ to = '9/s', over = '5s' }}\n{client}"), "`profile = \"ramp\"`"),
        ("load.rate = '5/s'\nclient.sql.read = 'SELECT 1'".to_string(), "`kind = \"postgres\"`"),
    ] {
        bench.write("plan.toml", &format!("system = {{ kind = 'command', start = 'true {{addr}}' }}\n{settings}"));
        let errors = bench.assize(&["run", "plan.toml"]).expect(65).says(&[line]).err;
        assert_eq!(errors.matches("error:").count(), 1, "{errors}");
    }
}

#[test]
fn a_rate_in_a_closed_loop_leads_to_the_profiles_that_have_one() {
    let bench = Bench::new();
    bench.write("plan.toml", "system.kind = 'raft-kv'\nload = { profile = 'closed', processes = 2 }");
    let help = "it works only with another `profile`: `constant`, `poisson`";
    bench.assize(&["run", "plan.toml", "--set=load.rate=5/s"]).refuses(65, &[help]);
}
