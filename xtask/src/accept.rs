//! `cargo xtask accept [NAME...] [--times N]`: the acceptance runs that test the promises of the
//! README and are too long for CI. `load/capacity` names one part of a step.
//!
//! Runs that only compare verdicts and metrics are the suites of `suites/accept`. The steps here
//! build something, compare with another program or write a table. Each prints a line per run, and
//! then whether its promise holds. Everything is run with the release binary (or the one that
//! `ASSIZE_BINARY` names), in folders below `target/accept`. Latencies, and with them `trusted`,
//! need an otherwise idle machine.

use std::fmt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::docker::Docker;
use crate::test::nextest::Nextest;
use crate::test::tiers::{Test, Tier};
use crate::{error_at, output, read_json, root, step};

mod agents;
mod arm64;
mod choice;
mod docker;
mod drivers;
mod files;
mod fixes;
mod kill;
mod load;
mod mapreduce;
mod products;
mod protocols;
mod python;

/// A promise, and the function that tests it.
struct Step {
    name: &'static str,
    promise: &'static str,
    /// The default for `--times`.
    runs: u64,
    run: fn(&mut Acceptance) -> Result<(), String>,
}

const STEPS: &[Step] = &[
    Step {
        name: "rustdoc",
        promise: "the documentation of the crates builds without a warning",
        runs: 1,
        run: rustdoc,
    },
    Step {
        name: "outside",
        promise: "the Rust examples outside the workspace compile, and pass their tests",
        runs: 1,
        run: outside,
    },
    Step {
        name: "long-tests",
        promise: "all long tests pass, of which `.ci/run` draws only some",
        runs: 1,
        run: |acceptance| {
            let docker = Docker::provide()?;
            run_tests(acceptance, "slow", &|test| test.tier == Tier::Long, &docker.environment)
        },
    },
    Step {
        name: "docker",
        promise: "the tests with Docker pass on the engine of Debian's stable release, with the containerd store",
        runs: 1,
        run: docker::run,
    },
    Step {
        name: "kill",
        promise: "kill -9 at random moments: the history is valid and has 99 % of what was answered, and nothing is left behind",
        runs: DEFAULT_RUNS,
        run: kill::run,
    },
    Step {
        name: "interrupts",
        promise: "after each signal, in each phase and on each testbed, all outputs show one verdict",
        runs: 1,
        run: |acceptance| ignored_tests("interrupts", acceptance),
    },
    Step {
        name: "faults",
        promise: "probes inside the nodes observe the same for a fault on each testbed, with each form of target",
        runs: 1,
        run: |acceptance| ignored_tests("fault_table", acceptance),
    },
    Step {
        name: "tutorials",
        promise: "the commands of the long tutorials work in an empty folder, and print what the pages show",
        runs: 1,
        run: |acceptance| ignored_tests("tutorials", acceptance),
    },
    Step {
        name: "twins",
        promise: "with every pair of commands and variations, no broken system gets exit code 0, and no correct twin gets 1",
        runs: 1,
        run: twins,
    },
    Step {
        name: "truth",
        promise: "recorder, checker and load engine agree with the truth at full length",
        runs: DEFAULT_RUNS,
        run: truth,
    },
    Step {
        name: "checkers",
        promise: "each checker agrees with brute force on a million random histories, or for two CPU-minutes",
        runs: 1,
        run: checkers,
    },
    Step {
        name: "own-models",
        promise: "a register and a queue in Python give the verdicts of the built-in checkers on 1 000 histories",
        runs: 1,
        run: |acceptance| ignored_tests("own_models", acceptance),
    },
    Step {
        name: "bench",
        promise: "our store acknowledges more puts than etcd, three nodes each, both durable",
        runs: DEFAULT_RUNS,
        run: bench,
    },
    Step {
        name: "build",
        promise: "a cold release build costs at most 500 CPU-seconds",
        runs: DEFAULT_RUNS,
        run: build,
    },
    Step {
        name: "products",
        promise: "each product is valid at its safest setting, and each known weakness is reproduced within two minutes",
        runs: 5,
        run: products::run,
    },
    Step {
        name: "kafka",
        promise: "each variant of Kafka fails and its control passes, searches find two of them, and a running cluster is left as it was",
        runs: 1,
        run: |acceptance| crate::kafka::install().and_then(|()| ignored_tests("kafka::", acceptance)),
    },
    Step {
        name: "kubernetes",
        promise: "on a cluster of two nodes, each fault works, a run can attach, and a killed run leaves nothing behind",
        runs: 1,
        run: |acceptance| crate::tools::KUBERNETES.install().and_then(|_| ignored_tests("kubernetes::", acceptance)),
    },
    Step {
        name: "outside-services",
        promise: "a double charge at an outside host is found in Node, Go and Java, and an idempotency key passes",
        runs: 1,
        run: |acceptance| ignored_tests("outside_services::node_go_and_java", acceptance),
    },
    Step {
        name: "fixes",
        promise: "of ten published fixes, at least eight are found within 60 CPU-seconds each when they are taken out of raft-rs",
        runs: 1,
        run: fixes::run,
    },
    Step {
        name: "protocols",
        promise: "each planted bug is found within 5 CPU-seconds, at the median",
        runs: 5,
        run: protocols::run,
    },
    Step {
        name: "mapreduce",
        promise: "MapReduce counts the words of 1 GB as Spark does",
        runs: 1,
        run: mapreduce::run,
    },
    Step {
        name: "load",
        promise: "the engine is cheap, and capacity, leaks and regressions are found where they are known",
        runs: DEFAULT_RUNS,
        run: load::run,
    },
    Step {
        name: "agents",
        promise: "a lost agent or controller leaves an honest verdict and nothing else, and skewed clocks raise no alarm",
        runs: DEFAULT_RUNS,
        run: agents::run,
    },
    Step {
        name: "drivers",
        promise: "the native drivers cost at most 1.25 times the CPU per operation of redis-benchmark and pgbench",
        runs: 5,
        run: drivers::run,
    },
    Step { name: "files", promise: "the workload `files` measures within 15 % of fio", runs: 5, run: files::run },
    Step {
        name: "history",
        promise: "a slowdown and a rare stale read are bisected, one build shows at most one change point, and 10 000 runs are listed in a second",
        runs: 1,
        run: |acceptance| ignored_tests("run_history", acceptance),
    },
    Step {
        name: "python",
        promise: "the wheel, installed outside the checkout, runs the default plan and checks histories",
        runs: 1,
        run: python::package,
    },
    Step {
        name: "localhost",
        promise: "a test command reaches the run's service at its published port, or the run names the port and stops",
        runs: 1,
        run: |acceptance| ignored_tests("a_published_port", acceptance),
    },
    Step {
        name: "pytest",
        promise: "with the installed wheel, each mistake of `checkout` fails one pytest test, the guide's lines in Go, Java and JavaScript work, and Toxiproxy's clients drive a run",
        runs: 1,
        run: python::plugin,
    },
    Step {
        name: "spark",
        promise: "Spark gives the verdicts of one machine, finds one stale read in 100 million operations, and survives the loss of an executor",
        runs: 1,
        run: python::spark,
    },
    Step {
        name: "arm64",
        promise: "in an emulated ARM64 machine the tracer's tests pass, a search finds its bug, and runs repeat, within 30 minutes",
        runs: 1,
        run: arm64::run,
    },
    Step {
        name: "emulator",
        promise: "under the user mode of QEMU, virtual time is refused with the reason",
        runs: 1,
        run: |acceptance| ignored_tests("an_emulator_is_refused", acceptance),
    },
    Step {
        name: "choice",
        promise: "the same plan over etcd, Raft, Paxos and PBFT: each keeps what it promises under each fault",
        runs: 1,
        run: choice::run,
    },
];

/// The steps that need no release build.
const WITHOUT_BINARY: [&str; 7] = ["api", "arm64", "checkers", "docker", "fixes", "long-tests", "outside"];

/// Names a binary to use instead of a release build of this checkout.
pub const BINARY_VARIABLE: &str = "ASSIZE_BINARY";

/// The number of runs that most promises are stated for.
const DEFAULT_RUNS: u64 = 20;

/// Runs the named acceptance runs, or all of them.
///
/// # Errors
/// If an argument is invalid or a promise is missed.
pub fn run(arguments: &[String]) -> Result<(), String> {
    let (names, runs) = parse(arguments)?;
    let is_chosen = |step: &str| names.is_empty() || names.iter().any(|name| step_of(name) == step);
    let parts_of = |step: &str| -> Vec<String> {
        names.iter().filter_map(|name| Some(name.strip_prefix(step)?.strip_prefix('/')?.into())).collect()
    };
    let needs_binary = names.is_empty() || names.iter().any(|name| !WITHOUT_BINARY.contains(&step_of(name)));
    if needs_binary {
        build_binary()?;
    }
    let mut lines = Vec::new();
    for name in suites().iter().filter(|name| is_chosen(name)) {
        let holds = run_suite(name, &parts_of(name), runs);
        lines.push((format!("accept {name}: {}", if holds { "holds" } else { "MISSED" }), holds));
    }
    for step in STEPS.iter().filter(|step| is_chosen(step.name)) {
        let parts = parts_of(step.name);
        let mut acceptance = Acceptance { name: step.name, parts, runs: runs.unwrap_or(step.runs), misses: Vec::new() };
        eprintln!("\n== accept {}: {}", step.name, step.promise);
        let began = Instant::now();
        if let Err(error) = (step.run)(&mut acceptance) {
            acceptance.miss(error);
        }
        lines.push((acceptance.to_string(), acceptance.misses.is_empty()));
        eprintln!("{acceptance} ({:.0} s)", began.elapsed().as_secs_f64());
    }
    eprintln!();
    lines.iter().for_each(|(line, _)| eprintln!("{line}"));
    let missed = lines.iter().filter(|(_, good)| !good).count();
    if missed == 0 { Ok(()) } else { Err(format!("{missed} of {} promises are missed", lines.len())) }
}

/// The names of the suites in `suites/accept`.
fn suites() -> Vec<String> {
    let files = std::fs::read_dir(root().join("suites/accept")).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".toml")?.into())).collect();
    names.sort();
    names
}

/// Runs a suite, and returns whether all its cases passed.
fn run_suite(name: &str, filters: &[String], times: Option<u64>) -> bool {
    eprintln!("\n== accept {name}");
    let mut command = assize();
    if name == "hosts" {
        let program = command.get_program().to_owned();
        command = Command::new(root().join("examples/hosts/with-hosts"));
        command.arg("5").arg(program).current_dir(root()).stdin(Stdio::null());
    }
    command.args(["suite", &format!("suites/accept/{name}.toml"), "--runs", "target/accept/runs"]).args(filters);
    command.args(times.map(|times| format!("--times={times}"))).status().is_ok_and(|status| status.success())
}

/// Whether there is an acceptance run of this name.
pub(crate) fn exists(name: &str) -> bool {
    known_names().iter().any(|known| known == step_of(name))
}

fn known_names() -> Vec<String> {
    suites().into_iter().chain(STEPS.iter().map(|step| step.name.into())).collect()
}

/// The step in a `STEP/PART` name: `load` for `load/capacity`.
fn step_of(name: &str) -> &str {
    name.split('/').next().unwrap_or(name)
}

/// Parses the arguments into step names and the value of `--times`.
fn parse(arguments: &[String]) -> Result<(Vec<&str>, Option<u64>), String> {
    let mut names = Vec::new();
    let mut runs = None;
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        if argument == "--times" {
            let number = rest.next().and_then(|text| text.parse().ok()).filter(|runs| *runs > 0);
            runs = Some(number.ok_or("`--times` needs a number of at least 1")?);
        } else if exists(argument) {
            names.push(argument.as_str());
        } else {
            return Err(format!("there is no acceptance run `{argument}`; known: {}", known_names().join(", ")));
        }
    }
    Ok((names, runs))
}

/// The settings of a running step, and its failures so far.
struct Acceptance {
    name: &'static str,
    /// The parts of the step to run; empty means all.
    parts: Vec<String>,
    runs: u64,
    misses: Vec<String>,
}

impl Acceptance {
    fn miss(&mut self, what: impl Into<String>) {
        self.misses.push(what.into());
    }

    fn expect(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.miss(what());
        }
    }

    fn expect_valid(&mut self, what: &str, finished: &FinishedRun) {
        let verdict = finished.verdict();
        self.expect(verdict == "valid", || format!("{what} is {verdict}: {}", finished.reason()));
    }

    /// Runs cargo; a failure is a miss.
    fn expect_cargo(&mut self, arguments: &[&str], environment: &[(&str, &str)]) {
        self.misses.extend(step("cargo", arguments, environment).err());
    }

    /// How many runs may fail: one in twenty, rounded down.
    fn allowed_misses(&self) -> u64 {
        self.runs / DEFAULT_RUNS
    }

    /// Creates an empty working folder for this step.
    fn folder(&self, name: &str) -> Result<PathBuf, String> {
        let folder = root().join("target/accept").join(self.name).join(name);
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).map_err(|error| error_at(&folder, &error))?;
        Ok(folder)
    }
}

impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.misses.is_empty() {
            write!(f, "accept {}: holds", self.name)
        } else {
            write!(f, "accept {}: MISSED: {}", self.name, self.misses.join("; "))
        }
    }
}

/// Builds the release binary, unless `ASSIZE_BINARY` names another.
pub fn build_binary() -> Result<(), String> {
    if std::env::var_os(BINARY_VARIABLE).is_some() {
        return Ok(());
    }
    step("cargo", &["build", "--release", "--quiet", "--package", "assize"], &[])
}

/// The release binary.
pub fn assize() -> Command {
    let mut command =
        Command::new(root().join(std::env::var_os(BINARY_VARIABLE).unwrap_or("target/release/assize".into())));
    command.current_dir(root()).stdin(Stdio::null());
    command.env("KAFKA_HOME", std::env::var_os("KAFKA_HOME").unwrap_or(crate::kafka::home().into()));
    command
}

/// A run that ended with a verdict.
struct FinishedRun {
    seconds: f64,
    results: Value,
}

impl FinishedRun {
    /// Runs a built-in plan into `runs`.
    fn from_plan(plan: &str, seed: u64, set: &[&str], runs: &PathBuf) -> Result<FinishedRun, String> {
        let began = Instant::now();
        let mut command = assize();
        command.args(["run", plan, "--quiet", "--seed", &seed.to_string(), "--runs"]).arg(runs);
        command.args(set.iter().flat_map(|set| ["--set", set]));
        let output = command.output().map_err(|error| format!("assize does not start: {error}"))?;
        let seconds = began.elapsed().as_secs_f64();
        if output.status.code().is_none_or(|code| code > 2) {
            let message = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{plan} seed {seed} ended with {}: {}", output.status, message.trim()));
        }
        Ok(FinishedRun { seconds, results: read_json(&runs.join("latest/results.json"))? })
    }

    fn verdict(&self) -> &str {
        self.results["verdict"].as_str().unwrap_or("none")
    }

    fn count(&self, pointer: &str) -> u64 {
        self.results.pointer(pointer).and_then(Value::as_u64).unwrap_or(0)
    }

    fn operations(&self) -> u64 {
        ["ok", "fail", "info"].iter().map(|outcome| self.count(&format!("/operations/{outcome}"))).sum()
    }

    fn reason(&self) -> &str {
        self.results["reasons"][0].as_str().unwrap_or_default()
    }
}

fn rustdoc(acceptance: &mut Acceptance) -> Result<(), String> {
    acceptance.expect_cargo(&["doc", "--quiet", "--workspace", "--no-deps"], &[("RUSTDOCFLAGS", "-D warnings")]);
    Ok(())
}

/// Builds every package that is a workspace of its own, and runs its tests.
fn outside(acceptance: &mut Acceptance) -> Result<(), String> {
    let manifests = output("git", &["grep", "-l", r"^\[workspace\]", "--", "*/Cargo.toml"], &root())?;
    // One target folder, so that they share our crates. Their tests are short, so nothing is optimised.
    let environment = [
        ("CARGO_TARGET_DIR", "target/outside"),
        ("CARGO_PROFILE_DEV_OPT_LEVEL", "0"),
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
    ];
    for manifest in manifests.lines() {
        let has_tests = root().join(manifest).with_file_name("tests").is_dir();
        let command = if has_tests { "test" } else { "build" };
        let arguments = [command, "--quiet", "--locked", "--all-targets", "--manifest-path", manifest];
        acceptance.expect_cargo(&arguments, &environment);
    }
    Ok(())
}

/// The ignored tests of the crates: the long forms of tests that CI runs shortened.
fn truth(acceptance: &mut Acceptance) -> Result<(), String> {
    for package in ["assize-history", "assize-check", "assize-load"] {
        let arguments = ["test", "--release", "--quiet", "--package", package, "--tests", "--", "--ignored"];
        acceptance.expect_cargo(&arguments, &[]);
    }
    Ok(())
}

/// The comparisons on random histories. `truth` has those on every small history.
fn checkers(acceptance: &mut Acceptance) -> Result<(), String> {
    let test = ["test", "--release", "--quiet", "--package", "assize-check", "--test", "checkers", "--"];
    let names = ["agree", "staleness_is_the", "two_atomicity_is_what", "--skip", "every_"];
    let arguments = [&test[..], &names, &["--include-ignored", "--nocapture"]].concat();
    acceptance.expect_cargo(&arguments, &[("ASSIZE_HISTORIES", "1000000")]);
    let judge = ["test", "--release", "--quiet", "--package", "assize-api", "--lib", "--", "brute_force"];
    acceptance.expect_cargo(&judge, &[("ASSIZE_APPLICATIONS", "20000")]);
    Ok(())
}

/// Runs the long end-to-end tests of a module.
fn ignored_tests(module: &str, acceptance: &mut Acceptance) -> Result<(), String> {
    let test = ["test", "--release", "--quiet", "--package", "assize", "--test", "cli"];
    acceptance.expect_cargo(&[&test[..], &[module, "--", "--ignored", "--nocapture"]].concat(), &[]);
    Ok(())
}

fn twins(acceptance: &mut Acceptance) -> Result<(), String> {
    let binary = assize().get_program().to_string_lossy().into_owned();
    let environment = [(BINARY_VARIABLE, &*binary), ("PYTHONPATH", "suites")];
    acceptance.misses.extend(step("python3", &["-B", "-m", "twins"], &environment).err());
    Ok(())
}

/// Whether a test's `#[ignore]` names this acceptance run.
fn has_tier(test: &Test, name: &str) -> bool {
    test.tier == Tier::Acceptance(name.into())
}

/// Runs tests on the build of `cargo test`. A part of the step chooses those whose names contain it.
fn run_tests(
    acceptance: &mut Acceptance,
    profile: &str,
    is_chosen: &dyn Fn(&Test) -> bool,
    environment: &[(&str, String)],
) -> Result<(), String> {
    let nextest = Nextest::list()?;
    let mut tests = Vec::from_iter(nextest.tests.iter().filter(|test| is_chosen(test)));
    tests.retain(|test| acceptance.parts.is_empty() || acceptance.parts.iter().any(|part| test.name.contains(part)));
    acceptance.expect(!tests.is_empty(), || "there is no such test".into());
    let environment = [environment, &[("ASSIZE_SKIP_NOTHING", "1".into())]].concat();
    let results = nextest.run(profile, &tests, &environment)?;
    for test in tests {
        let has_passed = results.iter().any(|it| it.has_passed && it.program == test.program && it.name == test.name);
        acceptance.expect(has_passed, || format!("`{}` has not passed", test.name));
    }
    Ok(())
}

fn bench(acceptance: &mut Acceptance) -> Result<(), String> {
    let pairs = acceptance.runs.min(6);
    compare_with_raft(acceptance, "bench/etcd", pairs, &[])?;
    compare_with_raft(acceptance, "bench/etcd-grpc", pairs, &["phases.warmup=1s", "phases.load=4s"])
}

/// Compares a plan of etcd with our Raft, in `pairs` pairs of runs with the overrides in `set`.
fn compare_with_raft(acceptance: &mut Acceptance, etcd: &str, pairs: u64, set: &[&str]) -> Result<(), String> {
    let runs = acceptance.folder("runs")?;
    let pairs = pairs.to_string();
    let mut command = assize();
    command.args(["compare", etcd, "bench/raft-kv", "--json", "--times", &pairs, "--runs"]).arg(runs);
    command.args(set.iter().flat_map(|set| ["--set", set]));
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|error| format!("assize does not start: {error}"))?;
    let comparison: Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("`assize compare` ended with {} and printed no JSON", output.status))?;
    for figure in comparison["figures"].as_array().into_iter().flatten() {
        eprintln!("{:28} {}", figure["name"].as_str().unwrap_or_default(), figure["found"]);
    }
    let rate = comparison["figures"].as_array().into_iter().flatten().find(|figure| figure["name"] == "ok rate");
    let ratio = rate.and_then(|rate| rate["found"]["ratio"].as_f64()).ok_or("the comparison names no rate")?;
    acceptance.expect(output.status.success(), || format!("`assize compare` ended with {}", output.status));
    acceptance.expect(ratio > 1.0, || format!("our rate is {ratio:.2} times etcd's"));
    Ok(())
}

fn build(acceptance: &mut Acceptance) -> Result<(), String> {
    let folder = acceptance.folder("target")?.display().to_string();
    let before = children_cpu_seconds()?;
    step("cargo", &["build", "--release", "--quiet", "--package", "assize", "--target-dir", &folder], &[])?;
    let seconds = children_cpu_seconds()? - before;
    let _ = std::fs::remove_dir_all(folder);
    eprintln!("{seconds:.0} CPU-seconds");
    // About 430 on the machine of docs/measurements/performance.md; the rest is room for noise.
    acceptance.expect(seconds <= 500.0, || format!("the build took {seconds:.0} CPU-seconds"));
    Ok(())
}

/// CPU time of children that have ended: fields 16 and 17 of /proc/self/stat, in ticks of 10 ms (as
/// the kernel shows them everywhere).
fn children_cpu_seconds() -> Result<f64, String> {
    let stat = std::fs::read_to_string("/proc/self/stat").map_err(|error| format!("/proc/self/stat: {error}"))?;
    let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks: Vec<f64> = after_name.split_whitespace().skip(13).take(2).filter_map(|word| word.parse().ok()).collect();
    Ok(ticks.iter().sum::<f64>() / 100.0)
}
