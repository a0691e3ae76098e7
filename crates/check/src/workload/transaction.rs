//! The workloads `list-append` and `rw-register`, which are checked against isolation levels.

use std::collections::BTreeSet;

use check_report::Report;
use check_report::initial::suggest_initial_of_transactions;
use check_txn::check_transactions_with;
use check_types::{Verdict, level};
use history::event::Events;
use history::txn::{Kind, Transactions, from_events};

use super::{BEGINS, Question, Refusal, Workload, observed, unread};

pub(super) static LIST_APPEND: Workload = Workload {
    name: "list-append",
    aliases: &[],
    summary: "transactions that append to lists and read whole lists",
    models: level::NAMES,
    settings: &[],
    decide: |events, model, question| decide(events, model, question, true),
};

pub(super) static RW_REGISTER: Workload = Workload {
    name: "rw-register",
    // Its scans are read-only transactions.
    aliases: &["ycsb-e"],
    summary: "transactions that write and read registers, every value once",
    models: level::NAMES,
    settings: &[BEGINS],
    decide: |events, model, question| decide(events, model, question, false),
};

fn decide(events: &Events, level: &str, question: &Question, lists: bool) -> Result<Report, Refusal> {
    let mut transactions = from_events(events, lists)?;
    let mut left_out = 0;
    if let Some(initial) = question.initial() {
        (transactions, left_out) = transactions.beginning_with(initial);
    }
    let mut report = check_transactions_with(&transactions, &question.options).answer(&transactions, level);
    if question.initial().is_none() {
        suggest_initial_of_transactions(&mut report, &transactions);
    }
    if let Some(twice) = report.verdict.is_bug().then(|| written_twice(&transactions)).flatten() {
        report.verdict = Verdict::unknown(format!("{twice}, so nobody can tell which of them a read saw"));
        if let Some(isolation) = &mut report.isolation {
            let doubtful = isolation.levels.iter_mut().filter(|(_, verdict)| verdict.is_bug());
            doubtful.for_each(|(_, verdict)| *verdict = report.verdict.clone());
        }
    }
    let ambiguous = || {
        let initial = question.initial().filter(|_| left_out > 0)?;
        Some(format!(
            "{initial} was there at first and was written again: nobody can tell which of them {left_out} reads saw"
        ))
    };
    let report = report.unless_unobserved(ambiguous);
    let report = report.unless_unobserved(|| observed::transactions(&transactions));
    Ok(question.unless_unread(report, || unread::transactions(&transactions)))
}

/// A value that was written to a key twice, in words.
fn written_twice(transactions: &Transactions) -> Option<String> {
    let mut seen = BTreeSet::new();
    let writes = transactions.ops.iter().filter(|op| matches!(op.kind, Kind::Append | Kind::Write));
    let twice = writes.map(|op| op.value).find(|version| !seen.insert(*version))?;
    let key = &transactions.keys[transactions.version_key[twice as usize] as usize];
    Some(format!("{} was written to {key} twice", transactions.value(twice)))
}
