//! Learns the updates and actions of a write: tries the forms of each, and keeps the first that has an effect.

use import::openapi::Endpoint;

use super::effects::{self, Effect, UnchangedObjects};
use super::outcomes::WriteOutcome;
use super::{Learner, links};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::{ApiOperation, OperationKind};
use crate::openapi::proposing::bindings;
use crate::openapi::proposing::obstacles::Obstacle;
use crate::openapi::proposing::operations::{self, ProposedOperation};
use crate::openapi::proposing::paths::title;
use crate::openapi::proposing::repairs::{RequestAttempts, sendable};
use crate::openapi::proposing::topics::PathVerb;
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::is_below_object;
use crate::script::session::ApiSession;

/// More fields of one update run the same code.
const MAX_UPDATES_PER_ENDPOINT: usize = 8;
/// Enough for the first pairs. The other fields wait until each write has had its turn.
const FIRST_UPDATES_PER_ENDPOINT: usize = 3;
/// A write that refuses its first fields so often refuses the others too.
const MAX_REFUSED_FIELDS: usize = 4;

/// An operation that was sent, and why it does not work.
type TriedOperation = (ApiOperation, Option<Obstacle>);

/// Those of a new resource come at once, so that a search can begin with them.
pub(super) async fn learn_updates(
    session: &mut ApiSession,
    learner: &mut Learner<'_>,
    resource: &str,
) -> ApiResult<()> {
    let map = &learner.map;
    let is_update = |it: &&Endpoint| {
        let may_update = it.method != "GET" && map.verb(it) != Some(PathVerb::Delete);
        let mut places = map.resources.iter().filter(|placed| placed.name == resource);
        let has_topic = places.any(|own| {
            [own.create, own.address.endpoint].iter().any(|own| map.topic(own).words == map.topic(it).words)
        });
        may_update && has_topic && operations::is_on_object(map, it, &bindings::bind(&session.app.api, map, it))
    };
    for endpoint in Vec::from_iter(map.endpoints.iter().filter(is_update)) {
        learn_write(session, learner, endpoint).await?;
    }
    Ok(())
}

/// Returns whether it has sent anything. A write may get a second turn, when more resources are known.
pub(super) async fn learn_write<'e>(
    session: &mut ApiSession,
    learner: &mut Learner<'e>,
    endpoint: &'e Endpoint,
) -> ApiResult<bool> {
    if learner.settled.contains(&title(endpoint)) {
        return Ok(false);
    }
    match operations::for_endpoint(&session.app.api, &learner.map, endpoint) {
        Ok(proposed) => learn(session, learner, endpoint, proposed).await,
        Err(why) => {
            learner.outcomes.set(endpoint, WriteOutcome::Skipped(why));
            Ok(false)
        }
    }
}

/// Adds the operations of one endpoint to the API file. Returns whether it has sent anything.
pub(super) async fn learn<'e>(
    session: &mut ApiSession,
    learner: &mut Learner<'e>,
    endpoint: &'e Endpoint,
    mut proposed: Vec<ProposedOperation<'e>>,
) -> ApiResult<bool> {
    // A second turn has only the fields that have got new values.
    proposed.retain(|ProposedOperation { kind, field, drafts, .. }| {
        let value = drafts[0].changed.as_ref().and_then(|place| drafts[0].get(place));
        learner.proposed.insert(format!("{} {kind:?} {field} {value:?}", title(endpoint)))
    });
    learn_fields(session, learner, endpoint, proposed, 0).await
}

/// Tries the fields of updates that have waited for the other writes.
pub(super) async fn learn_postponed(session: &mut ApiSession, learner: &mut Learner<'_>) -> ApiResult<()> {
    for (endpoint, proposed) in std::mem::take(&mut learner.postponed) {
        if !learner.is_stopped && learn_fields(session, learner, endpoint, proposed, FIRST_UPDATES_PER_ENDPOINT).await?
        {
            learner.end_step(session).await?;
        }
    }
    Ok(())
}

/// `working` counts the fields that have worked before these.
async fn learn_fields<'e>(
    session: &mut ApiSession,
    learner: &mut Learner<'e>,
    endpoint: &'e Endpoint,
    proposed: Vec<ProposedOperation<'e>>,
    mut working: usize,
) -> ApiResult<bool> {
    let known = session.app.api.operations.len();
    let is_first_turn = working == 0;
    let mut unchanged = None;
    let mut refused = 0;
    let mut waiting = proposed.into_iter();
    while let Some(proposal) = waiting.next() {
        let Some((operation, obstacle)) = try_forms(&mut session.app, learner, &proposal, &mut unchanged).await? else {
            continue;
        };
        working += usize::from(obstacle.is_none());
        refused += usize::from(matches!(obstacle, Some(Obstacle::Refused(_))));
        let dropped = obstacle.as_ref().map(Obstacle::to_string);
        let obstacle = if learner.map.is_read(endpoint) { obstacle.and(Some(Obstacle::ReadByPost)) } else { obstacle };
        learner.outcomes.set(endpoint, obstacle.map_or(WriteOutcome::Learnt, WriteOutcome::Dropped));
        let name = session.app.api.add_operation(ApiOperation { dropped, ..operation });
        learner.sources.insert(name, endpoint);
        if is_first_turn && working == FIRST_UPDATES_PER_ENDPOINT && proposal.kind == OperationKind::Update {
            learner.postponed.push((endpoint, waiting.collect()));
            break;
        }
        if working == MAX_UPDATES_PER_ENDPOINT || (working == 0 && refused == MAX_REFUSED_FIELDS) {
            break;
        }
    }
    if session.app.api.operations.len() == known {
        return Ok(false);
    }
    session.app.remove_objects().await;
    learner.stop_at_harm(session, &title(endpoint), |api| api.operations.truncate(known)).await?;
    Ok(true)
}

/// The first form that works, or else the most promising one. `None` if none may be sent.
async fn try_forms<'e>(
    app: &mut TestedApp,
    learner: &mut Learner<'e>,
    proposal: &ProposedOperation<'e>,
    unchanged: &mut Option<UnchangedObjects>,
) -> ApiResult<Option<TriedOperation>> {
    let endpoint = proposal.drafts[0].endpoint;
    let mut attempts = RequestAttempts::new(proposal.drafts.clone());
    let mut failed: Option<TriedOperation> = None;
    let mut accepted = Vec::new();
    while let Some((mut draft, request)) = attempts.next(&app.api, &learner.map) {
        let mut operation = proposal.with_request(&app.api, &learner.map, &draft, request);
        let mut effect = effects::try_alone(app, &mut operation, unchanged).await?;
        if matches!(effect, Effect::Changed) && proposal.kind == OperationKind::Action {
            *unchanged = None;
            let before = draft.render(&learner.map).ok();
            links::correct(app, &mut learner.map, &operation, &mut draft).await?;
            if let Some(request) = sendable(&learner.map, &draft).ok().filter(|it| Some(it) != before.as_ref()) {
                operation = proposal.with_request(&app.api, &learner.map, &draft, request);
                effect = effects::try_alone(app, &mut operation, unchanged).await?;
            }
        }
        match effect {
            Effect::Changed => return checked(app, proposal, operation, unchanged).await.map(Some),
            Effect::Unseen => accepted.push(operation),
            Effect::Refused(refusal) => {
                attempts.note_refusal(&app.api, &learner.map, &draft, &refusal);
                failed.get_or_insert((operation, Some(Obstacle::Refused(refusal.description))));
            }
            Effect::Failed(why) => _ = failed.get_or_insert((operation, Some(Obstacle::Refused(why)))),
        }
    }
    // The longest body has the best chance.
    if let Some(mut operation) = accepted.into_iter().max_by_key(|it| it.request.body.len()) {
        if !learner.outcomes.is_learnt(endpoint) {
            *unchanged = None;
            let reads = operations::further_reads(&app.api, &learner.map, endpoint, &operation);
            if effects::find_hidden_effect(app, &mut operation, reads).await? {
                return checked(app, proposal, operation, unchanged).await.map(Some);
            }
        }
        return Ok(Some((operation, Some(Obstacle::NoEffect))));
    }
    if let (None, Some(why)) = (&failed, attempts.obstacle) {
        let why = if learner.map.is_read(endpoint) { Obstacle::ReadByPost } else { why };
        learner.outcomes.set(endpoint, WriteOutcome::Skipped(why));
    }
    Ok(failed)
}

async fn checked(
    app: &mut TestedApp,
    proposal: &ProposedOperation<'_>,
    operation: ApiOperation,
    unchanged: &mut Option<UnchangedObjects>,
) -> ApiResult<TriedOperation> {
    if !proposal.may_be_global {
        return Ok((operation, None));
    }
    *unchanged = None;
    let obstacle = match attempt(effects::spares_other_objects(app, &operation).await)? {
        Ok(true) => None,
        Ok(false) => Some(Obstacle::Unsafe("it also changes objects that it does not name")),
        Err(why) => Some(Obstacle::Refused(why)),
    };
    Ok((operation, obstacle))
}

/// Once all resources are known, adds the creations and updates that link one to another.
pub(super) async fn learn_links(session: &mut ApiSession, learner: &mut Learner<'_>) -> ApiResult<()> {
    for (resource, draft) in learner.creations.clone() {
        let Some(creation) = session.app.api.operation(&format!("create {resource}")) else { continue };
        if learner.is_stopped {
            break;
        }
        links::learn_optional(&mut session.app, &mut learner.map, &creation, &draft).await?;
        session.app.remove_objects().await;
        let proposed = operations::linked_creations(&session.app.api, &learner.map, &resource, &draft);
        learn(session, learner, draft.endpoint, proposed).await?;
        learn_updates(session, learner, &resource).await?;
        learner.end_step(session).await?;
    }
    Ok(())
}

/// An action that undoes another, or comes after it, works only once the other has.
pub(super) async fn retry_with_preconditions(app: &mut TestedApp, learner: &mut Learner<'_>) -> ApiResult<()> {
    let is_dropped_action = |it: &&ApiOperation| it.kind == OperationKind::Action && it.dropped.is_some();
    for dropped in Vec::from_iter(app.api.operations.iter().filter(is_dropped_action).cloned()) {
        for first in Vec::from_iter(operations::preconditions(&app.api, &dropped).into_iter().cloned()) {
            let reads = if dropped.reads.is_empty() { first.reads } else { dropped.reads.clone() };
            let variant = ApiOperation {
                before: vec![first.name],
                reads,
                tables: first.tables,
                keys: first.keys,
                ..dropped.clone()
            };
            let operation = effects::verified(app, variant).await?;
            let may_be_global = learner.map.policy.is_disposable() && !is_below_object(&operation.request);
            if operation.dropped.is_some()
                || (may_be_global && attempt(effects::spares_other_objects(app, &operation).await)? != Ok(true))
            {
                continue;
            }
            learner
                .sources
                .get(&operation.name)
                .into_iter()
                .for_each(|it| learner.outcomes.set(it, WriteOutcome::Learnt));
            // It must come after its precondition in the file.
            app.api.operations.retain(|other| other.name != operation.name);
            app.api.operations.push(operation);
            break;
        }
    }
    Ok(())
}
