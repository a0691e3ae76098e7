//! Lists and runs tests with nextest, which gives each a process of its own and ends one that hangs.
//!
//! It is told where the test programs are, so that it does not wait for cargo's lock on the build folder.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::tiers::{Test, list_tests};
use crate::tools::NEXTEST;
use crate::{command, error_at, output, read, read_json, root, skips, write};

const PROGRAMS: &str = "target/nextest/programs.json";
const PACKAGES: &str = "target/nextest/packages.json";

pub(crate) struct Nextest {
    program: String,
    /// All tests of the workspace, without the doctests.
    pub tests: Vec<Test>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct TestResult {
    pub program: String,
    pub name: String,
    pub has_passed: bool,
    pub seconds: f64,
}

impl Nextest {
    /// Installs nextest if necessary, and builds what `cargo test` builds.
    pub(crate) fn list() -> Result<Nextest, String> {
        let program = if testkit::on_path("cargo-nextest") { "cargo-nextest".into() } else { NEXTEST.install()? };
        let mut list = command(&program);
        list.args(["nextest", "list", "--list-type=binaries-only", "--message-format=json"]).stderr(Stdio::inherit());
        write(&root().join(PROGRAMS), &crate::json_output(&mut list)?.to_string())?;
        write(&root().join(PACKAGES), &output("cargo", &["metadata", "--format-version=1", "--no-deps"], &root())?)?;
        let programs = read_json(&root().join(PROGRAMS))?;
        let packages = read_json(&root().join(PACKAGES))?;
        let mut tests = Vec::new();
        for (id, test_program) in programs["rust-binaries"].as_object().into_iter().flatten() {
            let folder =
                package_folder(&packages, &test_program["package-id"]).ok_or(format!("{id} has no package"))?;
            tests.extend(list_tests(id, test_program["binary-path"].as_str().unwrap_or_default(), &folder)?);
        }
        Ok(Nextest { program, tests })
    }

    /// Runs these tests under a profile of `.config/nextest.toml`. After Ctrl-C some have no result.
    pub(crate) fn run(
        &self,
        profile: &str,
        tests: &[&Test],
        environment: &[(&str, String)],
    ) -> Result<Vec<TestResult>, String> {
        if tests.is_empty() {
            return Ok(Vec::new());
        }
        let report = root().join(format!("target/nextest/{profile}/junit.xml"));
        let _ = std::fs::remove_file(&report);
        let mut nextest = self.run_command(profile);
        nextest
            .args(tests.iter().map(|test| format!("--filterset=binary_id(={}) & test(={})", test.program, test.name)));
        let status = nextest.envs(environment.iter().cloned()).status();
        let status = status.map_err(|error| format!("nextest does not start: {error}"))?;
        let text = read(&report).map_err(|_| format!("nextest ended with {status}, and wrote no results"))?;
        parse_results(&text).map_err(|error| error_at(&report, &error))
    }

    fn run_command(&self, profile: &str) -> Command {
        let mut nextest = command(&self.program);
        nextest.args(["nextest", "run", "--profile", profile, "--run-ignored=all"]);
        nextest.args(["--binaries-metadata", PROGRAMS, "--cargo-metadata", PACKAGES]);
        // Two of them print at once.
        nextest.env("NEXTEST_HIDE_PROGRESS_BAR", "1").env("ASSIZE_SKIPPED", skips::file()).stdin(Stdio::null());
        nextest
    }
}

fn package_folder(metadata: &Value, id: &Value) -> Option<PathBuf> {
    let package = metadata["packages"].as_array()?.iter().find(|package| package["id"] == *id)?;
    Some(PathBuf::from(package["manifest_path"].as_str()?).parent()?.into())
}

fn parse_results(junit: &str) -> Result<Vec<TestResult>, roxmltree::Error> {
    let document = roxmltree::Document::parse(junit)?;
    let result = |case: roxmltree::Node<'_, '_>| TestResult {
        program: case.attribute("classname").unwrap_or_default().into(),
        name: case.attribute("name").unwrap_or_default().into(),
        has_passed: !case.children().any(|it| ["failure", "error", "skipped"].contains(&it.tag_name().name())),
        seconds: case.attribute("time").and_then(|time| time.parse().ok()).unwrap_or(0.0),
    };
    Ok(document.descendants().filter(|node| node.has_tag_name("testcase")).map(result).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_and_a_timeout_are_no_pass() {
        let junit = r#"<testsuites><testsuite name="one::cli">
            <testcase name="a::passes" classname="one::cli" time="1.5"><system-out>failure</system-out></testcase>
            <testcase name="a::fails" classname="one::cli" time="0.1"><failure type="test failure"/></testcase>
            <testcase name="a::hangs" classname="one::cli" time="480"><error type="test timeout"/></testcase>
        </testsuite></testsuites>"#;
        let results = parse_results(junit).unwrap();
        let passed =
            TestResult { program: "one::cli".into(), name: "a::passes".into(), has_passed: true, seconds: 1.5 };
        assert_eq!(results[0], passed);
        assert_eq!(Vec::from_iter(results.iter().map(|result| result.has_passed)), [true, false, false]);
    }
}
