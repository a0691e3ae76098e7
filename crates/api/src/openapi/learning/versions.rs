//! Finds the updates that take a version: an `ETag`, or any field whose stale value is refused.

use std::collections::BTreeSet;

use import::openapi::Endpoint;

use super::Learner;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::{ETAG, RequestTemplate, field_at, scalar_fields};
use crate::engine::file::{ApiOperation, OperationKind};
use crate::engine::judging::answers::lacks_result;
use crate::openapi::proposing::operations::with_read_value;
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;

pub(super) const IF_MATCH: &str = "If-Match: {etag}";

/// Adds two updates of each endpoint again, with each kind of version that it takes.
pub(super) async fn add_conditional_updates(app: &mut TestedApp, learner: &Learner<'_>) -> ApiResult<()> {
    let is_plain_update = |it: &&ApiOperation| {
        it.kind == OperationKind::Update && it.dropped.is_none() && !it.request.has(ETAG) && !app.api.is_rename(it)
    };
    let updates = Vec::from_iter(app.api.operations.iter().filter(is_plain_update).cloned());
    let mut seen = BTreeSet::new();
    for of_endpoint in updates.chunk_by(|one, other| one.request.endpoint() == other.request.endpoint()) {
        let updates = &of_endpoint[..of_endpoint.len().min(2)];
        let Some(endpoint) = learner.sources.get(&updates[0].name) else { continue };
        if !seen.insert(updates[0].request.endpoint()) {
            continue;
        }
        let with_etag = |update: &ApiOperation| {
            let headers = [&update.request.headers[..], &[IF_MATCH.into()]].concat();
            Some(RequestTemplate { headers, ..update.request.clone() })
        };
        let is_declared = endpoint.parameters.iter().any(|(_, field)| field.name.eq_ignore_ascii_case("if-match"));
        add_if_checked(app, conditional(updates, "if unchanged", with_etag), is_declared).await?;
        let versions = attempt(changing_fields(app, &updates[0], endpoint).await)?.unwrap_or_default();
        for (field, source) in versions {
            let with_field = |update: &ApiOperation| with_read_value(update, &field, &source);
            add_if_checked(app, conditional(updates, &format!("with {field}"), with_field), false).await?;
        }
        app.remove_objects().await;
    }
    Ok(())
}

fn conditional(
    updates: &[ApiOperation],
    suffix: &str,
    request: impl Fn(&ApiOperation) -> Option<RequestTemplate>,
) -> Vec<ApiOperation> {
    let variant = |it: &ApiOperation| {
        Some(ApiOperation { name: format!("{} {suffix}", it.name), request: request(it)?, ..it.clone() })
    };
    updates.iter().filter_map(variant).collect()
}

/// `is_declared` says that the file promises the check, so that its absence is a bug.
async fn add_if_checked(app: &mut TestedApp, updates: Vec<ApiOperation>, is_declared: bool) -> ApiResult<()> {
    if let Some(update) = updates.first()
        && attempt(refuses_stale(app, update, is_declared).await)? == Ok(true)
    {
        app.api.operations.extend(updates);
    }
    Ok(())
}

async fn refuses_stale(app: &mut TestedApp, update: &ApiOperation, is_declared: bool) -> ApiResult<bool> {
    let set = objects::prepare(app, std::slice::from_ref(update)).await?;
    let first = objects::fill(app, set, update, 0).await?;
    let stale = objects::fill(app, set, update, 1).await?;
    let accepted = objects::send(app, set, update, &first).await?.success(&update.request)?;
    if is_declared && objects::fill(app, set, update, 0).await?.request != first.request {
        return Ok(true);
    }
    let response = objects::send(app, set, update, &stale).await?;
    Ok(if update.request.has(ETAG) {
        matches!(response.meaning, 409 | 412)
    } else {
        (400..500).contains(&response.meaning) || lacks_result(&response, &[&accepted])
    })
}

/// The fields of the body that an update changes without sending them, each with its path in the object.
async fn changing_fields(
    app: &mut TestedApp,
    update: &ApiOperation,
    endpoint: &Endpoint,
) -> ApiResult<Vec<(String, String)>> {
    let read = app.api.resource(&update.resource).and_then(|it| it.read.clone()).ok_or("it has no read")?;
    let set = objects::prepare(app, std::slice::from_ref(update)).await?;
    let filled = objects::fill(app, set, update, 0).await?;
    objects::send(app, set, update, &filled).await?.success(&update.request)?;
    let read = objects::fill_for(app, set, None, &read)?;
    let after = app.client.send(&format!("read {}", update.resource), &read).await?.success(&read)?;
    let before = app.objects.prepared(set, &update.resource).ok_or("it has no object")?;
    let has_changed = |(path, old): &(String, _)| field_at(&after.json, path).is_some_and(|new| new != old);
    let in_body = |(path, _): (String, _)| {
        let mut fields = endpoint.body.iter().flat_map(|(_, body)| &body.children);
        Some((fields.find(|field| path.rsplit('.').next() == Some(&field.name))?.name.clone(), path))
    };
    Ok(scalar_fields(&before.answer).into_iter().filter(has_changed).filter_map(in_body).collect())
}
