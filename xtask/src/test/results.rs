//! Reads the output of one test program, and checks off its tests.

use std::collections::BTreeSet;

use super::checklist::{Checklist, FAILED};

pub(super) struct ProgramResults<'a> {
    checklist: &'a Checklist,
    program: &'a str,
    tests: Vec<&'a str>,
    passed: BTreeSet<&'a str>,
    failed: BTreeSet<&'a str>,
}

impl<'a> ProgramResults<'a> {
    /// `tests` are those that the program is about to run.
    pub(super) fn new(checklist: &'a Checklist, program: &'a str, tests: Vec<&'a str>) -> Self {
        ProgramResults { checklist, program, tests, passed: BTreeSet::new(), failed: BTreeSet::new() }
    }

    pub(super) fn read_line(&mut self, line: &str) {
        let Some((name, result)) = parse_result(line) else { return };
        let Some(&name) = self.tests.iter().find(|test| **test == name) else { return };
        if result.starts_with("FAILED") {
            self.failed.insert(name);
            self.checklist.add(self.program, name, FAILED);
        } else if (result == "ok" || result.starts_with("ok <")) && !self.failed.contains(name) {
            self.passed.insert(name);
            self.checklist.remove(self.program, name);
        }
    }

    /// Decides on the tests without a result: their program has crashed, or a child process has
    /// printed into their line.
    pub(super) fn finish(self, ended: Result<(), String>) {
        let has_no_result = |test: &&str| !self.passed.contains(test) && !self.failed.contains(test);
        let without_result: Vec<&str> = self.tests.iter().copied().filter(has_no_result).collect();
        let Err(error) = ended else {
            return without_result.iter().for_each(|test| self.checklist.remove(self.program, test));
        };
        if without_result.is_empty() && self.failed.is_empty() {
            let why = format!("{error}, although these tests passed");
            self.tests.iter().for_each(|test| self.checklist.add(self.program, test, &why));
        }
        let why = format!("{error}, without a result for these tests");
        without_result.iter().for_each(|test| self.checklist.add(self.program, test, &why));
    }
}

/// The name and the result in `test NAME ... RESULT`. The result of an ignored test is its reason.
pub(super) fn parse_result(line: &str) -> Option<(&str, &str)> {
    let (name, result) = line.strip_prefix("test ")?.split_once(" ... ")?;
    Some((name.trim_end_matches(" - should panic"), result.trim_start_matches("ignored, ")))
}

/// The time in `ok <1.500s>`.
pub(super) fn parse_seconds(result: &str) -> Option<f64> {
    result.strip_suffix("s>")?.rsplit_once('<')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::checklist::NOT_RUN;
    use crate::test::checklist::tests::empty_checklist;

    /// What is left of the tests `a` and `b`. An interrupted run has no `ended`.
    fn left(output: &str, ended: Option<Result<(), String>>) -> String {
        let checklist = empty_checklist();
        checklist.add("p.rs", "a", NOT_RUN);
        checklist.add("p.rs", "b", NOT_RUN);
        let mut results = ProgramResults::new(&checklist, "p.rs", vec!["a", "b"]);
        output.lines().for_each(|line| results.read_line(line));
        if let Some(ended) = ended {
            results.finish(ended);
        }
        checklist.summary().unwrap_or_default()
    }

    #[test]
    fn only_a_pass_takes_a_test_off_the_list() {
        let bad = || Some(Err("it broke".to_string()));
        assert_eq!(left("test a - should panic ... ok <0.1s>\ntest b ... FAILED", bad()), "p.rs: failed\n    b\n");
        assert_eq!(left("test a ... FAILED <1.0s>", None), "p.rs: failed\n    a\np.rs: not run\n    b\n");
        assert_eq!(left("test a ... ok", bad()), "p.rs: it broke, without a result for these tests\n    b\n");
        let passed = "test a ... ok\ntest b ... ok";
        assert_eq!(left(passed, bad()), "p.rs: it broke, although these tests passed\n    a\n    b\n");
    }

    #[test]
    fn the_output_of_child_processes_changes_no_result() {
        assert_eq!(left("test a ... hello\nok\ntest b ... ok", Some(Ok(()))), "");
        let quoted = "test a ... FAILED\ntest b ... ok\n---- a stdout ----\ntest a ... ok\ntest c ... FAILED";
        assert_eq!(left(quoted, Some(Err("it broke".into()))), "p.rs: failed\n    a\n");
    }
}
