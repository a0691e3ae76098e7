//! `cargo xtask test`: all tests and lints, on the build of `cargo test`.
//!
//! - [`programs`]: finds the test programs, sorts their tests into tiers, and runs them.
//! - [`times`]: how long each step and each test took.

mod programs;
mod times;

use std::thread::ScopedJoinHandle;

use crate::{fuzz, install, javascript, output, python, root, site, skips, step};
use programs::{TestProgram, Tier};
use times::Times;

struct Options {
    /// Whether to install what the tests and lints need.
    install: bool,
    /// Whether `cargo test` has run already, as in CI.
    only_rest: bool,
}

pub fn run(arguments: &[String]) -> Result<(), String> {
    let mut options = Options { install: false, only_rest: false };
    for argument in arguments {
        match argument.as_str() {
            "--quick" => return quick(),
            "--install" => options.install = true,
            "--rest" => options.only_rest = true,
            option => return Err(format!("`test` has no option `{option}`")),
        }
    }
    skips::clear()?;
    let times = Times::default();
    let tested = times.step("all", || everything(&options, &times));
    times.print();
    skips::print();
    tested
}

/// Formats and lints, and runs the unit tests: an answer in a few minutes on a warm tree.
fn quick() -> Result<(), String> {
    rustfmt()?;
    clippy()?;
    step("cargo", &["test", "--quiet", "--no-fail-fast", "--lib", "--bins", "--test", "layers", "--test", "links"], &[])
}

/// Tests and lints everything that can run here, and names the rest.
fn everything(options: &Options, times: &Times) -> Result<(), String> {
    let installer = if options.install { install::prepare() } else { Ok(None) };
    times.step("rustfmt", rustfmt)?;
    let install = || {
        let packages = installer.and_then(|command| command.map_or(Ok(()), install::run));
        packages.or_else(|why| skips::add("installing packages", &why))?;
        if options.install { python::install() } else { Ok(()) }
    };
    // The build needs none of the packages.
    let programs = std::thread::scope(|scope| {
        let installed = scope.spawn(|| times.step("installing", install));
        let programs = times.step("building", programs::build);
        join(installed).and(programs)
    })?;
    let quiet = times.step("tests that need idle processors", || run_tier(&programs, Tier::Quiet, times));
    // Three lanes, because most tests by the wall clock leave the processors idle.
    std::thread::scope(|scope| {
        let exclusive = scope.spawn(|| exclusive_tests(&programs, times));
        let lints = scope.spawn(|| lints(options, times));
        all_errors([quiet, parallel_tests(&programs, options, times), join(exclusive), join(lints)])
    })
}

fn exclusive_tests(programs: &[TestProgram], times: &Times) -> Result<(), String> {
    all_errors([
        times.step("tests that run one at a time", || run_tier(programs, Tier::Exclusive, times)),
        times.step("tests of the pytest plugin", python::test_plugin),
    ])
}

fn parallel_tests(programs: &[TestProgram], options: &Options, times: &Times) -> Result<(), String> {
    let mut results = Vec::new();
    if !options.only_rest {
        results.push(times.step("tests of `cargo test`", || run_tier(programs, Tier::First, times)));
    }
    results.push(times.step("slow tests", || run_tier(programs, Tier::Slow, times)));
    if !options.only_rest {
        results.push(times.step("doctests", || step("cargo", &["test", "--quiet", "--no-fail-fast", "--doc"], &[])));
    }
    all_errors(results)
}

fn run_tier(programs: &[TestProgram], tier: Tier, times: &Times) -> Result<(), String> {
    all_errors(programs.iter().map(|program| program.run(tier, times)))
}

fn lints(options: &Options, times: &Times) -> Result<(), String> {
    // This thread and its children take only the processor time that the tests leave.
    let _ = rustix::process::nice(19);
    all_errors([
        times.step("clippy", clippy),
        times.step("compiling the fuzz targets", fuzz::check),
        times.step("ruff and mypy", python::lint),
        times.step("ESLint and TypeScript", javascript::lint),
        times.step("the site of the manual", || site::check(options.install)),
    ])
}

fn rustfmt() -> Result<(), String> {
    optional_cargo(&["fmt", "--all", "--", "--check"])
}

fn clippy() -> Result<(), String> {
    optional_cargo(&["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"])
}

/// Runs a subcommand of cargo that a minimal toolchain lacks.
fn optional_cargo(arguments: &[&str]) -> Result<(), String> {
    let subcommand = arguments[0];
    match output("cargo", &[subcommand, "--version"], &root()) {
        Ok(_) => step("cargo", arguments, &[]),
        Err(_) => skips::add(&format!("cargo {subcommand}"), "it is not installed"),
    }
}

fn all_errors(results: impl IntoIterator<Item = Result<(), String>>) -> Result<(), String> {
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

pub fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
