//! Renders the terminal summary at the end of a run: the verdict, what happened, the reasons, the
//! metrics, and commands to continue with.

use base::escape::printable_line;
use base::units::show_count;

use crate::results::{
    ErrorCount, Gap, LatencyUs, LoadSummary, Objective, ObjectiveStatus, RunResults, Severity, Verdict,
};
use crate::show::{self};
use crate::stress::Stress;
use crate::{Command, SequenceDiagram};

mod load;
mod steps;

/// Whether to colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Colour {
    /// With ANSI escapes.
    On,
    /// Plain text.
    Off,
}

impl RunResults {
    /// The summary, wrapped at `width` where possible. Commands and paths are never wrapped.
    ///
    /// Control characters in texts from outside are replaced, so that no node's log can move the
    /// cursor.
    pub fn to_terminal(&self, width: usize, colour: Colour) -> String {
        let mut page = Page { out: String::new(), width: width.clamp(40, 120), colour };
        verdict(&mut page, self);
        main_failure(&mut page, self);
        reasons(&mut page, self);
        load::bottleneck(&mut page, &self.performance);
        objectives(&mut page, self);
        metrics(&mut page, self);
        steps::steps(&mut page, &self.breakdown);
        steps::servers(&mut page, &self.breakdown);
        load::nodes(&mut page, self);
        load::calls(&mut page, self);
        steps::tables(&mut page, &self.extras);
        steps::tests(&mut page, &self.extras);
        steps::agents(&mut page, &self.extras);
        faults(&mut page, self);
        problems(&mut page, self);
        diagram(&mut page, self);
        advice(&mut page, self);
        notes(&mut page, self);
        ending(&mut page, self);
        page.out
    }
}

const BOLD: &str = "1";
const DIM: &str = "2";
const RED: &str = "1;31";
const GREEN: &str = "1;32";
const YELLOW: &str = "1;33";

fn verdict(page: &mut Page, results: &RunResults) {
    let colour = match (results.exit_code, results.verdict) {
        (1, _) | (_, Verdict::Invalid) => RED,
        (2, _) | (_, Verdict::Unknown) => YELLOW,
        _ => GREEN,
    };
    page.blank();
    let mut line = page.paint(colour, &show::verdict(results).to_uppercase());
    let mut parts = vec![&results.info.name, &results.info.system, &results.info.testbed];
    parts.dedup();
    for part in parts.into_iter().filter(|part| !part.is_empty()) {
        line.push_str(&page.paint(DIM, " · "));
        line.push_str(&printable_line(part));
    }
    line.push_str(&page.paint(DIM, &format!(" · seed {}", results.seed)));
    page.line(&line);
}

fn main_failure(page: &mut Page, results: &RunResults) {
    let Some(failure) = results.opening_failure() else { return };
    let Some(summary) = &failure.summary else { return };
    for line in show::wrap(&summary.symptom, page.width - 2) {
        page.line(&format!("  {}", page.paint(BOLD, &line)));
    }
    page.wrapped(2, &summary.circumstances);
    summary.details.iter().for_each(|line| page.wrapped(4, line));
    failure.key_quotes().iter().for_each(|line| page.wrapped(4, &line.to_string()));
    if let Some(diagram) = &summary.diagram {
        page.blank();
        page.diagram(diagram);
    }
    if let Some(command) = results.reproduction.repeat.first() {
        page.blank();
        page.command(command);
    }
    page.heading("reasons");
}

fn reasons(page: &mut Page, results: &RunResults) {
    let lines = show::success(results).into_iter().chain(results.reasons.iter().cloned());
    lines.chain(show::errors(&results.load)).for_each(|reason| page.wrapped(2, &reason));
    for line in results.scope.untested.closing_lines() {
        // A setting must stay on one line, so that it can be copied.
        if line.starts_with(' ') { page.line(&format!("  {}", printable_line(&line))) } else { page.wrapped(2, &line) }
    }
}

fn objectives(page: &mut Page, results: &RunResults) {
    if results.objectives.is_empty() && results.checks.is_empty() {
        return;
    }
    page.heading("checks and objectives");
    let mut table = Table::new(&[Align::Left; 5]);
    for check in &results.checks {
        let (word, colour) = match check.verdict {
            Verdict::Valid => ("valid", GREEN),
            Verdict::Unknown => ("unknown", YELLOW),
            Verdict::Invalid => ("INVALID", RED),
        };
        let scope = show::check_scope(check, &results.load);
        table.row([(word, colour), (show::model(&check.model), ""), ("", ""), ("", ""), (&scope, DIM)]);
    }
    for objective in results.objectives_without_checks() {
        let (word, colour) = match objective.standing {
            ObjectiveStatus::Met => ("met", GREEN),
            ObjectiveStatus::Unknown => ("unknown", YELLOW),
            ObjectiveStatus::Missed => ("MISSED", RED),
        };
        let Objective { name, measured, target, .. } = objective;
        let reason = show::objective_reason(objective);
        table.row([(word, colour), (name, ""), (measured, BOLD), (target, DIM), (reason, DIM)]);
    }
    page.table(table);
}

fn metrics(page: &mut Page, results: &RunResults) {
    if show::has_only_tests(results) {
        return;
    }
    page.heading("metrics");
    let mut table = Table::new(&[Align::Left; 2]);
    let mut row = |name: &str, value: String| table.row([(name, DIM), (&value, "")]);
    row("operations", operations(results));
    row(
        "rate",
        format!(
            "{} offered, {} achieved",
            base::units::show_rate(results.load.rate.asked),
            base::units::show_rate(results.load.rate.achieved)
        ),
    );
    row("latency", latency(results));
    if let Some(answered) = &results.load.answered_latency_us {
        row("  answered", percentiles(answered));
    }
    row("availability", availability(&results.load));
    if results.load.elections > 0 {
        row("elections", show_count(results.load.elections));
    }
    if !results.breakdown.errors.is_empty() {
        let error = |error: &ErrorCount| format!("{} {}", show_count(error.count), error.kind);
        row("errors", results.breakdown.errors.iter().map(error).collect::<Vec<_>>().join(", "));
    }
    if let Some(resources) = &results.performance.resources {
        row("resources", show::resources(resources));
    }
    let overload = results.performance.stress.iter().flat_map(Stress::sentences).collect();
    for (name, lines) in [("overload", overload), ("over time", crate::growth::summary(&results.performance.trends))] {
        lines.into_iter().enumerate().for_each(|(i, line)| row(if i == 0 { name } else { "" }, line));
    }
    page.table(table);
}

fn operations(results: &RunResults) -> String {
    let operations = &results.load.operations;
    let outcomes = results.outcome_counts().map(|(name, count)| format!("{} {name}", show_count(count)));
    let checked = results.checks.iter().map(|check| check.operations).max().unwrap_or(0);
    let phase = if checked > 0 && checked != operations.total() { " in the load phase" } else { "" };
    format!("{}{phase}: {}", show_count(operations.total()), outcomes.join(", "))
}

fn percentiles(latency: &LatencyUs) -> String {
    let [p50, p99, p999] = [latency.p50, latency.p99, latency.p999].map(show::micros);
    format!("p50 {p50}, p99 {p99}, p99.9 {p999}")
}

fn latency(results: &RunResults) -> String {
    let untrusted = match &results.load.best_case {
        _ if results.trust.trusted => String::new(),
        Some(best) if best.latency_us.p99 != Some(crate::results::Micros::Never) => {
            format!(" (untrusted: p99 at least {})", show::micros(best.latency_us.p99))
        }
        _ => " (untrusted)".into(),
    };
    percentiles(&results.load.latency_us) + &untrusted
}

fn availability(load: &LoadSummary) -> String {
    let describe = |gap: Gap| format!("{} at {}", show::seconds(gap.seconds), show::instant(gap.start_seconds));
    let gap = load.longest_gap.map_or("none".into(), describe);
    format!("{} answered, longest gap without an ok {gap}", show::percent(load.availability))
}

fn faults(page: &mut Page, results: &RunResults) {
    if results.scope.faults.is_empty() {
        return;
    }
    page.heading("faults");
    use Align::{Left, Right};
    let mut table = Table::new(&[Right, Left, Right, Right, Right, Right, Right, Left]);
    let header = ["", "", "from", "until", "answered", "recovered", "longest gap", ""];
    // Without operations, nothing is measured.
    let is_shown = |column: usize| !show::has_only_tests(results) || !(4..7).contains(&column);
    table.row(std::array::from_fn::<_, 8, _>(|column| (if is_shown(column) { header[column] } else { "" }, DIM)));
    for fault in &results.scope.faults {
        let from = show::instant(fault.start);
        let until = show::instant(fault.end);
        let answered = show::percent(fault.availability);
        let recovered = show::recovered(fault.recovery.as_ref());
        let gap = show::gap(fault.recovery.as_ref());
        let shared = show::shared(fault);
        let last = if fault.proven { (shared.as_str(), DIM) } else { ("no evidence", YELLOW) };
        let id = format!("#{}", fault.id);
        let what = show::fault(fault);
        let cells = [
            (&*id, DIM),
            (&what, ""),
            (&from, ""),
            (&until, ""),
            (&answered, ""),
            (&recovered, BOLD),
            (&gap, ""),
            last,
        ];
        table.row(std::array::from_fn::<_, 8, _>(|column| if is_shown(column) { cells[column] } else { ("", "") }));
    }
    page.table(table);
    // What was observed instead often says why.
    for fault in results.scope.faults.iter().filter(|fault| !fault.proven).take(MAX_PROBLEMS) {
        for line in fault.evidence.iter().rev().take(MAX_EVIDENCE_LINES).rev() {
            page.wrapped(2, &format!("#{}: {line}", fault.id));
        }
    }
}

/// Of a fault without an effect. The last lines are those of its heal.
const MAX_EVIDENCE_LINES: usize = 3;

/// The number of problems that are shown in full.
const MAX_PROBLEMS: usize = 3;

fn problems(page: &mut Page, results: &RunResults) {
    let problems = results.problem_findings();
    let count = problems.clone().count();
    if count == 0 {
        return;
    }
    page.heading("problems");
    // The log of a node that has died often explains all other problems.
    let exit = problems.clone().position(crate::Finding::is_node_exit);
    let shown = problems.enumerate().filter(|(index, _)| *index < MAX_PROBLEMS || Some(*index) == exit);
    for (_, finding) in shown.clone() {
        let colour = if finding.severity == Severity::Minor { YELLOW } else { RED };
        let severity = page.paint(colour, finding.severity.name());
        page.line(&format!("  {severity}  {}", printable_line(&finding.title())));
        finding.evidence.iter().for_each(|line| page.wrapped(4, &line.to_string()));
    }
    let hidden = count - shown.count();
    if hidden > 0 {
        page.line(&format!("  and {hidden} more, in the report"));
    }
}

/// Only the first: the page has the others.
fn diagram(page: &mut Page, results: &RunResults) {
    let first = results.findings.iter().find_map(|finding| Some((finding, finding.diagram.as_deref()?)));
    let Some((finding, diagram)) = first else { return };
    let on_first_screen = results.main_failure().and_then(|failure| failure.summary.as_ref()?.diagram.as_ref());
    if on_first_screen == Some(diagram) {
        return;
    }
    page.heading("requests");
    page.wrapped(2, &format!("{}:", finding.title()));
    page.diagram(diagram);
}

/// An undecided run has no counterexample that would show where to begin.
fn advice(page: &mut Page, results: &RunResults) {
    if results.verdict != Verdict::Unknown || results.scope.cut_short {
        return;
    }
    if let Some(advice) = results.reasons_to_explain().first().and_then(|finding| finding.kind.advice()) {
        page.heading("usual causes");
        page.wrapped(2, advice.causes);
        page.wrapped(2, advice.next);
    }
}

fn notes(page: &mut Page, results: &RunResults) {
    if !results.notes.is_empty() || !results.performance.diagnosis.notes.is_empty() {
        page.heading("notes");
        results.notes.iter().chain(&results.performance.diagnosis.notes).for_each(|note| page.wrapped(2, note));
    }
}

fn ending(page: &mut Page, results: &RunResults) {
    page.blank();
    if !results.info.folder.is_empty() {
        page.line(&format!("  report  {}/report.html", printable_line(&results.info.folder)));
    }
    results.reproduction.repeat.iter().for_each(|command| page.command(command));
}

struct Page {
    out: String,
    width: usize,
    colour: Colour,
}

impl Page {
    fn paint(&self, code: &str, text: &str) -> String {
        if self.colour == Colour::Off || code.is_empty() || text.is_empty() {
            text.into()
        } else {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        }
    }

    fn line(&mut self, text: &str) {
        self.out.push_str(text.trim_end());
        self.out.push('\n');
    }

    fn blank(&mut self) {
        self.line("");
    }

    fn heading(&mut self, text: &str) {
        self.blank();
        self.line(&self.paint(BOLD, text));
    }

    fn wrapped(&mut self, indent: usize, text: &str) {
        let lines = show::wrap(text, self.width - indent);
        if lines.is_empty() {
            self.blank();
        }
        lines.iter().for_each(|line| self.line(&format!("{:indent$}{line}", "")));
    }

    fn diagram(&mut self, diagram: &SequenceDiagram) {
        for line in diagram.to_text(self.width - 2) {
            self.line(&format!("  {line}"));
        }
    }

    fn command(&mut self, command: &Command) {
        let what = self.paint(DIM, &format!("# {}", printable_line(&command.what)));
        self.line(&format!("  $ {}  {what}", printable_line(&command.command)));
    }

    /// Prints a table with padded columns.
    fn table(&mut self, table: Table) {
        let column_width = |i: usize| table.rows.iter().map(|row| width(&row[i].0)).max().unwrap_or(0);
        let widths: Vec<usize> = (0..table.align.len()).map(column_width).collect();
        for row in &table.rows {
            let mut line = String::from(" ");
            for (i, (text, colour)) in row.iter().enumerate() {
                let pad = " ".repeat(widths[i] - width(text));
                let painted = self.paint(colour, text);
                match table.align[i] {
                    Align::Left => line.push_str(&format!(" {painted}{pad} ")),
                    Align::Right => line.push_str(&format!(" {pad}{painted} ")),
                }
            }
            self.line(&line);
        }
    }
}

#[derive(Clone, Copy)]
enum Align {
    Left,
    Right,
}

struct Table {
    align: Vec<Align>,
    rows: Vec<Vec<(String, &'static str)>>,
}

impl Table {
    fn new(align: &[Align]) -> Table {
        Table { align: align.to_vec(), rows: Vec::new() }
    }

    fn row<const N: usize>(&mut self, cells: [(&str, &'static str); N]) {
        self.row_from(cells);
    }

    fn row_from<'t>(&mut self, cells: impl IntoIterator<Item = (&'t str, &'static str)>) {
        self.rows.push(cells.into_iter().map(|(text, colour)| (printable_line(text), colour)).collect());
    }

    /// A table whose rows are a name and numbers.
    fn for_numbers(headings: &[&str]) -> Table {
        let mut table = Table::new(&[vec![Align::Left], vec![Align::Right; headings.len() - 1]].concat());
        table.row_from(headings.iter().map(|text| (*text, DIM)));
        table
    }
}

/// The width of a text, at one column per character.
fn width(text: &str) -> usize {
    text.chars().count()
}
