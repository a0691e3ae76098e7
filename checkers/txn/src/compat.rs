//! The released names of items that have been renamed.

use check_report::Report;
use history::txn::Transactions;

use crate::facts::Facts;
use crate::graph::Adjacency;
use crate::solve::Data;
use crate::solve::acyclic::Acyclic;
use crate::solve::clocks::Clocks;
use crate::solve::saturate::Graph;
use crate::weak::Reads;
use crate::{Edge, Level, TxnAnomaly, TxnReport};

pub(crate) mod solve {
    pub use crate::solve::{SolveResults as Decided, explain as story};
}

pub(crate) mod explain {
    pub use crate::solve::explain::explain_no_order as story;
}

pub(crate) mod saturate {
    pub use crate::solve::saturate::Saturation as Saturated;
}

pub(crate) mod search {
    pub use crate::solve::search::SearchOutcome as Searched;
}

pub(crate) mod windows {
    pub use crate::solve::windows::{MAX_WINDOW as WIDEST, repair as mend};
}

pub(crate) mod greedy {
    pub use crate::solve::greedy::approximate_order as sketch;
}

pub(crate) mod weak {
    pub use crate::weak::commit_order as arrangement;
}

#[doc(hidden)]
impl Acyclic {
    pub fn place(&self, node: u32) -> u32 {
        self.position(node)
    }
}

#[doc(hidden)]
impl Clocks<'_> {
    pub fn news(&self, before: Option<&Clocks>, node: u32, chain: u32) -> bool {
        self.advanced_in_chain(before, node, chain)
    }
}

#[doc(hidden)]
impl Graph<'_> {
    pub fn suppose(&mut self, order: Edge) {
        self.assume(order);
    }

    pub fn places(&self, graph: &Adjacency) -> Vec<u32> {
        self.positions(graph)
    }
}

#[doc(hidden)]
impl TxnReport {
    pub fn answer(&self, transactions: &Transactions, level: &str) -> Report {
        self.report_for(transactions, level)
    }

    pub fn why(&self, level: &Level) -> Option<&TxnAnomaly> {
        self.first_violation(level)
    }
}

#[doc(hidden)]
impl Data {
    pub fn of_registers(facts: &Facts, reads: &Reads) -> Data {
        Data::from_registers(facts, reads)
    }

    pub fn of_lists(transactions: &Transactions, facts: &Facts) -> Data {
        Data::new(transactions, facts)
    }
}

#[doc(hidden)]
impl Reads {
    pub fn of(&self, t: u32) -> &[(u32, u32)] {
        self.read_by(t)
    }
}
