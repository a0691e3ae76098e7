//! Checks that an order of transactions respects session order or real-time order.

use std::collections::BTreeMap;

use history::Outcome;
use history::txn::{NEVER, Transactions};
use history::verdicts::Variant;

/// No transaction.
pub const NONE: u32 = u32::MAX;

/// Tracks the ordering constraints while an order is replayed.
pub(crate) struct OrderConstraints<'a> {
    transactions: &'a Transactions,
    variant: Variant,
    /// Per transaction: the previous `ok` one of its process, if session order counts. A
    /// transaction need not follow one with unknown outcome.
    previous: Vec<u32>,
    /// Which transactions have committed.
    committed: Vec<bool>,
    /// The latest invocation of the transactions that have started.
    latest_invocation: u32,
}

impl<'a> OrderConstraints<'a> {
    /// In a history without times, session order takes the place of real time.
    pub(crate) fn new(transactions: &'a Transactions, variant: Variant) -> OrderConstraints<'a> {
        let variant = if transactions.timed { variant } else { variant.min(Variant::Process) };
        let previous = if variant == Variant::Process { previous(transactions) } else { Vec::new() };
        OrderConstraints {
            transactions,
            variant,
            previous,
            committed: vec![false; transactions.len()],
            latest_invocation: 0,
        }
    }

    /// Like `new`, but also records session order when real time already implies it.
    pub(crate) fn with_sessions(transactions: &'a Transactions, variant: Variant) -> OrderConstraints<'a> {
        let mut constraints = OrderConstraints::new(transactions, variant);
        if constraints.is_real_time() {
            constraints.previous = previous(transactions);
        }
        constraints
    }

    /// Whether a transaction may start here.
    pub(crate) fn start(&mut self, t: u32) -> bool {
        match self.variant {
            Variant::Plain => true,
            Variant::Process => self.before(t).is_none_or(|before| self.committed[before as usize]),
            Variant::Realtime => {
                self.latest_invocation = self.latest_invocation.max(self.transactions.invoked[t as usize]);
                true
            }
        }
    }

    /// Whether `t` may commit here: only once, and it did not complete before a started one began.
    pub(crate) fn commit(&mut self, t: u32) -> bool {
        let completed = self.transactions.completed[t as usize];
        let violates_real_time =
            self.variant == Variant::Realtime && completed != NEVER && completed < self.latest_invocation;
        !std::mem::replace(&mut self.committed[t as usize], true) && !violates_real_time
    }

    /// The transaction's predecessor in its session.
    pub(crate) fn before(&self, t: u32) -> Option<u32> {
        self.previous.get(t as usize).copied().filter(|before| *before != NONE)
    }

    /// Whether real time counts.
    pub(crate) fn is_real_time(&self) -> bool {
        self.variant == Variant::Realtime
    }

    /// Whether a transaction has committed.
    pub(crate) fn has_committed(&self, t: u32) -> bool {
        self.committed[t as usize]
    }

    /// An `ok` transaction that has not committed.
    pub(crate) fn missing(&self) -> Option<u32> {
        let missing = |t: &usize| !self.committed[*t] && self.transactions.outcome[*t] == Outcome::Ok;
        (0..self.committed.len()).find(missing).map(|t| t as u32)
    }
}

/// Per transaction: the previous `ok` transaction of its process, or [`NONE`].
pub fn previous(transactions: &Transactions) -> Vec<u32> {
    let max = transactions.process.iter().max().map_or(0, |max| *max as usize);
    let mut dense = Vec::new();
    let mut sparse = BTreeMap::new();
    if max < 2 * transactions.len() + 1024 {
        dense.resize(max + 1, NONE);
    }
    let all = transactions.process.iter().zip(&transactions.outcome).zip(0..);
    all.map(|((process, outcome), t)| {
        let last = dense.get_mut(*process as usize).unwrap_or_else(|| sparse.entry(*process).or_insert(NONE));
        if *outcome == Outcome::Ok { std::mem::replace(last, t) } else { *last }
    })
    .collect()
}
