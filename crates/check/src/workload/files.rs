//! Checks a file system: a read returns a whole version of its file, and no older one than the last
//! that was closed before the read began. `O(n log n)`.
//!
//! A file that is written in place may be torn while a write is in progress, or after two writes have
//! overlapped. A write with an unknown outcome stays in progress forever. A file that is replaced by
//! a rename is never torn or missing.

use std::collections::BTreeMap;

use crate::report::Report;
use base::Time;
use history::event::{Events, Value};
use history::verdicts::AnomalyType;
use history::{Outcome, Phase};

use super::timed::{self, TimedOperation, Violation};
use super::{CheckError, CheckRequest, Workload};

/// The model in which clients may cache: only the final reads must be up to date.
const DURABLE: &str = "durable";

pub(super) const FILES: Workload = Workload {
    name: "files",
    aliases: &[],
    summary: "`write` of a version of a file, in place, by a rename or as a new file, and `read` of a whole file",
    models: &["close-to-open-consistent", DURABLE],
    settings: &[],
    decide,
};

type Operation<'h> = &'h TimedOperation<'h>;

fn decide(events: &Events, model: &str, request: &CheckRequest) -> Result<Report, CheckError> {
    let operations = TimedOperation::all(events)?;
    let mut files: BTreeMap<&str, Vec<Operation<'_>>> = BTreeMap::new();
    let mut anomalies = Vec::new();
    for operation in &operations {
        match (operation.argument("file"), operation.result("corrupt").and_then(Value::word)) {
            (Some(name), _) => files.entry(name).or_default().push(operation),
            (None, Some(how)) => {
                let pattern = operation.argument("io").unwrap_or("I/O");
                let witness = vec![(operation, format!("read back wrong data: {how}"))];
                anomalies.push(Violation::new(AnomalyType::CorruptData, pattern, witness));
            }
            (None, None) => {}
        }
    }
    let reads = || operations.iter().filter(|operation| operation.pair.function() == "read" && operation.is_ok());
    let serves_reads = reads().any(|read| read.is_in(Phase::Final));
    for (name, operations) in files {
        let file = FileHistory::new(name, &operations);
        let wrong_read =
            file.reads.iter().find_map(|read| file.check(read, model != DURABLE || read.is_in(Phase::Final)));
        anomalies.extend(wrong_read.or_else(|| file.unreadable().filter(|_| serves_reads)));
    }
    let unknown = reads().all(|read| version(read).is_none()).then(|| "no written file was ever read".to_string());
    Ok(timed::report(anomalies, unknown, operations.len(), request))
}

/// The operations on one file.
struct FileHistory<'h> {
    name: &'h str,
    reads: Vec<Operation<'h>>,
    /// The writes that may have happened, in order of invocation.
    writes: Vec<Operation<'h>>,
    /// Of the attempts to write each version: the first invoked, and the last completed.
    by_version: BTreeMap<i64, (Time, Operation<'h>)>,
    /// Whether every attempt to write it was a rename.
    is_renamed: bool,
    /// For each write completion, in order: the last-invoked write completed by then.
    latest: Vec<(Time, Operation<'h>)>,
}

impl<'h> FileHistory<'h> {
    fn new(name: &'h str, operations: &[Operation<'h>]) -> FileHistory<'h> {
        let (mut writes, reads): (Vec<_>, Vec<_>) = operations.iter().partition(|it| it.pair.function() == "write");
        let renames = |write: &Operation<'h>| write.argument("how") == Some("rename");
        let is_renamed = !writes.is_empty() && writes.iter().all(renames);
        writes.retain(|write: &Operation<'h>| write.pair.outcome != Outcome::Fail);
        let mut by_end = writes.clone();
        by_end.sort_by_key(|write| write.done);
        let mut latest: Vec<(Time, Operation<'h>)> = by_end.iter().map(|write| (write.done, *write)).collect();
        for at in 1..latest.len() {
            latest[at].1 = std::cmp::max_by_key(latest[at - 1].1, latest[at].1, |write| write.sent);
        }
        let mut by_version = BTreeMap::new();
        for (version, write) in by_end.iter().filter_map(|write| Some((version(write)?, *write))) {
            let attempts = by_version.entry(version).or_insert((write.sent, write));
            *attempts = (write.sent.min(attempts.0), write);
        }
        FileHistory { name, reads, writes, by_version, is_renamed, latest }
    }

    /// The anomaly that a read shows. Without `must_be_fresh`, the client may have cached any past
    /// state.
    fn check(&self, read: Operation<'h>, must_be_fresh: bool) -> Option<Violation<'h>> {
        if !read.is_ok() {
            return None;
        }
        let latest = self.latest_before(read.sent).filter(|_| must_be_fresh);
        let anomaly = |kind, what: String, writes: &[Operation<'h>]| {
            let witness: Vec<_> = writes.iter().map(|write| written(write)).chain([(read, what)]).collect();
            Some(Violation::new(kind, self.name, witness))
        };
        let is_renamed = self.is_renamed;
        if let Some(how) = read.result("corrupt").and_then(Value::word) {
            let is_quiet = |write| self.overlapping(read) == 0 && self.overlapping(write) == 1;
            let kind = if is_renamed && self.overlapping(read) > 0 {
                AnomalyType::RenameIsNotAtomic
            } else {
                AnomalyType::CorruptFile
            };
            let is_wrong = is_renamed || latest.is_some_and(is_quiet);
            return anomaly(kind, format!("read a corrupt file: {how}"), latest.as_slice()).filter(|_| is_wrong);
        }
        let Some(seen) = version(read) else {
            let kind = if is_renamed && self.overlapping(read) > 0 {
                AnomalyType::RenameIsNotAtomic
            } else {
                AnomalyType::LostFile
            };
            return anomaly(kind, "found no file".into(), &[latest?]);
        };
        let what = || format!("read version {seen}");
        match (self.by_version.get(&seen), latest) {
            (Some((_, source)), Some(latest)) if source.done < latest.sent => {
                let is_lost = read.is_in(Phase::Final) && !self.survives(latest);
                anomaly(
                    if is_lost { AnomalyType::LostFileWrite } else { AnomalyType::StaleFile },
                    what(),
                    &[source, latest],
                )
            }
            (Some((sent, _)), _) if *sent <= read.done => None,
            _ => anomaly(AnomalyType::PhantomVersion, what(), &[]),
        }
    }

    /// Whether a final read found this write, or one that may have replaced it. Then a mount that
    /// returns an older version is stale, and nothing is lost.
    fn survives(&self, write: Operation<'h>) -> bool {
        let finals = self.reads.iter().filter(|read| read.is_ok() && read.is_in(Phase::Final));
        finals.filter_map(|read| self.by_version.get(&version(read)?)).any(|(_, source)| source.done >= write.sent)
    }

    /// The anomaly of a file that was written, and whose final reads all return an error.
    fn unreadable(&self) -> Option<Violation<'h>> {
        let finals = || self.reads.iter().filter(|read| read.is_in(Phase::Final));
        let read = finals().next_back().filter(|_| finals().all(|read| read.pair.outcome == Outcome::Fail))?;
        // Other errors are those of the client program.
        let error = read.pair.error().word()?.strip_prefix("other: ")?;
        let witness = vec![written(self.latest_before(read.sent)?), (*read, format!("could not read it: {error}"))];
        Some(Violation::new(AnomalyType::UnreadableFile, self.name, witness))
    }

    fn latest_before(&self, time: Time) -> Option<Operation<'h>> {
        Some(self.latest[..self.ended_before(time)].last()?.1)
    }

    fn ended_before(&self, time: Time) -> usize {
        self.latest.partition_point(|(done, _)| *done < time)
    }

    /// How many writes overlap an operation. A write overlaps itself.
    fn overlapping(&self, operation: Operation<'h>) -> usize {
        self.writes.partition_point(|write| write.sent <= operation.done) - self.ended_before(operation.sent)
    }
}

/// The version that a write wrote, or that a read found.
fn version(operation: &TimedOperation<'_>) -> Option<i64> {
    match operation.pair.function() {
        "write" => operation.pair.invoke.value().get("version")?.integer(),
        _ => operation.result("version")?.integer(),
    }
}

fn written(write: Operation<'_>) -> (Operation<'_>, String) {
    let how = match write.argument("how") {
        Some("rename") => "by a rename",
        Some("create") => "as a new file",
        _ => "in place",
    };
    (write, format!("wrote version {} {how}", version(write).unwrap_or_default()))
}
