//! Makes a live reply of a recorded one. What that has echoed of its call is echoed, and the ids that it has made are
//! fresh. A later reply about such an object has the values of the first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base::Seed;
use base::names::is_id;
use import::values::{ValueContext, is_date, is_uuid, is_variable, may_be_token, of_same_form};
use serde_json::Value;

use super::remember;
use crate::recording::analysis::correlation::LiveValues;
use crate::recording::analysis::request::RecordedRequest;
use crate::recording::analysis::source::RecordedStep;

/// These belong to the recorded connection, or to the bytes of the recorded body.
const DROPPED_HEADERS: [&str; 7] =
    ["alt-svc", "connection", "content-encoding", "content-length", "date", "keep-alive", "transfer-encoding"];
/// Fewer random characters would repeat.
const MIN_RANDOM_CHARACTERS: usize = 8;
/// The short ids count from here, beyond those of a sandbox.
const FIRST_NUMBER: u64 = 10_000_000;

/// The live text of each recorded one, by the [`place`] of that.
type Replacements = BTreeMap<(String, String), String>;

#[derive(Default)]
pub(super) struct ReplyWriter {
    /// For each long value, the first recorded call that has it, in its request or its reply.
    first_calls: BTreeMap<String, usize>,
    /// What the reply that has made a live id has replaced.
    objects: BTreeMap<String, Arc<Replacements>>,
    /// The latest live id for each long recorded one.
    latest_ids: BTreeMap<String, String>,
    made: u64,
}

impl ReplyWriter {
    /// `calls` are the same each time.
    pub fn write(&mut self, calls: &[RecordedStep], index: usize, live: &RecordedStep) -> Vec<u8> {
        if self.first_calls.is_empty() {
            self.find_first_calls(calls);
        }
        let call = &calls[index];
        let recorded = as_message(call);
        let wanted = Arc::new(recorded.values().into_iter().map(|(_, text)| text).collect());
        let echoes = LiveValues::from_requests(wanted, call, &live.request);
        let sent =
            BTreeSet::from_iter(call.request.values().iter().map(|(context, text)| (context.is_id, text.clone())));
        let objects =
            Vec::from_iter(live.request.values().iter().filter_map(|(_, text)| self.objects.get(text).cloned()));
        let mut replaced = Replacements::new();
        let mut new_ids = Vec::new();
        let reply = recorded.with_values(&mut |context, text| {
            let place = place(context, text);
            let known = || replaced.get(&place).or_else(|| objects.iter().find_map(|it| it.get(&place))).cloned();
            let is_sent =
                sent.contains(&(true, text.into())) || (may_be_token(text) && sent.contains(&(false, text.into())));
            let is_first = self.first_calls.get(text).is_none_or(|first| *first == index);
            let is_made =
                !call.is_read && call.response.status < 400 && is_id_of_reply(context, text) && is_first && !is_sent;
            let new = if is_made && !replaced.contains_key(&place) {
                new_ids.push(self.fresh_id(text));
                new_ids.last().cloned()
            } else {
                let echo = echoes.get(call, context, text).filter(|_| !is_made).map(|(_, it)| it.text.clone());
                echo.or_else(known).or_else(|| self.latest_ids.get(text).cloned())
            };
            replaced.extend(new.clone().map(|new| (place, new)));
            new
        });
        let replaced = Arc::new(replaced);
        new_ids.into_iter().for_each(|id| remember(&mut self.objects, id, replaced.clone()));
        to_bytes(call.response.status, &reply, live.request.method == "HEAD")
    }

    fn find_first_calls(&mut self, calls: &[RecordedStep]) {
        for (index, call) in calls.iter().enumerate() {
            let values = call.request.values().into_iter().chain(as_message(call).values()).map(|(_, text)| text);
            values.filter(|text| may_be_token(text)).for_each(|text| _ = self.first_calls.entry(text).or_insert(index));
        }
    }

    /// It has the form of the recorded one, and keeps a prefix like `ch_`.
    fn fresh_id(&mut self, recorded: &str) -> String {
        self.made += 1;
        let mut rng = Seed(self.made).derive(recorded).rng();
        let is_prefix = |it: char| it.is_ascii_alphabetic() || it == '_';
        let letters = &recorded[..recorded.find(|it| !is_prefix(it)).unwrap_or(recorded.len())];
        let start = letters.rfind('_').map_or(recorded.chars().next().map_or(0, char::len_utf8), |end| end + 1);
        let mut id = if recorded.len() - start < MIN_RANDOM_CHARACTERS {
            format!("{}{}", recorded.trim_end_matches(|it: char| it.is_ascii_digit()), FIRST_NUMBER + self.made)
        } else {
            format!("{}{}", &recorded[..start], of_same_form(&recorded[start..], &mut rng))
        };
        // The version and the variant.
        for at in [14, 19].into_iter().filter(|_| is_uuid(recorded)) {
            id.replace_range(at..=at, &recorded[at..=at]);
        }
        if may_be_token(recorded) {
            self.latest_ids.insert(recorded.into(), id.clone());
        }
        id
    }
}

/// A long value means the same anywhere. A short id means the same in each field for ids.
fn place(context: &ValueContext, text: &str) -> (String, String) {
    let field = if may_be_token(text) || context.is_id { "" } else { &context.name };
    (field.into(), text.into())
}

fn is_id_of_reply(context: &ValueContext, text: &str) -> bool {
    let name = context.name.to_lowercase();
    let is_named_so = context.is_id || name == "sid" || name.ends_with("reference");
    is_named_so && is_variable(text) && !is_date(text) && !text.contains([' ', '/'])
}

/// The reply of a call, in the form whose values can be replaced.
fn as_message(call: &RecordedStep) -> RecordedRequest {
    let lines = call.response.head.lines().filter_map(|line| line.split_once(':'));
    let kept = lines.filter(|(name, _)| !DROPPED_HEADERS.iter().any(|dropped| name.eq_ignore_ascii_case(dropped)));
    let headers = kept.map(|(name, value)| (name.into(), value.trim().into())).collect();
    RecordedRequest { headers, body: call.response.text.clone().into(), ..RecordedRequest::default() }
}

fn to_bytes(status: u16, reply: &RecordedRequest, is_head: bool) -> Vec<u8> {
    let body = with_ids_first(&reply.body).map_or_else(|| reply.body.clone(), String::into_bytes);
    let mut head = format!("HTTP/1.1 {status} {}\r\n", if status < 400 { "OK" } else { "Error" });
    for (name, value) in &reply.headers {
        head += &format!("{name}: {}\r\n", value.replace(['\r', '\n'], " "));
    }
    head += &format!("Content-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), if is_head { &[] } else { &body }].concat()
}

/// Replacing a value sorts the fields of JSON, and effects are counted by the ids at the start of a reply.
fn with_ids_first(body: &[u8]) -> Option<String> {
    let Value::Object(fields) = serde_json::from_slice(body).ok()? else { return None };
    let mut fields = Vec::from_iter(fields);
    fields.sort_by_key(|(name, value)| (!is_id(name), value.is_object() || value.is_array()));
    let texts = Vec::from_iter(fields.into_iter().map(|(name, value)| format!("{}:{value}", Value::from(name))));
    Some(format!("{{{}}}", texts.join(",")))
}
