//! Compares the logs of replicas entry by entry. It remembers all that it has read, because a snapshot
//! may replace the entries that differ.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;

use crate::run_folder::end_record::{LogDivergence, LogLag};
use crate::run_folder::node_text::excerpt;

#[derive(Default)]
pub(crate) struct LogComparison {
    /// By index and hash, the nodes that have had such an entry.
    entries: BTreeMap<u64, BTreeMap<String, BTreeSet<NodeId>>>,
    /// The index in the last line of each node's latest read.
    positions: BTreeMap<NodeId, u64>,
}

impl LogComparison {
    /// Reads lines of `INDEX HASH`. A crash may have torn one, so only hashes of the usual length count.
    pub fn add(&mut self, node: NodeId, text: &str) {
        let lines = Vec::from_iter(text.trim_start_matches('\u{feff}').lines().filter_map(parse_replica_log_entry));
        let mut lengths = BTreeMap::<usize, usize>::new();
        lines.iter().for_each(|(_, hash)| *lengths.entry(hash.len()).or_default() += 1);
        let usual = lengths.iter().max_by_key(|(_, count)| **count).map_or(0, |(length, _)| *length);
        self.positions.insert(node, lines.last().map_or(0, |(index, _)| *index));
        for (index, hash) in lines {
            let hashes = self.entries.entry(index).or_default();
            let is_torn = |short: &str, long: &str| short.len() < usual && short != long && long.starts_with(short);
            hashes.retain(|known, _| !is_torn(known, hash));
            if !hashes.keys().any(|known| is_torn(hash, known)) {
                hashes.entry(hash.into()).or_default().insert(node);
            }
        }
    }

    /// Whether no log has had an entry.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn divergence(&self) -> Option<LogDivergence> {
        let differing = Vec::from_iter(self.entries.iter().filter(|(_, hashes)| hashes.len() > 1));
        let (index, hashes) = differing.first()?;
        let describe = |(hash, nodes): (&String, &BTreeSet<NodeId>)| {
            format!("`{hash}` on {}", Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", "))
        };
        let entries = excerpt(&Vec::from_iter(hashes.iter().map(describe)).join("; "));
        Some(LogDivergence { index: **index, entries, count: differing.len() as u64 })
    }

    /// Where the longest log ends.
    pub fn latest(&self) -> u64 {
        self.positions.values().copied().max().unwrap_or(0)
    }

    /// `None` if all logs reach this index.
    pub fn lag_behind(&self, wanted: u64) -> Option<LogLag> {
        let (node, index) = self.positions.iter().min_by_key(|(_, index)| **index)?;
        (*index < wanted).then(|| LogLag { node: node.0, index: *index, latest: self.latest() })
    }
}

/// The index and the hash in one line of a replica's log.
pub fn parse_replica_log_entry(line: &str) -> Option<(u64, &str)> {
    let mut words = line.split_ascii_whitespace();
    let entry = (words.next()?.parse().ok()?, words.next()?);
    (words.next().is_none() && !line.contains('\0')).then_some(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads of `n1` and `n2` in turn.
    fn compare(reads: &[&str]) -> LogComparison {
        let mut logs = LogComparison::default();
        (0..).zip(reads).for_each(|(number, text)| logs.add(NodeId(number % 2), text));
        logs
    }

    #[test]
    fn a_difference_outlives_the_snapshot_that_has_replaced_it() {
        let divergence = compare(&["1 aa\n2 bb", "1 aa", "3 dd", "2 cc\n3 dd", "3 dd", "3 dd"]).divergence().unwrap();
        assert_eq!((divergence.index, &*divergence.entries), (2, "`bb` on n1; `cc` on n2"));
    }

    #[test]
    fn a_node_must_agree_with_itself_after_a_restart() {
        assert_eq!(compare(&["1 aa\n2 bb\n1 aa\n2 bb"]).divergence(), None);
        assert_eq!(compare(&["1 aa\n2 bb\n1 aa\n2 cc"]).divergence().unwrap().index, 2);
    }

    #[test]
    fn gaps_headings_and_torn_lines_are_no_difference() {
        let whole = "\u{feff}INDEX HASH\r\n1 aaaa\r\n2 bbbb\r\n3 cccc\r\n";
        for other in ["3\tcccc", "1 aaaa\n2 bbbb\n3 cc", "1 aaaa\n2 bb3 cccc", "1 aaaa\n2 bb\0\0\n3 cccc"] {
            assert_eq!(compare(&[whole, other]).divergence(), None, "{other}");
            assert_eq!(compare(&[other, whole]).divergence(), None, "{other}");
        }
    }

    #[test]
    fn a_shorter_log_only_lags() {
        let logs = compare(&["1 aa\n2 bb\n3 cc", "1 aa"]);
        assert_eq!(logs.divergence(), None);
        assert_eq!(logs.lag_behind(3), Some(LogLag { node: 1, index: 1, latest: 3 }));
        assert_eq!(logs.lag_behind(1), None);
    }
}
