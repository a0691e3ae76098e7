//! The anomalies of transactions, under their usual names (Adya 1999; Kingsbury & Alvaro 2020).

use crate::verdicts::{Edge, EdgeKind};

base::named_enum! {
    /// The kind of an anomaly.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[repr(u8)]
    pub enum Class {
        /// A read saw a value that nobody wrote.
        GarbageRead => "garbage-read",
        /// A list holds an element twice.
        DuplicateElements => "duplicate-elements",
        /// Two reads of a list are not prefixes of each other, or contradict program order.
        IncompatibleOrder => "incompatible-order",
        /// The inferred version order of a key has a cycle.
        CyclicVersions => "cyclic-versions",
        /// A cycle of ww edges (dirty write).
        G0 => "G0",
        /// A read saw the write of a transaction that failed.
        G1a => "G1a",
        /// A read saw a write that its own transaction overwrote.
        G1b => "G1b",
        /// A cycle of ww and wr edges (circular information flow).
        G1c => "G1c",
        /// A committed write followed the write of a transaction that failed.
        DirtyUpdate => "dirty-update",
        /// A transaction read its own write before it made it.
        FutureRead => "future-read",
        /// A transaction did not read its own latest write of a register.
        OwnWriteMissed => "own-write-missed",
        /// A transaction's read contradicts what it had read or written before.
        Internal => "internal",
        /// A transaction saw a write of T, and later missed another write of T (OTV).
        VanishedTransaction => "vanished-transaction",
        /// A transaction saw one write of another and missed an earlier or simultaneous one.
        FracturedRead => "fractured-read",
        /// A read missed a write that causally preceded it.
        StaleCausal => "causal-violation",
        /// Two transactions read the same version and both replaced it.
        LostUpdate => "lost-update",
        /// A transaction missed a write on which one of its earlier reads or writes depended.
        GMonotonic => "G-monotonic",
        /// The reads of a transaction do not come from a monotonic sequence of database states.
        GMsr => "G-MSR",
        /// A cycle with one anti-dependency (read skew).
        GSingle => "G-single",
        /// A cycle in which every anti-dependency follows a wr or session edge: some transaction
        /// did not read a prefix of the commit order.
        PrefixCycle => "prefix-violation",
        /// A cycle with several anti-dependencies, no two of them adjacent (long fork).
        GNonadjacent => "G-nonadjacent",
        /// A cycle with anti-dependencies and at most one transaction that only reads.
        GUpdate => "G-update",
        /// A cycle with adjacent anti-dependencies (write skew).
        G2Item => "G2-item",
    }
    with all_array, find
}

impl Class {
    /// The common name, such as "write skew". Only the plain variant has one.
    pub fn in_plain_words(self, variant: Variant) -> Option<&'static str> {
        match self {
            _ if variant != Variant::Plain => None,
            Class::G0 => Some("dirty write"),
            Class::GSingle => Some("read skew"),
            Class::GNonadjacent => Some("long fork"),
            Class::G2Item => Some("write skew"),
            _ => None,
        }
    }

    /// Whether this class is a special case of another, used only to decide one level.
    pub fn is_aspect(self) -> bool {
        matches!(self, Class::VanishedTransaction | Class::GMonotonic | Class::GMsr | Class::GUpdate)
    }
}

/// The edges that a dependency graph has besides the data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Variant {
    /// None.
    Plain,
    /// Session order: the order of each process.
    Process,
    /// Real-time order, which contains session order.
    Realtime,
}

impl Variant {
    /// All, weakest first.
    pub const ALL: [Variant; 3] = [Variant::Plain, Variant::Process, Variant::Realtime];

    /// Whether this variant's graph has such edges.
    #[inline]
    pub fn has(self, kind: EdgeKind) -> bool {
        match kind {
            EdgeKind::So => self >= Variant::Process,
            EdgeKind::Rt => self == Variant::Realtime,
            _ => true,
        }
    }

    fn suffix(self) -> &'static str {
        ["", "-process", "-realtime"][self as usize]
    }
}

/// One anomaly and its witness.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnAnomaly {
    /// Its kind.
    pub class: Class,
    /// The graph in which it was found.
    pub variant: Variant,
    /// The explanation, in sentences.
    pub story: Vec<String>,
    /// The transactions of the witness: first those of a cycle, in its order.
    pub transactions: Vec<u32>,
    /// The edges of the cycle; empty if the anomaly is not a cycle.
    pub cycle: Vec<Edge>,
}

impl TxnAnomaly {
    /// The name as Elle writes it: `G-single-realtime`.
    pub fn name(&self) -> String {
        format!("{}{}", self.class.name(), self.variant.suffix())
    }
}

/// A bit set of (class, variant) pairs.
pub type Classes = u128;

/// The bit of one class in one variant.
pub fn class_bit(class: Class, variant: Variant) -> Classes {
    1 << (class as u32 * 3 + variant as u32)
}
