//! Decides read uncommitted when transactions of unknown outcome were observed.
//!
//! From read committed on, a transaction whose writes were read has committed. Read uncommitted
//! lets it roll back afterwards. A rollback only removes constraints, so these levels hold if they
//! do with every unknown transaction rolled back.

use history::Outcome;
use history::txn::Transactions;
use history::verdicts::sort::sort_by_key;
use history::verdicts::{Class, LEVELS, Level, Options, Rule, Variant, Verdict};

use super::{TxnReport, check};

/// Whether a level is read uncommitted, with or without sessions or real time.
pub(crate) fn allows_dirty_reads(level: &Level) -> bool {
    !level.forbids(Class::G1a, Variant::Plain)
}

/// Corrects the read-uncommitted levels of a report that treated all `live` transactions as
/// committed.
pub(crate) fn recheck_read_uncommitted(
    transactions: &Transactions,
    live: &[bool],
    report: &mut TxnReport,
    requested: Option<&Level>,
    options: &Options,
) {
    let is_in_doubt = |(level, verdict): &(&Level, Verdict)| *verdict == Verdict::Invalid && allows_dirty_reads(level);
    let was_observed = |(outcome, live): (&Outcome, &bool)| *live && *outcome == Outcome::Info;
    if !report.levels.iter().any(is_in_doubt) || !transactions.outcome.iter().zip(live).any(was_observed) {
        return;
    }
    let mut rolled_back = transactions.clone();
    let unknown = rolled_back.outcome.iter_mut().filter(|outcome| **outcome == Outcome::Info);
    unknown.for_each(|outcome| *outcome = Outcome::Fail);
    let mut rechecked = check(&rolled_back, requested, options);
    for (entry, corrected) in report.levels.iter_mut().zip(rechecked.levels).filter(|(entry, _)| is_in_doubt(entry)) {
        *entry = corrected;
    }
    report.commits.extend(rechecked.commits.into_iter().filter(|commits| commits.rule == Rule::Written));
    // The anomalies that no rollback explains are the better witnesses.
    let dirty_levels = || LEVELS.iter().filter(|level| allows_dirty_reads(level));
    rechecked.anomalies.retain(|found| dirty_levels().any(|level| level.forbids(found.class, found.variant)));
    for name in rechecked.anomalies.iter().map(|found| found.name()) {
        report.anomalies.retain(|found| found.name() != name);
        report.counts.entry(name.clone()).or_insert(rechecked.counts[&name]);
    }
    report.anomalies.append(&mut rechecked.anomalies);
    sort_by_key(&mut report.anomalies, |found| (found.class as u8, found.variant as u8));
}
