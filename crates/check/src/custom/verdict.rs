//! The result of a check, as a run folder keeps it. It has only text and indices: pictures are drawn
//! from the history each time, so a stored file cannot bring markup into a page.

use crate::report::picture::{self, Bar};
use crate::report::{Anomaly, Report};
use base::Time;
use history::verdicts::{AnomalyFacts, AnomalyLocation, AnomalyType, Verdict, ViolationFacts};
use serde::{Deserialize, Serialize};

use crate::custom::evidence::UncheckedOutcomes;
use crate::custom::ignored_keys;
use crate::custom::named_history::{NamedHistory, NamedOperation};
use crate::custom::protocol::ModelError;

mod stored;

/// What a user's model and rules say about a history. It is `valid` if all fields are empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CustomVerdict {
    pub(crate) violations: Vec<Violation>,
    /// Why a part of the history has no verdict.
    pub(crate) undecided: Vec<String>,
    /// The operations that ignore their key, if that may have caused a violation, which is then left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) keyless: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unchecked: Option<UncheckedOutcomes>,
    /// The first mistake in the model or a rule.
    pub mistake: Option<ModelError>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Violation {
    /// The name of an [`AnomalyType`].
    kind: String,
    /// The name of the operation or rule.
    pub location: String,
    pub lines: Vec<String>,
    /// By their indices in the history.
    operations: Vec<u32>,
    /// Missing in the runs of earlier releases.
    #[serde(default)]
    facts: Option<ViolationFacts>,
}

impl CustomVerdict {
    /// The verdict of a program that could not check anything.
    pub fn from_mistake(mistake: ModelError) -> CustomVerdict {
        CustomVerdict { mistake: Some(mistake), ..CustomVerdict::default() }
    }

    /// The explanation of the first violation.
    pub fn first_violation(&self) -> Option<&[String]> {
        Some(&self.violations.first()?.lines)
    }

    /// The first operation whose ignored key has left the check undecided, and the whole reason.
    pub fn ignored_key(&self) -> Option<(&str, String)> {
        Some((self.keyless.first()?, ignored_keys::reason(&self.keyless)))
    }

    /// The first operation with many unknown outcomes that no fault explains, and the whole reason.
    pub fn unchecked_outcomes(&self) -> Option<(&str, String)> {
        self.unchecked.as_ref().map(|unchecked| (unchecked.operation.as_str(), unchecked.reason()))
    }

    /// The report on the history that was checked. `model` is what reports call the check.
    pub fn to_report(&self, model: &'static str, history: &NamedHistory) -> Report {
        let mistake = self.mistake.iter().map(|mistake| mistake.message.clone());
        let of_script = self.ignored_key().into_iter().chain(self.unchecked_outcomes()).map(|(_, reason)| reason);
        let reasons = mistake.chain(of_script).chain(self.undecided.iter().cloned());
        let found = if self.violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        let verdict = reasons.map(Verdict::unknown).fold(found, Verdict::merge);
        let anomalies = Vec::from_iter(self.violations.iter().map(|violation| violation.to_anomaly(history)));
        let report = Report::new(model, verdict, history.operations.len());
        Report { broken: anomalies.len(), anomalies, ..report }.with_excerpts()
    }
}

impl Violation {
    pub fn new(kind: AnomalyType, location: &str) -> Violation {
        Violation {
            kind: kind.name().into(),
            location: location.into(),
            lines: Vec::new(),
            operations: Vec::new(),
            facts: None,
        }
    }

    pub fn facts_mut(&mut self) -> &mut ViolationFacts {
        self.facts.get_or_insert_default()
    }

    /// Adds a line for each, which begins with `label`.
    pub fn add_operations<'h>(&mut self, label: &str, operations: impl IntoIterator<Item = &'h NamedOperation>) {
        for operation in operations {
            self.lines.push(format!("{label}{}", operation.line()));
            self.operations.push(operation.index);
        }
    }

    /// The operations that it names, in the history that was checked.
    pub fn operations<'h>(&self, history: &'h NamedHistory) -> impl Iterator<Item = &'h NamedOperation> {
        self.operations.iter().map(|index| &history.operations[*index as usize])
    }

    fn to_anomaly(&self, history: &NamedHistory) -> Anomaly {
        let kind = AnomalyType::ALL.iter().copied().find(|kind| kind.name() == self.kind);
        let kind = kind.unwrap_or(AnomalyType::WrongAnswer);
        let anomaly = Anomaly::new(kind, AnomalyLocation::Other(format!("`{}`", plain_text(&self.location))));
        let mut indices = self.operations.clone();
        indices.retain(|index| (*index as usize) < history.operations.len());
        indices.sort_unstable();
        indices.dedup();
        // Only a wrong answer has colour. It is the last of its operations.
        let is_blamed = |index: &u32| kind != AnomalyType::WrongAnswer || self.operations.last() == Some(index);
        let bars = Vec::from_iter(indices.iter().map(|it| bar(&history.operations[*it as usize], is_blamed(it))));
        Anomaly {
            drawing: Some(if bars.is_empty() { String::new() } else { picture::draw(&anomaly.title, &bars, &[]) }),
            story: self.lines.iter().map(|line| plain_text(line)).collect(),
            facts: AnomalyFacts { custom: self.plain_facts(), ..AnomalyFacts::default() },
            indices,
            ..anomaly
        }
    }

    fn plain_facts(&self) -> ViolationFacts {
        let mut facts = self.facts.clone().unwrap_or_else(|| stored::facts(&self.lines));
        for text in [&mut facts.call, &mut facts.answer, &mut facts.allowed, &mut facts.state, &mut facts.message] {
            *text = plain_text(text);
        }
        facts
    }
}

fn bar(operation: &NamedOperation, is_blamed: bool) -> Bar {
    const MAX_LABEL_CHARACTERS: usize = 32;
    let label = operation.describe();
    Bar {
        process: operation.process,
        node: operation.node.clone(),
        begin: operation.start.unwrap_or(Time(operation.invoked)),
        end: operation.end.or(operation.completed.map(Time)).unwrap_or(Time::MAX),
        label: match label.char_indices().nth(MAX_LABEL_CHARACTERS) {
            Some((end, _)) => format!("{}…", &label[..end]),
            None => label,
        },
        tip: history::excerpt(&operation.line()).into_owned(),
        value: is_blamed.then_some(0),
    }
}

fn plain_text(text: &str) -> String {
    base::escape::printable_line(text)
}
