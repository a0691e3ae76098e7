//! Draws a failure in few enough rows for the first screen.

use base::Time;
use report::{FindingKind, SequenceDiagram, SequenceRow, SequenceRowKind};

use super::FailureFacts;
use super::requests::RequestAnswer;
use super::wording::shortened;
use crate::checking::analysis::diagram::fault_title;
use crate::run_folder::calls::CLIENTS;
use crate::run_folder::record::FaultRecord;

const MAX_ROWS: usize = 10;
const MAX_ROW_CHARACTERS: usize = 110;

/// The calls between services if they were recorded, and else the clients' requests with their answers.
pub(super) fn diagram(facts: &FailureFacts<'_>, faults: &[&FaultRecord]) -> Option<SequenceDiagram> {
    let is_relevant = |row: &SequenceRow| row.request.is_some() || !row.fault.is_empty();
    let is_between_services = |row: &SequenceRow| row.from != 0 && row.to != 0 && is_relevant(row);
    // That finding blames the last failed request, and its sentence names the first.
    let has_same_requests = facts.finding.kind != FindingKind::NoRecovery;
    match facts.finding.diagram.as_deref() {
        Some(whole) if has_same_requests && whole.rows.iter().any(is_between_services) => Some(abridged(whole)),
        _ if facts.requests.is_empty() => None,
        _ => Some(of_requests(facts, faults)),
    }
}

fn abridged(whole: &SequenceDiagram) -> SequenceDiagram {
    let mut diagram = whole.clone();
    if whole.rows.len() <= MAX_ROWS {
        return diagram;
    }
    let mut kept = Vec::from_iter(0..whole.rows.len());
    kept.sort_by_cached_key(|index| rank(&whole.rows, *index));
    kept.truncate(MAX_ROWS);
    kept.sort_unstable();
    diagram.rows = kept.iter().map(|index| whole.rows[*index].clone()).collect();
    for row in &mut diagram.rows {
        row.text = shortened(&row.text, MAX_ROW_CHARACTERS);
    }
    diagram.notes = vec![format!("These are {MAX_ROWS} of {} rows; the whole diagram follows.", whole.rows.len())];
    diagram
}

/// Faults, the calls of a race and the clients' requests come first, then the rows nearest to a fault.
fn rank(rows: &[SequenceRow], index: usize) -> usize {
    let row = &rows[index];
    let is_fault = |row: &SequenceRow| row.kind == SequenceRowKind::Fault || !row.fault.is_empty();
    let to_fault = (0..rows.len()).filter(|other| is_fault(&rows[*other])).map(|other| other.abs_diff(index)).min();
    match row.kind {
        SequenceRowKind::Omitted => usize::MAX,
        _ if row.is_in_race => 0,
        SequenceRowKind::Call if row.from == 0 => 0,
        SequenceRowKind::Reply if row.to == 0 => to_fault.unwrap_or(2).min(2),
        SequenceRowKind::Reply if !is_fault(row) => rows.len() + 1,
        _ => to_fault.unwrap_or(rows.len()),
    }
}

fn of_requests(facts: &FailureFacts<'_>, faults: &[&FaultRecord]) -> SequenceDiagram {
    let mut diagram = SequenceDiagram::default();
    diagram.lanes.push(CLIENTS.into());
    for (request, letter) in facts.requests.iter().zip('P'..='Z') {
        let lane = facts.names.rename(&request.node);
        if !diagram.lanes.contains(&lane) {
            diagram.lanes.push(lane.clone());
        }
        let answer = match &request.answer {
            RequestAnswer::Acknowledged => "ok",
            RequestAnswer::Value(text) | RequestAnswer::Error(text) => text,
            RequestAnswer::Missing => "no answer",
        };
        let text = format!("{} → {answer}", request.label().replace('`', ""));
        let mut row = SequenceRow::new(SequenceRowKind::Call, request.sent.seconds(), text);
        row.request = request.letter.or(Some(letter));
        row.to = diagram.lanes.iter().position(|known| *known == lane).unwrap_or(0);
        diagram.rows.push(row);
    }
    for fault in faults {
        let text = format!("{}, until {:.3} s", fault_title(facts.names, fault), Time(fault.end_ns).seconds());
        diagram.rows.push(SequenceRow::new(SequenceRowKind::Fault, Time(fault.start_ns).seconds(), text));
    }
    diagram.rows.sort_by(|a, b| a.at.total_cmp(&b.at));
    diagram
}
