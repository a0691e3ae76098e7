//! `assize explore`: reads the options, shows the progress of the search, and prints its failures.

mod command_plan;
pub(crate) mod har;
mod openapi;
mod output;
mod plain_run;

use std::path::PathBuf;
use std::time::Duration;

use base::escape::shell_word;
use base::units::parse_duration;
use clap::Args;
use explore::Exploration;
use run::{PlanSource, Stop};
use terminal::exit::{CliResult, Exit, exit_of, stop_on_signals, usage};

use self::openapi::SearchPlan;
use self::output::{SearchView, print_summary};
use crate::arguments::{Setting, setting};
use crate::run::RunOptions;
use crate::run::record::{self, AfterRecording};
use crate::test_command::is_compose_file;

pub const HELP: &str = "\
The plan needs no fault schedule. Each seed draws its own faults, latencies, client timeouts and workload. Other runs \
repeat an earlier one, and crash a node at one of its system calls or log lines. The section `[explore]` says which faults the \
system should survive, and which of its settings may vary. Failures are grouped, minimised and saved as plain plans. \
If the plan is such a saved failure, the search begins around it, which tests a fix.

A test command after `--` needs no plan. It runs under other thread schedules, with threads held for a moment, until \
it fails. With a Compose file or a plan before the `--`, the services are broken too.

The exit code is 1 if a run has failed, 0 if most runs have passed and all that was asked for was tested, and 2 otherwise.

Examples:
  assize explore -- cargo test --lib
  assize explore compose.yaml -- go test ./...
  assize explore compose.yaml --har visit.har
  assize explore compose.yaml --record e2e.har -- npx playwright test
  assize explore compose.yaml --openapi /openapi.json
  assize explore http://127.0.0.1:8000 --openapi openapi.json --set api.token=TOKEN
  assize explore store.toml --for 10m
  assize explore postgres --set 'explore.faults=[\"kill\",\"power-cut\"]'
  assize explore store.toml --for 1h --resume runs/explore/latest";

/// Options of `explore`.
#[derive(Args, Debug)]
pub struct ExploreOptions {
    /// A plan file, or the name of a built-in plan; with a command, `--har` or `--openapi` also a Compose file, and
    /// with `--openapi` a server's URL
    #[arg(required_unless_present = "command")]
    plan: Option<String>,
    /// A test command, which is run until it fails, or else recorded
    #[arg(last = true, conflicts_with_all = ["openapi", "spark"])]
    command: Vec<String>,
    /// Record the requests of the command in this file, and then search as with `--har`. The command gets the
    /// address in `BASE_URL`
    #[arg(long, value_name = "FILE", requires_all = ["plan", "command"], conflicts_with = "real_time")]
    record: Option<String>,
    /// Replay a recording, and send its writes at once and with faults; can be repeated, also with an edited API
    /// file (`.toml`)
    #[arg(long, value_name = "FILE",  conflicts_with_all = ["openapi", "spark"])]
    har: Vec<String>,
    /// Learn and test an HTTP API: its OpenAPI file, the path at which it serves one, or an API file (`.toml`)
    #[arg(long, value_name = "FILE", conflicts_with = "spark")]
    openapi: Option<String>,
    /// Start no run that would probably end after this time; minimising comes on top
    #[arg(long = "for", value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    time: Duration,
    /// Stop after N runs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    times: Option<u64>,
    /// Stop at the first run that fails
    #[arg(long)]
    until_invalid: bool,
    /// The longest time for minimising the failures afterwards
    #[arg(long, value_name = "DURATION", default_value = "3m", value_parser = parse_duration)]
    minimize_for: Duration,
    /// Give up on a run that takes longer
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    run_timeout: Duration,
    /// The seed of the first run [default: 1]
    #[arg(long, conflicts_with = "resume")]
    seed: Option<u64>,
    /// Continue the search in this folder
    #[arg(long, value_name = "FOLDER")]
    resume: Option<PathBuf>,
    /// Run on the plan's own testbed, for systems that cannot run in virtual time: one run at a time,
    /// without crash points, and failures may not repeat
    #[arg(long)]
    real_time: bool,
    /// How many runs go on at once [default and maximum: one for each core; with a command the default is 1]
    #[arg(long, short, value_name = "N", conflicts_with = "spark", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Spread the runs over the executors of this Spark master, like `local[4]` or `spark://host:7077`
    #[arg(long, value_name = "MASTER", conflicts_with = "real_time")]
    spark: Option<String>,
    /// Override a setting of the plan, like `phases.load=15s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<Setting>,
    /// Where run folders go; searches are kept in the subfolder `explore`
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    runs: PathBuf,
    /// Print only the summary, as JSON
    #[arg(long)]
    json: bool,
}

pub fn command(mut options: ExploreOptions) -> CliResult {
    let stop = match options.record.take() {
        Some(har) => record_command(har, &mut options)?,
        None if options.har.is_empty() || options.command.is_empty() => stop_on_signals()?,
        None => return Err(usage("`--har` cannot be used with a command; to record that, add `--record FILE`")),
    };
    if stop.is_set() {
        return Ok(Exit::Interrupted);
    }
    let (SearchPlan { name, text, mut set }, passed_plain_run) = match &options.plan {
        Some(target) => (search_plan(target, &options)?, None),
        None => command_plan::alone(&options, &stop)?,
    };
    let has_command = !options.command.is_empty();
    set.extend(options.set);
    let source = PlanSource { name: &name, text: &text, set: &set, seed: options.seed };
    let mut search = Exploration::new(source, options.runs);
    search.time = options.time;
    search.minimize_time = options.minimize_for;
    search.run_timeout = options.run_timeout;
    search.max_runs = options.times.unwrap_or(u64::MAX);
    search.until_invalid = options.until_invalid || has_command;
    search.passed_plain_run = passed_plain_run;
    search.resume = options.resume;
    search.real_time = options.real_time || options.plan.as_deref().is_some_and(openapi::is_url);
    search.is_draft = options.plan.as_deref().is_some_and(is_compose_file);
    // Two runs of a command would share the files of the project.
    search.jobs = options.jobs.map_or(if has_command { 1 } else { usize::MAX }, usize::from);
    search.spark_command = options.spark.as_deref().map(crate::python::explore).transpose()?;
    let mut view = SearchView::new();
    let summary = search.run(&stop, &mut |event| {
        if !options.json {
            view.show(&event);
        }
    });
    drop(view);
    let summary = summary?;
    if options.json {
        print!("{}", summary.to_json());
    } else {
        print_summary(&summary);
        if stop.is_set() {
            println!("interrupted; to go on, add `--resume {}`", shell_word(&summary.folder));
        }
    }
    Ok(if stop.is_set() && summary.outcomes.failed == 0 { Exit::Interrupted } else { exit_of(summary.exit_code()) })
}

/// Puts the recording in the place of the command. A search that is resumed has its recording already.
fn record_command(har: String, options: &mut ExploreOptions) -> CliResult<Stop> {
    /// The sections that only the plan of the search has.
    const OF_SEARCH: [&str; 4] = ["api.", "client.", "explore.", "virtual."];
    let command = std::mem::take(&mut options.command);
    options.har.insert(0, har);
    let target = options.plan.as_deref().expect("`--record` requires it");
    har::refuse_running_server(target)?;
    if options.resume.is_some() {
        return stop_on_signals();
    }
    let mut run = RunOptions {
        set: options.set.clone(),
        runs: options.runs.clone(),
        json: options.json,
        ..RunOptions::default()
    };
    run.set.retain(|(key, _)| !OF_SEARCH.iter().any(|section| key.starts_with(section)));
    record::record(target, &command, options.har[0].as_ref(), &run, AfterRecording::Search)
}

fn search_plan(target: &str, options: &ExploreOptions) -> CliResult<SearchPlan> {
    match &options.openapi {
        Some(description) => openapi::plan(target, description),
        None if !options.har.is_empty() => har::plan(target, &options.har, options.resume.as_deref()),
        None if !options.command.is_empty() => command_plan::with_services(target, options),
        None if openapi::is_url(target) || is_compose_file(target) => Err(usage(
            "to search without a plan, add `--har FILE`, `--openapi FILE` or `-- COMMAND`; \
             or draft a plan with `assize new system`",
        )),
        None => {
            let (name, text) = crate::run::plan_text(target)?;
            Ok(SearchPlan { name, text, set: Vec::new() })
        }
    }
}
