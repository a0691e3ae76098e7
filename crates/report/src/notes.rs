//! The notes of a run, and the one table that says which of them are harmless.
//!
//! Whoever writes a note names its kind, and never decides whether the run may still pass.

use serde::{Deserialize, Serialize};

use crate::checks;
use crate::results::{Check, RunResults, Verdict};
use crate::untested::{Untested, UntestedKind};

/// What a note is about. The names are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoteKind {
    /// How the testbed has set the run up, or what it has removed afterwards.
    Setup,
    /// A setting that may not do what its author wants.
    PlanWarning,
    /// Whether the same seed gives the same run.
    Repeatability,
    /// Something that has happened, and that the checks have taken into account.
    Event,
    /// A count or a measurement.
    Figure,
    /// Requests have waited for a free client. That time counts for the objectives.
    TooFewClients,
    /// An access that the sandbox has denied.
    Denial,
    /// Metrics, calls or coverage that could not be collected.
    MissingDiagnostics,
    /// Something that a rule of the verdict, or a setting of the plan, does not ask for.
    Exemption,
    /// A remark of a review, which has checks for everything that counts.
    Review,
    /// A hook of the plan, such as `system.after_start`, has not succeeded.
    FailedHook,
    /// A service that is no node has ended with an error, and a fault may have caused that.
    EndedService,
    /// The same without any fault.
    CrashedService,
}

/// What a note means for the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NoteEffect {
    Harmless,
    /// Its subject is listed as not tested.
    Untested(UntestedKind),
    /// The check with this name fails.
    Fails(&'static str),
}

impl NoteKind {
    fn effect(self) -> NoteEffect {
        match self {
            NoteKind::Setup
            | NoteKind::PlanWarning
            | NoteKind::Repeatability
            | NoteKind::Event
            | NoteKind::Figure
            | NoteKind::TooFewClients
            | NoteKind::Denial
            | NoteKind::MissingDiagnostics
            | NoteKind::Exemption
            | NoteKind::Review => NoteEffect::Harmless,
            NoteKind::FailedHook => NoteEffect::Untested(UntestedKind::FailedHook),
            NoteKind::EndedService => NoteEffect::Untested(UntestedKind::EndedService),
            NoteKind::CrashedService => NoteEffect::Fails(checks::SERVICES),
        }
    }

    /// A note of this kind.
    pub fn note(self, text: impl Into<String>) -> Note {
        Note { kind: self, text: text.into(), subject: String::new() }
    }

    /// A note of this kind for each text.
    pub fn notes(self, texts: impl IntoIterator<Item = String>) -> impl Iterator<Item = Note> {
        texts.into_iter().map(move |text| self.note(text))
    }
}

/// A sentence for the reader of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "crate::stored::StoredNote")]
pub struct Note {
    /// What it is about.
    pub kind: NoteKind,
    /// The sentence.
    pub text: String,
    /// The name by which a plan's `untested` accepts it; empty for a harmless note.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subject: String,
}

impl Note {
    /// The same note with a subject.
    #[must_use]
    pub fn about(self, subject: impl Into<String>) -> Note {
        Note { subject: subject.into(), ..self }
    }

    /// Its entry in a list of what was not tested, unless it is harmless.
    pub fn untested(&self) -> Option<Untested> {
        let kind = match self.kind.effect() {
            NoteEffect::Harmless => return None,
            NoteEffect::Untested(kind) => kind,
            NoteEffect::Fails(_) => UntestedKind::EndedService,
        };
        Some(Untested::new(kind, &self.subject, &self.text))
    }
}

impl RunResults {
    /// Adds notes. Those that are not harmless become failed checks, or entries of what was not tested.
    pub fn add_notes(&mut self, notes: impl IntoIterator<Item = Note>) {
        for Note { kind, text, subject } in notes {
            if kind == NoteKind::TooFewClients {
                self.load.too_few_clients = Some(text.clone());
            }
            match kind.effect() {
                NoteEffect::Harmless => self.notes.push(text),
                NoteEffect::Untested(kind) => self.scope.untested.add(Untested::new(kind, subject, text)),
                NoteEffect::Fails(check) => self.checks.push(Check {
                    model: check.into(),
                    verdict: Verdict::Invalid,
                    reason: text,
                    ..Check::default()
                }),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Finding, FindingKind};

    fn exit_code(change: impl FnOnce(&mut RunResults)) -> u8 {
        let mut results = RunResults::default();
        results.checks.push(Check { verdict: Verdict::Valid, ..Check::default() });
        change(&mut results);
        results.conclude();
        results.exit_code
    }

    #[test]
    fn only_a_harmless_note_leaves_the_exit_code_alone() {
        let with = |kind: NoteKind| exit_code(|results| results.add_notes([kind.note("text").about("worker")]));
        let kinds = [NoteKind::Figure, NoteKind::FailedHook, NoteKind::EndedService, NoteKind::CrashedService];
        assert_eq!(kinds.map(with), [0, 2, 2, 1]);
    }

    #[test]
    fn a_pass_has_only_minor_problems() {
        let with = |kind| exit_code(|results| results.findings.push(Finding::new(kind)));
        assert_eq!([FindingKind::SlowRecovery, FindingKind::OnlyRedirects].map(with), [0, 2]);
    }

    #[test]
    fn notes_are_stored_with_their_kinds_and_earlier_ones_open() {
        let note = NoteKind::FailedHook.note("it failed").about("system.after_start");
        let stored = format!("[{}, \"a text\"]", serde_json::to_string(&note).unwrap());
        assert_eq!(serde_json::from_str::<Vec<Note>>(&stored).unwrap(), [note, NoteKind::Event.note("a text")]);
    }
}
