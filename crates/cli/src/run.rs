//! `assize run`: runs a plan once or with many seeds, shows its progress and prints the verdicts.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use run::PlanSource;
use run::{Event, Folder, RunError, RunRequest, Stop};
use runner::seeds::{self, SeedJob};
use terminal::exit::{CliResult, Exit, exit_of, failed, stop_on_signals, usage, worse};
use terminal::view::{self, View};

use self::foreground::{ForegroundCommand, ForegroundView};
use crate::arguments::{Setting, at_least_one, setting};
use crate::metrics::MetricsPublisher;

mod foreground;
pub mod record;
mod saved_failure;
mod search;
mod tee;

/// The plan that is run when none is named.
const DEFAULT_PLAN: &str = "plans/raft-kv.toml";

/// Options of `run`.
#[derive(Args, Debug, Clone, Default)]
pub struct RunOptions {
    /// Repeat the schedule of this seed (operations, arrivals, faults)
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `load.rate=2k/s`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Run the nodes on these hosts through ssh, like `db1,db2,admin@db3`
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', conflicts_with = "spark")]
    pub hosts: Vec<String>,
    /// Run manifests, or a plan of the kind `kubernetes`, on the cluster of this context of `kubectl`
    #[arg(long, value_name = "NAME", conflicts_with_all = ["hosts", "spark"])]
    pub context: Option<String>,
    /// Run it N times, with consecutive seeds, and say how often it was valid
    #[arg(long, value_name = "N", conflicts_with = "until_invalid", value_parser = clap::value_parser!(u32).range(1..))]
    pub times: Option<u32>,
    /// Repeat it with consecutive seeds until a run is invalid
    #[arg(long)]
    pub until_invalid: bool,
    /// With `--times`, in virtual time: spread the seeds over the executors of this Spark master,
    /// like `local[4]`, and keep only the runs that fail
    #[arg(long, value_name = "MASTER", requires = "times", conflicts_with_all = ["until_invalid", "keep"])]
    pub spark: Option<String>,
    /// Refuse to start if a fault of the plan is not possible here, instead of leaving it out
    #[arg(long)]
    pub strict: bool,
    /// Print only the verdict
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the event stream, one JSON object a line
    #[arg(long, conflicts_with = "quiet")]
    pub json: bool,
    /// Serve the figures and the current faults to Prometheus, at `/metrics` on this port of 127.0.0.1
    #[arg(long, value_name = "[IP:]PORT", value_parser = crate::metrics::address, conflicts_with = "spark")]
    pub metrics: Option<std::net::SocketAddr>,
    /// Push the figures and the faults to the OpenTelemetry collector at `OTEL_EXPORTER_OTLP_ENDPOINT`
    #[arg(long, conflicts_with = "spark")]
    pub otlp: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
    /// After each run, remove all but the newest N runs there that passed. Other runs and baselines
    /// stay
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    pub keep: Option<usize>,
    /// The name of the command after `--` in settings and results; for the pytest plugin
    #[arg(long, hide = true, value_parser = ["pytest"])]
    pub test_name: Option<String>,
}

/// Runs a plan, or the test command that follows `--`.
pub fn dispatch(plan: Option<&str>, test: &[String], options: &RunOptions) -> CliResult {
    match (plan, test) {
        (_, []) => command(plan, options),
        // Here `--` only ends the options.
        (None, [plan]) if plan.ends_with(".toml") || plan_text(plan).is_ok() => command(Some(plan.as_str()), options),
        (None, _) => Err(usage("name a Compose file or a plan before `--`: `assize run compose.yaml -- make test`")),
        (Some(_), _) if options.spark.is_some() => Err(usage("`--spark` needs a plan with the command in `[tests]`")),
        (Some(target), _) => foreground::command(target, test, options),
    }
}

/// Runs a plan once, or as often as the options say.
pub fn command(plan: Option<&str>, options: &RunOptions) -> CliResult {
    let plan = plan.unwrap_or(DEFAULT_PLAN);
    let (name, text) = plan_text(plan)?;
    if crate::test_command::is_compose_file(plan) && run::REGISTRY.parse_document(&name, &text).is_err() {
        return Err(Exit::BadData.error(format!(
            "a Compose file needs a test command, like `assize run {plan} -- make test`; \
             or draft a plan with `assize new system NAME --from {plan}`"
        )));
    }
    if let Some(master) = &options.spark {
        let source = PlanSource { name: &name, text: &text, set: &options.set, seed: Some(1) };
        if run::read_plan(&source).map_err(RunError::Plan)?.backend.name != virtual_backend::NAME {
            return Err(usage("`--spark` spreads only runs in virtual time; add `--set testbed=virtual`"));
        }
        return crate::python::run(master, plan, options);
    }
    run_text(plan, &name, &text, options)
}

/// Runs a plan whose text is already read.
pub fn run_text(plan: &str, name: &str, text: &str, options: &RunOptions) -> CliResult {
    run_series(plan, name, text, options, None)
}

fn run_series(
    plan: &str,
    name: &str,
    text: &str,
    options: &RunOptions,
    foreground: Option<Arc<ForegroundCommand>>,
) -> CliResult {
    let mut set = options.set.clone();
    if !options.hosts.is_empty() {
        let hosts = plan::FromValue::literal(&options.hosts);
        set.extend([("testbed".into(), remote_backend::ssh::BACKEND.name.into()), ("ssh.hosts".into(), hosts)]);
    }
    set.extend(options.context.iter().map(|name| ("kubernetes.context".into(), plan::toml_text::string(name))));
    // The link `latest` is about to move.
    let stored_run = Path::new(plan).canonicalize().ok().and_then(|file| Folder::open(file.parent()?).ok());
    let metrics = MetricsPublisher::from_options(options.metrics, options.otlp)?;
    let series =
        Series { plan, name, text, stored_run, set: &set, options, foreground, metrics, stop: &stop_on_signals()? };
    Ok(if options.times.is_some() || options.until_invalid {
        series.run_many()
    } else {
        series.run_once(options.seed, true)
    })
}

/// Says which images, programs or release of a run are not those of an earlier run.
pub fn note_other_versions(earlier: &Folder, run: &Folder) {
    for difference in virtual_backend::versions::differences(earlier, run) {
        eprintln!("note: {difference}");
    }
}

/// Runs of one plan.
struct Series<'a> {
    /// The plan as it was named on the command line.
    plan: &'a str,
    name: &'a str,
    text: &'a str,
    /// The run in whose folder the plan is.
    stored_run: Option<Folder>,
    set: &'a [Setting],
    options: &'a RunOptions,
    foreground: Option<Arc<ForegroundCommand>>,
    metrics: Option<MetricsPublisher>,
    stop: &'a Stop,
}

impl Series<'_> {
    fn read_plan(&self, seed: Option<u64>) -> Result<runner::RunPlan, plan::Diagnostics> {
        let source = PlanSource { name: self.name, text: self.text, set: self.set, seed };
        let plan = run::read_plan(&source)?;
        if self.options.test_name.is_none() || plan.backend.name != local_backend::AUTO.name {
            return Ok(plan);
        }
        // The pytest that has started this run stays in the machine's network.
        let set = [self.set, &[("testbed".into(), local_backend::LOOPBACK.name.into())]].concat();
        run::read_plan(&PlanSource { set: &set, ..source })
    }

    fn run_once(&self, seed: Option<u64>, full_summary: bool) -> Exit {
        let mut plan = match self.read_plan(seed) {
            Ok(plan) => plan,
            Err(diagnostics) => return failed(&RunError::Plan(diagnostics)),
        };
        plan.execution.strict = self.options.strict;
        plan.execution.meter = self.metrics.as_ref().map(MetricsPublisher::meter);
        if let Some(foreground) = &self.foreground {
            if let Err(error) = foreground.check(&plan) {
                return error.print();
            }
            plan.execution.foreground = Some(foreground.clone());
        }
        let found_with = plan.settings.document().root().section(virtual_backend::NAME).get("found_with");
        // With a seed, the user or a search has asked for exactly this run.
        let may_vary = seed.is_none() && found_with.is_some();
        let outcome = if may_vary { self.execute_saved_failure(plan) } else { self.execute(plan) };
        match outcome {
            Ok(results) => {
                if may_vary && found_with.as_ref().is_some_and(|it| self.may_have_moved(it, &results)) {
                    return self.vary_saved_failure(&results).unwrap_or_else(|error| failed(&error));
                }
                self.summarize(&results, full_summary);
                self.compare_with_stored_run(&results);
                if let Some(found_with) = &found_with {
                    self.explain_saved_failure(found_with, &results);
                }
                self.prune(|_| false);
                if self.stop.is_set() { Exit::Interrupted } else { exit_of(results.exit_code) }
            }
            Err(error) => {
                if let RunError::Interrupted { folder } = &error
                    && let Some(results) =
                        Folder::open(Path::new(folder)).ok().and_then(|it| it.read_json("results.json"))
                {
                    self.summarize(&results, full_summary);
                }
                failed(&error)
            }
        }
    }

    fn execute(&self, plan: run::RunPlan) -> Result<report::RunResults, RunError> {
        let mut view = self.view();
        let mut request = RunRequest::new(plan, &self.options.runs, self.stop);
        if sut::memo::is_inherited() {
            request.options = runner::RunOptions::OF_SEARCH;
        }
        run::execute(request, &mut |event: &Event| {
            self.metrics.iter().for_each(|metrics| metrics.observe(event));
            view.show(event);
        })
    }

    /// The plan may be that of a run folder, whose run it is meant to repeat.
    fn compare_with_stored_run(&self, results: &report::RunResults) {
        if let Some(stored) = &self.stored_run
            && results.info.testbed == virtual_backend::NAME
            && let Ok(run) = Folder::open(Path::new(&results.info.folder))
        {
            note_other_versions(stored, &run);
        }
    }

    /// Removes old runs if `--keep` was given.
    fn prune(&self, is_in_use: impl Fn(u64) -> bool) {
        if let Some(keep) = self.options.keep {
            crate::clean::prune(&self.options.runs, keep, is_in_use);
        }
    }

    fn view(&self) -> Box<dyn View> {
        if self.options.json {
            Box::new(JsonView)
        } else if self.options.quiet {
            Box::new(QuietView)
        } else if self.foreground.is_some() {
            Box::new(ForegroundView)
        } else {
            view::for_stdout()
        }
    }

    fn summarize(&self, results: &report::RunResults, full_summary: bool) {
        self.foreground.iter().for_each(|foreground| foreground.show_log(results));
        if self.options.json {
            return;
        }
        if self.options.quiet || !full_summary {
            let without = results.without().map(|without| format!(", {without}")).unwrap_or_default();
            let reason = results.reasons.first().map(|reason| format!(": {reason}")).unwrap_or_default();
            println!("{} seed {}{without}{reason}", results.verdict.name(), results.seed);
            show_node_exit(results);
            if !self.options.quiet && results.exit_code != 0 {
                println!("  report  {}/report.html", results.info.folder);
            }
            return;
        }
        print!("{}", view::summary(&with_program(results)));
    }

    /// Runs consecutive seeds, prints the count of each verdict, and returns the worst.
    fn run_many(&self) -> Exit {
        let source = PlanSource { name: self.name, text: self.text, set: self.set, seed: Some(1) };
        match run::read_plan(&source) {
            Ok(plan) if plan.backend.name == virtual_backend::NAME && self.metrics.is_some() => {
                return usage(
                    "in virtual time, `--metrics` and `--otlp` publish one run at a time; choose it with `--seed`",
                )
                .print();
            }
            // The search reads its plan from a file, and a command after `--` has none.
            Ok(plan) if plan.backend.name == virtual_backend::NAME && self.foreground.is_none() => {
                return self.search();
            }
            Ok(_) => {}
            Err(diagnostics) => return failed(&RunError::Plan(diagnostics)),
        }
        let first = self.options.seed.unwrap_or(1);
        let times = self.options.times.map_or(u64::MAX, u64::from);
        let has_verdict = |exit: &Exit| matches!(exit, Exit::Success | Exit::Invalid | Exit::Unknown);
        let is_last = |exit: &Exit| !has_verdict(exit) || (self.options.until_invalid && *exit == Exit::Invalid);
        let run = |job: &SeedJob<'_>| (job.seed - first < times).then(|| self.run_once(Some(job.seed), false));
        let mut counts = Counts::default();
        let mut worst = Exit::Success;
        // Real-time runs would disturb each other, so there is one worker.
        seeds::search(first..=u64::MAX, 1, &run, &is_last, &mut |exit| {
            if has_verdict(&exit) {
                counts.add(exit);
            }
            worst = worse(worst, exit);
        });
        if !self.options.json && counts.all() > 0 {
            println!("{counts}");
        }
        worst
    }
}

/// Prints the log tail of the first node that died to standard error, for commands that print one
/// line per run.
pub fn show_node_exit(results: &report::RunResults) {
    if let Some(problem) = results.all_findings().iter().find(|it| it.is_node_exit()).map(report::Finding::to_problem) {
        let lines = std::iter::once(&problem.title).chain(&problem.evidence);
        lines.for_each(|line| eprintln!("  {}", terminal::output::printable(line)));
    }
}

/// Names the address that gets the load, for commands that do not print the notes of their runs.
pub fn show_chosen_addresses(plans: &[&experiments::PlanText]) {
    // The first run reports a plan that is wrong.
    let plans = plans.iter().filter_map(|plan| plan.read(1).ok());
    let notes = std::collections::BTreeSet::from_iter(plans.flat_map(|plan| runner::addresses::choose(&plan.system)));
    notes.iter().for_each(|note| eprintln!("note: {note}"));
}

/// The number of runs with each verdict.
#[derive(Default)]
struct Counts {
    passed: u64,
    invalid: u64,
    unknown: u64,
}

impl Counts {
    fn add(&mut self, exit: Exit) {
        match exit {
            Exit::Success => self.passed += 1,
            Exit::Invalid => self.invalid += 1,
            _ => self.unknown += 1,
        }
    }

    fn all(&self) -> u64 {
        self.passed + self.invalid + self.unknown
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Counts { passed, invalid, unknown } = self;
        let all = self.all();
        write!(f, "{all} runs: {passed} passed, {invalid} failed, {unknown} undecided")
    }
}

/// Rewrites the commands in the results so that they can be pasted: unless `assize` is installed,
/// they name the program as it was called now.
fn with_program(results: &report::RunResults) -> report::RunResults {
    let mut results = results.clone();
    let called = std::env::args().next().unwrap_or_default();
    if sut::find_program("assize").is_some() || !called.contains('/') {
        return results;
    }
    for command in &mut results.reproduction.repeat {
        if let Some(rest) = command.command.strip_prefix("assize ") {
            command.command = format!("{} {rest}", base::escape::shell_word(&called));
        }
    }
    results
}

/// Name and text of a plan: a file, the name of a built-in plan, or the draft for manifests.
pub fn plan_text(name: &str) -> Result<(String, String), RunError> {
    if crate::new_kubernetes::names_manifests(name) {
        return crate::new_kubernetes::unsaved_draft(name).map_err(RunError::NotFound);
    }
    match base::text::read(Path::new(name)) {
        Ok(text) => Ok((name.to_string(), text)),
        Err(error) => match run::registry::plans::find_text(name) {
            Some((name, text)) => Ok((name, text.to_string())),
            None => Err(RunError::NotFound(unreadable(Path::new(name), &error).unwrap_or_else(|| unknown_plan(name)))),
        },
    }
}

/// Explains why a path that exists cannot be read as a plan.
fn unreadable(path: &Path, error: &std::io::Error) -> Option<String> {
    let shown = path.display();
    let plan_file = path.join("plan.toml");
    match path.is_dir() {
        true if plan_file.exists() => Some(format!("`{shown}` is a folder; its plan is `{}`", plan_file.display())),
        true => Some(format!("`{shown}` is a folder, not a plan")),
        false => {
            path.exists().then(|| format!("the plan `{shown}` cannot be read: {}", base::io_error::explain(error)))
        }
    }
}

fn unknown_plan(name: &str) -> String {
    let plans = run::registry::plans::descriptions();
    let help = plan::did_you_mean(name, plans.iter().map(|(name, _)| name.as_str()))
        .unwrap_or_else(|| "`assize list plans` shows the built-in ones".to_string());
    format!("there is no plan `{name}`, neither a file nor a built-in one; {help}")
}

/// The event stream, one JSON object a line.
pub struct JsonView;

impl View for JsonView {
    fn show(&mut self, event: &Event) {
        if let Ok(line) = serde_json::to_string(event) {
            println!("{line}");
        }
    }
}

/// A view that prints no events.
pub struct QuietView;

impl View for QuietView {
    fn show(&mut self, _event: &Event) {}
}
