//! Proposes one update for each field of an object, in the style that its endpoint takes.

use base::names::is_id;
use import::openapi::{Endpoint, InputField, free_text_rank, has_word};
use serde_json::{Map, Value, json};

use super::bodies::{BodyMaker, Fullness, is_own_id};
use super::drafts::{RequestDraft, element, inputs, shaped_like};
use super::paths::PlacedResource;
use crate::engine::file::template::{LISTED, field_at, plain_text};

const MAX_FIELDS_TRIED: usize = 16;

/// A field by its place in the body, with the values to try.
type SettableField = (String, Vec<Value>);

/// For each field, the forms of its update. `base` names the object.
pub(super) fn drafts<'e>(
    maker: &BodyMaker<'_>,
    subject: &PlacedResource<'_>,
    base: &RequestDraft<'e>,
) -> Vec<(String, Vec<RequestDraft<'e>>)> {
    let declared = base.endpoint.body.as_ref().map(|(_, body)| body).filter(|body| body.kind == "object");
    let declared = declared.filter(|body| !body.children.is_empty());
    // A patch or a free-form document has the fields of the creation.
    let body = declared.or(subject.create.body.as_ref().map(|(_, body)| body)).cloned().unwrap_or_default();
    let bodies = unchanged_bodies(maker, subject, &body, base.endpoint.method == "PATCH");
    let mut all = Vec::new();
    for (place, values) in ranked_fields(maker, subject, &body, base) {
        let forms = if takes_json_patch(base.endpoint) {
            values.iter().flat_map(|value| json_patches(base, &place, value)).collect()
        } else {
            let forms =
                bodies.iter().flat_map(|body| values.iter().map(|value| with_change(base, body, &place, value)));
            forms.flat_map(|draft| with_masks(draft, &place)).collect()
        };
        all.push((place, forms));
    }
    all
}

fn ranked_fields(
    maker: &BodyMaker<'_>,
    subject: &PlacedResource<'_>,
    body: &InputField,
    base: &RequestDraft<'_>,
) -> Vec<SettableField> {
    let mut fields = settable_fields(maker, body, "");
    fields.retain_mut(|(place, values)| {
        let current = source(subject, place).and_then(|source| field_at(&subject.sample, &source));
        values.retain(|value| Some(value) != current);
        if is_key(subject, place, current) {
            // A running server must not be left with an object whose path is not known.
            values.retain(|value| value == "{unique}" && !maker.policy.is_attached && !is_id(place));
        }
        !values.is_empty() && !base.pinned.contains(place) && !is_mask(place)
    });
    let at_creation = Vec::from_iter(inputs(subject.create).into_iter().map(|input| input.place));
    fields.sort_by_key(|(place, _)| {
        (source(subject, place).is_none(), !at_creation.contains(place), free_text_rank(place))
    });
    // A link runs other code than a plain value does.
    let is_link = |(_, values): &SettableField| {
        maker.map.resources.iter().any(|it| plain_text(&values[0]).contains(&format!("{{{}.", it.name)))
    };
    if let Some(later) = fields.get_mut(2..) {
        later.sort_by_key(|field| !is_link(field));
    }
    fields.truncate(MAX_FIELDS_TRIED);
    fields
}

/// Whether an update of this field would replace the value by which requests name the object.
fn is_key(subject: &PlacedResource<'_>, place: &str, current: Option<&Value>) -> bool {
    let key = &subject.address.key;
    let last = |place: &str| place.rsplit('.').next().map(String::from);
    let has_its_value = current.is_some() && last(place) == last(key);
    has_its_value || key.trim_start_matches("sent.") == place || (key == "unique" && place == "name")
}

pub(super) fn settable_fields(maker: &BodyMaker<'_>, object: &InputField, prefix: &str) -> Vec<SettableField> {
    if object.children.is_empty() {
        return Vec::from(["x", "y"].map(|key| (format!("{prefix}{key}"), vec!["{unique}".into()])));
    }
    let is_envelope = object.children.iter().filter(|it| !is_mask(&it.name) && !is_own_id(it)).count() == 1;
    let mut fields = Vec::new();
    for field in &object.children {
        let place = format!("{prefix}{}", field.name);
        let is_other_object =
            || !field.children.is_empty() && maker.map.is_noun(&field.name) && maker.near != Some(&field.name);
        match field.kind.as_str() {
            "object" if is_envelope || (maker.is_optional_input(field) && !is_other_object()) => {
                fields.extend(settable_fields(maker, field, &format!("{place}.")));
            }
            "object" => {}
            _ if maker.is_optional_input(field) => fields.push((place, maker.values(field))),
            _ => {}
        }
    }
    fields
}

/// The bodies that leave the object as it is, the smallest first. With all fields in each request the
/// last writer rightly wins, so no lost update can show.
fn unchanged_bodies(
    maker: &BodyMaker<'_>,
    subject: &PlacedResource<'_>,
    body: &InputField,
    is_patch: bool,
) -> Vec<Value> {
    let mut bodies = Vec::from_iter(is_patch.then(|| json!({})));
    bodies.push(unchanged(maker, subject, body, "", Fullness::Required));
    bodies.push(unchanged(maker, subject, body, "", Fullness::All));
    bodies.dedup();
    bodies
}

fn unchanged(
    maker: &BodyMaker<'_>,
    subject: &PlacedResource<'_>,
    object: &InputField,
    prefix: &str,
    fullness: Fullness,
) -> Value {
    let mut fields = Map::new();
    for field in &object.children {
        let place = format!("{prefix}{}", field.name);
        let is_wanted = field.is_required || fullness == Fullness::All;
        let has_fields = field.kind == "object" && !field.children.is_empty();
        let inner = || unchanged(maker, subject, field, &format!("{place}."), fullness);
        let value = match current_value(subject, &place) {
            Some(_) if has_fields && is_wanted => inner(),
            Some(current) if is_wanted || is_own_id(field) => current,
            _ if has_fields && object.children.len() == 1 => inner(),
            _ if !field.is_required => continue,
            _ if field.kind == "object" => inner(),
            _ if is_own_id(field) => subject.key().into(),
            _ => maker.value(field, Fullness::Required),
        };
        fields.insert(field.name.clone(), value);
    }
    fields.into()
}

/// The placeholder for the value that a fresh object has in this field.
pub(super) fn current_value(subject: &PlacedResource<'_>, place: &str) -> Option<Value> {
    Some(subject.placeholder(&source(subject, place)?).into())
}

/// Requests and responses may each have an envelope.
fn source(subject: &PlacedResource<'_>, place: &str) -> Option<String> {
    if !place.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it)) {
        return None;
    }
    let envelope = subject.address.key.rsplit_once('.').map_or("data", |(envelope, _)| envelope);
    let mut sources = vec![place.to_string()];
    sources.extend([envelope, "data", LISTED, "sent"].map(|outer| format!("{outer}.{place}")));
    sources.extend(subject.nouns.iter().find_map(|noun| place.strip_prefix(&format!("{noun}."))).map(String::from));
    // A response may have a whole object where a request has its id.
    if field_at(&subject.sample, place).is_some_and(Value::is_object) {
        sources.insert(0, format!("sent.{place}"));
    }
    sources.into_iter().find(|source| field_at(&subject.sample, source).is_some_and(|value| !value.is_null()))
}

fn with_change<'e>(base: &RequestDraft<'e>, body: &Value, place: &str, value: &Value) -> RequestDraft<'e> {
    let mut draft = RequestDraft { body: Some(body.clone()), changed: Some(place.into()), ..base.clone() };
    base.pinned.iter().for_each(|pinned| draft.set(pinned, base.get(pinned).cloned()));
    draft.with(place, value.clone())
}

/// RFC 6902.
pub(super) fn takes_json_patch(endpoint: &Endpoint) -> bool {
    endpoint.body.as_ref().is_some_and(|(media_type, body)| {
        let has = |name: &str| element(body).children.iter().any(|field| field.name == name);
        media_type.contains("json-patch") || (body.kind == "array" && has("op") && has("path"))
    })
}

fn json_patches<'e>(base: &RequestDraft<'e>, place: &str, value: &Value) -> [RequestDraft<'e>; 2] {
    let pointer = format!("/{}", place.replace('~', "~0").replace('/', "~1").replace('.', "/"));
    ["replace", "add"].map(|op| {
        let mut draft = RequestDraft { body: None, changed: Some("0.value".into()), ..base.clone() };
        draft.pin("0.op", op.into());
        draft.pin("0.path", pointer.as_str().into());
        draft.with("0.value", value.clone())
    })
}

fn is_mask(place: &str) -> bool {
    has_word(place, &["mask"]) && (has_word(place, &["update", "field"]) || place.trim_start_matches('?') == "mask")
}

/// With an update mask (AIP-134) that names the field in each usual way, and then without one.
fn with_masks<'e>(draft: RequestDraft<'e>, place: &str) -> Vec<RequestDraft<'e>> {
    let Some(mask) = inputs(draft.endpoint).into_iter().find(|input| is_mask(&input.place)) else { return vec![draft] };
    let (outer, inner) = place.split_once('.').unwrap_or((place, place));
    let mut names = vec![inner.to_string(), place.into(), outer.into(), base::names::words(inner).join("_")];
    names.dedup();
    let with_mask = |name: String| {
        let mut masked = draft.clone();
        masked.pin(&mask.place, shaped_like(mask.field, name.into()));
        masked
    };
    names.into_iter().map(with_mask).chain((!mask.field.is_required).then(|| draft.clone())).collect()
}
