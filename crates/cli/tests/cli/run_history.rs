//! `assize runs` and `assize bisect`, in small repositories. The ignored tests use real servers, and
//! are run by `cargo xtask accept history`.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::{KillOnDrop, eventually, require};

use crate::bench::{Bench, root};
use crate::site::Served;

/// A short run in the simulator, in which `system.bug = "stale-read"` is found.
pub const SIMULATED: &str = "testbed = 'simulated'\n[system]\nkind = 'raft-kv'\nnodes = 3\n[client]\ntarget = 'any'\n\
    [workload]\nkind = 'register'\nkeys = 2\n[load]\nrate = '200/s'\n[phases]\nwarmup = '0s'\nload = '1s'\n";

fn git(bench: &Bench, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=test", "-c", "user.email=test@invalid", "-c", "commit.gpgsign=false"]);
    let output = git.args(arguments).current_dir(bench.path("")).output().expect("git runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_string()
}

/// Makes a commit of `source` with each of the texts, and returns their hashes.
fn commit_each(bench: &Bench, texts: impl IntoIterator<Item = String>) -> Vec<String> {
    git(bench, &["init", "--quiet", "--initial-branch=trunk"]);
    let commit = |(nth, text): (usize, String)| {
        bench.write("source", &format!("{text}\n# {nth}\n"));
        git(bench, &["add", "source"]);
        git(bench, &["commit", "--quiet", "--message", &format!("change {nth}")]);
        git(bench, &["rev-parse", "HEAD"])
    };
    texts.into_iter().enumerate().map(commit).collect()
}

/// Eight commits of a simulated store, of which the sixth adds a bug that some seeds find. `broken`
/// does not build.
fn simulated_repository(bench: &Bench, broken: usize) -> Vec<String> {
    bench.write("plan.toml", "extends = 'built.toml'\n[workload]\nkeys = 10\n[load]\nrate = '20/s'\n");
    bench.write("built.toml", SIMULATED);
    let source = |nth| match nth {
        _ if nth == broken => String::new(),
        0..5 => SIMULATED.to_string(),
        _ => SIMULATED.replace("nodes = 3", "nodes = 3\nbug = 'stale-read'"),
    };
    commit_each(bench, (0..8).map(source))
}

const BUILD: &str = "--build=grep -q system source && cp source built.toml";

fn has_no_worktree(bench: &Bench) -> bool {
    git(bench, &["worktree", "list"]).lines().count() == 1 && bench.path("tmp").read_dir().unwrap().count() == 0
}

#[test]
fn runs_are_listed_with_their_commits_and_failures() {
    require!(&["git"]);
    let bench = Bench::new();
    let commit = commit_each(&bench, [SIMULATED.to_string()]).remove(0);
    bench.assize(&["run", "source", "--quiet", "--seed=7"]).expect(0);
    // Earlier versions did not write it.
    fs::remove_file(bench.path("runs/latest/commit.json")).expect("it is there");
    bench.write("source", &SIMULATED.replace("nodes = 3", "nodes = 3\nbug = 'stale-read'"));
    bench.assize(&["run", "source", "--quiet", "--seed=1"]).expect(1);
    let listed =
        |arguments: &[&str]| bench.assize(&[&["runs", "--json"], arguments].concat()).expect(0).json().remove(0);
    let field =
        |runs: &Value, name: &str| Value::from_iter(runs.as_array().unwrap().iter().map(|run| run[name].clone()));
    assert_eq!(field(&listed(&[]), "commit"), Value::from([commit.as_str(), ""]));
    assert_eq!(field(&listed(&["--status=passed", "--since=1h"]), "seed"), Value::from([7]));
    assert_eq!(field(&listed(&["--branch=trunk"]), "dirty"), Value::from([true]));
    assert_eq!(field(&listed(&["--failures"]), "signature"), Value::from(["stale read"]));
    bench.write("runs/index.sqlite", "this text is long enough to be taken for a header");
    let csv = bench.assize(&["runs", "--format=csv"]).expect(0).says(&["run,started,plan,", "is rebuilt", &commit]);
    assert_eq!(csv.out.lines().count(), 3);
    bench.assize(&["runs", "--runs=nowhere"]).refuses(66, &["nowhere"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn two_suites_write_while_the_index_is_read() {
    let bench = Bench::new();
    bench.write("store.toml", SIMULATED);
    let start = |_| bench.command(&["suite", "store.toml", "--times=4", "-j1"]).stdout(Stdio::null()).spawn();
    let mut suites = [0, 1].map(|nth| KillOnDrop(start(nth).expect("it runs")));
    fs::create_dir_all(bench.path("runs")).expect("a folder");
    while suites.iter_mut().any(|suite| suite.0.try_wait().expect("our child").is_none()) {
        assert_eq!(bench.assize(&["runs"]).expect(0).err, "");
        std::thread::sleep(Duration::from_millis(20));
    }
    let runs = bench.assize(&["runs", "--json", "--status=passed"]).expect(0).json().remove(0);
    let suites: Vec<&Value> = runs.as_array().unwrap().iter().map(|run| &run["suite"]).collect();
    assert_eq!((suites.len(), suites.iter().filter(|suite| **suite == suites[0]).count()), (8, 4), "{runs}");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn an_intermittent_failure_is_bisected_past_a_commit_that_does_not_build() {
    require!(&["git"]);
    let bench = Bench::new();
    let commits = simulated_repository(&bench, 3);
    let ended = bench.assize(&["bisect", "plan.toml", "--good=HEAD~7", BUILD, "--confidence=90%"]).expect(0);
    let ended = ended.says(&["skip  ", "stale read", &format!("{} is the first bad commit: change 5", commits[5])]);
    assert!(!ended.out.contains("5 of 5 runs"), "it is not intermittent:\n{}", ended.out);
    assert!(has_no_worktree(&bench) && git(&bench, &["status", "--porcelain", "-uno"]).is_empty());
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_case_is_bisected_as_far_as_the_commits_build() {
    require!(&["git"]);
    let bench = Bench::new();
    let commits = simulated_repository(&bench, 4);
    bench.write("suite.toml", "[[case]]\nid = 'reads'\nplan = 'plan.toml'\nset = { 'load.rate' = '200/s' }\n");
    let bisect = |range: &[&str]| bench.assize(&[&["bisect", "suite.toml", "--case=reads", BUILD], range].concat());
    bisect(&["--good=HEAD~4"]).expect(2).says(&["is one of these", &commits[4], &commits[5]]);
    bisect(&["--good=HEAD~1"]).refuses(2, &["change 6` is not good"]);
    bisect(&["--good=HEAD", "--bad=HEAD~1"]).refuses(64, &["ancestor"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_killed_bisection_leaves_no_worktree_and_no_build() {
    require!(&["git"]);
    let bench = Bench::new();
    simulated_repository(&bench, 0);
    let build = format!("--build=sleep 600 & echo $! > '{}'; wait", bench.path("pid").display());
    let mut command = bench.command(&["bisect", "plan.toml", "--good=HEAD~2", &build]);
    let bisection = KillOnDrop(command.stdout(Stdio::null()).spawn().expect("it runs"));
    let pid = || fs::read_to_string(bench.path("pid")).unwrap_or_default();
    eventually("it builds", || pid().ends_with('\n'));
    assert!(!has_no_worktree(&bench));
    drop(bisection);
    eventually("the worktree is gone", || has_no_worktree(&bench));
    assert!(fs::read(format!("/proc/{}/cmdline", pid().trim())).unwrap_or_default().is_empty());
}

/// Twelve commits of the store in `examples/slower`. From the eighth on, `edit` is applied to it.
fn store_repository(bench: &Bench, edit: (&str, &str)) -> Vec<String> {
    let read = |file: &str| fs::read_to_string(root().join("examples/slower").join(file)).expect("the example");
    let plan = read("plan.toml").replace("{bin} {addr}", "python3 store.py 5 {addr}").replace("\"2s\"", "\"500ms\"");
    bench.write("plan.toml", &plan.replace("bin = \"{plan_dir}/new\"\n", "").replace("keys = 100", "keys = 2"));
    let store = read("store.py");
    assert!(store.contains(edit.0));
    bench.write("store.py", &store);
    commit_each(bench, (0..12).map(|nth| if nth < 7 { store.clone() } else { store.replace(edit.0, edit.1) }))
}

fn bisect_store(edit: (&str, &str), options: &[&str]) {
    let bench = Bench::exclusive();
    let commits = store_repository(&bench, edit);
    let ended =
        bench.assize(&[&["bisect", "plan.toml", "--good=HEAD~11", "--build=cp source store.py"], options].concat());
    eprintln!("{}", ended.expect(0).says(&[&format!("{} is the first bad commit", commits[7])]).out);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept history"]
fn a_slowdown_of_a_fifth_is_bisected() {
    // On a busy machine, the scheduler's time slices would hide a difference of one millisecond.
    let slow = "--set=system.start=python3 store.py 50 {addr}";
    bisect_store(("sleep(pause)", "sleep(pause * 1.2)"), &["--fail-if=p50 > +10%", slow]);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept history"]
fn a_rare_stale_read_of_a_real_server_is_bisected() {
    let old = "value = data.get(path)";
    let new = "value = data.get(path); first = value and data.setdefault((path,), value)\n            \
               value = first if method == b'GET' and __import__('random').random() < 0.003 else value";
    bisect_store((old, new), &[]);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept history"]
fn a_hundred_runs_of_one_build_show_at_most_one_change_point() {
    let bench = Bench::exclusive();
    store_repository(&bench, ("", ""));
    bench.assize(&["run", "plan.toml", "--quiet", "--times=100"]).expect(0);
    let trend = bench.assize(&["runs", "--trends", "--json"]).expect(0).json().remove(0)[0].take();
    eprintln!("{trend}");
    assert!(trend["runs"] == 100 && trend["change_points"].as_array().unwrap().len() <= 1);
}

#[test]
#[ignore = "measures time: cargo xtask accept history"]
fn ten_thousand_runs_are_listed_within_a_second() {
    let bench = Bench::exclusive();
    bench.write("store.toml", SIMULATED);
    bench.assize(&["run", "store.toml", "--quiet"]).expect(0);
    for nth in 1..10_000 {
        let folder = bench.path(&format!("runs/copy-{nth}"));
        fs::create_dir(&folder).expect("a folder");
        fs::hard_link(bench.path("runs/latest/results.json"), folder.join("results.json")).expect("a link");
    }
    let timed = |what: &str, action: &dyn Fn()| {
        let began = Instant::now();
        action();
        eprintln!("{what}: {:?}", began.elapsed());
        began.elapsed()
    };
    let list = || drop(bench.assize(&["runs"]).expect(0).says(&["20 of 10000 runs"]));
    timed("building the index", &list);
    let served = Served::start(&bench, &["serve"]);
    assert!(timed("assize runs", &list) < Duration::from_secs(1));
    for path in ["/runs/all-1.html", "/"] {
        // By then the server looks at the run folders again.
        std::thread::sleep(Duration::from_secs(1));
        assert!(timed(path, &|| assert!(served.get(path).contains("10000"))) < Duration::from_secs(1));
    }
}
