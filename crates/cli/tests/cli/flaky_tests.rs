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
