//! Tests that a run leaves nothing behind, however it ends.
//!
//! Each test starts this test binary again in the role of assize, and kills it.

mod common;

use std::path::Path;

use base::NodeId;
use common::{REGISTRY, RUN, Sandbox, run_id, start_run, start_victim, tagged, testbed, victim_command};
use testbed::{Registry, Testbed};
use testkit::KillOnDrop;
use testkit::eventually;

const SCRIPT: &str = "TESTBED_VICTIM_SCRIPT";

#[test]
fn nodes_die_with_the_bench() {
    let stage = Sandbox::new();
    let run = run_id("deathsig");
    let bench = victim(&stage, &run, "exec sleep 300");
    eventually("the node runs", || tagged(&run).len() == 1);
    drop(bench);
    eventually("the node is gone without any sweep", || tagged(&run).is_empty());
    let swept = stage.registry.sweep().unwrap();
    assert_eq!(swept.len(), 1);
    assert!(swept[0].left.is_empty(), "{}", swept[0]);
    assert!(!stage.state_file(&run).exists());
    assert!(!temporary(&run).exists());
    assert_eq!(stage.registry.sweep().unwrap(), [], "nothing is left to sweep");
}

#[test]
fn a_sweep_kills_daemons_of_the_dead_and_leaves_the_living_alone() {
    let stage = Sandbox::new();
    let dead = run_id("dead");
    let living = run_id("living");
    let lost = victim(&stage, &dead, "setsid sleep 300 & wait");
    let other = victim(&stage, &living, "setsid sleep 300 & wait");
    eventually("both runs have their daemon", || tagged(&dead).len() == 2 && tagged(&living).len() == 2);
    drop(lost);
    eventually("only the daemon survives", || tagged(&dead).len() == 1);
    let swept = stage.registry.sweep().unwrap();
    assert_eq!(swept.len(), 1);
    assert_eq!(swept[0].run, dead);
    assert!(swept[0].done.contains(&"killed 1 process".to_string()), "{}", swept[0]);
    assert!(tagged(&dead).is_empty());
    assert_eq!(tagged(&living).len(), 2);
    assert!(stage.state_file(&living).exists() && temporary(&living).exists());
    drop(other);
    stage.registry.sweep().unwrap();
    assert!(tagged(&living).is_empty());
}

#[test]
fn a_panic_undoes_the_run() {
    let stage = Sandbox::new();
    let run = run_id("panic");
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        let guard = stage.register(&run);
        guard.tag().add_temporary(&temporary(&run)).unwrap();
        std::fs::create_dir(temporary(&run)).unwrap();
        let mut bed = testbed(&guard, 1);
        bed.start(NodeId(0), &stage.shell("setsid sleep 300 & wait")).unwrap();
        eventually("the node runs", || tagged(&run).len() == 2);
        std::panic::resume_unwind(Box::new("a bug in the bench"));
    }));
    assert!(outcome.is_err());
    assert!(tagged(&run).is_empty() && !stage.state_file(&run).exists() && !temporary(&run).exists());
}

#[test]
fn a_node_cannot_be_started_after_the_run_was_undone() {
    let (stage, guard, mut bed) = start_run("late", 1);
    let run = guard.tag().run().to_string();
    bed.start(NodeId(0), &stage.shell("exec sleep 300")).unwrap();
    let done = guard.undo().done;
    assert_eq!(done, ["killed 1 process"]);
    assert!(bed.restart(NodeId(0)).is_err());
    assert!(tagged(&run).is_empty());
}

#[test]
fn undoing_twice_does_nothing_twice() {
    let stage = Sandbox::new();
    let run = run_id("twice");
    let guard = stage.register(&run);
    guard.tag().add_temporary(&temporary(&run)).unwrap();
    std::fs::create_dir(temporary(&run)).unwrap();
    assert_eq!(guard.undo().done.len(), 1);
    assert_eq!(guard.undo().done, Vec::<String>::new());
    assert!(guard.tag().add_mount(Path::new("/nowhere")).is_err(), "nothing may be changed after the end");
}

#[test]
fn a_state_file_that_cannot_be_read_is_reported_and_kept() {
    let stage = Sandbox::new();
    std::fs::write(stage.state_file("broken"), "{").unwrap();
    let swept = stage.registry.sweep().unwrap();
    assert_eq!((swept[0].run.as_str(), swept[0].left.len()), ("broken", 1));
    assert!(stage.state_file("broken").exists());
}

#[test]
fn runs_of_one_name_in_two_registries_share_neither_processes_nor_keys() {
    let stages = [Sandbox::new(), Sandbox::new()];
    let run = run_id("twins");
    let [first, second] = stages.each_ref().map(|it| it.registry.register_unique(&run, it.dir.path()).unwrap());
    let mut bed = testbed(&second, 1);
    bed.start(NodeId(0), &stages[1].shell("sleep 60")).unwrap();
    let prefix = first.tag().key_prefix();
    drop(first);
    assert!(bed.is_running(NodeId(0)));
    // As on another machine.
    assert_ne!(stages[0].register(&run).tag().key_prefix(), prefix);
}

/// Not a test of its own: the assize process that the others kill.
#[test]
fn victim_bench() {
    let Some(registry) = std::env::var_os(REGISTRY) else { return };
    let run = std::env::var(RUN).unwrap();
    let script = std::env::var(SCRIPT).unwrap();
    let registry = Registry::at(Path::new(&registry)).unwrap();
    let stage = Sandbox::new();
    let guard = registry.register(&run, stage.dir.path()).unwrap();
    let temporary = std::env::temp_dir().join(format!("testbed-{run}"));
    guard.tag().add_temporary(&temporary).unwrap();
    std::fs::create_dir(&temporary).unwrap();
    let mut bed = testbed(&guard, 1);
    let mut node = stage.shell(&script);
    // The stage of a bench that is killed is never dropped: what it uses must be what the sweep
    // removes.
    node.dir = temporary.clone();
    node.log = temporary.join("node.log");
    drop(stage);
    bed.start(NodeId(0), &node).unwrap();
    println!("victim ready");
    std::thread::sleep(std::time::Duration::from_secs(60));
}

fn victim(stage: &Sandbox, run: &str, script: &str) -> KillOnDrop {
    start_victim(victim_command(stage, run).env(SCRIPT, script))
}

fn temporary(run: &str) -> std::path::PathBuf {
    std::env::temp_dir().join(format!("testbed-{run}"))
}
