//! The problems of a run with their counterexamples. Occurrences of one bug make one entry.

use base::draw::{Markup, html, markup};
use base::escape::printable_line;

use super::sections::{mark, or_none};
use super::{STYLE, capitalize, sequence, timeline};
use crate::results::{Anomaly, Problem, RunResults};
use crate::{EvidenceKind, EvidenceLine, Finding, FindingKind, show};

/// The caption of a picture that has no description of its own.
const LANES: &str = "A lane for each process, with the node that it called; a bar from invocation to completion, \
                     <b>w</b> write and <b>r</b> read. Arrows lead from an operation that had ended to one that began \
                     later. Long gaps are compressed.";

impl RunResults {
    /// The rules that [`RunResults::evidence_html`] needs.
    pub const STYLE: &str = STYLE;

    /// The evidence for a signature, or else for the first problem, as a part of another page.
    pub fn evidence_html(&self, signature: &str) -> Markup {
        let wanted = self.problem_findings().find(|finding| finding.signature().text == signature);
        let with_picture = || self.problem_findings().find(|finding| finding.counterexample.is_some());
        let first = || self.problem_findings().next();
        let Some(finding) = wanted.or_else(with_picture).or_else(first) else { return Markup::default() };
        evidence(self, finding, None) + advice(finding.kind)
    }
}

/// One problem, as data and as text.
struct Occurrence<'r> {
    /// Its index among the problems, by which the timeline knows it.
    index: usize,
    finding: &'r Finding,
    problem: Problem,
}

/// Counterexamples after the first problem are folded.
pub(super) fn problems(results: &RunResults) -> Markup {
    let mut groups: Vec<(String, Vec<Occurrence<'_>>)> = Vec::new();
    for (index, (finding, problem)) in results.problem_findings().zip(results.problems()).enumerate() {
        let signature = finding.signature().text;
        let occurrence = Occurrence { index, finding, problem };
        match groups.iter_mut().find(|(known, _)| *known == signature) {
            Some((_, occurrences)) => occurrences.push(occurrence),
            None => groups.push((signature, vec![occurrence])),
        }
    }
    let entry = |(number, (_, occurrences)): (usize, &(String, Vec<Occurrence<'_>>))| {
        let first = &occurrences[0];
        let repeat = (!first.problem.repeat.is_empty()).then(|| html::code("command", &first.problem.repeat));
        let others: Markup =
            occurrences[1..].iter().map(|other| occurrence(results, other, false, Markup::default())).collect();
        let others = (!others.is_empty())
            .then(|| markup!("<div class=\"others\"><p class=\"what\">Further occurrences</p>{}</div>", others));
        let is_open = number == 0 || first.finding.counterexample.is_none();
        let content =
            occurrence(results, first, is_open, markup!("{}{}{}", advice(first.finding.kind), repeat, others));
        markup!("<article class=\"problem\">{}</article>\n", content)
    };
    html::section("problems", "Problems found", or_none(groups.iter().enumerate().map(entry).collect()))
}

pub(super) fn unless_none(results: &RunResults) -> Markup {
    if results.problem_findings().next().is_none() { Markup::default() } else { problems(results) }
}

/// Missed objectives and reasons for `unknown`, which have no evidence to show.
pub(super) fn reasons(results: &RunResults) -> Markup {
    let entry = |finding: &Finding| {
        let title = html::prose(&capitalize(&finding.title()));
        markup!("<article class=\"reason\"><h3>{}</h3>{}</article>\n", title, advice(finding.kind))
    };
    let mut reasons = results.reasons_to_explain();
    if results.performance.diagnosis.bottleneck.is_some() {
        reasons.retain(|finding| finding.kind != FindingKind::ObjectiveMissed);
    }
    html::section("reasons", "Why it did not pass", reasons.iter().map(entry).collect())
}

fn advice(kind: FindingKind) -> Markup {
    let Some(advice) = kind.advice() else { return Markup::default() };
    let parts = [("What it means", kind.about()), ("Usual causes", advice.causes), ("What to do", advice.next)];
    let parts = parts.map(|(name, text)| markup!("<dt>{}</dt><dd>{}</dd>", name, html::prose(text)));
    markup!("<dl class=\"advice\">{}</dl>\n", Markup::from_iter(parts))
}

fn occurrence(results: &RunResults, occurrence: &Occurrence<'_>, is_open: bool, more: Markup) -> Markup {
    let Occurrence { index, finding, problem } = occurrence;
    let severity = mark(problem.severity.name(), problem.severity.name());
    let title = capitalize(&problem.title);
    let summary = markup!(
        r#"<summary><h3>{} {}</h3><span class="id">{}</span></summary>"#,
        severity,
        html::prose(&title),
        problem.id
    );
    markup!(
        "<details{}>{}{}{}</details>",
        is_open.then_some(" open"),
        summary,
        evidence(results, finding, Some(*index)),
        more
    )
}

/// With the problem's index, it links to the timeline.
fn evidence(results: &RunResults, finding: &Finding, index: Option<usize>) -> Markup {
    let span = index.and_then(|index| *results.trace.whole_timeline.problem_spans.get(index)?);
    let linked = |content: Markup| span.map_or(content.clone(), |span| timeline::link(span, index, content));
    let there = span.map(|_| markup!("<p>{}</p>\n", linked(markup!("Show it on the timeline"))));
    let lines = || html::list("story", finding.evidence.iter().map(evidence_line).collect());
    let explanation = finding.counterexample.as_deref().map_or_else(lines, |anomaly| counterexample(anomaly, &linked));
    markup!("{}{}{}", finding.diagram.as_deref().map(sequence::diagram), explanation, there)
}

pub(super) fn evidence_line(line: &EvidenceLine) -> Markup {
    match line.kind {
        _ if line.is_quote() => markup!("\n<li class=\"quoted log\">{}</li>\n", printable_line(&line.to_string())),
        EvidenceKind::Frame => markup!("<li class=\"quoted\">{}</li>", line.text),
        _ => markup!("<li>{}</li>", html::prose(&line.text)),
    }
}

fn counterexample(anomaly: &Anomaly, linked: &dyn Fn(Markup) -> Markup) -> Markup {
    let description = anomaly.svg.split_once("<desc>").and_then(|(_, rest)| rest.split_once("</desc>"));
    let caption = description.map_or(Markup::unescaped(LANES), |(text, _)| markup!("{}", text));
    let picture =
        (!anomaly.svg.is_empty()).then(|| linked(html::picture(&anomaly.svg, &anomaly.story.join(" "), caption)));
    let model = markup!(r#"<p class="muted">Violated: <b>{}</b>.</p>"#, show::model(&anomaly.model));
    markup!(r#"<ol class="story">{}</ol>{}{}"#, html::items(&anomaly.story), picture, model)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picture_that_explains_itself_is_not_called_lanes_of_processes() {
        let render =
            |svg: &str| counterexample(&Anomaly { svg: svg.into(), ..Anomaly::default() }, &|it| it).to_string();
        let own = render("<svg><desc>A card for each.</desc></svg>");
        assert!(own.contains("<figcaption>A card for each.</figcaption>"), "{own}");
        assert!(render("<svg></svg>").contains("<figcaption>A lane for each process"));
    }
}
