//! Turns the reads that returned damaged values into anomalies. No model allows them, and the
//! checkers of models do not see them, because such a read is recorded as `fail`.
//!
//! A value that is cut off or torn is always an anomaly. Foreign bytes may also mean that the plan
//! looks in the wrong place, so they count only if other reads show that it does not.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base::Time;
use check::{Anomaly, AnomalyLocation, AnomalyType, Report, Verdict};
use history::event::{EventKind, EventPair, Events};
use history::{Columns, ErrorKind, History, Operation, Outcome};

use crate::checking::evidence::answers::{error_text, found_nothing, node, possibly_misread_keys};

/// One defect usually damages many keys alike, so only the first few are shown.
const MAX_ANOMALIES: usize = 3;

const FOREIGN: &str = "Other reads returned what was written, and nobody wrote this. If it is how the system reports \
    an error, the plan's `[client]` must say so.";

/// Adds the damaged values of registers. Their bytes are in the run's `folder`.
pub(super) fn add_registers(report: Report, history: &History, folder: Option<&Path>) -> Report {
    let columns = &history.operations;
    if !columns.error.iter().any(|error| matches!(error, ErrorKind::CorruptValue | ErrorKind::ForeignValue)) {
        return report;
    }
    let descriptions = folder.and_then(Descriptions::read).unwrap_or_default();
    let foreign = proven_foreign_reads(columns, &descriptions);
    let mut by_key: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for at in (0..columns.len()).filter(|at| columns.error[*at] == ErrorKind::CorruptValue || foreign.contains(at)) {
        by_key.entry(columns.key[at]).or_default().push(at);
    }
    let mut by_key = Vec::from_iter(by_key.into_values());
    by_key.iter_mut().for_each(|reads| reads.sort_by_key(|at| columns.sent[*at]));
    by_key.sort_by_key(|reads| columns.sent[reads[0]]);
    let anomalies = by_key.iter().take(MAX_ANOMALIES).map(|reads| register_anomaly(history, reads, &descriptions));
    with_anomalies(report, anomalies.collect(), by_key.len())
}

/// Adds the first foreign value of another object, if its function had succeeded before.
pub(super) fn add_objects(report: Report, events: &Events) -> Report {
    let anomalies = Vec::from_iter(object_anomaly(events));
    with_anomalies(report, anomalies, 1)
}

/// Puts the anomalies first, because a damaged value may have caused the others.
fn with_anomalies(mut report: Report, anomalies: Vec<Anomaly>, keys: usize) -> Report {
    if anomalies.is_empty() {
        return report;
    }
    report.anomalies.splice(..0, anomalies);
    Report { verdict: Verdict::Invalid, broken: report.broken.max(keys), order: None, isolation: None, ..report }
}

/// The reads that returned foreign bytes for a key with an acknowledged write.
fn proven_foreign_reads(columns: &Columns, descriptions: &Descriptions) -> BTreeSet<usize> {
    if super::unobserved_writes(columns, true).is_some() {
        return BTreeSet::new();
    }
    let mut acknowledged: BTreeMap<u32, Time> = BTreeMap::new();
    for write in columns.iter().filter(is_acknowledged_write) {
        let first = acknowledged.entry(write.request.key).or_insert(write.done);
        *first = write.done.min(*first);
    }
    for key in possibly_misread_keys(columns) {
        acknowledged.remove(&key);
    }
    let is_written = |read: Operation| acknowledged.get(&read.request.key).is_some_and(|done| *done <= read.sent);
    let foreign = (0..columns.len()).filter(|at| columns.error[*at] == ErrorKind::ForeignValue);
    let (mut of_written, of_unwritten): (BTreeSet<usize>, _) = foreign.partition(|at| is_written(columns.get(*at)));
    // These bytes may be the system's word for a missing key, which a lagging replica may return.
    if !columns.iter().any(found_nothing) {
        let description = |at: &usize| descriptions.get(&columns.get(*at));
        let for_missing = BTreeSet::from_iter(of_unwritten.iter().map(description));
        of_written.retain(|at| !for_missing.contains(&description(at)));
    }
    of_written
}

fn is_acknowledged_write(operation: &Operation) -> bool {
    operation.request.function.is_mutation() && operation.completion.outcome == Outcome::Ok
}

/// The anomaly for the damaged reads of one key: the first of them, after the last write before it.
fn register_anomaly(history: &History, reads: &[usize], descriptions: &Descriptions) -> Anomaly {
    let columns = &history.operations;
    let read = columns.get(reads[0]);
    let precedes =
        |it: Operation| it.request.key == read.request.key && is_acknowledged_write(&it) && it.done <= read.sent;
    let write = (0..columns.len()).filter(|at| precedes(columns.get(*at))).max_by_key(|at| columns.done[*at]);
    let mut story = Vec::new();
    if let Some(write) = write.map(|at| columns.get(at)) {
        story.push(format!("{} {} and got ok at {}.", write.process, super::describe_write(&write), write.done));
    }
    let description = descriptions.get(&read).unwrap_or("the value is not whole");
    story.push(format!("{} read the key from {} at {}: {description}.", read.process, read.node, read.sent));
    if read.completion.error == ErrorKind::ForeignValue {
        story.push(FOREIGN.into());
    }
    if reads.len() > 1 {
        story.push(format!("{} reads of this key returned a damaged value.", reads.len()));
    }
    let witness = write.into_iter().chain([reads[0]]);
    Anomaly {
        story,
        operations: witness.clone().map(|at| columns.get(at)).collect(),
        indices: witness.map(|at| at as u32).collect(),
        ..Anomaly::new(AnomalyType::CorruptValue, AnomalyLocation::Key(history.key_name(read.request.key)))
    }
}

fn object_anomaly(events: &Events) -> Option<Anomaly> {
    let is_foreign = |error| error_text(error, ErrorKind::ForeignValue).is_some();
    let position = events.iter().position(|event| is_foreign(event.error()))?;
    let operations = events.operations().ok()?;
    let (index, read) = operations.iter().enumerate().find(|(_, operation)| is_foreign(operation.error()))?;
    let function = read.invoke.function();
    let earlier = events.iter().take(position).filter(|it| it.kind() == EventKind::Ok && it.function() == function);
    earlier.map(|event| event.value()).find(|value| !super::is_nothing(*value))?;
    let description = error_text(read.error(), ErrorKind::ForeignValue)?;
    let sent = Time(read.invoke.time()?);
    Some(Anomaly {
        story: vec![format!("{} answered a {function} at {sent}: {description}.", node(&read)?), FOREIGN.into()],
        indices: vec![index as u32],
        drawing: Some(String::new()),
        ..Anomaly::new(AnomalyType::CorruptValue, AnomalyLocation::WholeHistory)
    })
}

/// What clients have recorded about damaged values, by the time and the process of the read.
#[derive(Default)]
struct Descriptions(BTreeMap<(Time, String), String>);

impl Descriptions {
    fn read(folder: &Path) -> Option<Descriptions> {
        let entry = |read: EventPair<'_>| {
            let kinds = [ErrorKind::CorruptValue, ErrorKind::ForeignValue];
            let text = kinds.into_iter().find_map(|kind| error_text(read.error(), kind))?;
            Some(((Time(read.invoke.time()?), read.invoke.process()?.to_string()), text.to_string()))
        };
        let events = history::recorded::events(folder).ok()?;
        Some(Descriptions(events.operations().ok()?.iter().filter_map(entry).collect()))
    }

    fn get(&self, read: &Operation) -> Option<&str> {
        self.0.get(&(read.sent, read.process.0.to_string())).map(String::as_str).filter(|text| !text.is_empty())
    }
}
