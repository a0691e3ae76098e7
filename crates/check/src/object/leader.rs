//! Checks election safety: no term has two leaders (Ongaro & Ousterhout, *In Search of an
//! Understandable Consensus Algorithm*, 2014, figure 3). `O(n log n)`. A node may still believe in
//! the leader of an old term.

use std::collections::BTreeMap;

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyType, Options};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// Leaders of terms.
pub const LEADER: Object = Object {
    name: "leader",
    summary: "no term has two leaders",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let mut terms: BTreeMap<i64, usize> = BTreeMap::new();
    let inspections = part.succeeded(ObjectAction::Inspect);
    for (i, call) in inspections.filter(|(_, call)| call.argument != NOTHING && call.result != NOTHING) {
        let first = *terms.entry(call.result).or_insert(i);
        let leader = part.history.calls[first].argument;
        if leader != call.argument {
            let because = format!("both {leader} and {} led term {}", call.argument, call.result);
            findings.add(AnomalyType::TwoLeaders, part.location(), because, [first, i]);
        }
    }
    findings
}
