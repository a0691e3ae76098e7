//! Compares the calls of each kind of request. They have no noise, so one run of each side is enough.

use std::collections::{BTreeMap, BTreeSet};

use diagnosis::RequestCalls;

use crate::{ObjectiveStatus, RunResults};

const MAX_NAMED_CALLS: usize = 5;

/// One kind of request on both sides. Each side is its median run, or `None` if no run has counted it.
pub(super) struct CountChange<'a> {
    request: &'a str,
    before: Option<&'a RequestCalls>,
    after: Option<&'a RequestCalls>,
}

pub(super) fn changes<'a>(before: &'a [RunResults], after: &'a [RunResults]) -> Vec<CountChange<'a>> {
    let requests = |runs: &'a [RunResults]| runs.iter().flat_map(|run| &run.performance.diagnosis.requests);
    let median = |runs, name: &str| {
        let mut counted = Vec::from_iter(requests(runs).filter(|it| it.request == name && it.calls.is_some()));
        counted.sort_by_key(|request| request.range());
        counted.get(counted.len().saturating_sub(1) / 2).copied()
    };
    let names = BTreeSet::from_iter(requests(after).map(|it| it.request.as_str()));
    let change = |request| CountChange { request, before: median(before, request), after: median(after, request) };
    names.into_iter().map(change).collect()
}

/// Whether every kind of request has at most `tolerated` times its earlier calls, and the reason.
pub(super) fn check(before: &[RunResults], after: &[RunResults], tolerated: f64) -> (ObjectiveStatus, String) {
    if [before, after].iter().any(|runs| runs.iter().all(|run| run.performance.diagnosis.requests.is_empty())) {
        return (ObjectiveStatus::Unknown, RequestCalls::UNSEEN.into());
    }
    let changes = changes(before, after);
    let standing = changes.iter().map(|change| change.standing(tolerated)).max().unwrap_or_default();
    if standing == ObjectiveStatus::Met {
        return (standing, format!("kinds of request that were counted: {}", changes.len()));
    }
    let worst = changes.iter().filter(|change| change.standing(tolerated) == standing);
    (standing, Vec::from_iter(worst.map(CountChange::describe)).join("; "))
}

impl CountChange<'_> {
    fn standing(&self, tolerated: f64) -> ObjectiveStatus {
        let [before, after] = [self.before, self.after].map(|side| side?.range());
        let Some(((least_before, most_before), (least, most))) = before.zip(after) else {
            return ObjectiveStatus::Unknown;
        };
        // 20 × 1.15 is a little below 23.
        let limit = |calls: u64| (calls as f64 * tolerated + 1e-9) as u64;
        if least > limit(most_before) {
            ObjectiveStatus::Missed
        } else if most <= limit(least_before) {
            ObjectiveStatus::Met
        } else {
            ObjectiveStatus::Unknown
        }
    }

    /// By how much each certain call has become more frequent, the most first.
    pub fn differences(&self) -> Vec<(&str, i64)> {
        let Some((before, after)) = self.before.zip(self.after) else { return Vec::new() };
        let mut differences = BTreeMap::<&str, i64>::new();
        let mut uncertain = BTreeSet::new();
        for (side, sign) in [(before, -1), (after, 1)] {
            for call in side.calls.iter().flatten() {
                *differences.entry(&call.name).or_default() += sign * call.count as i64;
                if !call.is_certain() {
                    uncertain.insert(call.name.as_str());
                }
            }
        }
        differences.retain(|name, by| *by != 0 && !uncertain.contains(name));
        let mut differences = Vec::from_iter(differences);
        differences.sort_by_key(|(_, by)| -by);
        differences
    }

    pub fn describe(&self) -> String {
        let request = self.request;
        let Some((before, after)) = self.before.zip(self.after) else {
            return format!("`{request}`: {}", RequestCalls::TOO_FEW);
        };
        let differences = self.differences();
        let named = differences.iter().take(MAX_NAMED_CALLS).map(|(name, by)| format!("{by:+} × `{name}`"));
        let details = if differences.is_empty() { after.list() } else { Vec::from_iter(named).join(", ") };
        format!("the calls of `{request}` went from {} to {}: {details}", before.total(), after.total())
    }
}
