//! Tests that values are checked whole, and that nothing is expected back that was not sent. The
//! systems are those in `values/`, and Redis. All runs are in virtual time.

use crate::bench::{Bench, CommandOutput, with_settings};

const COMMON: &str = "testbed = 'virtual'\nseed = 1\nload.rate = '40/s'\nphases = { warmup = '0s', load = '1500ms' }\n\
    recovery.timeout = '1s'\nworkload = { kind = 'register', keys = 3, value_size = '1KiB' }\n";

const HTTP: &str = "client = { get.request = 'GET /{key}', put = { request = 'PUT /{key}', body = '{value}' } }\n\
    system = { kind = 'command', start = 'python3 -S store.py {ip} {port} {vars.flaw}', vars.flaw = 'none' }\n";

const SCRIPT: &str = "system = { kind = 'command', start = 'sleep 1000', ready = 'true' }\n\
    client = { kind = 'python', script = 'client.py', processes = 1, padded = true, options.keeps = 2000 }\n";

const FILES: &str = "system.kind = 'command'\nsystem.vars.flaw = 'none'\n\
    system.start = 'python3 -S files.py {ip} {port} {dir} {vars.flaw}'\n\
    client.get = { request = 'GET /{key}', missing = [404] }\n\
    client.put = { request = 'PUT /{key}', body = '{value}' }\n";

const CUT_OFF: &[&str] = &["corrupt value, key", "is cut off after 100 of 1024 bytes"];
const NOT_SENT: &[&str] = &["`value_size` does not reach the system"];

fn bench(system: &str) -> Bench {
    let bench = Bench::new();
    bench.write("store.py", include_str!("values/store.py"));
    bench.write("files.py", include_str!("values/files.py"));
    bench.write("client.py", include_str!("values/client.py"));
    bench.write("plan.toml", &format!("{COMMON}{system}"));
    bench
}

fn run(bench: &Bench, settings: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], settings))
}

/// Runs the plan, and looks for texts in its results.
#[track_caller]
fn check(bench: &Bench, settings: &[&str], code: i32, parts: &[&str]) {
    let output = run(bench, settings).expect(code);
    let text = format!("{}{}{}", output.out, output.err, bench.results());
    for part in parts {
        assert!(text.contains(part), "no `{part}` in {}{}", output.out, output.err);
    }
}

#[test]
fn a_value_that_is_cut_off_torn_or_foreign_is_shown_with_its_bytes() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    check(&bench, &[], 0, &[]);
    check(&bench, &["system.vars.flaw=cuts"], 1, CUT_OFF);
    bench.assize(&["check", "runs/latest"]).expect(1).says(CUT_OFF);
    check(&bench, &["system.vars.flaw=tears", "objectives.model=causal"], 1, &["is torn at byte 10"]);
    check(&bench, &["system.vars.flaw=garbles", "workload.value_size=16B"], 1, &["corrupt value", r"`\x00\x9c\xfe`"]);
    check(&bench, &["system.vars.flaw=cuts", "workload={ kind = 'ycsb', records = 5 }"], 1, &["100 of 1000 bytes"]);
}

#[test]
fn what_the_plan_may_have_misread_is_no_anomaly() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    check(&bench, &["system.vars.flaw=says-missing", "workload.keys=12"], 2, &["no such key"]);
    check(&bench, &["system.vars.flaw=parses"], 2, &["not a number"]);
}

#[test]
fn padding_is_expected_only_where_it_was_sent() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    check(&bench, &["system.vars.flaw=has-initial", "workload.initial=3", "workload.keys=12"], 0, &[]);
    check(&bench, &["client.put.body='[{value}]'", "client.get.json=/0"], 0, NOT_SENT);
    check(&bench, &["client.put.body='[\"{value}\"]'", "client.get.json=/0"], 0, &[]);
}

#[test]
fn each_value_of_a_trace_has_its_own_size() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    bench.write("trace.csv", "0,set,a,8\n1,get,a\n2,set,a,100\n3,get,a\n4,set,a,300\n5,get,a\n");
    bench.write("plan.toml", &format!("testbed = 'virtual'\nrecovery.timeout = '1s'\n{HTTP}"));
    let trace = "workload={ kind = 'trace', file = 'trace.csv' }";
    check(&bench, &[trace], 0, &[]);
    check(&bench, &[trace, "system.vars.flaw=cuts"], 1, &["value 5 is cut off after 100 of 300 bytes"]);
}

#[test]
fn a_store_can_keep_the_dots_and_so_does_the_replay_of_an_older_run() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    check(&bench, &["system.vars.flaw=parses", "workload.padding=dots"], 0, &[]);
    let stored = std::fs::read_to_string(bench.path("runs/latest/plan.toml")).unwrap();
    let older = Vec::from_iter(stored.lines().filter(|line| !line.starts_with("padding"))).join("\n");
    assert!(!older.contains("dots"), "{older}");
    bench.write("runs/latest/plan.toml", &older);
    bench.assize(&["replay", "runs/latest"]).expect(0);
}

#[test]
fn a_script_gets_padded_values_if_it_takes_them() {
    testkit::require!(virtual time);
    let bench = bench(SCRIPT);
    check(&bench, &["workload.kind=cas-register"], 0, &[]);
    check(&bench, &["client.options.keeps=100"], 1, CUT_OFF);
    check(&bench, &["client.options.keeps=100", "client.padded=false"], 0, NOT_SENT);
    let set = "workload={ kind = 'set-full', keys = 1, mix = { add = '50%', read = '50%' } }";
    check(&bench, &[set], 1, &["corrupt value"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn the_native_drivers_verify_values() {
    testkit::require!(&["redis-server"], root = false);
    let bench = bench(
        "client.kind = 'resp'\nsystem.kind = 'command'\n\
         system.start = 'redis-server --bind {ip} --port {port} --dir {dir} --protected-mode no'\n",
    );
    check(&bench, &["workload.kind=cas-register"], 0, &[]);
    check(&bench, &["workload.deletes=30%", "workload.preload=64KiB"], 0, &[]);
    check(&bench, &["client.commands.read=GETRANGE {key} 0 99"], 1, CUT_OFF);
}

#[test]
fn a_deleted_value_must_not_come_back() {
    testkit::require!(virtual time);
    let bench = bench(FILES);
    let deletes = "workload.deletes=40%";
    let refusal = run(&bench, &[deletes]).err;
    assert!(refusal.contains("add `client.delete = "), "{refusal}");
    let template = "client.delete={ request = 'DELETE /{key}', missing = [404] }";
    check(&bench, &[deletes, template, "workload.value_size=16B..16KiB"], 0, &[]);
    check(&bench, &[deletes, template, "system.vars.flaw=keeps-deleted"], 1, &["deleted the key"]);
    check(&bench, &[deletes, template, "system.vars.flaw=refuses-deletes"], 2, &["no delete was ever ok"]);
}

#[test]
fn a_value_that_shrinks_must_lose_its_tail() {
    testkit::require!(virtual time);
    check(&bench(FILES), &["workload.value_size=16B..16KiB", "system.vars.flaw=keeps-tail"], 1, &["corrupt value"]);
}

#[test]
fn a_preload_must_be_written_and_stay_whole() {
    testkit::require!(virtual time);
    let bench = bench(FILES);
    let preload = "workload.preload=64KiB";
    check(&bench, &[preload, "system.vars.flaw=evicts"], 1, &["preload-damaged", "holds nothing instead of 2048"]);
    check(&bench, &[preload, "system.vars.flaw=cuts"], 1, &["cut off after 2000 of 16384 bytes"]);
    let refusal = run(&bench, &[preload, "system.vars.flaw=refuses-large"]).err;
    assert!(refusal.contains("could not be written, after 0 of 4 values"), "{refusal}");
}

#[test]
fn a_saved_start_has_the_preload_whatever_a_search_draws() {
    testkit::require!(virtual time);
    let bench = bench(FILES);
    // Python lists the folder of its script, so a new name there would count as a change.
    std::fs::create_dir_all(bench.path("runs")).unwrap();
    let preloads = |settings: &[&str]| {
        let settings = [&["virtual.saved_start=true", "workload.preload=64KiB"], settings].concat();
        let output = run(&bench, &settings).expect(0);
        assert!(bench.results().to_string().contains("preload is intact"));
        output.out.contains("preload: 80%")
    };
    assert!(preloads(&[]));
    assert!(!preloads(&["workload.keys=5", "workload.value_size=16B", "client.timeout=3s", "client.processes=2"]));
    assert!(preloads(&["workload.preload=96KiB"]));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_drops_only_a_size_that_it_drew_and_that_never_works() {
    testkit::require!(virtual time);
    let bench = bench(HTTP);
    let explore = |settings: &[&str]| {
        let arguments = ["explore", "plan.toml", "--until-invalid", "--times=8", "--minimize-for=0s"];
        let settings = [&["workload.value_size=16B", "explore.faults=['pause']"], settings].concat();
        bench.assize(&with_settings(&arguments, &settings))
    };
    explore(&["system.vars.flaw=cuts"]).expect(0).says(&["KiB is dropped"]);
    explore(&["system.vars.flaw=cuts", "explore.settings.workload.value_size=['1KiB']"])
        .expect(1)
        .says(&["corrupt value"]);
    explore(&["system.vars.flaw=cuts-late"]).expect(1).says(&["corrupt value"]);
    explore(&["system.vars.flaw=crashes"]).expect(1).says(&["code 3"]);
}
