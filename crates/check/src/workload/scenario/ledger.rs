//! Checks accounts and stock in scenarios: the changes must explain the reads. `O(n log n)`.
//!
//! Let an account start at `c`. A read of `v` means that `v - c` is the sum of all changes that
//! ended before it began, plus any that overlap it or have unknown outcome. That bounds `c`. If the
//! bounds of two reads are disjoint, money was created or lost between them (`bounds`). Stock must
//! also never fall below zero (`stock`), and a transfer is done whole or not at all (`total`).

use std::collections::BTreeMap;

use crate::report::Anomaly;
use history::event::Value;
use history::verdicts::{AnomalyLocation, AnomalyType};

use super::AUDIT_HINT;
use super::step::{Step, StepOperation};

mod bounds;
mod explain;
mod stock;
mod total;

use bounds::AccountBounds;

/// Whether this module checks the operations on `object`.
pub(super) fn handles(object: &str) -> bool {
    ["bank", "stock"].contains(&object)
}

/// The result of the check.
#[derive(Default)]
pub(super) struct LedgerReport {
    pub found: Vec<Anomaly>,
    pub undecided: Vec<String>,
}

/// An amount in millionths, so that prices are exact.
type Amount = i128;
const ONE: Amount = 1_000_000;

#[derive(Clone, Copy)]
struct Change<'a> {
    step: &'a Step<'a>,
    amount: Amount,
    ok: bool,
}

#[derive(Clone, Copy)]
struct Read<'a> {
    step: &'a Step<'a>,
    value: Amount,
}

/// One account, or one kind of goods.
#[derive(Default)]
struct Account<'a> {
    changes: Vec<Change<'a>>,
    reads: Vec<Read<'a>>,
}

pub(super) fn decide(operations: &[StepOperation<'_>]) -> LedgerReport {
    let mut ledger = LedgerReport::default();
    let mut accounts: BTreeMap<(&str, String), Account> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.may_have_happened()) {
        if let Err(error) = record(operation, &mut accounts) {
            ledger.undecided.push(format!("{error}: {}", operation.step.describe()));
        }
    }
    for ((object, name), account) in &accounts {
        let is_stock = *object == "stock";
        let location =
            if is_stock { AnomalyLocation::Item(name.clone()) } else { AnomalyLocation::Account(name.clone()) };
        match account.contradiction(is_stock, location.clone()) {
            Some(found) => ledger.found.push(found),
            None => ledger.undecided.extend(account.undecided_reason(&location)),
        }
    }
    if ledger.found.is_empty() {
        total::check(operations, &accounts, &mut ledger);
    }
    // Report only the first reason, and count the others.
    let more = ledger.undecided.len().saturating_sub(1);
    ledger.undecided.truncate(1);
    if let Some(undecided_reason) = ledger.undecided.first_mut().filter(|_| more > 0) {
        undecided_reason.push_str(&format!(" (and {more} more like this)"));
    }
    ledger
}

/// Enters an operation into the accounts that it changes or reads.
fn record<'a>(
    operation: &StepOperation<'a>,
    accounts: &mut BTreeMap<(&'a str, String), Account<'a>>,
) -> Result<(), String> {
    let step = operation.step;
    let ok = operation.is_ok();
    let name =
        |field: &str| operation.field(field).map(|name| name.to_string()).ok_or(format!("`{field}` has no value"));
    let changes = match operation.function {
        "transfer" => vec![("from", -1), ("to", 1)],
        "deposit" => vec![("account", 1)],
        "withdraw" => vec![("account", -1)],
        "sell" => vec![("item", -1)],
        "restock" => vec![("item", 1)],
        _ if !ok => return Ok(()),
        _ => {
            let value = operation.answer().and_then(amount).ok_or("the value read is not a number")?;
            let name = name(if operation.object == "stock" { "item" } else { "account" })?;
            accounts.entry((operation.object, name)).or_default().reads.push(Read { step, value });
            return Ok(());
        }
    };
    let amount = operation.field("amount").and_then(amount).ok_or("`amount` is not a number")?;
    let names = changes.iter().map(|(field, _)| name(field)).collect::<Result<Vec<String>, String>>()?;
    // A transfer to the same account changes nothing.
    if names.len() == 2 && names[0] == names[1] {
        return Ok(());
    }
    for (name, (_, sign)) in names.into_iter().zip(changes) {
        accounts.entry((operation.object, name)).or_default().changes.push(Change { step, amount: sign * amount, ok });
    }
    Ok(())
}

/// `12`, `12.50`, `"12.50"`. Amounts are rounded to millionths: servers that add floats answer
/// 0.30000000000000004.
fn amount(value: Value<'_>) -> Option<Amount> {
    if let Some(number) = value.integer() {
        return Some(Amount::from(number) * ONE);
    }
    let text = value.word()?.trim();
    let float: f64 = text.parse().or_else(|_| text.replacen(',', ".", 1).parse()).ok()?;
    let scaled = (float * ONE as f64).round();
    (scaled.abs() < 1e30).then_some(scaled as Amount)
}

fn show(amount: Amount) -> String {
    let whole = amount.abs() / ONE;
    let part = amount.abs() % ONE;
    let part = if part == 0 { String::new() } else { format!(".{part:06}").trim_end_matches('0').to_string() };
    format!("{}{whole}{part}", if amount < 0 { "-" } else { "" })
}

impl<'a> Account<'a> {
    fn contradiction(&self, is_stock: bool, location: AnomalyLocation) -> Option<Anomaly> {
        let bounds = AccountBounds::from_account(self);
        if is_stock && let Some(explanation) = stock::oversold(self, &bounds) {
            return Some(explanation.into_anomaly(AnomalyType::Oversold, location));
        }
        if let Some(mismatch) = bounds.first_mismatch() {
            let kind = match (is_stock, mismatch.gap > 0) {
                (true, true) => AnomalyType::StockTooHigh,
                (true, false) => AnomalyType::StockTooLow,
                (false, true) => AnomalyType::MoneyMade,
                (false, false) => AnomalyType::MoneyLost,
            };
            return Some(explain::mismatch(self, &mismatch).into_anomaly(kind, location));
        }
        if is_stock && let Some(explanation) = stock::negative_read(self, &bounds) {
            return Some(explanation.into_anomaly(AnomalyType::Oversold, location));
        }
        None
    }

    /// The changes that may have taken effect in this period, in order of invocation.
    fn changes_between(&self, start: u64, end: u64) -> Vec<Change<'a>> {
        self.changes.iter().copied().filter(|change| start <= change.step.done && change.step.sent <= end).collect()
    }

    /// Why the account is undecided: some changes are not enclosed by two reads.
    fn undecided_reason(&self, location: &AnomalyLocation) -> Option<String> {
        let acknowledged = || self.changes.iter().filter(|change| change.ok);
        let first = acknowledged().map(|change| change.step.sent).min()?;
        let last = acknowledged().map(|change| change.step.done).max()?;
        let before = self.reads.iter().any(|read| read.step.done <= first);
        let after = self.reads.iter().any(|read| read.step.sent >= last);
        let what = match (before, after) {
            (true, true) => return None,
            (false, true) => "before its first change",
            (true, false) => "after its last change",
            (false, false) => "before and after its changes",
        };
        Some(format!("nobody knows what {location} held {what}; {AUDIT_HINT}"))
    }
}
