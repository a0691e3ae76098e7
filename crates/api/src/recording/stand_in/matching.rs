//! Finds the recorded call that a live one stands for.
//!
//! Both have the same host, method, path but for its ids, and action. Of several, those count that have the most
//! equal values, and of those the ones that were recorded during the step that is being replayed. A call that is sent
//! again gets the next of them, as when a service polls.
//!
//! Recorded calls have made-up words in place of their secrets, so a live call is also compared in that form.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use base::Fingerprint;
use import::recorder::PLAIN_STAND_IN;
use import::values::{bare_path, masked, path_shape};

use super::remember;
use crate::recording::analysis::source::RecordedStep;

#[derive(Default)]
pub(super) struct CallMatcher {
    /// The indices of the recorded calls, by their host and name.
    by_name: BTreeMap<[String; 2], Vec<usize>>,
    /// The fields of each recorded call.
    fields: Vec<BTreeSet<(String, String)>>,
    /// In a load, nobody says which step is sent.
    step: Option<Range<i64>>,
    /// How often each live call has come since that step began, by its digest.
    repeats: BTreeMap<u64, usize>,
}

impl CallMatcher {
    pub fn expect_step(&mut self, recorded: Range<i64>) {
        self.step = Some(recorded);
        self.repeats.clear();
    }

    /// `calls` are the same each time.
    pub fn find(&mut self, calls: &[RecordedStep], live: &RecordedStep) -> Option<usize> {
        for (index, call) in calls.iter().enumerate().skip(self.fields.len()) {
            self.fields.push(fields(call));
            if !call.lacks_content {
                self.by_name.entry(name(call)).or_default().push(index);
            }
        }
        let mut sent = BTreeSet::new();
        for (field, value) in fields(live) {
            sent.extend(recorded_forms(&value).map(|form| (field.clone(), form)));
        }
        let with_name = |name: String| self.by_name.get(&[live.host_name(), name]);
        let named = recorded_forms(&live.name).into_iter().find_map(with_name);
        let named = named.or_else(|| calls.iter().find_map(|call| with_name(name_without_secrets(live, call)?)))?;
        let rank = |index: usize| {
            let distance = self.step.as_ref().map_or(0, |step| distance(step, calls[index].started_ms));
            (std::cmp::Reverse(self.fields[index].intersection(&sent).count()), distance)
        };
        let ranked = Vec::from_iter(named.iter().map(|index| (rank(*index), *index)));
        let (best, _) = *ranked.iter().min()?;
        let candidates = Vec::from_iter(ranked.into_iter().filter(|(rank, _)| *rank == best).map(|(_, index)| index));
        let digest = Fingerprint::of(&(name(live), &live.request.target, &live.request.body));
        let earlier = self.repeats.get(&digest).copied().unwrap_or(0);
        remember(&mut self.repeats, digest, earlier + 1);
        candidates.get(earlier).or(candidates.last()).copied()
    }
}

/// A text as it is, as the recorder writes it, and as a saved failure then has it.
pub(super) fn recorded_forms(text: &str) -> [String; 3] {
    let in_recording = masked(text);
    let in_saved_failure = masked(&in_recording);
    [text.into(), in_recording, in_saved_failure]
}

/// The name that the live call has without the segments of its path in which the recorded one had plain secrets.
fn name_without_secrets(live: &RecordedStep, recorded: &RecordedStep) -> Option<String> {
    let recorded_path = Some(bare_path(&recorded.request.target)).filter(|path| path.contains(PLAIN_STAND_IN))?;
    let mut segments = Vec::from_iter(bare_path(&live.request.target).split('/'));
    for (segment, _) in segments.iter_mut().zip(recorded_path.split('/')).filter(|(_, it)| *it == PLAIN_STAND_IN) {
        *segment = PLAIN_STAND_IN;
    }
    Some(live.name.replacen(&path_shape(&live.request.target), &path_shape(&segments.join("/")), 1))
}

fn name(call: &RecordedStep) -> [String; 2] {
    [call.host_name(), call.name.clone()]
}

fn fields(call: &RecordedStep) -> BTreeSet<(String, String)> {
    let named = call.request.query_fields().into_iter().chain(call.request.body_fields());
    let path = (String::new(), bare_path(&call.request.target).into());
    // The services of Amazon and of SOAP name their action in a header.
    let actions =
        ["x-amz-target", "soapaction"].map(|name| (name.into(), call.request.header(name).unwrap_or_default().into()));
    named.map(|(context, value)| (context.name, value)).chain([path]).chain(actions).collect()
}

fn distance(step: &Range<i64>, time: i64) -> u64 {
    if step.contains(&time) { 0 } else { 1 + time.abs_diff(step.start).min(time.abs_diff(step.end)) }
}
