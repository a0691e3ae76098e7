//! Tests `examples/postgres` with a real PostgreSQL. The server refuses to run as root and its
//! processes overwrite their environment, which makes start-up and clean-up special.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::bench::{Bench, CommandOutput, read_json, root, with_settings};

const NEEDS: &[&str] = &["pg_createcluster", "psql", "/usr/lib/python3/dist-packages/psycopg2"];

/// The right plan asks for what PostgreSQL promises, and the server is killed meanwhile; the other
/// asks for more than the level promises.
#[test]
#[ignore = "one at a time: cargo xtask test"]
fn postgres_is_serializable_and_lets_writes_skew_below() {
    testkit::require!(NEEDS);
    let bench = Bench::exclusive();
    let runs = open_folder();
    let (code, results) = run(&bench, &runs, "serializable.toml");
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    assert_eq!(results["faults"][0]["proven"], true, "{}", results["faults"]);

    let (code, results) = run(&bench, &runs, "repeatable-read.toml");
    assert_eq!((code, &results["verdict"]), (1, &"invalid".into()), "{}", results["reasons"]);
    assert!(results["anomalies"][0]["story"].to_string().contains("write skew"), "{}", results["anomalies"]);
    let folder = runs.path().join("latest").display().to_string();
    bench.assize(&["check", &folder, "--model", "snapshot-isolation"]).expect(0);
}

#[test]
#[ignore = "needs PostgreSQL: cargo xtask test"]
fn a_summary_gives_the_statements_of_its_transactions() {
    testkit::require!(virtual time);
    testkit::require!(NEEDS);
    let set = ["testbed=virtual", "phases.load=1s", "faults.at=[]", "load.processes=4"];
    Bench::new().assize(&with_settings(&["run", "postgres-repeatable-read", "--seed=1"], &set)).expect(1).says(&[
        "`append(key, value)` is `insert into {table}",
        "`read(key)` is `select value from {table} where key = {key}`",
    ]);
}

/// In virtual time the plan is the same, and so is every run of a seed.
#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn postgres_repeats_in_virtual_time() {
    testkit::require!(NEEDS);
    let digest = || {
        let bench = Bench::new();
        let faults = "faults.at=[{ at = '500ms', lasts = '300ms', kind = 'kill', target = 'n1' }]";
        let set = ["testbed=virtual", "phases.load=1500ms", faults];
        assert_eq!(bench.run_example("postgres/serializable", 1, &set).0, 0);
        bench.digest()
    };
    assert_eq!(digest(), digest());
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn kill_minus_nine_leaves_no_postgres() {
    testkit::require!(NEEDS, root = true);
    let bench = Bench::exclusive();
    let runs = open_folder();
    let examples = root().join("examples/postgres");
    let plan = examples.join("serializable.toml");
    let client = examples.join("client.py");
    let command = format!("/usr/bin/python3 '{}' {{ip}} {{port}} serializable", client.display());
    bench.write("plan.toml", &format!("extends = {plan:?}\n[client]\ncommand = {command:?}\n"));
    let before = shared_memory();
    let mut run = bench.start(&["plan.toml", "--runs", &runs.path().display().to_string()], &[]);
    run.wait_for("it serves", |event| event["ok"].as_u64() > Some(20));
    assert!(servers(&run.run) > 0);
    run.kill_minus_nine();
    let began = Instant::now();
    while servers(&run.run) > 0 || shared_memory() != before {
        assert!(began.elapsed() < Duration::from_secs(5), "{} servers, {:?}", servers(&run.run), shared_memory());
        std::thread::sleep(Duration::from_millis(10));
    }
    bench.assize(&["clean"]).expect(0);
}

/// A user who may not enter the run folder could not make a database there.
#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_user_who_is_not_there_or_may_not_enter_is_reported() {
    testkit::require!(&[], root = true);
    // The clone itself may be in a folder that others may not enter.
    let bench = Bench::new();
    let open = open_folder();
    let closed = open.path().join("closed");
    fs::create_dir(&closed).expect("a folder");
    fs::set_permissions(&closed, Permissions::from_mode(0o700)).expect("it is ours");
    let told = |user: &str| -> CommandOutput {
        let plan = "[system]\nkind = \"command\"\nstart = \"sleep 9\"\nready = \"true\"\nuser = \"USER\"\n[client]\nkind = \"stdio\"\n\
                    command = \"cat\"\n[workload]\nkind = \"list-append\"\n[load]\nprofile = \"closed\"\nprocesses = 1\n";
        bench.write("plan.toml", &plan.replace("USER", user));
        let runs = closed.display().to_string();
        bench.assize(&["run", "plan.toml", "--runs", &runs, "--set", "phases.load=1s"]).expect(69)
    };
    let ended = told("no-such-user");
    assert!(ended.err.contains("the user `no-such-user` of `system.user` is missing"), "{}", ended.err);
    let ended = told("nobody");
    let barrier = format!("`nobody` (`system.user`) may not enter `{}`", closed.display());
    assert!(ended.err.contains(&barrier), "{}", ended.err);
    assert!(ended.err.contains("`--runs /var/tmp/runs`"), "{}", ended.err);
}

/// A folder that every user may enter, as the server's does.
fn open_folder() -> TempDir {
    tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir().expect("a folder")
}

/// Runs a plan of the example.
fn run(bench: &Bench, runs: &TempDir, plan: &str) -> (i32, Value) {
    let plan = format!("examples/postgres/{plan}");
    let folder = runs.path().display().to_string();
    let arguments = ["run", &plan, "--quiet", "--runs", &folder];
    let ended = CommandOutput::of(bench.command(&arguments).current_dir(root()).output().expect("it runs"));
    (ended.code, read_json(&runs.path().join("latest/results.json")))
}

/// How many processes have the data folder of a run's server among their arguments.
fn servers(run: &str) -> usize {
    let processes = fs::read_dir("/proc").expect("/proc").flatten();
    let arguments = processes.filter_map(|entry| fs::read_to_string(entry.path().join("cmdline")).ok());
    arguments.filter(|arguments| arguments.starts_with("postgres\0") && arguments.contains(run)).count()
}

/// The machine's segments of shared memory, by number.
fn shared_memory() -> BTreeSet<String> {
    let table = fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
    table.lines().skip(1).filter_map(|line| line.split_whitespace().nth(1).map(str::to_string)).collect()
}
