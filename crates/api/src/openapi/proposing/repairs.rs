//! Chooses the next form of a request: a repair of the one that was refused, or else another proposal.

use std::collections::VecDeque;

use import::openapi::InputField;
use serde_json::Value;

use super::bodies::{BodyMaker, is_plain};
use super::drafts::{RequestDraft, element, inputs, shaped_like};
use super::obstacles::Obstacle;
use super::paths::PathMap;
use super::refusals::{self, Complaint};
use super::{links, updates};
use crate::engine::file::ApiFile;
use crate::engine::file::template::RequestTemplate;
use crate::engine::judging::answers::ApiResponse;

/// Much may wait for a creation.
const MAX_REPAIRS_OF_CREATION: usize = 24;
const MAX_REPAIRS: usize = 6;
const UNSUPPORTED_MEDIA_TYPE: u16 = 415;
const MEDIA_TYPES: [&str; 3] = ["application/json", "application/merge-patch+json", "application/vnd.api+json"];

/// The forms of one request. Each that it hands out has passed the policy.
pub(crate) struct RequestAttempts<'a> {
    waiting: VecDeque<RequestDraft<'a>>,
    sent: Vec<RequestTemplate>,
    repairs: usize,
    has_guessed_links: bool,
    /// Why the first form was not handed out.
    pub obstacle: Option<Obstacle>,
}

/// What a request was answered.
pub(crate) struct Refusal {
    pub status: u16,
    pub answer: String,
    /// The body that was sent, without placeholders.
    pub sent: String,
    /// The status and the start of the answer, for people.
    pub description: String,
}

impl Refusal {
    pub fn new(response: &ApiResponse, request: &RequestTemplate) -> Refusal {
        Refusal {
            status: response.meaning,
            answer: response.text.clone(),
            sent: request.body.clone(),
            description: response.describe(),
        }
    }
}

impl<'a> RequestAttempts<'a> {
    pub fn new(drafts: Vec<RequestDraft<'a>>) -> RequestAttempts<'a> {
        RequestAttempts {
            waiting: drafts.into(),
            sent: Vec::new(),
            repairs: 0,
            has_guessed_links: false,
            obstacle: None,
        }
    }

    pub fn next(&mut self, api: &ApiFile, map: &PathMap<'_>) -> Option<(RequestDraft<'a>, RequestTemplate)> {
        while let Some(draft) = self.waiting.pop_front() {
            match sendable(map, &draft) {
                Ok(request) if self.sent.contains(&request) => {}
                Ok(request) => {
                    self.sent.push(request.clone());
                    return Some((draft, request));
                }
                Err(obstacle) => {
                    self.obstacle.get_or_insert(obstacle);
                    self.guess_links(api, map, &draft);
                }
            }
        }
        None
    }

    pub fn note_refusal(&mut self, api: &ApiFile, map: &PathMap<'_>, draft: &RequestDraft<'a>, refusal: &Refusal) {
        if matches!(refusal.status, 401 | 403 | 405 | 501) {
            // Only another object may help.
            let objects = |it: &RequestDraft<'_>| it.render(map).map(|it| api.needs(&it).len());
            self.waiting.retain(|other| other.path != draft.path || objects(other) != objects(draft));
            return;
        }
        let limit = if draft.creates { MAX_REPAIRS_OF_CREATION } else { MAX_REPAIRS };
        match repaired(&BodyMaker::for_draft(api, map, draft), draft, refusal) {
            Some(repair) if self.repairs < limit => {
                self.repairs += 1;
                self.waiting.push_front(repair);
            }
            _ => self.guess_links(api, map, draft),
        }
    }

    /// No read has shown the made-up text of a creation. An object without one can still be known by its id.
    pub fn note_lost_text(&mut self, map: &PathMap<'_>) {
        self.waiting.retain(|draft| draft.render(map).is_ok_and(|request| !request.has_unique_value()));
        self.has_guessed_links = true;
    }

    fn guess_links(&mut self, api: &ApiFile, map: &PathMap<'_>, draft: &RequestDraft<'a>) {
        if !std::mem::replace(&mut self.has_guessed_links, true) {
            self.waiting.extend(links::combinations(api, map, draft));
        }
    }
}

/// Without a fresh name or an object of the run, a write may be a switch of the whole server.
pub(crate) fn sendable(map: &PathMap<'_>, draft: &RequestDraft<'_>) -> Result<RequestTemplate, Obstacle> {
    let request = draft.render(map)?;
    let is_fresh = draft.creates && (request.has_unique_value() || map.policy.is_disposable());
    if is_fresh || !request.resource_names().is_empty() { Ok(request) } else { Err(Obstacle::NoOwnObject) }
}

/// The request with another value in each input that the refusal names. `None` if nothing is left to try.
fn repaired<'a>(maker: &BodyMaker<'_>, draft: &RequestDraft<'a>, refusal: &Refusal) -> Option<RequestDraft<'a>> {
    if refusal.status == UNSUPPORTED_MEDIA_TYPE {
        let mut others = MEDIA_TYPES.into_iter().filter(|it| *it != draft.media_type);
        let media_type = others.clone().find(|it| refusal.answer.contains(it)).or(others.next())?;
        return Some(RequestDraft { media_type, ..draft.clone() });
    }
    let mut repair = draft.clone();
    for complaint in refusals::complaints(&refusal.answer) {
        for (place, field) in blamed_inputs(draft, &complaint) {
            let sent = draft.get(&place).cloned();
            if repair.get(&place) != sent.as_ref() {
                break;
            }
            let is_new =
                |value: &Option<Value>| *value != sent && !draft.refused.contains(&(place.clone(), value.clone()));
            let blamed = BlamedInput { maker, draft, place: &place, field: &field };
            if let Some(value) = blamed.values(&complaint, &refusal.sent).into_iter().find(is_new) {
                repair.set(&place, value);
                repair.refused.push((place, sent));
                break;
            }
        }
    }
    (repair.refused.len() > draft.refused.len()).then_some(repair)
}

/// The places and fields that a complaint may be about, the likeliest first.
fn blamed_inputs(draft: &RequestDraft<'_>, complaint: &Complaint) -> Vec<(String, InputField)> {
    let mut all = Vec::from_iter(inputs(draft.endpoint).into_iter().map(|input| (input.place, input.field.clone())));
    let added = draft.refused.iter().map(|(place, _)| place.clone()).chain(complaint.missing_place());
    for place in added {
        let field = undeclared_field(&place);
        let is_declared = |(other, declared): &(String, InputField)| {
            declared.name.eq_ignore_ascii_case(&field.name) || other.starts_with(&format!("{place}."))
        };
        if !all.iter().any(is_declared) {
            all.push((place, field));
        }
    }
    all.retain(|(place, _)| !draft.pinned.contains(place));
    if all.iter().any(|(_, field)| complaint.is_at(&field.name)) {
        all.retain(|(_, field)| complaint.is_at(&field.name));
    } else {
        // An update has only one new value, so an answer need not name it.
        all.retain(|(place, it)| complaint.mention(&it.name).is_some() || draft.changed.as_ref() == Some(place));
    }
    all.sort_by_cached_key(|(place, field)| {
        let fits = draft.get(place).is_none() == complaint.says_missing();
        let mention = complaint.mention(&field.name);
        (!fits, mention.is_none(), mention, std::cmp::Reverse(field.name.len()), place.matches('.').count())
    });
    all
}

fn undeclared_field(place: &str) -> InputField {
    InputField {
        name: place.rsplit(['.', '?']).next().unwrap_or_default().into(),
        unique_text: Some("{unique}".into()),
        ..InputField::default()
    }
}

struct BlamedInput<'a> {
    maker: &'a BodyMaker<'a>,
    draft: &'a RequestDraft<'a>,
    place: &'a str,
    field: &'a InputField,
}

impl BlamedInput<'_> {
    /// `None` leaves the input out.
    fn values(&self, complaint: &Complaint, sent: &str) -> Vec<Option<Value>> {
        let BlamedInput { maker, draft, place, field } = *self;
        let is_changed = draft.changed.as_deref() == Some(place);
        let is_sent = draft.get(place).is_some();
        let offered = self.offered(complaint, sent);
        let mut values = if is_sent { [offered, maker.values(field)] } else { [maker.values(field), offered] }.concat();
        if !is_changed || complaint.mention(&field.name).is_some() || complaint.is_at(&field.name) {
            values.extend(links::guesses(maker, draft, field));
        }
        values.retain(|value| maker.policy.allows_repair(draft, field, value));

        let mut all = Vec::new();
        if !is_changed && (complaint.says_unwanted() || (!field.is_required && !complaint.says_missing())) {
            all.push(None);
        }
        if draft.changed.is_some() && !is_changed {
            let subject = maker.near.and_then(|name| maker.map.resource(name));
            all.extend(subject.and_then(|it| updates::current_value(it, place)).map(Some));
        }
        all.extend(values.into_iter().map(Some));
        all
    }

    /// What the complaint itself suggests.
    fn offered(&self, complaint: &Complaint, sent: &str) -> Vec<Value> {
        let field = element(self.field);
        let mut with_choices = field.clone();
        with_choices.choices = complaint.choices(&field.name, sent);
        // A list of allowed values may be that of other people's objects.
        let may_name_object = base::names::is_id(&field.name) || self.maker.map.is_noun(&field.name);
        if may_name_object && !self.maker.policy.is_disposable() {
            return Vec::new();
        }
        let mut values = with_choices.choices.clone();
        values.retain(|value| is_plain(value) && self.maker.may_send(&with_choices, value));
        values.extend(complaint.formats(&field.name, !matches!(field.kind.as_str(), "integer" | "number")));
        values.retain(|value| self.maker.may_send(field, value));
        values.into_iter().map(|value| shaped_like(self.field, value)).collect()
    }
}
