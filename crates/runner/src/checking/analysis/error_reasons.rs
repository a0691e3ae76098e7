//! Counts the reasons why the operations of a run have failed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use history::ErrorKind;
use history::event::{Event, Events};
use report::ErrorCount;

use crate::run_folder::error_response::ErrorResponse;

const MAX_REASONS: usize = 10;
/// Further bodies with the same status count as the first.
const MAX_BODIES: usize = 4;
/// Messages may all differ. Beyond so many, a new one is not counted.
const MAX_MESSAGES: usize = 20_000;

/// The errors that count as one reason.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ErrorGroup {
    /// The function or step, and the status that it got.
    Response(String, u16),
    /// The function or step, and the kind of error. The messages quote what was not understood.
    BadResponse(String, String),
    Message(String),
}

/// The errors of a group whose bodies have the same words.
struct Reason {
    words: String,
    first: ErrorCount,
}

#[derive(Default)]
pub(super) struct ErrorReasons {
    groups: BTreeMap<ErrorGroup, Vec<Reason>>,
}

impl ErrorReasons {
    pub fn add(&mut self, events: &Events) {
        for event in events.iter() {
            if let Some((kind, message)) = event.error().word().and_then(|error| error.split_once(": ")) {
                self.add_error(&event, kind, message);
            }
        }
    }

    fn add_error(&mut self, event: &Event<'_>, kind: &str, message: &str) {
        let name = ["step", "name"].into_iter().find_map(|field| event.value().get(field)?.word());
        let request = name.unwrap_or(event.function());
        let response = ErrorResponse::from_event(event);
        let group = match &response {
            Some(response) => ErrorGroup::Response(request.into(), response.status),
            None if ErrorKind::find(kind).is_some_and(ErrorKind::is_bad_response) => {
                ErrorGroup::BadResponse(request.into(), kind.into())
            }
            None => ErrorGroup::Message(message.into()),
        };
        let is_full = matches!(group, ErrorGroup::Message(_)) && self.groups.len() >= MAX_MESSAGES;
        if is_full && !self.groups.contains_key(&group) {
            return;
        }
        // Bodies differ by the words that are no keys, ids or times.
        let body = response.map(|response| response.body).unwrap_or_default();
        let words = body.split(|c: char| !c.is_alphanumeric() && c != '-');
        let words = Vec::from_iter(words.filter(|word| !word.contains(|c: char| c.is_ascii_digit()))).join(" ");
        let reasons = self.groups.entry(group).or_default();
        match reasons.iter().position(|known| known.words == words) {
            None if reasons.len() < MAX_BODIES => {
                reasons.push(Reason { words, first: ErrorCount { kind: message.into(), count: 1 } });
            }
            known => reasons[known.unwrap_or(0)].first.count += 1,
        }
    }

    /// The most frequent comes first.
    pub fn most_frequent(self) -> Vec<ErrorCount> {
        let mut counts = Vec::from_iter(self.groups.into_values().flatten().map(|reason| reason.first));
        counts.sort_by(|a, b| (Reverse(a.count), &a.kind).cmp(&(Reverse(b.count), &b.kind)));
        counts.truncate(MAX_REASONS);
        counts
    }
}
