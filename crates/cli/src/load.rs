//! `assize load URL`: an HTTP load generator in the manner of wrk2 and k6 that needs no plan. This
//! file reads the options, evaluates objectives and prints the results.

use std::fmt::Write as _;
use std::io::IsTerminal;

use ::run::{Event, RunError};
use agents::{AgentSettings, Job, TeamProgress};
use base::Seed;
use base::units::{parse_count, parse_duration, parse_rate, parse_share, show_count, show_duration};
use history::ErrorKind;
use load::{Authorities, Control};
use measure::{Histogram, Latency, Trust};
use report::AgentsReport;
use url_load::{LoadConfig, LoadOutcome, LoadTarget, basic_authorization, redacted, run_load, run_load_on_agents};
use workload::{Arrivals, Profile, Shape, Spacing};

use crate::arguments::LoadOptions;
use crate::exit::{CliResult, Exit, usage, worse};
use crate::view::{LiveView, PlainView, View, show_rate};

const DEFAULT_OPEN_CONNECTIONS: usize = 256;
const DEFAULT_CLOSED_PROCESSES: usize = 64;

/// Loads the URLs and prints the results. Several URLs are replicas of one service.
pub fn command(urls: &[String], options: &LoadOptions) -> CliResult {
    let url = &urls.iter().map(|url| redacted(url)).collect::<Vec<_>>().join(" ");
    let objectives = options.objective.iter().map(|text| LoadObjective::parse(text));
    let objectives = objectives.collect::<Result<Vec<_>, _>>().map_err(usage)?;
    let control = Control::new();
    let options = &mut options.clone();
    let job = (!options.agents.is_empty()).then(|| crate::agent::url_load_job(options)).transpose();
    let job = job.map_err(|error| usage(error.to_string()))?;
    let config = read_config(urls, options, &control).map_err(usage)?;
    let (outcome, agents) = run_with_progress(url, &config, options, job.as_ref().map(|(job, _)| job))?;
    if options.json {
        let mut json = json(url, &config, &outcome, &objectives);
        if !agents.is_empty() {
            json["load_agents"] = serde_json::json!(agents);
        }
        println!("{json}");
    } else {
        print!("{}{}", summary(url, &config, &outcome, &objectives), agents_summary(&agents));
    }
    Ok(if agents.missing_load().is_empty() { exit(&outcome, &objectives) } else { Exit::Unknown })
}

/// The load that a command line describes. Agents call it too.
pub fn read_config<'a>(urls: &[String], options: &LoadOptions, control: &'a Control) -> Result<LoadConfig<'a>, String> {
    config(servers(urls)?, urls, options, control)
}

/// Parses the URLs. They are replicas, so all must have the same scheme.
fn servers(urls: &[String]) -> Result<Vec<LoadTarget>, String> {
    let targets: Vec<LoadTarget> = urls.iter().map(|url| LoadTarget::parse(url)).collect::<Result<_, _>>()?;
    match targets.iter().position(|target| target.secure != targets[0].secure) {
        Some(other) => Err(format!("`{}` and `{}` differ in their scheme", redacted(&urls[0]), redacted(&urls[other]))),
        None => Ok(targets),
    }
}

fn config<'a>(
    mut targets: Vec<LoadTarget>,
    urls: &[String],
    options: &LoadOptions,
    control: &'a Control,
) -> Result<LoadConfig<'a>, String> {
    let body = match options.data.as_deref().map(|data| (data, data.strip_prefix('@'))) {
        None => Vec::new(),
        Some((_, Some(file))) => {
            std::fs::read(file).map_err(|error| format!("`{file}`: {}", base::io_error::explain(&error)))?
        }
        Some((data, None)) => data.as_bytes().to_vec(),
    };
    let method = options.method.clone().unwrap_or(if options.data.is_some() { "POST" } else { "GET" }.to_string());
    if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(format!("`{method}` is no method"));
    }
    let headers = headers(&options.header, urls)?;
    let rate = options.rate.as_deref().map(parse_rate).transpose()?;
    let processes = options.processes.as_deref().map(parse_count).transpose()?;
    let profile = match rate {
        Some(rate) if rate <= 0.0 => return Err("a rate must be above 0".into()),
        Some(rate) if options.poisson => {
            let spacing = Spacing::Poisson(Seed(1).derive("arrivals"));
            Profile::Open(Arrivals { shape: Shape::Constant { rate }, spacing })
        }
        Some(rate) => Profile::constant(rate),
        None => {
            let think = options.think.as_deref().map(parse_duration).transpose()?.unwrap_or_default();
            Profile::Closed { processes: processes.unwrap_or(DEFAULT_CLOSED_PROCESSES), think }
        }
    };
    let max_in_flight =
        processes.unwrap_or(if rate.is_some() { DEFAULT_OPEN_CONNECTIONS } else { DEFAULT_CLOSED_PROCESSES });
    let threads = options.threads.saturating_mul(options.agents.len().max(1));
    if threads == 0 || threads > max_in_flight {
        return Err(format!(
            "{threads} threads cannot share {max_in_flight} requests under way at once (`--processes`)"
        ));
    }
    if let Some(text) = runner::threads::too_many(options.threads).filter(|_| options.agents.is_empty()) {
        eprintln!("note: {text}");
    }
    let others = targets.split_off(1);
    let target = targets.remove(0);
    Ok(LoadConfig {
        target,
        others,
        balance: options.balance,
        method,
        headers,
        body,
        processes: max_in_flight,
        threads: options.threads,
        profile,
        warmup: parse_duration(&options.warmup)?,
        length: match parse_duration(&options.length)? {
            length if length.is_zero() => return Err("`--for 0s` leaves no time to send anything".into()),
            length => length,
        },
        timeout: parse_duration(&options.timeout)?,
        authorities: match (&options.ca, options.insecure) {
            (_, true) => Authorities::Anybody,
            (Some(file), _) => Authorities::File(file.clone()),
            _ => Authorities::System,
        },
        control,
    })
}

/// The header lines. Messages quote no values: they may be credentials.
fn headers(typed: &[String], urls: &[String]) -> Result<String, String> {
    let mut lines = String::new();
    for header in typed {
        let is_name = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
        let Some((name, value)) = header.trim().split_once(':').filter(|(name, _)| is_name(name.trim_end())) else {
            let word = header.split([' ', '=', '\r', '\n']).next().unwrap_or_default();
            return Err(format!("`{word}` is no header; write it like `Accept: text/html`"));
        };
        let name = name.trim_end();
        if value.contains(['\r', '\n']) {
            return Err(format!("`{name}` is no header: its value has a line break"));
        }
        match &*name.to_ascii_lowercase() {
            "content-length" | "transfer-encoding" => {
                eprintln!("warning: `{name}` is left out: the body's own length is sent")
            }
            _ => _ = write!(lines, "{name}: {}\r\n", value.trim()),
        }
    }
    let authorization = basic_authorization(&urls[0]);
    if urls.iter().any(|url| basic_authorization(url) != authorization) {
        return Err("the URLs differ in their `user:password`".into());
    }
    let has_own = lines.lines().any(|line| line.to_ascii_lowercase().starts_with("authorization:"));
    Ok(lines + &authorization.filter(|_| !has_own).unwrap_or_default())
}

/// Runs the load, on agents if there is a job for them, and shows its progress. Ends early on Ctrl-C.
fn run_with_progress(
    url: &str,
    config: &LoadConfig<'_>,
    options: &LoadOptions,
    job: Option<&Job>,
) -> Result<(LoadOutcome, AgentsReport), RunError> {
    let stop = ::run::Stop::on_signals()?;
    let mut view: Option<Box<dyn View>> = match (options.json || options.quiet, std::io::stdout().is_terminal()) {
        (true, _) => None,
        (false, true) => Some(Box::new(LiveView::new())),
        (false, false) => Some(Box::new(PlainView::new())),
    };
    let seconds = (config.warmup + config.length).as_secs_f64();
    if let Some(view) = &mut view
        && std::io::stdout().is_terminal()
    {
        view.show(&Event::Started {
            run: String::new(),
            folder: String::new(),
            plan: url.to_string(),
            seed: 0,
            system: String::new(),
            testbed: String::new(),
            nodes: 1,
            seconds,
        });
    }
    let mut on_tick = |tick: &load::Tick| {
        if stop.is_set() {
            config.control.stop();
        }
        if let Some(view) = &mut view {
            view.show(&Event::Tick(::run::tick_event(tick)));
        }
    };
    let Some(job) = job else { return Ok((run_load(config, on_tick)?, AgentsReport::default())) };
    let settings = AgentSettings::new(options.agents.clone()).map_err(RunError::Unavailable)?;
    run_load_on_agents(config, &settings, job, &mut |progress| match progress {
        TeamProgress::Tick(tick) => on_tick(tick),
        TeamProgress::Lost(text) => eprintln!("warning: {text}"),
    })
}

/// One `--objective`.
struct LoadObjective {
    text: String,
    metric: Metric,
    limit: f64,
    /// Whether the metric must stay below the limit.
    below: bool,
    /// Whether the limit itself is enough: `<=`, `>=`.
    inclusive: bool,
}

enum Metric {
    /// The latency at this quantile, in nanoseconds.
    Latency(f64),
    /// Answers per second.
    Rate,
    /// The share of requests that failed.
    Errors,
}

impl LoadObjective {
    /// Reads `p99 < 20ms`, `rate > 4k/s` or `errors < 1%`.
    fn parse(text: &str) -> Result<LoadObjective, String> {
        let help = || format!("`{text}` is no objective; write it like `p99 < 20ms`, `rate > 4k/s` or `errors < 1%`");
        let at = text.find(['<', '>']).ok_or_else(help)?;
        let below = text[at..].starts_with('<');
        let (name, limit) = (text[..at].trim(), text[at + 1..].trim_start_matches('=').trim());
        let nanos = |limit| parse_duration(limit).map(|limit| limit.as_nanos() as f64);
        let (metric, limit) = match name {
            "rate" => (Metric::Rate, parse_rate(limit)?),
            "errors" => (Metric::Errors, parse_share(limit)?),
            _ => {
                let digits = name.strip_prefix('p').filter(|rest| rest.chars().all(|c| c.is_ascii_digit() || c == '.'));
                let percent: f64 = digits.and_then(|digits| digits.parse().ok()).ok_or_else(help)?;
                // `p999` is what people write for 99.9.
                let percent = if percent > 100.0 {
                    percent / 10f64.powi(digits.map_or(0, |it| it.len() as i32 - 2))
                } else {
                    percent
                };
                (Metric::Latency(percent / 100.0), nanos(limit)?)
            }
        };
        Ok(LoadObjective {
            text: text.trim().to_string(),
            metric,
            limit,
            below,
            inclusive: text[at + 1..].starts_with('='),
        })
    }

    /// Returns the measured value as text, and whether it meets the objective.
    fn evaluate(&self, outcome: &LoadOutcome) -> (String, bool) {
        let report = &outcome.report;
        let (measured, shown) = match self.metric {
            Metric::Rate => (outcome.good_per_s(), show_rate(outcome.good_per_s())),
            Metric::Errors => (outcome.error_share(), format!("{:.2} %", outcome.error_share() * 100.0)),
            Metric::Latency(quantile) => match report.latency.percentile(quantile) {
                Some(latency) => (latency.micros() * 1e3, latency.to_string()),
                None => (f64::INFINITY, "never".to_string()),
            },
        };
        let is_within = if self.below { measured < self.limit } else { measured > self.limit };
        (shown, is_within || (self.inclusive && measured == self.limit))
    }
}

fn exit(outcome: &LoadOutcome, objectives: &[LoadObjective]) -> Exit {
    if outcome.good() == 0 {
        return Exit::Invalid;
    }
    let trust = outcome.report.trust();
    let standing = |objective: &LoadObjective| {
        let met = objective.evaluate(outcome).1;
        // A generator that was late can only make the results look worse.
        let is_certain = match (&objective.metric, &trust) {
            (Metric::Errors, _) | (_, Trust::Trusted) => true,
            (Metric::Latency(_), Trust::Late(_)) => met && objective.below,
            (Metric::Rate, Trust::Late(_)) => met && !objective.below,
            (_, Trust::Untrusted(_)) => false,
        };
        match (is_certain, met) {
            (false, _) => Exit::Unknown,
            (true, true) => Exit::Success,
            (true, false) => Exit::Invalid,
        }
    };
    objectives.iter().map(standing).fold(Exit::Success, worse)
}

const PERCENTILES: [(&str, f64); 5] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)];

fn percentiles(histogram: &Histogram) -> Vec<(&'static str, Option<Latency>)> {
    PERCENTILES.iter().map(|(name, quantile)| (*name, histogram.percentile(*quantile))).collect()
}

fn summary(url: &str, config: &LoadConfig<'_>, outcome: &LoadOutcome, objectives: &[LoadObjective]) -> String {
    let report = &outcome.report;
    let how = match &config.profile {
        Profile::Open(_) => format!("{} offered", show_rate(report.asked_per_s())),
        Profile::Closed { processes, .. } => format!("{processes} processes, closed loop"),
    };
    let mut text = format!("\n{} {url}\n{how}, for {}\n\n", config.method, show_duration(report.lasted()));
    let mut row = |name: &str, value: String| _ = writeln!(text, "  {name:<11}{value}");
    let good = show_rate(outcome.good_per_s());
    row(
        "answers",
        format!("{good} without error, {} in all, {}", show_count(report.counts.answered), size(outcome.bytes)),
    );
    let show = |latency: Option<Latency>| latency.map_or("-".to_string(), |latency| latency.to_string());
    let shown = percentiles(&report.latency).into_iter().map(|(name, latency)| format!("{name} {}", show(latency)));
    row("latency", shown.collect::<Vec<_>>().join("   "));
    let has_error_statuses = outcome.good() < report.counts.answered;
    if has_error_statuses || matches!(config.profile, Profile::Open(_)) {
        let shown = percentiles(&report.service).into_iter().map(|(name, latency)| format!("{name} {}", show(latency)));
        row("service", shown.collect::<Vec<_>>().join("   "));
    }
    let statuses = outcome.statuses.iter().map(|(status, count)| format!("{status}: {}", show_count(*count)));
    row("statuses", if outcome.statuses.is_empty() { "none".into() } else { statuses.collect::<Vec<_>>().join("   ") });
    let errors: Vec<String> =
        unanswered(outcome).map(|(kind, count)| format!("{kind}: {}", show_count(count))).collect();
    if !errors.is_empty() {
        row("errors", errors.join("   "));
    }
    if let Some(doubt) = report.trust().doubt() {
        row("untrusted", doubt.to_string());
    }
    for objective in objectives {
        let (measured, met) = objective.evaluate(outcome);
        row(if met { "met" } else { "MISSED" }, format!("{}: {measured}", objective.text));
    }
    if matches!(config.profile, Profile::Open(_)) {
        text.push_str(
            "\nLatency counts from the moment at which a request was due, service time from when it was sent.\n",
        );
    }
    if has_error_statuses {
        text.push_str("An error status has a service time, but its latency counts as `never`.\n");
    }
    text
}

/// The table of agents and regions, and the load that is missing.
fn agents_summary(agents: &AgentsReport) -> String {
    if agents.is_empty() {
        return String::new();
    }
    let rows = [vec![AgentsReport::HEADINGS.map(String::from).to_vec()], agents.rows()].concat();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let mut text = String::from("\n");
    for row in &rows {
        let numbers = (1..row.len()).map(|column| format!("  {:>1$}", row[column], width(column)));
        let _ = writeln!(text, "  {:<2$}{}", row[0], numbers.collect::<String>().trim_end(), width(0));
    }
    agents.missing_load().iter().fold(text, |text, missing| format!("{text}\n{missing}\n"))
}

/// Why requests got no response. Error statuses are listed with the statuses.
fn unanswered(outcome: &LoadOutcome) -> impl Iterator<Item = (ErrorKind, u64)> {
    outcome.report.counts.errors().filter(|(kind, _)| *kind != ErrorKind::Unexpected)
}

fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{:.1} kB", bytes as f64 / 1e3),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

fn json(url: &str, config: &LoadConfig<'_>, outcome: &LoadOutcome, objectives: &[LoadObjective]) -> serde_json::Value {
    let report = &outcome.report;
    let micros = |latency: Option<Latency>| match latency.map(Latency::micros) {
        Some(micros) if micros.is_finite() => serde_json::json!(micros),
        Some(_) => serde_json::json!("never"),
        None => serde_json::Value::Null,
    };
    let to_json = |histogram: &Histogram| -> serde_json::Map<String, serde_json::Value> {
        percentiles(histogram).into_iter().map(|(name, latency)| (name.to_string(), micros(latency))).collect()
    };
    let evaluated = objectives.iter().map(|objective| {
        let (measured, met) = objective.evaluate(outcome);
        serde_json::json!({ "objective": objective.text, "measured": measured, "met": met })
    });
    serde_json::json!({
        "url": url,
        "method": config.method,
        "seconds": report.lasted().as_secs_f64(),
        "asked_per_s": report.asked_per_s(),
        "good_per_s": outcome.good_per_s(),
        "error_share": outcome.error_share(),
        "answered": report.counts.answered,
        "latency_us": to_json(&report.latency),
        "service_us": to_json(&report.service),
        "statuses": outcome.statuses.iter().map(|(status, count)| (status.to_string(), *count)).collect::<std::collections::BTreeMap<_, _>>(),
        "errors": unanswered(outcome).map(|(kind, count)| (kind.to_string(), count)).collect::<std::collections::BTreeMap<_, _>>(),
        "bytes": outcome.bytes,
        "untrusted": report.trust().doubt(),
        "objectives": evaluated.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objectives_are_read_as_people_write_them() {
        let read = |text: &str| {
            LoadObjective::parse(text)
                .map(|objective| (matches!(objective.metric, Metric::Latency(_)), objective.limit, objective.below))
        };
        assert_eq!(read("p99 < 20ms"), Ok((true, 2e7, true)));
        assert_eq!(read("rate>=4k/s"), Ok((false, 4000.0, false)));
        assert_eq!(read("errors < 1%"), Ok((false, 0.01, true)));
        assert!(
            matches!(LoadObjective::parse("p999<1s"), Ok(LoadObjective { metric: Metric::Latency(q), .. }) if (q - 0.999).abs() < 1e-9)
        );
        assert!(
            matches!(LoadObjective::parse("p99.9 < 1s"), Ok(LoadObjective { metric: Metric::Latency(q), .. }) if (q - 0.999).abs() < 1e-9)
        );
        for wrong in ["p99", "q99 < 1s", "p99 < fast", "", "p < 1s"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
