//! Finds out what the answer for a missing object looks like, and by that how the API refuses.

use serde_json::Value;

use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::{field_at, plain_text};
use crate::engine::file::{ApiResource, SuccessField};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::model::SetId;
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::{self, ApiObject};

/// Fits a signed 32-bit column, and is beyond the rows of a test server.
pub(super) const UNUSED_NUMBER: u64 = 2_000_000_011;

/// Reads an object and one that does not exist. Sets the resource's `missing`, and the file's `success`.
pub(super) async fn learn(app: &mut TestedApp, index: usize, (set, object): &(SetId, ApiObject)) -> ApiResult<()> {
    let resource = app.api.resources[index].clone();
    let absent = resource.key_field().and_then(|key| absent_like(object, key));
    let (Some(read), Some(absent)) = (&resource.read, absent) else { return Ok(()) };
    let mut responses = Vec::new();
    for object in [object, &absent] {
        let request = objects::fill_for(app, *set, Some(object), read)?;
        responses.push(app.client.send(&format!("look for the {}", resource.name), &request).await?);
    }
    let [found, missing] = &mut responses[..] else { unreachable!("two were sent") };
    if !found.is_success() || missing.is_inconclusive() {
        return Ok(());
    }
    if missing.is_success() && app.api.success.is_none() {
        let marker = object.marker.as_deref().unwrap_or(&app.objects.tag(*set)).to_string();
        app.api.success = SuccessField::infer(&[&found.json, &object.answer], &missing.json, &marker);
        app.client.success.clone_from(&app.api.success);
        app.client.interpret(missing);
    }
    if is_told_apart(found, missing) {
        app.api.resources[index].missing = missing.outline();
    }
    Ok(())
}

/// For a file that does not say it: one object of the first resource shows it for all.
pub(crate) async fn learn_if_unknown(app: &mut TestedApp) -> ApiResult<()> {
    let resources = &app.api.resources;
    let is_readable = |it: &ApiResource| it.dropped.is_none() && it.read.is_some() && !it.is_profile();
    let Some(index) = resources.iter().position(is_readable) else { return Ok(()) };
    if app.api.success.is_some() || resources.iter().any(|resource| !resource.missing.is_empty()) {
        return Ok(());
    }
    let resource = resources[index].clone();
    if let Ok(sample) = attempt(super::resources::create_sample(app, &resource).await)? {
        drop(attempt(learn(app, index, &sample).await)?);
    }
    let missing = app.api.resources[index].missing.clone();
    app.api.resources.iter_mut().for_each(|resource| resource.missing.clone_from(&missing));
    app.remove_objects().await;
    Ok(())
}

/// A server error would hide a read that fails for an object that exists.
fn is_told_apart(found: &ApiResponse, missing: &ApiResponse) -> bool {
    found.outline() != missing.outline() && missing.meaning < 500
}

/// The same object with a key of the same form that no object has.
pub(super) fn absent_like(object: &ApiObject, key: &str) -> Option<ApiObject> {
    let unused = match field_at(&object.fields, key)? {
        Value::Number(_) => UNUSED_NUMBER.into(),
        other => unused_like(&plain_text(other)).into(),
    };
    let mut absent = object.clone();
    *absent.fields.pointer_mut(&format!("/{}", key.replace('.', "/")))? = unused;
    Some(absent)
}

/// Changes the last characters, and keeps a UUID or a number one.
fn unused_like(key: &str) -> String {
    const CHANGED: usize = 6;
    if key.parse::<u64>().is_ok_and(|number| number < UNUSED_NUMBER) {
        return UNUSED_NUMBER.to_string();
    }
    let other = |character: char| match character {
        '7' => '3',
        '0'..='9' => '7',
        'e' => 'c',
        'a'..='z' => 'e',
        'E' => 'C',
        'A'..='Z' => 'E',
        other => other,
    };
    let first = key.chars().count().saturating_sub(CHANGED);
    key.chars().enumerate().map(|(index, character)| if index < first { character } else { other(character) }).collect()
}
