//! `assize capacity`: runs a plan at one rate after another to find the highest rate at which it
//! meets its objectives. [`CapacitySearch`] chooses the rates.

use std::path::PathBuf;
use std::time::Duration;

use base::units::show_rate;
use base::units::{parse_duration, parse_rate, show_duration};
use clap::Args;
use experiments::capacity::{CapacityPlan, RefusedStep, VisitLoad};
use experiments::over::Over;
use experiments::{PlanText, RunSeries};
use measure::capacity::{Capacity, CapacitySearch, RateAttempt, RateOutcome};
use report::Bottleneck;
use run::{RunError, Stop};
use terminal::exit::{CliResult, Exit, exit_of, stop_on_signals, usage};

use self::recording::{ADD_DATA, RecordedLoad};
use crate::arguments::{Setting, setting};
use crate::run::plan_text;

mod curve;
mod plan_file;
mod recording;
mod visit_plan;

const LABEL_WIDTH: usize = 13;

/// Options of `capacity`.
#[derive(Args, Debug, Clone)]
pub struct CapacityOptions {
    /// A recording from `assize run --record`. Each visit makes it as a new user, and the plan of that load is saved
    #[arg(long, value_name = "FILE")]
    pub har: Option<String>,
    /// How long each rate is measured, after the plan's warm-up. Both last at least as long as a visit pauses
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub each: String,
    /// The first rate [default: the plan's own]
    #[arg(long, value_name = "RATE")]
    pub from: Option<String>,
    /// The highest rate to try [default: no limit]
    #[arg(long, value_name = "RATE")]
    pub to: Option<String>,
    /// Search again for each of these values of a setting, like `client.processes=1,2,4,8`, and
    /// draw the curve. With six numbers or more, the universal scalability law is fitted to it
    #[arg(long, value_name = "KEY=V1,V2,...")]
    pub over: Option<String>,
    /// The seed of the first run; those of the others follow
    #[arg(long)]
    pub seed: Option<u64>,
    /// Override a setting of the plan, like `objectives.p99=20ms`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub set: Vec<Setting>,
    /// Print the result as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Where run folders go
    #[arg(long, value_name = "FOLDER", default_value = "runs")]
    pub runs: PathBuf,
}

/// Searches for the capacity and prints the result.
pub fn command(plan: &str, options: &CapacityOptions) -> CliResult {
    let is_url = plan.starts_with("http://") || plan.starts_with("https://");
    if is_url && options.har.is_none() {
        return Err(usage(
            "`capacity` needs a plan. Write one for a URL with `echo curl URL | assize import - -o page.toml`, \
             or raise the rate by hand with `assize load URL --stages 1m:1000/s`",
        ));
    }
    let over = options.over.as_deref().map(Over::parse).transpose().map_err(usage)?;
    let stop = stop_on_signals()?;
    let mut request = CapacityRequest::read(options, &stop).map_err(usage)?;
    let recorded = options.har.as_ref().map(|har| RecordedLoad::learn(plan, har, &request)).transpose()?;
    request.plan = match &recorded {
        Some(recorded) => recorded.plan(request.from)?,
        None => plan_text(plan).map(|(name, text)| PlanText::new(name, text).with(options.set.iter().cloned()))?,
    };
    request.visit = recorded.as_ref().map(|recorded| recorded.visit);
    crate::run::show_chosen_addresses(&[&request.plan]);
    if let Some(over) = &over {
        let (exit, searches) = curve::command(over, &request);
        // The saved plan lacks the setting that was varied, so it gets the lowest rate.
        let rates = searches.iter().filter_map(safe_rate);
        let saved = save_plan(recorded, rates.reduce(f64::min).filter(|_| !stop.is_set()))?;
        saved.iter().for_each(|file| request.print_line(&format!("{:<LABEL_WIDTH$}{file}", "plan")));
        return Ok(exit);
    }
    let mut runner = CapacityRunner::prepare(&request, None)?;
    request.print_line(&runner.head());
    let (search, outcome) = runner.search();
    let is_complete = outcome.is_ok() && !stop.is_set();
    let rate = if runner.refused.is_none() { safe_rate(&search) } else { lowest_rate(&search).map(half) };
    let saved = save_plan(recorded, rate.filter(|_| is_complete));
    // The rates that were measured before an error are still reported.
    if outcome.is_ok() || !search.attempts().is_empty() {
        runner.print_result(&search, saved.as_ref().ok().and_then(Option::as_deref));
    }
    outcome?;
    saved?;
    Ok(runner.exit(&search))
}

/// Returns the name of the file, if the load is a recording's and has a rate.
fn save_plan(recorded: Option<RecordedLoad>, rate: Option<f64>) -> CliResult<Option<String>> {
    recorded.zip(rate).map(|(recorded, rate)| recorded.save(rate)).transpose()
}

/// The rate that has passed, or else one below all that were tried.
fn safe_rate(search: &CapacitySearch) -> Option<f64> {
    search.found().passed.or(lowest_rate(search).map(half))
}

fn lowest_rate(search: &CapacitySearch) -> Option<f64> {
    search.attempts().iter().map(|attempt| attempt.rate).reduce(f64::min)
}

fn half(rate: f64) -> f64 {
    rate / 2.0
}

/// The validated command line, and the plan.
struct CapacityRequest<'a> {
    plan: PlanText,
    /// Set if the plan was made from a recording.
    visit: Option<VisitLoad>,
    each: Duration,
    from: Option<f64>,
    to: f64,
    options: &'a CapacityOptions,
    stop: &'a Stop,
}

impl<'a> CapacityRequest<'a> {
    /// The plan is still empty.
    fn read(options: &'a CapacityOptions, stop: &'a Stop) -> Result<Self, String> {
        let each = parse_duration(&options.each)?;
        if each < Duration::from_millis(100) {
            return Err(format!("`--each {}` is too short to measure a rate; choose some seconds", options.each));
        }
        let from = options.from.as_deref().map(parse_rate).transpose()?;
        if from.is_some_and(|rate| rate <= 0.0 || !rate.is_finite()) {
            return Err("`--from` must be above 0".into());
        }
        let to = options.to.as_deref().map_or(Ok(f64::INFINITY), parse_rate)?;
        if to <= 0.0 || from.is_some_and(|from| from > to) {
            return Err("`--to` must be above 0, and not below `--from`".into());
        }
        let plan = PlanText::new(String::new(), String::new());
        Ok(CapacityRequest { plan, visit: None, each, from, to, options, stop })
    }

    /// Prints a line, unless only JSON is wanted.
    fn print_line(&self, line: &str) {
        if !self.options.json {
            println!("{line}");
        }
    }
}

/// Searches for the capacity of one plan, and prints what it finds.
struct CapacityRunner<'a> {
    request: &'a CapacityRequest<'a>,
    plan: CapacityPlan,
    /// The share of errors of each run, in the order of the search's attempts.
    error_shares: Vec<f64>,
    /// Of the runs that did not pass, each with its folder.
    bottlenecks: Vec<(Bottleneck, String)>,
    /// The rate and the folder of each run that passed.
    passed_runs: Vec<(f64, String)>,
    /// Of the last run that passed, if it had scenarios.
    passed_load: Option<ScenarioLoad>,
    /// The step whose data has run out, and the most frequent error of that run.
    refused: Option<(RefusedStep, String)>,
}

/// What a rate of scenarios amounts to.
#[derive(Clone, Copy)]
struct ScenarioLoad {
    rate: f64,
    requests: f64,
    users: f64,
}

impl ScenarioLoad {
    fn new(rate: f64, results: &report::RunResults) -> Option<ScenarioLoad> {
        let users = &results.performance.over_time.users;
        let mean = users.iter().sum::<f64>() / users.len() as f64;
        (!users.is_empty()).then_some(ScenarioLoad { rate, requests: results.load.rate.achieved, users: mean })
    }
}

impl<'a> CapacityRunner<'a> {
    /// Reads the plan with one more override.
    fn prepare(request: &'a CapacityRequest<'a>, extra_override: Option<(&str, &str)>) -> Result<Self, RunError> {
        let mut plan = CapacityPlan::new(&request.plan, request.each, extra_override)?;
        plan.start_rate = request.from.unwrap_or(plan.start_rate);
        plan.max_rate = request.to;
        request.visit.into_iter().for_each(|visit| plan.follow(visit));
        Ok(CapacityRunner {
            request,
            plan,
            error_shares: Vec::new(),
            bottlenecks: Vec::new(),
            passed_runs: Vec::new(),
            passed_load: None,
            refused: None,
        })
    }

    /// Runs one rate after another, and prints a line for each.
    fn search(&mut self) -> (CapacitySearch, Result<(), RunError>) {
        let CapacityRequest { options, stop, .. } = self.request;
        self.plan.search(RunSeries::new(options.seed.unwrap_or(1), &options.runs, stop), &mut |attempt, results| {
            self.request.print_line(&line(attempt, results));
            self.error_shares.push(results.load.availability.map_or(0.0, |answered| 1.0 - answered));
            if let Some(step) = self.plan.refused_step(results) {
                self.refused =
                    Some((step, results.breakdown.error_messages.first().map_or(String::new(), |it| it.kind.clone())));
            } else if attempt.outcome == RateOutcome::Passed {
                self.passed_runs.push((attempt.rate, results.info.folder.clone()));
                self.passed_load = ScenarioLoad::new(attempt.rate, results);
            } else {
                self.bottlenecks.extend(
                    results.performance.diagnosis.bottleneck.clone().map(|it| (it, results.info.folder.clone())),
                );
            }
            crate::run::show_node_exit(results);
        })
    }

    /// `my.toml: linearizable valid, p99 latency at most 100 ms`.
    fn head(&self) -> String {
        let objectives: Vec<String> =
            self.plan.objectives.iter().map(|it| format!("{} {}", it.name(), it.target())).collect();
        let defaults = if self.plan.has_default_objectives {
            "\n(the plan says nothing of latency: `--set objectives.p99=20ms`)"
        } else {
            ""
        };
        let longer_visit = self.plan.longer_visit().filter(|_| self.request.visit.is_none());
        let visit = longer_visit.map(show_duration).map_or(String::new(), |visit| {
            format!("\n(a visit pauses for up to {visit}, so each warm-up and each load lasts at least that long)")
        });
        format!("{}: {}{defaults}{visit}\n", self.request.plan.name, objectives.join(", "))
    }

    fn print_result(&self, search: &CapacitySearch, saved_plan: Option<&str>) {
        let found = search.found();
        if self.request.options.json {
            let mut json = self.json(search, &found);
            saved_plan.into_iter().for_each(|file| json["plan"] = file.into());
            println!("{json}");
        } else {
            println!();
            match &self.refused {
                Some((step, answer)) => print_row("no capacity", &[step.to_string(), answer.clone(), ADD_DATA.into()]),
                None => self.rows(search, &found).into_iter().for_each(|(label, text)| print_row(label, &[text])),
            }
            self.print_bottleneck();
            self.report(&found).iter().for_each(|file| println!("{:<LABEL_WIDTH$}{file}", "report"));
            saved_plan.iter().for_each(|file| println!("{:<LABEL_WIDTH$}{file}", "plan"));
        }
    }

    fn rows(&self, search: &CapacitySearch, found: &Capacity) -> Vec<(&'static str, String)> {
        let mut rows = vec![("capacity", bracket(search, found))];
        rows.extend(self.load_at(found).map(|ScenarioLoad { rate, requests, users }| {
            let [visits, requests] = [rate, requests].map(|rate| show_rate(rate).replace("/s", ""));
            let users = if users < 10.0 { format!("{users:.1}") } else { format!("{users:.0}") };
            ("that is", format!("{visits} visits a second, {requests} requests a second, {users} users at once"))
        }));
        if found.passed.is_some() && !is_confirmed(search) {
            rows.push(("unconfirmed", "no longer run has shown that this rate lasts".into()));
        }
        rows.extend(search.mixed_rates().map(|(low, high)| {
            let rates = if low == high { show_rate(low) } else { format!("{} to {}", show_rate(low), show_rate(high)) };
            ("in between", format!("{rates} both passed and failed"))
        }));
        rows.extend(self.errors(search).map(|errors| ("errors", errors)));
        rows.extend(further_rows(search, found, self.plan.wanted_rate()));
        rows
    }

    fn load_at(&self, found: &Capacity) -> Option<ScenarioLoad> {
        self.passed_load.filter(|load| Some(load.rate) == found.passed && self.refused.is_none())
    }

    /// The one that most runs with good evidence name. Of those runs the first had the highest rate.
    fn bottleneck(&self) -> Option<&(Bottleneck, String)> {
        let votes = |one: &Bottleneck| {
            self.bottlenecks.iter().filter(|(other, _)| other.kind == one.kind && other.node == one.node).count()
        };
        let is_named = |it: &Bottleneck| it.kind != report::BottleneckKind::Unknown;
        self.bottlenecks.iter().rev().max_by_key(|(it, _)| (!it.is_weak, is_named(it), votes(it)))
    }

    fn print_bottleneck(&self) {
        let Some((bottleneck, folder)) = self.bottleneck() else { return };
        print_row("bottleneck", &[&[bottleneck.sentences()], &bottleneck.figures[..]].concat());
        println!("{:<LABEL_WIDTH$}{folder}/report.html", "overloaded");
    }

    /// That of the last run at the capacity, which is the longest.
    fn report(&self, found: &Capacity) -> Option<String> {
        let at_capacity = self.passed_runs.iter().rfind(|(rate, _)| Some(*rate) == found.passed);
        at_capacity.filter(|_| self.refused.is_none()).map(|(_, folder)| format!("{folder}/report.html"))
    }

    /// A remark on the errors at the highest rate that passed, if it had any.
    fn errors(&self, search: &CapacitySearch) -> Option<String> {
        let passed = search.found().passed?;
        let runs = search.attempts().iter().zip(&self.error_shares).filter(|(attempt, _)| attempt.rate == passed);
        let worst = runs.map(|(_, share)| *share).filter(|share| *share > 0.0).reduce(f64::max)?;
        Some(format!("up to {:.2} % at {}; `objectives.error_share` limits them", worst * 100.0, show_rate(passed)))
    }

    fn exit(&self, search: &CapacitySearch) -> Exit {
        let is_invalid = search.attempts().iter().any(|attempt| attempt.invalid);
        if self.refused.is_some() && !is_invalid {
            Exit::Unknown
        } else {
            exit_of(self.plan.status(search).exit_code())
        }
    }

    fn json(&self, search: &CapacitySearch, found: &Capacity) -> serde_json::Value {
        let attempts = search.attempts().iter().zip(&self.error_shares).map(|(attempt, error_share)| {
            let (outcome, reason) = outcome_name(&attempt.outcome);
            let p99 = attempt
                .p99_us
                .map(|micros| if micros.is_finite() { serde_json::json!(micros) } else { serde_json::json!("never") });
            serde_json::json!({
                "rate": attempt.rate, "outcome": outcome, "reason": reason, "invalid": attempt.invalid,
                "achieved": attempt.achieved, "p99_us": p99, "error_share": error_share,
            })
        });
        let objectives = self.plan.objectives.iter().map(|it| format!("{} {}", it.name(), it.target()));
        serde_json::json!({
            "plan": self.request.plan.name,
            "objectives": objectives.collect::<Vec<_>>(),
            "passed": found.passed.filter(|_| self.refused.is_none()),
            "confirmed": is_confirmed(search),
            "requests_per_second": self.load_at(found).map(|load| load.requests),
            "users": self.load_at(found).map(|load| load.users),
            "mixed": search.mixed_rates(),
            "failed": found.failed,
            "failed_by": found.failed_by,
            "undecided": found.undecided.as_ref().map(|(rate, reason)| serde_json::json!({ "rate": rate, "reason": reason })),
            "saturated": found.saturated,
            "knee": found.knee,
            "bottleneck": self.bottleneck().map(|(bottleneck, _)| bottleneck),
            "report": self.report(found),
            "attempts": attempts.collect::<Vec<_>>(),
        })
    }
}

fn is_confirmed(search: &CapacitySearch) -> bool {
    search.confirmations().last().is_some_and(|attempt| attempt.outcome == RateOutcome::Passed)
}

fn print_row(mut label: &str, paragraphs: &[String]) {
    let width = terminal::view::width().clamp(40, 120) - LABEL_WIDTH;
    for line in paragraphs.iter().flat_map(|text| report::wrap(&base::escape::printable_line(text), width)) {
        println!("{:<LABEL_WIDTH$}{line}", std::mem::take(&mut label));
    }
}

fn outcome_name(outcome: &RateOutcome) -> (&'static str, Option<&str>) {
    match outcome {
        RateOutcome::Passed => ("passed", None),
        RateOutcome::Failed(reason) => ("failed", Some(reason)),
        RateOutcome::Undecided(reason) => ("undecided", Some(reason)),
    }
}

/// `    4 000/s  passed     p50 1.20 ms, p99 5.31 ms`.
fn line(attempt: &RateAttempt, results: &report::RunResults) -> String {
    let (outcome, reason) = outcome_name(&attempt.outcome);
    let reason = reason.map(|reason| format!("; {reason}")).unwrap_or_default();
    let length = show_duration(Duration::from_millis((results.load.load_seconds * 10.0).round() as u64 * 100));
    format!("{:>11}  {outcome:<9}  {} over {length}{reason}", show_rate(attempt.rate), results.latency_line())
}

fn further_rows(search: &CapacitySearch, found: &Capacity, wanted: Option<f64>) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    let mut row = |name, value| rows.push((name, value));
    if let Some(wanted) = wanted {
        let status = match found.passed {
            Some(passed) if passed >= wanted => "met",
            _ if found.failed.is_none() => "unknown",
            _ => "missed",
        };
        row("wanted", format!("{}: {status}", show_rate(wanted)));
    }
    if let Some(reason) = &found.failed_by {
        row("failed first", reason.clone());
    }
    if let Some(attempt) = search.attempts().iter().find(|attempt| attempt.invalid) {
        row(
            "INVALID",
            format!("at {} the history is invalid, which is worse than a missed objective", show_rate(attempt.rate)),
        );
    }
    if let Some((rate, reason)) = &found.undecided {
        row("ended early", format!("this machine cannot offer {} and measure it: {reason}", show_rate(*rate)));
    }
    row("saturated", format!("{} answered at most", show_rate(found.saturated)));
    row(
        "knee",
        found.knee.map_or("none".into(), |rate| format!("{}: above, p99 grows faster than the rate", show_rate(rate))),
    );
    rows
}

fn bracket(search: &CapacitySearch, found: &Capacity) -> String {
    match (found.passed, found.failed) {
        (Some(passed), Some(failed)) => {
            let width = failed / passed - 1.0;
            format!("{} passed, {} failed ({:.0} % apart)", show_rate(passed), show_rate(failed), width * 100.0)
        }
        (Some(passed), None) if search.mixed_rates().is_some() => format!("at least {}", show_rate(passed)),
        (Some(passed), None) => format!("at least {}; no rate failed", show_rate(passed)),
        (None, Some(failed)) => format!("below {}; no rate passed", show_rate(failed)),
        (None, None) => "unknown".into(),
    }
}
