//! Follows the keys that differ between replicas from one round of reads to the next.

use std::collections::BTreeSet;

use base::NodeId;

use super::listing::{Listing, unordered};

#[derive(Default)]
pub(crate) struct ReplicaComparison {
    /// The last round, and the number of its keys.
    pub copies: Vec<(NodeId, Listing)>,
    pub keys: usize,
    /// The keys that have differed in every round.
    pub differing: BTreeSet<String>,
    /// The keys that began to differ when a differing key vanished. They may be the same data.
    pub successors: BTreeSet<String>,
}

impl ReplicaComparison {
    pub fn add_round(&mut self, copies: Vec<(NodeId, Listing)>) {
        let keys: BTreeSet<&String> = copies.iter().flat_map(|(_, copy)| copy.keys()).collect();
        let differing: BTreeSet<String> =
            keys.iter().copied().filter(|key| self.differs(key, &copies)).cloned().collect();
        let has_vanished = self.differing.iter().chain(&self.successors).any(|key| !keys.contains(key));
        self.differing.retain(|key| differing.contains(key));
        self.successors.retain(|key| differing.contains(key));
        if self.copies.is_empty() {
            self.differing = differing;
        } else if has_vanished {
            self.successors = differing;
        }
        self.keys = keys.len();
        self.copies = copies;
    }

    fn differs(&self, key: &str, copies: &[(NodeId, Listing)]) -> bool {
        if copies.iter().all(|(_, copy)| copy.get(key) == copies[0].1.get(key)) {
            return false;
        }
        // The order of a list means nothing if a node changes it by itself.
        let content = |copy: &Listing| copy.get(key).map(|value| unordered(value));
        let has_reordered = |(node, new): &(NodeId, Listing)| {
            let earlier = self.copies.iter().find(|(other, _)| other == node);
            earlier.is_some_and(|(_, old)| old.get(key) != new.get(key) && content(old) == content(new))
        };
        !copies.iter().any(has_reordered) || copies.iter().any(|(_, copy)| content(copy) != content(&copies[0].1))
    }
}

#[cfg(test)]
mod tests {
    use super::super::listing::parse;
    use super::*;

    fn compare(rounds: &[[&str; 2]]) -> ReplicaComparison {
        let mut comparison = ReplicaComparison::default();
        for round in rounds {
            comparison.add_round(NodeId::all(2).zip(round.map(parse)).collect());
        }
        comparison
    }

    #[test]
    fn records_are_compared_in_any_order() {
        for [one, other] in [
            ["[1, 2]", "\u{feff}[\n2,\n1\n]"],
            ["[1, 1, 2]", "[2, 1, 1]"],
            [r#"{"items": [{"id": 1}, {"id": 2}]}"#, r#"{"items": [{"id": 2}, {"id": 1}]}"#],
            ["{\"a\": 1, \"b\": 0}\n{\"a\": 2}", "{\"a\": 2}\n{\"b\": 0, \"a\": 1}"],
            ["tag 1\ntag 2", "tag 2\ntag 1"],
        ] {
            assert!(compare(&[[one, other]]).differing.is_empty(), "{one}");
            let changed = [one, other].map(|text| text.replacen('1', "2", 1));
            assert!(!compare(&[[one, &changed[0]], [other, &changed[1]]]).differing.is_empty(), "{one}");
        }
    }

    #[test]
    fn the_order_within_a_value_counts_while_each_node_keeps_it() {
        let one = r#"{"log": [1, 2]}"#;
        let other = r#"{"log": [2, 1]}"#;
        assert_eq!(compare(&[[one, other], [one, other]]).differing.len(), 1);
        assert!(compare(&[[one, other], [other, one]]).differing.is_empty());
    }

    #[test]
    fn a_difference_does_not_end_with_the_spelling_of_its_key() {
        assert_eq!(compare(&[["a,b", "a,c"], ["b,a", "c,a"]]).successors.len(), 2);
        assert!(compare(&[["a\nb", "a"], ["a", "a"]]).successors.is_empty());
    }
}
