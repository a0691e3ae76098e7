//! What a run has found, as data: a stable kind, named fields and evidence.
//!
//! Verdicts, groups of failures and `expect` look only at kinds and fields. The sentences are made
//! from those last, by the templates in the table of [`FindingKind`], and are never read back.

use std::collections::BTreeMap;
use std::fmt;

use history::verdicts::{AnomalyLocation, AnomalyType};
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

pub use self::kinds::{FindingCategory, FindingKind};
use crate::{Anomaly, BlamedRequest, Check, FindingSummary, Problem, SequenceDiagram, Severity, Verdict};

mod advice;
mod crash;
mod kinds;
mod of_run;
mod reference;
mod template;
#[cfg(test)]
mod tests;

/// A failure, a warning, or a reason why a run is `unknown`.
///
/// ```
/// use report::{Finding, FindingKind};
///
/// let finding = Finding::new(FindingKind::FailedTest).with("command", "api");
/// assert_eq!(finding.title(), "the test `api` failed");
/// ```
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Finding {
    /// Its kind.
    pub kind: FindingKind,
    /// How bad it is.
    pub severity: Severity,
    /// The values of the fields that its kind declares. Those that are not known are absent.
    #[serde(default)]
    pub fields: BTreeMap<String, String>,
    /// The name of the check that it fails or leaves undecided; may be empty.
    #[serde(default)]
    pub check: String,
    /// When it showed, in seconds of the run.
    pub at: Option<f64>,
    /// More about it, for people only; may be empty.
    #[serde(default)]
    pub detail: String,
    /// What shows it.
    #[serde(default)]
    pub evidence: Vec<EvidenceLine>,
    /// The explanation and picture, if it is an anomaly. `results.json` has them under `anomalies`.
    #[serde(skip)]
    pub counterexample: Option<Box<Anomaly>>,
    /// The requests to blame, if they are known.
    #[serde(default)]
    pub requests: Vec<BlamedRequest>,
    /// Those requests with their calls, if the run has recorded calls.
    pub diagram: Option<Box<SequenceDiagram>>,
    /// It in the user's own names. Only the first failure with each signature has one.
    pub summary: Option<Box<FindingSummary>>,
}

impl Finding {
    /// A finding without fields, with the usual severity of its kind.
    pub fn new(kind: FindingKind) -> Finding {
        Finding {
            kind,
            severity: kind.category().severity(),
            fields: BTreeMap::new(),
            check: String::new(),
            at: None,
            detail: String::new(),
            evidence: Vec::new(),
            counterexample: None,
            requests: Vec::new(),
            diagram: None,
            summary: None,
        }
    }

    /// The finding of a checker's anomaly with this name, which may be more exact than its kind.
    pub fn from_anomaly(kind: AnomalyType, name: &str, location: &AnomalyLocation) -> Finding {
        let mut finding = Finding::new(FindingKind::Anomaly(kind));
        if name != kind.title() {
            finding = finding.with("anomaly", name);
        }
        match location {
            AnomalyLocation::WholeHistory => finding,
            AnomalyLocation::Key(key) => finding.with("key", key),
            AnomalyLocation::Item(item) => finding.with("item", item),
            AnomalyLocation::Account(account) => finding.with("account", account),
            AnomalyLocation::Step(step) => finding.with("step", step),
            AnomalyLocation::Other(words) => finding.with("location", words),
        }
    }

    /// Sets the counterexample. Its model becomes the check, and its explanation the evidence.
    pub fn with_counterexample(mut self, counterexample: Anomaly) -> Finding {
        self.check.clone_from(&counterexample.model);
        self = self.with_evidence(counterexample.story.clone());
        Finding { counterexample: Some(Box::new(counterexample)), ..self }
    }

    /// Sets a field that the kind declares. An empty value leaves it absent.
    pub fn with(mut self, field: &str, value: impl ToString) -> Finding {
        debug_assert!(self.kind.fields().contains(&field), "`{}` has no field `{field}`", self.kind.name());
        let value = value.to_string();
        if !value.is_empty() {
            self.fields.insert(field.into(), value);
        }
        self
    }

    /// Sets the detail.
    pub fn with_detail(self, detail: impl Into<String>) -> Finding {
        Finding { detail: detail.into(), ..self }
    }

    /// Sets the time.
    pub fn with_time(self, seconds: f64) -> Finding {
        Finding { at: Some(seconds), ..self }
    }

    /// Appends evidence. Strings are our own words: quote programs with [`EvidenceLine`].
    pub fn with_evidence(mut self, lines: impl IntoIterator<Item = impl Into<EvidenceLine>>) -> Finding {
        self.evidence.extend(lines.into_iter().map(Into::into));
        self
    }

    /// Appends requests to blame.
    pub fn with_requests(mut self, requests: impl IntoIterator<Item = BlamedRequest>) -> Finding {
        self.requests.extend(requests);
        self
    }

    /// The value of a field.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    /// One line, made from the kind and the fields.
    pub fn title(&self) -> String {
        self.fill(self.kind.titles()).unwrap_or_else(|| self.kind.name().replace('-', " "))
    }

    /// The title with the detail.
    pub fn sentence(&self) -> String {
        if self.detail.is_empty() { self.title() } else { format!("{}: {}", self.title(), self.detail) }
    }

    /// Like the title, but without what differs between two occurrences of one bug.
    pub(crate) fn signature_text(&self) -> String {
        self.fill(self.kind.signatures()).unwrap_or_else(|| self.title())
    }

    /// Like the signature, but with the real numbers.
    pub(crate) fn example_text(&self) -> String {
        // A template that begins with `N` hides the node, which the title names.
        let templates = self.kind.signatures().iter().filter(|template| !template.starts_with("N "));
        let mut with_numbers = templates.map(|template| template.replace("{#", "{"));
        with_numbers.find_map(|template| self.fill(&[template.as_str()])).unwrap_or_else(|| self.title())
    }

    fn fill(&self, templates: &[&str]) -> Option<String> {
        let mut fields = self.fields.clone();
        if let FindingKind::Anomaly(anomaly) = self.kind {
            fields.entry("anomaly".into()).or_insert_with(|| anomaly.title().into());
        }
        template::fill_first(templates, &fields)
    }

    /// Whether it counts against the system.
    pub fn is_failure(&self) -> bool {
        self.kind.category().verdict() == Verdict::Invalid && self.severity != Severity::Minor
    }

    /// Whether a node has ended without a fault. The evidence then has the end of its log.
    pub fn is_node_exit(&self) -> bool {
        matches!(self.kind, FindingKind::NodeExit | FindingKind::DiskFull)
    }

    /// Removes what it quotes from logs and commands. Of a panic or a test's message a fingerprint
    /// stays, which tells it from others.
    pub fn remove_quotes(&mut self) {
        self.evidence.retain(|line| !line.is_quote() || !line.location.is_empty());
        let mut quotes =
            Vec::from_iter(self.evidence.iter_mut().filter(|line| line.is_quote()).map(|line| &mut line.text));
        // The message of an assertion is its name in the source.
        if self.kind != FindingKind::FailedAssertion {
            quotes.extend(self.fields.get_mut("message"));
        }
        for text in quotes {
            let bytes = base::Fingerprint::of(&crate::signature::without_numbers(text)).to_le_bytes();
            *text = format!("left out ({})", String::from_iter(bytes.map(|byte| char::from(b'a' + byte % 26))));
        }
    }

    /// Every text in it that may come from a user or a system, to redact or shorten them.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let evidence = self.evidence.iter_mut().map(|line| &mut line.text);
        self.fields.values_mut().chain([&mut self.detail]).chain(evidence)
    }

    /// Whether reports list it under their problems. The others are only reasons for the verdict.
    pub fn is_problem(&self) -> bool {
        let is_reason = matches!(self.kind.category(), FindingCategory::Undecided | FindingCategory::Summary);
        // The traceback of a user's model says nothing about the system.
        !is_reason || (!self.evidence.is_empty() && self.kind != FindingKind::ModelFailed)
    }

    /// It as text, without an id and a command.
    pub fn to_problem(&self) -> Problem {
        let evidence = self.evidence.iter().map(EvidenceLine::to_string).collect();
        Problem { severity: self.severity, title: self.title(), evidence, ..Problem::default() }
    }
}

/// Adds the title, for readers of the JSON.
impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("kind", &self.kind)?;
        map.serialize_entry("severity", &self.severity)?;
        map.serialize_entry("fields", &self.fields)?;
        map.serialize_entry("check", &self.check)?;
        map.serialize_entry("at", &self.at)?;
        map.serialize_entry("title", &self.title())?;
        map.serialize_entry("detail", &self.detail)?;
        map.serialize_entry("evidence", &self.evidence)?;
        if !self.requests.is_empty() {
            map.serialize_entry("requests", &self.requests)?;
        }
        if let Some(diagram) = &self.diagram {
            map.serialize_entry("diagram", diagram)?;
        }
        if let Some(summary) = &self.summary {
            map.serialize_entry("summary", summary)?;
        }
        map.end()
    }
}

impl Check {
    /// The check that has these findings, which get its name. Its verdict is the worst of theirs,
    /// and `valid` without any.
    pub fn from_findings(name: &str, findings: &mut [Finding]) -> Check {
        findings.iter_mut().for_each(|finding| finding.check = name.into());
        let verdict_of = |finding: &Finding| finding.kind.category().verdict();
        let verdict = findings.iter().map(verdict_of).max().unwrap_or(Verdict::Valid);
        let decisive = findings.iter().filter(|it| verdict != Verdict::Valid && verdict_of(it) == verdict);
        let reason = Vec::from_iter(decisive.map(Finding::sentence)).join("; ");
        Check { model: name.into(), verdict, reason, ..Check::default() }
    }
}

/// One line of a finding's evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EvidenceLine {
    /// Who wrote it.
    pub kind: EvidenceKind,
    /// The node whose log has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// The program that wrote it, unless that is the node's main program.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub program: String,
    /// The log's file and the number of the line, as `FILE:LINE`, if they are known.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub location: String,
    /// The line.
    pub text: String,
}

/// The origin of a line of evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EvidenceKind {
    /// A node's log.
    Log,
    /// The output of a command.
    Output,
    /// A frame of a stack.
    Frame,
    /// An explanation by assize.
    #[default]
    #[serde(other)]
    Text,
}

impl EvidenceLine {
    /// A line of a node's log.
    pub fn log(node: impl ToString, text: impl Into<String>) -> EvidenceLine {
        EvidenceLine { kind: EvidenceKind::Log, node: node.to_string(), ..text.into().into() }
    }

    /// A line that a command has printed.
    pub fn output(text: impl Into<String>) -> EvidenceLine {
        EvidenceLine { kind: EvidenceKind::Output, ..text.into().into() }
    }

    /// A line of a printed stack: a frame like `#0 replay at store.c:9`, or a heading.
    pub fn stack(text: impl Into<String>) -> EvidenceLine {
        let text = text.into();
        let kind = if crate::signature::frame(&text).is_some() { EvidenceKind::Frame } else { EvidenceKind::Text };
        EvidenceLine { kind, ..text.into() }
    }

    /// Says where in a log it is.
    pub fn with_location(self, file: &str, line: u64) -> EvidenceLine {
        EvidenceLine { location: format!("{file}:{line}"), ..self }
    }

    /// Whether a program wrote it.
    pub fn is_quote(&self) -> bool {
        matches!(self.kind, EvidenceKind::Log | EvidenceKind::Output)
    }
}

impl From<String> for EvidenceLine {
    fn from(text: String) -> EvidenceLine {
        EvidenceLine { text, ..EvidenceLine::default() }
    }
}

impl From<&str> for EvidenceLine {
    fn from(text: &str) -> EvidenceLine {
        text.to_string().into()
    }
}

impl fmt::Display for EvidenceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EvidenceLine { kind, node, program, location, text } = self;
        match kind {
            EvidenceKind::Log if !location.is_empty() => write!(f, "{location}: {text}"),
            EvidenceKind::Log if !program.is_empty() => write!(f, "{node} {program} | {text}"),
            EvidenceKind::Log => write!(f, "{node} | {text}"),
            EvidenceKind::Output => write!(f, "| {text}"),
            EvidenceKind::Frame | EvidenceKind::Text => f.write_str(text),
        }
    }
}
