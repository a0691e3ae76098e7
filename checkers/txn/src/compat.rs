//! The released names of items that have been renamed.

use check_report::Report;
use history::txn::Transactions;

use crate::facts::Facts;
use crate::solve::Data;
use crate::weak::Reads;
use crate::{Level, TxnAnomaly, TxnReport};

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
    pub use crate::solve::windows::repair as mend;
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
        Data::from_lists(transactions, facts)
    }
}

#[doc(hidden)]
impl Reads {
    pub fn of(&self, t: u32) -> &[(u32, u32)] {
        self.read_by(t)
    }
}
