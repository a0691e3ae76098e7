//! Commit orders: the certificate that a history of transactions satisfies an isolation level.

use crate::anomaly::Variant;

/// What a transaction sees of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// All of them.
    Serial,
    /// Those that committed before it started; nobody else writes to its keys until it commits.
    Snapshot,
    /// Those that committed before it started.
    Prefix,
    /// What it read from, followed or replaced, and all that these saw, followed or replaced.
    Parallel,
    /// The same, but it need not agree with itself.
    Consistent,
    /// If it writes, all that write; else what must come before anything that it read from, among
    /// those that write.
    Updates,
    /// What it read from and followed in its process, and all that these did.
    Causal,
    /// What it read from, and what it followed in its process.
    Atomic,
    /// At each statement all that had committed at some instant, not before that of the statement
    /// before.
    Statements,
    /// At each statement what it had seen or replaced until then, and all that these had.
    MonotonicView,
    /// At each statement the writers that it had read from before.
    MonotonicAtomic,
    /// Any version that was committed, but it replaces the one that it read.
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

    /// Its name in a file.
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

    /// Whether its order is one of starts (`2 t`) and commits (`2 t + 1`).
    pub fn is_split(self) -> bool {
        matches!(self, Rule::Snapshot | Rule::Prefix)
    }

    /// Whether a transaction must see its own writes behind those of others, and a version again
    /// once it has read it.
    pub fn is_strict(self) -> bool {
        self <= Rule::Parallel || matches!(self, Rule::Causal | Rule::Atomic)
    }
}

/// An order of all transactions that happened, and what it is said to explain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commits {
    /// What each transaction sees.
    pub rule: Rule,
    /// Which order of transactions it keeps, beside their data.
    pub keep: Variant,
    /// Transactions; or their starts and commits, if the rule [splits](Rule::is_split) them.
    pub order: Vec<u32>,
}
