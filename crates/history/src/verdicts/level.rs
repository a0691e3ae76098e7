//! The registry of isolation levels, and the anomalies that each one forbids.
//!
//! Every level is a set of forbidden anomalies, each in the plain, the process or the real-time
//! graph (Adya 1999; Cerone, Bernardi & Gotsman 2015; the model graph of Elle). A level that
//! forbids an anomaly in one variant forbids it in the weaker variants too.

use std::sync::LazyLock;

use crate::verdicts::{Class, Classes, Variant, class_bit};

/// An isolation level.
#[derive(PartialEq, Eq)]
pub struct Level {
    /// The usual name.
    pub name: &'static str,
    /// Other names, including those of levels that a client cannot distinguish from this one.
    pub aliases: &'static [&'static str],
    /// What it guarantees, in a sentence.
    pub summary: &'static str,
    /// The anomalies that it forbids, beside those of the levels it contains.
    pub forbids: &'static [(Class, Variant)],
    /// The levels that it contains directly.
    pub above: &'static [&'static str],
}

use Class::{
    CyclicVersions, DirtyUpdate, DuplicateElements, FracturedRead, FutureRead, G0, G1a, G1b, G1c, G2Item, GMonotonic,
    GMsr, GNonadjacent, GSingle, GUpdate, GarbageRead, IncompatibleOrder, Internal, LostUpdate, OwnWriteMissed,
    PrefixCycle, StaleCausal, VanishedTransaction,
};
use Variant::{Plain, Process, Realtime};

macro_rules! levels {
    ($($name:literal $([$($alias:literal),*])?: $summary:literal, [$($class:ident $variant:ident),*], above [$($above:literal),*];)+) => {
        /// Every level, weaker ones before those that contain them.
        pub static LEVELS: &[Level] = &[$(Level {
            name: $name, aliases: &[$($($alias),*)?], summary: $summary, forbids: &[$(($class, $variant)),*], above: &[$($above),*],
        },)+];

        /// The names and aliases of all levels. The default level comes first.
        pub static NAMES: &[&str] = &["strict-serializable", $($name, $($($alias,)*)?)+];
    };
}

levels! {
    "read-uncommitted" ["PL-1"]: "writes of transactions do not interleave",
        [GarbageRead Plain, DuplicateElements Plain, IncompatibleOrder Plain, CyclicVersions Plain, G0 Plain], above [];
    "read-committed" ["PL-2"]: "reads see committed, final writes, and no transactions see each other",
        [G1a Plain, G1b Plain, G1c Plain, DirtyUpdate Plain, FutureRead Plain, OwnWriteMissed Plain], above ["read-uncommitted"];
    "cursor-stability" ["PL-CS"]: "no update is lost", [LostUpdate Plain], above ["read-committed"];
    "monotonic-atomic-view" ["MAV"]: "once one write of another transaction was seen, all of its writes are",
        [VanishedTransaction Plain], above ["read-committed"];
    "monotonic-view" ["PL-2L"]: "once something was seen, everything that it depended on is", [GMonotonic Plain],
        above ["monotonic-atomic-view"];
    "monotonic-snapshot-read" ["PL-MSR"]: "every statement reads one state of the database, none an older one than the statement before",
        [GMsr Plain], above ["monotonic-atomic-view"];
    "consistent-view" ["PL-2+", "forward-consistent-view", "PL-FCV"]: "every transaction reads one consistent state", [GSingle Plain],
        above ["cursor-stability", "monotonic-view"];
    "read-atomic": "of another transaction's writes, all are seen or none",
        [Internal Plain, FracturedRead Plain], above ["monotonic-atomic-view"];
    "update-atomic" ["ROLA"]: "read atomic, and no update is lost", [], above ["read-atomic", "cursor-stability"];
    "strong-session-read-uncommitted" ["strong-session-PL-1"]: "read uncommitted, in the order of each process", [G0 Process],
        above ["read-uncommitted"];
    "strong-session-read-committed" ["strong-session-PL-2"]: "read committed, in the order of each process", [G1c Process],
        above ["read-committed", "strong-session-read-uncommitted"];
    "strong-session-monotonic-atomic-view" ["strong-session-MAV"]: "monotonic atomic view, in the order of each process",
        [VanishedTransaction Process], above ["monotonic-atomic-view", "strong-session-read-committed"];
    "strong-session-read-atomic": "read atomic, and what the process had written before is seen", [FracturedRead Process],
        above ["read-atomic", "strong-session-monotonic-atomic-view"];
    "causal" ["causal-cerone"]: "what is seen includes everything that caused it, the process's own past too",
        [StaleCausal Process], above ["strong-session-read-atomic"];
    "strong-session-consistent-view": "consistent view, in the order of each process", [GSingle Process],
        above ["consistent-view", "strong-session-monotonic-atomic-view"];
    "prefix" ["prefix-consistency"]: "every transaction reads a prefix of one order of all commits, its process's past included",
        [PrefixCycle Process], above ["causal", "monotonic-snapshot-read"];
    "parallel-snapshot-isolation" ["PSI"]: "causal, and of two concurrent transactions that write to the same key one aborts",
        [], above ["causal", "strong-session-consistent-view", "update-atomic"];
    "snapshot-isolation" ["PL-SI", "SI"]: "reads come from one snapshot, and of two concurrent writers to the same key one aborts",
        [StaleCausal Plain, GNonadjacent Plain], above ["consistent-view", "monotonic-snapshot-read", "update-atomic"];
    "repeatable-read" ["PL-2.99"]: "what was read does not change before the end of the transaction", [G2Item Plain, GNonadjacent Plain],
        above ["consistent-view"];
    "update-serializable" ["PL-3U"]: "transactions that write are serializable, and so is each of the others with these alone",
        [GUpdate Plain], above ["consistent-view"];
    "serializable" ["PL-3", "conflict-serializable", "view-serializable", "1SR"]: "as if transactions had run one after another", [],
        above ["repeatable-read", "snapshot-isolation", "update-serializable"];
    "strong-session-snapshot-isolation": "snapshot isolation that includes what the process did before",
        [GNonadjacent Process],
        above ["snapshot-isolation", "prefix", "parallel-snapshot-isolation"];
    "strong-session-serializable" ["session-serializable"]: "serializable, in the order of each process", [G2Item Process],
        above ["serializable", "strong-session-snapshot-isolation"];
    "strong-read-uncommitted" ["strong-PL-1"]: "read uncommitted, in real time", [G0 Realtime],
        above ["strong-session-read-uncommitted"];
    "strong-read-committed" ["strong-PL-2"]: "read committed, in real time", [G1c Realtime],
        above ["strong-session-read-committed", "strong-read-uncommitted"];
    "strong-consistent-view": "consistent view, in real time", [GSingle Realtime],
        above ["strong-session-consistent-view", "strong-read-committed"];
    "strong-snapshot-isolation": "snapshot isolation that includes everything committed before the transaction began",
        [GNonadjacent Realtime], above ["strong-session-snapshot-isolation", "strong-consistent-view"];
    "strict-serializable" ["PL-SS", "strong-serializable"]: "as if transactions had run one after another, each at an instant of its interval",
        [G2Item Realtime], above ["strong-session-serializable", "strong-snapshot-isolation"];
}

/// Some tools include session order in all their levels; this maps their names to ours. Their read
/// committed also forbids the reads of a transaction to go back in time.
const SESSION_LEVEL_NAMES: [(&str, &str); 7] = [
    ("read-uncommitted", "strong-session-read-uncommitted"),
    ("read-committed", "strong-session-monotonic-atomic-view"),
    ("monotonic-atomic-view", "strong-session-monotonic-atomic-view"),
    ("read-atomic", "strong-session-read-atomic"),
    ("consistent-view", "strong-session-consistent-view"),
    ("snapshot-isolation", "strong-session-snapshot-isolation"),
    ("serializable", "strong-session-serializable"),
];

/// Our name for the level `name` of a tool whose levels all include session order.
pub fn with_sessions(name: &'static str) -> &'static str {
    let level = Level::find(name).map_or(name, |level| level.name);
    SESSION_LEVEL_NAMES.iter().find(|(theirs, _)| *theirs == level).map_or(name, |(_, ours)| *ours)
}

/// The inverse of [`with_sessions`]: the tool's name for one of our levels, if it differs.
pub fn tool_name(name: &str) -> Option<&'static str> {
    SESSION_LEVEL_NAMES.iter().find(|(_, ours)| *ours == name).map(|(theirs, _)| *theirs)
}

impl std::fmt::Debug for Level {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl Level {
    /// The level with this name or alias, ignoring case.
    pub fn find(name: &str) -> Option<&'static Level> {
        let is_match = |candidate: &&str| candidate.eq_ignore_ascii_case(name);
        LEVELS.iter().find(|level| is_match(&level.name) || level.aliases.iter().any(is_match))
    }

    /// Whether every history of this level is one of `other` too.
    pub fn contains(&self, other: &Level) -> bool {
        self.with_weaker().any(|level| level == other)
    }

    /// The strongest order that the level requires: none, session order or real time.
    pub fn variant(&self) -> Variant {
        self.with_weaker().flat_map(|level| level.forbids).map(|(_, variant)| *variant).max().unwrap_or(Plain)
    }

    /// The set of all anomalies that violate this level.
    pub fn forbidden(&'static self) -> Classes {
        static ALL: LazyLock<Vec<Classes>> = LazyLock::new(|| LEVELS.iter().map(forbidden).collect());
        let index = LEVELS.iter().position(|level| std::ptr::eq(level, self));
        index.map_or(Classes::MAX, |index| ALL[index])
    }

    /// Whether an anomaly breaks this level.
    pub fn forbids(&self, class: Class, variant: Variant) -> bool {
        self.with_weaker().flat_map(|level| level.forbids).any(|(c, v)| *c == class && variant <= *v)
    }

    /// This level and all that it contains, each once.
    fn with_weaker(&self) -> impl Iterator<Item = &Level> {
        static WEAKER: LazyLock<Vec<u64>> = LazyLock::new(|| LEVELS.iter().map(weaker).collect());
        let index = LEVELS.iter().position(|level| std::ptr::eq(level, self));
        let bits = index.map_or_else(|| weaker(self), |index| WEAKER[index]);
        let others = LEVELS.iter().enumerate().filter(move |(index, _)| bits >> index & 1 == 1);
        std::iter::once(self).chain(others.map(|(_, level)| level))
    }
}

/// The other levels that a level contains, as bits by their index in [`LEVELS`].
fn weaker(level: &Level) -> u64 {
    let direct = level.above.iter().filter_map(|name| Level::find(name));
    let indices = direct.filter_map(|direct| LEVELS.iter().position(|level| std::ptr::eq(level, direct)));
    indices.fold(0, |bits, index| bits | 1 << index | weaker(&LEVELS[index]))
}

fn forbidden(level: &Level) -> Classes {
    let all = Class::ALL.iter().flat_map(|class| Variant::ALL.iter().map(move |variant| (*class, *variant)));
    let broken = all.filter(|(class, variant)| level.forbids(*class, *variant));
    broken.fold(0, |all, (class, variant)| all | class_bit(class, variant))
}
