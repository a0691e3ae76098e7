//! Failures by signature, each with the outcomes of the latest runs.

use crate::run_index::{FailureGroup, FailureStatus, IndexedRun, IndexedSearch, RunKind, SearchFailure};
use base::draw::{Markup, html, markup};
use base::escape::shell_word;

use super::{or_else, status, text};
use crate::serve::files::PrivateFiles;
use crate::serve::site::{Page, Site};

const MAX_OUTCOMES: usize = 40;

pub fn page(site: Site<'_>) -> Page {
    let about = "New: first seen in the latest commit. Back: seen again after it was fixed. Known: older, and not fixed. \
                 Fixed: absent for more runs than chance explains.";
    let found = IndexedSearch::group_failures(&Vec::from_iter(&site.index.searches));
    let tables = table(site, &site.index.failure_groups())
        + html::section("searched", "Found by searches", search_table(site, &found));
    Page::new("Failures", "Failures", html::paragraph("muted", about) + or_else(tables, "Nothing has failed."))
}

/// The failures of searches, each given as its occurrences.
pub fn search_table(site: Site<'_>, groups: &[Vec<(&IndexedSearch, &SearchFailure)>]) -> Markup {
    let row = |group: &Vec<(&IndexedSearch, &SearchFailure)>| {
        let (search, smallest) = group[0];
        let occurrence = |(search, failure): &(&IndexedSearch, &SearchFailure)| {
            markup!("<small>{} in {}</small>", failure.runs, super::searches::link(site, search))
        };
        markup!(
            "<tr><td>{}</td><td class=\"wide\">{}<small>{}</small>{}</td><td class=\"tight\">{}</td><td class=\"tight\">{}</td></tr>\n",
            status(if IndexedSearch::is_cleared(group, &site.index.searches) { "fixed" } else { "open" }),
            super::searches::describe(smallest),
            search.name,
            repeat(&smallest.plan),
            group.iter().map(occurrence).collect::<Markup>(),
            super::searches::run_links(site, search, smallest),
        )
    };
    html::table("failures", &["status", "found by a search", "runs", "smallest run"], groups.iter().map(row).collect())
}

pub fn repeat(plan: &str) -> Markup {
    markup!("<small><code>assize run {}</code></small>", shell_word(plan))
}

/// The command that fails as this run did. That of a load is not stored, because it may have credentials.
pub fn repeat_command(site: Site<'_>, run: &IndexedRun) -> Option<String> {
    let of_plan = || format!("assize run {}", shell_word(&site.folder.typed_path(&format!("{}/plan.toml", run.run))));
    run.case_command.clone().or_else(|| (run.kind == RunKind::Plan).then(of_plan))
}

pub fn table(site: Site<'_>, groups: &[FailureGroup<'_>]) -> Markup {
    let columns = ["status", "failure", "latest runs", "since", "last seen"];
    html::table("failures", &columns, groups.iter().map(|group| row(site, group)).collect())
}

fn row(site: Site<'_>, group: &FailureGroup<'_>) -> Markup {
    let latest = &group.outcomes[group.outcomes.len().saturating_sub(MAX_OUTCOMES)..];
    let mark = |failed: &bool| markup!("<i class=\"{}\"></i>", if *failed { "failed" } else { "passed" });
    let count = format!("{} of {} runs", group.failed.len(), group.outcomes.len());
    let seen = |name: &str, run: &IndexedRun| {
        let link = site.run_link(run, &run.time());
        markup!("<td class=\"tight\" data-name=\"{}\">{}<small>{}</small></td>", name, link, run.short_commit())
    };
    let range = group.last_good.filter(|_| group.status != FailureStatus::Fixed && !group.since.commit.is_empty());
    let range = range.map(|good| format!("; not seen in commit {}", good.short_commit()));
    let texts = texts(site, group);
    let is_listed = group.last().kind == RunKind::Plan;
    markup!(
        "<tr><td>{}</td><td class=\"wide\">{}{}<small>{}{}; {}</small>{}</td>\
         <td><div class=\"bar strip\">{}</div><small>{}</small></td>{}{}</tr>\n",
        status(group.status.name()),
        html::prose(texts[0]),
        texts[1..].iter().map(|it| markup!("<small>also: {}</small>", html::prose(it))).collect::<Markup>(),
        group.plan,
        range,
        site.run_link(group.smallest(), "shortest run"),
        repeat_command(site, group.smallest()).map(|command| markup!("<small><code>{}</code></small>", command)),
        latest.iter().map(mark).collect::<Markup>(),
        if is_listed { site.search_link(&format!("{} {}", group.plan, group.signature), &count) } else { text(&count) },
        seen("since", group.since),
        seen("last", group.last()),
    )
}

/// What went wrong. If the plan has secrets, a number that a log has printed may be one of them.
fn texts<'a>(site: Site<'_>, group: &FailureGroup<'a>) -> Vec<&'a str> {
    let run = group.last();
    if run.kind == RunKind::Plan && PrivateFiles::new(site.folder, &run.run).has_secrets {
        group.signatures()
    } else {
        group.examples()
    }
}
