//! Transaction ids, the ages that wound-wait compares, and commit decisions.

use std::fmt;

use base::NodeId;
use proto::DecodeError;
use proto::codec::{Reader, put};

/// Low bits of a sequence number that count the transactions of one life.
const COUNT_BITS: u32 = 40;

/// One attempt to do a transaction. Never used twice: the sequence begins with the number of the
/// coordinator's life, which is durable before the first transaction of that life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxnId {
    /// Its coordinator.
    pub node: NodeId,
    /// Grows with every transaction of the coordinator, over all of its lives.
    pub sequence: u64,
}

impl TxnId {
    /// The sequence number before the first of a life.
    pub(crate) fn first_of_life(life: u64) -> u64 {
        life << COUNT_BITS
    }

    pub(crate) fn encode(self, buffer: &mut Vec<u8>) {
        put(buffer, &[u64::from(self.node.0), self.sequence]);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(TxnId { node: NodeId(reader.small("node")?), sequence: reader.number()? })
    }
}

/// `n2.3.17`: the 17th transaction of the third life of n2.
impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.sequence & ((1 << COUNT_BITS) - 1);
        write!(f, "{}.{}.{count}", self.node, self.sequence >> COUNT_BITS)
    }
}

/// When a transaction was first tried: the smaller, the older. It keeps its age when it is tried
/// again, so that it is the oldest one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Age {
    /// The coordinator's logical clock (Lamport 1978).
    pub stamp: u64,
    /// Tells apart what began at the same time.
    pub node: NodeId,
    /// Likewise.
    pub count: u64,
}

impl Age {
    pub(crate) fn encode(self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.stamp, u64::from(self.node.0), self.count]);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Age { stamp: reader.number()?, node: NodeId(reader.small("node")?), count: reader.number()? })
    }
}

/// What became of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Decision {
    /// It happened, at this logical time: not before any participant voted for it.
    Commit(u64),
    /// It did not happen.
    Abort,
}

impl Decision {
    /// Whether it happened.
    pub fn is_commit(self) -> bool {
        matches!(self, Decision::Commit(_))
    }

    pub(crate) fn encode(self, buffer: &mut Vec<u8>) {
        match self {
            Decision::Abort => put(buffer, &[0]),
            Decision::Commit(at) => put(buffer, &[1, at]),
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(if reader.flag()? { Decision::Commit(reader.number()?) } else { Decision::Abort })
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_commit() { "commit" } else { "abort" })
    }
}
