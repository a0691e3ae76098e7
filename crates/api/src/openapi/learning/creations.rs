//! Tries the writes that may create an object, each once its parents are known.

use import::openapi::paths::ends_in_parameter;

use super::lookups::{ObjectSearch, Sample};
use super::outcomes::WriteOutcome;
use super::{Learner, operations, resources};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::ApiResource;
use crate::engine::file::template::RequestTemplate;
use crate::openapi::proposing::bodies::BodyMaker;
use crate::openapi::proposing::creations::{self, Creation};
use crate::openapi::proposing::drafts::RequestDraft;
use crate::openapi::proposing::obstacles::Obstacle;
use crate::openapi::proposing::paths::{FixedParent, ItemAddress, PathMap, title};
use crate::openapi::proposing::repairs::{Refusal, RequestAttempts, sendable};
use crate::openapi::proposing::topics::PathVerb;
use crate::openapi::proposing::{bindings, links};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;
use crate::script::session::ApiSession;

/// A new resource may give a creation other bodies.
const MAX_TURNS: usize = 3;

struct PendingCreation<'e> {
    creation: Creation<'e>,
    /// The requests of each turn so far.
    turns: Vec<Vec<RequestTemplate>>,
    /// With why it was dropped.
    failed: Option<ApiResource>,
}

pub(super) async fn learn(
    session: &mut ApiSession,
    learner: &mut Learner<'_>,
    mut fallbacks: Vec<FixedParent>,
) -> ApiResult<()> {
    let new = |creation| PendingCreation { creation, turns: Vec::new(), failed: None };
    let mut pending = Vec::from_iter(creations::all(&learner.map).into_iter().map(new));
    loop {
        let known = learner.map.resources.len();
        for waiting in &mut pending {
            if !learner.is_stopped {
                waiting.take_turn(session, learner).await?;
            }
        }
        pending.retain(|it| !learner.outcomes.is_learnt(it.creation.endpoint));
        if learner.map.resources.len() == known {
            if fallbacks.is_empty() {
                break;
            }
            learner.map.fixed_parents.append(&mut fallbacks);
        }
    }
    for PendingCreation { creation, failed, .. } in pending {
        let Some(resource) = failed else { continue };
        let is_below_object = bindings::bind_subject(&learner.map, creation.endpoint).subject.is_some();
        let names_object =
            is_below_object || (learner.map.policy.is_disposable() && !resource.create.resource_names().is_empty());
        // It may still work as an action.
        if names_object && !session.app.objects.is_unremovable(&resource.name) {
            continue;
        }
        if creation.has_item || !learner.map.policy.is_disposable() {
            learner.settled.insert(title(creation.endpoint));
        }
        let name = session.app.api.unused_name(&resource.name);
        session.app.api.resources.push(ApiResource { copy_of: None, ..resource.copy(name) });
    }
    Ok(())
}

impl<'e> PendingCreation<'e> {
    /// Does nothing unless it has new requests.
    async fn take_turn(&mut self, session: &mut ApiSession, learner: &mut Learner<'e>) -> ApiResult<()> {
        let map = &learner.map;
        let endpoint = self.creation.endpoint;
        let has_left_objects = self.failed.as_ref().is_some_and(|it| session.app.objects.is_unremovable(&it.name));
        if has_left_objects || self.turns.len() == MAX_TURNS {
            return Ok(());
        }
        let drafts = creations::drafts(&session.app.api, map, &self.creation);
        let guessed = drafts.first().map(|first| links::combinations(&session.app.api, map, first)).unwrap_or_default();
        let requests = Vec::from_iter(drafts.iter().chain(&guessed).flat_map(|draft| sendable(map, draft)));
        if requests.is_empty() || self.turns.contains(&requests) {
            let obstacle = drafts.first().and_then(|first| sendable(map, first).err());
            obstacle.into_iter().for_each(|why| learner.outcomes.set(endpoint, WriteOutcome::Skipped(why)));
            return Ok(());
        }
        let mut resource = creations::untried_resource(&session.app.api, map, endpoint, &requests[0]);
        self.turns.push(requests);
        if attempt(is_occupied(&mut session.app, map, &drafts[0]).await)? == Ok(true) {
            return Ok(());
        }

        let known = session.app.api.resources.len();
        let channel = session.channel.clone();
        let is_attached = session.settings.is_attached;
        let learning = learn_one(session, learner, self.creation, drafts, &mut resource);
        // Its objects cannot be removed from a running server before their paths are known.
        let learnt = if is_attached { channel.uninterrupted(learning).await } else { learning.await };
        let mut result = attempt(learnt)?.unwrap_or_else(|why| Err(Obstacle::Refused(why)));
        session.app.remove_objects().await;
        if result.is_ok() && must_not_fill(&session.app, &learner.map, &resource.name) {
            resource = session.app.api.resources[known].clone();
            result = Err(Obstacle::Unremovable);
        }
        if result.is_err() {
            learner.forget(&mut session.app, known);
        }
        learner.stop_at_harm(session, &title(endpoint), |api| api.resources.truncate(known)).await?;
        match result {
            Ok(()) => {
                learner.count_resource(&session.app.api.resources[known], endpoint);
                operations::learn_updates(session, learner, &resource.name).await?;
            }
            Err(why) => {
                self.failed = Some(ApiResource { dropped: Some(why.to_string()), ..resource });
                learner.outcomes.set(endpoint, WriteOutcome::Dropped(why));
            }
        }
        learner.end_step(session).await
    }
}

/// Whether a read shows something at the path of a write, which that would then overwrite.
async fn is_occupied(app: &mut TestedApp, map: &PathMap<'_>, draft: &RequestDraft<'_>) -> ApiResult<bool> {
    let path = &draft.endpoint.path;
    let read = map.find("GET", path).and_then(|it| BodyMaker::new(&app.api, map).request(it, &draft.path, None).ok());
    let Some(read) = read.filter(|read| read.resource_names().is_empty()) else { return Ok(false) };
    objects::find_existing(app, &read).await?;
    let set = app.objects.new_set();
    let read = objects::fill_for(app, set, None, &read)?;
    let found = app.client.send("look before creating", &read).await?;
    let is_echo = ends_in_parameter(path) && found.text.contains(&app.objects.tag(set));
    Ok(found.is_success() && !is_echo && creations::would_overwrite(draft.endpoint, &found.json))
}

/// An API that deletes nothing is tested all the same, until the limit of objects that are left.
fn must_not_fill(app: &TestedApp, map: &PathMap<'_>, resource: &str) -> bool {
    app.objects.is_unremovable(resource) && map.endpoints.iter().any(|it| map.verb(it) == Some(PathVerb::Delete))
}

/// Tries the requests in turn, until two objects are created and read back. `untried` gets the request
/// that has come furthest.
async fn learn_one<'e>(
    session: &mut ApiSession,
    learner: &mut Learner<'e>,
    creation: Creation<'e>,
    drafts: Vec<RequestDraft<'e>>,
    untried: &mut ApiResource,
) -> ApiResult<Result<(), Obstacle>> {
    let mut attempts = RequestAttempts::new(drafts);
    let mut failure = None;
    let mut repairs = 0;
    let mut unused_parents = None;
    let mut always_crashes = true;
    while let Some((draft, create)) = attempts.next(&session.app.api, &learner.map) {
        let resource = ApiResource { name: untried.name.clone(), create: create.clone(), ..ApiResource::default() };
        let response = match resources::try_samples(&mut session.app, &resource, &mut unused_parents).await? {
            Err(response) => response,
            Ok(samples) => {
                let mut search = ObjectSearch { map: &learner.map, creation, draft: draft.clone(), samples, resource };
                let address = search.find(&mut session.app).await?;
                session.app.results.set_server_error(&create, None);
                if is_resource(&search, address.as_ref()) {
                    let found = resources::FoundResource::new(&mut session.app, search, address).await?;
                    return resources::add(session, learner, found).await.map(Ok);
                }
                if !is_refusal(&search) {
                    untried.create = create;
                    failure = Some(Obstacle::NotReadBack(untried.create.endpoint()));
                    if !creation.has_item || !learner.map.policy.is_disposable() {
                        break;
                    }
                    attempts.note_lost_text(&learner.map);
                    session.app.remove_objects().await;
                    continue;
                }
                search.samples.iter().for_each(|(set, _)| session.app.objects.discard(*set, &untried.name));
                refusal_with_200(&search.samples[0])
            }
        };
        always_crashes &= response.status >= 500;
        session.app.results.set_server_error(&create, always_crashes.then_some(response.status));
        attempts.note_refusal(&session.app.api, &learner.map, &draft, &response);
        // The one with the most repairs has come furthest.
        if failure.is_none() || draft.refused.len() > repairs {
            repairs = draft.refused.len();
            failure = Some(Obstacle::Refused(format!("`{}` got {}", create.endpoint(), response.description)));
            untried.create = create;
        }
        if unused_parents.is_none() {
            session.app.remove_objects().await;
        }
    }
    Ok(Err(failure.or(attempts.obstacle).unwrap_or(Obstacle::NoOwnObject)))
}

/// What is only in a list below another object is better tested as an action on that object.
fn is_resource(search: &ObjectSearch<'_, '_>, address: Option<&ItemAddress<'_>>) -> bool {
    let is_visible = search.is_listed() || !search.resource.tables.is_empty();
    let is_below_object = search.draft.path.iter().any(|value| value.contains('.'));
    search.resource.read.is_some()
        || address.is_some_and(|it| it.item_path().is_some())
        || (is_visible && !is_below_object)
}

/// Two objects would have got different answers, or would be in their list.
fn is_refusal(search: &ObjectSearch<'_, '_>) -> bool {
    let [one, other] = [0, 1].map(|index| &search.samples[index].1);
    let would_be_listed = search.resource.list.is_some() && one.marker.is_some();
    one.answer.is_object() && one.answer == other.answer && would_be_listed && !search.is_listed()
}

fn refusal_with_200((_, object): &Sample) -> Refusal {
    let answer = object.answer.to_string();
    let description = format!("200 {}, and has created nothing", plan::secret::redact(&answer));
    Refusal { status: 200, answer, sent: object.fields["sent"].to_string(), description }
}
