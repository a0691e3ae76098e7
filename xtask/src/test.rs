//! `cargo xtask test`: all tests and lints, on the build of `cargo test`.
//!
//! - [`checklist`]: what has not passed yet. It decides what runs, and `--failed` goes on with it.
//! - [`programs`]: finds the test programs, sorts their tests into tiers, and runs them.
//! - [`results`]: reads the results from a test program's output.
//! - [`cargo_test`]: runs `cargo test` itself, and the doctests.
//! - [`times`]: how long each step and each test took.

mod cargo_test;
mod checklist;
mod programs;
mod results;
mod times;

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread::ScopedJoinHandle;

use crate::accept::api;
use crate::docker::{self, Engine};
use crate::{all_errors, fuzz, install, javascript, output, python, root, site, skips, step};
use checklist::{Checklist, Settings};
use programs::{TestProgram, Tier};
use times::Times;

/// The variables that a repeat takes from the first run: with another `CARGO_INCREMENTAL` it would
/// build everything again, and without `ASSIZE_SKIP_NOTHING` it could skip what has failed.
const VARIABLES: [&str; 2] = ["CARGO_INCREMENTAL", "ASSIZE_SKIP_NOTHING"];

const RUSTFMT: &str = "rustfmt";
const INSTALL: &str = "installing";
const ENGINE: &str = "starting Docker";
const BUILD: &str = "building";
/// Stands for all Rust tests, until a build has told their names.
const RUST_TESTS: &str = "the Rust tests";
const DOCTESTS: &str = "doctests";
const PYTEST: &str = "tests of the pytest plugin";

/// A lint's name and its function.
type Lint = (&'static str, fn(&Settings) -> Result<(), String>);

const LINTS: [Lint; 6] = [
    ("clippy", |_| clippy()),
    ("the public API", |_| api::stored::check()),
    ("compiling the fuzz targets", |_| fuzz::check()),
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
    let steps = [RUSTFMT, RUST_TESTS, DOCTESTS, PYTEST].into_iter().chain(LINTS.map(|(name, _)| name));
    steps.chain(settings.install.then_some(INSTALL)).for_each(|step| checklist.add_step(step));
    TestRun { settings, cargo_test_first, checklist, times: Times::default(), engine: OnceLock::new() }.run()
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
    TestRun { settings, cargo_test_first: false, checklist, times: Times::default(), engine: OnceLock::new() }.run()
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
    /// Whether `cargo test` itself runs the first tier and the doctests, before anything is installed.
    cargo_test_first: bool,
    checklist: Checklist,
    times: Times,
    /// Set if we have started one.
    engine: OnceLock<Engine>,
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
        let programs = self.build();
        if self.cargo_test_first {
            if let Some(programs) = &programs {
                self.times.step("cargo test", || cargo_test::run(programs, &self.checklist));
            }
            self.install();
        }
        let Some(programs) = programs else { return self.lints() };
        self.start_engine();
        self.run_tier("tests that need idle processors", &programs, Tier::Quiet);
        // Three lanes, because most tests by the wall clock leave the processors idle.
        std::thread::scope(|scope| {
            scope.spawn(|| self.exclusive_tests(&programs));
            scope.spawn(|| self.lints());
            self.parallel_tests(&programs);
        });
    }

    fn install(&self) {
        let packages = || install::run().or_else(|why| skips::add("installing packages", &why));
        self.step(INSTALL, || all_errors([packages(), python::install()]));
    }

    /// Starts a Docker engine if none answers, and if we may change the machine.
    fn start_engine(&self) {
        let mut result = Ok(());
        if self.settings.install && !docker::answers() {
            let started = self.times.step(ENGINE, Engine::start);
            result = started.map(|engine| drop(self.engine.set(engine))).or_else(|why| skips::add(ENGINE, &why));
        }
        self.checklist.end_step(ENGINE, result);
    }

    fn docker_environment(&self) -> Vec<(&'static str, String)> {
        self.engine.get().map(Engine::environment).unwrap_or_default()
    }

    /// `None` if the build fails, or if no test is left to run.
    fn build(&self) -> Option<Vec<TestProgram>> {
        let is_needed = [BUILD, RUST_TESTS, DOCTESTS, PYTEST].iter().any(|step| self.checklist.has_step(step));
        if !is_needed && !self.checklist.has_tests() {
            return None;
        }
        let built = self.times.step(BUILD, programs::build);
        self.checklist.end_step(BUILD, built.as_ref().map(|_| ()).map_err(String::clone));
        let programs = built.ok()?;
        if self.checklist.has_step(RUST_TESTS) {
            programs.iter().for_each(|program| program.add_tests(&self.checklist));
            self.checklist.end_step(RUST_TESTS, Ok(()));
        }
        programs::drop_missing_tests(&programs, &self.checklist);
        Some(programs)
    }

    fn exclusive_tests(&self, programs: &[TestProgram]) {
        self.run_tier("tests that run one at a time", programs, Tier::Exclusive);
        self.step_with_parts(PYTEST, |tests| python::test_plugin(tests, &self.docker_environment()));
    }

    fn parallel_tests(&self, programs: &[TestProgram]) {
        if !self.cargo_test_first {
            self.run_tier("tests of `cargo test`", programs, Tier::First);
        }
        self.run_tier("slow tests", programs, Tier::Slow);
        if !self.cargo_test_first {
            self.step_with_parts(DOCTESTS, cargo_test::run_doctests);
        }
    }

    fn lints(&self) {
        // This thread and its children take only the processor time that the tests leave.
        let _ = rustix::process::nice(19);
        for (name, lint) in LINTS {
            self.step(name, || lint(&self.settings));
        }
    }

    fn run_tier(&self, name: &str, programs: &[TestProgram], tier: Tier) {
        let environment = self.docker_environment();
        let run = |program: &TestProgram| program.run(tier, &environment, &self.checklist, &self.times);
        self.times.step(name, || programs.iter().for_each(run));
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

fn rustfmt() -> Result<(), String> {
    optional_cargo(&["fmt", "--all", "--", "--check"])
}

fn clippy() -> Result<(), String> {
    optional_cargo(&["clippy", "--workspace", "--all-targets", "--keep-going", "--quiet", "--", "-D", "warnings"])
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
