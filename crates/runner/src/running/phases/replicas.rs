//! Compares the nodes' own copies of the data at the end of a run. Replicas may lag, so they are read
//! again until each key has been the same on all of them at some moment. Their logs must never differ.

use std::collections::BTreeMap;
use std::time::Duration;

use base::NodeId;
use sut::RunError;

use crate::backend::interface::Stages;
use crate::backend::replicas::{Listing, LogComparison, ReplicaComparison, parse};
use crate::plan::RecoverySettings;
use crate::run_folder::end_record::ReplicasRecord;
use crate::run_folder::node_text::{error_excerpt, excerpt};

/// The pause before the second round. It doubles after each.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// How many differing keys are described, and how much of each value.
const MAX_EXAMPLES: usize = 10;
const MAX_VALUE_CHARACTERS: usize = 80;

/// Reads the replicas until they agree or `recovery.timeout` has passed. `None` if fewer than two
/// nodes are replicas.
pub(super) fn compare(
    nodes: &[NodeId],
    recovery: RecoverySettings,
    stages: &mut dyn Stages,
) -> Result<Option<ReplicasRecord>, RunError> {
    let mut logs = LogComparison::default();
    if read_logs(nodes, recovery, &mut logs, stages)?.nodes_with_log < 2 {
        return compare_data(nodes, recovery, stages);
    }
    if let Some(divergence) = logs.divergence() {
        return Ok(Some(ReplicasRecord { has_logs: true, divergence: Some(divergence), ..Default::default() }));
    }
    // Some logs grow without a load.
    let wanted = logs.latest();
    let deadline = stages.now() + recovery.timeout;
    let data = compare_data(nodes, recovery, stages)?;
    let mut pause = FIRST_PAUSE;
    let log_error = loop {
        let log_error = read_logs(nodes, recovery, &mut logs, stages)?.error;
        // Equal data shows that a shorter log has only been replaced by a snapshot.
        let is_pending = log_error.is_some() || (data.is_none() && logs.lag_behind(wanted).is_some());
        if !is_pending || logs.divergence().is_some() || stages.now() >= deadline || stages.is_stopped() {
            break log_error;
        }
        stages.idle(pause.min(deadline.since(stages.now())))?;
        pause = pause.saturating_mul(2);
    };
    let has_equal_data = data.as_ref().is_some_and(|data| data.differing == 0);
    let lag = if has_equal_data { None } else { logs.lag_behind(wanted) };
    let data = data.unwrap_or_default();
    let no_entry = logs.is_empty().then(|| "`system.replica.log` lists no line like `17 9f3c` on any node".into());
    Ok(Some(ReplicasRecord {
        has_logs: !logs.is_empty(),
        divergence: logs.divergence(),
        lag,
        error: data.error.or(log_error).or(no_entry),
        ..data
    }))
}

/// One read of each node's log.
struct LogRound {
    nodes_with_log: usize,
    /// Why the logs cannot be compared.
    error: Option<String>,
}

fn read_logs(
    nodes: &[NodeId],
    recovery: RecoverySettings,
    logs: &mut LogComparison,
    stages: &mut dyn Stages,
) -> Result<LogRound, RunError> {
    let stopped = stages.stopped_by_damage();
    let mut errors = Vec::new();
    let mut read = 0;
    for node in nodes.iter().copied().filter(|node| nodes.len() > 1 && !stopped.contains(node)) {
        match stages.read_replica_log(node)? {
            Some(Ok(text)) => {
                logs.add(node, &text);
                read += 1;
            }
            Some(Err(why)) => errors.push(format!("the log of {node} cannot be read: {}", error_excerpt(&why))),
            None => {}
        }
    }
    let nodes_with_log = read + errors.len();
    let has_enough = !recovery.every_node && read >= 2;
    let error = if has_enough { None } else { errors.into_iter().next() };
    Ok(LogRound { nodes_with_log, error })
}

fn compare_data(
    nodes: &[NodeId],
    recovery: RecoverySettings,
    stages: &mut dyn Stages,
) -> Result<Option<ReplicasRecord>, RunError> {
    let deadline = stages.now() + recovery.timeout;
    let mut pause = FIRST_PAUSE;
    let mut comparison = ReplicaComparison::default();
    let mut record = ReplicasRecord::default();
    let mut most_copies = 2;
    let stopped = stages.stopped_by_damage();
    loop {
        let mut copies = Vec::new();
        let mut errors = Vec::new();
        for node in nodes.iter().copied().filter(|node| nodes.len() > 1 && !stopped.contains(node)) {
            match stages.read_replica(node)? {
                Some(Ok(text)) => copies.push((node, parse(&text))),
                Some(Err(why)) => errors.push(format!("the copy of {node} cannot be read: {}", error_excerpt(&why))),
                None => {}
            }
        }
        if copies.len() + errors.len() < 2 {
            return Ok(None);
        }
        // A node that has been read must be read again, or a difference would go away with it.
        most_copies = most_copies.max(copies.len());
        errors.retain(|_| recovery.every_node || copies.len() < most_copies);
        record.error = errors.into_iter().next();
        if record.error.is_none() {
            comparison.add_round(copies);
            record = summarize(&comparison);
        }
        if (record.error.is_none() && record.differing == 0) || stages.now() >= deadline || stages.is_stopped() {
            return Ok(Some(record));
        }
        if pause == FIRST_PAUSE {
            stages.enter("waiting for replicas")?;
        }
        stages.idle(pause.min(deadline.since(stages.now())))?;
        pause = pause.saturating_mul(2);
    }
}

/// The same on a suspicion, as when the system does not serve. `None` unless the replicas differ.
pub(super) fn find_difference(
    nodes: &[NodeId],
    recovery: RecoverySettings,
    stages: &mut dyn Stages,
) -> Result<Option<ReplicasRecord>, RunError> {
    let has_difference =
        |record: &ReplicasRecord| record.divergence.is_some() || (record.error.is_none() && record.differing > 0);
    // Nobody should wait for a copy that cannot be read.
    let first_round = compare(nodes, RecoverySettings { timeout: Duration::ZERO, ..recovery }, stages)?;
    if !first_round.as_ref().is_some_and(has_difference) {
        return Ok(None);
    }
    Ok(compare(nodes, recovery, stages)?.filter(has_difference))
}

fn summarize(comparison: &ReplicaComparison) -> ReplicasRecord {
    let ReplicaComparison { copies, keys, differing, successors } = comparison;
    let changing = if differing.is_empty() { successors.first() } else { None };
    ReplicasRecord {
        keys: *keys as u64,
        differing: differing.len() as u64,
        examples: differing.iter().take(MAX_EXAMPLES).map(|key| describe(key, copies)).collect(),
        error: changing.map(|key| format!("the copies differ in keys that keep changing; {}", describe(key, copies))),
        ..ReplicasRecord::default()
    }
}

/// ``key `a`: `1` on n1, n2; missing on n3``. Long values are shown from near their first difference.
fn describe(key: &str, copies: &[(NodeId, Listing)]) -> String {
    let mut nodes: BTreeMap<Option<String>, Vec<String>> = BTreeMap::new();
    for (node, copy) in copies {
        nodes.entry(copy.get(key).map(|value| plan::secret::redact(value))).or_default().push(node.to_string());
    }
    let values: Vec<&String> = nodes.keys().flatten().collect();
    let shared = |pair: &[&String]| pair[0].chars().zip(pair[1].chars()).take_while(|(a, b)| a == b).count();
    let skipped = values.windows(2).map(shared).min().unwrap_or(0).saturating_sub(MAX_VALUE_CHARACTERS / 2);
    let show = |value: &String| {
        let part: String = value.chars().skip(skipped).take(MAX_VALUE_CHARACTERS).collect();
        let is_cut = value.chars().count() > skipped + MAX_VALUE_CHARACTERS;
        format!("`{}{part}{}`", if skipped > 0 { "..." } else { "" }, if is_cut { "..." } else { "" })
    };
    let group = |(value, nodes): (&Option<String>, &Vec<String>)| {
        format!("{} on {}", value.as_ref().map_or("missing".into(), show), nodes.join(", "))
    };
    excerpt(&format!("key `{key}`: {}", Vec::from_iter(nodes.iter().rev().map(group)).join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_names_its_key_its_nodes_and_the_part_that_differs() {
        let long = "x".repeat(50);
        let texts = [format!("a b\t{long}1\r\nc 2\nc 3"), format!("a b\t{long}2"), r#"{"c": 2}"#.into()];
        let copies: Vec<(NodeId, Listing)> = NodeId::all(3).zip(texts.iter().map(|text| parse(text))).collect();
        assert_eq!(describe("c", &copies), "key `c`: `2, 3` on n1; `2` on n3; missing on n2");
        let end = &long[..40];
        assert_eq!(describe("a b", &copies), format!("key `a b`: `...{end}2` on n2; `...{end}1` on n1; missing on n3"));
    }
}
