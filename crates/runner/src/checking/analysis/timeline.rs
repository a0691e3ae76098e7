//! Merges operations, faults, leaders, tests, assertions and log lines into the timeline of a run, and
//! finds each problem on it.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use check::custom::NamedOperation;
use fault::FaultImpact;
use history::{ErrorKind, Operation, Outcome};
use report::{
    EvidenceKind, Finding, FindingKind, RowKind, RunResults, Timeline, TimelineEvent, TimelineEventKind, TimelineRow,
};
use serde_json::Value;

use super::{StoredRun, log_excerpt};
use crate::run_folder::output_line::OutputLine;
use crate::run_folder::test_runs::{TestOutcome, TestRun};

type Span = (f64, f64);

/// How many rows of each kind are kept near the failures, and how many more from the whole run. For log
/// lines, `log_excerpt` chooses the latter. With [`MAX_TEXT_BYTES`], a page stays under 10 MB.
const MAX_NEAR: usize = 6_000;
const MAX_SAMPLED: usize = 1_000;
/// Nobody looks as closely at a run that has passed.
const MAX_NEAR_IF_PASSED: usize = 1_000;
const MAX_TEXT_BYTES: usize = 320;
/// The timeline of `results.json` has this many log lines, within this many seconds of the first problem.
const MAX_STORED_LINES: usize = 200;
const MARGIN: f64 = 0.5;

/// The operations of a problem's counterexample, by their indices in the history.
pub(super) type Witness = Vec<u32>;

impl StoredRun {
    /// `witnesses` has an entry for each of the first problems. With `focus`, the detail is at that time.
    pub(super) fn add_timeline(&self, results: &mut RunResults, witnesses: &[Witness], focus: Option<f64>) {
        let mut timeline = Timeline::default();
        let mut problems_of = BTreeMap::<usize, Vec<usize>>::new();
        for (problem, witness) in witnesses.iter().enumerate() {
            witness.iter().for_each(|index| problems_of.entry(*index as usize).or_default().push(problem));
        }
        let (starts, operation) = self.operation_rows();
        let with_problems = |index: usize| {
            let mut row = operation(index);
            row.problems = problems_of.get(&index).cloned().unwrap_or_default();
            row
        };
        let evidence = problems_of.keys().copied().filter(|index| *index < starts.len()).take(MAX_NEAR);
        let mut rows = Vec::from_iter(evidence.map(with_problems));
        let tests = self.test_rows();
        let mut lines = self.output_rows(&mut timeline);
        for (index, finding) in results.problem_findings().enumerate() {
            mark_quoted_lines(&mut lines, finding, index);
            let marked = rows.iter().chain(&lines).filter(|row| row.problems.contains(&index));
            let span = marked.map(|row| row.span).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
            timeline.problem_spans.push(span.or(finding.at.map(|at| (at, at))));
        }
        let spans =
            timeline.problem_spans.iter().flatten().copied().chain(results.trace.cause.as_ref().and_then(|it| it.jump));
        let mut moments = Vec::from_iter(spans.flat_map(|(from, to)| [from, to]).chain(focus));
        if moments.is_empty() {
            moments.extend(results.scope.faults.iter().map(|fault| fault.start).chain([self.load_start().seconds()]));
        }
        moments.sort_by(f64::total_cmp);
        let near = if results.exit_code == 0 && focus.is_none() { MAX_NEAR_IF_PASSED } else { MAX_NEAR };
        let total = starts.len() + tests.len() + lines.len();
        rows.extend(
            choose(&starts, &moments, near).into_iter().filter(|it| !problems_of.contains_key(it)).map(&operation),
        );
        let (mut logged, others): (Vec<_>, Vec<_>) = lines.into_iter().partition(|row| row.kind == RowKind::Log);
        let (restarts, assertions) = others.into_iter().partition(|row| row.kind == RowKind::Restart);
        let control = self.control_rows(&results.performance.leaders);
        let faults = Vec::from_iter(control.iter().filter(|row| row.kind == RowKind::Fault).cloned());
        logged.sort_by(|a, b| a.span.0.total_cmp(&b.span.0));
        let end = starts.iter().copied().fold(0.0, f64::max);
        rows.extend(log_excerpt::unrecorded_parts(&self.folder, &logged, end));
        let kept = nearest(&Vec::from_iter(logged.iter().map(|row| row.span.0)), &moments, near);
        rows.extend(log_excerpt::excerpt(logged, kept, &faults));
        timeline.log_files = log_excerpt::log_files(&self.folder);
        for all in [tests, assertions, restarts] {
            let chosen = choose(&Vec::from_iter(all.iter().map(|row| row.span.0)), &moments, near);
            let is_kept = |(index, row): &(usize, TimelineRow)| chosen.contains(index) || !row.problems.is_empty();
            rows.extend(all.into_iter().enumerate().filter(is_kept).map(|(_, row)| row));
        }
        let outside_excerpt = self.stream.as_ref().map_or(0, |stream| stream.sent_count() - self.history.len());
        let shown = rows.iter().filter(|row| row.kind != RowKind::Gap).count();
        timeline.omitted = (total + outside_excerpt - shown) as u64;
        rows.extend(control);
        rows.iter_mut().for_each(|row| (row.text, row.key) = (shortened(&row.text), shortened(&row.key)));
        rows.sort_by(|a, b| a.span.0.total_cmp(&b.span.0));
        timeline.rows = rows;
        (results.trace.timeline, results.trace.whole_timeline) = (around_first_problem(&timeline), timeline);
    }

    /// When each operation began, and a function that makes its row.
    fn operation_rows(&self) -> (Vec<f64>, Box<dyn Fn(usize) -> TimelineRow + '_>) {
        let described = (!self.uses_registers()).then(|| self.events().ok()).flatten();
        let Some((events, operations)) = described.and_then(|events| Some((events, events.operations().ok()?))) else {
            let starts = self.history.iter().map(|operation| operation.sent.seconds()).collect();
            return (starts, Box::new(|index| self.register_row(&self.history.operations.get(index))));
        };
        let seconds = |event: history::event::Event<'_>| Time(event.time().unwrap_or(0)).seconds();
        let starts = operations.iter().map(|operation| seconds(operation.invoke)).collect();
        let row = move |index: usize| {
            let operation = operations.get(index);
            let invoke = operation.invoke;
            let error = operation.error();
            let node = invoke.extra().get("node").and_then(|node| node.word()).unwrap_or_default();
            let key = if invoke.key().is_nil() { String::new() } else { invoke.key().to_string() };
            let of_key = if key.is_empty() { String::new() } else { format!(" key {key},") };
            let error = if error.is_nil() { String::new() } else { format!(", {error}") };
            let function = operation.function();
            let outcome = operation.outcome.name();
            let value = operation.value();
            let text = if self.plan.load.workload.is_custom() {
                let call = NamedOperation::from_pair(index as u32, &operation).describe();
                format!("{call},{of_key} on {node}{error}")
            } else if let Some(step) = invoke.key().integer().and_then(|key| self.steps.get(key as usize)) {
                let value = if value.is_nil() { String::new() } else { format!(": {value}") };
                format!("{} on {node}, {outcome}{error}{value}", step.step)
            } else {
                format!("{function} on {node},{of_key} {outcome}{error}: {value}")
            };
            let span = (seconds(invoke), seconds(operation.complete.unwrap_or(invoke)));
            let lane = format!("p{}", events.process_name(invoke.process().unwrap_or(0)));
            let mut row = TimelineRow::new(RowKind::Operation, span, &lane, text);
            row.nodes = node.into();
            row.key = key;
            row.outcome = outcome;
            row
        };
        (starts, Box::new(row))
    }

    fn register_row(&self, operation: &Operation) -> TimelineRow {
        let Operation { request, completion, sent, done, node, .. } = *operation;
        let what = match completion.outcome {
            Outcome::Ok => check::explain::describe(operation),
            _ if !request.function.is_mutation() => {
                format!("{} has no result ({})", request.function, completion.error)
            }
            Outcome::Info if completion.error != ErrorKind::None => {
                format!("{}: {}", check::explain::describe(operation), completion.error)
            }
            _ => check::explain::describe(operation),
        };
        let key = self.history.key_name(request.key).to_string();
        let span = (sent.seconds(), if done == Time::MAX { sent } else { done }.seconds());
        let mut row = TimelineRow::new(
            RowKind::Operation,
            span,
            &operation.process.to_string(),
            format!("{what} on {node}, key {key}"),
        );
        row.nodes = node.to_string();
        row.key = key;
        row.outcome = completion.outcome.name();
        row
    }

    fn test_rows(&self) -> Vec<TimelineRow> {
        let row = |run: TestRun| {
            let (outcome, how) = match run.outcome {
                TestOutcome::Passed => ("ok", "passed".into()),
                TestOutcome::Failed => ("fail", format!("failed: {}", run.reason)),
                _ => ("info", run.reason),
            };
            let span = (Time(run.start_ns).seconds(), Time(run.end_ns).seconds());
            let mut row =
                TimelineRow::new(RowKind::Test, span, &run.command, format!("the test `{}` {how}", run.command));
            row.outcome = outcome;
            row
        };
        self.folder.read_lines(TestRun::FILE).into_iter().map(row).collect()
    }

    /// The log lines, the assertions and the restarts by a policy.
    fn output_rows(&self, timeline: &mut Timeline) -> Vec<TimelineRow> {
        let mut lines: Vec<OutputLine> = self.folder.read_lines(OutputLine::FILE);
        OutputLine::remove_logs_with_keys(&mut lines);
        // The first lines may be from before the first look.
        let in_load =
            lines.iter().filter(|line| line.at_ns > self.load_start().0).filter_map(|line| line.uncertainty_ns);
        timeline.log_uncertainty =
            Time(in_load.max().or(lines.iter().filter_map(|it| it.uncertainty_ns).min()).unwrap_or(0)).seconds();
        let row = |OutputLine { at_ns, node, text, is_restart, .. }: OutputLine| {
            let text = console::strip_ansi_codes(&text).into_owned();
            let kind = if is_restart { RowKind::Restart } else { RowKind::Log };
            let mut row = TimelineRow::new(kind, (Time(at_ns).seconds(), Time(at_ns).seconds()), &node, text);
            if row.text.starts_with('{') && row.text.contains("\"antithesis_") {
                let event: Value = serde_json::from_str(&row.text).ok()?;
                let assertion = Some(&event["antithesis_assert"]).filter(|it| it["hit"] == true)?;
                let [kind, message] =
                    ["display_type", "message"].map(|key| assertion[key].as_str().unwrap_or_default());
                let fails = match assertion["assert_type"].as_str() {
                    Some("always") => assertion["condition"] != true,
                    kind => kind == Some("reachability") && assertion["must_hit"] != true,
                };
                let what = if fails {
                    Finding::new(FindingKind::FailedAssertion).with("message", message).title()
                } else {
                    format!("{kind}, {}: {message}", assertion["condition"])
                };
                row.kind = RowKind::Assertion;
                row.outcome = if fails { "fail" } else { "ok" };
                row.text = what;
            }
            let is_shown = row.kind != RowKind::Log || self.plan.checks.shows_logs;
            row.nodes = node;
            is_shown.then_some(row)
        };
        lines.into_iter().filter_map(row).collect()
    }

    /// The faults, restarts, leaders and operators' actions.
    fn control_rows(&self, leaders: &[report::Leader]) -> Vec<TimelineRow> {
        let on = |nodes: &str, mut row: TimelineRow| {
            row.nodes = nodes.into();
            row
        };
        let mut rows = Vec::new();
        for fault in self.faults.iter().take(MAX_SAMPLED) {
            let span = (Time(fault.start_ns).seconds(), Time(fault.end_ns).seconds());
            let text = [format!("#{} {}", fault.id, fault.text)]
                .iter()
                .chain(fault.evidence.first())
                .cloned()
                .collect::<Vec<_>>()
                .join("; ");
            rows.push(on(&fault.nodes.join(" "), TimelineRow::new(RowKind::Fault, span, "faults", text)));
            for node in fault.nodes.iter().filter(|_| fault.proven && fault.impact() == FaultImpact::Crash) {
                rows.push(on(
                    node,
                    TimelineRow::new(RowKind::Restart, (span.1, span.1), node, "is started again".into()),
                ));
            }
        }
        for report::Leader { at, node, term } in leaders.iter().take(MAX_SAMPLED) {
            rows.push(on(node, TimelineRow::new(RowKind::Leader, (*at, *at), node, format!("leads, epoch {term}"))));
        }
        for done in &self.admin {
            let span = (Time(done.sent_ns).seconds(), Time(done.done_ns.unwrap_or(done.sent_ns)).seconds());
            rows.push(TimelineRow::new(RowKind::Operation, span, "admin", done.describe()));
        }
        rows
    }
}

/// Marks the last occurrence of each line that a finding quotes, and its failed assertion.
fn mark_quoted_lines(lines: &mut [TimelineRow], finding: &Finding, index: usize) {
    const MIN_BYTES: usize = 8;
    const MAX_QUOTES: usize = 12;
    // A finding that knows its time quotes logs only as context.
    if finding.at.is_some() {
        return;
    }
    let mut mark_last = |is_wanted: &dyn Fn(&TimelineRow) -> bool| {
        if let Some(row) = lines.iter_mut().rfind(|row| is_wanted(row)) {
            row.problems.push(index);
        }
    };
    if finding.kind == FindingKind::FailedAssertion {
        let title = finding.title();
        mark_last(&|row| row.kind == RowKind::Assertion && row.text == title);
    }
    for quote in finding.evidence.iter().filter(|line| line.kind == EvidenceKind::Log).take(MAX_QUOTES) {
        // The quote of a panic may go on with its next line.
        mark_last(&|row| {
            row.lane == quote.node && row.text.len() >= MIN_BYTES && quote.text.contains(row.text.trim_end())
        });
    }
}

/// The indices of the [`nearest`] times, and a sample of the rest.
fn choose(times: &[f64], moments: &[f64], near: usize) -> BTreeSet<usize> {
    let mut chosen = nearest(times, moments, near);
    chosen.extend((0..times.len()).step_by(times.len().div_ceil(MAX_SAMPLED).max(1)));
    chosen
}

/// The indices of the `near` times that are nearest to any of the sorted moments.
fn nearest(times: &[f64], moments: &[f64], near: usize) -> BTreeSet<usize> {
    let distance = |time: f64| {
        let next = moments.partition_point(|moment| *moment < time);
        moments[next.saturating_sub(1)..].iter().take(2).map(|moment| (moment - time).abs()).fold(f64::MAX, f64::min)
    };
    let mut nearest = Vec::from_iter(times.iter().map(|time| distance(*time)).zip(0..));
    if nearest.len() > near {
        nearest.select_nth_unstable_by(near, |a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
    }
    nearest.iter().take(near).map(|(_, index)| *index).collect()
}

/// Cuts a text by the bytes that it takes in the page.
fn shortened(text: &str) -> String {
    let mut bytes = 0;
    let end = text.find(|c: char| {
        bytes += if "<>&".contains(c) {
            6
        } else if c.is_control() || "\"\\".contains(c) {
            3
        } else {
            c.len_utf8()
        };
        bytes > MAX_TEXT_BYTES
    });
    end.map_or(text.into(), |end| format!("{}…", &text[..end]))
}

fn around_first_problem(timeline: &Timeline) -> Vec<TimelineEvent> {
    let mut spans = timeline.problem_spans.iter().enumerate();
    let Some((problem, (from, to))): Option<(usize, Span)> = spans.find_map(|(index, span)| Some((index, (*span)?)))
    else {
        return Vec::new();
    };
    let rows =
        Vec::from_iter(timeline.rows.iter().filter(|row| row.span.1 >= from - MARGIN && row.span.0 <= to + MARGIN));
    let distance = |row: &TimelineRow| (row.span.0 - from).abs().min((row.span.0 - to).abs());
    let mut distances = Vec::from_iter(rows.iter().filter(|row| row.kind == RowKind::Log).map(|row| distance(row)));
    distances.sort_by(f64::total_cmp);
    let farthest = distances.get(MAX_STORED_LINES - 1).copied().unwrap_or(f64::MAX);
    let mut lines = 0..MAX_STORED_LINES;
    let event = |row: &TimelineRow| {
        let kind = match row.kind {
            RowKind::Log | RowKind::Assertion if distance(row) <= farthest => {
                lines.next().map(|_| TimelineEventKind::Log)?
            }
            RowKind::Operation if row.problems.contains(&problem) => TimelineEventKind::Operation,
            RowKind::Fault | RowKind::Restart => TimelineEventKind::Fault,
            RowKind::Leader => TimelineEventKind::Leader,
            _ => return None,
        };
        let who = if row.kind == RowKind::Fault { row.nodes.replace(' ', ", ") } else { row.lane.clone() };
        Some(TimelineEvent { at: row.span.0, kind, who, text: row.text.clone() })
    };
    rows.into_iter().filter_map(event).collect()
}
