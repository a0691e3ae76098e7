//! `assize bisect`: reads the options, prints each tested commit, and names the first bad one.

use std::cell::RefCell;
use std::path::PathBuf;

use clap::Args;
use experiments::bisect::{BisectError, BisectEvent, Bisection};
use report::compare::CompareGate;
use run::{PlanSource, RunError};
use terminal::exit::{CliError, CliResult, Exit, stop_on_signals, usage};
use terminal::output::printable;

use crate::arguments::{Setting, setting};
use crate::status_line::StatusLine;

pub const HELP: &str = "\
Commits are checked out in a temporary worktree, and each gets the plan as it is now. The failure rate is measured on \
the bad revision, and decides how many runs a good commit must pass. A commit that cannot be built or run is skipped.

The exit code is 0 if the commit was found, and 2 if the runs do not decide.

Examples:
  assize bisect store.toml --good v1.4 --build 'cargo build --release'
  assize bisect suite.toml --case leader-kill --good HEAD~30 --build make
  assize bisect speed.toml --good v1.4 --build make --fail-if 'p50 > +10%'";

/// Options of `bisect`.
#[derive(Args, Debug)]
pub struct BisectOptions {
    /// The plan; with `--case`, the suite
    #[arg(value_name = "PLAN")]
    file: String,
    /// The id of a case of the suite
    #[arg(long, value_name = "ID")]
    case: Option<String>,
    /// A revision that does not have the problem
    #[arg(long, value_name = "REVISION")]
    good: String,
    /// A later revision that has it
    #[arg(long, value_name = "REVISION", default_value = "HEAD")]
    bad: String,
    /// A shell command that builds each commit, in the worktree's counterpart of the current folder
    #[arg(long, value_name = "COMMAND")]
    build: Option<String>,
    /// Search for a slowdown against the good revision, like `p50 > +10%` or `rate < -10%`; can be
    /// repeated. Name about half of the slowdown
    #[arg(long, value_name = "CHANGE", value_parser = CompareGate::parse, conflicts_with_all = ["signature", "confidence"])]
    fail_if: Vec<CompareGate>,
    /// Count only failures of this kind, or whose signature contains this [default: those of the bad
    /// revision]
    #[arg(long, value_name = "TEXT")]
    signature: Option<String>,
    /// How sure it must be that no intermittent failure was overlooked
    #[arg(long, value_name = "SHARE", default_value = "99%", value_parser = confidence)]
    confidence: f64,
    /// The most runs of one commit; with `--fail-if`, between 6 and 20
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    max_runs: u32,
    /// Give every commit this file as it is now, like a client script; can be repeated
    #[arg(long, value_name = "FILE")]
    copy: Vec<PathBuf>,
    /// Override a setting of the plan, like `phases.load=5s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Setting>,
    /// Run the test with the assize that the build makes, for protocols that are compiled into it
    #[arg(long, value_name = "PATH", requires = "build")]
    assize: Option<PathBuf>,
    /// Where run folders go; those of a bisection are kept in the subfolder `bisect`
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    runs: PathBuf,
}

pub fn command(options: BisectOptions) -> CliResult {
    if options.case.is_none() {
        let (name, text) = crate::run::plan_text(&options.file)?;
        let source = PlanSource { name: &name, text: &text, set: &options.set, seed: Some(1) };
        run::read_plan(&source).map_err(RunError::Plan)?;
    }
    let request = Bisection {
        assize: std::env::current_exe().map_err(|error| Exit::Unavailable.error(error))?,
        file: options.file,
        case: options.case,
        set: options.set,
        copy: options.copy,
        good: options.good,
        bad: options.bad,
        build: options.build,
        gates: options.fail_if,
        signature: options.signature,
        confidence: options.confidence,
        max_runs: options.max_runs,
        built_assize: options.assize,
        runs: options.runs,
    };
    let line = RefCell::new(StatusLine::new());
    let outcome = request.run(&stop_on_signals()?, &|event| show(&event, &mut line.borrow_mut()));
    drop(line);
    let outcome = outcome.map_err(cli_error)?;
    match (&outcome.suspects[..], &outcome.unconfirmed) {
        ([(hash, subject)], Some(reason)) => {
            println!("\nThe search ended at {hash}: {}", printable(subject));
            println!("That is not confirmed: {}", printable(reason));
            println!("Either the machine is too noisy, or several commits add up to the slowdown.");
            Ok(Exit::Unknown)
        }
        ([(hash, subject)], None) => {
            println!("\n{hash} is the first bad commit: {}", printable(subject));
            Ok(Exit::Success)
        }
        (suspects, _) => {
            println!("\nCommits were skipped, so the first bad commit is one of these:");
            suspects.iter().for_each(|(hash, subject)| println!("  {hash} {}", printable(subject)));
            Ok(Exit::Unknown)
        }
    }
}

fn show(event: &BisectEvent<'_>, line: &mut StatusLine) {
    match event {
        BisectEvent::Started { commits, folder } => {
            println!("{commits} commits; runs and build logs go to {}", runner::folder::short_path(folder));
        }
        BisectEvent::Working { commit, step } => line.show(|| format!("{step}: {}", printable(commit))),
        BisectEvent::Decided { commit, verdict, reason } => {
            line.clear();
            println!("{:4}  {}", verdict.name(), printable(commit));
            reason.lines().for_each(|text| println!("      {}", printable(text)));
        }
    }
}

fn confidence(text: &str) -> Result<f64, String> {
    let share = base::units::parse_share(text)?;
    if (0.5..1.0).contains(&share) { Ok(share) } else { Err("it must be at least 50% and below 100%".into()) }
}

fn cli_error(error: BisectError) -> CliError {
    let lines = |text: String| text.lines().map(printable).collect::<Vec<_>>().join("\n");
    match error {
        BisectError::Usage(text) => usage(lines(text)),
        BisectError::Unavailable(text) => Exit::Unavailable.error(lines(text)),
        BisectError::Inconclusive(text) => Exit::Unknown.error(lines(text)),
        _ => Exit::Interrupted.error("interrupted; the worktrees are removed"),
    }
}
