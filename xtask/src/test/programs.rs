//! The test programs of the workspace. They are started directly, so that no lane waits for cargo's
//! lock on the build folder.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use super::checklist::{Checklist, NOT_RUN};
use super::results::{ProgramResults, parse_result, parse_seconds};
use super::times::Times;
use crate::{command, lines, output, root, skips, text};

const NO_COMMAND: &str =
    "nothing runs these; end each `ignore` with `: cargo xtask test` or `: cargo xtask accept NAME`";

/// When a test runs. The reason of its `#[ignore]` says so, in the form `WHY: COMMAND`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tier {
    /// Not ignored: `cargo test` runs it.
    First,
    /// It takes long, depends on the wall clock, or needs more than Rust, C and Python.
    Slow,
    /// It holds the lock of the tests that run whole systems, so such tests get one thread.
    Exclusive,
    /// A thread that waits a few milliseconds for a processor can fail it, so nothing runs beside it.
    Quiet,
    /// Too long for CI.
    Acceptance,
}

impl Tier {
    fn from_reason(reason: &str) -> Option<Tier> {
        match reason.rsplit_once(": ")? {
            ("one at a time", "cargo xtask test") => Some(Tier::Exclusive),
            ("needs idle processors", "cargo xtask test") => Some(Tier::Quiet),
            (_, "cargo xtask test") => Some(Tier::Slow),
            (_, command) if command.starts_with("cargo xtask accept ") => Some(Tier::Acceptance),
            _ => None,
        }
    }
}

pub struct TestProgram {
    /// Its main source file, which unlike the executable keeps its name from build to build.
    source: String,
    executable: String,
    /// The folder of its package, in which cargo would run it.
    folder: PathBuf,
    /// A test has no tier if the reason of its `#[ignore]` names no command.
    tests: Vec<(String, Option<Tier>)>,
}

/// Builds what `cargo test` builds.
pub fn build() -> Result<Vec<TestProgram>, String> {
    eprintln!("\n== cargo test --no-run");
    let mut cargo = command("cargo");
    cargo.args(["test", "--no-run", "--message-format=json-render-diagnostics"]).stderr(Stdio::inherit());
    let built = cargo.output().map_err(|error| format!("cargo does not start: {error}"))?;
    if !built.status.success() {
        return Err(format!("the build of the tests ended with {}", built.status));
    }
    let mut programs = Vec::new();
    for message in serde_json::Deserializer::from_slice(&built.stdout).into_iter::<Value>() {
        let message = message.map_err(|error| format!("cargo's output is not JSON: {error}"))?;
        if message["profile"]["test"] == true
            && let Some(executable) = message["executable"].as_str()
            && let Some(source) = message["target"]["src_path"].as_str().map(Path::new)
            && let Some(folder) = message["manifest_path"].as_str().and_then(|file| Path::new(file).parent())
        {
            let tests = list_tests(executable, folder)?;
            let source = text(source.strip_prefix(root()).unwrap_or(source));
            programs.push(TestProgram { source, executable: executable.into(), folder: folder.into(), tests });
        }
    }
    programs.sort_by(|a, b| a.executable.cmp(&b.executable));
    Ok(programs)
}

fn list_tests(executable: &str, folder: &Path) -> Result<Vec<(String, Option<Tier>)>, String> {
    let names = |arguments: &[&str]| -> Result<Vec<String>, String> {
        let list = output(executable, arguments, folder)?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
    };
    let ignored = names(&["--list", "--ignored"])?;
    let first_tier = names(&["--list"])?.into_iter().filter(|name| !ignored.contains(name));
    let mut tests: Vec<_> = first_tier.map(|name| (name, Some(Tier::First))).collect();
    if ignored.is_empty() {
        return Ok(tests);
    }
    // This runs nothing, and prints the reasons.
    let arguments: Vec<&str> = ["--exact"].into_iter().chain(ignored.iter().map(String::as_str)).collect();
    let reasons = output(executable, &arguments, folder)?;
    for name in ignored {
        let result = reasons.lines().filter_map(parse_result).find(|(test, _)| *test == name);
        let tier = result.and_then(|(_, result)| Tier::from_reason(result));
        tests.push((name, tier));
    }
    Ok(tests)
}

/// Takes the tests off the checklist that were renamed, removed or moved to an acceptance run since
/// it was made.
pub(super) fn drop_missing_tests(programs: &[TestProgram], checklist: &Checklist) {
    for (source, name) in checklist.tests() {
        let program = programs.iter().find(|program| program.source == source);
        if !program.is_some_and(|program| program.tests_for_ci().any(|test| test.0 == name)) {
            eprintln!("{source} no longer has the test `{name}`; if it was renamed, run it by its new name");
            checklist.remove(&source, &name);
        }
    }
}

impl TestProgram {
    /// Puts its tests on the checklist.
    pub(super) fn add_tests(&self, checklist: &Checklist) {
        for (name, tier) in self.tests_for_ci() {
            checklist.add(&self.source, name, if tier.is_some() { NOT_RUN } else { NO_COMMAND });
        }
    }

    /// Runs its tests of one tier that are on the checklist.
    pub(super) fn run(&self, tier: Tier, environment: &[(&str, String)], checklist: &Checklist, times: &Times) {
        let names = self.listed_tests(tier, checklist);
        if names.is_empty() {
            return;
        }
        let package = self.folder.strip_prefix(root()).unwrap_or(&self.folder).display();
        eprintln!("\n== {}", self.source);
        let mut command = command(&self.executable);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder).env("ASSIZE_SKIPPED", skips::file());
        command.envs(environment.iter().cloned());
        command.args(["--include-ignored", "--exact"]).args(&names);
        command.args(["-Zunstable-options", "--report-time"]).env("RUSTC_BOOTSTRAP", "1");
        if tier == Tier::Exclusive {
            command.arg("--test-threads=1");
        }
        let mut results = ProgramResults::new(checklist, &self.source, names);
        let status = lines::follow(command, |line| {
            results.read_line(line);
            if let Some((name, result)) = parse_result(line) {
                times.add_test(&format!("{package}  {name}"), parse_seconds(result).unwrap_or(0.0));
            }
        });
        results.finish(match status {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("the program ended with {status}")),
            Err(error) => Err(error),
        });
    }

    /// A reader for the output of a run that cargo has started.
    pub(super) fn results<'a>(&'a self, tier: Tier, checklist: &'a Checklist) -> ProgramResults<'a> {
        ProgramResults::new(checklist, &self.source, self.listed_tests(tier, checklist))
    }

    /// The name of the executable, with its hash.
    pub(super) fn file_name(&self) -> &str {
        self.executable.rsplit('/').next().unwrap_or_default()
    }

    fn tests_for_ci(&self) -> impl Iterator<Item = &(String, Option<Tier>)> {
        self.tests.iter().filter(|test| test.1 != Some(Tier::Acceptance))
    }

    fn listed_tests(&self, tier: Tier, checklist: &Checklist) -> Vec<&str> {
        let names = self.tests.iter().filter(|test| test.1 == Some(tier)).map(|test| test.0.as_str());
        names.filter(|name| checklist.has(&self.source, name)).collect()
    }

    /// A program with these tests in the first tier.
    #[cfg(test)]
    pub(super) fn example(executable: &str, tests: &[&str]) -> TestProgram {
        let tests = tests.iter().map(|name| (name.to_string(), Some(Tier::First))).collect();
        TestProgram { source: format!("{executable}.rs"), executable: executable.into(), folder: root(), tests }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_test_must_name_the_command_that_runs_it() {
        let tier = |line| parse_result(line).and_then(|(_, reason)| Tier::from_reason(reason));
        assert_eq!(tier("test a::b ... ignored, needs etcd: cargo xtask test"), Some(Tier::Slow));
        assert_eq!(tier("test a::b ... ignored, one at a time: cargo xtask test"), Some(Tier::Exclusive));
        assert_eq!(tier("test a::b ... ignored, takes minutes: cargo xtask accept truth"), Some(Tier::Acceptance));
        assert_eq!(tier("test a::b ... ignored, flaky"), None);
        assert_eq!(tier("test a::b ... ignored"), None);
    }
}
