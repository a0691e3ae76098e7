//! `assize load URL`: an HTTP load generator in the manner of wrk2 and k6 that needs no plan.

use std::io::IsTerminal;

use ::run::{Event, RunError};
use load::agents::{AgentSettings, Job, TeamProgress};
use terminal::exit::{CliResult, Exit, exit_of, usage};
use terminal::view::{LiveView, PlainView, View};
use url_load::{LoadConfig, LoadExtras, LoadObjective, LoadResults, redacted, run_load, run_load_on_agents};

use self::watchers::LoadWatchers;

mod config;
mod options;
mod output;
mod protocol;
mod watchers;

pub use config::read_config;
pub use options::LoadOptions;

/// Loads the URLs and prints the results.
pub fn command(urls: &[String], options: &LoadOptions) -> CliResult {
    let url = &urls.iter().map(|url| redacted(url)).collect::<Vec<_>>().join(" ");
    let objectives = options.objective.iter().map(|text| LoadObjective::parse(text));
    let objectives = objectives.collect::<Result<Vec<_>, _>>().map_err(usage)?;
    options.report.as_deref().map_or(Ok(()), base::io_error::has_folder).map_err(usage)?;
    let mut watchers = LoadWatchers::from_options(options)?;
    let control = watchers.control();
    let options = &mut options.clone();
    let job = (!options.agents.is_empty()).then(|| crate::agent::url_load_job(options)).transpose();
    let job = job.map_err(|error| usage(error.to_string()))?;
    let (config, extras) = read_config(urls, options, &control).map_err(usage)?;
    let stop = terminal::exit::stop_on_signals()?;
    let job = job.as_ref().map(|(job, _)| job);
    watchers.begin(url, planned_seconds(&config, options), options)?;
    let mut results = run_with_progress(url, &config, &extras, options, &mut watchers, job, &stop)?;
    results.is_interrupted = stop.is_set();
    let concluded = url_load::run_results(&results, &objectives);
    print_results(url, &config, &results, &objectives, &concluded, options);
    let page = url_load::page_results(url, &config, &results, &objectives, std::mem::take(&mut watchers.series));
    watchers.finish(&page);
    if let Some(file) = &options.report {
        let written = plan::secret::write_file(file, page.to_load_html());
        written.map_err(|error| Exit::Unavailable.error(base::io_error::at(file, error)))?;
        if !options.json && !options.quiet {
            println!("\nreport  {}", file.display());
        }
    }
    Ok(if stop.is_set() { Exit::Interrupted } else { exit_of(concluded.exit_code) })
}

fn print_results(
    url: &str,
    config: &LoadConfig<'_>,
    results: &LoadResults,
    objectives: &[LoadObjective],
    concluded: &report::RunResults,
    options: &LoadOptions,
) {
    let LoadResults { outcome, agents, .. } = results;
    let servers = url_load::server_results(config, results);
    if options.json {
        let mut json = output::json(url, config, outcome, objectives, concluded);
        if !servers.is_empty() {
            json["servers"] = serde_json::json!(servers);
        }
        if !agents.is_empty() {
            json["load_agents"] = serde_json::json!(agents);
        }
        println!("{json}");
    } else {
        print!("{}{}", output::summary(url, config, outcome, concluded), output::parts_summary(&servers, agents));
    }
    if let Some(reason) = &results.first_error {
        eprintln!("note: the first error was: {reason}");
    }
}

/// 0 if only a count ends the load.
fn planned_seconds(config: &LoadConfig<'_>, options: &LoadOptions) -> f64 {
    let is_open_ended = options.requests.is_some() && options.length.is_none();
    if is_open_ended { 0.0 } else { (config.warmup + config.length).as_secs_f64() }
}

/// Runs the load, on agents if there is a job for them, and shows its progress. Ends early on Ctrl-C.
fn run_with_progress(
    url: &str,
    config: &LoadConfig<'_>,
    extras: &LoadExtras,
    options: &LoadOptions,
    watchers: &mut LoadWatchers,
    job: Option<&Job>,
    stop: &::run::Stop,
) -> Result<LoadResults, RunError> {
    let mut view: Option<Box<dyn View>> = match (options.json || options.quiet, std::io::stdout().is_terminal()) {
        (true, _) => None,
        (false, true) => Some(Box::new(LiveView::for_load(url, planned_seconds(config, options)))),
        (false, false) => Some(Box::new(PlainView::default())),
    };
    if let Some(view) = &mut view
        && std::io::stdout().is_terminal()
        && !config.warmup.is_zero()
    {
        view.show(&Event::Phase { at: 0.0, phase: "warm-up".into() });
    }
    let mut on_tick = |tick: &load::Tick| {
        watchers.tick(tick);
        if stop.is_set() {
            config.control.stop();
        }
        if let Some(view) = &mut view {
            view.show(&Event::Tick(::run::tick_event(tick)));
        }
    };
    let Some(job) = job else { return run_load(config, extras, on_tick) };
    let settings = AgentSettings::new(options.agents.clone()).map_err(RunError::Unavailable)?;
    run_load_on_agents(config, extras, &settings, job, &mut |progress| match progress {
        TeamProgress::Tick(tick) => on_tick(tick),
        TeamProgress::Lost(text) => eprintln!("warning: {text}"),
    })
}
