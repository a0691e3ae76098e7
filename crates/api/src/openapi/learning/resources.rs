//! Completes a resource whose objects were found again: its deletion, its masks, and its second object.

use std::collections::BTreeSet;

use super::lookups::{ObjectSearch, Sample, has_marker_in_key, is_the_object, read};
use super::outcomes::WriteOutcome;
use super::{Learner, answers, links, operations};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::template::{LISTED, RequestTemplate, field_at, plain_text, scalar_fields};
use crate::engine::file::{ApiOperation, ApiResource, OperationKind};
use crate::engine::judging::model::SetId;
use crate::engine::judging::state::{FOUND, STATUS};
use crate::openapi::observing::views::{self, StateView};
use crate::openapi::proposing::bodies::{BodyMaker, Fullness};
use crate::openapi::proposing::drafts::RequestDraft;
use crate::openapi::proposing::obstacles::Obstacle;
use crate::openapi::proposing::operations::for_profile;
use crate::openapi::proposing::paths::{ItemAddress, PlacedResource, title};
use crate::openapi::proposing::repairs::Refusal;
use crate::openapi::proposing::{creations, lookups};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;
use crate::script::session::ApiSession;

const MAX_SHOWN_FIELDS: usize = 12;
const MAX_DELETIONS: usize = 3;

type Samples = [Sample; 2];

/// The parents of a creation that was refused as invalid. Its repair can use them again.
pub(super) struct UnusedParents {
    set: SetId,
    /// Those of their resources.
    names: Vec<String>,
}

pub(super) struct FoundResource<'e> {
    resource: ApiResource,
    draft: RequestDraft<'e>,
    samples: Samples,
    /// One for each way in which requests name an object.
    places: Vec<PlacedResource<'e>>,
    /// The reads at all but the first of them.
    aliases: Vec<RequestTemplate>,
    /// Whether another creation has made such objects before. Then their writes are learnt already.
    is_known: bool,
}

impl<'e> FoundResource<'e> {
    pub async fn new(
        app: &mut TestedApp,
        mut search: ObjectSearch<'_, 'e>,
        address: Option<ItemAddress<'e>>,
    ) -> ApiResult<FoundResource<'e>> {
        if let Some(address) = address.as_ref().filter(|it| Some(it.key.as_str()) != search.resource.key_field()) {
            search.resource.key.clone_from(&address.key);
        }
        if search.resource.read.is_none() && !search.is_listed() {
            search.resource.list = None;
        }
        if !search.resource.has_listed_key() {
            for fields in search.samples.iter_mut().filter_map(|(_, object)| object.fields.as_object_mut()) {
                fields.remove(LISTED);
            }
        }
        let is_known = address.as_ref().is_some_and(|it| search.owner(it.endpoint).is_some());
        let (others, aliases): (Vec<_>, Vec<_>) = match &address {
            Some(main) if !is_known && search.resource.read.is_some() => {
                search.find_aliases(app, main).await?.into_iter().unzip()
            }
            _ => Default::default(),
        };
        let copy = app.api.unused_name(&format!("other_{}", search.resource.name));
        let places = address.into_iter().chain(others).map(|it| search.objects(&app.api).placed(it, &copy)).collect();
        let ObjectSearch { resource, draft, samples, .. } = search;
        Ok(FoundResource { resource, draft, samples, places, aliases, is_known })
    }
}

/// Adds it to the API file and to the map.
pub(super) async fn add<'e>(
    session: &mut ApiSession,
    learner: &mut Learner<'e>,
    mut found: FoundResource<'e>,
) -> ApiResult<()> {
    let index = session.app.api.resources.len();
    session.app.api.resources.push(found.resource.clone());
    drop(attempt(answers::learn(&mut session.app, index, &found.samples[0]).await)?);
    session.app.api.resources[index].masks =
        attempt(unstable_fields(&mut session.app, index, &found.samples).await)?.unwrap_or_default();
    session.channel.count_comparisons(1);

    // It is in the map only meanwhile, because its creation must not be linked to it.
    let placed = learner.map.resources.len();
    learner.map.resources.extend(found.places.clone());
    drop(attempt(find_deletion(&mut session.app, learner, index, &found).await)?);
    let put = found.places.first().and_then(|PlacedResource { address, .. }| {
        let put = learner.map.find("PUT", address.item_path()?)?;
        BodyMaker::new(&session.app.api, &learner.map)
            .draft(put, &address.path, Fullness::Required)
            .render(&learner.map)
            .ok()
    });
    learner.map.resources.truncate(placed);
    session.app.api.resources[index].recreate =
        attempt(find_recreate(&mut session.app, index, put, &found.samples[1]).await)?.ok().flatten();

    let name = found.resource.name;
    let creation = session.app.api.operation(&format!("create {name}")).ok_or("it has no creation")?;
    links::correct(&mut session.app, &mut learner.map, &creation, &mut found.draft).await?;
    if let Some(create) = found.draft.render(&learner.map).ok().filter(|create| *create != creation.request) {
        session.app.api.resources[index] =
            ApiResource { create, recreate: None, ..session.app.api.resources[index].clone() };
    }
    if found.is_known {
        return Ok(());
    }
    if let Some(main) = found.places.first() {
        add_copy(&mut session.app, index, main).await?;
        learner.map.resources.extend(found.places);
        learner.creations.push((name, found.draft));
    }
    Ok(())
}

/// Keeps the first request that succeeds, unless only a later one removes the object from all its paths.
async fn find_deletion(
    app: &mut TestedApp,
    learner: &mut Learner<'_>,
    index: usize,
    found: &FoundResource<'_>,
) -> ApiResult<()> {
    let resource = app.api.resources[index].clone();
    let sample = &found.samples[0];
    for draft in lookups::deletions(&app.api, &learner.map, &resource.name).into_iter().take(MAX_DELETIONS) {
        let Ok(request) = draft.render(&learner.map) else { continue };
        let operation = ApiOperation {
            kind: OperationKind::Delete,
            ..resource.operation(format!("delete {}", resource.name), request)
        };
        let filled = objects::fill(app, sample.0, &operation, 0).await?;
        let response = objects::send(app, sample.0, &operation, &filled).await?;
        app.results.set_server_error(&operation.request, Some(response.meaning).filter(|status| *status >= 500));
        // The removal knows how to add `If-Match`.
        if !response.is_success() && !response.is_inconclusive() && response.meaning != objects::PRECONDITION_REQUIRED {
            learner.outcomes.set(draft.endpoint, WriteOutcome::Dropped(Obstacle::Refused(response.describe())));
            continue;
        }
        let mut is_gone = true;
        for alias in &found.aliases {
            is_gone &= !read(app, alias, sample).await?.is_success();
        }
        if is_gone || app.api.resources[index].delete.is_none() {
            app.api.resources[index].delete = Some(operation.request);
            learner.sources.insert(operation.name, draft.endpoint);
        }
        if is_gone {
            break;
        }
    }
    Ok(())
}

/// Each trial of a profile signs up as a new user.
pub(super) async fn learn_profiles(session: &mut ApiSession, learner: &mut Learner<'_>) -> ApiResult<()> {
    let profiles = if session.app.api.login.sign_up.is_some() { creations::profiles(&learner.map) } else { Vec::new() };
    for (endpoint, writes) in profiles {
        let Ok(read) = BodyMaker::new(&session.app.api, &learner.map).request(endpoint, &[], None) else { continue };
        let name = session.app.api.unused_name("profile");
        let as_user = |user: String| RequestTemplate { user, ..read.clone() };
        let create = as_user("{unique}".into());
        let read = Some(as_user(format!("{{{name}.unique}}")));
        let resource = ApiResource { name: name.clone(), create, read, ..ApiResource::default() };
        let Ok((_, sample)) = attempt(create_sample(&mut session.app, &resource).await)? else { continue };
        session.app.api.resources.push(resource);
        let index = session.app.api.resources.len() - 1;
        session.app.api.resources[index].dropped = attempt(verify(session, index).await)?.err();
        let address = ItemAddress { endpoint, path: Vec::new(), inputs: Vec::new(), key: String::new() };
        let profile = PlacedResource::new(name, endpoint, address, sample.fields);
        for write in writes {
            if let (None, Ok(proposed)) = (
                &session.app.api.resources[index].dropped,
                for_profile(&session.app.api, &learner.map, &profile, write),
            ) {
                operations::learn(session, learner, write, proposed).await?;
                learner.settled.insert(title(write));
            }
        }
    }
    Ok(())
}

/// Adds a second object of the resource, for the requests that name two.
async fn add_copy(app: &mut TestedApp, index: usize, placed: &PlacedResource<'_>) -> ApiResult<()> {
    let copy = app.api.resources[index].copy(placed.copy.clone());
    let with_supply = creations::with_large_supply(placed.create, &copy.create);
    app.api.resources.push(copy.clone());
    if let Some(create) = with_supply
        && attempt(create_sample(app, &ApiResource { create: create.clone(), ..copy }).await)?.is_ok()
    {
        app.api.resources[index + 1].create = create;
    }
    Ok(())
}

pub(super) async fn create_sample(app: &mut TestedApp, resource: &ApiResource) -> ApiResult<Sample> {
    let set = objects::prepare(app, &[resource.operation(String::new(), resource.create.clone())]).await?;
    Ok((set, objects::create(app, set, resource).await?))
}

/// Two objects, or the refusal of the first. The second may be refused for a value that must be unique.
pub(super) async fn try_samples(
    app: &mut TestedApp,
    resource: &ApiResource,
    unused: &mut Option<UnusedParents>,
) -> ApiResult<Result<Samples, Refusal>> {
    let names = Vec::from_iter(app.api.needs(&resource.create).into_iter().map(|it| it.name.clone()));
    let mut samples = Vec::new();
    while samples.len() < 2 {
        let set = match unused.take() {
            Some(parents) if parents.names == names => parents.set,
            _ => objects::prepare(app, &[resource.operation(String::new(), resource.create.clone())]).await?,
        };
        match objects::try_create(app, set, resource).await? {
            Ok(object) => samples.push((set, object)),
            // Each further try might leave another object.
            Err(refusal) if app.client.settings.is_attached && !samples.is_empty() => {
                return Err(refusal.description.into());
            }
            Err(refusal) => {
                if samples.is_empty() && !names.is_empty() && matches!(refusal.status, 400 | 422) {
                    *unused = Some(UnusedParents { set, names });
                }
                return Ok(Err(refusal));
            }
        }
    }
    if samples[1].1.was_accepted {
        app.channel.sleep(app.client.settings.settle / 2).await?;
    }
    Ok(Ok([samples.remove(0), samples.remove(0)]))
}

/// What differs between two fresh objects, or between two reads of one.
async fn unstable_fields(app: &mut TestedApp, index: usize, samples: &Samples) -> ApiResult<Vec<String>> {
    let view = Vec::from_iter(StateView::item(&app.api.resources[index]));
    let first = views::observe(app, samples[0].0, &view).await?;
    if view.iter().any(|view| !first.has_status(&view.name, FOUND)) {
        return Err(format!("`{}` does not return what was created", view[0].request.endpoint()).into());
    }
    let mut fields = BTreeSet::from_iter(app.api.resources[index].masks.clone());
    for (set, _) in samples {
        let other = views::observe(app, *set, &view).await?;
        fields.extend(
            first.differences(&other, &BTreeSet::new()).into_iter().map(|id| id.field).filter(|field| field != STATUS),
        );
    }
    Ok(Vec::from_iter(fields))
}

/// Deletes the object, and tries to create it again at its path.
async fn find_recreate(
    app: &mut TestedApp,
    index: usize,
    put: Option<RequestTemplate>,
    sample: &Sample,
) -> ApiResult<Option<RequestTemplate>> {
    let resource = app.api.resources[index].clone();
    let (Some(item), Some(delete)) = (&resource.read, &resource.delete) else { return Ok(None) };
    let (set, object) = sample;
    let delete = objects::fill_for(app, *set, None, delete)?;
    let key = resource.key_field().unwrap_or_default();
    let is_named = has_marker_in_key(object, key);
    // A number may be given to somebody else's next object.
    if field_at(&object.fields, key).is_none_or(|key| plain_text(key).parse::<u64>().is_ok()) {
        return Ok(None);
    }
    let request = if is_named { Some(resource.create.clone()) } else { put };
    let Some(mut request) = request else { return Ok(None) };
    for text in [&mut request.path, &mut request.body] {
        *text = text
            .replace("{unique}", &format!("{{{}.unique}}", resource.name))
            .replace("{uuid}", &format!("{{{}.uuid}}", resource.name));
    }
    for request in [delete, objects::fill_for(app, *set, None, &request)?] {
        app.client.send(&format!("recreate {}", resource.name), &request).await?.success(&request)?;
    }
    Ok(read(app, item, sample).await?.is_success().then_some(request))
}

/// Tries a resource of an API file, and adds to its masks.
pub(super) async fn verify(session: &mut ApiSession, index: usize) -> ApiResult<()> {
    let resource = session.app.api.resources[index].clone();
    let samples =
        [create_sample(&mut session.app, &resource).await?, create_sample(&mut session.app, &resource).await?];
    if let Some(request) = &resource.read {
        let key = resource.key_field().unwrap_or_default();
        for sample in samples.iter().filter(|(_, object)| object.marker.is_some()) {
            let fields = Vec::from_iter(
                scalar_fields(&sample.1.fields).into_iter().map(|(name, _)| name).take(MAX_SHOWN_FIELDS),
            );
            objects::fill_for(&session.app, sample.0, None, request)
                .map_err(|why| format!("{why}; there are `{}`", fields.join("`, `")))?;
            if !is_the_object(&read(&mut session.app, request, sample).await?, &sample.1, key) {
                samples.iter().for_each(|(set, _)| session.app.objects.give_up(*set, &resource.name));
                return Err(format!("`{}` does not return the `{{unique}}` that was sent", request.endpoint()).into());
            }
        }
    }
    drop(attempt(answers::learn(&mut session.app, index, &samples[0]).await)?);
    session.app.api.resources[index].masks = unstable_fields(&mut session.app, index, &samples).await?;
    session.channel.count_comparisons(1);
    Ok(())
}
