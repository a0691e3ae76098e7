//! Commit orders: the certificate that a history of transactions satisfies an isolation level.

use crate::verdicts::anomaly::Variant;

base::named_enum! {
    /// A visibility rule: which earlier transactions a transaction must see.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Rule {
        /// Sees all earlier transactions.
        Serial => "serial",
        /// Sees transactions committed before it started; concurrent writes to its keys conflict.
        Snapshot => "snapshot",
        /// Sees transactions committed before it started.
        Prefix => "prefix",
        /// The transitive closure of its wr, ww and session predecessors.
        Parallel => "parallel",
        /// Like `Parallel`, but without internal consistency.
        Consistent => "consistent",
        /// An update sees all earlier updates. A read-only transaction sees the updates that must
        /// precede one that it read from.
        Updates => "updates",
        /// The transitive closure of its wr and session predecessors.
        Causal => "causal",
        /// Its direct wr and session predecessors.
        Atomic => "atomic",
        /// Each statement sees a snapshot, and none sees an older one than the statement before it.
        Statements => "statements",
        /// Each statement sees the transitive closure of what was read or overwritten before it.
        MonotonicView => "monotonic-view",
        /// Each statement sees the transactions that earlier statements read from.
        MonotonicAtomic => "monotonic-atomic",
        /// Any committed version, but a write must replace the version that was read.
        Cursor => "cursor",
        /// Any version that was committed.
        Committed => "committed",
        /// Any version that was written.
        Written => "written",
    }
    with all_array, find
}

impl Rule {
    /// Whether the order consists of starts (`2 t`) and commits (`2 t + 1`) of transactions `t`.
    pub fn is_split(self) -> bool {
        matches!(self, Rule::Snapshot | Rule::Prefix)
    }

    /// Whether the rule requires internal consistency: own writes are seen last, and reads repeat.
    #[inline]
    pub fn is_strict(self) -> bool {
        self <= Rule::Parallel || matches!(self, Rule::Causal | Rule::Atomic)
    }
}

/// An order of all committed transactions, and the visibility rule that it is claimed to satisfy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commits {
    /// What each transaction sees.
    pub rule: Rule,
    /// Whether the order respects session order or real time.
    pub keep: Variant,
    /// Transactions; or their starts and commits, if the rule [splits](Rule::is_split) them.
    pub order: Vec<u32>,
}
