//! Tests unmodified programs in virtual time: a seed repeats a run exactly, and a seed search ends
//! with a small run that fails.

use std::path::{Path, PathBuf};

use crate::bench::{Bench, CommandOutput, read_json, root};

/// The machine's own, since the Python of a virtual environment ignores the packages in the home folder.
const PYTHON: &str = "/usr/bin/python3";

/// Ten seconds of a cluster that loses its leader, from any folder and in any environment. What
/// clients and faults did.
fn digest(bench: &Bench, system: &str, runs: &str, environment: &[(&str, &str)]) -> String {
    let plan = format!(
        "testbed = 'virtual'\n[system]\nkind = '{system}'\nnodes = 3\n[client]\nprocesses = 6\ntimeout = '1s'\n\
         [workload]\nkind = 'register'\nkeys = 3\n[load]\nrate = '50/s'\n[phases]\nwarmup = '1s'\nload = '8s'\n\
         [[faults.at]]\nat = '1s'\nlasts = '1s'\nkind = 'kill'\ntarget = 'leader'\n\
         [[faults.at]]\nat = '4s'\nlasts = '1s'\nkind = 'partition'\nshape = 'isolate'\ntarget = 'leader'\n"
    );
    bench.write("plan.toml", &plan);
    let plan = bench.path("plan.toml").display().to_string();
    std::fs::create_dir_all(bench.path(runs)).expect("a folder");
    let arguments = ["run", &plan, "--seed", "3", "--quiet", "--runs", "runs"];
    let mut command = bench.command(&arguments);
    command.current_dir(bench.path(runs)).envs(environment.iter().copied());
    let ended = CommandOutput::of(command.output().expect("it runs"));
    assert_eq!(ended.code, 0, "{}{}", ended.out, ended.err);
    let latest = bench.path(runs).join("runs/latest");
    let results = read_json(&latest.join("results.json"));
    let proven = results["faults"].as_array().is_some_and(|faults| faults.iter().all(|fault| fault["proven"] == true));
    assert!(proven && results["operations"]["ok"].as_u64() > Some(300), "{}", results["faults"]);
    std::fs::read_to_string(latest.join("digest")).expect("it has a digest")
}

fn repeats(system: &str) {
    let bench = Bench::new();
    let first = digest(&bench, system, "here", &[]);
    let other = [("GREETING", "hello"), ("HOME", "/nowhere"), ("TZ", "Asia/Tokyo")];
    assert_eq!(first, digest(&bench, system, "in another/folder", &other));
}

#[test]
fn a_store_of_ours_repeats_in_virtual_time() {
    testkit::require!(virtual time);
    repeats("raft-kv");
}

#[test]
fn nodes_and_tests_find_the_python_packages_in_the_home_folder() {
    testkit::require!(virtual time);
    if !testkit::available("nodes_and_tests_find_the_python_packages_in_the_home_folder", &[PYTHON], false) {
        return;
    }
    let (bench, home) = (Bench::new(), Bench::new());
    let mut python = std::process::Command::new(PYTHON);
    python.args(["-c", "import site; print(site.getusersitepackages(), end='')"]).env("HOME", home.path(""));
    let packages = PathBuf::from(CommandOutput::of(python.env_remove("PYTHONUSERBASE").output().expect("it runs")).out);
    std::fs::create_dir_all(&packages).expect("a folder");
    let server = "import socket, sys, time\nlistener = socket.create_server(('', int(sys.argv[1])))\ntime.sleep(99)\n";
    std::fs::write(packages.join("installed_server.py"), server).expect("a file");
    std::fs::write(packages.join("installed_test.py"), "").expect("a file");
    let plan = format!(
        "testbed = 'virtual'\nphases.load = '1s'\n\
         system = {{ kind = 'command', nodes = 1, start = '{PYTHON} -m installed_server {{port}}' }}\n\
         tests.installed = {{ command = '{PYTHON} -m installed_test', repeat = false }}\n"
    );
    bench.write("plan.toml", &plan);
    let mut command = bench.command(&["run", "plan.toml"]);
    CommandOutput::of(command.env("HOME", home.path("")).env_remove("PYTHONUSERBASE").output().expect("it runs"))
        .expect(0);
}

#[test]
#[ignore = "needs etcd: cargo xtask test"]
fn etcd_repeats_in_virtual_time() {
    testkit::require!(virtual time);
    if testkit::available("etcd_repeats_in_virtual_time", &["etcd"], false) {
        repeats("etcd");
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_seed_search_ends_with_a_small_run_that_repeats() {
    testkit::require!(virtual time);
    if !testkit::available("a_seed_search_ends_with_a_small_run_that_repeats", &["python3"], false) {
        return;
    }
    let bench = Bench::new();
    let arguments = ["run", "examples/store/wrong.toml", "--set", "testbed=virtual", "--until-invalid"];
    let search = bench.assize_in_root(&[&arguments[..], &["--set", "load.rate=40/s"]].concat()).expect(1);
    assert!(
        search.out.contains("still fails") && search.out.contains("did the same in every detail"),
        "{}",
        search.out
    );
    let command =
        search.out.lines().find(|line| line.contains("repeat it exactly")).expect("the command that repeats it");
    let plan = command.split_whitespace().find(|word| word.ends_with("plan.toml")).expect("its plan");
    bench.assize_in_root(&["run", plan, "--quiet"]).expect(1);
    let digest = |run: &Path| std::fs::read_to_string(run.join("digest")).expect("it has a digest");
    let found = root().join(plan);
    assert_eq!(digest(found.parent().expect("a folder")), digest(&bench.path("runs/latest")));
}
