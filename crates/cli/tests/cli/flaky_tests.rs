//! Tests `assize explore -- COMMAND`, mostly on the programs in `suites/flaky`.

use std::path::Path;
use std::process::Command;

use crate::bench::{Bench, CommandOutput, root};

const SAVED_PLAN: &str = "runs/explore/latest/failures/1.toml";
const TIMEOUT_WARNING: &str = "this may be no race";

/// It has no race, but gives a thread only five milliseconds.
const IMPATIENT: &str = "
    #include <pthread.h>
    #include <unistd.h>
    static _Atomic int is_done;
    static void *work(void *unused) { is_done = 1; return unused; }
    int main(void) {
        pthread_t thread;
        pthread_create(&thread, 0, work, 0);
        usleep(5000);
        return !is_done;
    }";

fn compile(bench: &Bench, source: &Path) {
    let status = Command::new("cc").args(["-g", "-O1", "-pthread", "-o"]).arg(bench.path("test")).arg(source).status();
    assert!(status.unwrap().success());
}

fn explore(bench: &Bench, runs: &str, command: &[&str]) -> CommandOutput {
    bench.assize(&[&["explore", "--times", runs, "--"], command].concat())
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_race_without_any_call_is_found_named_and_repeated() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = Bench::new();
    compile(&bench, &root().join("suites/flaky/counter.c"));
    let found = explore(&bench, "200", &["./test"]).expect(1).says(&["held: ", "count at ", "counter.c:11"]);
    assert!(!found.out.contains(TIMEOUT_WARNING), "{}", found.out);
    let page = std::fs::read_to_string(bench.path("runs/explore/latest/report.html")).unwrap();
    assert!(!page.contains("Where the faults went"), "{page}");
    bench.assize(&["run", SAVED_PLAN]).expect(1).says(&["counter == 20"]);
    CommandOutput::of(bench.command(&["run", SAVED_PLAN]).env("FIXED", "1").output().unwrap()).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_hold_that_may_only_exceed_a_time_limit_says_so() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = Bench::new();
    bench.write("impatient.c", IMPATIENT);
    compile(&bench, &bench.path("impatient.c"));
    explore(&bench, "200", &["./test"]).expect(1).says(&[TIMEOUT_WARNING]);
}

/// Builds `./test` from the body of a test, which begins in line 4.
fn compile_go(bench: &Bench, flags: &[&str], body: &str) {
    let imports = "import (\"sync\"; \"testing\"; \"time\"); var a, b sync.Mutex; var _ time.Time";
    bench.write("shop_test.go", &format!("package shop\n{imports}\nfunc TestShop(t *testing.T) {{\n{body}\n}}"));
    let mut go = Command::new("go");
    go.args(["test", "-vet=off", "-c", "-o", "test"]).args(flags).arg("shop_test.go").env("GOPROXY", "off");
    assert!(go.current_dir(bench.path(".")).status().unwrap().success());
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_goroutine_outruns_its_starter() {
    testkit::require!(virtual time);
    testkit::require!(&["go"], root = false);
    let bench = Bench::new();
    let body = "var sent sync.WaitGroup\ngo func() { sent.Done() }()\nsent.Add(1)\nsent.Wait()";
    compile_go(&bench, &["-ldflags=-s"], body);
    let reason = "failed: panic: sync: negative WaitGroup counter";
    let found = explore(&bench, "60", &["./test"]).expect(1).says(&[reason, "TestShop at shop_test.go:6"]);
    assert!(!found.out.contains(TIMEOUT_WARNING), "{}", found.out);
    bench.assize(&["run", SAVED_PLAN]).expect(1).says(&[reason]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_deadlock_between_inlined_locks_is_named_although_a_timer_hides_it_from_go() {
    testkit::require!(virtual time);
    testkit::require!(&["go"], root = false);
    let bench = Bench::new();
    let body = "done := make(chan int)
        go func() { a.Lock(); b.Lock(); b.Unlock(); a.Unlock(); done <- 1 }()
        b.Lock(); a.Lock(); a.Unlock(); b.Unlock(); <-done";
    compile_go(&bench, &[], body);
    explore(&bench, "300", &["./test", "-test.timeout=10m"]).expect(1).says(&["as in a deadlock", "shop_test.go:5"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_report_of_the_race_detector_is_the_finding_and_repeats() {
    testkit::require!(virtual time);
    testkit::require!(&["go", "cc"], root = false);
    let bench = Bench::new();
    let body = "total := 0
        go func() { a.Lock(); a.Unlock(); total++ }()
        total++; a.Lock(); a.Unlock(); time.Sleep(time.Second / 10)";
    compile_go(&bench, &["-race"], body);
    let reason = "TestShop: data race between shop_test.go:5 and shop_test.go:6";
    explore(&bench, "60", &["./test", "-test.count=3"]).expect(1).says(&[reason]);
    bench.assize(&["run", SAVED_PLAN]).expect(1).says(&[reason]);
}

fn find_the_race_in_python(options: &[&str]) {
    let bench = Bench::new();
    std::fs::copy(root().join("suites/flaky/account.py"), bench.path("account.py")).unwrap();
    let command = [&["/usr/bin/python3", "-I", "-m", "pytest", "-q", "account.py"], options].concat();
    let found = explore(&bench, "60", &command).expect(1).says(&[" at account.py:"]);
    assert!(!found.out.contains(TIMEOUT_WARNING), "{}", found.out);
    bench.assize(&["run", SAVED_PLAN]).expect(1);
    CommandOutput::of(bench.command(&["run", SAVED_PLAN]).env("FIXED", "1").output().unwrap()).expect(0);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn python_is_switched_at_its_lines_also_beside_coverage() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/lib/python3/dist-packages/pytest_cov"], root = false);
    find_the_race_in_python(&["--cov=.", "--cov-fail-under=80"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn python_is_switched_at_its_lines_without_coverage() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/lib/python3/dist-packages/pytest"], root = false);
    find_the_race_in_python(&[]);
}

/// A locked counter in a closure, whose variables a trace function would write back.
const HEALTHY_PYTHON: &str = "
import threading
def main():
    total, lock = 0, threading.Lock()
    def count():
        nonlocal total
        for _ in range(5):
            locals()
            with lock:
                total += 1
    threads = [threading.Thread(target=count) for _ in range(3)]
    for thread in threads: thread.start()
    for thread in threads: thread.join()
    assert total == 15
main()";

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_hook_changes_nothing_that_python_computes() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("healthy.py", HEALTHY_PYTHON);
    explore(&bench, "20", &["/usr/bin/python3", "-S", "healthy.py"]).expect(0).says(&["19 drawn orders"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_command_that_never_passes_is_not_called_flaky() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    explore(&bench, "3", &["false"]).expect(1).says(&["simply fails"]);
    explore(&bench, "1", &["mkdir", "once"]).expect(2).says(&["passed its plain run and none in virtual time"]);
}

#[test]
fn a_missing_command_starts_no_search() {
    let bench = Bench::new();
    let output = explore(&bench, "1", &["./missing"]);
    assert!(output.code > 2 && output.err.contains("cannot be started"), "{}", output.err);
    assert!(!bench.path("runs").exists());
}
