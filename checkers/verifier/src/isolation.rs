//! Orders that prove levels of isolation where no serial order that keeps real time does.
//!
//! A [`Commits`] is an order of commits, or of starts and commits, and a [`Rule`]: what a
//! transaction must see of what comes before it. It is replayed by the definition of the rule, and
//! the anomalies that no history of this rule has are then known to be absent. A level holds if all
//! that it forbids is absent.
//!
//! - `serial` ([`transaction`](super::transaction)): one after another.
//! - `snapshot`: a state of the store for each transaction, the one at its start.
//! - `written`: nothing but the order of writes.
//! - `visible`: the latest version of those that a transaction knows of (Biswas & Enea 2019; Adya
//!   1999).
//! - `store`: what is in the store, and which state of it a read shows; `sessions`: the order of
//!   processes and of real time.
//!
//! All replays are linear in micro-operations and list elements, but for versions that were
//! committed and not seen: for these, who knew of what is looked up between the one and the other.

mod sessions;
mod snapshot;
mod store;
mod visible;
mod written;

use history::txn::Transactions;

pub(super) use sessions::Keep;
pub use sessions::{NONE, previous};

use super::file::Doubt;
use check_types::{Class, Level, Variant};
use check_types::{Classes, class_bit};
pub use check_types::{Commits, Rule};

/// What a replay found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replay {
    /// The order explains the history.
    Fits,
    /// It does not, because of this.
    Doubt(Doubt),
    /// Looking up who knew of what takes too long.
    TooLong,
}

impl From<Option<Doubt>> for Replay {
    fn from(doubt: Option<Doubt>) -> Replay {
        doubt.map_or(Replay::Fits, Replay::Doubt)
    }
}

/// Why the order does not explain the history by its rule; `None`: it does.
pub fn refute(transactions: &Transactions, commits: &Commits) -> Option<String> {
    match replay(transactions, commits) {
        Replay::Fits => None,
        Replay::Doubt(doubt) => Some(doubt.why),
        Replay::TooLong => Some("it takes too long to find out who knew of what".to_string()),
    }
}

/// Replays the order.
pub fn replay(transactions: &Transactions, commits: &Commits) -> Replay {
    let Commits { rule, keep, order } = commits;
    match rule {
        Rule::Serial => super::transaction::doubt(transactions, order, *keep).into(),
        Rule::Snapshot | Rule::Prefix => snapshot::doubt(transactions, order, *rule == Rule::Snapshot, *keep).into(),
        Rule::Written => written::doubt(transactions, order, *keep).into(),
        rule => visible::replay(transactions, *rule, *keep, order),
    }
}

/// Whether orders show together that a level holds: each of them was replayed on these
/// transactions.
pub fn proves(_: &Transactions, commits: &[Commits], level: &'static Level) -> bool {
    let absent = commits.iter().fold(0, |all, one| all | excluded(one.rule, one.keep));
    level.forbidden() & !absent == 0
}

/// The anomalies that no history has which an order of this rule explains.
pub fn excluded(rule: Rule, keep: Variant) -> Classes {
    // What a transaction must see that does not write is found by the data alone.
    let keep = if rule == Rule::Updates { Variant::Plain } else { keep };
    let up_to = |class: Class, most: Variant| {
        Variant::ALL.into_iter().filter(|variant| *variant <= most).map(|variant| class_bit(class, variant)).sum()
    };
    let excludes = |class: Class| -> Classes {
        match class {
            Class::GarbageRead | Class::DuplicateElements | Class::IncompatibleOrder | Class::CyclicVersions => {
                up_to(class, Variant::Realtime)
            }
            Class::G1a | Class::G1b | Class::DirtyUpdate | Class::FutureRead | Class::OwnWriteMissed
                if rule != Rule::Written =>
            {
                up_to(class, Variant::Realtime)
            }
            _ if holds(rule, class) => up_to(class, keep),
            _ => 0,
        }
    };
    Class::ALL.into_iter().map(excludes).fold(0, |all, one| all | one)
}

/// Whether the rule leaves no room for a class, in the variants that its order keeps.
fn holds(rule: Rule, class: Class) -> bool {
    use Rule::{
        Causal, Committed, Consistent, Cursor, MonotonicView, Parallel, Prefix, Serial, Snapshot, Statements, Updates,
        Written,
    };
    let skews = !matches!(rule, Serial | Snapshot | Parallel | Consistent | Updates);
    match class {
        Class::G0 => true,
        Class::G1c => rule != Written,
        Class::VanishedTransaction => !matches!(rule, Committed | Cursor | Written),
        Class::Internal => rule.is_strict(),
        Class::FracturedRead => rule.is_strict(),
        Class::StaleCausal => rule <= Parallel || rule == Causal,
        Class::LostUpdate => !skews || rule == Cursor,
        Class::GMonotonic => !skews || rule == MonotonicView,
        Class::GMsr => matches!(rule, Serial | Snapshot | Prefix | Statements),
        Class::PrefixCycle => matches!(rule, Serial | Snapshot | Prefix),
        Class::GSingle => !skews,
        Class::GNonadjacent => matches!(rule, Serial | Snapshot),
        Class::GUpdate => matches!(rule, Serial | Updates),
        Class::G2Item => rule == Serial,
        _ => false,
    }
}
