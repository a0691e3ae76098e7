//! Checks a replicated grow-only set (Maelstrom's `broadcast` and `g-set`). `O(n log n)` over all
//! elements read.
//!
//! Reads may lag, but a process's last read after all additions have ended must contain every
//! acknowledged element and agree with the others. No element is seen before it is added.

use std::collections::{BTreeMap, BTreeSet};

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyType, Options};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A growing set that converges.
pub const BROADCAST: Object = Object {
    name: "broadcast",
    summary: "nothing is seen before it is added, and once additions have ended every process's last read sees all that was acknowledged, the same as the others",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let adds = additions(part);
    let last_add_completed = part.succeeded(ObjectAction::Add).map(|(_, call)| call.completed).max().unwrap_or(0);
    let mut last_reads = BTreeMap::<u32, usize>::new();
    let mut first_adds = BTreeMap::new();
    for (i, call) in part.possible(ObjectAction::Add) {
        first_adds.entry(call.argument).or_insert(i);
    }
    for (i, call) in part.succeeded(ObjectAction::Read) {
        check_premature_elements(part, &first_adds, i, &mut findings);
        if call.invoked >= last_add_completed {
            last_reads.insert(call.process, i);
        }
    }
    if last_reads.is_empty() {
        if findings.is_empty() && !adds.is_empty() {
            findings.undecided(format!("nobody read after the last addition, {}", part.location()));
        }
        return findings;
    }
    for &read in last_reads.values() {
        let seen: BTreeSet<i64> = part.history.list(&part.history.calls[read]).iter().copied().collect();
        let is_lost = |element: &i64, add: usize| part.history.calls[add].is_ok() && !seen.contains(element);
        for (element, &add) in adds.iter().filter(|(element, add)| is_lost(element, **add)) {
            let because = format!("{element} was acknowledged, but a last read does not see it");
            findings.add(AnomalyType::LostElement, part.location(), because, [add, read]);
        }
    }
    if findings.is_empty() {
        check_agreement(part, last_reads.into_values().collect(), &mut findings);
    }
    findings
}

/// The addition of each element: the first acknowledged one, else the first possible one.
fn additions(part: KeyHistory<'_>) -> BTreeMap<i64, usize> {
    let mut adds: BTreeMap<i64, usize> = BTreeMap::new();
    for (i, call) in part.possible(ObjectAction::Add) {
        let chosen = adds.entry(call.argument).or_insert(i);
        if call.is_ok() && !part.history.calls[*chosen].is_ok() {
            *chosen = i;
        }
    }
    adds
}

/// `adds` has the first possible addition of each element.
fn check_premature_elements(part: KeyHistory<'_>, adds: &BTreeMap<i64, usize>, read: usize, findings: &mut Findings) {
    let call = &part.history.calls[read];
    for element in part.history.list(call).iter().filter(|element| **element != NOTHING) {
        match adds.get(element) {
            Some(&add) if part.history.calls[add].invoked <= call.completed => {}
            None => {
                let because = format!("{element} was seen, but nobody tried to add it");
                findings.add(AnomalyType::PhantomElement, part.location(), because, [read]);
            }
            Some(&add) => {
                let because = format!("{element} was seen before anybody began to add it");
                findings.add(AnomalyType::ElementFromTheFuture, part.location(), because, [add, read]);
            }
        }
    }
}

/// Reports last reads that differ in elements which were never acknowledged.
fn check_agreement(part: KeyHistory<'_>, reads: Vec<usize>, findings: &mut Findings) {
    let sorted = |read: usize| {
        let mut seen = part.history.list(&part.history.calls[read]).to_vec();
        seen.retain(|element| *element != NOTHING);
        seen.sort_unstable();
        seen.dedup();
        seen
    };
    let first = reads[0];
    let expected = sorted(reads[0]);
    if let Some(&other) = reads[1..].iter().find(|read| sorted(**read) != expected) {
        let because = "the last reads of two processes do not see the same".to_string();
        findings.add(AnomalyType::NoConvergence, part.location(), because, [first, other]);
    }
}
