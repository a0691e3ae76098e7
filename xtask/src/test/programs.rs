//! The test programs of the workspace. They are started directly, so that no lane waits for cargo's
//! lock on the build folder.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use super::times::Times;
use crate::{command, output, root, skips};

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
    executable: String,
    /// The folder of its package, in which cargo would run it.
    folder: PathBuf,
    tests: Vec<(String, Tier)>,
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
            && let Some(folder) = message["manifest_path"].as_str().and_then(|file| Path::new(file).parent())
        {
            let tests = list_tests(executable, folder)?;
            programs.push(TestProgram { executable: executable.into(), folder: folder.into(), tests });
        }
    }
    programs.sort_by(|a, b| a.executable.cmp(&b.executable));
    Ok(programs)
}

fn list_tests(executable: &str, folder: &Path) -> Result<Vec<(String, Tier)>, String> {
    let names = |arguments: &[&str]| -> Result<Vec<String>, String> {
        let list = output(executable, arguments, folder)?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
    };
    let ignored = names(&["--list", "--ignored"])?;
    let first_tier = names(&["--list"])?.into_iter().filter(|name| !ignored.contains(name));
    let mut tests: Vec<(String, Tier)> = first_tier.map(|name| (name, Tier::First)).collect();
    if ignored.is_empty() {
        return Ok(tests);
    }
    // This runs nothing, and prints the reasons.
    let arguments: Vec<&str> = ["--exact"].into_iter().chain(ignored.iter().map(String::as_str)).collect();
    let reasons = output(executable, &arguments, folder)?;
    for name in ignored {
        let result = reasons.lines().filter_map(parse_result).find(|(test, _)| *test == name);
        let tier = result.and_then(|(_, result)| Tier::from_reason(result)).ok_or_else(|| {
            format!("nothing runs `{name}`: end its `ignore` with `: cargo xtask test` or `: cargo xtask accept NAME`")
        })?;
        tests.push((name, tier));
    }
    Ok(tests)
}

impl TestProgram {
    /// Runs its tests of one tier.
    pub fn run(&self, tier: Tier, times: &Times) -> Result<(), String> {
        let names: Vec<&String> = self.tests.iter().filter(|test| test.1 == tier).map(|test| &test.0).collect();
        if names.is_empty() {
            return Ok(());
        }
        let package = self.folder.strip_prefix(root()).unwrap_or(&self.folder).display();
        eprintln!("\n== {package}");
        let mut command = command(&self.executable);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder).env("ASSIZE_SKIPPED", skips::file());
        command.args(["--include-ignored", "--exact"]).args(names);
        command.args(["-Zunstable-options", "--report-time"]).env("RUSTC_BOOTSTRAP", "1");
        if tier == Tier::Exclusive {
            command.arg("--test-threads=1");
        }
        let mut child = command.stdout(Stdio::piped()).spawn().map_err(|error| format!("{package}: {error}"))?;
        let mut failed = Vec::new();
        for line in BufReader::new(child.stdout.take().expect("piped")).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            println!("{line}");
            let Some((name, result)) = parse_result(&line) else { continue };
            times.add_test(&format!("{package}  {name}"), parse_seconds(result).unwrap_or(0.0));
            if result.starts_with("FAILED") {
                failed.push(name.to_string());
            }
        }
        let status = child.wait().map_err(|error| format!("{package}: {error}"))?;
        if status.success() { Ok(()) } else { Err(format!("tests of {package} failed: {}", failed.join(", "))) }
    }
}

/// The name and the result in `test NAME ... RESULT`. The result of an ignored test is its reason.
fn parse_result(line: &str) -> Option<(&str, &str)> {
    let (name, result) = line.strip_prefix("test ")?.split_once(" ... ")?;
    Some((name, result.trim_start_matches("ignored, ")))
}

/// The time in `ok <1.500s>`.
fn parse_seconds(result: &str) -> Option<f64> {
    result.strip_suffix("s>")?.rsplit_once('<')?.1.parse().ok()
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
