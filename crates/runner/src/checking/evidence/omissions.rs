//! Says which steps of its end a run with faults has left out, so that a pass claims no more than
//! was seen.

use history::Outcome;
use report::NoteKind;

use super::{Evidence, EvidenceSource};
use crate::run_folder::end_record::StepOutcome;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    if run.faults.is_empty() {
        return;
    }
    if !run.plan.checks_end() {
        let note = "`phases.final_reads` is off: no write was looked for, no probe sent, and no replica compared";
        return evidence.notes.push(NoteKind::Exemption.note(note));
    }
    if !run.plan.checks.recovery.required {
        evidence
            .notes
            .push(NoteKind::Exemption.note("`recovery.required` is off: the system need not work at the end"));
    }
    evidence.notes.extend(NoteKind::Exemption.notes(unread_writes(run)));
    evidence.notes.extend(NoteKind::Exemption.notes(steps_with(
        run,
        StepOutcome::Refused,
        "were refused, as if their data had run out",
    )));
    if run.end.is_some_and(|end| end.probes_succeeded()) {
        evidence.notes.extend(NoteKind::Exemption.notes(steps_with(
            run,
            StepOutcome::NotSent,
            "were not reached, and so not tried again",
        )));
    }
}

fn unread_writes(run: &EvidenceSource<'_>) -> Option<String> {
    if run.end?.final_reads.reads > 0 {
        return None;
    }
    let why = if run.plan.load.generator.sessions().is_some() {
        "add `[[workload.audit]]` steps that read them back"
    } else if run.plan.load.has_nothing_to_read {
        "the client cannot read"
    } else {
        "this workload has no final reads"
    };
    let has_writes = run.load().any(|it| it.request.function.is_mutation() && it.completion.outcome == Outcome::Ok);
    has_writes.then(|| format!("acknowledged writes were not looked for at the end: {why}"))
}

fn steps_with(run: &EvidenceSource<'_>, outcome: StepOutcome, what: &str) -> Option<String> {
    let steps = run.plan.load.generator.steps();
    let probes = run.end?.steps.iter().filter(|probe| probe.outcome == outcome);
    let names = probes.filter_map(|probe| steps.get(probe.step));
    let names = Vec::from_iter(names.map(|name| format!("`{}: {}`", name.scenario, name.step)));
    (!names.is_empty()).then(|| format!("after the faults these steps {what}: {}", names.join(", ")))
}
