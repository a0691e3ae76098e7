//! Converts the measurements of the crate [`measure`] into the plain data of [`RunResults`].

use std::time::Duration;

use base::Time;
use measure::{
    FunctionMetrics, Histogram, Latency, Measurement, ObjectiveResult, Outcomes, OutsideWork, RecoveryOutcome,
    ScenarioMetrics, Span, StepMetrics, Trust,
};

use crate::results::{
    ErrorCount, Fault, Function, Gap, LatencyUs, Micros, Objective, ObjectiveStatus, Operations, Rate, Recovery,
    RecoveryState, RunResults, Scenario, Series, SpectrumPoint, Step, Window,
};
use crate::show;

/// Points of the latency spectrum for each halving of the share that is slower.
const SPECTRUM_DENSITY: u32 = 8;

impl RunResults {
    /// Fills in the metrics: everything but checks, objectives, the faults themselves, and the
    /// facts of the run. Call it after [`RunScope::faults`](crate::RunScope::faults) is filled,
    /// because it adds availability and recovery to those faults.
    pub fn measured(&mut self, measurement: &Measurement, lateness: &Histogram, trust: &Trust) {
        let span = measurement.series.span();
        self.load.load_start = instant(span.start);
        self.load.load_seconds = seconds(span.length());
        self.load.operations = measurement.outcomes.into();
        self.load.rate =
            Rate { asked: round_to_nanos(measurement.asked_rate), achieved: round_to_nanos(measurement.achieved_rate) };
        self.histograms(&measurement.latency, &measurement.service, lateness, trust);
        self.load.availability = measurement.outcomes.availability().map(round_to_nanos);
        let gap = |gap: Span| Gap { start_seconds: instant(gap.start), seconds: seconds(gap.length()) };
        self.load.longest_gap = measurement.longest_gap.map(gap);
        self.breakdown.functions =
            measurement.functions.iter().map(|(f, metrics)| function(f.to_string(), metrics)).collect();
        self.breakdown.errors = errors(measurement);
        self.performance.series = series(measurement);
        self.performance.trends = measurement.growths.iter().map(Into::into).collect();
        for fault in &mut self.scope.faults {
            if let Some(it) = measurement.recoveries.iter().rfind(|it| it.faults.contains(&fault.id)) {
                fault.recovery = Some(recovery(it));
            }
            fault.availability = availability(fault, measurement);
        }
    }

    /// Fills in only the percentiles and the spectrum, and whether they can be trusted.
    pub fn histograms(&mut self, latency: &Histogram, service: &Histogram, lateness: &Histogram, trust: &Trust) {
        self.trust.trusted = trust.is_trusted();
        self.trust.untrusted_because = trust.warning().unwrap_or_default().to_string();
        (self.load.latency_us, self.load.service_us, self.load.lateness_us) =
            (latency.into(), service.into(), lateness.into());
        self.load.answered_latency_us = of_answered(latency);
        let point = |p: measure::SpectrumPoint| SpectrumPoint {
            quantile: round_to_nanos(p.quantile),
            latency_us: p.latency.into(),
        };
        self.extras.spectrum = latency.spectrum(SPECTRUM_DENSITY).into_iter().map(point).collect();
    }

    /// Makes latency and rate untrusted, because this work explains the miss of an objective.
    pub fn distrust_for(&mut self, work: OutsideWork) {
        self.trust.trusted = false;
        self.trust.untrusted_because = format!(
            "the machine was busy: work outside the run used {:.1} of {}, and the system waited {} for one",
            work.outside_processors,
            if work.processors == 1 { "1 processor".into() } else { format!("{} processors", work.processors) },
            show::seconds(work.wait_seconds),
        );
        // That bound allows only for the load generator.
        self.load.best_case = None;
        self.trust.outside_work = Some(work);
    }
}

/// The latency of the answered operations, if there are such and others.
fn of_answered(latency: &Histogram) -> Option<LatencyUs> {
    (1..latency.count()).contains(&latency.infinite()).then(|| (&latency.answered()).into())
}

impl Step {
    /// The results of a step, from its names and its measurements.
    pub fn measured(scenario: &str, name: &str, metrics: &StepMetrics) -> Step {
        let operations = metrics.outcomes.into();
        let latency_us = (&metrics.latency).into();
        Step { scenario: scenario.into(), name: name.into(), operations, unexpected: metrics.unexpected, latency_us }
    }

    /// The same step with its answered requests alone; `None` if all or none were answered.
    pub fn answered(&self, latency: &Histogram) -> Option<Step> {
        let Operations { ok, answered, .. } = self.operations;
        let operations = Operations { ok, fail: answered.saturating_sub(ok), info: 0, answered };
        Some(Step { operations, latency_us: of_answered(latency)?, ..self.clone() })
    }
}

impl Scenario {
    /// The results of a scenario, from its name and its measurements.
    pub fn measured(name: &str, metrics: &ScenarioMetrics) -> Scenario {
        let ScenarioMetrics { begun, completed, duration } = metrics;
        Scenario { name: name.into(), begun: *begun, completed: *completed, duration_us: duration.into() }
    }
}

/// A time on the clock of the run.
pub(crate) fn instant(time: Time) -> f64 {
    round_to_nanos(time.seconds())
}

pub(crate) fn seconds(span: Duration) -> f64 {
    round_to_nanos(span.as_secs_f64())
}

/// Rounds to nine decimals. That loses nothing measured, and the number survives a round trip
/// through JSON.
pub(crate) fn round_to_nanos(number: f64) -> f64 {
    (number * 1e9).round() / 1e9
}

fn function(name: String, metrics: &FunctionMetrics) -> Function {
    Function { name, operations: metrics.outcomes.into(), latency_us: (&metrics.latency).into() }
}

fn errors(measurement: &Measurement) -> Vec<ErrorCount> {
    let count = |(kind, &count): (&_, &u64)| ErrorCount { kind: ToString::to_string(kind), count };
    let mut errors: Vec<ErrorCount> = measurement.errors.iter().map(count).collect();
    errors.sort_by_key(|error| std::cmp::Reverse(error.count));
    errors
}

fn series(measurement: &Measurement) -> Series {
    let length = measurement.series.chart_window();
    let origin = measurement.series.span().start;
    let windows = measurement.series.windows(length).iter().map(|it| window(it, origin)).collect();
    Series { window_seconds: seconds(length), windows }
}

fn window(source: &measure::Window, origin: Time) -> Window {
    Window {
        start: instant(origin + source.start),
        seconds: seconds(source.length),
        asked: source.asked,
        ok: source.ok,
        fail: source.fail,
        info: source.info,
        answered: source.answered,
        completed: source.completed,
        p50_us: source.p50.map(Micros::from),
        p99_us: source.p99.map(Micros::from),
        max_us: source.max.map(Micros::from),
    }
}

fn availability(fault: &Fault, measurement: &Measurement) -> Option<f64> {
    let time = |seconds: f64| Time::ZERO + Duration::try_from_secs_f64(seconds).unwrap_or_default();
    let window = measurement.series.between(time(fault.start), time(fault.end));
    (window.asked > 0).then(|| round_to_nanos(window.answered as f64 / window.asked as f64))
}

pub(crate) fn recovery_state(recovered: RecoveryOutcome) -> RecoveryState {
    match recovered {
        RecoveryOutcome::After(_) => RecoveryState::Recovered,
        RecoveryOutcome::NotWithin(_) => RecoveryState::NotRecovered,
        RecoveryOutcome::CutShort(_) => RecoveryState::CutShort,
        RecoveryOutcome::Unmeasured => RecoveryState::Unmeasured,
    }
}

fn recovery(source: &measure::Recovery) -> Recovery {
    Recovery {
        state: recovery_state(source.recovered),
        seconds: source.recovered.time().map(seconds),
        start: instant(source.start),
        longest_gap_seconds: seconds(source.longest_gap),
        shared_by: source.faults.clone(),
    }
}

impl From<Latency> for Micros {
    fn from(latency: Latency) -> Self {
        latency.nanos().map_or(Micros::Never, |nanos| Micros::Finite(nanos as f64 / 1e3))
    }
}

impl From<Duration> for Micros {
    fn from(span: Duration) -> Self {
        Micros::Finite(span.as_nanos() as f64 / 1e3)
    }
}

impl From<&Histogram> for LatencyUs {
    fn from(histogram: &Histogram) -> Self {
        let percentile = |quantile| histogram.percentile(quantile).map(Micros::from);
        LatencyUs {
            p50: percentile(0.5),
            p90: percentile(0.9),
            p99: percentile(0.99),
            p999: percentile(0.999),
            max: histogram.max().map(Micros::from),
            mean: histogram.mean().map(|nanos| Micros::Finite(nanos.round() / 1e3)),
        }
    }
}

impl From<Outcomes> for Operations {
    fn from(outcomes: Outcomes) -> Self {
        let Outcomes { ok, fail, info, answered } = outcomes;
        Operations { ok, fail, info, answered }
    }
}

impl From<ObjectiveResult> for Objective {
    fn from(result: ObjectiveResult) -> Self {
        let ObjectiveResult { name, target, measured, standing, reason, is_untrusted } = result;
        let standing = match standing {
            measure::ObjectiveStatus::Met => ObjectiveStatus::Met,
            measure::ObjectiveStatus::Unknown => ObjectiveStatus::Unknown,
            measure::ObjectiveStatus::Missed => ObjectiveStatus::Missed,
        };
        Objective { name, target, measured, standing, reason, is_untrusted }
    }
}
