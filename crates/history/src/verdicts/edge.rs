//! The edges of a transaction dependency graph: ww, wr, rw, session order and real time.

/// Why one transaction must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum EdgeKind {
    /// The second overwrote (appended after) what the first wrote.
    Ww = 0,
    /// The second read what the first wrote.
    Wr = 1,
    /// The second overwrote what the first had read.
    Rw = 2,
    /// Session order: one process ran the first, then the second.
    So = 3,
    /// The first had completed before the second was invoked.
    Rt = 4,
}

impl EdgeKind {
    /// The kind of this abbreviation.
    pub fn find(name: &str) -> Option<EdgeKind> {
        [EdgeKind::Ww, EdgeKind::Wr, EdgeKind::Rw, EdgeKind::So, EdgeKind::Rt]
            .into_iter()
            .find(|kind| kind.name() == name)
    }

    /// The usual abbreviation.
    pub fn name(self) -> &'static str {
        ["ww", "wr", "rw", "so", "rt"][self as usize]
    }
}

/// An edge of the dependency graph and the key that causes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge {
    /// The transaction that comes first.
    pub from: u32,
    /// The transaction that comes after it.
    pub to: u32,
    tag: u32,
}

impl Edge {
    /// An edge from `from` to `to`, caused by `key`.
    #[inline]
    pub fn new(kind: EdgeKind, from: u32, to: u32, key: u32) -> Edge {
        Edge { from, to, tag: (kind as u32) << 29 | key & 0x1fff_ffff }
    }

    /// The kind of dependency.
    #[inline]
    pub fn kind(self) -> EdgeKind {
        // A table lookup, because a branch on the kind would often be mispredicted.
        static KINDS: [EdgeKind; 5] = [EdgeKind::Ww, EdgeKind::Wr, EdgeKind::Rw, EdgeKind::So, EdgeKind::Rt];
        KINDS[(self.tag >> 29) as usize]
    }

    /// The key; meaningless for `so` and `rt`.
    #[inline]
    pub fn key(self) -> u32 {
        self.tag & 0x1fff_ffff
    }

    /// An edge of the same kind and key between other nodes.
    #[inline]
    pub fn between(self, from: u32, to: u32) -> Edge {
        Edge { from, to, tag: self.tag }
    }
}
