//! Tests of what must be repeated after an output of `cargo test`.

use std::os::unix::process::ExitStatusExt as _;

use super::*;

const FAILURES: &str = "     Running unittests src/lib.rs (target/debug/deps/one-1f)
test a ... FAILED
test b ... ok
failures:
---- a stdout ----
    an indented line of its output
failures:
    a
test result: FAILED. 1 passed; 1 failed
error: test failed, to rerun pass `-p one --lib`
   Doc-tests one
failures:
    one/src/lib.rs - add (line 3)
test result: FAILED. 1 passed; 1 failed
error: doctest failed, to rerun pass `-p one --doc`";

const CRASH: &str = "     Running tests/two.rs (target/debug/deps/two-2f)
test c ... error: test failed, to rerun pass `-p one --test two`";

fn left(output: &str, wait_status: i32) -> Result<Vec<String>, String> {
    let mut failures = Failures::default();
    output.lines().for_each(|line| failures.read_line(line));
    failures.finish(ExitStatus::from_raw(wait_status))
}

#[test]
fn failed_tests_and_the_files_of_failed_doctests_are_repeated() {
    assert_eq!(left(FAILURES, CARGO_FAILED << 8).unwrap(), ["a", "one/src/lib.rs"]);
}

#[test]
fn a_crash_is_not_hidden_by_the_failures_of_other_programs() {
    let error = left(&format!("{FAILURES}\n{CRASH}"), CARGO_FAILED << 8).unwrap_err();
    assert!(error.ends_with("to rerun pass `-p one --test two`\na\none/src/lib.rs"), "{error}");
}

#[test]
fn everything_is_repeated_if_cargo_is_killed_or_names_no_test() {
    assert!(left(FAILURES, 9).unwrap_err().contains("signal: 9"));
    assert!(left("error: could not compile `one`", CARGO_FAILED << 8).is_err());
}
