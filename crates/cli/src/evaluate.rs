//! `assize evaluate`: measures which planted bugs or patches the cases of a suite catch.

use std::path::PathBuf;

use clap::Args;
use experiments::suite::evaluate::{Evaluation, Evaluator};
use experiments::suite::{CaseRecord, Progress, Suite, show_seconds};
use terminal::exit::{CliResult, Exit};
use terminal::output::printable;

use crate::suite::CaseOptions;
use crate::suite::cli_error;
use crate::suite::progress::ProgressView;

pub const HELP: &str = "\
Runs each case on unchanged code to find those that are flaky, and the others against each bug. Without `--patch`, the \
bugs are those that can be planted in the reference protocols. Patches are applied and built in a temporary copy of \
your repository, never in your working tree.

The exit code is 1 if fewer bugs are caught than `--fail-under` wants, and otherwise 2 if a case is flaky or broken.

Examples:
  assize evaluate raft-kv --bug stale-read --bug lost-write
  assize evaluate suites/raft.toml --first
  assize evaluate suite.toml --patch bugs/ --build 'make server'";

/// Options of `evaluate`.
#[derive(Args, Debug, Clone)]
pub struct EvaluateOptions {
    #[command(flatten)]
    cases: CaseOptions,
    /// Plant only this bug (`assize list systems`); can be repeated
    #[arg(long, value_name = "NAME", conflicts_with = "patch")]
    bug: Vec<String>,
    /// A patch that puts a bug into your system, or a folder of `.patch` and `.diff` files; can be
    /// repeated
    #[arg(long, value_name = "PATH")]
    patch: Vec<PathBuf>,
    /// The shell command that builds your system, unchanged and after each patch
    #[arg(long, value_name = "COMMAND", requires = "patch")]
    build: Option<String>,
    /// How often each case runs on unchanged code
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Run no further case against a bug that is caught
    #[arg(long)]
    first: bool,
    /// The share of the bugs that must be caught
    #[arg(long, value_name = "SHARE", default_value = "100%", value_parser = base::units::parse_share)]
    fail_under: f64,
}

pub fn command(options: &EvaluateOptions) -> CliResult {
    let suite = Suite::read(&options.cases.file).map_err(cli_error)?;
    suite.warnings().iter().for_each(|warning| eprintln!("warning: {warning}"));
    let selection = options.cases.selection();
    let pool = options.cases.pool()?;
    let mut evaluator = Evaluator::new(&suite, &selection, &pool, &options.cases.runs).map_err(cli_error)?;
    evaluator.rounds = options.rounds;
    evaluator.first_only = options.first;
    let mut view = ProgressView::new(trial_line);
    let mut report = |progress: Progress<'_>| view.show(&progress);
    let evaluation = match options.patch.as_slice() {
        [] => evaluator.planted_bugs(&suite, &options.bug, &mut report),
        patches => evaluator.patches(&suite, patches, options.build.as_deref(), &mut report),
    };
    drop(view);
    // An evaluation that was refused leaves no empty folder.
    let _ = std::fs::remove_dir(evaluator.folder());
    let evaluation = evaluation.map_err(cli_error)?;
    summarize(&evaluation);
    println!("report  {}", runner::folder::short_path(&evaluator.folder().join("report.html")));
    let (caught, all) = evaluation.score();
    let stable = evaluation.cases.iter().filter(|case| case.is_stable()).count();
    Ok(match caught as f64 / all as f64 {
        _ if all == 0 || stable == 0 => Exit::Unknown,
        share if share + 1e-9 < options.fail_under => Exit::Invalid,
        _ if stable < evaluation.cases.len() => Exit::Unknown,
        _ => Exit::Success,
    })
}

/// Formats a finished case without colour, since a failure here means that a bug was caught.
fn trial_line(case: &CaseRecord, counter: &str) -> String {
    let time = case.seconds.map(show_seconds).unwrap_or_default();
    format!("{:>7} [{time:>6}] {counter}{}", case.status.name(), printable(&case.id))
}

fn summarize(evaluation: &Evaluation) {
    let width = evaluation.mutants.iter().map(|mutant| mutant.name.chars().count()).max().unwrap_or(0);
    println!("\n{:12} {:width$} {:>8}  first caught by", "", "bug", "after");
    for mutant in &evaluation.mutants {
        let after = mutant.first_catch().map(|(_, seconds)| show_seconds(seconds)).unwrap_or_default();
        let line = format!("{:12} {:width$} {after:>8}  {}", mutant.status().name(), mutant.name, mutant.explanation());
        println!("{}", console::truncate_str(&printable(line.trim_end()), terminal::view::width().max(120), "…"));
    }
    println!();
    for (id, problem) in evaluation.cases.iter().filter_map(|case| Some((&case.id, case.problem()?))) {
        println!("{}", printable(&format!("On unchanged code, {id} is {problem}")));
    }
    if !evaluation.idle_cases().is_empty() {
        println!("{}:", evaluation.idle_heading());
        evaluation.idle_cases().iter().for_each(|id| println!("  {}", printable(id)));
    }
    println!("{}; {}", evaluation.headline(), evaluation.duration());
}
