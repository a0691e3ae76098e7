//! `coverage.html`: for each matrix, a staircase of grids with one cell for each pair of values.

use std::collections::BTreeSet;

use base::draw::{Markup, html, markup};

use super::report::RUNS;
use super::{STYLE, run_link};
use crate::suite::coverage::Coverage;
use crate::suite::matrix::{Pair, pairs};
use crate::suite::record::{CaseStatus, SuiteRecord};

const LEGEND: [(&str, &str); 6] = [
    ("passed", "passed"),
    ("failed", "failed"),
    ("error", "tried, undecided"),
    ("never", "never tried"),
    ("next", "the next case would add it"),
    ("excluded", "excluded"),
];

pub(crate) fn page(record: &SuiteRecord, matrices: &[Coverage<'_>]) -> String {
    let sum = |count: &dyn Fn(&Coverage<'_>) -> usize| matrices.iter().map(count).sum::<usize>();
    let all = sum(&|it| it.pairs.len());
    let never = sum(&|it| it.count(None));
    let class = match sum(&|it| it.count(Some(CaseStatus::Passed))) {
        _ if sum(&|it| it.count(Some(CaseStatus::Failed))) > 0 => "bad",
        passed if passed == all => "good",
        _ => "warning",
    };
    let about = markup!(
        "<p class=\"note\">A cell is a pair of values. Its number counts the cases that had both, and it links to the worst \
         of them. The latest result of each case counts, from <a href=\"report.html\">this execution</a> or an earlier one.</p>\n"
    );
    let headline = format!("{} of {all} pairs tried", all - never);
    let header = html::header(class, "assize suite", &[&record.name, &record.started], &headline, about);
    html::page(&format!("{}: coverage", record.name), STYLE, header + matrices.iter().map(section).collect())
}

fn section(coverage: &Coverage<'_>) -> Markup {
    let next = coverage.next_command().map(|(command, gain)| {
        html::paragraph("what", &format!("The case that would add most, with {gain} new:"))
            + html::code("command", &command)
    });
    let content =
        html::paragraph("", &coverage.summary()) + grid(coverage) + legend(&LEGEND) + next.unwrap_or_default();
    html::section(&coverage.matrix.id, &coverage.matrix.id, content)
}

pub(super) fn legend(entries: &[(&str, &str)]) -> Markup {
    html::list(
        "key legend",
        entries.iter().map(|(class, text)| markup!("<li class=\"{}\">{}</li>", class, text)).collect(),
    )
}

/// The heading of a narrow column.
pub(super) fn upright(text: &str) -> Markup {
    markup!("<th scope=\"col\" class=\"up\"><span>{}</span></th>", text)
}

/// Columns are the values of all axes but the last, and rows those of all but the first.
fn grid(coverage: &Coverage<'_>) -> Markup {
    let matrix = coverage.matrix;
    let is_next =
        |combination: &&Vec<usize>| coverage.best_next.as_ref().is_some_and(|it| it.0 == matrix.case_id(combination));
    let next: BTreeSet<Pair> = matrix.combinations.iter().find(is_next).into_iter().flat_map(|it| pairs(it)).collect();
    let axes = &matrix.axes;
    let gap = markup!("<td class=\"gap\"></td>");
    let mut names = Markup::default();
    let mut values = Markup::default();
    for axis in &axes[..(axes.len() - 1).max(1)] {
        names += markup!("<th class=\"axis\" colspan=\"{}\">{}</th>{}", axis.values.len(), axis.name, gap);
        values += axis.values.iter().map(|(name, _)| upright(name)).collect::<Markup>() + gap.clone();
    }
    let mut rows = markup!("<tr><td colspan=\"2\"></td>{}</tr>\n<tr><td colspan=\"2\"></td>{}</tr>\n", names, values);
    if let [only] = axes.as_slice() {
        let cells = (0..only.values.len()).map(|value| cell(coverage, [(0, value); 2], &next));
        rows += markup!("<tr><td colspan=\"2\"></td>{}</tr>\n", cells.collect::<Markup>());
    }
    for (b, axis) in axes.iter().enumerate().skip(1) {
        for (row, (name, _)) in axis.values.iter().enumerate() {
            let label =
                (row == 0).then(|| markup!("<th class=\"axis\" rowspan=\"{}\">{}</th>", axis.values.len(), axis.name));
            let block = |a: usize| {
                let cells = (0..axes[a].values.len()).map(|column| cell(coverage, [(a, column), (b, row)], &next));
                cells.collect::<Markup>() + gap.clone()
            };
            rows +=
                markup!("<tr>{}<th scope=\"row\">{}</th>{}</tr>\n", label, name, (0..b).map(block).collect::<Markup>());
        }
        rows += markup!("<tr>{}</tr>\n", gap);
    }
    html::table("cells", &[], rows)
}

fn cell(coverage: &Coverage<'_>, pair: Pair, next: &BTreeSet<Pair>) -> Markup {
    let [a, b] = pair.map(|(axis, value)| coverage.matrix.axes[axis].values[value].0.as_str());
    let (class, content, details) = match coverage.pairs.get(&pair).map(Vec::as_slice) {
        None => ("excluded", Markup::default(), "excluded".to_string()),
        Some([]) if next.contains(&pair) => ("next", markup!("+"), "never tried".into()),
        Some([]) => ("never", Markup::default(), "never tried".into()),
        Some(cases @ [worst, ..]) => {
            let lines: String = cases.iter().map(|case| format!("\n{} {}", case.status.name(), case.id)).collect();
            // The marks are for readers who cannot tell the colours apart.
            let mark = match worst.status {
                CaseStatus::Failed => "✗ ",
                CaseStatus::Error => "?",
                _ => "",
            };
            (worst.status.name(), run_link(RUNS, worst, &format!("{mark}{}", cases.len())), lines)
        }
    };
    markup!("<td class=\"cell {}\" title=\"{} with {}: {}\">{}</td>", class, a, b, details, content)
}
