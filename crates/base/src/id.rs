//! The ids of nodes and of client processes.

use std::fmt;
use std::str::FromStr;

use crate::Problem;
use crate::naming;

/// One server of the system under test. Counts from 0, and is displayed as `n1`, `n2`, ... or by
/// its [custom name](crate::NodeNames).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u16);

impl NodeId {
    /// The node's index in arrays of nodes.
    pub fn index(self) -> usize {
        self.0 as usize
    }

    /// The first `count` nodes.
    pub fn all(count: usize) -> impl Iterator<Item = NodeId> {
        (0..count).map(|i| NodeId(i as u16))
    }

    /// The links between `count` nodes: every ordered pair of two different ones.
    pub fn pairs(count: usize) -> impl Iterator<Item = (NodeId, NodeId)> {
        Self::all(count).flat_map(move |from| Self::all(count).filter(move |to| *to != from).map(move |to| (from, to)))
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        naming::with_name(self.index(), |name| match name {
            Some(name) => f.write_str(name),
            None => write!(f, "n{}", u32::from(self.0) + 1),
        })
    }
}

impl FromStr for NodeId {
    type Err = Problem;

    /// Parses `n3` (or `3`), counting from 1, or a custom name.
    fn from_str(text: &str) -> Result<Self, Problem> {
        if let Some(found) = naming::find(text) {
            return found;
        }
        let digits = text.strip_prefix('n').unwrap_or(text);
        match digits.parse::<u16>() {
            Ok(number) if number >= 1 => Ok(NodeId(number - 1)),
            _ => Err(Problem::new(format!("`{text}` is not a node"), "nodes are `n1`, `n2`, ...")),
        }
    }
}

/// A logical client: at most one operation at a time. After an unknown outcome it goes on under a
/// new id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId(pub u32);

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.0)
    }
}
