//! Checks for long forks: two reads that see two writes in opposite orders. Parallel snapshot
//! isolation allows them and snapshot isolation does not. Each key is written once. `O(n log n)`: the
//! reads of a group of keys, sorted by how much they see, must each see all of the one before.

use std::collections::BTreeMap;

use history::object::{NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyLocation, AnomalyType, Options};

use super::{Exactness, Findings, Object};

/// No long fork (Jepsen's rules).
pub const LONG_FORK: Object = Object {
    name: "long-fork",
    summary: "of two reads of the same keys, each written once, one sees all that the other sees",
    exactness: Exactness::Exact,
    decide,
};

fn decide(history: &Objects, _options: &Options) -> Findings {
    let mut groups: BTreeMap<Vec<i64>, Vec<(Vec<bool>, usize)>> = BTreeMap::new();
    for (i, call) in history.calls.iter().enumerate() {
        let list = history.list(call);
        let reads_only = !list.is_empty() && list.chunks_exact(3).all(|part| part[0] == 0);
        if call.action != ObjectAction::Transact || !call.is_ok() || !reads_only {
            continue;
        }
        let mut seen: Vec<(i64, bool)> = list.chunks_exact(3).map(|part| (part[1], part[2] != NOTHING)).collect();
        seen.sort_unstable();
        let (keys, seen): (Vec<i64>, Vec<bool>) = seen.into_iter().unzip();
        groups.entry(keys).or_default().push((seen, i));
    }
    let mut findings = Findings::default();
    for (keys, mut reads) in groups {
        reads.sort_by_cached_key(|(seen, _)| (seen.iter().filter(|seen| **seen).count(), seen.clone()));
        for ((a, i), (b, j)) in reads.iter().zip(&reads[1..]) {
            let only_in = |x: &[bool], y: &[bool]| x.iter().zip(y).position(|(x, y)| *x && !*y);
            if let (Some(one), Some(other)) = (only_in(a, b), only_in(b, a)) {
                let one = keys[one];
                let other = keys[other];
                let because = format!("one read saw key {one} and not key {other}, the other the opposite");
                findings.add(
                    AnomalyType::LongFork,
                    AnomalyLocation::Other(format!("keys {one} and {other}")),
                    because,
                    [*i, *j],
                );
            }
        }
    }
    findings
}
