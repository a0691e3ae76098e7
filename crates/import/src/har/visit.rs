//! A recording as a visit that many new users make at once.
//!
//! The steps and their correlation are those of an import. `checks` adds what tells a refusal from a success,
//! `typed` finds the values that the user has made up among the `places` of each request, and `learning` decides by
//! replays which must be fresh.

mod checks;
mod learning;
mod places;
#[cfg(test)]
mod tests;
mod typed;

use std::collections::BTreeSet;
use std::time::Duration;

pub use self::learning::{StepFailure, VisitRefusal};
use base::escape::printable_line;

use self::typed::{DoubtfulPlace, VisitValue};
use super::{graphql, pauses_ms, translate};
use crate::draft::{Draft, NameCounts, Step, unique_name};
use crate::notes::{ImportError, Note, NoteKind};
use crate::toml::{Settings, Value};
use crate::{ImportOptions, MAX_INPUT_BYTES};

/// The name of the data file with the passwords, in placeholders.
const CREDENTIALS: &str = "recorded";
/// A replay for learning keeps only so much of a pause.
const MAX_LEARNING_PAUSE_MS: u64 = 2000;

/// The steps of a recording.
pub struct RecordedVisit {
    draft: Draft,
    steps: Vec<VisitStep>,
    typed: Vec<VisitValue>,
}

struct VisitStep {
    step: Step,
    pause_ms: u64,
    /// A sentence that only this response has, such as a confirmation.
    sentence: Option<String>,
}

/// How a visit differs from its recording.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VisitChanges {
    /// The indices of the typed values that are fresh in each visit.
    fresh: BTreeSet<usize>,
    /// Those of the steps whose sentence does not come again.
    unchecked: BTreeSet<usize>,
    /// The places that keep their recorded text, because it is equal to a fresh value only by chance.
    fixed: BTreeSet<DoubtfulPlace>,
    /// The index of the step after which it stops, as if it were still under way.
    last_step: Option<usize>,
}

impl VisitChanges {
    /// Whether the visit has the step with this index.
    pub fn has_step(&self, index: usize) -> bool {
        self.last_step.is_none_or(|last| index <= last)
    }
}

/// The `[workload]` of a plan. Its data `recorded` must be declared if it has credentials.
#[derive(Clone, Debug)]
pub struct LearntVisit {
    /// As TOML.
    pub workload: String,
    /// The columns of that data, each with its only value.
    pub credentials: Vec<(String, String)>,
}

impl RecordedVisit {
    /// Reads the requests to one origin. `attachment` is as for [`read_traffic`](crate::read_traffic).
    ///
    /// # Errors
    /// If the text is no HAR file, is too large, or has no request to that origin.
    pub fn read(
        text: &str,
        origin: &str,
        attachment: &mut dyn FnMut(&str) -> Option<Vec<u8>>,
    ) -> Result<RecordedVisit, ImportError> {
        if text.len() > MAX_INPUT_BYTES {
            return Err(ImportError::too_large(MAX_INPUT_BYTES));
        }
        let options = ImportOptions { origins: vec![origin.into()], ..ImportOptions::default() };
        let (mut draft, chains, steps) = translate(text.trim_start_matches('\u{feff}'), &options, attachment)?;
        draft.other_origins.clear();
        draft.workload.set("on_failed_check", "error");
        let mut names = NameCounts::new();
        let mut visit = RecordedVisit { draft, steps: Vec::new(), typed: Vec::new() };
        for (index, (mut step, pause_ms)) in steps.into_iter().zip(pauses_ms(&chains)).enumerate() {
            let Some(request) = &mut step.request else { continue };
            // Servers compare it with `Origin`, and redirect to it.
            request.default_header("Host", request.origin.clone().rsplit('/').next().unwrap_or_default());
            let path = request.target.split('?').next().unwrap_or_default();
            let field = request.body.texts().first().and_then(|body| graphql::first_field(body)).unwrap_or_default();
            step.name = unique_name(&format!("{} {path} {field}", request.method), &mut names);
            step.settings.0.retain(|(name, _)| name != "think");
            visit.draft.credentials.replace_in(request);
            checks::add(&mut step, &chains[index]);
            visit.steps.push(VisitStep { step, pause_ms, sentence: None });
        }
        visit.typed =
            typed::find(&chains, &Vec::from_iter(visit.steps.iter().filter_map(|it| it.step.request.as_ref())));
        let sentences = checks::own_sentences(&chains, &visit.typed);
        visit.steps.iter_mut().zip(sentences).for_each(|(step, sentence)| step.sentence = sentence);
        Ok(visit)
    }

    /// The number of its steps.
    pub fn requests(&self) -> usize {
        self.steps.len()
    }

    /// All its pauses together.
    pub fn pauses(&self) -> Duration {
        Duration::from_millis(self.steps.iter().map(|step| step.pause_ms).sum())
    }

    /// What the visit lacks of the recording.
    pub fn omissions(&self) -> Vec<Note> {
        let notes = self.draft.notes.0.iter().filter(|note| note.kind == NoteKind::NotTranslated);
        let redacted = |note: &Note| Note {
            message: printable_line(&self.draft.credentials.redact(&note.message)),
            counts_entries: self.draft.counts_entries,
            ..note.clone()
        };
        notes.map(redacted).collect()
    }

    /// The fields whose values are fresh in each visit.
    pub fn fresh_fields(&self, changes: &VisitChanges) -> Vec<String> {
        changes.fresh.iter().map(|index| printable_line(&self.typed[*index].field)).collect()
    }

    /// One scenario, `visit`, with the recorded pauses.
    pub fn workload(&self, changes: &VisitChanges) -> LearntVisit {
        self.finish(self.steps_with(changes, u64::MAX))
    }

    /// One scenario that makes these visits in turn, with short pauses. Its steps are named by
    /// [`step_in_replay`](Self::step_in_replay).
    pub fn replays(&self, visits: &[VisitChanges]) -> LearntVisit {
        let group = |(number, changes): (usize, &VisitChanges)| {
            let mut steps = self.steps_with(changes, MAX_LEARNING_PAUSE_MS);
            (0..).zip(&mut steps).for_each(|(index, step)| step.name = self.step_in_replay(number, index));
            Step::group(&format!("replay {}", number + 1), Settings::default(), steps)
        };
        let groups = visits.iter().enumerate().map(group).collect();
        self.finish(vec![Step::group("replays", Settings::of("choose", "in-turn"), groups)])
    }

    /// The name of a step in one of several replays.
    pub fn step_in_replay(&self, replay: usize, step: usize) -> String {
        format!("{} in replay {}", self.steps[step].step.name, replay + 1)
    }

    fn steps_with(&self, changes: &VisitChanges, max_pause_ms: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        for (index, VisitStep { step, pause_ms, sentence }) in self.steps.iter().enumerate() {
            let mut step = step.clone();
            if let Some(sentence) = sentence.as_ref().filter(|_| !changes.unchecked.contains(&index)) {
                checks::add_text(&mut step, sentence);
            }
            if *pause_ms > 0 {
                step.settings.set("think", Value::duration(max_pause_ms.min(*pause_ms)));
            }
            steps.push(step);
        }
        typed::make_fresh(&mut steps, &self.typed, &changes.fresh, &changes.fixed);
        steps.truncate(changes.last_step.map_or(usize::MAX, |last| last + 1));
        steps
    }

    fn finish(&self, steps: Vec<Step>) -> LearntVisit {
        let scenarios = vec![Step::group("visit", Settings::default(), steps)];
        let (workload, credentials) = Draft { scenarios, ..self.draft.clone() }.finish_workload(CREDENTIALS);
        LearntVisit { workload, credentials }
    }
}
