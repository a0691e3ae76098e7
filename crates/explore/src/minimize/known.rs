//! Sets aside the failures that do not count: those of `explore.known`, and in a search that is resumed,
//! those that a change of the program has fixed.

use std::collections::BTreeSet;
use std::path::Path;

use fault::KnownFailure;
use serde::{Deserialize, Serialize};

use crate::minimize::FailureGroup;
use crate::search_run::{Outcome, SearchRun};

/// Takes the known symptoms out of a run.
pub(crate) fn excuse_known(run: &mut SearchRun, known: &[KnownFailure]) {
    // A run ends soon after it has failed. An earlier fault must not excuse what a later one has done.
    let last_fault = run.case.effective_faults().max_by_key(|fault| fault.began_ms).map(|fault| fault.class());
    for symptom in Vec::from_iter(run.symptoms().cloned()) {
        let kind = run.signature(&symptom).kind;
        // The evidence is that of one symptom only.
        let is_alone = run.failure.signatures.iter().filter(|signature| signature.kind == kind).count() <= 1;
        let evidence = if is_alone { &run.failure.evidence[..] } else { &[] };
        let is_at = |place: &str| evidence.iter().chain([&symptom]).chain(&last_fault).any(|it| it.contains(place));
        if let Some(entry) = known.iter().find(|entry| entry.kind == kind.name() && is_at(&entry.place)) {
            excuse(run, &symptom, format!("a known failure: {} at \"{}\"", entry.kind, entry.place));
        }
    }
}

fn excuse(run: &mut SearchRun, symptom: &str, reason: String) {
    let Outcome::Failed(symptoms) = &mut run.outcome else { return };
    if symptoms.remove(symptom) {
        run.excused.push(reason);
    }
    if symptoms.is_empty() {
        run.outcome = Outcome::Excused;
    }
}

/// Which failures have repeated, each by the number of its run and its symptom. One that has repeated
/// once, and now passes with the same faults, has met another program.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RepeatRecord {
    repeated: BTreeSet<(u64, String)>,
    fixed: BTreeSet<(u64, String)>,
}

impl RepeatRecord {
    const FILE: &str = "repeats.json";

    pub(crate) fn read(folder: &Path) -> RepeatRecord {
        serde_json::from_slice(&std::fs::read(folder.join(Self::FILE)).unwrap_or_default()).unwrap_or_default()
    }

    pub(crate) fn write(&self, folder: &Path) -> std::io::Result<()> {
        plan::secret::write_file(&folder.join(Self::FILE), serde_json::to_string(self)?)
    }

    /// Notes the groups that repeat, and removes those that are fixed.
    pub(crate) fn update(&mut self, groups: &mut Vec<FailureGroup>) {
        groups.retain(|group| {
            let runs = group.runs.iter().chain(&group.untested_runs);
            let failures = BTreeSet::from_iter(runs.map(|number| (*number, group.symptom.clone())));
            let is_fixed = group.passes_now && failures.is_subset(&self.repeated);
            if is_fixed {
                self.fixed.extend(failures);
            } else if group.repeats == Some(true) {
                self.repeated.extend(failures);
            }
            !is_fixed
        });
    }

    pub(crate) fn excuse_fixed(&self, run: &mut SearchRun) {
        let number = run.number;
        for (_, symptom) in self.fixed.iter().filter(|(fixed, _)| *fixed == number) {
            let example = run.signature(symptom).example(&run.failure.findings);
            excuse(run, symptom, format!("an earlier failure that passes now: {example}"));
        }
    }
}
