//! Tests that the checklist keeps what has not passed, from one process to the next.

use super::*;

fn empty_checklist() -> Checklist {
    let file = tempfile::NamedTempFile::new().unwrap();
    Checklist::create(file.path(), &Settings { install: false, environment: BTreeMap::new() }).unwrap()
}

#[test]
fn a_repeat_gets_the_settings_and_all_that_has_not_passed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = Settings { install: true, environment: [("CARGO_INCREMENTAL".into(), "0".into())].into() };
    let first = Checklist::create(file.path(), &settings).unwrap();
    for step in ["clippy", "interrupted", "rustfmt"] {
        first.add_step(step);
    }
    first.end_step("clippy", Err("two\nlines".into()));
    first.end_step("rustfmt", Ok(()));

    let (second, stored) = Checklist::open(file.path()).unwrap();
    assert_eq!(stored, settings);
    assert_eq!(second.summary().unwrap(), "clippy: two\n    lines\ninterrupted: not run\n");
    second.end_step("clippy", Ok(()));
    second.end_step("interrupted", Ok(()));
    assert_eq!(Checklist::open(file.path()).unwrap().0.summary(), None);
}

#[test]
fn only_the_failed_parts_of_a_step_run_again_unless_it_broke_off() {
    let checklist = empty_checklist();
    checklist.add_step("pytest");
    assert_eq!(checklist.parts("pytest").unwrap(), [""; 0]);
    checklist.end_step_with_parts("pytest", Ok(vec!["a".into(), "b".into()]));
    assert_eq!(checklist.parts("pytest").unwrap(), ["a", "b"]);
    checklist.end_step_with_parts("pytest", Ok(vec!["b".into()]));
    assert_eq!(checklist.parts("pytest").unwrap(), ["b"]);
    checklist.end_step_with_parts("pytest", Err("killed".into()));
    assert_eq!(checklist.parts("pytest").unwrap(), [""; 0]);
    checklist.end_step_with_parts("pytest", Ok(Vec::new()));
    assert_eq!(checklist.parts("pytest"), None);
}

#[test]
fn the_summary_names_every_failure_and_counts_the_tests_that_did_not_run() {
    let checklist = empty_checklist();
    for number in 10..22 {
        checklist.add_test("a", &format!("test_{number}"), FAILED);
        checklist.add_test("b", &format!("test_{number}"), NOT_RUN);
    }
    let summary = checklist.summary().unwrap();
    assert!(summary.contains("    test_21\ntests in b: not run\n"), "{summary}");
    assert!(summary.ends_with("    test_19\n    and 2 more\n"), "{summary}");
}
