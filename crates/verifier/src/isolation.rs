//! Verifies commit orders, which prove isolation levels below strict serializability.
//!
//! A [`Commits`] is an order of commits (or of starts and commits) with a visibility [`Rule`]. A
//! successful replay under the rule proves that the anomalies in [`excluded`] are absent. A level
//! holds if every anomaly that it forbids is proven absent.
//!
//! - [`transaction`](super::transaction): serial execution.
//! - `snapshot`: each transaction reads the store as it was at its start.
//! - `written`: only the order of writes counts.
//! - `visible`: a read returns the latest version visible to it (Biswas & Enea 2019; Adya 1999).
//! - `store`: the committed versions; `sessions`: session order and real time.
//!
//! Replays are linear in micro-operations and list elements, except that a read which misses a
//! committed version needs a visibility search between that commit and its own.

mod sessions;
mod snapshot;
mod store;
mod visible;
mod written;

use history::txn::Transactions;

pub(super) use sessions::OrderConstraints;
pub use sessions::{NONE, previous};

use super::file::Flaw;
use history::verdicts::{Class, Classes, Level, Variant, class_bit};
pub use history::verdicts::{Commits, Rule};

/// The result of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replay {
    /// The order explains the history.
    Fits,
    /// The order does not explain the history.
    Flaw(Flaw),
    /// The visibility search took too long.
    TooLong,
}

impl From<Option<Flaw>> for Replay {
    fn from(flaw: Option<Flaw>) -> Replay {
        flaw.map_or(Replay::Fits, Replay::Flaw)
    }
}

/// Why the order does not explain the history under its rule; `None` if the replay succeeds.
pub fn refute(transactions: &Transactions, commits: &Commits) -> Option<String> {
    match replay(transactions, commits) {
        Replay::Fits => None,
        Replay::Flaw(flaw) => Some(flaw.why),
        Replay::TooLong => Some("it takes too long to find out who knew of what".to_string()),
    }
}

/// Replays a commit order under its rule.
pub fn replay(transactions: &Transactions, commits: &Commits) -> Replay {
    let Commits { rule, keep, order } = commits;
    match rule {
        Rule::Serial => super::transaction::flaw(transactions, order, *keep).into(),
        Rule::Snapshot | Rule::Prefix => snapshot::flaw(transactions, order, *rule == Rule::Snapshot, *keep).into(),
        Rule::Written => written::flaw(transactions, order, *keep).into(),
        rule => visible::replay(transactions, *rule, *keep, order),
    }
}

/// Whether these orders together prove `level`. The caller must have replayed them successfully.
pub fn proves(_: &Transactions, commits: &[Commits], level: &'static Level) -> bool {
    let proven_absent = commits.iter().fold(0, |classes, proof| classes | excluded(proof.rule, proof.keep));
    level.forbidden() & !proven_absent == 0
}

/// The anomalies that cannot occur if a commit order replays under `rule`. `keep` is the order that
/// it also respects: none, session order or real time.
pub fn excluded(rule: Rule, keep: Variant) -> Classes {
    // Under `Updates`, only data dependencies decide what a read-only transaction must see.
    let keep = if rule == Rule::Updates { Variant::Plain } else { keep };
    let variants_up_to = |class: Class, max: Variant| {
        Variant::ALL.into_iter().filter(|variant| *variant <= max).map(|variant| class_bit(class, variant)).sum()
    };
    let excluded_variants = |class: Class| -> Classes {
        match class {
            Class::GarbageRead | Class::DuplicateElements | Class::IncompatibleOrder | Class::CyclicVersions => {
                variants_up_to(class, Variant::Realtime)
            }
            Class::G1a | Class::G1b | Class::DirtyUpdate | Class::FutureRead | Class::OwnWriteMissed
                if rule != Rule::Written =>
            {
                variants_up_to(class, Variant::Realtime)
            }
            _ if rule_excludes(rule, class) => variants_up_to(class, keep),
            _ => 0,
        }
    };
    Class::ALL.into_iter().map(excluded_variants).fold(0, |classes, bits| classes | bits)
}

/// Whether `rule` excludes `class`, up to the variant that the commit order respects.
fn rule_excludes(rule: Rule, class: Class) -> bool {
    use Rule::{
        Causal, Committed, Consistent, Cursor, MonotonicView, Parallel, Prefix, Serial, Snapshot, Statements, Updates,
        Written,
    };
    let allows_read_skew = !matches!(rule, Serial | Snapshot | Parallel | Consistent | Updates);
    match class {
        Class::G0 => true,
        Class::G1c => rule != Written,
        Class::VanishedTransaction => !matches!(rule, Committed | Cursor | Written),
        Class::Internal | Class::FracturedRead => rule.is_strict(),
        Class::StaleCausal => rule <= Parallel || rule == Causal,
        Class::LostUpdate => !allows_read_skew || rule == Cursor,
        Class::GMonotonic => !allows_read_skew || rule == MonotonicView,
        Class::GMsr => matches!(rule, Serial | Snapshot | Prefix | Statements),
        Class::PrefixCycle => matches!(rule, Serial | Snapshot | Prefix),
        Class::GSingle => !allows_read_skew,
        Class::GNonadjacent => matches!(rule, Serial | Snapshot),
        Class::GUpdate => matches!(rule, Serial | Updates),
        Class::G2Item => rule == Serial,
        _ => false,
    }
}
