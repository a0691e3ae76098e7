//! `cargo xtask test`: all tests and lints, on the build of `cargo test`.
//!
//! - [`checklist`]: what has not passed yet. It decides what runs, and `--failed` goes on with it.
//! - [`cargo_test`]: runs the README's command.
//! - [`nextest`]: runs the ignored tests, which [`tiers`] sorts.
//! - [`draw`]: which of the long tests a commit gets.
//! - [`unused`]: finds the tests that nothing runs.
//! - [`times`]: how long each step and each test took.

mod cargo_test;
mod checklist;
mod draw;
pub(crate) mod nextest;
pub(crate) mod tiers;
mod times;
mod unused;

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::thread::ScopedJoinHandle;
use std::time::Instant;

use crate::docker::Docker;
use crate::{all_errors, fuzz, install, javascript, kafka, output, python, root, site, skips, step, tools};
use checklist::{Checklist, FAILED, NOT_RUN, Settings};
use nextest::Nextest;
use tiers::{Test, Tier};
use times::Times;

/// The variables that a repeat takes from the first run: with another `CARGO_INCREMENTAL` it would
/// build everything again, and without `ASSIZE_SKIP_NOTHING` it could skip what has failed.
const VARIABLES: [&str; 2] = ["CARGO_INCREMENTAL", "ASSIZE_SKIP_NOTHING"];

const RUSTFMT: &str = "rustfmt";
const INSTALL: &str = "installing";
const DOCKER: &str = "starting Docker";
const BUILD: &str = "building";
const CARGO_TEST: &str = "cargo test";
/// Stands for all ignored tests, until their programs have told their names.
const IGNORED_TESTS: &str = "the ignored tests";
const DRAWN_TESTS: &str = "the long tests of this commit";
const LIST: &str = "listing the tests";
const UNUSED_TESTS: &str = "tests that nothing runs";
const PYTEST: &str = "tests of the pytest plugin";
const CLIPPY: &str = "clippy";

/// A lint's name and its function.
type Lint = (&'static str, fn(&Settings) -> Result<(), String>);

/// These need what [`TestRun::install`] brings.
const LINTS: [Lint; 3] = [
    ("ruff and mypy", |_| python::lint()),
    ("ESLint and TypeScript", |_| javascript::lint()),
    ("the site of the manual", |settings| site::check(settings.install)),
];

pub fn run(arguments: &[String]) -> Result<(), String> {
    let mut settings = Settings { install: false, environment: environment() };
    let mut cargo_test_first = false;
    for argument in arguments {
        match argument.as_str() {
            "--quick" => return quick(),
            "--failed" => return repeat(),
            "--install" => settings.install = true,
            "--cargo-test-first" => cargo_test_first = true,
            option => return Err(format!("`test` has no option `{option}`")),
        }
    }
    let checklist = Checklist::create(&checklist_file(), &settings)?;
    let steps = [RUSTFMT, CLIPPY, CARGO_TEST, IGNORED_TESTS, DRAWN_TESTS, UNUSED_TESTS, PYTEST];
    let steps = steps.into_iter().chain(LINTS.map(|(name, _)| name));
    steps.chain(settings.install.then_some(INSTALL)).for_each(|step| checklist.add_step(step));
    TestRun { settings, cargo_test_first, checklist, times: Times::default() }.run()
}

/// Formats and lints, and runs the unit tests: an answer in a few minutes on a warm tree.
fn quick() -> Result<(), String> {
    let tests = ["test", "--quiet", "--no-fail-fast", "--lib", "--bins", "--test", "layers", "--test", "links"];
    all_errors([rustfmt(), clippy(), step("cargo", &tests, &[])])
}

/// Runs what the last run has left on the checklist, with that run's settings.
fn repeat() -> Result<(), String> {
    let (checklist, settings) = Checklist::open(&checklist_file())?;
    if settings.environment != environment() {
        return Err(restart_with(&settings.environment));
    }
    TestRun { settings, cargo_test_first: false, checklist, times: Times::default() }.run()
}

fn checklist_file() -> PathBuf {
    root().join("target/failed-tests.jsonl")
}

fn environment() -> BTreeMap<String, String> {
    VARIABLES.iter().filter_map(|name| Some((name.to_string(), std::env::var(name).ok()?))).collect()
}

/// Replaces this process with one that has these [`VARIABLES`]. Returns only an error.
fn restart_with(environment: &BTreeMap<String, String>) -> String {
    let mut xtask = std::process::Command::new("/proc/self/exe");
    for name in VARIABLES {
        xtask.env_remove(name);
    }
    let error = xtask.envs(environment).args(["test", "--failed"]).exec();
    format!("xtask does not start again: {error}")
}

/// One pass over the checklist. No failure ends it early.
struct TestRun {
    settings: Settings,
    /// Whether `cargo test` runs before anything is installed.
    cargo_test_first: bool,
    checklist: Checklist,
    times: Times,
}

impl TestRun {
    fn run(self) -> Result<(), String> {
        skips::clear()?;
        self.times.step("all", || self.everything());
        self.times.print();
        skips::print();
        match self.checklist.summary() {
            None => {
                eprintln!("\nnothing has failed");
                Ok(())
            }
            Some(list) => Err(format!("these have not passed:\n\n{list}\nrepeat only them: cargo xtask test --failed")),
        }
    }

    fn everything(&self) {
        self.step(RUSTFMT, rustfmt);
        // Before the build, so that `sudo` asks for its password while the user is still there.
        if !self.cargo_test_first {
            self.install();
        }
        std::thread::scope(|scope| {
            // The build, `cargo test` and the installation leave a processor idle for minutes.
            let clippy = scope.spawn(|| {
                lower_priority();
                self.step(CLIPPY, clippy);
            });
            self.build_and_test(clippy);
        });
    }

    fn build_and_test(&self, clippy: ScopedJoinHandle<'_, ()>) {
        let is_built = self.build();
        if is_built {
            self.step_with_parts(CARGO_TEST, cargo_test::run);
        }
        if self.cargo_test_first {
            self.install();
        }
        let Some(nextest) = is_built.then(|| self.list_tests()).flatten() else { return self.lints() };
        self.step(UNUSED_TESTS, || unused::check(&nextest.tests));
        let docker = self.provide_docker();
        let run_tier = |name, tier, profile| self.run_tier(name, tier, profile, &nextest, &docker);
        // Three lanes, because most tests by the wall clock leave the processors idle.
        std::thread::scope(|scope| {
            scope.spawn(|| {
                run_tier("tests that run one at a time", Tier::Exclusive, "exclusive");
                self.step_with_parts(PYTEST, |tests| python::test_plugin(tests, &docker.environment));
            });
            scope.spawn(|| {
                self.run_long_tests(&nextest, &docker);
                self.lints();
            });
            run_tier("slow tests", Tier::Slow, "slow");
        });
        join(clippy);
        run_tier("tests that need idle processors", Tier::Idle, "idle");
    }

    fn install(&self) {
        let packages = || install::run().or_else(|why| skips::add("installing packages", &why));
        let kafka = || kafka::install().or_else(|why| skips::add("installing Kafka", &why));
        let kubernetes =
            || tools::KUBERNETES.install().map(drop).or_else(|why| skips::add("installing Kubernetes", &why));
        let mongodb = || tools::MONGODB.install().map(drop).or_else(|why| skips::add("installing MongoDB", &why));
        self.step(INSTALL, || all_errors([packages(), python::install(), kafka(), kubernetes(), mongodb()]));
    }

    /// Starts an engine only if we may change the machine.
    fn provide_docker(&self) -> Docker {
        let provided =
            if self.settings.install { self.times.step(DOCKER, Docker::provide) } else { Ok(Docker::default()) };
        self.checklist.end_step(DOCKER, provided.as_ref().map(drop).or_else(|why| skips::add(DOCKER, why)));
        provided.unwrap_or_default()
    }

    /// False if the build fails, or if no test is left to run.
    fn build(&self) -> bool {
        let steps = [BUILD, LIST, DOCKER, CARGO_TEST, IGNORED_TESTS, DRAWN_TESTS, UNUSED_TESTS, PYTEST];
        if !steps.iter().any(|step| self.checklist.has_step(step)) && self.checklist.tests().is_empty() {
            return false;
        }
        self.checklist.add_step(BUILD);
        self.step(BUILD, || step("cargo", &["test", "--no-run"], &[]));
        !self.checklist.has_step(BUILD)
    }

    /// Puts the ignored tests on the checklist, or takes those off it that no longer exist.
    fn list_tests(&self) -> Option<Nextest> {
        let listed = self.times.step(LIST, Nextest::list);
        self.checklist.end_step(LIST, listed.as_ref().map(drop).map_err(String::clone));
        let nextest = listed.ok()?;
        let tests = || nextest.tests.iter().filter(|test| test.tier.is_later());
        if self.checklist.has_step(IGNORED_TESTS) {
            let required = tests().filter(|test| test.tier != Tier::Long);
            required.for_each(|test| self.checklist.add_test(&test.program, &test.name, NOT_RUN));
            self.checklist.end_step(IGNORED_TESTS, Ok(()));
        }
        for (program, name) in self.checklist.tests() {
            if !tests().any(|test| test.program == program && test.name == name) {
                eprintln!("{program} no longer has the test `{name}`; if it was renamed, run it by its new name");
                self.checklist.remove_test(&program, &name);
            }
        }
        Some(nextest)
    }

    /// Repeats the long tests that have failed, or runs them in the order of the commit until their time is used up.
    fn run_long_tests(&self, nextest: &Nextest, docker: &Docker) {
        if !self.checklist.has_step(DRAWN_TESTS) {
            return self.run_tier(DRAWN_TESTS, Tier::Long, "long", nextest, docker);
        }
        self.step(DRAWN_TESTS, || {
            let began = Instant::now();
            let tests = draw::order(&nextest.tests, &draw::commit());
            for test in tests.iter().take_while(|_| began.elapsed() < draw::BUDGET) {
                eprintln!("drawn: cargo xtask accept long-tests/{}", test.name);
                self.checklist.add_test(&test.program, &test.name, NOT_RUN);
                self.run_tests(&[test], "long", nextest, docker);
            }
            Ok(())
        });
    }

    /// Runs the tests of one tier that are on the checklist.
    fn run_tier(&self, name: &str, tier: Tier, profile: &str, nextest: &Nextest, docker: &Docker) {
        let left = self.checklist.tests();
        let mut tests = Vec::from_iter(nextest.tests.iter().filter(|test| test.tier == tier));
        tests.retain(|test| left.iter().any(|(program, name)| *program == test.program && *name == test.name));
        self.times.step(name, || self.run_tests(&tests, profile, nextest, docker));
    }

    fn run_tests(&self, tests: &[&Test], profile: &str, nextest: &Nextest, docker: &Docker) {
        let results = nextest.run(profile, tests, &docker.environment);
        if let Err(error) = &results {
            tests.iter().for_each(|test| self.checklist.add_test(&test.program, &test.name, error));
        }
        for result in results.unwrap_or_default() {
            self.times.add_test(&format!("{}  {}", result.program, result.name), result.seconds);
            if result.has_passed {
                self.checklist.remove_test(&result.program, &result.name)
            } else {
                self.checklist.add_test(&result.program, &result.name, FAILED)
            }
        }
    }

    fn lints(&self) {
        lower_priority();
        for (name, lint) in LINTS {
            self.step(name, || lint(&self.settings));
        }
    }

    /// Runs a step if it is on the checklist.
    fn step(&self, name: &str, run: impl FnOnce() -> Result<(), String>) {
        if self.checklist.has_step(name) {
            self.checklist.end_step(name, self.times.step(name, run));
        }
    }

    /// Like [`Self::step`]. `run` gets the parts to run, or none for all, and returns those that fail.
    fn step_with_parts(&self, name: &str, run: impl FnOnce(&[String]) -> Result<Vec<String>, String>) {
        if let Some(parts) = self.checklist.parts(name) {
            self.checklist.end_step_with_parts(name, self.times.step(name, || run(&parts)));
        }
    }
}

/// From now on, this thread and its children take only the processor time that the tests leave.
fn lower_priority() {
    let _ = rustix::process::nice(19);
}

fn rustfmt() -> Result<(), String> {
    optional_cargo(&["fmt", "--all", "--", "--check"])
}

fn clippy() -> Result<(), String> {
    let everything = ["clippy", "--workspace", "--all-targets", fuzz::FEATURE, "--keep-going", "--quiet"];
    // In a folder of its own, it does not make the tests wait for cargo's lock.
    optional_cargo(&[&everything[..], &["--target-dir=target/clippy", "--", "-D", "warnings"]].concat())
}

/// Runs a subcommand of cargo that a minimal toolchain lacks.
fn optional_cargo(arguments: &[&str]) -> Result<(), String> {
    let subcommand = arguments[0];
    match output("cargo", &[subcommand, "--version"], &root()) {
        Ok(_) => step("cargo", arguments, &[]),
        Err(_) => skips::add(&format!("cargo {subcommand}"), "it is not installed"),
    }
}

pub fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
