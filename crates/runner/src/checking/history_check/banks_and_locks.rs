//! Signs of a mistake in the plan, for the objects whose reads return no written value.

use std::collections::BTreeSet;

use base::Time;
use history::event::{EventPair, Events};
use history::{ErrorKind, Outcome};

use super::data_flow::{UnwrittenData, done, sent};

/// Whether all reads of a bank are equal, although a transfer lies between two that ended before `until`.
pub(super) fn balances_never_change(events: &Events, until: Time) -> bool {
    let Ok(operations) = events.operations() else { return false };
    let reads = || operations.iter().filter(|it| is_ok(it, "read"));
    let Some(first) = reads().next() else { return false };
    if !reads().all(|read| read.value().same(first.value())) {
        return false;
    }
    let Some(last) = reads().filter(|read| done(read) < until).last() else { return false };
    let mut transfers = operations.iter().filter(|it| is_ok(it, "transfer") && accounts(it).len() > 1);
    transfers.any(|transfer| done(&first) <= sent(&transfer) && done(&transfer) <= sent(&last))
}

/// An account whose debt at the first read is more than its transfers explain, even if each was applied
/// twice. Other old balances do no harm, because the first read gives the total.
pub(super) fn old_overdraft(events: &Events) -> Option<UnwrittenData> {
    let operations = events.operations().ok()?;
    let first = operations.iter().find(|it| is_ok(it, "read"))?;
    let earlier = operations.iter().filter(|it| it.function() == "transfer" && sent(it) < done(&first));
    let earlier = Vec::from_iter(earlier);
    let moved = |account: &i64| -> i64 {
        let own = earlier.iter().filter(|transfer| accounts(transfer).contains(account));
        own.filter_map(|transfer| transfer.invoke.value().get("amount")?.integer()).sum()
    };
    let mut balances = first.value().pairs().filter_map(|(account, balance)| {
        let account = account.integer().or_else(|| account.word()?.parse().ok())?;
        Some((account, balance.integer()?))
    });
    let (key, balance) = balances.find(|(account, balance)| *balance < -2 * moved(account))?;
    Some(UnwrittenData { key, value: Some(balance), predates_run: true })
}

/// A lock that was refused, although no client of this run can have acquired any.
pub(super) fn old_lock(events: &Events) -> Option<UnwrittenData> {
    let operations = events.operations().ok()?;
    let acquires = || operations.iter().filter(|it| it.function() == "acquire");
    if acquires().any(|acquire| acquire.outcome != Outcome::Fail) {
        return None;
    }
    let refused = acquires().find(|acquire| error(acquire) == Some(ErrorKind::Precondition))?;
    Some(UnwrittenData { key: refused.invoke.key().integer().unwrap_or(0), value: None, predates_run: true })
}

fn is_ok(operation: &EventPair<'_>, function: &str) -> bool {
    operation.function() == function && operation.outcome == Outcome::Ok
}

fn error(operation: &EventPair<'_>) -> Option<ErrorKind> {
    ErrorKind::find(operation.error().word()?.split(':').next()?)
}

fn accounts(transfer: &EventPair<'_>) -> BTreeSet<i64> {
    ["from", "to"].iter().filter_map(|side| transfer.invoke.value().get(side)?.integer()).collect()
}
