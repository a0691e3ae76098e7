//! Whether anything of a history succeeded.
//!
//! A history in which nothing did keeps every promise by saying nothing. Its verdict is `unknown`.
//! It may still be `invalid`: a value that somebody read may have been written by nobody.

use history::object::Objects;
use history::txn::Transactions;
use history::{Columns, Outcome};

/// Why nothing is known of these registers; `None`: something succeeded.
pub fn registers(columns: &Columns) -> Option<String> {
    why(&columns.outcome)
}

/// The same of another object.
pub fn objects(history: &Objects) -> Option<String> {
    why(history.calls.iter().map(|call| &call.outcome))
}

/// The same of transactions.
pub fn transactions(history: &Transactions) -> Option<String> {
    why(&history.outcome)
}

fn why<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> Option<String> {
    let mut outcomes = outcomes.into_iter().peekable();
    let reason = match outcomes.peek() {
        None => "there are no operations to judge",
        Some(_) => "no operation succeeded, so nothing was observed",
    };
    (!outcomes.any(|outcome| *outcome == Outcome::Ok)).then(|| reason.to_string())
}
