//! Checks Jepsen's bank workload: transfers conserve money. `O(n)` over all balances read.
//!
//! Every read must have the total of the first complete read, and no missing or negative balance.

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyLocation, AnomalyType, Options};

use super::{Exactness, Findings, Object};

/// A bank (Jepsen's rules).
pub const BANK: Object = Object {
    name: "bank",
    summary: "every read of all accounts sees the same total, no balance missing, none below zero",
    exactness: Exactness::Conditions,
    decide,
};

fn decide(history: &Objects, _options: &Options) -> Findings {
    let mut findings = Findings::default();
    let mut baseline: Option<(usize, i128)> = None;
    for (i, call) in history.calls.iter().enumerate() {
        if call.action != ObjectAction::Read || !call.is_ok() {
            continue;
        }
        let mut total: i128 = 0;
        let mut complete = true;
        for account in history.list(call).chunks_exact(2) {
            match account[1] {
                NOTHING => {
                    complete = false;
                    let because = format!("account {} has no balance", account[0]);
                    findings.add(AnomalyType::MissingBalance, AnomalyLocation::WholeHistory, because, [i]);
                }
                balance if balance < 0 => {
                    let because = format!("account {} holds {balance}", account[0]);
                    findings.add(AnomalyType::NegativeBalance, AnomalyLocation::WholeHistory, because, [i]);
                }
                _ => {}
            }
            total += if account[1] == NOTHING { 0 } else { i128::from(account[1]) };
        }
        match baseline {
            _ if !complete => {}
            None => baseline = Some((i, total)),
            Some((other, expected)) if expected != total => {
                let because = format!("one read saw {expected} in all, the other {total}");
                findings.add(AnomalyType::WrongTotal, AnomalyLocation::WholeHistory, because, [other, i]);
            }
            Some(_) => {}
        }
    }
    findings
}
