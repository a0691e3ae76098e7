//! The page of a search: its failures, and whether it still reaches anything new.

use draw::{Axis, Chart, Markup, html, markup};
use runner::folder::shell_word;

use crate::summary::{ExploreSummary, Failure, counted};
use crate::trial::Trial;

const STYLE: &str = ".plot .failed { fill: var(--bad); opacity: .35 } ul { margin: .6em 0; padding-left: 1.2em; overflow-wrap: anywhere }\n";

pub(crate) fn render(summary: &ExploreSummary, trials: &[Trial]) -> String {
    let class = ["good", "bad", "warning"][usize::from(summary.exit_code())];
    let facts = [summary.name.as_str(), &summary.fault_kinds.join(", ")];
    let details = html::list("", html::items(&summary.details()));
    let body = html::header(class, "assize explore", &facts, &summary.headline(), details)
        + html::section("failures", "Failures", summary.failures.iter().map(failure).collect())
        + html::section("progress", "Progress", progress(trials));
    html::page(&format!("{}: {}", summary.name, summary.headline()), STYLE, body)
}

fn failure(failure: &Failure) -> Markup {
    let link = failure.run.as_ref().map(|run| markup!(r#"<li><a href="runs/{}/report.html">its report</a></li>"#, run));
    let lines =
        [vec![format!("seen in {}", counted(failure.runs, "run"))], failure.evidence.clone(), failure.cause()].concat();
    markup!("<h3>{}</h3>", failure.symptom)
        + html::list("", html::items(&lines) + link.unwrap_or_default())
        + html::code("command", &format!("assize run {}", shell_word(&failure.plan)))
}

/// The coverage curve. If it is flat, more time will not help, but a wider plan may.
fn progress(trials: &[Trial]) -> Markup {
    let (mut steps, mut reached) = (Vec::new(), 0.0);
    for (index, trial) in trials.iter().enumerate() {
        reached += trial.reached() as f64;
        steps.push((index as f64, index as f64 + 1.0, reached));
    }
    let runs = Axis::linear(0.0, trials.len().max(1) as f64);
    let runs = runs.with_round_ticks(trials.len().clamp(1, 8) as u32, &|runs| format!("{runs}"));
    let mut chart = Chart::new(runs, Axis::counts(reached), None);
    for (_, step) in trials.iter().zip(&steps).filter(|(trial, _)| trial.symptoms().next().is_some()) {
        chart.band("failed", (step.0, step.1), 1.0);
    }
    chart.steps("line", &steps);
    chart.to_html(
        "",
        "distinct events and assertions reached, by number of runs; failed runs are shaded",
        Markup::default(),
    )
}
