//! Tests of what the output of `cargo test` leaves on the checklist.

use std::os::unix::process::ExitStatusExt as _;

use super::*;
use crate::test::checklist::tests::empty_checklist;

const FAILURES: &str = "     Running unittests src/lib.rs (target/debug/deps/one-1f)
test a ... FAILED
test b ... ok
error: test failed, to rerun pass `-p one --lib`
     Running tests/two.rs (target/debug/deps/two-2f)
test a ... ok
error: test failed, to rerun pass `-p one --test two`
  process didn't exit successfully: `target/debug/deps/two-2f` (signal: 6, SIGABRT: process abort signal)
     Running tests/three.rs (target/debug/deps/three-3f)
test a ... ok
test b ... ok
   Doc-tests one
test one/src/lib.rs - add (line 3) ... FAILED
test one/src/lib.rs - sub (line 9) ... ok
error: doctest failed, to rerun pass `-p one --doc`";

fn left(output: &str, status: ExitStatus) -> String {
    let programs = ["one-1f", "two-2f", "three-3f"].map(|name| TestProgram::example(name, &["a", "b"]));
    let checklist = empty_checklist();
    checklist.add_step(DOCTESTS);
    programs.iter().for_each(|program| program.add_tests(&checklist));
    let mut reader = CargoOutput::new(&programs, &checklist);
    output.lines().for_each(|line| reader.read_line(line));
    reader.finish(Ok(status));
    checklist.summary().unwrap_or_default()
}

fn failed() -> ExitStatus {
    ExitStatus::from_raw(CARGO_FAILED << 8)
}

#[test]
fn a_failure_a_crash_and_a_doctest_are_all_listed() {
    let expected = "doctests: failed\n    one/src/lib.rs\n\
        one-1f.rs: failed\n    a\n\
        two-2f.rs: the program failed, without a result for these tests\n    b\n";
    assert_eq!(left(FAILURES, failed()), expected);
}

#[test]
fn an_error_of_rustdoc_is_not_hidden_by_a_failure_in_another_crate() {
    let output = format!("{FAILURES}\n   Doc-tests other\nerror: doctest failed, to rerun pass `-p other --doc`");
    let left = left(&output, failed());
    assert!(left.starts_with("doctests: doctest failed, to rerun pass `-p other --doc`\n"), "{left}");
}

#[test]
fn a_killed_cargo_passes_nothing_that_has_no_result() {
    let left = left("     Running tests/two.rs (target/debug/deps/two-2f)\ntest a ... ok", ExitStatus::from_raw(9));
    assert!(left.starts_with("doctests: not run\n") && left.ends_with("two-2f.rs: not run\n    b\n"), "{left}");
    assert!(left.contains("`cargo test` ended with signal: 9"), "{left}");
}
