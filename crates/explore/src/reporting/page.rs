//! The page of a search: its failures, and whether it still reaches anything new.

use std::sync::LazyLock;

use base::draw::{Axis, Chart, Markup, html, markup};
use base::escape::shell_word;
use report::{Finding, RunResults};

use crate::reporting::failure::Failure;
use crate::reporting::summary::{ExploreSummary, counted};
use crate::reporting::{calls, failed_runs, service_map};
use crate::search_run::SearchRun;

const OWN_STYLE: &str = "\
.plot .failed { fill: var(--bad); opacity: .35 }
header.bad h1 { font-size: 27px; letter-spacing: 0; margin: 0 0 14px } header.bad .about { margin-bottom: 14px }
.finding { margin-bottom: 48px } .finding > .lead { font-size: 21px; max-width: none }
.finding > .story { list-style: none; padding: 0 } .finding > .story li { margin: 0; white-space: pre-wrap }
.finding > .sequence { max-width: none } .finding > .sequence li { padding: 2px 0 }
";

static STYLE: LazyLock<String> =
    LazyLock::new(|| [RunResults::STYLE, calls::STYLE, service_map::STYLE, OWN_STYLE].concat());

pub(crate) fn render(summary: &ExploreSummary, runs: &[SearchRun]) -> String {
    let body = header(summary)
        + html::section("failed", "All failed runs", failed_runs::to_html(&summary.outcomes.failed_runs))
        + html::section("services", "Where the faults went", fault_map(summary))
        + html::section("calls", "Calls between services", summary.coverage.calls.to_html())
        + html::section("progress", "Progress", progress(summary, runs))
        + html::section("method", "What was tested", html::list("", lines(&summary.details())));
    html::page(&format!("{}: {}", summary.name, summary.headline()), &STYLE, body)
}

fn header(summary: &ExploreSummary) -> Markup {
    let facts = [summary.name.as_str(), &format!("assize {}", summary.version)];
    let headline = summary.headline();
    let lead = html::paragraph("lead", &headline) + html::list("", lines(&summary.api.reach));
    let failures: Markup = summary.failures.iter().map(failure).collect();
    let content = markup!("<div id=\"failures\">{}</div>\n", failures) + figures(summary);
    match summary.exit_code() {
        0 => html::header("good", "assize explore", &facts, "No failure", lead + content),
        1 => html::header("bad", "assize explore", &facts, &headline, content),
        _ => html::header("warning", "assize explore", &facts, "Undecided", lead + content),
    }
}

fn figures(summary: &ExploreSummary) -> Markup {
    let mut figures = vec![
        ("Runs", summary.outcomes.runs),
        ("Passed", summary.outcomes.passed),
        ("Failed", summary.outcomes.failed),
        ("Faults", summary.coverage.faults),
        ("Events reached", summary.coverage.reached),
    ];
    if summary.api.is_tested {
        figures.retain(|(_, count)| *count > 0);
    }
    let figures: Markup =
        figures.iter().map(|(name, count)| markup!("<div><dt>{}</dt><dd>{}</dd></div>", *name, *count)).collect();
    markup!("<dl class=\"figures\">{}</dl>\n", figures)
}

/// The races of an API need no fault, so such a search may have had none. A test command alone has no services.
fn fault_map(summary: &ExploreSummary) -> Markup {
    if summary.tests.is_alone || (summary.api.is_tested && summary.coverage.faults == 0) {
        return Markup::default();
    }
    service_map::render(&summary.coverage.services)
}

fn lines(lines: &[String]) -> Markup {
    lines.iter().map(|line| markup!("<li>{}</li>", html::prose(line))).collect()
}

fn failure(failure: &Failure) -> Markup {
    let link = failure.run.as_ref().map(|run| markup!(r#"; <a href="runs/{}/report.html">this run's report</a>"#, run));
    let mut evidence = failure.evidence_html.clone();
    if evidence.is_empty() {
        evidence = html::list("story", html::items(&failure.evidence));
    }
    let content = markup!("<p class=\"lead\">{}</p>", html::prose(&failure.what_happened))
        + failure.main_finding.as_ref().map(Finding::picture_html).unwrap_or_default()
        + html::code("command", &format!("assize run {}", shell_word(&failure.plan)))
        + markup!("<p class=\"what\">Seen in {}{}</p>", counted(failure.runs, "run"), link)
        + html::list("story", lines(&failure.cause()))
        + markup!("<details><summary>Evidence: {}</summary>{}</details>", html::prose(&failure.headline), evidence);
    markup!("<article class=\"problem finding\">{}</article>\n", content)
}

/// The coverage curve. If it is flat, more time will not help, but a wider plan may.
fn progress(summary: &ExploreSummary, runs: &[SearchRun]) -> Markup {
    if summary.api.is_tested && summary.coverage.reached == 0 {
        return Markup::default();
    }
    let mut steps = Vec::new();
    let mut reached = 0.0;
    for (index, run) in runs.iter().enumerate() {
        reached += run.reached() as f64;
        steps.push((index as f64, index as f64 + 1.0, reached));
    }
    let axis = Axis::linear(0.0, runs.len().max(1) as f64);
    let axis = axis.with_round_ticks(runs.len().clamp(1, 8) as u32, &|count| format!("{count}"));
    let mut chart = Chart::new(axis, Axis::counts(reached), None);
    for (_, step) in runs.iter().zip(&steps).filter(|(run, _)| run.symptoms().next().is_some()) {
        chart.band("failed", (step.0, step.1), 1.0);
    }
    chart.steps("line", &steps);
    chart.to_html(
        "",
        "distinct events and assertions reached, by number of runs; failed runs are shaded",
        Markup::default(),
    )
}
