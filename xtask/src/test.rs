//! `cargo xtask test`: what CI runs.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::{install, python, root, step};

/// Formats, lints and tests everything. With `with_install` nothing may be skipped; without it,
/// what is skipped is named.
pub fn run(with_install: bool) -> Result<(), String> {
    if with_install {
        install::install()?;
    }
    for (program, package) in install::missing() {
        eprintln!("missing: `{program}` (Debian package {package}); the tests that need it are skipped");
    }
    step("cargo", &["fmt", "--all", "--", "--check"], &[])?;
    python::lint(with_install)?;
    step("cargo", &["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"], &[])?;
    let skipped = root().join("target/skipped-tests");
    let _ = std::fs::remove_file(&skipped);
    let file = skipped.display().to_string();
    let environment = [("ASSIZE_SKIPPED", file.as_str()), ("ASSIZE_SKIP_NOTHING", if with_install { "1" } else { "" })];
    tests(&environment)?;
    // The tests have built it. `cargo run` would build another one, with other features.
    let binary = root().join("target/debug/assize").display().to_string();
    step(&binary, &["reference", "--check", "docs/reference"], &[])?;
    match std::fs::read_to_string(&skipped) {
        Ok(names) => eprintln!("\nskipped, for want of a program or privilege:\n{names}"),
        Err(_) => eprintln!("\nnothing was skipped"),
    }
    Ok(())
}

/// The tests that run whole systems: they mostly wait.
const SYSTEMS: &str = "cli";

/// Builds all tests, and runs those that mostly wait beside the others. Both calls choose from the
/// whole workspace: of another choice cargo would build the crates again, with other features.
fn tests(environment: &[(&str, &str)]) -> Result<(), String> {
    step("cargo", &of_workspace(&["--no-run"]), environment)?;
    let names = test_names()?;
    let others = names.iter().filter(|name| *name != SYSTEMS).flat_map(|name| ["--test", name]);
    let others: Vec<&str> = ["--lib", "--bins"].into_iter().chain(others).collect();
    std::thread::scope(|scope| {
        let systems = scope.spawn(|| step("cargo", &of_workspace(&["--test", SYSTEMS]), environment));
        let others = step("cargo", &of_workspace(&others), environment);
        let documentation = step("cargo", &of_workspace(&["--doc"]), environment);
        let systems = systems.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        systems.and(others).and(documentation)
    })
}

fn of_workspace<'a>(chosen: &[&'a str]) -> Vec<&'a str> {
    [&["test", "--workspace", "--quiet", "--no-fail-fast"], chosen].concat()
}

/// The names of all integration tests.
fn test_names() -> Result<BTreeSet<String>, String> {
    let mut command = Command::new("cargo");
    let output = command.args(["metadata", "--format-version=1", "--no-deps"]).current_dir(root()).output();
    let output = output.map_err(|error| format!("cargo does not start: {error}"))?;
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let targets = packages.flat_map(|package| package["targets"].as_array().into_iter().flatten());
    let tests = targets.filter(|target| target["kind"][0] == "test");
    Ok(tests.filter_map(|target| target["name"].as_str()).map(str::to_string).collect())
}

/// How many runs of each correct specimen must raise no alarm, if there is time.
const RUNS: u64 = 10_000;
/// All hunts together take no longer than this, however many specimens there are.
const HUNTS: Duration = Duration::from_secs(90);
/// A specimen that got fewer runs than this was hardly looked at.
const FEW: u64 = 2_000;

/// Hunts in every correct specimen of the registry, with the release binary: in the profile of
/// tests it would take several times as long. An alarm fails it, and leaves its story in `runs/`.
///
/// Not a part of the tests, whose random runs of each protocol are fewer: the release binary alone
/// takes minutes to build.
pub fn hunt() -> Result<(), String> {
    step("cargo", &["build", "--release", "--quiet", "-p", "assize"], &[])?;
    let specimens = specimens()?;
    let began = Instant::now();
    for (place, specimen) in specimens.iter().enumerate() {
        // What one leaves of its share goes to those that follow.
        let share = HUNTS.saturating_sub(began.elapsed()) / (specimens.len() - place) as u32;
        hunt_in(specimen, share)?;
    }
    Ok(())
}

/// The names in `assize list specimens`: two spaces in front, and what it is behind.
fn specimens() -> Result<Vec<String>, String> {
    let listed = assize(&["list", "specimens"])?;
    let name = |line: &str| Some(line.strip_prefix("  ")?.split(' ').next()?.to_string());
    let names: Vec<String> = listed.lines().filter_map(name).filter(|name| !name.is_empty()).collect();
    if names.is_empty() { Err(format!("`assize list specimens` names none: {listed}")) } else { Ok(names) }
}

/// Says how many runs there were, and if they were too few to mean much.
fn hunt_in(specimen: &str, share: Duration) -> Result<(), String> {
    let (runs, time) = (RUNS.to_string(), format!("{}ms", share.as_millis().max(1)));
    eprintln!("\n== assize sim {specimen} --runs {runs} --for {time} --whole");
    let told = assize(&["sim", specimen, "--runs", &runs, "--for", &time, "--whole", "--json"])?;
    let told: serde_json::Value =
        serde_json::from_str(&told).map_err(|error| format!("{specimen}: {error}: {told}"))?;
    if told["verdict"] != "valid" {
        return Err(format!("{specimen} is {}: {}; its story is in `runs/`", told["verdict"], told["found"]));
    }
    let done = told["runs"].as_u64().unwrap_or(0);
    eprintln!("{specimen}: {done} runs without an alarm");
    if done < FEW {
        eprintln!("{specimen}: TOO FEW RUNS, {done} of {RUNS} in {time}: this says little; give HUNTS more time");
    }
    Ok(())
}

/// What the release binary prints. An exit code that says `invalid` or `unknown` is no failure of
/// it.
fn assize(arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(root().join("target/release/assize"));
    let output = command.args(arguments).current_dir(root()).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("assize does not start: {error}"))?;
    match output.status.code() {
        Some(0..=2) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        _ => Err(format!("`assize {}` ended with {}", arguments.join(" "), output.status)),
    }
}
