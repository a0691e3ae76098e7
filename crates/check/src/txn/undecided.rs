//! Downgrades to `unknown` the levels that are neither violated nor proven.

use history::txn::Transactions;
use history::verdicts::{Class, Level, Variant, Verdict};

/// The version order search does not check the classes in `MORE_GENERAL`. A level that forbids one
/// stays valid only if a valid level at least as strong forbids a more general class.
pub fn downgrade_unchecked(levels: &mut [(&'static Level, Verdict)]) {
    const MORE_GENERAL: [(Class, &[Class]); 4] = [
        (Class::LostUpdate, &[Class::GSingle]),
        (Class::GMonotonic, &[Class::GSingle]),
        (Class::GMsr, &[Class::PrefixCycle, Class::GNonadjacent]),
        (Class::GUpdate, &[Class::G2Item]),
    ];
    let forbids = |level: &Level, class| Variant::ALL.iter().any(|variant| level.forbids(class, *variant));
    let decided = |level: &Level| {
        let is_checked = |(class, general): &(Class, &[Class])| {
            !forbids(level, *class) || general.iter().any(|general| forbids(level, *general))
        };
        MORE_GENERAL.iter().all(is_checked)
    };
    let holds = |(level, verdict): &&(&'static Level, Verdict)| *verdict == Verdict::Valid && decided(level);
    let proofs: Vec<&'static Level> = levels.iter().filter(holds).map(|(level, _)| *level).collect();
    for (level, verdict) in levels.iter_mut().filter(|(level, verdict)| *verdict == Verdict::Valid && !decided(level)) {
        if !proofs.iter().any(|proof| proof.contains(level)) {
            *verdict = Verdict::unknown("the order of some versions is not known, and no stronger level holds");
        }
    }
}

/// A level that depends on an order which was not recorded is at best `unknown`. Real time implies
/// session order, even without process names.
pub fn downgrade_unrecorded(transactions: &Transactions, levels: &mut [(&'static Level, Verdict)]) {
    let is_timed = |level: &Level| level.variant() == Variant::Realtime && transactions.timed;
    let valid = levels.iter().filter(|(level, verdict)| *verdict == Verdict::Valid && is_timed(level));
    let proofs: Vec<&'static Level> = valid.map(|(level, _)| *level).collect();
    let proved = |level: &Level| proofs.iter().any(|proof| proof.contains(level));
    for (level, verdict) in levels.iter_mut().filter(|(_, verdict)| *verdict == Verdict::Valid) {
        let missing = match level.variant() {
            Variant::Realtime if !transactions.timed => "times",
            Variant::Process if transactions.anonymous && !proved(level) => "processes",
            _ => continue,
        };
        *verdict = Verdict::unknown(format!("nothing contradicts it, but the history does not record {missing}"));
    }
}
