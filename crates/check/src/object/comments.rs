//! Checks Jepsen's comments workload: a read that sees a row must see every row that was
//! acknowledged before that one was inserted. `O(n log n)` over all elements read.
//!
//! Strict serializability guarantees this. Serializability alone does not, nor does ordering
//! transactions by unsynchronised clocks (CockroachDB's "causal reverse").

use std::collections::BTreeMap;

use history::object::{NOTHING, ObjectAction};
use history::verdicts::AnomalyType;
use history::verdicts::sort::sort_by_key;

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// Rows that are seen in the order in which they were acknowledged (Jepsen's comments).
pub const COMMENTS: Object = Object {
    name: "comments",
    summary: "a read that sees a row sees every row that was acknowledged before that one was inserted",
    exactness: Exactness::Conditions,
    decide: |history, options| each_key(history, options, &check_key),
};

fn check_key(part: KeyHistory<'_>) -> Findings {
    let history = part.history;
    let mut findings = Findings::default();
    // A row that was read counts as inserted, even if its insert reported failure.
    let inserts = |i: &usize| history.calls[*i].action == ObjectAction::Add && history.calls[*i].argument != NOTHING;
    let insertions: Vec<usize> = part.indices.iter().map(|&i| i as usize).filter(inserts).collect();
    // For a row inserted twice, the earlier insertion counts, because it may be the one seen.
    let mut first_insert: BTreeMap<i64, usize> = BTreeMap::new();
    for &i in &insertions {
        first_insert.entry(history.calls[i].argument).or_insert(i);
    }
    let mut acknowledged: Vec<usize> = insertions.into_iter().filter(|&i| history.calls[i].is_ok()).collect();
    sort_by_key(&mut acknowledged, |&i| history.calls[i].completed);
    for (read, call) in part.succeeded(ObjectAction::Read) {
        let mut seen: Vec<i64> = history.list(call).to_vec();
        seen.sort_unstable();
        let latest = seen.iter().filter_map(|row| first_insert.get(row)).max_by_key(|&&i| history.calls[i].invoked);
        let Some(&reply) = latest else { continue };
        let precedes = |i: &&usize| history.calls[**i].completed < history.calls[reply].invoked;
        let missed = |i: &&usize| seen.binary_search(&history.calls[**i].argument).is_err();
        let Some(&comment) = acknowledged.iter().take_while(precedes).find(missed) else { continue };
        let comment_row = history.calls[comment].argument;
        let reply_row = history.calls[reply].argument;
        let because = format!(
            "{comment_row} was acknowledged before {reply_row} was inserted, yet the read sees {reply_row} without {comment_row}"
        );
        findings.add(AnomalyType::EarlierRowUnseen, part.location(), because, [comment, reply, read]);
    }
    findings
}
