//! The bounds that reads put on the initial balance of an account, and the first two that disagree.

use crate::object::counter::PrefixSums;
use history::verdicts::sort::sort_by_key;

use super::{Account, Amount, Change, Read};

/// The credits or the debits of an account, summed over time.
pub(super) struct ChangeSums {
    /// By invocation, with those of unknown outcome.
    pub begun: PrefixSums,
    /// The acknowledged ones, by invocation and by completion.
    pub acknowledged: PrefixSums,
    pub ended: PrefixSums,
}

impl ChangeSums {
    fn from_changes(changes: &[&Change<'_>]) -> ChangeSums {
        let acknowledged = || changes.iter().filter(|change| change.ok);
        ChangeSums {
            begun: PrefixSums::from_additions(changes.iter().map(|it| (it.step.sent, it.amount)).collect()),
            acknowledged: PrefixSums::from_additions(acknowledged().map(|it| (it.step.sent, it.amount)).collect()),
            ended: PrefixSums::from_additions(acknowledged().map(|it| (it.step.done, it.amount)).collect()),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Limits {
    lower: Amount,
    pub upper: Amount,
}

impl Limits {
    const NONE: Limits = Limits { lower: Amount::MIN, upper: Amount::MAX };

    fn and(self, other: Limits) -> Limits {
        Limits { lower: self.lower.max(other.lower), upper: self.upper.min(other.upper) }
    }

    /// How far it lies above (positive) or below `other`; `None` if they meet.
    fn gap(self, other: Limits) -> Option<Amount> {
        if self.lower > other.upper {
            Some(self.lower - other.upper)
        } else if self.upper < other.lower {
            Some(self.upper - other.lower)
        } else {
            None
        }
    }
}

/// What one read says about the initial balance.
pub(super) struct Bound<'a> {
    pub read: Read<'a>,
    pub always: Limits,
    /// For what begins after the read. A change of unknown outcome cannot be undone, so a debit
    /// explains no later rise, and a credit no later fall.
    afterwards: Limits,
}

impl Bound<'_> {
    /// The limits for an operation that was sent at this time.
    pub fn at(&self, sent: u64) -> Limits {
        if self.read.step.done < sent { self.afterwards } else { self.always }
    }
}

/// Two reads that no changes explain. `gap` is what the last has too much.
pub(super) struct Mismatch<'a> {
    pub first: Read<'a>,
    pub last: Read<'a>,
    pub gap: Amount,
}

pub(super) struct AccountBounds<'a> {
    pub credits: ChangeSums,
    pub debits: ChangeSums,
    /// In order of completion.
    pub reads: Vec<Bound<'a>>,
    /// `afterwards[i]` combines those limits of the first `i` reads.
    afterwards: Vec<Limits>,
}

impl<'a> AccountBounds<'a> {
    pub fn from_account(account: &Account<'a>) -> AccountBounds<'a> {
        let (credits, debits): (Vec<_>, Vec<_>) = account.changes.iter().partition(|change| change.amount > 0);
        let credits = ChangeSums::from_changes(&credits);
        let debits = ChangeSums::from_changes(&debits);
        let bound = |read: &Read<'a>| {
            let sent = read.step.sent;
            let done = read.step.done;
            let limits = |credits_begun: &PrefixSums, debits_begun: &PrefixSums| Limits {
                lower: read.value - credits_begun.until(done) - debits.ended.before(sent),
                upper: read.value - credits.ended.before(sent) - debits_begun.until(done),
            };
            let always = limits(&credits.begun, &debits.begun);
            Bound { read: *read, always, afterwards: limits(&credits.acknowledged, &debits.acknowledged) }
        };
        let mut reads = account.reads.clone();
        sort_by_key(&mut reads, |read| read.step.done);
        let reads = Vec::from_iter(reads.iter().map(bound));
        let mut afterwards = vec![Limits::NONE];
        for (index, bound) in reads.iter().enumerate() {
            afterwards.push(afterwards[index].and(bound.afterwards));
        }
        AccountBounds { credits, debits, reads, afterwards }
    }

    /// The limits from all reads that ended before this time.
    pub fn before(&self, time: u64) -> Limits {
        self.afterwards[self.reads.partition_point(|bound| bound.read.step.done < time)]
    }

    /// The first read that contradicts an earlier one, with the latest of those.
    pub fn first_mismatch(&self) -> Option<Mismatch<'a>> {
        let mut so_far = Limits::NONE;
        for (index, last) in self.reads.iter().enumerate() {
            let sent = last.read.step.sent;
            if last.always.gap(so_far.and(self.before(sent))).is_some() {
                return self.reads[..index].iter().rev().find_map(|first| {
                    let gap = last.always.gap(first.at(sent))?;
                    Some(Mismatch { first: first.read, last: last.read, gap })
                });
            }
            so_far = so_far.and(last.always);
        }
        None
    }
}
