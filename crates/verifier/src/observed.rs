//! Detects histories in which no operation succeeded.
//!
//! Such a history satisfies every model vacuously, so `valid` becomes `unknown`. It may still be
//! `invalid`, if a value was read that nobody wrote.

use history::object::Objects;
use history::txn::Transactions;
use history::{Columns, Outcome};

/// The reason why these register operations prove nothing; `None` if one succeeded.
pub fn registers(columns: &Columns) -> Option<String> {
    reason_if_none_ok(&columns.outcome)
}

/// Like [`registers`], for other objects.
pub fn objects(history: &Objects) -> Option<String> {
    reason_if_none_ok(history.calls.iter().map(|call| &call.outcome))
}

/// Like [`registers`], for transactions.
pub fn transactions(history: &Transactions) -> Option<String> {
    reason_if_none_ok(&history.outcome)
}

fn reason_if_none_ok<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Option<String> {
    let mut outcomes = outcomes.into_iter().peekable();
    let reason = match outcomes.peek() {
        None => "there are no operations to check",
        Some(_) => "no operation succeeded, so nothing was observed",
    };
    (!outcomes.any(|outcome| *outcome == Outcome::Ok)).then(|| reason.to_string())
}
