//! The first page: what is running, what is broken, what has changed, and the latest results.

use crate::run_index::{FailureGroup, FailureStatus, RunStatus, RunTrend};
use base::draw::{Markup, html, markup};

use super::{failures, loads, or_else, progress, running_searches, runs, searches, suites, trends};
use crate::serve::site::{Page, Site};

const MAX_ROWS: usize = 8;

pub fn page(site: Site<'_>) -> Page {
    let all = site.runs();
    let running = all.iter().filter(|run| run.status == RunStatus::Running);
    let running: Markup = running.take(MAX_ROWS).map(|run| progress::row(site, run)).collect();
    let running = running + loads::rows(site);
    let searching = running_searches::section(site);
    let awaits_first_run = all.is_empty() && site.index.searches.is_empty();
    let is_live = !running.is_empty() || !searching.is_empty() || awaits_first_run;
    let mut open = FailureGroup::from_runs(&all);
    open.retain(|group| group.status != FailureStatus::Fixed);
    let warnings = html::items(first(&site.index.warnings));
    let latest = or_else(runs::table(site, first(&all)), "There are no runs yet. `assize run` makes one.");
    let body = html::list("warnings", warnings)
        + html::paragraph("lead", &summary(site, open.len()))
        + html::section("running", "In progress", html::table("", &[], running))
        + searching
        + html::section("failures", "Open failures", failures::table(site, first(&open)))
        + html::section(
            "changes",
            "Change points",
            trends::changes(site, &RunTrend::from_runs(site.index, &all), MAX_ROWS),
        )
        + html::section("suites", "Latest suites", suites::table(site, first(&site.index.suites)))
        + html::section("searches", "Latest searches", searches::table(site, first(&site.index.searches)))
        + html::section("runs", "Latest runs", latest + markup!("<p>{}</p>", site.link("runs/all-1.html", "All runs")));
    Page { is_live, ..Page::new("Overview", "Overview", body) }
}

fn summary(site: Site<'_>, open: usize) -> String {
    let count = |status| site.index.runs.iter().filter(|run| run.status == status).count();
    let counts = RunStatus::ALL.iter().map(|status| (count(*status), status.name())).filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, name)| format!("{count} {name}")).collect();
    if counts.is_empty() { String::new() } else { format!("Runs: {}. Open failures: {open}.", counts.join(", ")) }
}

fn first<T>(rows: &[T]) -> &[T] {
    &rows[..rows.len().min(MAX_ROWS)]
}
