//! The workloads `list-append` and `rw-register`, which are checked against isolation levels.

use std::collections::BTreeSet;

use crate::report::Report;
use crate::report::initial::suggest_initial_of_transactions;
use crate::txn::check;
use history::event::Events;
use history::txn::{Transactions, from_events};
use history::verdicts::{Level, Verdict, level};

use super::{CheckError, CheckRequest, INITIAL_SETTING, Workload, observed, unread};

pub(super) const LIST_APPEND: Workload = Workload {
    name: "list-append",
    aliases: &[],
    summary: "transactions that append to lists and read whole lists",
    models: level::NAMES,
    settings: &[],
    decide: |events, model, request| decide(events, model, request, true),
};

pub(super) const RW_REGISTER: Workload = Workload {
    name: "rw-register",
    // Its scans are read-only transactions.
    aliases: &["ycsb-e"],
    summary: "transactions that write and read registers, every value once",
    models: level::NAMES,
    settings: &[INITIAL_SETTING],
    decide: |events, model, request| decide(events, model, request, false),
};

fn decide(events: &Events, level: &str, request: &CheckRequest, lists: bool) -> Result<Report, CheckError> {
    let mut transactions = from_events(events, lists)?;
    let mut left_out = 0;
    if let Some(initial) = request.initial() {
        (transactions, left_out) = transactions.with_initial_value(initial);
    }
    let levels = check(&transactions, Level::find(level), &request.options);
    let mut report = levels.report_for(&transactions, level, &request.options.limit);
    if request.initial().is_none() {
        suggest_initial_of_transactions(&mut report, &transactions);
    }
    if let Some(twice) = report.verdict.is_bug().then(|| written_twice(&transactions)).flatten() {
        report.verdict = Verdict::unknown(format!("{twice}, so it is unknown which of them a read saw"));
        if let Some(isolation) = &mut report.isolation {
            let affected = isolation.levels.iter_mut().filter(|(_, verdict)| verdict.is_bug());
            affected.for_each(|(_, verdict)| *verdict = report.verdict.clone());
        }
    }
    let ambiguous = || {
        let initial = request.initial().filter(|_| left_out > 0)?;
        Some(format!(
            "{initial} was there at first and was written again: it is unknown which of them {left_out} reads saw"
        ))
    };
    let report = report.unless_unobserved(ambiguous);
    let report = report.unless_unobserved(|| observed::transactions(&transactions));
    Ok(request.unless_unread(report, || unread::transactions(&transactions)))
}

/// Describes a value that was written to the same key twice, if there is one.
fn written_twice(transactions: &Transactions) -> Option<String> {
    let mut seen = BTreeSet::new();
    let writes = transactions.ops.iter().filter(|op| op.kind.is_write());
    let twice = writes.map(|op| op.value).find(|version| !seen.insert(*version))?;
    let key = &transactions.keys[transactions.version_key[twice as usize] as usize];
    Some(format!("{} was written to {key} twice", transactions.value(twice)))
}
