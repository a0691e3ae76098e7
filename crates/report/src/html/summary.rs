//! The first screen of a run that failed: what happened, its picture, and the command that repeats it.

use base::draw::{Markup, html, markup};

use super::{capitalize, figures, problems, sequence};
use crate::{Finding, RunResults, show};

/// The header, and below it the verdict with all its reasons. `None` if no failure has a summary.
pub(super) fn header(results: &RunResults) -> Option<Markup> {
    let failure = results.opening_failure()?;
    let summary = failure.summary.as_ref()?;
    let facts = [
        results.verdict.name(),
        &results.info.name,
        &results.info.system,
        &results.info.testbed,
        &results.info.started,
    ];
    let facts: Markup = facts.iter().filter(|it| !it.is_empty()).map(|it| markup!("<span>{}</span>", *it)).collect();

    let mut content = markup!("<p class=\"about\"><b>assize</b> {}</p>\n", facts);
    content += markup!("<h1>{}</h1>\n", html::prose(&summary.symptom));
    content += markup!("<p class=\"lead\">{}</p>\n", html::prose(&summary.circumstances));
    content += failure.picture_html();
    if let Some(repeat) = results.reproduction.repeat.first() {
        content += html::paragraph("what", &capitalize(&repeat.what)) + html::code("command", &repeat.command);
    }
    Some(markup!("<header class=\"bad failure\">\n{}</header>\n{}", content, verdict(results)))
}

impl Finding {
    /// What follows the sentences of its summary: details, quotes and the diagram.
    pub fn picture_html(&self) -> Markup {
        let Some(summary) = &self.summary else { return Markup::default() };
        let details = summary.details.iter().map(|line| markup!("<li>{}</li>", html::prose(line)));
        let quotes = self.key_quotes().into_iter().map(problems::evidence_line);
        let diagram = summary.diagram.as_ref().map(sequence::diagram).unwrap_or_default();
        html::list("story", details.chain(quotes).collect()) + diagram
    }
}

fn verdict(results: &RunResults) -> Markup {
    let mut lines = results.reasons.clone();
    lines.extend(show::errors(&results.load));
    lines.extend(results.scope.untested.closing_lines());
    let headline = html::paragraph("lead", &capitalize(&show::verdict(results)));
    html::section("verdict", "Verdict", headline + html::list("reasons", html::items(&lines)))
}

pub(super) fn has_metrics_in_header(results: &RunResults) -> bool {
    results.opening_failure().is_none() && results.has_real_time()
}

/// The figures that other runs have in their header.
pub(super) fn metrics(results: &RunResults) -> Markup {
    if has_metrics_in_header(results) {
        return Markup::default();
    }
    html::section("metrics", "Metrics", figures(results))
}
