//! Reads what test runners print about their tests: pytest, unittest, `go test`, `cargo test`, Maven,
//! Gradle, Jest, Vitest, `node --test` and k6.
//!
//! One command may start several runners, so their closing lines add up.

use serde::{Deserialize, Serialize};

use self::gradle::GradleReader;
use self::jest::JestReader;
use self::k6::K6Reader;
use self::maven::MavenReader;
use self::vitest::VitestReader;
use crate::test_output::go_crash::{GoCrash, GoCrashReader};

mod gradle;
mod jest;
mod k6;
mod maven;
mod vitest;

/// More failed tests of one run are not named.
const MAX_FAILURES: usize = 100;

/// What the test runners in one run of a command have reported.
#[derive(Debug, Default)]
pub struct TestSummary {
    /// The last closing line; `None` if the output is of no known runner.
    pub closing_line: Option<String>,
    /// Whether a closing line reports a test that has passed.
    pub has_passed: bool,
    /// Whether a closing line reports a test that has failed.
    pub has_failed: bool,
    /// Whether those lines are all of Go packages that a signal has ended.
    has_only_interrupts: bool,
    /// Whether a line of progress shows a failure, such as `..F`.
    is_failing: bool,
    /// How many tests were skipped.
    pub skipped: u64,
    /// Set if a runner has repeated a result instead of running the tests: who, and how to prevent that.
    pub cache_hint: Option<&'static str>,
    /// Whether Maven or Gradle has reported that its build failed, as it also does when it is interrupted.
    pub has_failed_build: bool,
    /// The exit code that Jest or Vitest has announced because it found no test.
    pub no_tests_code: Option<i32>,
    /// The failed tests that are named, also before a closing line.
    pub failures: Vec<FailedCase>,
    /// The line in which k6 reports failed checks or an exception. Neither changes its exit code.
    pub failed_checks: Option<String>,
    /// The first panic, deadlock or data race of a Go test.
    pub crash: Option<GoCrash>,
}

/// A single test that has failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailedCase {
    /// As the runner prints it.
    pub name: String,
    /// May be empty.
    pub message: String,
}

impl TestSummary {
    /// Reads lines without colours.
    pub fn from_lines(lines: impl Iterator<Item = String>) -> TestSummary {
        let mut summary = TestSummary::default();
        let mut unittest = UnittestReader::default();
        let mut go = GoReader::default();
        let mut crashes = GoCrashReader::default();
        let mut maven = MavenReader::default();
        let mut jest = JestReader::default();
        let mut gradle = GradleReader::default();
        let mut vitest = VitestReader::default();
        let mut k6 = K6Reader::default();
        for line in lines {
            let line = go_json_output(&line).unwrap_or(line);
            crashes.read(&line);
            let line = line.trim();
            read_pytest(line, &mut summary);
            read_pytest_progress(line, &mut summary);
            unittest.read(line, &mut summary);
            go.read(line, &mut summary);
            read_cargo(line, &mut summary);
            maven.read(line, &mut summary);
            jest.read(line, &mut summary);
            gradle.read(line, &mut summary);
            vitest.read(line, &mut summary);
            read_no_test_files(line, &mut summary);
            read_node(line, &mut summary);
            k6.read(line, &mut summary);
        }
        summary.crash = crashes.finish();
        summary
    }

    /// Whether a runner has ended without a test that passed or failed.
    pub fn has_run_nothing(&self) -> bool {
        self.closing_line.is_some() && !self.has_passed && !self.has_failed
    }

    /// Whether a runner that has not ended has already shown a failure.
    pub fn shows_failure(&self) -> bool {
        (self.has_failed && !self.has_only_interrupts) || self.is_failing || !self.failures.is_empty()
    }

    /// Names a failed test, unless one of its subtests is named.
    pub fn add_failure(&mut self, name: &str, message: &str) {
        // A test of Go fails with its subtests.
        self.failures.retain(|known| known.name != name && !is_subtest(name, &known.name));
        if self.failures.len() < MAX_FAILURES && !self.failures.iter().any(|known| is_subtest(&known.name, name)) {
            self.failures.push(FailedCase { name: name.into(), message: message.into() });
        }
    }

    /// Names the failed tests that a runner has listed, if its closing line confirms that there are any.
    fn add_listed_failures(&mut self, listed: Vec<FailedCase>, failed: u64) {
        if failed > 0 {
            listed.iter().for_each(|case| self.add_failure(&case.name, &case.message));
        }
    }

    /// Adds the counts of a closing line, such as `2 passed`.
    fn add_counts<'l>(&mut self, line: &str, counts: impl Iterator<Item = (u64, &'l str)>) {
        self.closing_line = Some(line.into());
        for (count, word) in counts.filter(|(count, _)| *count > 0) {
            match word {
                "passed" | "xpassed" | "measured" | "subtests passed" => self.has_passed = true,
                "failed" | "error" | "errors" | "subtests failed" => self.has_failed = true,
                "skipped" | "ignored" => self.skipped = self.skipped.saturating_add(count),
                _ => {}
            }
        }
    }
}

/// `FAILED a.py::test - why`, `a.py::test FAILED [ 50%]`, `=== 1 failed, 2 skipped in 0.05s ===`.
fn read_pytest(line: &str, summary: &mut TestSummary) {
    const WORDS: [&str; 10] =
        ["passed", "failed", "skipped", "deselected", "xfailed", "xpassed", "error", "errors", "warning", "warnings"];
    let is_test = |name: &str| name.split(' ').next().is_some_and(|word| word.contains(".py::"));
    if let Some(rest) = line.strip_prefix("FAILED ").or(line.strip_prefix("ERROR ")).filter(|rest| is_test(rest)) {
        // Parameters in brackets may contain the separator.
        let has_parameters = rest.split(' ').next().is_some_and(|word| word.contains('['));
        let end = if has_parameters { rest.find("] - ").map(|at| at + 1) } else { rest.find(" - ") };
        let (name, message) = rest.split_at(end.unwrap_or(rest.len()));
        summary.add_failure(name, message.trim_start_matches(" - "));
    } else if let Some((name, _)) = line.split_once(" FAILED").filter(|(name, _)| is_test(name)) {
        summary.add_failure(name, "");
    }
    let line = line.trim_matches(['=', ' ']);
    let Some((counts, time)) = line.rsplit_once(" in ") else { return };
    let seconds = time.strip_suffix(" seconds").or_else(|| time.split(' ').next()?.strip_suffix('s'));
    if seconds.is_none_or(|seconds| seconds.parse::<f64>().is_err()) {
        return;
    }
    let is_empty = counts == "no tests ran" || counts.contains("tests collected") || counts == "1 test collected";
    let counts: Vec<(u64, &str)> = counts.split(", ").map(split_count).collect::<Option<_>>().unwrap_or_default();
    if is_empty || counts.first().is_some_and(|(_, word)| WORDS.contains(word)) {
        summary.add_counts(line, counts.into_iter());
    }
}

/// `a.py .sF [100%]`, with a letter for each test. It is all that `pytest -qq` prints, and all that
/// is known of a run that has not ended.
fn read_pytest_progress(line: &str, summary: &mut TestSummary) {
    let (progress, share) = line.rsplit_once('[').unwrap_or((line, ""));
    let letters = progress.split_once(".py ").map_or(progress, |(_, letters)| letters).trim();
    if letters.is_empty() || !letters.chars().all(|letter| ".sxXFER".contains(letter)) {
        return;
    }
    summary.is_failing |= letters.contains(['F', 'E']);
    if share.ends_with("%]") {
        summary.closing_line.get_or_insert(letters.into());
        summary.has_passed |= letters.contains(['.', 'X']);
        summary.has_failed |= letters.contains(['F', 'E']);
    }
}

/// `FAIL: test (module.Class.test)`, then `Ran 2 tests in 0.001s` and `OK (skipped=1)`.
#[derive(Default)]
struct UnittestReader {
    /// The number of tests, from `Ran` to the closing line.
    ran: Option<u64>,
    /// A class that is skipped as a whole counts as skipped but not as run, so the counts alone can
    /// hide a pass.
    has_shown_pass: bool,
    is_after_rule: bool,
}

impl UnittestReader {
    fn read(&mut self, line: &str, summary: &mut TestSummary) {
        let is_heading = std::mem::replace(&mut self.is_after_rule, line.starts_with("====="));
        let is_progress = line.contains('s') && line.chars().all(|c| ".sx".contains(c));
        self.has_shown_pass |= line.ends_with(" ... ok") || (is_progress && line.contains('.'));
        if let Some(rest) = line.strip_prefix("FAIL: ").or(line.strip_prefix("ERROR: "))
            && let Some((method, rest)) = rest.split_once(" (")
            && let Some((path, _)) = rest.split_once(')')
            && (is_heading || method.starts_with("test"))
            && !method.contains(' ')
        {
            // Before Python 3.11 the path ends with the class.
            let class = path.strip_suffix(&format!(".{method}")).unwrap_or(path);
            summary.add_failure(&format!("{class}.{method}"), "");
        }
        summary.is_failing |= line.ends_with(") ... FAIL") || line.ends_with(") ... ERROR");
        if let Some((count, rest)) = line.strip_prefix("Ran ").and_then(split_count)
            && (rest.starts_with("test in ") || rest.starts_with("tests in "))
        {
            self.ran = Some(count);
        }
        let (status, counts) = line.split_once(" (").unwrap_or((line, ""));
        if !matches!(status, "OK" | "FAILED" | "NO TESTS RAN") {
            return;
        }
        let Some(ran) = self.ran.take() else { return };
        let count =
            |key| counts.split([',', ')']).find_map(|it| it.trim().strip_prefix(key)?.parse().ok()).unwrap_or(0);
        let passed = ran.saturating_sub(count("skipped=")).saturating_sub(count("expected failures="));
        summary.add_counts(
            &format!("Ran {ran}, {line}"),
            [(passed, "passed"), (count("skipped="), "skipped")].into_iter(),
        );
        summary.has_passed |= std::mem::take(&mut self.has_shown_pass) && ran > 0;
        summary.has_failed |= status == "FAILED";
    }
}

/// `--- SKIP: TestPay (0.00s)`, which only `-v` shows, then `ok  shop  0.005s` for each package.
#[derive(Default)]
struct GoReader {
    /// The counts since the last package. A test with subtests counts only through them.
    passed: u64,
    skipped: u64,
    /// The test of the last result, if it has passed.
    last_pass: Option<String>,
    /// Whether a signal has ended the current package.
    is_interrupted: bool,
}

impl GoReader {
    fn read(&mut self, line: &str, summary: &mut TestSummary) {
        let is_time =
            |word: &str| word.strip_suffix('s').is_some_and(|it| it.contains('.') && it.parse::<f64>().is_ok());
        self.is_interrupted |= line.ends_with("signal: interrupt") || line.ends_with("signal: terminated");
        match Vec::from_iter(line.split_whitespace().take(3))[..] {
            ["---", "FAIL:", name] => summary.add_failure(name, ""),
            ["---", status @ ("PASS:" | "SKIP:"), name] => {
                if self.last_pass.take().is_some_and(|parent| is_subtest(name, &parent)) {
                    self.passed -= 1;
                }
                if status == "PASS:" {
                    self.passed += 1;
                    self.last_pass = Some(name.into());
                } else {
                    self.skipped += 1;
                }
            }
            ["ok", _, time] if is_time(time) || time == "(cached)" => {
                let GoReader { passed, skipped, .. } = std::mem::take(self);
                summary.add_counts(&line.replace('\t', " "), [(skipped, "skipped")].into_iter());
                if !is_time(time) {
                    summary.cache_hint = Some("`go test` took its results from its cache; add `-count=1`");
                }
                summary.has_passed |=
                    is_time(time) && !line.ends_with("[no tests to run]") && (passed > 0 || skipped == 0);
            }
            ["FAIL", _, time] if is_time(time) || line.ends_with(" failed]") => {
                summary.has_only_interrupts = std::mem::take(&mut self.is_interrupted) && !summary.shows_failure();
                summary.add_counts(&line.replace('\t', " "), [(1, "failed")].into_iter());
            }
            ["?", ..] if line.ends_with("[no test files]") => {
                summary.closing_line.get_or_insert(line.replace('\t', " "));
            }
            _ => {}
        }
    }
}

/// The line that an event of `go test -json` carries.
fn go_json_output(line: &str) -> Option<String> {
    if !line.starts_with('{') || !line.contains(r#""Action":"output""#) {
        return None;
    }
    Some(serde_json::from_str::<serde_json::Value>(line).ok()?["Output"].as_str()?.into())
}

/// `test pay ... FAILED`, `pay --- FAILED`, `test result: ok. 0 passed; 0 failed; 1 ignored; ...`.
fn read_cargo(line: &str, summary: &mut TestSummary) {
    let verbose = line.strip_prefix("test ").and_then(|rest| rest.strip_suffix(" ... FAILED"));
    if let Some(name) = verbose.or(line.strip_suffix(" --- FAILED")) {
        summary.add_failure(name, "");
    } else if let Some((_, counts)) = line.strip_prefix("test result: ").and_then(|rest| rest.split_once(". ")) {
        summary.add_counts(line, counts.split("; ").filter_map(split_count));
    }
}

/// `No tests found, exiting with code 0` of Jest, and `No test files found, exiting with code 1` of Vitest.
fn read_no_test_files(line: &str, summary: &mut TestSummary) {
    let Some(rest) = line.strip_prefix("No tests found").or(line.strip_prefix("No test files found")) else { return };
    let code = rest.strip_prefix(", exiting with code ").and_then(|code| code.parse().ok());
    if code.is_some() || rest.starts_with(" related to files changed") {
        summary.closing_line.get_or_insert(line.into());
        summary.no_tests_code = code;
    }
}

/// `# pass 2`, `# fail 1` and `# skipped 1` of `node --test`, each on a line of its own.
fn read_node(line: &str, summary: &mut TestSummary) {
    let Some(total) = line.strip_prefix("# ").or(line.strip_prefix("ℹ ")) else { return };
    let Some((word, count)) = total.split_once(' ') else { return };
    let Ok(count) = count.trim().parse::<u64>() else { return };
    match word {
        "pass" => summary.add_counts(line, [(count, "passed")].into_iter()),
        "fail" => summary.has_failed |= count > 0,
        "skipped" => summary.skipped = summary.skipped.saturating_add(count),
        _ => {}
    }
}

/// Splits `3 passed`.
fn split_count(text: &str) -> Option<(u64, &str)> {
    let (count, word) = text.split_once(' ')?;
    Some((count.parse().ok()?, word))
}

fn is_subtest(name: &str, parent: &str) -> bool {
    name.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(output: &str) -> TestSummary {
        TestSummary::from_lines(output.lines().map(String::from))
    }

    #[test]
    fn closing_lines_show_whether_anything_ran() {
        let nothing = [
            "===== 1 skipped, 6 deselected, 1 warning in 61.01s (0:01:01) =====",
            "no tests ran in 0.01s",
            "ss     [100%]",
            "7 tests collected in 0.01s",
            "s\nRan 1 test in 0.000s\n\nOK (skipped=1)",
            "Ran 0 tests in 0.000s\n\nNO TESTS RAN",
            "ok  \tshop/a\t0.019s [no tests to run]\n?   \tshop/b\t[no test files]",
            "--- PASS: TestA (0.00s)\n    --- SKIP: TestA/x (0.00s)\nPASS\nok  \tshop/a\t0.020s",
            "--- PASS: TestA (0.00s)\nok  \tshop/a\t(cached)",
            r#"{"Action":"output","Output":"?   \tshop/b\t[no test files]\n"}"#,
            "test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured; 2 filtered out; finished in 0.00s",
            "[INFO] --- surefire:3.5.3:test (default-test) @ shop ---\n[INFO] No tests to run.\n[INFO] BUILD SUCCESS",
            "No tests found, exiting with code 0",
            "No test files found, exiting with code 0",
            " Test Files  1 skipped (1)\n      Tests  5 skipped (5)",
            "> Task :cleanTest\n> Task :compileTestJava\n> Task :test FROM-CACHE",
            "> Task :a:test NO-SOURCE\n> Task :b:integrationTest UP-TO-DATE",
            "> Task :testClasses UP-TO-DATE\n> Task :e2e UP-TO-DATE\n3 actionable tasks: 3 up-to-date",
            "# tests 1\n# pass 0\n# fail 0\n# skipped 1",
            "    vus.....: 1   min=1 max=1\n    data_sent.......: 0 B 0 B/s",
        ];
        let something = [
            "1 passed, 1 skipped in 0.01s",
            "> Task :test UP-TO-DATE\n> Task :shop:e2eTest",
            " Test Files  1 passed (1)\n      Tests  1 passed | 1 skipped (2)",
            "a.py s.    [ 50%]",
            "s.\nRan 1 test in 0.000s\n\nOK (skipped=1)",
            "Ran 2 tests in 0.000s\n\nOK (skipped=1)",
            "ok  \tshop/a\t0.012s\tcoverage: 5.0% of statements",
            "--- SKIP: TestA (0.00s)\n--- PASS: TestB (0.00s)\nok  \tshop/a\t0.020s",
            "test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s",
            "    iterations...: 1   1468.8/s\n    data_sent....: 0 B 0 B/s",
        ];
        for empty in nothing {
            assert!(read(empty).has_run_nothing(), "{empty}");
            for passed in something {
                assert!(!read(&format!("{passed}\n{empty}")).has_run_nothing(), "{passed}");
            }
        }
        for other in [
            "",
            "OK",
            "3 rows skipped in 0.1s",
            "5 imported, 2 failed in 0.1s",
            "ok 1 works",
            "ERROR a - b",
            "> Task :assemble UP-TO-DATE\nBUILD SUCCESSFUL in 1s\n2 actionable tasks: 2 up-to-date",
            "[INFO] --- surefire:3:test (a) @ b ---\n[INFO] --- gatling:4:test (a) @ b ---\n[INFO] BUILD SUCCESS",
            "No tests found in the table",
        ] {
            let summary = read(other);
            assert!(summary.closing_line.is_none() && summary.failures.is_empty(), "{other}");
        }
    }

    #[test]
    fn skips_of_node_and_maven_are_counted_once() {
        let maven = "[WARNING] Tests run: 3, Failures: 0, Errors: 0, Skipped: 2";
        assert_eq!(read(&format!("{maven}, Time elapsed: 0.1 s - in ShopTest\n{maven}")).skipped, 2);
        assert_eq!(read("ok 1 - pay # SKIP\n# skipped 1").skipped, 1);
    }

    #[test]
    fn failed_tests_are_named() {
        for (output, name) in [
            ("a.py::t FAILED [ 50%]\nFAILED a.py::t - KeyError: [1] - 2\n1 failed in 0.1s", "a.py::t"),
            ("ERROR a.py::t[x - y] - assert 0\n1 passed, 1 error in 0.1s", "a.py::t[x - y]"),
            ("ERROR: test_a (x.A.test_a) (i=3)\nRan 5 tests in 0.001s\n\nFAILED (errors=1)", "x.A.test_a"),
            ("--- FAIL: TestA (0.00s)\n    --- FAIL: TestA/x (0.00s)\nFAIL\tshop/a\t0.017s", "TestA/x"),
            ("test a::b ... FAILED\ntest result: FAILED. 1 passed; 1 failed; 0 ignored", "a::b"),
            (
                "> Task :test FAILED\nT > books() FAILED\n    Error at T.java:2\n2 tests completed, 1 failed",
                "T > books()",
            ),
            (
                " FAIL  a.js > books\nError: no\n Test Files  1 failed (1)\n Tests  1 failed | 1 todo (2)",
                "a.js > books",
            ),
        ] {
            let summary = read(output);
            assert_eq!(Vec::from_iter(summary.failures.iter().map(|it| &it.name)), [name]);
            assert!(summary.has_failed, "{output}");
        }
    }

    #[test]
    fn maven_and_jest_name_each_failed_test_once_with_its_assertion() {
        let maven = "[ERROR] Tests run: 2, Failures: 1, Errors: 1, Skipped: 0, Time elapsed: 1 s <<< FAILURE! -- in a.T
            [ERROR] a.T.books -- Time elapsed: 0.1 s <<< FAILURE!
            [ERROR] Failures:
            [ERROR]   T.books:20->check:9 expected: <41> but was: <42>
            [ERROR] Errors:
            [ERROR] a.T.pays
            [ERROR]   Run 1: T.pays:31 » IllegalState closed
            [ERROR]   Run 2: T.pays:31 » IllegalState closed
            [INFO]
            [ERROR] Tests run: 2, Failures: 1, Errors: 1, Skipped: 0
            [ERROR] Failed to execute goal surefire:test: There are test failures.";
        let jest = "  ● seats › books\n\n    expect(received).toBe(expected) // Object.is equality\n
            Expected: 41\n    Received: 42\n\n      7 | step();\n    > 8 | expect(seats).toBe(41);
              ● Console\n\n    console.log\n      hello\n
              ● pays\n\n    TypeError: card is undefined\n\n      at pay (a.js:1:2)
            Tests:       2 failed, 1 skipped, 3 passed, 6 total";
        let failures =
            |output| Vec::from_iter(read(output).failures.iter().map(|it| format!("{}: {}", it.name, it.message)));
        assert_eq!(failures(maven), ["T.books: expected: <41> but was: <42>", "T.pays: IllegalState closed"]);
        let assertion = "expect(received).toBe(expected); Expected: 41; Received: 42";
        assert_eq!(failures(jest), [&format!("seats › books: {assertion}"), "pays: TypeError: card is undefined"]);
        assert!(read(maven).has_failed && read(jest).has_failed && read(jest).skipped == 1);
    }

    #[test]
    fn other_output_of_maven_and_jest_is_no_failure() {
        for passed in [
            "[WARNING] Flakes:\n[WARNING] a.T.b\n[ERROR]   Run 1: T.b:3 late\n[WARNING] Tests run: 1, Failures: 0, Errors: 0, Skipped: 0, Flakes: 1",
            "[ERROR] Errors:\n[ERROR]   the.application logs this\n[INFO] Tests run: 1, Failures: 0, Errors: 0, Skipped: 0",
            "● nginx.service - a web server\n  Loaded: loaded\nTests:       1 passed, 1 total",
        ] {
            assert!(read(passed).has_passed && !read(passed).shows_failure(), "{passed}");
        }
        for empty in ["[INFO] Tests run: 2, Failures: 0, Errors: 0, Skipped: 2", "Tests:       2 skipped, 2 total"] {
            assert!(read(empty).has_run_nothing(), "{empty}");
        }
    }

    #[test]
    fn a_failure_outside_the_tests_is_seen_without_the_exit_code() {
        for output in [
            "Test Suites: 1 failed, 1 passed, 2 total\nTests:       3 passed, 3 total",
            " Test Files  1 failed (1)\n      Tests  no tests",
            "> Task :compileJava FAILED\nBUILD FAILED in 1s",
            "[INFO] BUILD FAILURE",
            "# pass 1\n# fail 1",
            r#"level=error msg="thresholds on metrics 'checks' have been crossed""#,
        ] {
            assert!(read(output).has_failed || read(output).has_failed_build, "{output}");
        }
    }

    #[test]
    fn a_failure_shows_before_the_closing_line() {
        for (output, shows_failure) in
            [("a.py .F", true), ("..E", true), ("test_a (x.A) ... FAIL", true), ("a.py .s", false)]
        {
            assert_eq!(read(output).shows_failure(), shows_failure, "{output}");
        }
    }

    #[test]
    fn an_interrupted_package_of_go_is_no_failed_test() {
        let failed = "FAIL\tshop/a\t4.086s\n";
        let interrupted = format!("signal: interrupt\n{failed}");
        assert!(!read(&interrupted.repeat(2)).shows_failure());
        assert!(read(&format!("{failed}{interrupted}")).shows_failure());
        assert!(read(&format!("--- FAIL: TestA (0.00s)\n{interrupted}")).shows_failure());
    }

    #[test]
    fn failed_checks_of_k6_are_seen_in_each_format() {
        for (line, has_failed) in [
            ("checks_failed......: 0.00% 1 out of 90000", true),
            ("checks_failed......: 0.00% 0 out of 2", false),
            ("checks.....: 50.00% 1 out of 2", true),
            ("checks.....: 100.00% 2 out of 2", false),
            ("checks.....: 50.00% ✓ 1   ✗ 1", true),
            // A threshold of the script allows these failures.
            ("✓ checks.....: 50.00% ✓ 1   ✗ 1", false),
            ("checks\n✓ 'rate>0.4' rate=50.00%\nchecks_failed......: 50.00% 1 out of 2", false),
            ("checks.....: 100.00% ✓ 2   ✗ 0", false),
        ] {
            assert_eq!(read(line).failed_checks.is_some(), has_failed, "{line}");
        }
    }
}
