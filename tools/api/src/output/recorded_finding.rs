//! The finding of a recording: its requests, the steps before them, and the wrong rows and pages beside
//! those of the serial orders.

use std::collections::BTreeSet;
use std::time::Duration;

use base::units::show_duration;
use report::AnomalyType;
use serde_json::Value;

use super::explanation::{Explanation, decisive_fields, excerpt, letter, one_of_each_order, statuses};
use super::findings::{self, Counterexample, NamedBug};
use crate::file::recording::{StepId, endpoint_of};
use crate::file::template::plain_text;
use crate::judging::evidence::{Evidence, StateEvidence};
use crate::judging::model::Execution;
use crate::judging::rows::{KEY, table_of};
use crate::judging::state::{FieldId, STATUS, looks_like_id};
use crate::recording::browsers::LiveRequest;
use crate::session::ApiSession;

const MAX_EARLIER_STEPS: usize = 8;
const MAX_TABLES: usize = 3;
const MAX_ROWS: usize = 3;
const MAX_COLUMNS: usize = 4;
const MAX_PAGE_FIELDS: usize = 3;
const MAX_VALUE_CHARACTERS: usize = 40;

pub(crate) struct RecordedViolation {
    /// Those of the steps, as in `api.pairs`.
    pub names: Vec<String>,
    pub requests: Vec<LiveRequest>,
    /// The names of the writes before them.
    pub earlier: Vec<String>,
    pub evidence: StateEvidence,
    /// The recorded pages, if rows are the state.
    pub pages: StateEvidence,
    pub wait: Duration,
}

impl RecordedViolation {
    pub fn record(mut self, session: &mut ApiSession) {
        // The verdict does not need the bodies, and they may have tokens.
        for run in self.evidence.serial.runs.iter_mut().chain([&mut self.evidence.trial]) {
            run.responses.iter_mut().chain(&mut run.retry).for_each(|response| response.json = Value::Null);
        }
        let page_lines = self.page_lines();
        let is_visible = !page_lines.is_empty();
        let mut lines =
            Vec::from_iter(self.requests.iter().enumerate().map(|(index, it)| self.request_line(index, it)));
        lines.extend(page_lines);
        lines.extend(self.row_lines());
        if !is_visible {
            lines.push("No recorded page was seen to show it.".into());
        }
        lines.extend(self.earlier_lines());
        let counterexample = Counterexample {
            bug: self.bug(),
            trial: self.evidence.trial.clone(),
            explanation: Explanation { lines, facts: vec![("names_requests", 1_i64.into())] },
            script: None,
            evidence: Evidence::State(self.evidence),
        };
        if let Some(finding) = findings::record_named(session, self.names, counterexample) {
            finding.is_only_in_rows = !is_visible;
        }
    }

    fn has_rows(&self) -> bool {
        self.evidence.trial.state.observation().is_of_rows
    }

    fn has_second_user(&self) -> bool {
        self.names.iter().filter_map(|name| StepId::from_name(name)).any(|id| id.is_second_user)
    }

    fn bug(&self) -> NamedBug {
        let damage = self.damage();
        let first = endpoint_of(&self.names[0]);
        let requests = match self.names.get(1) {
            None if self.evidence.trial.retry.is_some() => format!("`{first}` fails halfway, and sending it again"),
            None => format!("`{first}` succeeds in spite of a fault, but"),
            Some(_) if self.has_second_user() => format!("`{first}` by two users at once"),
            Some(second) if *second == self.names[0] => format!("`{first}` twice at once"),
            Some(second) => format!("`{first}` beside `{}`", endpoint_of(second)),
        };
        let kind = if self.names.len() == 2 { AnomalyType::RequestRace } else { AnomalyType::HalfDoneRequest };
        NamedBug { kind, location: format!("{requests} leaves {damage}") }
    }

    fn damage(&self) -> String {
        let wrong = self.evidence.wrong_fields();
        if !self.has_rows() {
            return format!("`{}` wrong", endpoint_of(&wrong[0].view));
        }
        let tables = distinct(self.wrong_views(&wrong).into_iter().map(table_of));
        let more = if tables.len() > MAX_TABLES { " and other tables" } else { "" };
        format!("wrong rows in `{}`{more}", tables[..tables.len().min(MAX_TABLES)].join("`, `"))
    }

    /// A table to whose new rows others refer says most, as an order does. Then come wrong values.
    fn wrong_views<'a>(&self, fields: &'a [FieldId]) -> Vec<&'a str> {
        let references = |view: &str| {
            let label = format!("\"<{view}>\"");
            self.evidence.trial.state.views().filter(|(_, all)| all.values().any(|it| it.contains(&label))).count()
        };
        let parent = fields.iter().rev().max_by_key(|it| references(&it.view)).filter(|it| references(&it.view) > 0);
        let with_wrong_value = fields.iter().filter(|it| it.field != STATUS);
        distinct(parent.into_iter().chain(with_wrong_value).chain(fields).map(|field| field.view.as_str()))
    }

    fn request_line(&self, index: usize, LiveRequest { request, .. }: &LiveRequest) -> String {
        if index == 1 && self.names[0] == self.names[1] {
            return "B: the same request".into();
        }
        let mut fields = request.body_fields();
        fields.retain(|(context, value)| context.is_id || !looks_like_id(value));
        // What the user has typed says most.
        fields.sort_by_key(|(context, _)| context.name.starts_with('_') || context.name == "query");
        fields.retain(|(context, value)| !context.is_secret() && !context.name.is_empty() && !value.is_empty());
        let fields =
            String::from_iter(fields.iter().map(|(context, value)| format!(" {}={}", context.name, short(value))));
        let number = self.names[index].split(' ').next().unwrap_or_default();
        let who = if index == 1 && self.has_second_user() { ", by a second user" } else { "" };
        excerpt(&format!("{} (step {number}{who}): {} {}{fields}", letter(index), request.method, request.target))
    }

    fn earlier_lines(&self) -> Vec<String> {
        let skipped = self.earlier.len().saturating_sub(MAX_EARLIER_STEPS);
        let who = if self.has_second_user() { ", which the second user repeats under another name" } else { "" };
        let mut lines = Vec::from_iter((!self.earlier.is_empty()).then(|| format!("The steps before{who}:")));
        lines.extend((skipped > 0).then(|| format!("  ({skipped} earlier ones)")));
        lines.extend(self.earlier[skipped..].iter().map(|name| format!("  {name}")));
        lines
    }

    /// The trial and one run of each order, with their names.
    fn executions<'a>(&self, evidence: &'a StateEvidence) -> Vec<(String, &'a Execution)> {
        let is_race = self.names.len() == 2;
        let name = |run: &Execution| match run.order[..] {
            [] => "not sent".into(),
            [_] if !is_race => "without the fault".into(),
            [0, 0] => "twice, without the fault".into(),
            [only] => format!("only {}", letter(only)),
            [first, second, ..] => format!("{} then {}", letter(first), letter(second)),
        };
        let trial = (if is_race { "at once" } else { "with the fault" }.to_string(), &evidence.trial);
        let serial = one_of_each_order(&evidence.serial).filter(|run| !run.order.is_empty());
        [trial].into_iter().chain(serial.map(|run| (name(run), run))).collect()
    }

    fn page_lines(&self) -> Vec<String> {
        let evidence = if self.has_rows() { &self.pages } else { &self.evidence };
        let wrong = evidence.wrong_fields();
        if wrong.is_empty() {
            return Vec::new();
        }
        let decisive = decisive_fields(evidence);
        let mut lines = Vec::new();
        for view in distinct(decisive.iter().map(|field| field.view.as_str())) {
            let mut fields = distinct(decisive.iter().chain(&wrong).filter(|field| field.view == view));
            fields.truncate(MAX_PAGE_FIELDS);
            lines.push(format!("The page of step {view} then shows:"));
            let executions = self.executions(evidence).into_iter();
            lines.extend(executions.map(|(name, run)| format!("  {name}: {}", page_text(run, &fields))));
        }
        lines
    }

    fn row_lines(&self) -> Vec<String> {
        let executions = self.executions(&self.evidence);
        let responses = Vec::from_iter(executions.iter().map(|(name, run)| format!("{name}: {}", statuses(run))));
        let mut lines = vec![format!("Responses {}", responses.join("; "))];
        if !self.has_rows() {
            return lines;
        }
        let fields = [decisive_fields(&self.evidence), self.evidence.wrong_fields()].concat();
        let views = self.wrong_views(&fields);
        for view in views.iter().take(MAX_TABLES) {
            let (kind, table) = view.split_once(' ').unwrap_or_default();
            lines.push(format!("The {kind} rows of `{table}`, {} later:", show_duration(self.wait)));
            let wrong_columns = BTreeSet::from_iter(fields.iter().filter(|it| it.view == *view).map(|it| &*it.field));
            for (name, run) in &executions {
                lines.extend(rows_text(name, rows(run, view), &wrong_columns));
            }
        }
        if views.len() > MAX_TABLES {
            lines.push(format!("Also wrong: {}", views[MAX_TABLES..].join(", ")));
        }
        lines
    }
}

fn page_text(run: &Execution, fields: &[&FieldId]) -> String {
    let show = |field: &&FieldId| {
        let value = run.state.show(field);
        match run.state.view(&field.view) {
            _ if field.field == STATUS => {
                Some(if value.parse::<u16>().is_ok() { format!("status {value}") } else { "the page".into() })
            }
            Some(all) if field.field.starts_with("line ") => all.contains_key(&field.field).then_some(value),
            _ => Some(format!("{} = {value}", field.field)),
        }
    };
    let texts = Vec::from_iter(fields.iter().filter_map(show));
    if texts.is_empty() { "no such text".into() } else { excerpt(&texts.join(", ")) }
}

fn rows<'a>(run: &'a Execution, view: &str) -> &'a [Value] {
    run.state.observation().readings.iter().find(|reading| reading.view == view).map_or(&[], |reading| &reading.found)
}

fn rows_text(name: &str, rows: &[Value], wrong_columns: &BTreeSet<&str>) -> Vec<String> {
    match rows {
        [] => vec![format!("  {name}: none")],
        [row] => vec![format!("  {name}: {}", row_text(row, wrong_columns))],
        _ => {
            let shown = rows.iter().take(MAX_ROWS).map(|row| format!("    {}", row_text(row, wrong_columns)));
            [format!("  {name}: {} rows", rows.len())].into_iter().chain(shown).collect()
        }
    }
}

/// The wrong columns first, then the references, and last what says little.
fn row_text(row: &Value, wrong_columns: &BTreeSet<&str>) -> String {
    let mut cells = Vec::from_iter(row.as_object().into_iter().flatten().filter(|(column, _)| *column != KEY));
    cells.sort_by_key(|(column, value)| {
        let says_little = matches!(value.as_str(), Some("<time>" | "<secret>")) || value.is_boolean() || **value == 0;
        (!wrong_columns.iter().any(|it| it.contains(*column)), says_little, !openapi::is_id(column))
    });
    let show = |(column, value): &(&String, &Value)| format!("{column} = {}", short(&plain_text(value)));
    let key = row[KEY].as_str().map(|key| format!("({}) ", short(key))).unwrap_or_default();
    let more = if cells.len() > MAX_COLUMNS { ", …" } else { "" };
    format!("{key}{}{more}", Vec::from_iter(cells.iter().take(MAX_COLUMNS).map(show)).join(", "))
}

fn short(value: &str) -> String {
    draw::shorten(&excerpt(value), MAX_VALUE_CHARACTERS)
}

fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut all = Vec::new();
    for item in items {
        if !all.contains(&item) {
            all.push(item);
        }
    }
    all
}
