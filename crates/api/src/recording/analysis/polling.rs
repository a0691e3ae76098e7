//! The reads for which the client has waited, such as the last poll of a job or the look for a mail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use import::values::{bare_path, is_token, is_variable};
use serde_json::Value;

use super::source::{RecordedStep, Recording};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::pages;

/// A longer time between a write and a read is the user's break.
const MAX_JOB_TIME: Duration = Duration::from_secs(120);

/// What a response must have before the client goes on.
pub(crate) struct AwaitedResponse {
    features: BTreeSet<String>,
    /// Set if the client has sent the read before, and got another answer.
    pub job: Option<PolledJob>,
}

#[derive(Clone, Copy)]
pub(crate) struct PolledJob {
    /// The index of the write that has started it.
    pub write: usize,
    /// From then until the read.
    pub took: Duration,
}

/// What one user has read since their last write.
#[derive(Default)]
struct ReadsSinceWrite<'a> {
    write: usize,
    written_at: Duration,
    last: usize,
    /// By path and body. A query may have the time, to get past caches.
    latest: BTreeMap<(&'a str, &'a [u8]), usize>,
}

impl AwaitedResponse {
    pub fn is_met_by(&self, response: &ApiResponse) -> bool {
        self.features.is_subset(&features(response))
    }
}

/// By the indices of their steps.
pub(crate) fn awaited_responses(Recording { steps, values, .. }: &Recording) -> BTreeMap<usize, AwaitedResponse> {
    let mut all = BTreeMap::new();
    let mut users: BTreeMap<usize, ReadsSinceWrite<'_>> = BTreeMap::new();
    let mut now = Duration::ZERO;
    for (index, step) in steps.iter().enumerate() {
        now = now.saturating_add(step.pause);
        if !step.is_read {
            users.insert(step.user, ReadsSinceWrite { write: index, written_at: now, ..Default::default() });
            continue;
        }
        let mut awaited = AwaitedResponse { features: fields_with_sent_tokens(step, values), job: None };
        if let Some(reads) = users.get_mut(&step.user)
            && let Some(earlier) = reads.add(index, step)
        {
            let news = &features(&step.response) - &features(&steps[earlier].response);
            if !news.is_empty() {
                // A replay may miss a state on the way.
                all.remove(&earlier);
                let job = PolledJob { write: reads.write, took: (now - reads.written_at).min(MAX_JOB_TIME) };
                awaited = AwaitedResponse { features: news, job: Some(job) };
            }
        }
        if !awaited.features.is_empty() {
            all.insert(index, awaited);
        }
    }
    all
}

impl<'a> ReadsSinceWrite<'a> {
    /// Returns the poll before this one. A user who comes back to a page later does not poll it.
    fn add(&mut self, index: usize, step: &'a RecordedStep) -> Option<usize> {
        let last = std::mem::replace(&mut self.last, index);
        let earlier = self.latest.insert((bare_path(&step.request.target), &step.request.body), index)?;
        (earlier == last || !step.response.json.is_null()).then_some(earlier)
    }
}

/// The status, the fields, their words, and the shapes of lines: what is the same in each replay.
pub(crate) fn features(response: &ApiResponse) -> BTreeSet<String> {
    let mut all = BTreeSet::from([response.status.to_string()]);
    if response.json.is_null() {
        all.extend(import::html::lines(&response.text).iter().map(|line| pages::line_shape(line)));
    }
    for (path, value) in leaves("", &response.json) {
        let is_word =
            value.as_str().is_some_and(|text| text.chars().all(|it| it.is_alphabetic() || "_- ".contains(it)));
        // A progress in percent ends there.
        if is_word || value.is_boolean() || *value == 100 {
            all.insert(format!("{path}={value}"));
        }
        all.insert(path);
    }
    all
}

fn fields_with_sent_tokens(step: &RecordedStep, sent: &BTreeSet<String>) -> BTreeSet<String> {
    let has_token = |text: &str| {
        let mut words = text.split(|it: char| !it.is_alphanumeric() && it != '-' && it != '_');
        words.any(|word| is_token(word) && sent.contains(word))
    };
    let fields = leaves("", &step.response.json).into_iter();
    fields.filter(|(_, value)| value.as_str().is_some_and(has_token)).map(|(path, _)| path).collect()
}

/// The scalars that are set, by their paths. The items of a list share theirs.
fn leaves<'a>(path: &str, value: &'a Value) -> Vec<(String, &'a Value)> {
    let below = |name: &str| format!("{path}.{}", if is_variable(name) { "?" } else { name });
    match value {
        Value::Object(fields) => fields.iter().flat_map(|(name, value)| leaves(&below(name), value)).collect(),
        Value::Array(items) => items.iter().flat_map(|item| leaves(path, item)).collect(),
        _ if value.is_null() || value == "" => Vec::new(),
        scalar => vec![(path.into(), scalar)],
    }
}
