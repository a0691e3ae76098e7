//! Finds out which resource an input refers to, when its name does not say it.
//!
//! That a request succeeds shows little, because two tables may have the same numbers. The response must
//! show the object's text, or the object must change, or the request must fail once the object is deleted.

use super::answers::UNUSED_NUMBER;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::RequestTemplate;
use crate::engine::file::{ApiOperation, ApiResource};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::model::SetId;
use crate::openapi::observing::views::{self, StateView};
use crate::openapi::proposing::bodies::{BodyMaker, Fullness};
use crate::openapi::proposing::drafts::{RequestDraft, RequestInput, element, shaped_like};
use crate::openapi::proposing::links::{guesses, open_inputs};
use crate::openapi::proposing::operations::unsent_inputs;
use crate::openapi::proposing::paths::{GENERIC_NAMES, PathMap, ROLES};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;

const MAX_OPTIONAL_INPUTS: usize = 3;

/// Puts the right object into each open input of a request that works, and takes wrong guesses out.
pub(super) async fn correct(
    app: &mut TestedApp,
    map: &mut PathMap<'_>,
    operation: &ApiOperation,
    draft: &mut RequestDraft<'_>,
) -> ApiResult<()> {
    for input in open_inputs(&app.api, map, draft) {
        let maker = BodyMaker::for_draft(&app.api, map, draft);
        let is_guess = guesses(&maker, draft, input.field).iter().any(|it| Some(it) == draft.get(&input.place));
        // A made-up text that is accepted names nothing.
        if !is_guess && element(input.field).kind == "string" {
            continue;
        }
        let made_up = draft.with(&input.place, maker.value(input.field, Fullness::Required));
        if let Some(linked) = with_target(app, map, operation, draft, &input).await? {
            *draft = linked;
        } else if is_guess && is_accepted(app, map, operation, &made_up).await? {
            *draft = made_up;
        }
    }
    Ok(())
}

/// Lets the map know what the optional inputs of a creation refer to.
pub(super) async fn learn_optional(
    app: &mut TestedApp,
    map: &mut PathMap<'_>,
    operation: &ApiOperation,
    draft: &RequestDraft<'_>,
) -> ApiResult<()> {
    let maker = BodyMaker::for_draft(&app.api, map, draft);
    let mut open = unsent_inputs(&maker, draft);
    open.retain(|input| !guesses(&maker, draft, input.field).is_empty());
    for input in open.into_iter().take(MAX_OPTIONAL_INPUTS) {
        let unused = if element(input.field).kind == "integer" { UNUSED_NUMBER.into() } else { "{uuid}".into() };
        let with_unused_id = draft.with(&input.place, shaped_like(input.field, unused));
        if !is_accepted(app, map, operation, &with_unused_id).await? {
            with_target(app, map, operation, draft, &input).await?;
        }
    }
    Ok(())
}

/// The request with the right object in one input. Other inputs with its name then get the same resource.
async fn with_target<'e>(
    app: &mut TestedApp,
    map: &mut PathMap<'_>,
    operation: &ApiOperation,
    draft: &RequestDraft<'e>,
    input: &RequestInput<'_>,
) -> ApiResult<Option<RequestDraft<'e>>> {
    let mut values = guesses(&BodyMaker::for_draft(&app.api, map, draft), draft, input.field);
    values.sort_by_key(|value| Some(value) != draft.get(&input.place));
    let Ok(unlinked) = draft.with(&input.place, 0.into()).render(map) else { return Ok(None) };
    for linked in values.into_iter().map(|value| draft.with(&input.place, value)) {
        let Ok(request) = linked.render(map) else { continue };
        let is_added = |name: &&str| !app.api.needs_resource(&unlinked, name);
        let target = request.resource_names().into_iter().find(is_added).and_then(|name| app.api.resource(name));
        let Some(target) = target.cloned() else { continue };
        app.remove_objects().await;
        if attempt(depends_on(app, &with_request(operation, request), &target).await)? == Ok(true) {
            let noun = map.vocabulary.referred_noun(&input.field.name);
            if !ROLES.contains(&noun.as_str()) && !GENERIC_NAMES.contains(&noun.as_str()) {
                let name = app.api.original_name(&target.name);
                map.resources.iter_mut().filter(|it| it.name == name).for_each(|it| it.roles.push(noun.clone()));
            }
            return Ok(Some(linked));
        }
    }
    Ok(None)
}

async fn depends_on(app: &mut TestedApp, operation: &ApiOperation, target: &ApiResource) -> ApiResult<bool> {
    let view = Vec::from_iter(StateView::item(target));
    let set = objects::prepare(app, std::slice::from_ref(operation)).await?;
    let before = views::observe(app, set, &view).await?;
    let response = send(app, set, operation).await?.success(&operation.request)?;
    let marker = app.objects.prepared(set, &target.name).and_then(|object| object.marker.clone());
    let changes = views::observe(app, set, &view).await?.differences(&before, &app.masks());
    if !changes.is_empty() || marker.is_some_and(|marker| response.text.contains(&marker)) {
        return Ok(true);
    }
    let Some(delete) = app.api.operation(&format!("delete {}", target.name)) else { return Ok(false) };
    let set = objects::prepare(app, std::slice::from_ref(operation)).await?;
    send(app, set, &delete).await?.success(&delete.request)?;
    Ok(!send(app, set, operation).await?.is_success())
}

/// Without the objects of earlier experiments, whose ids a made-up number may hit.
async fn is_accepted(
    app: &mut TestedApp,
    map: &PathMap<'_>,
    operation: &ApiOperation,
    draft: &RequestDraft<'_>,
) -> ApiResult<bool> {
    let Ok(request) = draft.render(map) else { return Ok(false) };
    let operation = with_request(operation, request);
    app.remove_objects().await;
    let Ok(set) = attempt(objects::prepare(app, std::slice::from_ref(&operation)).await)? else { return Ok(false) };
    Ok(attempt(send(app, set, &operation).await)?.is_ok_and(|response| response.is_success()))
}

fn with_request(operation: &ApiOperation, request: RequestTemplate) -> ApiOperation {
    ApiOperation { request, reads: Vec::new(), ..operation.clone() }
}

async fn send(app: &mut TestedApp, set: SetId, operation: &ApiOperation) -> ApiResult<ApiResponse> {
    let filled = objects::fill(app, set, operation, 0).await?;
    objects::send(app, set, operation, &filled).await
}
