//! Defines, for each level, the graph that must be acyclic.
//!
//! - *Serial*: a node per transaction, with all dependencies (Papadimitriou 1979; Adya 1999).
//! - *Snapshot*: nodes `s` (start) and `c` (commit). ww, wr, session and real-time edges go
//!   `c -> s`, and rw edges `s -> c`. Its cycles are those without adjacent anti-dependencies,
//!   which snapshot isolation forbids (Cerone, Bernardi & Gotsman 2015, theorem 4.1).
//! - *Prefix*: the same, but ww edges go `c -> c` (Biswas & Enea 2019, axiom Prefix).
//! - *Parallel*: a node per transaction and no rw edges; no transaction may read a version if a
//!   later one precedes it. This is parallel snapshot isolation, or Adya's consistent view.

use history::verdicts::{Class, Edge, EdgeKind, Rule};

/// The kind of graph that a level requires to be acyclic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    /// Serializability.
    Serial,
    /// Snapshot isolation.
    Snapshot,
    /// Prefix consistency.
    Prefix,
    /// Parallel snapshot isolation.
    Parallel,
}

impl Form {
    /// The anomaly of a history that has no such order under any version order.
    pub fn class(self) -> Class {
        match self {
            Form::Serial => Class::G2Item,
            Form::Snapshot => Class::GNonadjacent,
            Form::Prefix => Class::PrefixCycle,
            Form::Parallel => Class::GSingle,
        }
    }

    /// The visibility rule of such an order.
    pub fn rule(self) -> Rule {
        match self {
            Form::Serial => Rule::Serial,
            Form::Snapshot => Rule::Snapshot,
            Form::Prefix => Rule::Prefix,
            Form::Parallel => Rule::Parallel,
        }
    }

    /// Whether an order of this form is also one of `other`.
    pub fn contains(self, other: Form) -> bool {
        self == other || self == Form::Serial || self == Form::Snapshot && other != Form::Serial
    }

    /// Whether start and commit are two nodes.
    pub fn split(self) -> bool {
        matches!(self, Form::Snapshot | Form::Prefix)
    }

    /// Whether unread versions need no explicit order, because any commit order gives one.
    pub fn ignores_unread(self) -> bool {
        matches!(self, Form::Serial | Form::Prefix)
    }
}

/// The node numbering of a graph: the transactions' nodes, then the instants of real time.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The kind of graph.
    pub form: Form,
    /// The number of transactions.
    pub count: u32,
    /// The number of instants.
    pub instants: u32,
}

impl Layout {
    /// The number of nodes.
    pub fn nodes(&self) -> usize {
        (self.count * self.width() + self.instants) as usize
    }

    /// The number of nodes per transaction.
    pub fn width(&self) -> u32 {
        if self.form.split() { 2 } else { 1 }
    }

    /// The start node of a transaction.
    pub fn start(&self, t: u32) -> u32 {
        t * self.width()
    }

    /// The commit node of a transaction.
    pub fn commit(&self, t: u32) -> u32 {
        t * self.width() + self.width() - 1
    }

    /// The node of `t` that the commit of an earlier version of the same key must precede.
    pub fn head(&self, t: u32) -> u32 {
        if self.form == Form::Prefix { self.commit(t) } else { self.start(t) }
    }

    /// The transaction of a node; `None` for an instant.
    pub fn transaction(&self, node: u32) -> Option<u32> {
        let t = node / self.width();
        (t < self.count).then_some(t)
    }

    /// The source and target node of an edge.
    pub fn ends(&self, edge: &Edge) -> (u32, u32) {
        let node_of = |t: u32, node: fn(&Layout, u32) -> u32| {
            if t < self.count { node(self, t) } else { t - self.count + self.count * self.width() }
        };
        match edge.kind() {
            EdgeKind::Ww => (self.commit(edge.from), self.head(edge.to)),
            EdgeKind::Rw => (self.start(edge.from), self.commit(edge.to)),
            _ => (node_of(edge.from, Layout::commit), node_of(edge.to, Layout::start)),
        }
    }

    /// Whether the graph includes edges of this kind.
    pub fn has(&self, edge: &Edge) -> bool {
        self.form != Form::Parallel || edge.kind() != EdgeKind::Rw
    }
}
