//! Tries each operation alone on fresh objects, and keeps it if it succeeds and changes a read.

use super::candidates::Variants;
use super::paths::{PathMap, parent};
use crate::checks::serial::SerialModel;
use crate::checks::state::{ApiState, FOUND, FieldId, STATUS};
use crate::checks::views;
use crate::file::template::ETAG;
use crate::file::{ApiOperation, OperationKind};
use crate::sending::channel::{Sent, attempt};
use crate::sending::objects::{self, ACCEPTED_WAIT, PRECONDITION_REQUIRED, SetId};
use crate::sending::session::ApiSession;

/// More fields of one update run the same code.
const MAX_UPDATES_PER_ENDPOINT: usize = 8;
const MAX_CHANGES: usize = 8;
const MAX_PRECONDITIONS: usize = 3;
const IF_MATCH: &str = "If-Match: {etag}";
pub(crate) const NO_CHANGE: &str = "it succeeds, but changes no read";

/// Objects that no operation has changed yet, so that the next one can use them.
pub(crate) struct UnchangedObjects {
    set: SetId,
    state: ApiState,
    /// The names of their views and preconditions.
    key: Vec<String>,
}

/// Adds the operations of one endpoint to the API file.
pub(super) async fn learn(session: &mut ApiSession, candidates: Vec<Variants>) -> Sent<()> {
    let mut unchanged = None;
    let mut updates = 0;
    for variants in candidates {
        let mut operation = try_variants(session, variants, &mut unchanged).await?;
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

/// The first variant that works, or else the most promising one with why it was dropped.
pub(crate) async fn try_variants(
    session: &mut ApiSession,
    variants: Variants,
    unchanged: &mut Option<UnchangedObjects>,
) -> Sent<ApiOperation> {
    let mut dropped = None;
    let mut has_succeeded = false;
    for mut variant in variants {
        let mut result = attempt(try_alone(session, &variant, unchanged).await)?;
        if session.last_status == PRECONDITION_REQUIRED && !variant.request.has(ETAG) {
            variant.request.headers.push(IF_MATCH.into());
            result = attempt(try_alone(session, &variant, unchanged).await)?;
        }
        match result {
            Ok(changes) if !changes.is_empty() => return Ok(ApiOperation { changes, dropped: None, ..variant }),
            Ok(_) if !std::mem::replace(&mut has_succeeded, true) => {
                dropped = Some(ApiOperation { dropped: Some(NO_CHANGE.into()), ..variant })
            }
            Ok(_) => {}
            Err(why) => _ = dropped.get_or_insert(ApiOperation { dropped: Some(why), ..variant }),
        }
    }
    dropped.ok_or("no request could be made".into())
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
    let views = views::for_operations(session, operations);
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
    let is_renamed = after.view(&format!("new {}", operation.resource)).is_some_and(|it| it[STATUS] == [FOUND]);
    if operation.kind == OperationKind::Update
        && !is_renamed
        && after.view(&operation.resource).is_some_and(|it| it[STATUS] != [FOUND])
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
    let differences = after.differences(&before.state, &SerialModel::new(session).masks);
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
        let variants = Vec::from_iter(preconditions(session, &dropped).into_iter().map(|first| ApiOperation {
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

fn preconditions<'s>(session: &'s ApiSession, dropped: &ApiOperation) -> Vec<&'s ApiOperation> {
    let path = dropped.request.bare_path();
    let closeness = |other: &ApiOperation| {
        let other_path = other.request.bare_path();
        // Like `pay` and `refund`.
        let are_verbs = [dropped, other].iter().all(|it| it.request.method != "DELETE" && it.request.body.is_empty());
        let is_opposite = path.replace("/un", "/") == other_path;
        [other_path == path || is_opposite, other_path == parent(path), are_verbs && parent(other_path) == parent(path)]
            .iter()
            .position(|is| *is)
    };
    let works = |other: &&ApiOperation| {
        other.kind == OperationKind::Action && other.resource == dropped.resource && other.dropped.is_none()
    };
    let mut close =
        Vec::from_iter(session.api.operations.iter().filter(works).filter(|other| closeness(other).is_some()));
    close.sort_by_key(|other| closeness(other));
    close.truncate(MAX_PRECONDITIONS);
    close
}

/// Adds two updates of each endpoint again with `If-Match`, if the file declares that header or
/// the application refuses a stale one.
pub(super) async fn add_conditional_updates(session: &mut ApiSession, map: &PathMap<'_>) -> Sent<()> {
    let is_plain_update = |it: &&ApiOperation| {
        it.kind == OperationKind::Update && it.dropped.is_none() && !it.request.has(ETAG) && !session.api.is_rename(it)
    };
    let updates = Vec::from_iter(session.api.operations.iter().filter(is_plain_update).cloned());
    for of_endpoint in Vec::from_iter(updates.chunk_by(|one, other| one.request.endpoint() == other.request.endpoint()))
    {
        let mut conditional = Vec::from_iter(of_endpoint.iter().take(2).cloned());
        for update in &mut conditional {
            update.name += " if unchanged";
            update.request.headers.push(IF_MATCH.into());
        }
        let endpoint = map.find(&conditional[0].request.method, conditional[0].request.bare_path());
        let is_declared = endpoint
            .is_some_and(|it| it.parameters.iter().any(|(_, field)| field.name.eq_ignore_ascii_case("if-match")));
        if attempt(promises_condition(session, &conditional[0], is_declared).await)? == Ok(true) {
            session.api.operations.extend(conditional);
        }
        session.remove_objects().await;
    }
    Ok(())
}

async fn promises_condition(session: &mut ApiSession, update: &ApiOperation, is_declared: bool) -> Sent<bool> {
    let set = objects::prepare(session, std::slice::from_ref(update)).await?;
    let first = objects::fill(session, set, update, 0).await?;
    let stale = objects::fill(session, set, update, 1).await?;
    objects::send(session, set, update, &first).await?.success(&update.request)?;
    let has_new_etag = objects::fill(session, set, update, 0).await?.request != first.request;
    Ok((is_declared && has_new_etag) || matches!(objects::send(session, set, update, &stale).await?.status, 409 | 412))
}
