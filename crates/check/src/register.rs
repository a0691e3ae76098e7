//! Checks linearizability of key-value registers with compare-and-set, in linear time when the
//! values written to a key are unique.
//!
//! All operations that see one value form its *cluster*: the write, the reads, and the
//! compare-and-set that replaces it. Let `f` be the earliest completion in it and `s` the latest
//! invocation. If `f < s`, the register must hold the value from `f` to `s` (a *forward* zone);
//! otherwise it needs the value only at one instant between `s` and `f` (a *backward* zone). The
//! key is linearizable if and only if no read completes before its write is invoked, forward zones
//! do not overlap, and no backward zone lies inside a forward one (Gibbons & Korach, *Testing
//! Shared Memories*, SIAM J. Comput. 26, 1997).
//!
//! - A write with unknown outcome never completes. It took effect if its value was seen, and is
//!   left out otherwise.
//! - A successful compare-and-set links its cluster to that of the value it found. Linked clusters
//!   form a *chain*, which counts as one zone once its inner order is checked.
//! - A failed compare-and-set says only what the value was *not*. Each value gets an install time
//!   such that every failed compare-and-set can have seen another value. If no such times are
//!   found, or a value was written twice, the `exact` search decides within its budget.
//! - An operation that completes at the instant at which another is invoked is concurrent with it.
//!
//! # The map
//!
//! - `single_pass` is the fast path: it proves most valid histories without building zones.
//! - Otherwise `keys` partitions the keys among threads, and `decide` runs the stages `clusters`,
//!   `chains`, `zones`, `install_times` and `orders`.
//! - `suspects` collects the operations around a violation, and `witness` shrinks them.

mod chains;
mod clusters;
mod decide;
mod exact;
mod install_times;
mod keys;
mod orders;
mod single_pass;
mod suspects;
mod witness;
mod zones;

use std::collections::BTreeSet;

use crate::report::Report;
use history::verdicts::{Options, Verdict};
use history::{Columns, History};
use verifier::evidence::Evidence;

use clusters::greatest_dense;
use decide::{FailureKind, KeyFailure, Shard, Suspects, check_shard};
use keys::{DenseKeys, KeyPartition, in_parallel};

/// Checks linearizability key by key (it is a local property), on `options.threads` threads. Linear
/// in the history, except for keys that need the exact search.
pub fn linearizable(history: &History, options: &Options) -> Report {
    let Some(mut decided) = decide(&history.operations, options.anomalies.max(1), options) else {
        return Report::new("linearizable", Verdict::Valid, history.len());
    };
    let rejection = rejection(&history.operations, &decided, options);
    let order = options.certificate.then(|| {
        let mut orders = std::collections::BTreeMap::new();
        decided.iter_mut().for_each(|shard| orders.append(&mut shard.orders));
        orders.into_values().flatten().collect()
    });
    let mut failures: Vec<KeyFailure> = decided.into_iter().flat_map(|shard| shard.failures).collect();
    failures.sort_by_key(|failure| failure.key);
    let report = build_report(history, failures, order, options);
    match rejection {
        Some(rejection) => Report::new(report.model, Verdict::bug(rejection), report.operations),
        None => report,
    }
}

/// Whether a history is certainly linearizable; nothing is explained.
pub fn is_linearizable(history: &History, options: &Options) -> bool {
    let columns = &history.operations;
    let all_valid = |shards: &[Shard]| shards.iter().all(|shard| shard.failures.is_empty());
    decide(columns, 0, options)
        .is_none_or(|shards| all_valid(&shards) && rejection(columns, &shards, options).is_none())
}

/// The results per shard, with suspects for `max_explained` keys. `None`: the fast path proved all.
fn decide(columns: &Columns, max_explained: usize, options: &Options) -> Option<Vec<Shard>> {
    let keys = DenseKeys::from_columns(columns);
    let proven = match options {
        Options { certificate: true, .. } => false,
        // The verifier's own pass proves as much as the fast path, so only one of them runs.
        Options { recheck: true, .. } => verifier::values::refute(columns, None, evidence).is_none(),
        _ => single_pass::proves(columns, &keys, options.threads),
    };
    if proven {
        return None;
    }
    let greatest = greatest_dense(columns);
    Some(in_parallel(&keys.parts(options.threads), |part| {
        check_shard(columns, &keys, part, greatest, max_explained, options)
    }))
}

/// Decides a small history on one thread, without the single pass, and returns the proof.
fn evidence(columns: &Columns, budget: usize) -> Evidence {
    let keys = DenseKeys::from_columns(columns);
    let options = Options { budget, ..Options::default() };
    let all = KeyPartition { shard: 0, bits: 0 };
    collect_evidence(&[check_shard(columns, &keys, all, greatest_dense(columns), 0, &options)])
}

/// The keys of a small history that are not shown to be linearizable within `budget`.
fn undecided(columns: &Columns, budget: usize) -> BTreeSet<u32> {
    evidence(columns, budget).unproven
}

fn collect_evidence(shards: &[Shard]) -> Evidence {
    let mut evidence = Evidence::default();
    for shard in shards {
        evidence.orders.extend(shard.orders.iter().map(|(key, order)| (*key, order.clone())));
        evidence.since.extend(&shard.since);
        evidence.unproven.extend(shard.failures.iter().map(|failure| failure.key));
    }
    evidence
}

/// With [`Options::recheck`]: why the verifier rejects a `valid` verdict, if it does.
fn rejection(columns: &Columns, decided: &[Shard], options: &Options) -> Option<String> {
    let valid = decided.iter().all(|shard| shard.failures.is_empty());
    (options.recheck && valid).then(|| refute(columns, decided)).flatten()
}

fn refute(columns: &Columns, decided: &[Shard]) -> Option<String> {
    verifier::evidence::refute(columns, &collect_evidence(decided), evidence)
}

/// Builds the report. A witness that is not a violation by itself is a bug in assize, and makes its
/// key `unknown`.
fn build_report(history: &History, failures: Vec<KeyFailure>, order: Option<Vec<u32>>, options: &Options) -> Report {
    let mut verdict = Verdict::Valid;
    let mut anomalies = Vec::new();
    let mut broken = 0;
    let mut undecided = 0;
    for failure in failures {
        let outcome = match failure.what {
            FailureKind::Undecided(reason) => Err(Verdict::unknown(reason)),
            FailureKind::Broken(..) if anomalies.len() >= options.anomalies.max(1) => Ok(None),
            FailureKind::Broken(kind, Suspects::Named(suspects)) => {
                witness::confirm(history, kind, &suspects, &options.limit).map(Some)
            }
            FailureKind::Broken(..) => Err(Verdict::unknown("too many contradictions could not be confirmed")),
        };
        match outcome {
            Ok(anomaly) => {
                broken += 1;
                verdict = Verdict::Invalid;
                anomalies.extend(anomaly);
            }
            Err(mut unknown) => {
                undecided += 1;
                if let (Verdict::Unknown { reason, .. }, 1) = (&mut unknown, undecided) {
                    *reason = format!("key {}: {reason}", history.key_name(failure.key));
                    verdict = verdict.merge(unknown);
                }
            }
        }
    }
    if let (Verdict::Unknown { reason, .. }, true) = (&mut verdict, undecided > 1) {
        reason.push_str(&format!(" (and {} more keys)", undecided - 1));
    }
    let order = order.filter(|_| verdict == Verdict::Valid);
    Report { anomalies, broken, order, ..Report::new("linearizable", verdict, history.len()) }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed, Time};
    use history::History;
    use testkit::{Mix, random_history};

    use super::{DenseKeys, evidence, single_pass, undecided};
    use verifier::values;

    /// The two passes that look only at windows around failed compare-and-sets never contradict the
    /// full check, and prove nearly as many histories.
    #[test]
    fn windows_agree_with_the_whole_history() {
        let mut rng = Rng::new(Seed(5).derive("around"));
        let mix = Mix { operations: 60, keys: 2, unique: true, cas: 0.6, pending: 0.03, lies: 0.01 };
        let mut all = 0;
        let mut proven = 0;
        let mut refuted = 0;
        for round in 0..30_000 {
            let mix = [mix, Mix { keys: 1, ..mix }, Mix { cas: 0.4, lies: 0.02, ..mix }][round % 3];
            let length = rng.within(8..=90);
            let mut operations = random_history(&mut rng, Mix { operations: length, ..mix });
            // A coarse clock makes many events simultaneous.
            let coarse = [1, 1, 3, 8][round % 4];
            let rounded = |time: Time| Time(if time == Time::MAX { time.0 } else { time.0 / coarse * coarse });
            for operation in &mut operations {
                operation.sent = rounded(operation.sent);
                operation.done = rounded(operation.done);
            }
            let columns = History::from_operations(operations.iter().copied()).operations;
            let whole = undecided(&columns, 10_000).is_empty();
            let pass = single_pass::proves(&columns, &DenseKeys::from_columns(&columns), 1);
            let order = values::refute(&columns, None, evidence).is_none();
            assert!(whole || !pass && !order, "{pass} {order} {operations:#?}");
            all += u32::from(whole);
            proven += u32::from(pass);
            refuted += u32::from(whole && !order);
        }
        assert!(all < 29_000 && proven > all * 97 / 100 && refuted < all / 50, "{proven} and {refuted} of {all}");
    }
}
