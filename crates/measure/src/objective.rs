//! Evaluates objectives, such as a latency limit (k6 calls them thresholds), against the
//! measurements of a run.
//!
//! Whatever is not known is `unknown`, never `met`: a recovery that was not observed to its end, a
//! model that the checker could not decide, or a latency that a late load generator may have
//! caused. A latency that is within its limit despite a late generator is `met`, and one that the
//! lateness cannot explain is `missed`.

use std::time::Duration;

use base::units::{show_count, show_duration, show_rate};

use crate::error_bar::ErrorBar;
use crate::growth::GrowthMetric;
use crate::histogram::Latency;
use crate::lateness::Trust;
use crate::limits;
use crate::measurement::Measurement;
use crate::recovery::{Recovery, RecoveryOutcome};

/// The share of operations that may fail, unless the user has an objective for errors.
pub const DEFAULT_ERROR_SHARE: f64 = 0.01;

/// A threshold that a run must meet.
#[derive(Clone, Debug, PartialEq)]
pub enum Objective {
    /// The latency at this quantile (0.99 for p99) is at most this.
    Latency(f64, Duration),
    /// The mean latency of the answered operations is at most this.
    Mean(Duration),
    /// At least this many `ok` per second.
    Rate(f64),
    /// At most this share of the operations gets no answer.
    ErrorShare(f64),
    /// At most this many operations get no answer.
    ErrorCount(u64),
    /// From every fault the system recovers within this time.
    Recovery(Duration),
    /// At most this many acknowledged writes are lost.
    LostWrites(u64),
    /// This metric grows by at most this much a second, on every node.
    Growth(GrowthMetric, f64),
    /// The median latency grows by at most this share over the load phase.
    Slowdown(f64),
    /// The history satisfies this consistency model.
    Model(String),
}

/// The measurements and verdicts that objectives are evaluated against.
#[derive(Clone, Debug)]
pub struct ObjectiveInputs<'a> {
    /// The measurement.
    pub measured: &'a Measurement,
    /// Whether its latencies and rates are trustworthy.
    pub trust: &'a Trust,
    /// Acknowledged writes that no order consistent with the final reads contains; `None` if that
    /// was not decided.
    pub lost_writes: Option<u64>,
    /// Models that were decided, and whether the history satisfies them.
    pub models: &'a [(String, Option<bool>)],
}

base::named_enum! {
    /// Whether an objective was reached.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum ObjectiveStatus {
        /// The objective was met.
        Met => "met",
        /// The measurements do not decide it.
        Unknown => "unknown",
        /// The objective was missed.
        Missed => "missed",
    }
}

/// The result of an objective, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectiveResult {
    /// The name of the objective: `p99 latency`.
    pub name: String,
    /// The threshold: `at most 20.0 ms`.
    pub target: String,
    /// The measured value: `8.42 ms`; `-` if nothing was.
    pub measured: String,
    /// The status of the objective.
    pub standing: ObjectiveStatus,
    /// Why it is unknown or missed, unless the values show that; may be empty.
    pub reason: String,
    /// Whether it is unknown only because the measurement cannot be trusted.
    pub is_untrusted: bool,
}

impl ObjectiveResult {
    /// The same measurement with another status, for a reason that lies outside it.
    pub fn overruled(self, standing: ObjectiveStatus, reason: impl Into<String>) -> ObjectiveResult {
        ObjectiveResult { standing, reason: reason.into(), is_untrusted: false, ..self }
    }
}

impl Objective {
    /// Its limit, if it is on a percentile of the latency or on its mean.
    pub fn latency_limit(&self) -> Option<Duration> {
        match self {
            Objective::Latency(_, limit) | Objective::Mean(limit) => Some(*limit),
            _ => None,
        }
    }

    /// Whether it is on the share or the number of errors.
    pub fn limits_errors(&self) -> bool {
        matches!(self, Objective::ErrorShare(_) | Objective::ErrorCount(_))
    }

    /// The name of the objective in reports.
    pub fn name(&self) -> String {
        match self {
            Objective::Latency(quantile, _) => format!("{} latency", percentile_name(*quantile)),
            Objective::Mean(_) => "mean latency".into(),
            Objective::Rate(_) => "achieved rate".into(),
            Objective::ErrorCount(_) => "errors".into(),
            Objective::ErrorShare(_) => "error share".into(),
            Objective::Recovery(_) => "recovery time".into(),
            Objective::LostWrites(_) => "lost writes".into(),
            Objective::Growth(metric, _) => format!("growth of {}", metric.name()),
            Objective::Slowdown(_) => "slow-down".into(),
            Objective::Model(model) => model.clone(),
        }
    }

    /// The threshold, as text.
    pub fn target(&self) -> String {
        match self {
            Objective::Latency(_, limit) | Objective::Mean(limit) | Objective::Recovery(limit) => {
                format!("at most {}", show_duration(*limit))
            }
            Objective::Rate(rate) => format!("at least {}", show_rate(*rate)),
            Objective::ErrorShare(share) => format!("at most {}", show_share(*share)),
            Objective::LostWrites(0) | Objective::ErrorCount(0) => "none".into(),
            Objective::LostWrites(count) | Objective::ErrorCount(count) => format!("at most {}", show_count(*count)),
            Objective::Growth(_, 0.0) => "none".into(),
            Objective::Growth(metric, limit) => format!("at most {}", metric.per_minute(*limit)),
            Objective::Slowdown(share) => format!("at most {}", show_share(*share)),
            Objective::Model(_) => "valid".into(),
        }
    }

    /// Evaluates the objective, without knowing how late the load generator was.
    pub fn evaluate(&self, inputs: &ObjectiveInputs) -> ObjectiveResult {
        self.evaluate_within(inputs, None)
    }

    /// Evaluates the objective. If the load generator was late, a miss is `unknown` unless it is
    /// beyond the error bar.
    pub fn evaluate_within(&self, inputs: &ObjectiveInputs, error_bar: Option<&ErrorBar>) -> ObjectiveResult {
        use Objective::{Latency, Mean, Rate, Recovery, Slowdown};
        let (measured, mut standing, mut reason) =
            self.compare(inputs).unwrap_or(("-".into(), ObjectiveStatus::Unknown, NOT_MEASURED.into()));
        let mut is_untrusted = false;
        let needs_trust = matches!(self, Latency(..) | Mean(_) | Rate(_) | Recovery(_) | Slowdown(_));
        if let Some(warning) = inputs.trust.warning().filter(|_| needs_trust) {
            let is_late = matches!(inputs.trust, Trust::Late(_));
            let certain = match (self, standing) {
                (Slowdown(_), _) => error_bar.filter(|it| it.is_negligible()).map(|_| reason.clone()),
                (_, ObjectiveStatus::Met) => Some("although the load generator was late".into()),
                (_, ObjectiveStatus::Missed) => error_bar.and_then(|it| self.certain_miss(inputs.measured, it)),
                _ => None,
            };
            match certain.filter(|_| is_late) {
                Some(certain) => reason = certain,
                None => {
                    standing = ObjectiveStatus::Unknown;
                    reason = format!("untrusted: {warning}");
                    is_untrusted = true;
                }
            }
        } else if needs_trust && error_bar.is_some_and(|it| self.is_too_close(standing, inputs.measured, it)) {
            standing = ObjectiveStatus::Unknown;
            reason = TOO_CLOSE.into();
        }
        ObjectiveResult { name: self.name(), target: self.target(), measured, standing, reason, is_untrusted }
    }

    /// Whether lateness that is small beside the figure may still have decided the objective.
    fn is_too_close(&self, standing: ObjectiveStatus, measured: &Measurement, error_bar: &ErrorBar) -> bool {
        if !error_bar.is_wide {
            return false;
        }
        match (self, standing) {
            (_, ObjectiveStatus::Unknown) => false,
            (Objective::Slowdown(_), _) => !error_bar.is_negligible(),
            (_, ObjectiveStatus::Met) => false,
            (_, ObjectiveStatus::Missed) => self.certain_miss(measured, error_bar).is_none(),
        }
    }

    /// Why the objective would be missed with a punctual load generator too, if it would.
    fn certain_miss(&self, measured: &Measurement, error_bar: &ErrorBar) -> Option<String> {
        let best = match self {
            Objective::Latency(quantile, limit) => match error_bar.least_latency(&measured.latency, *quantile) {
                Latency::Infinite => return Some(UNANSWERED.into()),
                least => (least > Latency::from(*limit)).then(|| format!("at least {least}")),
            },
            Objective::Mean(limit) => {
                let least = error_bar.least_mean(&measured.latency);
                (least > *limit).then(|| format!("at least {}", show_duration(least)))
            }
            Objective::Rate(wanted) => {
                let length = measured.series.span().length();
                let most = error_bar.most_rate(measured.achieved_rate, measured.asked_rate, length);
                (most < *wanted).then(|| format!("at most {}", show_rate(most)))
            }
            Objective::Recovery(limit) => {
                let (_, standing, after) = recovery(measured, *limit + error_bar.longest()?)?;
                (standing == ObjectiveStatus::Missed).then(|| format!("{after}, also"))
            }
            _ => None,
        };
        Some(format!("{} with a punctual load generator", best?))
    }

    /// The measured value, the status and its reason, or `None` if nothing was measured.
    fn compare(&self, inputs: &ObjectiveInputs) -> Option<(String, ObjectiveStatus, String)> {
        let measured = inputs.measured;
        let plain = |text: String, is_met: bool| Some((text, ObjectiveStatus::from_met(is_met), String::new()));
        match self {
            Objective::Latency(quantile, limit) => {
                let latency = measured.latency.percentile(*quantile)?;
                let reason = if latency == Latency::Infinite { UNANSWERED } else { "" };
                Some((latency.to_string(), ObjectiveStatus::from_met(latency <= Latency::from(*limit)), reason.into()))
            }
            Objective::Mean(limit) => {
                let mean = Duration::from_nanos(measured.latency.mean()?.round() as u64);
                plain(show_duration(mean), mean <= *limit)
            }
            Objective::ErrorCount(limit) => {
                let all = Some(measured.outcomes.total()).filter(|all| *all > 0)?;
                let errors = all - measured.outcomes.answered;
                plain(show_count(errors), errors <= *limit)
            }
            Objective::Rate(rate) => plain(show_rate(measured.achieved_rate), measured.achieved_rate >= *rate),
            Objective::ErrorShare(limit) => {
                let share = measured.outcomes.error_share()?;
                plain(show_share(share), share <= *limit)
            }
            Objective::Recovery(limit) => recovery(measured, *limit),
            Objective::LostWrites(limit) => plain(show_count(inputs.lost_writes?), inputs.lost_writes? <= *limit),
            Objective::Growth(metric, limit) => limits::growth(&measured.growths, *metric, *limit),
            Objective::Slowdown(share) => limits::slowdown(&measured.growths, measured.series.span(), *share),
            Objective::Model(model) => match inputs.models.iter().find(|(name, _)| name == model)?.1 {
                Some(valid) => plain(if valid { "valid" } else { "invalid" }.into(), valid),
                None => Some(("unknown".into(), ObjectiveStatus::Unknown, String::new())),
            },
        }
    }
}

impl ObjectiveStatus {
    pub(crate) fn from_met(is_met: bool) -> ObjectiveStatus {
        if is_met { ObjectiveStatus::Met } else { ObjectiveStatus::Missed }
    }
}

const UNANSWERED: &str = "too many operations got no answer";
const TOO_CLOSE: &str = "the load generator was late by enough to decide it";
const NOT_MEASURED: &str = "not measured";

/// Evaluates the worst recovery, from a fault or from an overload.
fn recovery(measured: &Measurement, limit: Duration) -> Option<(String, ObjectiveStatus, String)> {
    let after_fault = |recovery: &Recovery| {
        let faults: Vec<String> = recovery.faults.iter().map(|id| format!("#{id}")).collect();
        (recovery.recovered, format!("after fault {}", faults.join(", ")))
    };
    let overload = measured.stress.iter().filter_map(|stress| stress.overload.as_ref()?.recovered);
    let overload = overload.map(|recovered| (recovered, "after the load fell".to_string()));
    let checked = measured.recoveries.iter().map(after_fault).chain(overload).map(|(recovered, after)| {
        let (rank, standing, text) = evaluate_recovery(recovered, limit);
        (standing, rank, text, after)
    });
    let (standing, _, measured, after) = checked.max_by(|a, b| (a.0, a.1).cmp(&(b.0, b.1)))?;
    Some((measured, standing, after))
}

fn evaluate_recovery(recovered: RecoveryOutcome, limit: Duration) -> (Duration, ObjectiveStatus, String) {
    match recovered {
        RecoveryOutcome::After(time) => (time, ObjectiveStatus::from_met(time <= limit), show_duration(time)),
        RecoveryOutcome::NotWithin(watched) if watched > limit => {
            (watched, ObjectiveStatus::Missed, format!("not within {}", show_duration(watched)))
        }
        RecoveryOutcome::NotWithin(watched) => {
            (watched, ObjectiveStatus::Unknown, format!("not within {}, when the load ended", show_duration(watched)))
        }
        RecoveryOutcome::CutShort(watched) => (watched, ObjectiveStatus::Unknown, "load ended too early".into()),
        RecoveryOutcome::Unmeasured => (Duration::ZERO, ObjectiveStatus::Unknown, "nothing to compare with".into()),
    }
}

/// `p99.9` for 0.999.
fn percentile_name(quantile: f64) -> String {
    let percent = format!("{:.4}", quantile * 100.0);
    format!("p{}", percent.trim_end_matches('0').trim_end_matches('.'))
}

pub(crate) fn show_share(share: f64) -> String {
    let percent = format!("{:.2}", share * 100.0);
    format!("{} %", percent.trim_end_matches('0').trim_end_matches('.'))
}
