//! Leads to the matrix coverage of suites, and to the line coverage of suites and runs.

use crate::run_index::{IndexedRun, IndexedSuite};
use base::draw::{Markup, html, markup};

use super::{or_else, share_bar, time};
use crate::serve::site::{Page, Site};

const MAX_ROWS: usize = 100;

pub fn page(site: Site<'_>) -> Page {
    let suite_row = |suite: &IndexedSuite| {
        let folder = format!("suites/{}", suite.folder);
        let name = site.link(&format!("suite/{}.html", suite.folder), &suite.name);
        let matrix = suite.has_matrix.then(|| site.file_link(&format!("{folder}/coverage.html"), "Matrix coverage"));
        let lines = lines(site, &folder, suite.line_coverage);
        markup!("<tr>{}<td class=\"tight\">{}</td>{}</tr>\n", origin(&suite.started, name), matrix, lines)
    };
    let run_row = |run: &IndexedRun| {
        let lines = lines(site, &run.run, run.line_coverage);
        markup!("<tr>{}{}</tr>\n", origin(&run.started, site.run_link(run, &run.plan)), lines)
    };
    let suites = site.index.suites.iter().filter(|suite| suite.has_matrix || suite.line_coverage.is_some());
    let runs = site.index.runs.iter().filter(|run| run.line_coverage.is_some());
    let suites = html::table(
        "",
        &["started (UTC)", "suite", "matrix", "lines", ""],
        suites.take(MAX_ROWS).map(suite_row).collect(),
    );
    let runs = html::table("", &["started (UTC)", "plan", "lines", ""], runs.take(MAX_ROWS).map(run_row).collect());
    let body = html::section("suites", "Suites", suites) + html::section("runs", "Runs", runs);
    Page::new("Coverage", "Coverage", or_else(body, "No suite has a matrix, and no run has line coverage."))
}

fn origin(started: &str, name: Markup) -> Markup {
    markup!("<td class=\"tight\">{}</td><td class=\"name\">{}</td>", time(started), name)
}

fn lines(site: Site<'_>, folder: &str, share: Option<f64>) -> Markup {
    let cells = share.map(|share| {
        let text = format!("{:.1} % of lines", (share * 1000.0).floor() / 10.0);
        (site.file_link(&format!("{folder}/coverage.lcov"), &text), share_bar("passed", share))
    });
    let (link, bar) = cells.unwrap_or_default();
    markup!("<td class=\"tight\">{}</td><td class=\"wide\">{}</td>", link, bar)
}
