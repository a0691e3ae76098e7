//! The timeline. Its script draws lanes and a list from the rows; without it, a table has those
//! around the first problem.

use base::draw::{Axis, Chart, Markup, html, markup};
use base::escape::printable_line;
use serde_json::{Value, json};

use super::{STYLE, capitalize};
use crate::results::{RunResults, Severity, TimelineEvent, TimelineEventKind};
use crate::show;
use crate::timeline::{RowKind, TimelineRow};

/// Each line of a page that has text from a log begins with one of these.
const LOG_STARTS: [&str; 3] =
    ["<tr class=\"log\">", "<li class=\"quoted log\">", "<script type=\"application/json\" id=\"timeline-logs\">"];

/// A page without the log lines of its timeline and its problems.
pub fn without_log_lines(page: &str) -> String {
    page.split_inclusive('\n').filter(|line| !LOG_STARTS.iter().any(|start| line.starts_with(start))).collect()
}

impl RunResults {
    /// A page with only the timeline.
    pub fn to_timeline_html(&self) -> String {
        let header = html::header("", "assize", &[&self.info.name, &self.info.run], "Timeline", Markup::default());
        html::page(&format!("{}: timeline", self.info.name), STYLE, header + timeline(self))
    }
}

/// A link to this span of the timeline. With a problem's index, its evidence stands out.
pub(super) fn link((from, to): (f64, f64), problem: Option<usize>, content: Markup) -> Markup {
    let problem = problem.map(|index| format!(",{index}"));
    markup!("<a class=\"moment\" href=\"#t={:.6},{:.6}{}\">{}</a>", from, to, problem, content)
}

/// Where the timeline opens, in the form of its links.
fn first_failure(results: &RunResults) -> Option<String> {
    let problems = results.problem_findings().zip(&results.trace.whole_timeline.problem_spans).enumerate();
    let mut failures = problems.filter(|(_, (problem, _))| problem.severity != Severity::Minor);
    failures.find_map(|(index, (_, span))| span.map(|(from, to)| format!("{from:.6},{to:.6},{index}")))
}

pub(super) fn timeline(results: &RunResults) -> Markup {
    html::section("timeline", "Timeline", content(results))
}

pub(super) fn folded(results: &RunResults) -> Markup {
    let content = content(results);
    if content.is_empty() {
        return content;
    }
    let folded = markup!("<details><summary>Requests, faults and log lines</summary>\n{}</details>\n", content);
    html::section("timeline", "Timeline", folded)
}

fn content(results: &RunResults) -> Markup {
    let all = &results.trace.whole_timeline;
    let row = |TimelineEvent { at, kind, who, text }: &TimelineEvent| {
        let class = match kind {
            TimelineEventKind::Fault => "fault",
            TimelineEventKind::Leader => "leader",
            TimelineEventKind::Operation => "operation",
            TimelineEventKind::Log => "log",
        };
        let cells = markup!(r#"<td class="number">{:.6}</td><th scope="row">{}</th>"#, at, who);
        markup!("<tr class=\"{}\">{}<td>{}</td></tr>\n", class, cells, printable_line(text))
    };
    let mut about = "Seconds on the clock of the run.".to_string();
    if all.log_uncertainty > 0.0 {
        about += &format!(" A log line may be up to {} older than its time.", show::seconds(all.log_uncertainty));
    }
    if all.omitted > 0 {
        let omitted = base::units::show_count(all.omitted);
        about += &format!(" {omitted} rows far from here are left out; `assize serve` shows any moment in full.");
    }
    let table = html::table("moments", &[], results.trace.timeline.iter().map(row).collect());
    if all.rows.is_empty() && table.is_empty() {
        return log_links(&all.log_files);
    }
    let data = |is_log: bool| -> String {
        let encode = |TimelineRow { span, kind, lane, nodes, key, outcome, text, problems }: &TimelineRow| {
            let [from, to] = [span.0, span.1].map(|seconds| (seconds * 1e6).round() / 1e6);
            json!([from, to, kind.name(), lane, nodes, key, outcome, printable_line(text), problems])
        };
        all.rows.iter().filter(|row| (row.kind == RowKind::Log) == is_log).map(encode).collect::<Value>().to_string()
    };
    let script = (!all.rows.is_empty()).then(|| {
        let code = markup!("<script>\n{}</script>\n", Markup::unescaped(include_str!("timeline.js")));
        html::json("timeline-rows", &data(false)) + html::json("timeline-logs", &data(true)) + code
    });
    let view = markup!("<div class=\"view\" data-failure=\"{}\">{}</div>", first_failure(results), table);
    markup!("<p class=\"hint\">{}</p>\n{}\n{}{}", html::prose(&about), view, log_links(&all.log_files), script)
}

fn log_links(files: &[String]) -> Markup {
    let link = |file: &String| {
        let name = file.trim_start_matches("nodes/").trim_end_matches("/log").replace("/logs/", " ");
        let path = file.replace('%', "%25").replace('#', "%23").replace('?', "%3F");
        markup!(" <a href=\"{}\">{}</a>", path, name)
    };
    if files.is_empty() {
        return Markup::default();
    }
    markup!("<p class=\"hint logs\">The whole log of{}</p>\n", files.iter().map(link).collect::<Markup>())
}

/// The share of continuations that fail, by the moment from which they differ from the run.
pub(super) fn cause(results: &RunResults) -> Markup {
    let Some(cause) = &results.trace.cause else { return Markup::default() };
    let points =
        Vec::from_iter(cause.samples.iter().map(|&(at, failed, all)| (at, f64::from(failed) / f64::from(all.max(1)))));
    let end = points.last().map_or(1.0, |point| point.0.max(1e-3));
    let time = Axis::linear(0.0, end).with_round_ticks(6, &|at| format!("{} s", (at * 1e3).round() / 1e3));
    let share = Axis::linear(0.0, 1.05).with_tick(0.0, "0 %").with_tick(0.5, "50 %").with_tick(1.0, "100 %");
    let mut chart = Chart::new(time, share, None);
    results.scope.faults.iter().for_each(|fault| chart.band("band", (fault.start, fault.end), 1.0));
    chart.line("line", &points);
    chart.legend("fault", "fault");
    let there =
        cause.jump.map(|span| markup!("<p>{}</p>\n", link(span, None, markup!("Show that moment on the timeline"))));
    let content = html::paragraph("lead", &(capitalize(&cause.describe()) + "."))
        + html::list("story", cause.events.iter().map(|event| markup!("<li>{}</li>", html::prose(event))).collect())
        + there.unwrap_or_default()
        + chart.to_html(
            "",
            "Continuations that fail, by the moment from which they have another seed",
            Markup::default(),
        );
    html::section("cause", "Cause", content)
}
