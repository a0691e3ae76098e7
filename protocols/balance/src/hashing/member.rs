//! The members that own keys, and the hash that turns a key into the 64-bit word that schemes take.

use std::hash::Hasher;

use base::Fingerprint;

/// An owner of keys: a server, a shard or a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// A stable id, which must not depend on the other members.
    pub id: u64,
    /// Its share, relative to a member of weight 1. Keep it small: the cost of a scheme grows with
    /// it. 0 counts as 1.
    pub weight: u32,
}

impl Member {
    /// A member of weight 1.
    pub fn new(id: u64) -> Self {
        Member { id, weight: 1 }
    }

    /// The member of this name or address.
    pub fn named(name: &str) -> Self {
        Member::new(key(name.as_bytes()))
    }

    /// The same member with another weight.
    #[must_use]
    pub fn with_weight(self, weight: u32) -> Self {
        Member { weight, ..self }
    }

    /// The weight, with 0 counted as 1.
    pub(crate) fn effective_weight(self) -> u32 {
        self.weight.max(1)
    }
}

/// A key as the word that schemes take: the same on every machine. Keys that are numbers already
/// must be mixed too.
pub fn key(bytes: &[u8]) -> u64 {
    let mut hasher = Fingerprint::new();
    hasher.write(bytes);
    hasher.finish()
}
