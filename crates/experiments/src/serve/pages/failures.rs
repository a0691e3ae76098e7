//! Failures by signature, each with the outcomes of the latest runs.

use crate::run_index::{FailureGroup, FailureStatus, IndexedRun, IndexedSearch, SearchFailure};
use base::draw::{Markup, html, markup};

use super::{or_else, status};
use crate::serve::files::PrivateFiles;
use crate::serve::site::{Page, Site};

const MAX_OUTCOMES: usize = 40;

pub fn page(site: Site<'_>) -> Page {
    let about = "New: first seen in the latest commit. Back: seen again after it was fixed. Known: older, and not fixed. \
                 Fixed: absent for more runs than chance explains.";
    let table = or_else(table(site, &FailureGroup::from_runs(&site.runs())), "No run has failed.");
    Page::new("Failures", "Failures", html::paragraph("muted", about) + table + found_by_searches(site))
}

fn found_by_searches(site: Site<'_>) -> Markup {
    let row = |group: &Vec<(&IndexedSearch, &SearchFailure)>| {
        let (search, smallest) = group[0];
        let report =
            search.run_folder(smallest).map(|run| site.file_link(&format!("{run}/report.html"), "smallest run"));
        let occurrence = |(search, failure): &(&IndexedSearch, &SearchFailure)| {
            markup!("<small>{} in {}</small>", failure.runs, super::searches::link(site, search))
        };
        markup!(
            "<tr><td class=\"wide\">{}<small>{}</small>{}</td><td class=\"tight\">{}</td><td class=\"tight\">{}</td></tr>\n",
            super::searches::describe(smallest),
            search.name,
            repeat(&smallest.plan),
            group.iter().map(occurrence).collect::<Markup>(),
            report,
        )
    };
    let groups = IndexedSearch::group_failures(&Vec::from_iter(&site.index.searches));
    html::section(
        "searched",
        "Found by searches",
        html::table("failures", &["failure", "runs", ""], groups.iter().map(row).collect()),
    )
}

pub fn repeat(plan: &str) -> Markup {
    markup!("<small><code>assize run {}</code></small>", runner::folder::shell_word(plan))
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
    markup!(
        "<tr><td>{}</td><td class=\"wide\">{}{}<small>{}{}; {}</small>{}</td>\
         <td><div class=\"bar strip\">{}</div><small>{}</small></td>{}{}</tr>\n",
        status(group.status.name()),
        html::prose(texts[0]),
        texts[1..].iter().map(|it| markup!("<small>also: {}</small>", html::prose(it))).collect::<Markup>(),
        group.plan,
        range,
        site.run_link(group.smallest(), "shortest run"),
        repeat(&format!(
            "{}/{}/plan.toml",
            site.folder.path().file_name().unwrap_or_default().display(),
            group.smallest().run
        )),
        latest.iter().map(mark).collect::<Markup>(),
        site.search_link(&format!("{} {}", group.plan, group.signature), &count),
        seen("since", group.since),
        seen("last", group.last()),
    )
}

/// What went wrong. If the plan has secrets, a number that a log has printed may be one of them.
fn texts<'a>(site: Site<'_>, group: &FailureGroup<'a>) -> Vec<&'a str> {
    if PrivateFiles::new(site.folder, &group.last().run).has_secrets { group.signatures() } else { group.examples() }
}
