//! Sends one operation alone to fresh objects, and sees what it changes.

use super::stored_effects;
use super::versions::IF_MATCH;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::{ETAG, LOGIN_ID, RequestTemplate};
use crate::engine::file::{ApiOperation, OperationKind};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::model::SetId;
use crate::engine::judging::state::{ApiState, FOUND, FieldId, TAG};
use crate::engine::judging::view::ViewKind;
use crate::openapi::observing::views::{self, StateView};
use crate::openapi::proposing::obstacles::NO_CHANGE;
use crate::openapi::proposing::repairs::Refusal;
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::{self, ACCEPTED_WAIT, PRECONDITION_REQUIRED};

const MAX_CHANGES: usize = 8;

pub(super) enum Effect {
    /// The operation has got its `changes`.
    Changed,
    Unseen,
    Refused(Refusal),
    Failed(String),
}

/// Objects that no operation has changed yet, so that the next one can use them.
pub(super) struct UnchangedObjects {
    set: SetId,
    state: ApiState,
    /// The names of their views and preconditions.
    key: Vec<String>,
}

/// The operation with what it changes, or with why it is dropped.
pub(crate) async fn verified(app: &mut TestedApp, mut operation: ApiOperation) -> ApiResult<ApiOperation> {
    operation.dropped = match try_alone(app, &mut operation, &mut None).await? {
        Effect::Changed => None,
        Effect::Unseen => Some(NO_CHANGE.into()),
        Effect::Refused(refusal) => Some(refusal.description),
        Effect::Failed(why) => Some(why),
    };
    Ok(operation)
}

/// Adds `If-Match` if the server asks for it.
pub(super) async fn try_alone(
    app: &mut TestedApp,
    operation: &mut ApiOperation,
    unchanged: &mut Option<UnchangedObjects>,
) -> ApiResult<Effect> {
    loop {
        let effect = attempt(send_and_compare(app, operation, unchanged).await)?.unwrap_or_else(Effect::Failed);
        let status = if let Effect::Refused(refusal) = &effect { Some(refusal.status) } else { None };
        app.results.set_server_error(&operation.request, status.filter(|status| *status >= 500));
        if status != Some(PRECONDITION_REQUIRED) || operation.request.has(ETAG) {
            return Ok(effect);
        }
        operation.request.headers.push(IF_MATCH.into());
    }
}

/// Looks in further reads, and then in the stores. The operation keeps those that change.
pub(super) async fn find_hidden_effect(
    app: &mut TestedApp,
    operation: &mut ApiOperation,
    reads: Vec<RequestTemplate>,
) -> ApiResult<bool> {
    let views = Vec::from_iter(reads.iter().map(StateView::plain));
    let changed = attempt(changed_views(app, operation, views).await)?.unwrap_or_default();
    if changed.is_empty() {
        let views = attempt(stored_effects::written_views(app, operation).await)?.unwrap_or_default();
        let views = Vec::from_iter(views.into_iter().map(StateView::of_store));
        let changed = attempt(changed_views(app, operation, views).await)?.unwrap_or_default();
        let subjects =
            |kind| changed.iter().filter(|it| it.name.kind == kind).map(|it| it.name.subject.clone()).collect();
        operation.tables = subjects(ViewKind::OwnRows);
        operation.keys = subjects(ViewKind::Keys);
        if changed.is_empty() {
            return Ok(false);
        }
    }
    operation.reads.extend(changed.into_iter().take(1).map(|view| view.request));
    Ok(matches!(try_alone(app, operation, &mut None).await?, Effect::Changed))
}

/// A field that also changes without the operation does not count.
async fn changed_views(
    app: &mut TestedApp,
    operation: &ApiOperation,
    mut views: Vec<StateView>,
) -> ApiResult<Vec<StateView>> {
    if views.is_empty() {
        return Ok(views);
    }
    let set = objects::prepare(app, std::slice::from_ref(operation)).await?;
    let first = views::observe(app, set, &views).await?;
    let before = views::observe(app, set, &views).await?;
    let filled = objects::fill(app, set, operation, 0).await?;
    objects::send(app, set, operation, &filled).await?.success(&operation.request)?;
    let masks = first.unstable_fields(&before).into_iter().collect();
    let changes = views::observe(app, set, &views).await?.differences(&before, &masks);
    views.retain(|view| changes.iter().any(|field| field.view == view.name));
    Ok(views)
}

/// If it changed the objects of another trial, the checks of that would go wrong.
pub(super) async fn spares_other_objects(app: &mut TestedApp, operation: &ApiOperation) -> ApiResult<bool> {
    let operations = std::slice::from_ref(operation);
    let views = views::for_operations(&app.api, operations);
    let bystanders = views::prepare(app, operations, &views).await?;
    let set = objects::prepare(app, operations).await?;
    let before = views::observe(app, bystanders, &views).await?;
    let filled = objects::fill(app, set, operation, 0).await?;
    objects::send(app, set, operation, &filled).await?.success(&operation.request)?;
    let after = views::observe(app, bystanders, &views).await?;
    Ok(after.differences(&before, &app.masks()).is_empty())
}

async fn send_and_compare(
    app: &mut TestedApp,
    operation: &mut ApiOperation,
    unchanged: &mut Option<UnchangedObjects>,
) -> ApiResult<Effect> {
    let last = operation.request.bare_path().trim_end_matches(".json").trim_end_matches(['/', '}']).rsplit('{').next();
    if operation.request.method == "DELETE" && matches!(last, Some("login" | LOGIN_ID)) && operation.before.is_empty() {
        return Err("it may lock the user out of the object, so it is sent only with a `before`".into());
    }
    let operations = std::slice::from_ref(operation);
    let views = views::for_operations(&app.api, operations);
    let list = app.api.resource(&operation.resource).filter(|it| it.read.is_some()).and_then(|it| it.list.as_ref());
    let list_views =
        Vec::from_iter(views.iter().filter(|view| Some(&view.request) == list).map(|view| view.name.clone()));
    let key = Vec::from_iter(views.iter().map(|view| view.name.to_string()).chain(operation.before.iter().cloned()));
    let before = match unchanged.take().filter(|objects| objects.key == key) {
        Some(objects) => objects,
        None => {
            app.remove_objects().await;
            let set = views::prepare(app, operations, &views).await?;
            UnchangedObjects { set, state: views::observe(app, set, &views).await?, key }
        }
    };
    let filled = objects::fill(app, before.set, operation, 0).await?;
    let response = objects::send(app, before.set, operation, &filled).await?;
    if !response.is_success() && response.status != 303 {
        *unchanged = (!response.is_uncertain).then_some(before);
        return Ok(Effect::Refused(Refusal::new(&response, &filled.request)));
    }
    if response.status == 202 {
        app.channel.sleep(ACCEPTED_WAIT).await?;
    }
    let after = views::observe(app, before.set, &views).await?;
    if operation.kind == OperationKind::Update {
        require_object(app, operation, &before, &after, &response).await?;
    }
    let differences = after.differences(&before.state, &app.masks());
    // The list only repeats the object, unless a cache hides the change there.
    let (in_list, others): (Vec<_>, Vec<_>) = differences.into_iter().partition(|id| list_views.contains(&id.view));
    operation.changes = outermost(if others.is_empty() { &in_list } else { &others });
    if !operation.changes.is_empty() {
        return Ok(Effect::Changed);
    }
    if operation.kind == OperationKind::Update {
        *unchanged = Some(before);
    }
    Ok(Effect::Unseen)
}

/// After an update, the object must still be at its path, and be recognisable as the run's own.
async fn require_object(
    app: &mut TestedApp,
    update: &ApiOperation,
    before: &UnchangedObjects,
    after: &ApiState,
    response: &ApiResponse,
) -> ApiResult<()> {
    let set = before.set;
    let resource = &update.resource;
    let object = ViewKind::Read.of(resource);
    if after.view(&object).is_none() || after.has_status(&object.of_results(), FOUND) {
        return Ok(());
    }
    if !after.has_status(&object, FOUND) {
        objects::follow_move(app, set, resource, response);
        let view = Vec::from_iter(app.api.resource(resource).and_then(StateView::item));
        if !views::observe(app, set, &view).await?.has_status(&object, FOUND) {
            let tag = app.objects.tag(set);
            app.objects.leave_behind(format!("perhaps the {resource} `{tag}…`, after `{}`", update.name));
        }
        return Err("afterwards the object cannot be read at its path".into());
    }
    let has_tag =
        |state: &ApiState| state.view(&object).into_iter().flatten().flat_map(|(_, it)| it).any(|it| it.contains(TAG));
    if has_tag(&before.state) && !has_tag(after) {
        app.objects.forget_marker(set, resource);
        return Err("it clears the text by which the run knows its object".into());
    }
    Ok(())
}

/// A new nested object changes dozens of fields, of which two are enough.
fn outermost(changes: &[FieldId]) -> Vec<String> {
    let top = |id: &FieldId| (id.view.clone(), id.field.split(['.', '[']).next().map(String::from));
    let mut kept: Vec<&FieldId> = Vec::new();
    for change in changes {
        if kept.iter().filter(|other| top(other) == top(change)).count() < 2 {
            kept.push(change);
        }
    }
    kept.into_iter().take(MAX_CHANGES).map(FieldId::name).collect()
}
