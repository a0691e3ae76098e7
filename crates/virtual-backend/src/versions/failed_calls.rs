//! A saved fault at a call that now fails does not test what it once did, so it counts as unproven.
//! It is still injected, and its run may still fail.

use std::collections::BTreeMap;
use std::io;

use report::NoteKind;
use runner::folder::Folder;
use runner::record::FaultRecord;
use runner::{Journal, RunPlan};
use sut::RunError;

use super::RunVersions;

/// The entry of a saved failure with the faults whose calls have failed even then.
pub(super) const ENTRY: &str = "faults at failed calls";
const FILE: &str = "failed-calls.json";
const FAULTS_FILE: &str = "faults.jsonl";

/// The faults that began at a call that failed, each by its id and with that event in words.
pub(crate) type FailedCalls = BTreeMap<u32, String>;

/// Stores them. In the run of a saved failure, marks the new ones as unproven.
pub(crate) fn record(
    calls: &FailedCalls,
    found_with: &RunVersions,
    plan: &RunPlan,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    if calls.is_empty() {
        return Ok(());
    }
    journal.folder().write_json(FILE, &Vec::from_iter(calls.keys()))?;
    if found_with.is_empty() {
        return Ok(());
    }
    let has_failed_before =
        |id: u32| found_with.get(ENTRY).is_some_and(|ids| ids.split(' ').any(|it| it.parse() == Ok(id)));
    let faults: Vec<FaultRecord> = journal.folder().read_lines(FAULTS_FILE);
    let mut lines = String::new();
    for mut fault in faults {
        if let Some(event) = calls.get(&fault.id)
            && !has_failed_before(fault.id)
            && !plan.is_optional_fault(fault.id)
        {
            fault.proven = false;
            journal.note(NoteKind::Event.note(format!(
                "fault #{} began {event}, but that call now fails, so the saved failure is not tested",
                fault.id
            )))?;
        }
        lines += &serde_json::to_string(&fault).map_err(io::Error::from)?;
        lines.push('\n');
    }
    Ok(journal.folder().write(FAULTS_FILE, lines.as_bytes())?)
}

pub(super) fn to_save(run: &Folder) -> Option<(String, String)> {
    let ids: Vec<u32> = run.read_json(FILE)?;
    Some((ENTRY.into(), Vec::from_iter(ids.iter().map(u32::to_string)).join(" ")))
}
