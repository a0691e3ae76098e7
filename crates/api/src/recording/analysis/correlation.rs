//! Which live token or id stands for a recorded one.
//!
//! Each live response is laid beside the recorded one. Where it has another value at the same place,
//! later requests send that one. A long value is replaced wherever it stands. A short one, such as `7`,
//! is replaced only in a field of the same name, or as the id of the same kind of object. What the same user
//! or test has got counts first, and an id of no known kind never comes from a test that ran at the same time.
//! A value that the second user types differently is replaced only where [`TypedValue`] says that it is meant.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use import::html::hidden_fields;
use import::values::{
    MAX_NESTING, Reference, TypedValue, ValueContext, may_be_token, names_account, names_person, parts, percent_decoded,
};
use serde_json::Value;

use super::request::RecordedRequest;
use super::second_user::OwnValue;
use super::source::{RecordedStep, TestSpan};
use crate::engine::file::template::plain_text;
use crate::engine::judging::answers::ApiResponse;

mod alignment;

#[derive(Clone, Default)]
pub(crate) struct LiveValues {
    /// The values that any recorded request sends. No others are kept.
    wanted: Arc<BTreeSet<String>>,
    /// By the recorded value, the latest last.
    known: BTreeMap<String, Vec<LiveValue>>,
    /// What the second user types instead of a recorded value, by that value. No response changes it.
    typed: BTreeMap<String, (TypedValue, LiveValue)>,
    /// The field of a typed value, and a doubtful place that needs the recorded text.
    pub fixed_places: Vec<[String; 2]>,
}

#[derive(Clone)]
pub(crate) struct LiveValue {
    pub text: String,
    /// The index of the step whose response had it.
    pub step: usize,
    context: ValueContext,
    origin: ValueOrigin,
    /// Who has got it.
    user: usize,
    test: TestSpan,
}

/// How well a value suits a field, from the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    Exact,
    /// It is the id of the same kind of object.
    Kind,
    AnyId,
}

/// How a value was found, from the least certain way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ValueOrigin {
    /// By the words around it.
    Text,
    /// In a JSON list, whose items may be aligned wrongly.
    Listed,
    /// By the name of a header, a cookie or a hidden field.
    Named,
    /// In a call, whose reply may echo it.
    Sent,
    Json,
    Typed,
}

/// Compares the two responses to one step.
struct ResponseComparison<'a> {
    values: &'a mut LiveValues,
    step: usize,
    recorded: &'a RecordedStep,
    /// The short ids in its request, each with its noun.
    sent_ids: BTreeSet<(String, String)>,
}

impl LiveValues {
    pub fn new(wanted: Arc<BTreeSet<String>>) -> LiveValues {
        LiveValues { wanted, ..LiveValues::default() }
    }

    /// What a live call has in place of the values of a recorded one.
    pub fn from_requests(wanted: Arc<BTreeSet<String>>, call: &RecordedStep, live: &RecordedRequest) -> LiveValues {
        let mut values = LiveValues::new(wanted);
        let mut comparison =
            ResponseComparison { values: &mut values, step: 0, recorded: call, sent_ids: BTreeSet::new() };
        let mut live_fields: BTreeMap<String, VecDeque<String>> = BTreeMap::new();
        live.fields()
            .into_iter()
            .for_each(|(context, text)| live_fields.entry(context.name).or_default().push_back(text));
        for (context, old) in call.request.fields() {
            if let Some(new) = live_fields.get_mut(&context.name).and_then(VecDeque::pop_front) {
                comparison.add(&context, [&old, &new], ValueOrigin::Sent, MAX_NESTING);
            }
        }
        values
    }

    /// What a step sends in place of a recorded value.
    pub fn get(&self, step: &RecordedStep, context: &ValueContext, recorded: &str) -> Option<(Fit, &LiveValue)> {
        if let Some((typed, live)) = self.typed.get(recorded) {
            let is_meant = match typed.reference_at(context) {
                Reference::Certain => true,
                Reference::Doubtful => !self.fixed_places.contains(&[typed.field.clone(), context.name.clone()]),
                Reference::Unrelated => false,
            };
            return is_meant.then_some((Fit::Exact, live));
        }
        let mut all = self.known.get(recorded)?.iter().rev();
        if may_be_token(recorded) {
            return Some((Fit::Exact, all.next()?));
        }
        if context.name.is_empty() {
            return None;
        }
        let fit = |it: &LiveValue| {
            let is_in_json = matches!(it.origin, ValueOrigin::Json | ValueOrigin::Listed);
            let has_name = it.context.name == context.name;
            let has_noun = it.context.noun == context.noun;
            let is_same_kind = it.origin != ValueOrigin::Text && has_noun && (it.context.is_id || context.is_id);
            let is_echo = it.origin == ValueOrigin::Sent;
            if has_name && (has_noun || is_echo || it.origin == ValueOrigin::Named) {
                Some(Fit::Exact)
            } else if is_same_kind || (is_echo && is_same_word(&it.context.name, &context.name)) {
                Some(Fit::Kind)
            } else {
                // The id of an account is seldom meant where another noun stands.
                let is_other_kind = names_account(&it.context.noun) && !names_person(&context.noun);
                let are_ids = is_in_json && context.is_id && it.context.is_id;
                (are_ids && !is_other_kind && !it.test.runs_beside(step.test)).then_some(Fit::AnyId)
            }
        };
        let rank =
            |(fit, it): &(Fit, &LiveValue)| (*fit == Fit::AnyId, it.test != step.test, it.user != step.user, *fit);
        all.filter_map(|it| Some((fit(it)?, it))).min_by_key(rank)
    }

    /// From now on, the second user types another text in place of a recorded one.
    pub fn set_typed(&mut self, own: &OwnValue) {
        let value = LiveValue {
            text: own.text.clone(),
            step: own.step,
            context: ValueContext::default().field(&own.typed.field),
            origin: ValueOrigin::Typed,
            user: 0,
            test: TestSpan::default(),
        };
        self.typed.insert(own.typed.text.clone(), (own.typed.clone(), value));
    }

    pub fn is_typed(&self, recorded: &str) -> bool {
        self.typed.contains_key(recorded)
    }

    pub fn learn(&mut self, index: usize, step: &RecordedStep, live: &ApiResponse) {
        let recorded = &step.response;
        let sent =
            step.request.body_fields().into_iter().filter(|(context, text)| context.is_id && !may_be_token(text));
        let sent_ids = sent.map(|(context, text)| (context.noun, text)).collect();
        let mut comparison = ResponseComparison { values: self, step: index, recorded: step, sent_ids };
        // The response to a sign-up or a login is about an account, whatever its path is.
        let context = ValueContext::of_target(if step.has_password { "/users" } else { &step.request.target });
        comparison.add_named(&context, [recorded, live].map(header_values));
        if !recorded.json.is_null() {
            return comparison.add_json(&context, [&recorded.json, &live.json], ValueOrigin::Json);
        }
        let pages = [recorded.text.as_str(), &live.text];
        comparison.add_named(&context, pages.map(hidden_fields));
        comparison.add_text(pages);
    }
}

impl ResponseComparison<'_> {
    fn live_text(&self, context: &ValueContext, old: &str) -> Option<String> {
        Some(self.values.get(self.recorded, context, old)?.1.text.clone())
    }

    fn add_named(&mut self, outer: &ValueContext, [recorded, live]: [BTreeMap<String, Vec<String>>; 2]) {
        for (name, olds) in &recorded {
            let Some(news) = live.get(name) else { continue };
            let context = outer.field(name);
            let live_values = BTreeSet::from_iter(news);
            for (index, old) in olds.iter().enumerate() {
                // The forms of a list may have another order or number. Any of them has a good token.
                let new = if live_values.contains(old) { old } else { &news[index.min(news.len() - 1)] };
                self.add(&context, [old, new], ValueOrigin::Named, MAX_NESTING);
            }
        }
    }

    fn add_text(&mut self, texts: [&str; 2]) {
        let [recorded, live] = texts.map(|text| html_escape::decode_html_entities(text).replace("\\/", "/"));
        for pair in alignment::replaced_words(&recorded, &live) {
            self.add(&ValueContext::default(), pair, ValueOrigin::Text, MAX_NESTING);
        }
    }

    fn add_json(&mut self, context: &ValueContext, pair: [&Value; 2], origin: ValueOrigin) {
        match pair {
            [Value::Object(recorded), Value::Object(live)] => {
                for (name, old) in recorded {
                    let live_name = self.live_text(&ValueContext::default(), name);
                    if let Some(new) = live.get(live_name.as_ref().unwrap_or(name)) {
                        self.add_json(&context.field(name), [old, new], origin);
                    }
                }
            }
            [Value::Array(recorded), Value::Array(live)] => {
                let translate = |context: &ValueContext, old: &str| self.live_text(context, old);
                for pair in alignment::similar_items(context, [recorded, live], &translate) {
                    self.add_json(context, pair, ValueOrigin::Listed);
                }
            }
            [Value::String(old), Value::String(new)] if old.contains('<') => self.add_text([old, new]),
            [old @ (Value::String(_) | Value::Number(_)), new @ (Value::String(_) | Value::Number(_))] => {
                self.add(context, [&plain_text(old), &plain_text(new)], origin, MAX_NESTING);
            }
            _ => {}
        }
    }

    fn add(&mut self, context: &ValueContext, [old, new]: [&str; 2], origin: ValueOrigin, depth: usize) {
        let RecordedStep { user, test, .. } = *self.recorded;
        let mut value = LiveValue { text: new.into(), step: self.step, context: context.clone(), origin, user, test };
        // `setShippingMethod` gets the id of a method, and may answer with that of an order.
        if context.is_id && self.sent_ids.contains(&(context.noun.clone(), old.into())) {
            value.context.noun.clear();
        }
        self.store(old, value);
        if old == new || depth == 0 {
            return;
        }
        // Scripts decode a cookie before they send it.
        if old.contains('%') {
            self.add(context, [&percent_decoded(old), &percent_decoded(new)], origin, 0);
        }
        let [olds, news] = [old, new].map(|text| parts(context, text));
        if olds.len() == news.len() {
            for (old, new) in olds.iter().zip(&news).filter(|(old, new)| old.text != new.text) {
                self.add(&old.context, [&old.text, &new.text], origin, depth - 1);
            }
        }
    }

    fn store(&mut self, old: &str, value: LiveValue) {
        if !self.values.wanted.contains(old) || value.text.is_empty() || !may_be_generated(old, &value) {
            return;
        }
        // An equal short value is kept, so that no other object's id is taken for it.
        if may_be_token(old) && old == value.text {
            return;
        }
        let known = self.values.known.entry(old.into()).or_default();
        let is_same = |it: &LiveValue| {
            let has_context = it.context.name == value.context.name && it.context.noun == value.context.noun;
            may_be_token(old) || (has_context && it.user == value.user)
        };
        if let Some(index) = known.iter().position(is_same) {
            let is_long_id = may_be_token(old) && value.context.is_id;
            let is_reloaded = value.origin == ValueOrigin::Text && known[index].step == value.step && may_be_token(old);
            let may_change = (value.origin >= ValueOrigin::Named || is_reloaded) && !is_long_id;
            if !may_change || known[index].text == value.text {
                return;
            }
            known.remove(index);
        }
        known.push(value);
    }
}

/// Whether one name has all words of the other, as `amount_received` has that of `amount`.
fn is_same_word(sent: &str, received: &str) -> bool {
    let [sent, received] = [sent, received].map(|name| BTreeSet::from_iter(base::names::words(name)));
    !sent.is_empty() && (sent.is_subset(&received) || received.is_subset(&sent))
}

/// Another word in the place of a word is other content.
fn may_be_generated(old: &str, value: &LiveValue) -> bool {
    let is_wordy = |text: &str| text.chars().skip(1).all(|it| it.is_lowercase() || " -_./@".contains(it));
    let has_digit = |text: &str| text.contains(|it: char| it.is_ascii_digit());
    let is_named_so = value.origin != ValueOrigin::Text && (value.context.is_id || value.context.is_secret());
    is_named_so
        || value.origin == ValueOrigin::Sent
        || [old, &value.text].into_iter().any(|text| has_digit(text) || !is_wordy(text))
}

/// The values of the headers and of the cookies, by their names.
fn header_values(response: &ApiResponse) -> BTreeMap<String, Vec<String>> {
    let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in response.head.lines().filter_map(|line| line.split_once(':')) {
        let name = name.to_ascii_lowercase();
        if !matches!(name.as_str(), "set-cookie" | "date" | "expires" | "content-length") {
            all.entry(name).or_default().push(value.trim().into());
        }
    }
    for (name, value) in response.cookies() {
        all.entry(name.into()).or_default().push(value.into());
    }
    all
}

#[cfg(test)]
mod tests;
