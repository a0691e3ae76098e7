//! Formats the numbers and phrases that the terminal summary and the HTML report share.

use std::time::Duration;

use base::escape::printable_line;
use base::units::{show_count, show_duration};

use crate::results::{
    Check, Fault, LatencyUs, LoadSummary, Micros, Objective, ObjectiveStatus, Recovery, RecoveryState, Resources,
    RunResults, Verdict,
};

/// The text with its first letter in upper case.
pub fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).collect::<String>() + chars.as_str()
}

pub(crate) const STEP_COLUMNS: [&str; 9] =
    ["", "invoked", "refused", "errors", "unexpected", "p50", "p90", "p99", "max"];
pub(crate) const SCENARIO_COLUMNS: [&str; 7] = ["", "begun", "completed", "p50", "p90", "p99", "max"];

/// The percentile cells of a row in the step and scenario tables.
pub(crate) fn percentiles(latency: &LatencyUs) -> [String; 4] {
    [latency.p50, latency.p90, latency.p99, latency.max].map(micros)
}

/// The reason for `untrusted` is cut off: it is the same for all objectives and stands at the top.
pub(crate) fn objective_reason(objective: &Objective) -> &str {
    if objective.is_untrusted { "untrusted" } else { &objective.reason }
}

/// `8.42 ms`, `never`, or `-` when nothing was measured.
pub(crate) fn micros(micros: Option<Micros>) -> String {
    match micros {
        None => "-".into(),
        Some(Micros::Never) => "never".into(),
        Some(Micros::Finite(micros)) => seconds(micros / 1e6),
    }
}

/// `1.30 s`, `250 ms`.
pub(crate) fn seconds(seconds: f64) -> String {
    Duration::try_from_secs_f64(seconds).map_or("-".into(), show_duration)
}

/// A point of time in the run: `5.0 s`, `-1.6 s`.
pub(crate) fn instant(seconds: f64) -> String {
    format!("{seconds:.1} s")
}

/// `99.35 %`; never rounded up to 100 % when something is missing.
pub(crate) fn percent(share: Option<f64>) -> String {
    let Some(share) = share.filter(|share| share.is_finite()) else { return "-".into() };
    let hundredths = (share * 10_000.0).floor();
    let decimals = if hundredths % 100.0 == 0.0 { 0 } else { 2 };
    format!("{:.decimals$} %", hundredths / 100.0)
}

/// `25 %`, `0.4 %`; never rounded down to 0 % when something has failed.
pub(crate) fn error_share(share: f64) -> String {
    percent(Some(if share > 0.0 { (share + 1e-9).max(0.000_101) } else { 0.0 }))
}

/// `p50 1.20 ms, p99 8.42 ms` of the answered operations, if others had no answer.
fn answered_latency(load: &LoadSummary) -> Option<String> {
    let latency = load.answered_latency_us?;
    Some(format!("p50 {}, p99 {}", micros(latency.p50), micros(latency.p99)))
}

/// The share of errors, if there were any.
pub(crate) fn errors_of(load: &LoadSummary) -> Option<String> {
    let errors = Some(load.operations.unanswered()).filter(|errors| *errors > 0)?;
    Some(error_share(errors as f64 / load.operations.total() as f64))
}

/// The line on errors below the verdict.
pub(crate) fn errors(load: &LoadSummary) -> Option<String> {
    let share = errors_of(load)?;
    let [errors, all] = [load.operations.unanswered(), load.operations.total()].map(show_count);
    let others = answered_latency(load).map(|latency| format!("; the others took {latency}"));
    Some(format!("{errors} of {all} operations ({share}) failed or got no answer{}", others.unwrap_or_default()))
}

impl RunResults {
    /// The latency with the errors: `p50 1.20 ms, p99 never; 3 % errors, the others p50 1.19 ms, p99 8.42 ms`.
    pub fn latency_line(&self) -> String {
        let mut line = format!("p50 {}, p99 {}", micros(self.load.latency_us.p50), micros(self.load.latency_us.p99));
        line.extend(errors_of(&self.load).map(|share| format!("; {share} errors")));
        if self.load.latency_us.p99 == Some(Micros::Never) {
            line.extend(answered_latency(&self.load).map(|latency| format!(", the others {latency}")));
        }
        line
    }
}

/// The verdict with its caveats: `valid, without 1 of 3 faults, but 1 objective missed`.
pub(crate) fn verdict(results: &RunResults) -> String {
    let count = |standing| results.objectives.iter().filter(|o| o.standing == standing).count();
    let missed = count(ObjectiveStatus::Missed);
    let unknown = count(ObjectiveStatus::Unknown);
    let plural = |count: usize| if count == 1 { "1 objective".to_string() } else { format!("{count} objectives") };
    let without = results.without().or_else(|| results.scope.untested.open().next().map(|_| "not all tested".into()));
    let without = without.map(|without| format!(", {without}")).unwrap_or_default();
    let but = match (results.verdict, missed, unknown) {
        (Verdict::Valid, 0, 0) => String::new(),
        (Verdict::Valid, 0, _) => format!(", but {} unknown", plural(unknown)),
        (Verdict::Valid, _, _) => format!(", but {} missed", plural(missed)),
        _ => String::new(),
    };
    format!("{}{without}{but}", results.verdict.name())
}

/// How the model `jepsen` is displayed. It stands for Jepsen's checker of the same workload.
const RULES: &str = "rules of its workload";

/// The display name of a consistency model.
pub(crate) fn model(name: &str) -> &str {
    if is_workload_rules(name) { RULES } else { name }
}

/// Whether the model is `jepsen`, which is not an adjective like `linearizable`.
pub(crate) fn is_workload_rules(model: &str) -> bool {
    model == "jepsen"
}

/// Whether "it is MODEL" is a sentence, as with `serializable` and unlike with `snapshot-isolation`.
pub(crate) fn is_adjective(model: &str) -> bool {
    ["able", "al", "consistent", "atomic", "specified", "once"].iter().any(|ending| model.ends_with(ending))
}

/// The summary of a run in which all went well; `None` if there are reasons to show instead.
pub(crate) fn success(results: &RunResults) -> Option<String> {
    if results.checks.is_empty() || results.reasons_without_distrust().next().is_some() {
        return None;
    }
    let checked = results.checks.iter().map(|check| check.operations).max().unwrap_or(0);
    let models = results.checks.iter().filter(|check| check.operations > 0).map(|check| match model(&check.model) {
        RULES => "rules of its workload kept",
        name => name,
    });
    let models: Vec<&str> = models.collect();
    let mut text = if has_only_tests(results) {
        crate::checks::TESTS.to_string()
    } else {
        format!("{} over {} operations", models.join(", "), show_count(checked))
    };
    match results.scope.faults.len() {
        0 => {}
        1 => text.push_str(" under 1 fault"),
        count => text.push_str(&format!(" under {count} faults")),
    }
    let objectives: Vec<&Objective> = results.objectives_without_checks().collect();
    let met = objectives.iter().filter(|objective| objective.standing == ObjectiveStatus::Met).count();
    match objectives.len() {
        0 => {}
        1 if met == 1 => text.push_str("; its objective met"),
        count if met == count => text.push_str(&format!("; all {count} objectives met")),
        count => text.push_str(&format!("; {met} of {count} objectives met")),
    }
    Some(text)
}

/// `nodes 9.31 s of CPU, 24.1 us per ok; 0.21 syncs per acknowledged write; assize 3.10 s`.
pub(crate) fn resources(resources: &Resources) -> String {
    let mut parts = Vec::new();
    if let Some(cpu) = resources.cpu_seconds() {
        let each = resources.cpu_us_per_ok.map(|us| format!(", {us:.1} us per ok")).unwrap_or_default();
        parts.push(format!("nodes {cpu:.2} s of CPU{each}"));
    }
    parts.extend(resources.syncs_per_write.map(|syncs| format!("{syncs:.3} syncs per acknowledged write")));
    parts.extend(resources.messages_per_ok.map(|messages| format!("{messages:.1} messages between nodes per ok")));
    parts.push(format!("assize {:.2} s of CPU", resources.bench_cpu_seconds));
    parts.join("; ")
}

/// The size of a check: `19 287 operations in 5.16 ms`; empty if it covers no operation.
pub(crate) fn check(check: &Check) -> String {
    if check.operations == 0 {
        return String::new();
    }
    format!("{} operations in {}", show_count(check.operations), seconds(check.seconds))
}

/// The size of a check, with a note if it covers more than the load phase.
pub(crate) fn check_scope(checked: &Check, load: &LoadSummary) -> String {
    let scope = if checked.operations > load.operations.total() { ", warm-up and final reads included" } else { "" };
    format!("{}{scope}", check(checked))
}

/// Whether the run had test commands instead of a load.
pub(crate) fn has_only_tests(results: &RunResults) -> bool {
    results.load.operations.total() == 0 && results.checks.iter().any(|check| check.model == crate::checks::TESTS)
}

/// `kill leader (n1)`.
pub(crate) fn fault(fault: &Fault) -> String {
    let mut text = format!("{} {}", fault.kind, fault.target);
    if !fault.nodes.is_empty() && fault.nodes != [fault.target.clone()] {
        text.push_str(&format!(" ({})", fault.nodes.join(" ")));
    }
    text
}

/// The recovery from a fault: `1.30 s`, `not recovered`.
pub(crate) fn recovered(recovery: Option<&Recovery>) -> String {
    let Some(recovery) = recovery else { return "not measured".into() };
    match (recovery.state, recovery.seconds) {
        (RecoveryState::Recovered, Some(0.0)) => "at once".into(),
        (RecoveryState::Recovered, Some(time)) => seconds(time),
        (RecoveryState::NotRecovered, _) => "not recovered".into(),
        (RecoveryState::CutShort, _) => "load ended".into(),
        _ => "not measured".into(),
    }
}

/// The longest gap that a fault made.
pub(crate) fn gap(recovery: Option<&Recovery>) -> String {
    match recovery {
        None => "-".into(),
        Some(recovery) if recovery.longest_gap_seconds == 0.0 => "none".into(),
        Some(recovery) => seconds(recovery.longest_gap_seconds),
    }
}

/// The other faults that share a recovery: `with #2, #3`; empty when there are none.
pub(crate) fn shared(fault: &Fault) -> String {
    let others = fault.recovery.iter().flat_map(|recovery| &recovery.shared_by).filter(|&&id| id != fault.id);
    let others: Vec<String> = others.map(|id| format!("#{id}")).collect();
    match others.len() {
        0 => String::new(),
        1..=5 => format!("with {}", others.join(", ")),
        many => format!("with {many} others"),
    }
}

/// Printable lines of at most `width` characters, unless a word is longer.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in printable_line(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => line.extend([" ", word]),
            _ => lines.push(word.into()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_of_several_lines_stays_readable_and_harmless() {
        assert_eq!(wrap("no such\r\n  service\nweb\x1b[2J\r", 80), ["no such service web\u{fffd}[2J\u{fffd}"]);
    }

    #[test]
    fn a_share_is_never_rounded_up_to_all() {
        assert_eq!(percent(Some(0.999_999)), "99.99 %");
        assert_eq!(percent(Some(1.0)), "100 %");
        assert_eq!(percent(Some(0.5)), "50 %");
        assert_eq!(percent(None), "-");
    }

    #[test]
    fn odd_numbers_are_shown_without_panic() {
        assert_eq!(seconds(-1.0), "-");
        assert_eq!(seconds(f64::NAN), "-");
        assert_eq!(seconds(f64::INFINITY), "-");
        assert_eq!(micros(Some(Micros::Finite(850.0))), "850 us");
    }
}
