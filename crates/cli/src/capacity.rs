//! `assize capacity`: runs a plan at one rate after another to find the highest rate at which it
//! meets its objectives. [`CapacitySearch`] chooses the rates.

use std::path::PathBuf;
use std::time::Duration;

use base::units::{parse_duration, parse_rate, show_duration};
use clap::Args;
use measure::capacity::{Capacity, CapacitySearch, RateAttempt, RateOutcome, WIDTH};
use report::{Bottleneck, show_rate};
use run::capacity::CapacityPlan;
use run::{PlanText, RunError, RunSeries, Stop};

use crate::arguments::{Setting, setting};
use crate::exit::{CliResult, Exit, exit_of, stop_on_signals, usage};
use crate::over::Over;
use crate::run::plan_text;

mod curve;

const LABEL_WIDTH: usize = 13;

/// Options of `capacity`.
#[derive(Args, Debug, Clone)]
pub struct CapacityOptions {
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
    let over = options.over.as_deref().map(Over::parse).transpose().map_err(usage)?;
    let stop = stop_on_signals()?;
    let request = CapacityRequest::read(plan_text(plan)?, options, &stop).map_err(usage)?;
    crate::run::show_chosen_addresses(&[&request.plan]);
    if let Some(over) = &over {
        return Ok(curve::command(over, &request));
    }
    let mut runner = CapacityRunner::prepare(&request, None)?;
    request.print_line(&runner.head());
    let (search, outcome) = runner.search();
    // The rates that were measured before an error are still reported.
    if outcome.is_ok() || !search.attempts().is_empty() {
        runner.print_result(&search);
    }
    outcome?;
    Ok(runner.exit(&search))
}

/// The validated command line, and the plan.
struct CapacityRequest<'a> {
    plan: PlanText,
    each: Duration,
    from: Option<f64>,
    to: f64,
    options: &'a CapacityOptions,
    stop: &'a Stop,
}

impl<'a> CapacityRequest<'a> {
    fn read((name, text): (String, String), options: &'a CapacityOptions, stop: &'a Stop) -> Result<Self, String> {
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
        let plan = PlanText::new(name, text).with(options.set.iter().cloned());
        Ok(CapacityRequest { plan, each, from, to, options, stop })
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
}

impl<'a> CapacityRunner<'a> {
    /// Reads the plan with one more override.
    fn prepare(request: &'a CapacityRequest<'a>, extra_override: Option<(&str, &str)>) -> Result<Self, RunError> {
        let mut plan = CapacityPlan::new(&request.plan, request.each, extra_override)?;
        plan.start_rate = request.from.unwrap_or(plan.start_rate);
        plan.max_rate = request.to;
        Ok(CapacityRunner { request, plan, error_shares: Vec::new(), bottlenecks: Vec::new() })
    }

    /// Runs one rate after another, and prints a line for each.
    fn search(&mut self) -> (CapacitySearch, Result<(), RunError>) {
        let CapacityRequest { options, stop, .. } = self.request;
        self.plan.search(RunSeries::new(options.seed.unwrap_or(1), &options.runs, stop), &mut |attempt, results| {
            self.request.print_line(&line(attempt, results));
            self.error_shares.push(results.availability.map_or(0.0, |answered| 1.0 - answered));
            if !matches!(attempt.outcome, RateOutcome::Passed) {
                self.bottlenecks.extend(results.diagnosis.bottleneck.clone().map(|it| (it, results.folder.clone())));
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
        let visit = self.plan.longer_visit().map(show_duration).map_or(String::new(), |visit| {
            format!("\n(a visit pauses for up to {visit}, so each warm-up and each load lasts at least that long)")
        });
        format!("{}: {}{defaults}{visit}\n", self.request.plan.name, objectives.join(", "))
    }

    fn print_result(&self, search: &CapacitySearch) {
        let found = search.found();
        if self.request.options.json {
            println!("{}", self.json(search, &found));
        } else {
            print!("{}", table(search, &found, self.plan.wanted_rate(), self.errors(search)));
            self.print_bottleneck();
        }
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
        let width = crate::view::width().clamp(40, 120) - LABEL_WIDTH;
        let texts = [bottleneck.sentences()].into_iter().chain(bottleneck.figures.iter().cloned());
        let mut label = "bottleneck";
        for line in texts.flat_map(|text| report::wrap(&text, width)) {
            println!("{:<LABEL_WIDTH$}{line}", std::mem::take(&mut label));
        }
        println!("{:<LABEL_WIDTH$}{folder}/report.html", "report");
    }

    /// A remark on the errors at the highest rate that passed, if it had any.
    fn errors(&self, search: &CapacitySearch) -> Option<String> {
        let passed = search.found().passed?;
        let runs = search.attempts().iter().zip(&self.error_shares).filter(|(attempt, _)| attempt.rate == passed);
        let worst = runs.map(|(_, share)| *share).filter(|share| *share > 0.0).reduce(f64::max)?;
        Some(format!("up to {:.2} % at {}; `objectives.error_share` limits them", worst * 100.0, show_rate(passed)))
    }

    fn exit(&self, search: &CapacitySearch) -> Exit {
        exit_of(self.plan.status(search).exit_code())
    }

    fn json(&self, search: &CapacitySearch, found: &Capacity) -> serde_json::Value {
        let attempts = search.attempts().iter().zip(&self.error_shares).map(|(attempt, error_share)| {
            let (outcome, reason) = outcome_name(&attempt.outcome);
            let p99 = attempt.p99_us.map(|micros| match micros.is_finite() {
                true => serde_json::json!(micros),
                false => serde_json::json!("never"),
            });
            serde_json::json!({
                "rate": attempt.rate, "outcome": outcome, "reason": reason, "invalid": attempt.invalid,
                "achieved": attempt.achieved, "p99_us": p99, "error_share": error_share,
            })
        });
        let objectives = self.plan.objectives.iter().map(|it| format!("{} {}", it.name(), it.target()));
        serde_json::json!({
            "plan": self.request.plan.name,
            "objectives": objectives.collect::<Vec<_>>(),
            "passed": found.passed,
            "failed": found.failed,
            "failed_by": found.failed_by,
            "undecided": found.undecided.as_ref().map(|(rate, reason)| serde_json::json!({ "rate": rate, "reason": reason })),
            "saturated": found.saturated,
            "knee": found.knee,
            "bottleneck": self.bottleneck().map(|(bottleneck, _)| bottleneck),
            "attempts": attempts.collect::<Vec<_>>(),
        })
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
    format!("{:>11}  {outcome:<9}  {}{reason}", show_rate(attempt.rate), results.latency_line())
}

fn table(search: &CapacitySearch, found: &Capacity, wanted: Option<f64>, errors: Option<String>) -> String {
    let mut text = String::from("\n");
    let mut row = |name: &str, value: String| text.push_str(&format!("{name:<LABEL_WIDTH$}{value}\n"));
    row("capacity", bracket(found));
    if let Some(errors) = errors {
        row("errors", errors);
    }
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
    text
}

fn bracket(found: &Capacity) -> String {
    match (found.passed, found.failed) {
        (Some(passed), Some(failed)) => {
            let width = failed / passed - 1.0;
            let remark = if width > WIDTH { ": runs differ too much to say more" } else { "" };
            let remark = if found.undecided.is_some() { "" } else { remark };
            format!("{} passed, {} failed ({:.0} % apart{remark})", show_rate(passed), show_rate(failed), width * 100.0)
        }
        (Some(passed), None) => format!("at least {}; no rate failed", show_rate(passed)),
        (None, Some(failed)) => format!("below {}; no rate passed", show_rate(failed)),
        (None, None) => "unknown".into(),
    }
}
