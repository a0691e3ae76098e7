//! Runs a plan at one rate after another to find its capacity (`assize capacity`), and decides
//! whether the system sustained each rate.

mod visits;

use std::time::Duration;

use measure::Objective;
use measure::capacity::{CapacitySearch, RateAttempt, RateOutcome};
use report::{Micros, ObjectiveStatus, RequestCalls, RunResults, Verdict};
use workload::scenario::Sessions;
use workload::{Profile, Shape, Spacing};

pub use self::visits::{RefusedStep, VisitLoad};
use crate::{PlanText, RunSeries};
use run::{RunError, RunPlan};

/// The first rate, if the plan has no constant rate.
const DEFAULT_START_RATE: f64 = 100.0;

/// The run that confirms a rate is so many times as long as the others.
const CONFIRMATION_FACTOR: u32 = 4;

/// The objective of a plan that has none for latency.
const DEFAULT_LATENCY: (&str, &str) = ("objectives.p99", "100ms");
/// Unlike the default of a run, it also counts the operations that were never sent.
const DEFAULT_ERRORS: (&str, &str) = ("objectives.error_share", "1%");

/// A plan that is run at one rate after another, without its faults and admin operations.
pub struct CapacityPlan {
    plan: PlanText,
    /// `constant` or `poisson`.
    profile: &'static str,
    graceful_stop: Duration,
    longer_visit: Option<Duration>,
    /// How long a rate is measured.
    length: Duration,
    /// Set if the plan was made from a recording.
    visit: Option<VisitLoad>,
    /// Whether the steps of each scenario come in one order, so that its users can be counted.
    counts_users: bool,
    /// The first rate.
    pub start_rate: f64,
    /// No higher rate is tried.
    pub max_rate: f64,
    /// The objectives of each run.
    pub objectives: Vec<Objective>,
    /// Whether the plan has no objective for latency, so that defaults are used.
    pub has_default_objectives: bool,
}

impl CapacityPlan {
    /// Reads the plan with one more override. Each rate is measured for `length`, or for a whole visit
    /// if that takes longer.
    pub fn new(
        plan: &PlanText,
        length: Duration,
        extra_override: Option<(&str, &str)>,
    ) -> Result<CapacityPlan, RunError> {
        // Remove the faults first: they may not fit a shorter run or another number of nodes.
        let mut plan =
            plan.with([("faults", "{}"), ("admin", "{}"), ("phases.load", &micros(length))]).with(extra_override);
        let parsed = plan.read(1)?;
        // Only after a whole visit do all its steps come at the full rate.
        let visit = parsed.load.generator.sessions().map(Sessions::longest_pauses).unwrap_or_default();
        let phases = [("phases.warmup", parsed.phases.warmup), ("phases.load", parsed.phases.load)];
        for (phase, _) in phases.iter().filter(|(_, length)| *length < visit) {
            plan = plan.with([(*phase, micros(visit).as_str())]);
        }
        let (profile, rate) = arrival_profile(&parsed)?;
        let is_linear = |it: &Sessions| !(0..parsed.load.generator.steps().len()).any(|step| it.marks_iterations(step));
        let has_default_objectives = !parsed.checks.objectives.iter().any(|it| it.latency_limit().is_some());
        let limits_errors = parsed.checks.objectives.iter().any(Objective::limits_errors);
        let mut plan = plan.with(has_default_objectives.then_some(DEFAULT_LATENCY));
        if !limits_errors {
            plan = plan.with([DEFAULT_ERRORS]);
        }
        // A rate objective is compared with the capacity, so it must not stop a single run.
        if parsed.checks.objectives.iter().any(|it| matches!(it, Objective::Rate(_))) {
            plan = plan.with([("objectives.stop_early", "false")]);
        }
        let start_rate = rate.unwrap_or(DEFAULT_START_RATE);
        let objectives = plan.read(1)?.checks.objectives;
        Ok(CapacityPlan {
            plan,
            profile,
            graceful_stop: parsed.load.shape.graceful_stop,
            longer_visit: phases.iter().any(|(_, length)| *length < visit).then_some(visit),
            length: parsed.phases.load.max(visit),
            visit: None,
            counts_users: parsed.load.generator.sessions().is_some_and(is_linear),
            start_rate,
            max_rate: f64::INFINITY,
            objectives,
            has_default_objectives,
        })
    }

    /// How long a visit pauses, if the warm-up or the load had to be lengthened to that.
    pub fn longer_visit(&self) -> Option<Duration> {
        self.longer_visit
    }

    /// Runs the rates that the search chooses, until it is over or a run ends with an error.
    pub fn search(
        &self,
        series: RunSeries<'_>,
        on_run: &mut dyn FnMut(&RateAttempt, &RunResults),
    ) -> (CapacitySearch, Result<(), RunError>) {
        let mut search = CapacitySearch::new(self.start_rate).up_to(self.max_rate);
        while let Some(rate) = search.next_rate() {
            let length = self.length_of_run(rate, search.is_confirming());
            let results = match series.run(&self.plan_at(rate, &search), search.attempts().len() as u64) {
                Ok(results) => results,
                Err(error) => return (search, Err(error)),
            };
            let mut attempt = evaluate(rate, &self.objectives, &results);
            let unsteady = visits::unsteady(&results, self.visit.is_some()).filter(|_| self.counts_users);
            if let Some(reason) = unsteady.filter(|_| attempt.outcome == RateOutcome::Passed) {
                let is_excused = results.trust.outside_work.is_some();
                attempt.outcome = if is_excused { RateOutcome::Undecided(reason) } else { RateOutcome::Failed(reason) };
            }
            if let Some(step) = self.refused_step(&results) {
                attempt.outcome = RateOutcome::Undecided(step.to_string());
                search.give_up();
            }
            on_run(&attempt, &results);
            search.record_part(attempt, results.load.load_seconds / length.as_secs_f64());
        }
        (search, Ok(()))
    }

    /// Lets the users, the warm-up and the lengths of the runs follow from a recorded visit.
    pub fn follow(&mut self, visit: VisitLoad) {
        self.visit = Some(visit);
    }

    /// The step of a recorded visit that the application has begun to refuse, although it answers in time.
    pub fn refused_step(&self, results: &RunResults) -> Option<RefusedStep> {
        RefusedStep::find(results, &self.objectives).filter(|_| self.visit.is_some())
    }

    fn length_of_run(&self, rate: f64, is_confirmation: bool) -> Duration {
        match (&self.visit, is_confirmation) {
            (Some(visit), true) => visit.confirmation(),
            (Some(visit), false) => visit.length(rate),
            (None, true) => self.length * CONFIRMATION_FACTOR,
            (None, false) => self.length,
        }
    }

    fn plan_at(&self, rate: f64, search: &CapacitySearch) -> PlanText {
        let length = micros(self.length_of_run(rate, search.is_confirming()));
        let mut set = vec![("load".into(), self.load_section(rate)), ("phases.load".into(), length)];
        if let Some(visit) = &self.visit {
            set.extend(visit.settings(rate).into_iter().filter(|(key, _)| !self.plan.overrides(key)));
            // A long run that cannot pass any more would only cost time.
            if search.is_confirming() && self.wanted_rate().is_none() {
                set.push(("objectives.stop_early".into(), "true".into()));
            }
        }
        self.plan.with(set)
    }

    /// What replaces the plan's `[load]`.
    fn load_section(&self, rate: f64) -> String {
        let graceful_stop = self.graceful_stop.as_micros();
        format!(r#"{{ profile = "{}", rate = "{rate}/s", graceful_stop = "{graceful_stop}us" }}"#, self.profile)
    }

    /// The plan's rate objective, if any.
    pub fn wanted_rate(&self) -> Option<f64> {
        self.objectives.iter().find_map(|objective| match objective {
            Objective::Rate(rate) => Some(*rate),
            _ => None,
        })
    }

    /// Whether the capacity found is sufficient. An invalid history at any rate counts as missed.
    pub fn status(&self, search: &CapacitySearch) -> ObjectiveStatus {
        if search.attempts().iter().any(|attempt| attempt.invalid) {
            return ObjectiveStatus::Missed;
        }
        let found = search.found();
        let enough = |passed: f64| self.wanted_rate().is_none_or(|wanted| passed >= wanted);
        match (found.undecided, found.passed, found.failed) {
            (None, Some(passed), None) if passed >= self.max_rate && enough(passed) => ObjectiveStatus::Met,
            (Some(_), ..) | (None, Some(_), None) => ObjectiveStatus::Unknown,
            (None, Some(passed), Some(_)) if enough(passed) => ObjectiveStatus::Met,
            _ => ObjectiveStatus::Missed,
        }
    }
}

fn micros(length: Duration) -> String {
    format!("{}us", length.as_micros())
}

/// The name of the plan's arrival profile, and its rate if that is constant.
fn arrival_profile(plan: &RunPlan) -> Result<(&'static str, Option<f64>), RunError> {
    let unavailable = |text: String| Err(RunError::Unavailable(text));
    if plan.backend.virtual_time {
        return unavailable(format!(
            "`{}` runs in virtual time, where computing takes none and any rate can be had; \
             search in real time: `--set testbed=auto`",
            plan.name
        ));
    }
    if plan.load.generator.sessions().is_some_and(|sessions| !sessions.has_shared_load()) {
        let help = "give one of them a `weight` instead: the search sets the rate of `[load]`";
        return unavailable(format!("all scenarios of `{}` have a load of their own; {help}", plan.name));
    }
    match &plan.load.profile {
        Profile::Closed { processes, .. } => unavailable(format!(
            "`{}` has a closed loop, which sends only as fast as the system responds, so there is no rate to search; \
             give it one: `--set 'load={{rate=\"100/s\"}}' --set client.processes={processes}`",
            plan.name
        )),
        Profile::Open(arrivals) => {
            let profile = if matches!(arrivals.spacing, Spacing::Even) { "constant" } else { "poisson" };
            let rate = if let Shape::Constant { rate } = arrivals.shape { Some(rate) } else { None };
            Ok((profile, rate))
        }
    }
}

/// Evaluates a run at this rate by the standing of the objectives in its results.
pub fn evaluate(rate: f64, _objectives: &[Objective], results: &RunResults) -> RateAttempt {
    let p99 = results.load.latency_us.p99.filter(|_| results.trust.trusted);
    RateAttempt {
        rate,
        outcome: outcome(results),
        invalid: results.verdict == Verdict::Invalid,
        achieved: results.load.rate.achieved,
        p99_us: p99.map(|p99| p99.finite().unwrap_or(f64::INFINITY)),
    }
}

fn outcome(results: &RunResults) -> RateOutcome {
    let invalid = (results.verdict == Verdict::Invalid).then(|| with_reason("invalid", results));
    // A backlog is no sign of the system's limit if other work has taken its processors.
    let backlog = falls_behind(results).filter(|_| results.trust.outside_work.is_none());
    let missed = invalid.into_iter().chain(missed(results)).chain(backlog);
    let missed: Vec<String> = missed.collect();
    if !missed.is_empty() {
        let client_notes = results.load.too_few_clients.clone();
        return RateOutcome::Failed(missed.into_iter().chain(client_notes).collect::<Vec<_>>().join("; "));
    }
    let undecided =
        results.objectives.iter().find(|it| it.standing == ObjectiveStatus::Unknown && !is_ignored_objective(&it.name));
    match (results.verdict, undecided) {
        (Verdict::Valid, None) => RateOutcome::Passed,
        (Verdict::Valid, Some(undecided)) => {
            RateOutcome::Undecided(format!("{}: {}", undecided.name, undecided.reason))
        }
        _ => RateOutcome::Undecided(with_reason("unknown", results)),
    }
}

fn with_reason(verdict: &str, results: &RunResults) -> String {
    results.reasons.first().map_or(verdict.to_string(), |reason| format!("{verdict}: {reason}"))
}

/// A run below the rate objective cannot meet it, however fast the system is. So that objective is
/// compared with the capacity that was found, not with single runs. Counts of calls do not depend on the rate.
fn is_ignored_objective(name: &str) -> bool {
    name == Objective::Rate(0.0).name() || name.starts_with(RequestCalls::OBJECTIVE)
}

/// Each objective that the run has missed, and by how much.
fn missed(results: &RunResults) -> Vec<String> {
    let evaluated = results.objectives.iter().filter(|evaluated| !is_ignored_objective(&evaluated.name));
    let missed = evaluated.filter(|evaluated| evaluated.standing == ObjectiveStatus::Missed);
    missed.map(|evaluated| format!("{} {}, wanted {}", evaluated.name, evaluated.measured, evaluated.target)).collect()
}

fn finite(micros: Option<Micros>) -> Option<f64> {
    micros.and_then(Micros::finite)
}

/// A backlog above this share of the operations means that the system falls behind.
const MAX_BACKLOG_SHARE: f64 = 0.005;
/// A smaller backlog may be chance.
const MIN_BACKLOG: f64 = 10.0;

/// Detects a growing backlog, with which a longer run would miss any latency objective.
///
/// The backlog is the operations sent minus those completed, after the first fifth of the run. It
/// may be as large as rate × max(p99 of that fifth, lateness of the generator).
fn falls_behind(results: &RunResults) -> Option<String> {
    let windows = &results.performance.series.windows;
    let (first, later) = windows.split_at(windows.len().div_ceil(5));
    let baseline_p99_us = first.iter().filter_map(|window| finite(window.p99_us)).fold(0.0, f64::max);
    let sum = |field: fn(&report::Window) -> f64| later.iter().map(field).sum::<f64>();
    let sent = sum(|it| it.ok as f64);
    let completed = sum(|it| it.completed as f64);
    let seconds = sum(|it| it.seconds);
    let in_flight = baseline_p99_us.max(finite(results.load.lateness_us.max)?) / 1e6 * sent / seconds;
    let allowed = MIN_BACKLOG.max(MAX_BACKLOG_SHARE * sent).max(in_flight);
    (sent - completed > allowed).then(|| {
        format!("falls behind: {:.0} of {:.0} operations a second answered", completed / seconds, sent / seconds)
    })
}

#[cfg(test)]
mod tests {
    use report::{Rate, Series, Window};

    use super::*;

    const OBJECTIVES: &[Objective] = &[Objective::Latency(0.99, Duration::from_millis(100))];

    /// A valid run of five seconds at 1000/s, with these completions per second, p99 and standing.
    fn run(answered: u64, p99_us: f64, standing: ObjectiveStatus) -> RunResults {
        let micros = |micros| Some(Micros::Finite(micros));
        let window =
            Window { seconds: 0.25, ok: 250, completed: answered / 4, p99_us: micros(900.0), ..Window::default() };
        let mut results = RunResults::default();
        results.verdict = Verdict::Valid;
        results.trust.trusted = standing != ObjectiveStatus::Unknown;
        results.load.rate = Rate { asked: 1000.0, achieved: answered as f64 };
        (results.load.latency_us.p50, results.load.latency_us.p99) = (micros(500.0), micros(p99_us));
        results.load.lateness_us.max = micros(5000.0);
        results.objectives =
            vec![report::Objective { name: OBJECTIVES[0].name(), standing, ..report::Objective::default() }];
        results.performance.series = Series { window_seconds: 0.25, windows: vec![window; 20] };
        results
    }

    fn outcome_of(results: &RunResults) -> &'static str {
        match evaluate(1000.0, OBJECTIVES, results).outcome {
            RateOutcome::Passed => "passed",
            RateOutcome::Failed(_) => "failed",
            RateOutcome::Undecided(_) => "undecided",
        }
    }

    #[test]
    fn a_rate_passes_only_if_all_is_met_and_the_system_keeps_up() {
        assert_eq!(outcome_of(&run(1000, 900.0, ObjectiveStatus::Met)), "passed");
        assert_eq!(outcome_of(&run(1000, 200_000.0, ObjectiveStatus::Missed)), "failed");
        assert_eq!(outcome_of(&run(980, 900.0, ObjectiveStatus::Met)), "failed", "2 % pile up");
        for (verdict, expected) in [(Verdict::Invalid, "failed"), (Verdict::Unknown, "undecided")] {
            let mut results = run(1000, 900.0, ObjectiveStatus::Met);
            results.verdict = verdict;
            assert_eq!(outcome_of(&results), expected);
        }
    }

    #[test]
    fn a_late_generator_excuses_only_what_it_can_have_caused() {
        assert_eq!(outcome_of(&run(1000, 104_000.0, ObjectiveStatus::Unknown)), "undecided");
        assert_eq!(outcome_of(&run(1000, 106_000.0, ObjectiveStatus::Missed)), "failed");
    }
}
