//! Orders the long tests by the hash of a commit. A run has time for only some, and each commit gets others.

use std::time::Duration;

use base::Fingerprint;

use super::tiers::{Test, Tier};
use crate::{output, root};

/// No further long test begins after this time.
pub(super) const BUDGET: Duration = Duration::from_secs(120);

/// The hash of the checkout's commit; empty outside a repository.
pub(super) fn commit() -> String {
    output("git", &["rev-parse", "HEAD"], &root()).unwrap_or_default()
}

/// The long tests, in the order in which this commit runs them.
pub(super) fn order<'t>(tests: &'t [Test], commit: &str) -> Vec<&'t Test> {
    let mut long = Vec::from_iter(tests.iter().filter(|test| test.tier == Tier::Long));
    long.sort_by_key(|test| Fingerprint::of(&(commit, &test.name)));
    long
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_commit_always_gets_the_same_tests_and_each_test_gets_its_turn() {
        let test = |(number, tier)| Test { program: "cli".into(), folder: "".into(), name: format!("t{number}"), tier };
        let tests = Vec::from_iter((0..20).map(|number| (number, Tier::Long)).chain([(20, Tier::Slow)]).map(test));
        let first = |commit: u32| order(&tests, &format!("{commit:040x}"))[0].name.clone();
        assert_eq!(first(7), first(7));
        let drawn = BTreeSet::from_iter((0..200).map(first));
        assert!(drawn.len() == 20 && !drawn.contains("t20"), "{drawn:?}");
    }
}
