//! Detects imported histories whose acknowledged writes were never read back.
//!
//! A write that no read could have seen contradicts nothing, so the verdict is `unknown`. Each
//! function returns the reason. A run has a stricter rule of its own, because it knows its plan.

use std::collections::{BTreeMap, BTreeSet};

use history::object::{Call, NOTHING, ObjectAction, Objects, POLLS};
use history::txn::Transactions;
use history::{Columns, ErrorKind, Function, Outcome};

const NO_READ: &str = "writes were acknowledged, but no read succeeded";

/// Registers whose reads all failed. A compare-and-set that saw a value counts as a read.
pub fn registers(columns: &Columns) -> Option<String> {
    let saw_value = |at: usize| match columns.function[at] {
        Function::Read => columns.outcome[at] == Outcome::Ok,
        Function::Cas => columns.outcome[at] == Outcome::Ok || columns.error[at] == ErrorKind::Precondition,
        _ => false,
    };
    (columns.function.contains(&Function::Read) && !(0..columns.len()).any(saw_value)).then(|| NO_READ.to_string())
}

/// The reason for transactions: some transactions read, but none of those committed.
pub(super) fn transactions(history: &Transactions) -> Option<String> {
    let reads = |at: &usize| history.ops(*at as u32).iter().any(|op| op.kind.is_read());
    let mut readers = (0..history.outcome.len()).filter(reads).peekable();
    (readers.peek().is_some() && !readers.any(|at| history.outcome[at] == Outcome::Ok)).then(|| NO_READ.to_string())
}

/// The condition that an object's reads must meet for a `valid` verdict.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// As for registers: if there are reads, one succeeds.
    NotAllFail,
    /// Some successful read does not precede the first acknowledged write.
    OneRead,
    /// As `OneRead`, and if any reads follow the last acknowledged write, one of them succeeds.
    FinalReadAnswered,
    /// Some successful read follows the last acknowledged write. No other read is checked.
    FinalRead,
}

/// The reason for any other object; `object` is its name in the registry.
pub(super) fn objects(history: &Objects, object: &str) -> Option<String> {
    // As in Jepsen, a counter that is never read is valid; `Workload::remark` adds a caveat.
    if object == "counter" && !history.calls.iter().any(|call| call.action == ObjectAction::Read) {
        return None;
    }
    if object == "kafka" {
        return logs(history);
    }
    let need = match object {
        "kv" | "multi-register" => Need::NotAllFail,
        "pn-counter" => Need::FinalRead,
        _ if ["set", "counter", "comments"].iter().any(|name| object.contains(name)) => Need::FinalReadAnswered,
        _ => Need::OneRead,
    };
    let key = |call: &Call| if need == Need::NotAllFail { 0 } else { call.key };
    let mut keys: BTreeMap<u32, Evidence> = BTreeMap::new();
    for call in history.calls.iter().filter(|call| call.is_ok() && writes(history, call)) {
        let evidence = keys.entry(key(call)).or_insert(Evidence { first_write: call.invoked, ..Evidence::default() });
        evidence.last_write = evidence.last_write.max(call.completed);
    }
    // Without real time, any read may be the last.
    let is_ordered = history.labels.has_real_time();
    for call in history.calls.iter().filter(|call| reads(history, call)) {
        let Some(evidence) = keys.get_mut(&key(call)) else { continue };
        let is_blank = object.contains("counter") && call.result == NOTHING
            || ["bank", "watch"].contains(&object) && history.list(call).is_empty();
        let answered = call.is_ok() && !is_blank;
        let is_final = !is_ordered || call.invoked >= evidence.last_write.max(history.settled.unwrap_or(0));
        evidence.reads.add(answered && (need == Need::NotAllFail || call.completed >= evidence.first_write));
        if is_final {
            evidence.final_reads.add(answered);
        }
    }
    let (key, reason) = keys.iter().find_map(|(key, evidence)| Some((*key, evidence.missing_evidence(need)?)))?;
    let is_named = history.labels.has_keys() && need != Need::NotAllFail;
    Some(if is_named { format!("key {}: {reason}", history.key_name(key)) } else { reason.to_string() })
}

/// A log of which no poll returned anything, although one began after an acknowledged send. Polls
/// may lag without bound, so that proves no loss; but a system that keeps nothing looks the same.
fn logs(history: &Objects) -> Option<String> {
    let mut first_send = BTreeMap::new();
    let mut seen = BTreeSet::new();
    // The last assignment of each process, and the last poll under each. Without one, a poll may return any log.
    let mut assignments = BTreeMap::new();
    let mut last_polls = BTreeMap::new();
    for call in &history.calls {
        let list = history.list(call);
        if call.action == ObjectAction::Assign && call.is_ok() {
            let logs = list.get(..call.result as usize).filter(|_| call.result != NOTHING).unwrap_or(list);
            assignments.insert(call.process, logs);
        } else if call.action == ObjectAction::Log {
            if call.argument == POLLS {
                last_polls.insert(assignments.get(&call.process).copied(), call.invoked);
            }
            for record in list.chunks_exact(4).filter(|_| call.is_ok()) {
                match record[0] {
                    0 => {
                        let first = first_send.entry(record[1]).or_insert(call.completed);
                        *first = call.completed.min(*first);
                    }
                    1 => _ = seen.insert(record[1]),
                    _ => {}
                }
            }
        }
    }
    first_send.retain(|log, _| !seen.contains(log));
    let log = last_polls.into_iter().find_map(|(logs, polled)| {
        let is_missed =
            |log: &&i64| first_send.get(*log).is_some_and(|sent| *sent <= polled || !history.labels.has_real_time());
        logs.map_or_else(|| first_send.keys().find(is_missed), |logs| logs.iter().find(is_missed)).copied()
    })?;
    Some(format!("sends to log {} were acknowledged, but no poll returned anything of it", history.show(log)))
}

/// The writes and reads of one key.
#[derive(Default)]
struct Evidence {
    /// When the first acknowledged write began.
    first_write: u64,
    /// When the last acknowledged write ended.
    last_write: u64,
    reads: Attempts,
    /// The reads that began after `last_write`.
    final_reads: Attempts,
}

#[derive(Default)]
struct Attempts {
    tried: bool,
    answered: bool,
}

impl Attempts {
    fn add(&mut self, answered: bool) {
        self.tried = true;
        self.answered |= answered;
    }
}

impl Evidence {
    fn missing_evidence(&self, need: Need) -> Option<&'static str> {
        let needs_final_read = need == Need::FinalRead || need == Need::FinalReadAnswered && self.final_reads.tried;
        match need {
            Need::NotAllFail => (self.reads.tried && !self.reads.answered).then_some(NO_READ),
            _ if !self.reads.answered => Some("writes were acknowledged, but nothing was read after them"),
            _ if needs_final_read && !self.final_reads.answered => {
                Some("no read succeeded after the last acknowledged write")
            }
            _ => None,
        }
    }
}

fn writes(history: &Objects, call: &Call) -> bool {
    match call.action {
        ObjectAction::Enqueue | ObjectAction::Push | ObjectAction::Add => true,
        ObjectAction::Transfer | ObjectAction::Put | ObjectAction::Append => true,
        ObjectAction::Transact => call.argument != NOTHING || micro_operations(history, call).any(|kind| kind == 1),
        _ => false,
    }
}

fn reads(history: &Objects, call: &Call) -> bool {
    match call.action {
        ObjectAction::Read | ObjectAction::Dequeue | ObjectAction::Drain | ObjectAction::Pop => true,
        ObjectAction::Contains | ObjectAction::Get | ObjectAction::Watch => true,
        ObjectAction::Transact => micro_operations(history, call).any(|kind| kind == 0),
        _ => false,
    }
}

/// 0 for each read of a transaction, 1 for each write.
fn micro_operations(history: &Objects, call: &Call) -> impl Iterator<Item = i64> {
    history.list(call).chunks_exact(3).map(|operation| operation[0])
}
