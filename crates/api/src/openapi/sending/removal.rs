//! Removes the objects of a trial. On a running server, one counts as removed once it reads as a missing
//! one does.

use serde_json::Value;

use super::TestedApp;
use super::objects::{self, ACCEPTED_WAIT, ApiObject, PRECONDITION_REQUIRED};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::{ETAG, RequestTemplate};
use crate::engine::file::{ApiFile, ApiResource};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::model::SetId;

/// After this many removals without a response, the server is taken to be down.
const MAX_UNANSWERED: usize = 3;

/// What a read says about an object.
enum Presence {
    Gone,
    /// Somebody else's object has got its id.
    Replaced,
    /// With its `ETag`.
    There(Option<String>),
}

pub(crate) async fn remove_all(app: &mut TestedApp) -> ApiResult<()> {
    let mut unanswered = 0;
    for set in app.objects.sets().into_iter().rev() {
        if unanswered < MAX_UNANSWERED && attempt(remove_set(app, set).await)?.is_err() {
            unanswered += 1;
        }
    }
    Ok(())
}

/// If this fails, [`remove_all`] tries again.
pub(crate) async fn remove(app: &mut TestedApp, set: SetId) -> ApiResult<()> {
    attempt(remove_set(app, set).await).map(drop)
}

/// Removes children before their parents. On a system that the run has started, this only keeps the
/// lists of all objects short.
async fn remove_set(app: &mut TestedApp, set: SetId) -> ApiResult<()> {
    let is_attached = app.client.settings.is_attached;
    objects::find_listed_keys(app, set).await?;
    let mut remaining = Vec::new();
    for object in app.objects.in_set(set).to_vec().into_iter().rev() {
        let resource = app.api.resource(&object.resource).cloned().unwrap_or_default();
        let is_listed_by_parent = resource.list.iter().all(|list| !list.resource_names().is_empty());
        if (is_attached || !is_listed_by_parent) && !try_remove(app, set, &resource, &object).await? {
            remaining.push((resource, object));
        }
    }
    // It may have gone with its parent, or another object may have kept it. A second `DELETE` also
    // empties a trash.
    for (resource, object) in remaining {
        let goes_with_parent = object.has_parent && resource.read.is_none();
        if is_attached && !goes_with_parent && !try_remove(app, set, &resource, &object).await? {
            app.objects.leave(&object);
        }
    }
    app.objects.forget(set);
    Ok(())
}

/// Returns whether the object is gone.
async fn try_remove(app: &mut TestedApp, set: SetId, resource: &ApiResource, object: &ApiObject) -> ApiResult<bool> {
    // Without a read, nothing would show whose object has the id now.
    if app.objects.is_replaced(set, object) || (object.was_deleted && resource.read.is_none()) {
        return Ok(true);
    }
    let read = resource.read.as_ref().and_then(|read| objects::fill_for(app, set, Some(object), read).ok());
    let mut etag = None;
    if let Some(read) = &read {
        let has_own_name = object.marker.as_ref().is_some_and(|marker| read.path.contains(marker));
        let has_second_path =
            resource.delete.as_ref().map(RequestTemplate::bare_path) != resource.item().map(RequestTemplate::bare_path);
        // A deletion waits in the same queue as the creation. And a trial may have emptied only one of two paths.
        let may_be_hidden = has_own_name && (object.was_accepted || has_second_path);
        match presence(app, set, resource, object, read).await? {
            Presence::Gone if may_be_hidden => {
                let response = delete(app, set, resource, object, None).await?;
                return Ok(!object.was_accepted || response.is_some_and(|it| it.is_success() || it.is_missing("")));
            }
            Presence::Gone => return Ok(true),
            Presence::Replaced => return Ok(object.was_deleted),
            Presence::There(tag) => etag = tag,
        }
    }
    let Some(response) = delete(app, set, resource, object, etag).await? else { return Ok(false) };
    if !response.is_success() {
        return Ok(response.is_missing(""));
    }
    if !app.client.settings.is_attached {
        return Ok(true);
    }
    let Some(read) = read else { return Ok(true) };
    // A cache or a queue may take a moment.
    for wait in [0, 1, 10].map(|tenths| ACCEPTED_WAIT.min(app.client.settings.settle) * tenths / 10) {
        app.channel.sleep(wait).await?;
        if !matches!(presence(app, set, resource, object, &read).await?, Presence::There(_)) {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn presence(
    app: &mut TestedApp,
    set: SetId,
    resource: &ApiResource,
    object: &ApiObject,
    read: &RequestTemplate,
) -> ApiResult<Presence> {
    let response = app.client.send(&format!("remove {}", resource.name), read).await?;
    if response.is_inconclusive() {
        return Err(response.failure(read));
    }
    let text = response.text.to_lowercase();
    let is_ours = |marker: &String| {
        [&read.path, &read.body, &text].iter().any(|it| it.contains(marker)) || text.contains(&app.objects.tag(set))
    };
    Ok(if reads_as_missing(&app.api, resource, &response) {
        Presence::Gone
    } else if (response.is_success() && !object.marker.as_ref().is_none_or(is_ours))
        || (!response.is_success() && object.was_deleted)
    {
        Presence::Replaced
    } else {
        Presence::There(response.headers(ETAG).next().map(String::from))
    })
}

/// An object whose parent is gone may read as that parent does. Some applications answer 403, so as not
/// to say whether an object exists; unless a resource is known to, that may be an archived object.
fn reads_as_missing(api: &ApiFile, resource: &ApiResource, response: &ApiResponse) -> bool {
    let mut family = api.needs(&resource.create).into_iter().chain([resource]);
    family.any(|it| response.is_missing(&it.missing)) || (resource.missing.is_empty() && response.meaning == 403)
}

/// `None` if the resource has no way to delete.
async fn delete(
    app: &mut TestedApp,
    set: SetId,
    resource: &ApiResource,
    object: &ApiObject,
    etag: Option<String>,
) -> ApiResult<Option<ApiResponse>> {
    let value = |name: &str| match name {
        ETAG => etag.as_deref().map(Value::from),
        _ => objects::lookup(app, set, Some(object), name),
    };
    let Some(Ok(mut request)) = resource.delete.as_ref().map(|delete| delete.fill(&value)) else { return Ok(None) };
    let name = format!("remove {}", resource.name);
    let mut response = app.client.send(&name, &request).await?;
    if let Some(etag) = etag.filter(|_| response.meaning == PRECONDITION_REQUIRED) {
        request.headers.push(format!("If-Match: {etag}"));
        response = app.client.send(&name, &request).await?;
    }
    if response.is_inconclusive() { Err(response.failure(&request)) } else { Ok(Some(response)) }
}
