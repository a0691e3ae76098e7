//! Guesses which objects go into the inputs whose names do not say it. A shared system gets no such guess.

use import::openapi::InputField;
use serde_json::Value;

use super::bodies::{BodyMaker, is_name};
use super::drafts::{RequestDraft, RequestInput, element, inputs, shaped_like};
use super::paths::PathMap;
use crate::engine::file::ApiFile;

const MAX_OPEN_INPUTS: usize = 3;
const MAX_COMBINATIONS: usize = 24;

/// The inputs of a request that may refer to any resource.
pub(crate) fn open_inputs<'a>(api: &ApiFile, map: &PathMap<'_>, draft: &RequestDraft<'a>) -> Vec<RequestInput<'a>> {
    let maker = BodyMaker::for_draft(api, map, draft);
    let mut all = inputs(draft.endpoint);
    all.retain(|RequestInput { place, field }| {
        let is_new = draft.changed.as_ref().is_none_or(|changed| changed == place) && !draft.pinned.contains(place);
        is_new && draft.get(place).is_some() && !guesses(&maker, draft, field).is_empty()
    });
    all.sort_by_key(|input| !maker.may_refer_to_anything(input.field));
    all.truncate(MAX_OPEN_INPUTS);
    all
}

/// One value for each resource that a field may refer to.
pub(crate) fn guesses(maker: &BodyMaker<'_>, draft: &RequestDraft<'_>, field: &InputField) -> Vec<Value> {
    let inner = element(field);
    let is_plain_text =
        inner.kind == "string" && inner.format.is_empty() && inner.choices.is_empty() && !is_name(inner);
    let may_be_text_key = field.is_required && is_plain_text && maker.references(inner).is_empty();
    if !maker.policy.is_disposable() || !(may_be_text_key || maker.may_refer_to_anything(field)) {
        return Vec::new();
    }
    let targets = maker.map.guessed_targets(maker.api, draft.endpoint, maker.near);
    let references = targets.into_iter().filter_map(|target| target.references_for(inner).into_iter().next());
    references.map(|value| shaped_like(field, value)).collect()
}

/// The request with objects in its open inputs.
pub(crate) fn combinations<'a>(api: &ApiFile, map: &PathMap<'_>, draft: &RequestDraft<'a>) -> Vec<RequestDraft<'a>> {
    let maker = BodyMaker::for_draft(api, map, draft);
    // Each with the sum of the ranks of its guesses.
    let mut all = vec![(0, draft.clone())];
    for RequestInput { place, field } in open_inputs(api, map, draft) {
        let mut values = guesses(&maker, draft, field);
        if let Some(made_up) = draft.get(&place).filter(|value| !value.is_null()) {
            let rank = if maker.may_refer_to_anything(field) { values.len().min(2) } else { 0 };
            values.insert(rank, made_up.clone());
        }
        let with_each = |(sum, draft): &(usize, RequestDraft<'a>)| {
            Vec::from_iter(
                values.iter().enumerate().map(|(rank, value)| (sum + rank, draft.with(&place, value.clone()))),
            )
        };
        all = all.iter().flat_map(with_each).collect();
        all.sort_by_key(|(sum, _)| *sum);
        all.truncate(MAX_COMBINATIONS);
    }
    all.into_iter().map(|(_, draft)| draft).collect()
}
