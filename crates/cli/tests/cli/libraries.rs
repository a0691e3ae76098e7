//! Tests embedded stores as nodes, in virtual time.

use crate::bench::{Bench, CommandOutput, with_settings};

/// A set in a file, on the stdio protocol. It syncs before each answer.
const SET_PROGRAM: &str = r#"
import json, os, sys
file = os.open(sys.argv[1] + "/elements", os.O_RDWR | os.O_CREAT)
for line in sys.stdin:
    request, value = json.loads(line), None
    if request["f"] == "add":
        os.pwrite(file, b"\1", request["value"])
    else:
        value = [index for index, byte in enumerate(os.pread(file, 1 << 16, 0)) if byte]
    os.fsync(file)
    print(json.dumps({"outcome": "ok", "value": value}), flush=True)
"#;

const SET_PLAN: &str = "testbed = 'virtual'
workload = { kind = 'set', keys = 1 }
load = { profile = 'closed', processes = 1, think = '50ms' }
phases.warmup = '0s'
faults.at = [{ at = '1s', lasts = '100ms', kind = 'power-cut', target = 'n1' }]
";

/// What `assize new library` writes, with more code at the end of the script.
fn new_library(more: &str) -> Bench {
    let bench = Bench::new();
    bench.assize(&["new", "library", "store"]).expect(0);
    let script = std::fs::read_to_string(bench.path("store.py")).expect("the script");
    bench.write("store.py", &(script + more));
    bench
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "store.toml", "--seed", "1", "--set", "phases.load=3s"], set))
}

#[test]
fn the_new_library_survives_a_power_cut_in_threads_and_in_processes() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = new_library("");
    run(&bench, &["virtual.saved_start=true"]).expect(0);
    let version = bench.results()["versions"][1].to_string();
    assert!(version.contains("\"3."), "{version}");
    run(&bench, &["system.concurrency=processes", "workload.value_size=100B"]).expect(0);
}

#[test]
fn an_action_that_loses_data_is_found() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = new_library("def compact(db): db.execute('delete from registers')\n");
    let action = "faults.at=[{ at = '1s', lasts = '100ms', kind = 'action', name = 'compact', target = 'n1' }]";
    run(&bench, &[action, "system.concurrency=threads"]).expect(1);
}

#[test]
fn a_store_that_does_not_open_again_fails_the_run() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench =
        new_library("import os\ndef open(folder, first=open): os.mkdir(folder + '/lock'); return first(folder)\n");
    run(&bench, &[]).expect(1).says(&["FileExistsError"]);
}

#[test]
fn a_worker_that_aborts_fails_the_run() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = new_library("import os\ndef compact(db): os.abort()\n");
    let action = "faults.at=[{ at = '1s', lasts = '100ms', kind = 'action', name = 'compact', target = 'n1' }]";
    run(&bench, &[action, "system.concurrency=processes"]).expect(1).says(&["a worker has died"]);
}

#[test]
fn a_refused_put_and_a_default_timeout_raise_no_alarm() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = new_library(
        "import socket\nsocket.setdefaulttimeout(0.01)\n\
         def put(db, key, value, store=put): return key != '1' and store(db, key, value)\n",
    );
    run(&bench, &[]).expect(0);
}

#[test]
fn a_missing_function_is_named() {
    run(&new_library(""), &["workload.kind=list-append"]).refuses(65, &["`txn`"]);
}

#[test]
fn power_is_cut_only_if_the_programs_that_write_run_on_the_node() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.write("set.py", SET_PROGRAM);
    bench.write("store.toml", SET_PLAN);
    run(&bench, &["system={ kind = 'library', command = 'python3 -S set.py {dir}' }"]).expect(0);
    let idle_node = "system={ kind = 'command', start = 'sleep 3600', ready = 'true' }";
    run(&bench, &[idle_node, "client={ kind = 'stdio', command = 'python3 -S set.py {dir}' }"]).expect(2);
    let evidence = bench.results()["faults"][0]["evidence"].to_string();
    assert!(evidence.contains("library"), "{evidence}");
}
