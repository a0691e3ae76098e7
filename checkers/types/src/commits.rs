//! Commit orders: the certificate that a history of transactions satisfies an isolation level.

use crate::anomaly::Variant;

/// A visibility rule: which earlier transactions a transaction must see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// All of them.
    Serial,
    /// Those that committed before it started; nobody else writes to its keys until it commits.
    Snapshot,
    /// Those that committed before it started.
    Prefix,
    /// The transitive closure of its wr, ww and session predecessors.
    Parallel,
    /// Like `Parallel`, but without internal consistency.
    Consistent,
    /// An update sees all earlier updates. A read-only transaction sees the updates that must
    /// precede one that it read from.
    Updates,
    /// The transitive closure of its wr and session predecessors.
    Causal,
    /// Its direct wr and session predecessors.
    Atomic,
    /// Each statement sees a snapshot, and none sees an older one than the statement before it.
    Statements,
    /// Each statement sees the transitive closure of what was read or overwritten before it.
    MonotonicView,
    /// Each statement sees the transactions that earlier statements read from.
    MonotonicAtomic,
    /// Any committed version, but a write must replace the version that was read.
    Cursor,
    /// Any version that was committed.
    Committed,
    /// Any version that was written.
    Written,
}

impl Rule {
    /// Every rule.
    pub const ALL: [Rule; 14] = [
        Rule::Serial,
        Rule::Snapshot,
        Rule::Prefix,
        Rule::Parallel,
        Rule::Consistent,
        Rule::Updates,
        Rule::Causal,
        Rule::Atomic,
        Rule::Statements,
        Rule::MonotonicView,
        Rule::MonotonicAtomic,
        Rule::Cursor,
        Rule::Committed,
        Rule::Written,
    ];

    /// The name in a certificate file.
    pub fn name(self) -> &'static str {
        match self {
            Rule::Serial => "serial",
            Rule::Snapshot => "snapshot",
            Rule::Prefix => "prefix",
            Rule::Parallel => "parallel",
            Rule::Consistent => "consistent",
            Rule::Updates => "updates",
            Rule::Causal => "causal",
            Rule::Atomic => "atomic",
            Rule::Statements => "statements",
            Rule::MonotonicView => "monotonic-view",
            Rule::MonotonicAtomic => "monotonic-atomic",
            Rule::Cursor => "cursor",
            Rule::Committed => "committed",
            Rule::Written => "written",
        }
    }

    /// The rule of this name.
    pub fn find(name: &str) -> Option<Rule> {
        Self::ALL.into_iter().find(|rule| rule.name() == name)
    }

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
