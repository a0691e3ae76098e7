//! Tries each operation alone on fresh objects, and keeps it if it succeeds and changes a read.

use super::versions::IF_MATCH;
use crate::file::template::ETAG;
use crate::file::{ApiOperation, OperationKind};
use crate::judging::model::SetId;
use crate::judging::state::{ApiState, FOUND, FieldId};
use crate::observing::views;
use crate::proposing::operations::{ProposedOperations, Variants, preconditions};
use crate::sending::channel::{Sent, attempt};
use crate::sending::objects::{self, ACCEPTED_WAIT, PRECONDITION_REQUIRED};
use crate::session::ApiSession;

/// More fields of one update run the same code.
const MAX_UPDATES_PER_ENDPOINT: usize = 8;
const MAX_CHANGES: usize = 8;
pub(crate) const NO_CHANGE: &str = "it succeeds, but changes no read";

/// Objects that no operation has changed yet, so that the next one can use them.
pub(crate) struct UnchangedObjects {
    set: SetId,
    state: ApiState,
    /// The names of their views and preconditions.
    key: Vec<String>,
}

/// Adds the operations of one endpoint to the API file.
pub(super) async fn learn(session: &mut ApiSession, proposed: ProposedOperations) -> Sent<()> {
    let mut unchanged = None;
    let mut updates = 0;
    for variants in proposed.operations {
        let mut operation = try_variants(session, variants, &mut unchanged).await?;
        if proposed.may_be_global && operation.dropped.is_none() {
            unchanged = None;
            operation.dropped = attempt(spare_other_objects(session, &operation).await)?.err();
        }
        updates += usize::from(operation.kind == OperationKind::Update && operation.dropped.is_none());
        let mut names =
            [operation.name.clone()].into_iter().chain((2..).map(|number| format!("{} {number}", operation.name)));
        operation.name = names.find(|name| session.api.operation(name).is_none()).expect("there are enough numbers");
        session.api.operations.push(operation);
        if updates == MAX_UPDATES_PER_ENDPOINT {
            break;
        }
    }
    session.remove_objects().await;
    Ok(())
}

/// Fails if the operation changes the objects of another trial, whose checks would then go wrong.
async fn spare_other_objects(session: &mut ApiSession, operation: &ApiOperation) -> Sent<()> {
    let operations = std::slice::from_ref(operation);
    let views = views::for_operations(&session.api, operations);
    let bystanders = objects::prepare(session, operations).await?;
    let set = objects::prepare(session, operations).await?;
    let before = views::observe(session, bystanders, &views).await?;
    let filled = objects::fill(session, set, operation, 0).await?;
    objects::send(session, set, operation, &filled).await?.success(&operation.request)?;
    let after = views::observe(session, bystanders, &views).await?;
    match after.differences(&before, &session.new_model().masks).first() {
        Some(field) => Err(format!("it also changes objects that it does not name: `{}`", field.name()).into()),
        None => Ok(()),
    }
}

/// The first variant that works, or else the most promising one with why it was dropped.
pub(crate) async fn try_variants(
    session: &mut ApiSession,
    variants: Variants,
    unchanged: &mut Option<UnchangedObjects>,
) -> Sent<ApiOperation> {
    let mut dropped = None;
    let mut has_succeeded = false;
    let mut always_crashes = true;
    for mut variant in variants {
        let mut result = attempt(try_alone(session, &variant, unchanged).await)?;
        if session.client.last_status == PRECONDITION_REQUIRED && !variant.request.has(ETAG) {
            variant.request.headers.push(IF_MATCH.into());
            result = attempt(try_alone(session, &variant, unchanged).await)?;
        }
        always_crashes &= result.is_err() && session.client.last_status >= 500;
        match result {
            Ok(changes) if !changes.is_empty() => {
                session.record.set_server_error(&variant.request, None);
                return Ok(ApiOperation { changes, dropped: None, ..variant });
            }
            Ok(_) if !std::mem::replace(&mut has_succeeded, true) => {
                dropped = Some(ApiOperation { dropped: Some(NO_CHANGE.into()), ..variant })
            }
            Ok(_) => {}
            Err(why) => _ = dropped.get_or_insert(ApiOperation { dropped: Some(why), ..variant }),
        }
    }
    let dropped = dropped.ok_or("no request could be made")?;
    session.record.set_server_error(&dropped.request, always_crashes.then_some(session.client.last_status));
    Ok(dropped)
}

/// The names of the fields that it changes.
async fn try_alone(
    session: &mut ApiSession,
    operation: &ApiOperation,
    unchanged: &mut Option<UnchangedObjects>,
) -> Sent<Vec<String>> {
    if operation.request.method == "DELETE"
        && operation.request.path.ends_with("{login}")
        && operation.before.is_empty()
    {
        return Err("it may lock the user out of the object, so it is sent only with a `before`".into());
    }
    let operations = std::slice::from_ref(operation);
    let views = views::for_operations(&session.api, operations);
    let list = session.api.resource(&operation.resource).filter(|it| it.read.is_some()).and_then(|it| it.list.as_ref());
    let list_views =
        Vec::from_iter(views.iter().filter(|view| Some(&view.request) == list).map(|view| view.name.clone()));
    let key = Vec::from_iter(views.iter().map(|view| &view.name).chain(&operation.before).cloned());
    let before = match unchanged.take().filter(|objects| objects.key == key) {
        Some(objects) => objects,
        None => {
            session.remove_objects().await;
            let set = objects::prepare(session, operations).await?;
            UnchangedObjects { set, state: views::observe(session, set, &views).await?, key }
        }
    };
    let filled = objects::fill(session, before.set, operation, 0).await?;
    let response = objects::send(session, before.set, operation, &filled).await?;
    if !response.is_success() && response.status != 303 {
        *unchanged = (!response.is_uncertain).then_some(before);
        return Err(response.describe().into());
    }
    if response.status == 202 {
        session.channel.sleep(ACCEPTED_WAIT).await?;
    }
    let after = views::observe(session, before.set, &views).await?;
    let is_renamed = after.has_status(&format!("new {}", operation.resource), FOUND);
    if operation.kind == OperationKind::Update
        && !is_renamed
        && after.view(&operation.resource).is_some()
        && !after.has_status(&operation.resource, FOUND)
    {
        objects::follow_move(session, before.set, &operation.resource, &response);
        if views::observe(session, before.set, &views).await? == after {
            let tag = session.objects.tag(before.set);
            session
                .objects
                .leave_behind(format!("perhaps the {} `{tag}…`, after `{}`", operation.resource, operation.name));
        }
        return Err("afterwards the object cannot be read at its path".into());
    }
    let differences = after.differences(&before.state, &session.new_model().masks);
    // The list only repeats the object, unless a cache hides the change there.
    let (in_list, others): (Vec<_>, Vec<_>) = differences.into_iter().partition(|id| list_views.contains(&id.view));
    let changes = outermost(if others.is_empty() { &in_list } else { &others });
    if changes.is_empty() && operation.kind == OperationKind::Update {
        *unchanged = Some(before);
    }
    Ok(changes)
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

/// An action that undoes another, or comes after it, works only once the other has.
pub(super) async fn retry_with_preconditions(session: &mut ApiSession) -> Sent<()> {
    let is_dropped_action =
        |operation: &&ApiOperation| operation.kind == OperationKind::Action && operation.dropped.is_some();
    for dropped in Vec::from_iter(session.api.operations.iter().filter(is_dropped_action).cloned()) {
        let variants = Vec::from_iter(preconditions(&session.api, &dropped).into_iter().map(|first| ApiOperation {
            before: vec![first.name.clone()],
            reads: if dropped.reads.is_empty() { first.reads.clone() } else { dropped.reads.clone() },
            ..dropped.clone()
        }));
        if let Ok(operation) = attempt(try_variants(session, variants, &mut None).await)?
            && operation.dropped.is_none()
        {
            // It must come after its precondition in the file.
            session.api.operations.retain(|other| other.name != operation.name);
            session.api.operations.push(operation);
        }
    }
    Ok(())
}
