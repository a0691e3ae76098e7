//! Prints the results of `assize load` as text or JSON.

use std::fmt::Write as _;

use base::units::{show_count, show_duration, show_rate};
use measure::{Histogram, Latency};
use report::{AgentsReport, ObjectiveStatus, RunResults, ServerResults, Verdict};
use url_load::{LoadConfig, LoadObjective, LoadOutcome, status_name};
use workload::Profile;

const PERCENTILES: [(&str, f64); 5] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)];

fn percentiles(histogram: &Histogram) -> Vec<(&'static str, Option<Latency>)> {
    PERCENTILES.iter().map(|(name, quantile)| (*name, histogram.percentile(*quantile))).collect()
}

pub fn summary(url: &str, config: &LoadConfig<'_>, outcome: &LoadOutcome, results: &RunResults) -> String {
    let report = &outcome.report;
    let load_description = match &config.profile {
        Profile::Open(_) => format!("{} offered", show_rate(report.offered_per_s())),
        Profile::Closed { processes, .. } => format!("{processes} processes, closed loop"),
    };
    let mut text = format!("\n{} {url}\n{load_description}, for {}\n\n", config.method, show_duration(report.lasted()));
    let mut row = |name: &str, value: String| _ = writeln!(text, "  {name:<11}{value}");
    let good = show_rate(outcome.good_per_s());
    row(
        "answers",
        format!("{good} without error, {} in all, {}", show_count(report.counts.answered), size(outcome.bytes)),
    );
    let show = |latency: Option<Latency>| latency.map_or("-".to_string(), |latency| latency.to_string());
    let shown = percentiles(&report.latency).into_iter().map(|(name, latency)| format!("{name} {}", show(latency)));
    row("latency", shown.collect::<Vec<_>>().join("   "));
    if results.load.answered_latency_us.is_some() {
        let answered = percentiles(&report.latency.answered());
        let shown = answered.into_iter().map(|(name, latency)| format!("{name} {}", show(latency)));
        let share = report.latency.infinite() as f64 / report.latency.count() as f64;
        row("answered", format!("{}   without {:.2} % errors", shown.collect::<Vec<_>>().join("   "), share * 100.0));
    }
    let has_error_statuses = outcome.good() < report.counts.answered;
    if has_error_statuses || matches!(config.profile, Profile::Open(_)) {
        let shown = percentiles(&report.service).into_iter().map(|(name, latency)| format!("{name} {}", show(latency)));
        row("service", shown.collect::<Vec<_>>().join("   "));
    }
    let statuses =
        outcome.statuses.iter().map(|(status, count)| format!("{}: {}", status_name(*status), show_count(*count)));
    row("statuses", if outcome.statuses.is_empty() { "none".into() } else { statuses.collect::<Vec<_>>().join("   ") });
    let errors: Vec<String> =
        outcome.unanswered().map(|(kind, count)| format!("{kind}: {}", show_count(count))).collect();
    if !errors.is_empty() {
        row("errors", errors.join("   "));
    }
    if let Some(warning) = report.trust().warning() {
        row("untrusted", warning.to_string());
    }
    if let Some(bottleneck) = &results.performance.diagnosis.bottleneck {
        row("bottleneck", bottleneck.sentences());
        bottleneck.figures.iter().for_each(|figure| row("", figure.clone()));
    }
    results.notes.iter().for_each(|note| row("note", base::escape::printable_line(note)));
    for check in results.checks.iter().filter(|check| check.verdict != Verdict::Valid) {
        row(
            if check.verdict == Verdict::Invalid { "FAILED" } else { "UNKNOWN" },
            base::escape::printable_line(&check.reason),
        );
    }
    for report::Objective { name, target, measured, standing, reason, .. } in &results.objectives {
        let (standing, reason) = match standing {
            ObjectiveStatus::Met => ("met", String::new()),
            ObjectiveStatus::Unknown => ("unknown", String::new()),
            ObjectiveStatus::Missed => {
                ("MISSED", if reason.is_empty() { String::new() } else { format!(" ({reason})") })
            }
        };
        row(standing, format!("{name} {target}: {measured}{reason}"));
    }
    for times in &results.extras.tables {
        let rows = times.rows.iter().map(|(name, numbers)| [vec![name.clone()], times.cells(numbers)].concat());
        let mut headings = times.headings();
        headings[0] = &times.title;
        text += &table(&headings, rows.collect());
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

/// The tables by server and by agent, if there are several.
pub fn parts_summary(servers: &[ServerResults], agents: &AgentsReport) -> String {
    let servers = table(&ServerResults::HEADINGS, servers.iter().map(ServerResults::row).collect());
    let text = servers + &table(&AgentsReport::HEADINGS, agents.rows());
    agents.missing_load().iter().fold(text, |text, missing| format!("{text}\n{missing}\n"))
}

/// Rows of a name and numbers; nothing if there are none.
fn table(headings: &[&str], rows: Vec<Vec<String>>) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let rows = [vec![headings.iter().map(ToString::to_string).collect()], rows].concat();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let mut text = String::from("\n");
    for row in &rows {
        let numbers = (1..row.len()).map(|column| format!("  {:>1$}", row[column], width(column)));
        let _ = writeln!(text, "  {:<2$}{}", row[0], numbers.collect::<String>().trim_end(), width(0));
    }
    text
}

fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{:.1} kB", bytes as f64 / 1e3),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

pub fn json(
    url: &str,
    config: &LoadConfig<'_>,
    outcome: &LoadOutcome,
    objectives: &[LoadObjective],
    results: &RunResults,
) -> serde_json::Value {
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
        serde_json::json!({ "objective": objective.text, "measured": measured, "met": met, "standing": objective.status(outcome) })
    });
    serde_json::json!({
        "url": url,
        "method": config.method,
        "seconds": report.lasted().as_secs_f64(),
        "asked_per_s": report.offered_per_s(),
        "good_per_s": outcome.good_per_s(),
        "error_share": outcome.error_share(),
        "answered": report.counts.answered,
        "latency_us": to_json(&report.latency),
        "answered_latency_us": to_json(&report.latency.answered()),
        "service_us": to_json(&report.service),
        "statuses": outcome.statuses.iter().map(|(status, count)| (status.to_string(), *count)).collect::<std::collections::BTreeMap<_, _>>(),
        "errors": outcome.unanswered().map(|(kind, count)| (kind.to_string(), count)).collect::<std::collections::BTreeMap<_, _>>(),
        "bytes": outcome.bytes,
        "untrusted": report.trust().warning(),
        "best_case": results.load.best_case,
        "bottleneck": results.performance.diagnosis.bottleneck,
        "incidents": results.breakdown.incidents,
        "tables": results.extras.tables,
        "reasons": results.reasons,
        "notes": results.notes,
        "objectives": evaluated.collect::<Vec<_>>(),
    })
}
