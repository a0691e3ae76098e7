//! Suggests the setting `initial` when a history reads a value that nobody wrote, and that value
//! may be what the registers started with: no operation found a key empty, or holding another value
//! that nobody wrote.

use std::collections::BTreeSet;

use history::txn::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};
use history::verdicts::{AnomalyType, Class};
use history::{Columns, Function, History, NIL, Outcome};

use crate::report::{Anomaly, Report};

/// Where the user sets the initial value of registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialSetting {
    /// An option of `assize check`.
    Option,
    /// The plan of a run.
    Plan,
}

impl InitialSetting {
    /// The setting as the user must write it.
    pub fn syntax(self, value: &str) -> String {
        match self {
            InitialSetting::Plan => format!("workload.initial = {value}"),
            InitialSetting::Option => format!("--set {}", base::escape::shell_word(&format!("initial={value}"))),
        }
    }

    /// The hint for a value that nobody wrote.
    pub fn hint(self, value: &str) -> String {
        let setting = self.syntax(value);
        format!(
            "Nobody wrote {value}, which is read before the first write only: if registers begin with it, say `{setting}`."
        )
    }
}

/// Adds the hint to a phantom read whose value may have been the initial one.
pub fn suggest_initial(report: &mut Report, history: &History, setting: InitialSetting) {
    let unwritten = |anomaly: &&mut Anomaly| anomaly.kind == AnomalyType::PhantomRead;
    let Some(anomaly) = report.anomalies.iter_mut().find(unwritten) else { return };
    let seen = anomaly.operations.iter().find_map(|op| match op.request.function {
        Function::Read => Some((op.request.key, op.completion.result)),
        Function::Cas => Some((op.request.key, op.request.expected)),
        _ => None,
    });
    let Some((key, value)) = seen.filter(|(_, value)| *value != NIL) else { return };
    let columns = &history.operations;
    if is_read_before_writes_only(columns, key, value) && is_only_unwritten_value(columns, value) {
        anomaly.story.push(setting.hint(&history.value_name(value)));
        anomaly.facts.has_initial_hint = true;
    }
}

/// Like [`suggest_initial`], for transactions on registers.
pub fn suggest_initial_of_transactions(report: &mut Report, history: &Transactions) {
    let unwritten =
        |anomaly: &&mut Anomaly| anomaly.facts.transactions.is_some_and(|it| it.class == Class::GarbageRead);
    let Some(anomaly) = report.anomalies.iter_mut().find(unwritten) else { return };
    let reads = anomaly.indices.iter().flat_map(|t| history.ops(*t)).filter(|op| op.kind == MicroOpKind::Read);
    let unwritten = |op: &&MicroOp| op.value < INITIAL && is_read_first(history, op);
    if let Some(op) = reads.clone().find(unwritten).filter(|op| is_only_unwritten_version(history, op.value)) {
        anomaly.story.push(InitialSetting::Option.hint(&history.value(op.value)));
        anomaly.facts.has_initial_hint = true;
    }
}

/// Whether nobody wrote the version, and all its readers began before the key's first write ended.
fn is_read_first(history: &Transactions, seen: &MicroOp) -> bool {
    let mut first_write = NEVER;
    let mut last_read = 0;
    for t in 0..history.len() as u32 {
        let ok = history.outcome[t as usize] == Outcome::Ok;
        for op in history.ops(t).iter().filter(|op| op.key == seen.key) {
            match op.kind {
                MicroOpKind::Write if op.value == seen.value => return false,
                MicroOpKind::Write if ok => first_write = first_write.min(history.completed[t as usize]),
                MicroOpKind::Read if ok && op.value == seen.value => {
                    last_read = last_read.max(history.invoked[t as usize])
                }
                _ => {}
            }
        }
    }
    last_read <= first_write
}

/// Whether nobody tried to write the value, and all its readers began before the first write ended.
fn is_read_before_writes_only(columns: &Columns, key: u32, value: u64) -> bool {
    let mut first_write = u64::MAX;
    let mut last_read = 0;
    for at in (0..columns.len()).filter(|at| columns.key[*at] == key) {
        let function = columns.function[at];
        let ok = columns.outcome[at] == Outcome::Ok;
        if function.is_mutation() {
            if columns.argument[at] == value {
                return false;
            }
            first_write = first_write.min(if ok { columns.done[at] } else { u64::MAX });
        }
        if found(columns, at) == Some(value) {
            last_read = last_read.max(columns.sent[at]);
        }
    }
    last_read <= first_write
}

/// Whether every other value that was found, the empty one included, was written to its key.
fn is_only_unwritten_value(columns: &Columns, value: u64) -> bool {
    let mutations = (0..columns.len()).filter(|at| columns.function[*at].is_mutation());
    let written: BTreeSet<(u32, u64)> = mutations.map(|at| (columns.key[at], columns.argument[at])).collect();
    let is_explained = |at: usize, found: u64| found == value || written.contains(&(columns.key[at], found));
    (0..columns.len()).all(|at| found(columns, at).is_none_or(|found| is_explained(at, found)))
}

/// Whether every other version that a committed transaction read was written by some transaction.
fn is_only_unwritten_version(history: &Transactions, version: u32) -> bool {
    let writes = history.ops.iter().filter(|op| op.kind == MicroOpKind::Write);
    let written = writes.map(|op| op.value).collect::<BTreeSet<u32>>();
    let value = history.value(version);
    let ok = (0..history.len() as u32).filter(|t| history.outcome[*t as usize] == Outcome::Ok);
    let mut reads = ok.flat_map(|t| history.ops(t)).filter(|op| op.kind == MicroOpKind::Read && op.value != UNREAD);
    reads.all(|op| written.contains(&op.value) || history.value(op.value) == value)
}

/// The value that an operation found in its register.
fn found(columns: &Columns, at: usize) -> Option<u64> {
    match (columns.function[at], columns.outcome[at]) {
        (Function::Read, Outcome::Ok) => Some(columns.result[at]),
        (Function::Cas, Outcome::Ok) => Some(columns.expected[at]),
        _ => None,
    }
}
