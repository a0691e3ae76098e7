//! Measures how stale reads were, in seconds and in versions, and checks bounded staleness.
//!
//! **Seconds** (Golab, Li & Shah, *Analyzing Consistency Properties for Fun and Profit*, PODC
//! 2011): the least Δ such that the history is linearizable when every read may be invoked Δ
//! earlier. With unique values, lengthening reads shrinks the zones of [`crate::register`], so
//! bisection finds the least Δ without a conflict, at `O(n log n)` per step and only on
//! non-linearizable keys. A compare-and-set counts as a read and a write.
//!
//! **Versions**: the most writes that a read certainly missed: each was invoked after an operation
//! on the read's value completed, and completed before the read was invoked. This is a lower bound
//! on k - 1 in k-atomicity.

use std::collections::BTreeMap;

use crate::report::{Anomaly, Report};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{AnomalyType, Bound, Options, Verdict};
use history::{Columns, Function, History, NIL, Outcome};
use verifier::staleness::{contradicts, missed_by, refute};

use super::counterexample::simple_anomaly;
use crate::consistency::model::Model;

/// Bounded staleness, within [`Options::staleness`]. `O(n log n)`; exact for unique values.
pub const BOUNDED_STALENESS: Model = Model {
    name: "bounded-staleness",
    summary: "no read is staler than `max-staleness`, nor behind by more than `max-versions`; without a bound, reports how stale they were",
    decide,
};

/// How stale the reads of a history were.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Staleness {
    /// The least Δ, ns; 0 if the history is linearizable.
    pub time_ns: u64,
    /// The most writes that a read certainly missed.
    pub versions: u64,
    /// The history indices of the operations that require this Δ.
    time_witness: Vec<u32>,
    /// The read that missed the most writes.
    most_stale_read: Option<u32>,
}

/// Measures the staleness of a history's reads. `O(n log n)`.
///
/// # Errors
/// If a value was written twice, read before it was written, or never written.
pub fn staleness(history: &History) -> Result<Staleness, String> {
    let columns = &history.operations;
    let mut worst = Staleness::default();
    let mut time_witness = None;
    let mut by_key: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    let answered = (0..columns.len()).filter(|i| columns.outcome[*i] == Outcome::Ok);
    answered.for_each(|i| by_key.entry(columns.key[i]).or_default().push(i));
    for (key, clusters) in clusters(history)? {
        if clusters.iter().any(|cluster| cluster.written > cluster.first) {
            return Err(format!("key {}: a value was read that nobody had begun to write", history.key_name(key)));
        }
        let Some(pair) = conflict(&clusters, 0) else { continue };
        let mut low = 0;
        let mut pair = pair;
        let mut high = clusters.iter().map(|c| c.read).max().unwrap_or(0);
        // Invariant: there is a conflict at `low`, and none at `high`.
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            match conflict(&clusters, middle) {
                Some(found) => (low, pair) = (middle, found),
                None => high = middle,
            }
        }
        if high > worst.time_ns {
            worst.time_ns = high;
            time_witness = Some((key, [clusters[pair.0], clusters[pair.1]]));
        }
        count_missed_writes(columns, &by_key[&key], &clusters, &mut worst);
    }
    worst.time_witness = time_witness.map_or(Vec::new(), |(key, pair)| witness(columns, key, &pair));
    Ok(worst)
}

fn decide(history: &History, options: &Options) -> Report {
    let report = Report::new("bounded-staleness", Verdict::Valid, history.len());
    if super::is_linearizable(history, options) {
        return report;
    }
    if let Some(reason) = options.limit.exceeded() {
        return Report { verdict: Verdict::unknown(reason), ..report };
    }
    let unknown = |reason| Report { verdict: Verdict::unknown(reason), ..report.clone() };
    let measured = match staleness(history) {
        Ok(measured) => measured,
        Err(reason) => return unknown(reason),
    };
    let bound = options.staleness;
    if options.recheck
        && let Some(rejection) = rejection(&history.operations, bound, &measured)
    {
        return Report { verdict: Verdict::bug(rejection), ..report };
    }
    let mut anomalies = Vec::new();
    if bound.time_ns.is_some_and(|max| measured.time_ns > max) {
        anomalies.push(time_anomaly(history, &measured));
    }
    if bound.versions.is_some_and(|max| measured.versions > max) {
        anomalies.extend(version_anomaly(history, &measured));
    }
    if !anomalies.is_empty() {
        return Report { verdict: Verdict::Invalid, broken: anomalies.len(), anomalies, ..report };
    }
    if bound == Bound::default() && measured.time_ns > 0 {
        let time = show(measured.time_ns);
        let missed = measured.versions;
        return unknown(format!(
            "no bound was given (`max-staleness`, `max-versions`); reads were up to {time} stale and missed up to {missed} writes"
        ));
    }
    report
}

/// Why the verifier rejects the measurement. Without a bound, the measured values are the bound.
fn rejection(columns: &Columns, bound: Bound, found: &Staleness) -> Option<String> {
    let measured = Bound { time_ns: Some(found.time_ns), versions: Some(found.versions) };
    let bound = if bound == Bound::default() { measured } else { bound };
    let exceeded_time = bound.time_ns.filter(|max| found.time_ns > *max);
    let exceeded_versions = bound.versions.filter(|max| found.versions > *max);
    if exceeded_time.is_none() && exceeded_versions.is_none() {
        return refute(columns, bound);
    }
    if exceeded_time.is_some_and(|max| contradicts(columns, &found.time_witness, max) == Some(false)) {
        return Some("an order explains the witness".to_string());
    }
    let missed = |read: u32| missed_by(columns, read);
    let is_within_bound = exceeded_versions.is_some_and(|max| found.most_stale_read.map_or(0, missed) <= max);
    is_within_bound.then(|| "the read of the witness missed fewer writes".to_string())
}

fn show(time_ns: u64) -> String {
    base::units::show_duration(std::time::Duration::from_nanos(time_ns))
}

fn time_anomaly(history: &History, found: &Staleness) -> Anomaly {
    let time = show(found.time_ns);
    let sentence = format!("Only if reads may be {time} old do these operations fit into one order.");
    let witness = found.time_witness.iter().map(|i| *i as usize);
    simple_anomaly(history, AnomalyType::StaleRead, &format!("reads were {time} stale"), &sentence, &[], witness)
}

fn version_anomaly(history: &History, found: &Staleness) -> Option<Anomaly> {
    let columns = &history.operations;
    let read = found.most_stale_read? as usize;
    let mutations =
        || (0..columns.len()).filter(|&i| columns.key[i] == columns.key[read] && columns.function[i].is_mutation());
    let was_seen = |i: &usize| columns.argument[*i] == columns.result[read];
    let completed = mutations().filter(|&i| columns.outcome[i] == Outcome::Ok && columns.done[i] < columns.sent[read]);
    let latest = completed.filter(|i| !was_seen(i)).max_by_key(|&i| columns.sent[i])?;
    let sentence =
        format!("{{0}} missed {} writes that had completed before it was invoked, {{1}} the last.", found.versions);
    let title = format!("a read missed {} writes", found.versions);
    let operations = mutations().find(was_seen).into_iter().chain([latest, read]);
    Some(simple_anomaly(history, AnomalyType::StaleRead, &title, &sentence, &[read, latest], operations))
}

/// All operations on one value.
#[derive(Clone, Copy)]
pub(super) struct Cluster {
    pub(super) value: u64,
    /// Invocation of the write; 0 for the initial value, never if nobody wrote it.
    pub(super) written: u64,
    /// Earliest completion.
    pub(super) first: u64,
    /// Latest invocation of a read; 0 if there is none.
    pub(super) read: u64,
    /// Whether it was certainly written or read.
    is_certain: bool,
}

impl Cluster {
    fn new(value: u64) -> Cluster {
        let default_time = if value == NIL { 0 } else { u64::MAX };
        Cluster { value, written: default_time, first: default_time, read: 0, is_certain: value == NIL }
    }
}

/// The installed values of each key. Fails if one was written twice.
pub(super) fn clusters(history: &History) -> Result<BTreeMap<u32, Vec<Cluster>>, String> {
    let columns = &history.operations;
    let mut clusters: BTreeMap<(u32, u64), Cluster> = BTreeMap::new();
    for i in 0..columns.len() {
        let key = columns.key[i];
        let function = columns.function[i];
        let outcome = columns.outcome[i];
        if outcome == Outcome::Ok && function != Function::Write {
            let seen = if function == Function::Read { columns.result[i] } else { columns.expected[i] };
            let cluster = clusters.entry((key, seen)).or_insert(Cluster::new(seen));
            cluster.first = cluster.first.min(columns.done[i]);
            cluster.read = cluster.read.max(columns.sent[i]);
            cluster.is_certain = true;
        }
        if function.is_mutation() && outcome != Outcome::Fail {
            let value = columns.argument[i];
            let cluster = clusters.entry((key, value)).or_insert(Cluster::new(value));
            if cluster.written != u64::MAX {
                return Err(format!("key {}: a value was written twice", history.key_name(key)));
            }
            cluster.written = columns.sent[i];
            if outcome == Outcome::Ok {
                cluster.first = cluster.first.min(columns.done[i]);
                cluster.is_certain = true;
            }
        }
    }
    let mut keys: BTreeMap<u32, Vec<Cluster>> = BTreeMap::new();
    for ((key, _), cluster) in clusters.into_iter().filter(|(_, cluster)| cluster.is_certain) {
        keys.entry(key).or_default().push(cluster);
    }
    Ok(keys)
}

/// Two clusters that conflict even if reads are invoked `slack` earlier.
fn conflict(clusters: &[Cluster], slack: u64) -> Option<(usize, usize)> {
    let zone = |(i, c): (usize, &Cluster)| {
        let first = c.first;
        let latest = c.written.max(c.read.saturating_sub(slack));
        // The initial value precedes every operation, even one invoked at time 0.
        (first.min(latest), c.value != NIL, first < latest, first.max(latest), i)
    };
    let mut zones: Vec<(u64, bool, bool, u64, usize)> = clusters.iter().enumerate().map(zone).collect();
    zones.sort_unstable();
    let mut zone_end = 0;
    let mut zone_owner = usize::MAX;
    for (low, _, forward, high, cluster) in zones {
        if zone_owner != usize::MAX && (if forward { low } else { high }) < zone_end {
            return Some((zone_owner, cluster));
        }
        if forward && high > zone_end {
            zone_end = high;
            zone_owner = cluster;
        }
    }
    None
}

/// The operations that define the zones of these clusters, and their writes.
pub(super) fn witness(columns: &Columns, key: u32, clusters: &[Cluster]) -> Vec<u32> {
    let mut witness = Vec::new();
    for cluster in clusters {
        let is_relevant = |i: &usize| columns.key[*i] == key && columns.outcome[*i] != Outcome::Fail;
        let writes_value = |i: &usize| columns.function[*i].is_mutation() && columns.argument[*i] == cluster.value;
        let reads_value = |i: &usize| match columns.function[*i] {
            Function::Read => columns.outcome[*i] == Outcome::Ok && columns.result[*i] == cluster.value,
            Function::Cas => columns.outcome[*i] == Outcome::Ok && columns.expected[*i] == cluster.value,
            _ => false,
        };
        let all = || (0..columns.len()).filter(is_relevant);
        witness.extend(all().find(writes_value));
        witness.extend(all().filter(|i| writes_value(i) || reads_value(i)).min_by_key(|&i| columns.done[i]));
        witness.extend(all().filter(reads_value).max_by_key(|&i| columns.sent[i]));
    }
    witness.into_iter().map(|i| i as u32).collect()
}

/// Updates `worst` with the key's `answered` read that missed the most writes. `O(n log n)`.
fn count_missed_writes(columns: &Columns, answered: &[usize], clusters: &[Cluster], worst: &mut Staleness) {
    let first_completions: BTreeMap<u64, u64> = clusters.iter().map(|cluster| (cluster.value, cluster.first)).collect();
    let mut writes: Vec<(u64, u64)> = (answered.iter().copied())
        .filter(|i| columns.function[*i].is_mutation())
        .map(|i| (columns.done[i], columns.sent[i]))
        .collect();
    writes.sort_unstable();
    let mut invoked: Vec<u64> = writes.iter().map(|(_, sent)| *sent).collect();
    invoked.sort_unstable();
    let mut reads: Vec<usize> = answered.iter().copied().filter(|i| columns.function[*i] == Function::Read).collect();
    sort_by_key(&mut reads, |&i| columns.sent[i]);
    let mut counts = FenwickTree::new(invoked.len());
    let mut completed = writes.into_iter().peekable();
    for read in reads {
        while let Some((_, sent)) = completed.next_if(|(done, _)| *done < columns.sent[read]) {
            counts.add(invoked.partition_point(|other| *other < sent));
        }
        let Some(first) = first_completions.get(&columns.result[read]) else { continue };
        let initial = columns.result[read] == NIL;
        let missed_count = counts.from(invoked.partition_point(|sent| !initial && sent <= first));
        if missed_count > worst.versions {
            worst.versions = missed_count;
            worst.most_stale_read = Some(read as u32);
        }
    }
}

/// A Fenwick tree of counts, with suffix sums (Fenwick, 1994).
struct FenwickTree {
    tree: Vec<u64>,
    total: u64,
}

impl FenwickTree {
    fn new(size: usize) -> FenwickTree {
        FenwickTree { tree: vec![0; size + 1], total: 0 }
    }

    fn add(&mut self, index: usize) {
        self.total += 1;
        let mut at = index + 1;
        while at < self.tree.len() {
            self.tree[at] += 1;
            at += at & at.wrapping_neg();
        }
    }

    fn from(&self, index: usize) -> u64 {
        let mut at = index;
        let mut below = 0;
        while at > 0 {
            below += self.tree[at];
            at &= at - 1;
        }
        self.total - below
    }
}

/// Parses the settings `max-staleness` and `max-versions`.
///
/// # Errors
/// If one of them is malformed.
pub fn bound(settings: &BTreeMap<String, String>) -> Result<Bound, String> {
    let time = settings.get("max-staleness").map(|text| {
        let span = base::units::parse_duration(text).map_err(|error| format!("`max-staleness`: {error}"))?;
        Ok::<u64, String>(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX))
    });
    let versions = settings
        .get("max-versions")
        .map(|text| text.parse().map_err(|_| format!("`max-versions` expects a number, not `{text}`")));
    Ok(Bound { time_ns: time.transpose()?, versions: versions.transpose()? })
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use testkit::brute_consistency::{Sessions, random_sessions};

    use super::*;
    use crate::consistency::model::check;

    const MIX: Sessions = Sessions {
        operations: 12,
        processes: 3,
        keys: 2,
        unique: true,
        reads: 0.5,
        cas: 0.2,
        pending: 0.1,
        delivery: 0.2,
        in_order: false,
        lies: 0.0,
    };

    /// The verifier accepts the measured bound but not one less; for witnesses, the reverse.
    #[test]
    fn a_bound_is_refused_if_and_only_if_it_is_too_small() {
        let mut rng = Rng::new(Seed(1));
        let mut late = 0;
        let mut far = 0;
        for _ in 0..10_000 {
            let history = History::from_operations(random_sessions(&mut rng, MIX));
            let Ok(found) = staleness(&history) else { continue };
            let columns = &history.operations;
            let witness = |staleness| {
                let report = check(&history, &BOUNDED_STALENESS, &Options { staleness, ..Options::default() });
                report.anomalies.into_iter().next().map_or(Vec::new(), |anomaly| anomaly.indices)
            };
            let [time, versions] = [found.time_ns, found.versions];
            let within = |max| Bound { time_ns: Some(max), versions: None };
            let behind = |max| Bound { time_ns: None, versions: Some(max) };
            assert!(refute(columns, Bound { versions: Some(versions), ..within(time) }).is_none(), "{history:#?}");
            if time > 0 {
                let witness = witness(within(time - 1));
                assert!(refute(columns, within(time - 1)).is_some(), "{history:#?}");
                assert_eq!([time - 1, time].map(|max| contradicts(columns, &witness, max)), [Some(true), Some(false)]);
                late += 1;
            }
            if versions > 0 {
                let witness = witness(behind(versions - 1));
                let read = witness.iter().find(|&&i| columns.function[i as usize] == Function::Read);
                assert!(refute(columns, behind(versions - 1)).is_some(), "{history:#?}");
                assert_eq!(read.map(|&read| missed_by(columns, read)), Some(versions));
                far += 1;
            }
        }
        assert!(late > 1_000 && far > 1_000, "{late} {far}");
    }
}
