//! Tells the tests of a suite apart. Two users are of one test if they share a connection or a random value.

use std::collections::{BTreeMap, BTreeSet};

use import::values::{is_token, words};

use super::{RecordedStep, TestSpan};

pub(super) fn assign(steps: &mut [RecordedStep]) {
    let users = steps.iter().map(|step| step.user + 1).max().unwrap_or(0);
    // For each user, the lowest number of one in the same test.
    let mut tests = Vec::from_iter(0..users);
    for sharing in BTreeSet::from_iter(users_by_link(steps).into_values().filter(|sharing| sharing.len() > 1)) {
        let joined = BTreeSet::from_iter(sharing.iter().map(|user| tests[*user]));
        let lowest = *joined.first().expect("it has users");
        tests.iter_mut().filter(|test| joined.contains(test)).for_each(|test| *test = lowest);
    }
    let mut spans: BTreeMap<usize, TestSpan> = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        spans.entry(tests[step.user]).or_insert(TestSpan { first: index, last: index }).last = index;
    }
    steps.iter_mut().for_each(|step| step.test = spans[&tests[step.user]]);
}

fn users_by_link(steps: &[RecordedStep]) -> BTreeMap<String, BTreeSet<usize>> {
    let mut all: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
    for step in steps {
        let mut links = random_words(step);
        links.extend((!step.connection.is_empty()).then(|| format!("connection {}", step.connection)));
        links.into_iter().for_each(|link| _ = all.entry(link).or_default().insert(step.user));
    }
    all
}

/// Those in its body. All tests may have the same password.
pub(super) fn random_words(step: &RecordedStep) -> Vec<String> {
    let mut fields = step.request.body_fields();
    fields.retain(|(context, _)| !context.is_secret() && context.name != "query");
    let all = fields.iter().flat_map(|(_, value)| words(value));
    all.filter(|word| is_token(word)).map(String::from).collect()
}

impl TestSpan {
    /// Whether they are two tests that have run at once.
    pub fn runs_beside(self, other: TestSpan) -> bool {
        self != other && self.first <= other.last && other.first <= self.last
    }
}
