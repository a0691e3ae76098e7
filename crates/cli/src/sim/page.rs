//! Writes the result of a seed search as an HTML page: the counterexample, statistics and coverage.
//! The diagram of the counterexample also becomes an SVG file.

use std::path::{Path, PathBuf};

use ::sim::explore::{Finding, ShrinkResult, diagram};
use base::draw::{Axis, Chart, Markup, html, markup};
use base::escape::shell_word;
use base::units::{show_count, show_duration};
use local_backend::simulated::search::SearchResult;
use terminal::exit::{CliResult, write_file};

/// The content of a page.
pub struct SearchReport<'a> {
    /// What was searched, in words.
    pub title: &'a str,
    /// The statistics of the search.
    pub result: &'a SearchResult,
    /// The names of the rare code paths that the protocol marks.
    pub marks: &'static [&'static str],
    /// The violation, its shrunk counterexample, and the file that replays it.
    pub found: Option<(&'a Finding, &'a ShrinkResult, &'a Path)>,
}

/// Writes the page to `file` and returns that path. The diagram goes beside the replay file; a
/// counterexample without steps (a liveness violation) has none.
pub fn write(file: PathBuf, report: &SearchReport<'_>) -> CliResult<PathBuf> {
    let header = |class, headline: &str, lead| html::header(class, "assize sim", &[report.title], headline, lead);
    let mut body = match report.found {
        Some((finding, shrunk, case)) => {
            let step = if shrunk.run.steps.is_empty() { "" } else { " --step" };
            let lead = html::paragraph("lead", &finding.sentence)
                + html::paragraph("what", &format!("{}. To see it again:", super::size(shrunk)))
                + html::code("command", &format!("assize sim --replay {}{step}", shell_word(&case.to_string_lossy())));
            header("bad", &format!("INVALID · {}", finding.by), lead) + counterexample(shrunk, case)?
        }
        None => {
            let class = if report.result.undecided == 0 { "good" } else { "warning" };
            header(class, &super::verdict_without_finding(report.result), Markup::default())
        }
    };
    body += html::section("statistics", "Statistics", statistics(report.result)) + marks(report);
    body += html::section("coverage", "Coverage", coverage(report.result));
    write_file(&file, html::page(report.title, STYLE, body))?;
    Ok(file)
}

const STYLE: &str = "h1 { font-size: 40px; } .marks { columns: 2; padding-left: 1.25em; } .numbers { width: auto; }\n";

fn counterexample(shrunk: &ShrinkResult, case: &Path) -> CliResult<Markup> {
    let mut sections = Markup::default();
    if !shrunk.run.steps.is_empty() {
        let svg = diagram(shrunk.case.nodes, &shrunk.run);
        write_file(&case.with_extension("svg"), &svg)?;
        let picture = html::picture(&svg, "Space-time diagram", markup!("Time runs down, but not to scale."));
        sections += html::section("diagram", "Space and time", picture);
    }
    let lines: String = shrunk.run.story.iter().map(|line| format!("{line}\n")).collect();
    let trace = html::paragraph("what", "Times are in milliseconds.") + html::code("", &lines);
    Ok(sections + html::section("trace", "Trace", trace))
}

fn statistics(result: &SearchResult) -> Markup {
    let took = result.took.as_secs_f64().max(1e-9);
    let cpu = result.cpu.as_secs_f64().max(1e-9);
    let rows = [
        ("runs", show_count(result.runs)),
        ("further futures of rare states", show_count(result.futures)),
        ("time", show_duration(result.took)),
        ("processor time", show_duration(result.cpu)),
        ("simulated", show_duration(result.simulated)),
        ("simulated seconds per CPU-second", format!("{:.0}", result.simulated.as_secs_f64() / cpu)),
        ("events", show_count(result.events)),
        ("events per second", show_count((result.events as f64 / took) as u64)),
        ("events per CPU-second", show_count((result.events as f64 / cpu) as u64)),
        ("messages", show_count(result.messages)),
        ("histories of clients left undecided", show_count(result.undecided)),
        ("operations of clients", show_count(result.operations)),
    ];
    html::table("numbers", &[], rows.into_iter().map(|(name, value)| html::number_row(name, &[value])).collect())
}

/// Lists which rare paths were taken. The search says nothing about the others.
fn marks(report: &SearchReport<'_>) -> Markup {
    let all = report.marks;
    let missed = report.result.missed(report.marks);
    let item = |name: &&str| {
        if missed.contains(name) {
            markup!("<li class=\"muted\">never: {}</li>", name)
        } else {
            markup!("<li>{}</li>", name)
        }
    };
    let title = format!("Rare paths: {} of {} taken", all.len() - missed.len(), all.len());
    html::section("marks", &title, html::list("marks", all.iter().map(item).collect()))
}

/// Plots how many transitions between abstract server states were known after how many runs.
fn coverage(result: &SearchResult) -> Markup {
    let runs = result.runs;
    let edges = result.edges;
    let about = format!(
        "{} edges between abstract states of servers in {} runs. While the line climbs, the search still finds new ones.",
        show_count(edges as u64),
        show_count(runs),
    );
    let mut chart = Chart::new(Axis::counts(runs as f64), Axis::counts(edges as f64), None);
    let growth = [(0, 0)].into_iter().chain(result.growth.iter().copied()).chain([(runs, edges)]);
    chart.line("line", &growth.map(|(runs, edges)| (runs as f64, edges as f64)).collect::<Vec<_>>());
    html::paragraph("muted", &about) + chart.to_html("", "Edges known, by number of runs", Markup::default())
}
