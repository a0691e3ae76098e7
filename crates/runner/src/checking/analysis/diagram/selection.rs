//! Chooses the calls to draw: those of the requests, and of the uncertain ones only those that could
//! explain a failure.

use std::collections::BTreeSet;

use calls::CallKind;

use super::origins::{CallOrigin, signature};
use super::requests::ClientRequest;
use super::{CLIENTS, race};
use crate::run_folder::calls::CallRecord;

/// For requests that the finding's text gives no letter.
const FIRST_LETTER: char = 'P';
/// Of the writes with a request's value.
const MAX_MENTIONS: usize = 6;
/// Of the other calls that may serve no drawn request at all.
const MAX_UNCERTAIN: usize = 6;

pub(super) struct DrawnCall<'r> {
    pub call: &'r CallRecord,
    /// The letter of its request, if that is known.
    pub request: Option<char>,
    /// What a client's write has sent. The record lacks the bodies of HTTP requests.
    pub value: Option<String>,
    pub is_in_race: bool,
}

pub(super) struct CallSelection<'r> {
    /// In order of sending.
    pub calls: Vec<DrawnCall<'r>>,
    /// How many more calls may serve the requests.
    left_out: usize,
}

impl CallSelection<'_> {
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.calls.iter().any(|call| call.request.is_none()) {
            notes.push(
                "`?`: the call's request is not known, because requests overlap or it may be background work.".into(),
            );
        }
        match self.left_out {
            0 => {}
            1 => notes.push("Not drawn: 1 call at the same time whose request is not known.".into()),
            count => notes.push(format!("Not drawn: {count} calls at the same time whose request is not known.")),
        }
        let hidden = BTreeSet::from_iter(self.calls.iter().filter_map(|drawn| drawn.call.tls));
        notes.extend(hidden.into_iter().map(|tls| format!("{}.", tls.hint())));
        notes
    }
}

pub(super) fn select<'r>(
    calls: &'r [CallRecord],
    requests: &[ClientRequest],
    origins: &[CallOrigin],
) -> CallSelection<'r> {
    let mut chosen = BTreeSet::new();
    for (number, request) in requests.iter().enumerate() {
        chosen.extend(mentions(calls, request, |index| origins[index].requests.contains(&number)));
    }
    // The same writes with other values are those of other requests.
    let with_value = BTreeSet::from_iter(chosen.iter().map(|index| signature(&calls[*index])));
    let possible =
        (0..calls.len()).filter(|it| !origins[*it].requests.is_empty() && calls[*it].kind != CallKind::Login);
    chosen.extend(possible.clone().filter(|index| origins[*index].is_exclusive));
    let matters =
        |call: &CallRecord| (is_write(call) || call.fault.is_some()) && !with_value.contains(&signature(call));
    let mut uncertain = Vec::from_iter(possible.clone().filter(|it| !chosen.contains(it) && matters(&calls[*it])));
    // Of so many, most are those of other requests.
    if uncertain.len() > MAX_UNCERTAIN {
        uncertain.retain(|index| calls[*index].fault.is_some());
    }
    chosen.extend(uncertain.into_iter().take(MAX_UNCERTAIN));
    let candidates = Vec::from_iter(possible.clone());
    let in_race = race::calls_in_race(calls, &candidates, origins);
    chosen.extend(&in_race);
    let letter = |number: usize| requests[number].letter.or_else(|| (FIRST_LETTER..='Z').nth(number));
    let drawn = |index: &usize| DrawnCall {
        call: &calls[*index],
        is_in_race: in_race.contains(index),
        request: origins[*index].known_request().and_then(letter),
        value: requests.iter().find(|request| request.calls == [*index]).and_then(|request| request.value.clone()),
    };
    CallSelection {
        calls: chosen.iter().map(drawn).collect(),
        left_out: possible.filter(|it| !chosen.contains(it)).count(),
    }
}

/// The services' writes with the request's value. If no earlier write had that value, those of
/// background workers count too.
fn mentions(calls: &[CallRecord], request: &ClientRequest, may_serve: impl Fn(usize) -> bool) -> Vec<usize> {
    let Some(value) = &request.value else { return Vec::new() };
    let has_value = |call: &CallRecord| call.from != CLIENTS && is_write(call) && call.values.contains(value);
    let mut found = Vec::from_iter((0..calls.len()).filter(|index| has_value(&calls[*index])));
    let is_distinctive = found.len() <= MAX_MENTIONS && found.iter().all(|index| *index > request.calls[0]);
    if !is_distinctive {
        found.retain(|index| may_serve(*index));
    }
    found.truncate(MAX_MENTIONS);
    found
}

pub(super) fn is_write(call: &CallRecord) -> bool {
    matches!(call.kind, CallKind::Write | CallKind::TransactionWrite | CallKind::Commit)
}
