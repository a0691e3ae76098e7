//! `assize suite`: runs the cases of a suite file, or shows what would be run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use experiments::suite::{
    CaseRecord, CaseStatus, Execution, Job, PastExecutions, Pool, Selection, Shard, Suite, SuiteError, show_seconds,
};
use terminal::exit::{CliError, CliResult, Exit, exit_of, stop_on_signals, worse};
use terminal::output::printable;

use crate::arguments::{Setting, setting};

pub mod progress;

use progress::ProgressView;

pub const HELP: &str = "\
Simulated and virtual cases run in parallel, and the others alone. The folder runs/suites/latest gets report.html, \
junit.xml and summary.md, and coverage.html if the suite has a matrix. docs/guides/ci.md#run-many-plans-as-a-suite describes the file.

The exit code is 0 if every case ended as expected, 1 if one did not, and 2 if one is undecided. A case that cannot be \
run gives its own code, like 69.

Examples:
  assize suite suites/all.toml --dry-run
  assize suite suites/all.toml raft --skip-tag timed
  assize suite suites/all.toml --shard 2/5 --resume
  assize suite suites/all.toml --failed";

/// The options that `suite` and `evaluate` share.
#[derive(Args, Debug, Clone)]
pub struct CaseOptions {
    /// The suite file. A plan counts as a suite of one case
    #[arg(value_name = "SUITE")]
    pub file: PathBuf,
    /// Only cases whose id contains one of these
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// Filters and `--skip` are whole ids. A filter can then name any combination of a matrix
    #[arg(long)]
    exact: bool,
    /// Leave out cases whose id contains this; can be repeated
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,
    /// Only cases with this tag; if it is repeated, with any of them
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Leave out cases with this tag; can be repeated
    #[arg(long, value_name = "TAG")]
    skip_tag: Vec<String>,
    /// The first seed of the cases that have none of their own [default: 1]
    #[arg(long)]
    seed: Option<u64>,
    /// Run each case with N consecutive seeds, whatever its `times` says
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    times: Option<u32>,
    /// Override a setting of every plan, like `system.bin=./new`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Setting>,
    /// How many simulated and virtual cases run at once [default: one for each core]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Where run folders and reports go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// Options of `suite`.
#[derive(Args, Debug, Clone)]
pub struct SuiteOptions {
    #[command(flatten)]
    cases: CaseOptions,
    /// Run one of N parts that take about the same time, like `2/5`
    #[arg(long, value_name = "M/N")]
    shard: Option<Shard>,
    /// Only what has failed and has not passed since, with the seeds and overrides that it had
    #[arg(long)]
    failed: bool,
    /// Continue the same cases if they were killed or interrupted, with the `--set`, `--times` and
    /// `--seed` that they had; otherwise start anew
    #[arg(long)]
    resume: bool,
    /// Run nothing: show the timetable, and the packages that are needed
    #[arg(long)]
    dry_run: bool,
    /// Start no further case after the first that does not pass
    #[arg(long, short = 'x')]
    fail_fast: bool,
    /// Try a case that does not pass up to N more times, and call it flaky if it then does. A
    /// proven violation is not retried
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// Skip cases whose programs are not installed, which otherwise are errors
    #[arg(long)]
    skip_missing: bool,
}

impl CaseOptions {
    pub fn selection(&self) -> Selection {
        let mut selection = Selection::default();
        let options = self.clone();
        selection.filters = options.filters;
        selection.exact = options.exact;
        selection.skip = options.skip;
        selection.tags = options.tag;
        selection.skip_tags = options.skip_tag;
        selection.seed = options.seed;
        selection.times = options.times;
        selection.set = options.set;
        selection
    }

    fn workers(&self) -> usize {
        self.jobs.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from)
    }

    pub fn pool(&self) -> CliResult<Pool> {
        let program = std::env::current_exe().map_err(|error| Exit::Unavailable.error(error))?;
        Ok(Pool::new(program, self.workers(), stop_on_signals()?))
    }
}

pub fn command(options: &SuiteOptions) -> CliResult {
    let suite = Suite::read(&options.cases.file).map_err(cli_error)?;
    suite.warnings().iter().for_each(|warning| eprintln!("warning: {warning}"));
    let past = PastExecutions::from_suite(&options.cases.runs, &suite);
    let mut selection = options.cases.selection();
    selection.shard = options.shard;
    selection.retries = options.retries;
    for folder in past.damaged().iter().filter(|_| options.failed || options.resume) {
        eprintln!("warning: `{}` has a damaged `suite.json`, so its results are not known", folder.display());
    }
    let jobs = if options.failed {
        let Some(jobs) = failed_jobs(&suite, &selection, &past, options)? else { return Ok(Exit::Success) };
        jobs
    } else if options.resume {
        selection.resumed_jobs(&suite, &past).map_err(cli_error)?
    } else {
        selection.jobs(&suite).map_err(cli_error)?
    };
    if options.dry_run {
        dry_run(&jobs, &past, options.cases.workers());
        return Ok(Exit::Success);
    }
    execute(&suite, &jobs, &past, options)
}

/// The jobs of `--failed`, or `None` if there is nothing to run.
fn failed_jobs(
    suite: &Suite,
    selection: &Selection,
    past: &PastExecutions,
    options: &SuiteOptions,
) -> CliResult<Option<Vec<Job>>> {
    if past.is_empty() {
        let runs = options.cases.runs.display();
        return Err(Exit::NoInput.error(format!("`--failed` needs an earlier execution of this suite in `{runs}`")));
    }
    let failures = selection.failures(suite, past).map_err(cli_error)?;
    failures.notes.iter().for_each(|note| eprintln!("note: {}", printable(note)));
    if let Some(folder) = past.unfinished() {
        eprintln!("note: `{}` did not end, and `--failed` leaves out the cases that it never ran", folder.display());
    }
    if failures.jobs.is_empty() {
        println!("no {}case has failed", if failures.notes.is_empty() { "" } else { "other " });
    }
    Ok(Some(failures.jobs).filter(|jobs| !jobs.is_empty()))
}

fn execute(suite: &Suite, jobs: &[Job], past: &PastExecutions, options: &SuiteOptions) -> CliResult {
    let pool = options.cases.pool()?;
    if !options.resume && Execution::can_resume(jobs, past) {
        eprintln!("note: the last execution of these cases did not end; `--resume` would have continued it");
    }
    if let Some(folder) = past.unfinished().filter(|_| options.resume && !Execution::can_resume(jobs, past)) {
        eprintln!("note: starting anew: `{}` had other cases, seeds or `--set`, or still runs", folder.display());
    }
    let mut execution = Execution::open(suite, jobs, &options.cases.runs, past, options.resume).map_err(cli_error)?;
    let cases = jobs.iter().zip(&execution.record().cases);
    let remaining: Vec<Job> = cases.filter(|(_, case)| !case.status.has_result()).map(|(job, _)| job.clone()).collect();
    let (_, time) = experiments::suite::timetable(&with_measured_times(&remaining, past), pool.workers);
    let resumed =
        if remaining.len() < jobs.len() { format!("resuming, {} left of ", remaining.len()) } else { String::new() };
    println!("{}: {resumed}{}, about {}", printable(suite.name()), count(jobs), show_seconds(time.as_secs_f64()));
    if options.resume && !options.failed && options.cases.set.is_empty() {
        let flags = execution.record().cases.iter().map(CaseRecord::set_flags).find(|flags| !flags.is_empty());
        flags.into_iter().for_each(|flags| println!("as before, with{}", printable(&flags)));
    }
    if options.skip_missing {
        execution.skip_missing().into_iter().for_each(|case| println!("{}", progress::case_line(case, "")));
    }
    let mut view = ProgressView::new(progress::case_line);
    let outcome = execution.run(&pool, options.fail_fast, &mut |progress| view.show(&progress));
    drop(view);
    // A child that had to be killed could not clean up.
    let _ = testbed::Registry::open().and_then(|registry| registry.sweep());
    summarize(&execution, options);
    if matches!(outcome, Err(SuiteError::Interrupted)) {
        return Err(Exit::Interrupted.error("interrupted; the same command with `--resume` continues"));
    }
    outcome.map_err(cli_error)?;
    let record = execution.record();
    let has_only_skipped = !jobs.is_empty() && record.count(CaseStatus::Skipped) == jobs.len();
    let start = if has_only_skipped { Exit::Unknown } else { Exit::Success };
    Ok(record.cases.iter().map(|case| exit_of_case(case.exit_code)).fold(start, worse))
}

fn summarize(execution: &Execution<'_>, options: &SuiteOptions) {
    let record = execution.record();
    println!("\n{} in {}", record.tally(), show_seconds(record.seconds));
    for case in record.cases.iter().filter(|case| case.status.is_bad() || case.is_flaky()) {
        println!("{}", progress::case_line(case, ""));
        case.message.lines().skip(1).for_each(|line| println!("        {}", printable(line)));
        if let Some(run) = case.run.as_ref().filter(|_| case.status.is_bad()) {
            println!("        {}", options.cases.runs.join(run).display());
        }
    }
    for coverage in execution.coverage() {
        println!("{}", printable(&coverage.summary()));
        if let Some((command, gain)) = coverage.next_command() {
            println!("  {gain} more with: {command}");
        }
    }
    println!("report  {}", execution.folder().join("report.html").display());
}

fn dry_run(jobs: &[Job], past: &PastExecutions, workers: usize) {
    let jobs = with_measured_times(jobs, past);
    let (starts, time) = experiments::suite::timetable(&jobs, workers);
    println!("{:>7} {:>11}  {:10} {:8} case", "start", "takes", "testbed", "runs");
    let mut missing: BTreeMap<String, usize> = BTreeMap::new();
    for (job, start) in jobs.iter().zip(starts) {
        let start = format!("{}:{:02}", start.as_secs() / 60, start.as_secs() % 60);
        let takes = show_seconds(job.estimate.as_secs_f64());
        let runs = if job.exclusive { "alone" } else { "parallel" };
        println!("{start:>7} {takes:>11}  {:10} {runs:8} {}", job.testbed, printable(&job.id));
        job.missing().into_iter().for_each(|what| *missing.entry(what).or_default() += 1);
    }
    println!("\n{}, up to {workers} at once: about {}", count(&jobs), show_seconds(time.as_secs_f64()));
    for (manager, names) in experiments::suite::packages(&jobs) {
        println!("packages ({manager}): {}", printable(&Vec::from_iter(names).join(" ")));
    }
    for (what, cases) in missing {
        println!("for {cases} of the cases: {}", printable(&what));
    }
}

/// Replaces the estimate of each job that has passed before with the time that it took.
fn with_measured_times(jobs: &[Job], past: &PastExecutions) -> Vec<Job> {
    let results = past.latest_results();
    let mut jobs = jobs.to_vec();
    for job in &mut jobs {
        let seconds = results.get(&job.id).filter(|case| !case.status.is_bad()).and_then(|case| case.seconds);
        job.estimate = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).unwrap_or(job.estimate);
    }
    jobs
}

fn count(jobs: &[Job]) -> String {
    base::text::counted(jobs.len(), "case")
}

fn exit_of_case(code: u8) -> Exit {
    let errors = [Exit::Usage, Exit::BadData, Exit::NoInput, Exit::Unavailable, Exit::Bug];
    errors.into_iter().find(|exit| *exit as u8 == code).unwrap_or_else(|| exit_of(code))
}

/// The error of a suite, with its exit code.
pub fn cli_error(error: SuiteError) -> CliError {
    match error {
        SuiteError::Plan(diagnostics) => run::RunError::Plan(diagnostics).into(),
        SuiteError::BadData(_) => Exit::BadData.error(error),
        SuiteError::NotFound(_) => Exit::NoInput.error(error),
        SuiteError::Usage(_) => Exit::Usage.error(error),
        SuiteError::Interrupted => Exit::Interrupted.error(error),
        _ => Exit::Unavailable.error(error),
    }
}
