//! The requests to blame for a finding, and their sequence diagram as data and as text.

use base::escape::printable_line;
use serde::{Deserialize, Serialize};

use crate::show::wrap;
use crate::{Finding, FindingKind, RunResults};

/// The columns between two lanes hold at least a short arrow.
const MIN_LANE_COLUMNS: usize = 6;
const MIN_TEXT_COLUMNS: usize = 30;

/// Says where a request behind a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BlamedRequest {
    /// The operation with this index in the history.
    Operation(u32),
    /// What test commands have sent between these seconds of the run.
    Test(f64, f64),
}

/// Requests, the calls between services that served them, and faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SequenceDiagram {
    /// The clients and the services, from left to right.
    pub lanes: Vec<String>,
    /// In order of time.
    pub rows: Vec<SequenceRow>,
    /// What is not known or left out.
    pub notes: Vec<String>,
}

/// An arrow, or a remark across all lanes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SequenceRow {
    /// What it shows.
    pub kind: SequenceRowKind,
    /// In seconds of the run.
    pub at: f64,
    /// The letter of its request; `None` if that is not known.
    pub request: Option<char>,
    /// The index of the lane where the arrow begins.
    pub from: usize,
    /// The index of the lane that it points to.
    pub to: usize,
    /// The call, the reply or the remark.
    pub text: String,
    /// What a fault did to the arrow; may be empty.
    pub fault: String,
    /// Whether the arrow never arrived.
    pub is_lost: bool,
    /// Whether it is a delayed write, the read before that, or a write that came between the two.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_in_race: bool,
}

base::named_enum! {
    /// What a [`SequenceRow`] shows.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum SequenceRowKind {
        /// A request or a call. Its text ends with the reply, unless that has a row of its own.
        Call => "call",
        /// A reply.
        Reply => "reply",
        /// A fault begins or ends.
        Fault => "fault",
        /// Stands for rows that are left out.
        #[default]
        Omitted => "omitted",
    }
}

impl RunResults {
    /// The diagram of the finding with this kind and signature. Anomalies stand in for the model
    /// that they violate.
    pub fn diagram_of(&self, kind: FindingKind, signature: &str) -> Option<&SequenceDiagram> {
        let is_wanted = |finding: &&Finding| match kind {
            FindingKind::ModelViolated => matches!(finding.kind, FindingKind::Anomaly(_)),
            _ => finding.signature().text == signature,
        };
        self.findings.iter().filter(is_wanted).find_map(|finding| finding.diagram.as_deref())
    }
}

impl SequenceDiagram {
    /// Printable lines: the lanes on the left, and beside them the texts, wrapped at `width`.
    pub fn to_text(&self, width: usize) -> Vec<String> {
        let mut names = String::new();
        let mut columns = Vec::new();
        for lane in &self.lanes {
            columns.push(names.chars().count());
            names += &format!("{:MIN_LANE_COLUMNS$}", printable_line(lane) + "  ");
        }
        let time_width = self.rows.iter().map(|row| row.time().len()).max().unwrap_or(0);
        let margin = " ".repeat(time_width + 4);
        let indent = format!("{margin}{}  ", String::from_iter(lifelines(&columns)));
        let text_width = width.saturating_sub(indent.len()).max(MIN_TEXT_COLUMNS);
        let mut lines = vec![format!("{margin}{}", names.trim_end())];
        for row in &self.rows {
            let mut texts = wrap(&row.text, text_width).into_iter().chain(wrap(&row.fault, text_width));
            let first = texts.next().unwrap_or_default();
            lines.push(format!("{:>time_width$}  {} {}  {first}", row.time(), row.mark(), row.draw(&columns)));
            lines.extend(texts.map(|text| format!("{indent}{text}")));
        }
        lines.extend(self.notes.iter().flat_map(|note| wrap(note, width)));
        lines
    }
}

impl SequenceRow {
    /// A row without lanes, request and fault.
    pub fn new(kind: SequenceRowKind, at: f64, text: String) -> SequenceRow {
        SequenceRow { kind, at, text, ..SequenceRow::default() }
    }

    /// Whether it is a call or a reply.
    pub fn is_arrow(&self) -> bool {
        matches!(self.kind, SequenceRowKind::Call | SequenceRowKind::Reply)
    }

    pub(crate) fn time(&self) -> String {
        format!("{:.3} s", self.at)
    }

    pub(crate) fn mark(&self) -> char {
        if self.is_arrow() { self.request.map_or('?', base::escape::printable) } else { ' ' }
    }

    fn draw(&self, columns: &[usize]) -> String {
        let mut cells = lifelines(columns);
        match (self.kind, columns.get(self.from), columns.get(self.to)) {
            (SequenceRowKind::Fault, ..) => cells.fill('='),
            (SequenceRowKind::Omitted, ..) => columns.iter().for_each(|column| cells[*column] = ':'),
            (kind, Some(&from), Some(&to)) if from != to => {
                cells[from.min(to) + 1..from.max(to)].fill(if kind == SequenceRowKind::Call { '-' } else { '.' });
                let (column, tip) = if from < to { (to - 1, '>') } else { (to + 1, '<') };
                cells[column] = if self.is_lost { 'X' } else { tip };
            }
            (_, Some(&own), _) => cells[own] = 'o',
            _ => {}
        }
        String::from_iter(cells)
    }
}

fn lifelines(columns: &[usize]) -> Vec<char> {
    let last = columns.last().copied().unwrap_or(0);
    (0..=last).map(|column| if columns.contains(&column) { '|' } else { ' ' }).collect()
}
