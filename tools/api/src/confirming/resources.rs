//! Finds the resources: creates two objects, and tries their fields as ids until a read returns each.
//!
//! All later writes go to the paths that are found here. So a path counts only if it returns the text
//! that was made up for the object, for both objects, which have different parents.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use openapi::is_id;
use openapi::paths::{noun, shape};
use serde_json::Value;

use super::guard::ExistingObjects;
use super::{answers, operations, progress, stop_at_harm};
use crate::file::template::{RequestTemplate, field_at, placeholders, scalar_fields};
use crate::file::{ApiOperation, ApiResource};
use crate::judging::lists::entries;
use crate::judging::model::SetId;
use crate::judging::state::{FOUND, STATUS};
use crate::observing::views::{self, StateView};
use crate::proposing::bodies::BodyMaker;
use crate::proposing::creations::{self, Creation};
use crate::proposing::operations::for_profile;
use crate::proposing::paths::{PathMap, PlacedResource, title};
use crate::sending::channel::{Sent, attempt};
use crate::sending::objects::{self, ApiObject};
use crate::session::ApiSession;

const MAX_SHOWN_FIELDS: usize = 12;
const UNREMOVABLE: &str = "its objects cannot be removed from a running server";

type Samples = [(SetId, ApiObject); 2];

/// Adds the titles of the endpoints that it has dealt with to `used`.
pub(super) async fn learn(
    session: &mut ApiSession,
    map: &mut PathMap<'_>,
    existing: &ExistingObjects,
    used: &mut BTreeSet<String>,
) -> Sent<ControlFlow<()>> {
    let mut waiting = creations::all(map);
    let mut failed: Vec<(Creation<'_>, Vec<RequestTemplate>, ApiResource)> = Vec::new();
    // A creation can be tried once its parents are known, and again if a new resource gives it new bodies.
    loop {
        let with_requests = |(index, it)| Some((index, creations::requests(&session.api, map, it).ok()?));
        let Some((index, requests)) = waiting.iter().enumerate().find_map(with_requests) else {
            let has_new_bodies = |(it, tried, resource): &mut (Creation<'_>, _, ApiResource)| {
                let has_left_objects = session.objects.is_unremovable(&resource.name);
                !has_left_objects && creations::requests(&session.api, map, it).is_ok_and(|now| now != *tried)
            };
            let again = Vec::from_iter(failed.extract_if(.., has_new_bodies).map(|(creation, ..)| creation));
            if again.is_empty() {
                break;
            }
            waiting.extend(again);
            continue;
        };
        let creation = waiting.remove(index);
        let known = session.api.resources.len();
        let mut resource = creations::untried_resource(&session.api, map, &creation, &requests[0]);
        // Its objects cannot be removed before their paths are known.
        let learning =
            session.channel.clone().uninterrupted(learn_one(session, map, &creation, &requests, &mut resource));
        let mut result = attempt(learning.await)?;
        session.remove_objects().await;
        if result.is_ok() && must_not_fill(session, map, &resource.name) {
            resource = session.api.resources.drain(known..).next().unwrap_or(resource);
            map.resources.retain(|placed| placed.name != resource.name);
            result = Err(UNREMOVABLE.into());
        }
        match result {
            Ok(()) => used.extend(
                [Some(creation.endpoint), map.find("DELETE", creation.item_path)].into_iter().flatten().map(title),
            ),
            Err(why) => failed.push((creation, requests, ApiResource { dropped: Some(why), ..resource })),
        }
        let forget = |session: &mut ApiSession| session.api.resources.truncate(known);
        stop_at_harm(session, existing, &title(creation.endpoint), forget).await?;
        if progress::step_done(session, used.len(), session.api.writes as usize).await?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    for (creation, _, resource) in failed {
        // Below an object, it may still work as an action.
        let is_below_object = map.bind_subject(&creation.endpoint.path).subject.is_some();
        let may_be_action = (is_below_object && !creations::is_other_creation(map, creation.endpoint))
            && resource.dropped.as_deref() != Some(UNREMOVABLE);
        if !may_be_action && session.api.resource(&resource.name).is_none() {
            used.insert(title(creation.endpoint));
            session.api.resources.push(resource);
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// An API without any `DELETE` is tested all the same, until the limit of objects that are left.
fn must_not_fill(session: &ApiSession, map: &PathMap<'_>, resource: &str) -> bool {
    session.objects.is_unremovable(resource) && map.endpoints.iter().any(|endpoint| endpoint.method == "DELETE")
}

/// Each trial of a profile signs up as a new user.
pub(super) async fn learn_profiles(
    session: &mut ApiSession,
    map: &PathMap<'_>,
    used: &mut BTreeSet<String>,
) -> Sent<()> {
    let profiles = if session.api.login.sign_up.is_some() { creations::profiles(map) } else { Vec::new() };
    for (endpoint, writes) in profiles {
        let Ok(read) = BodyMaker::new(&session.api, map).request(endpoint, &[], None) else { continue };
        let name = session.api.unused_name("profile");
        let as_user = |user: String| RequestTemplate { user, ..read.clone() };
        let (create, read) = (as_user("{unique}".into()), Some(as_user(format!("{{{name}.unique}}"))));
        let resource = ApiResource { name: name.clone(), create, read, ..ApiResource::default() };
        let Ok((_, sample)) = attempt(create_sample(session, &resource).await)? else { continue };
        session.api.resources.push(resource);
        let index = session.api.resources.len() - 1;
        session.api.resources[index].dropped = attempt(verify(session, index).await)?.err();
        let (noun, item_path) = (name.clone(), endpoint.path.as_str());
        let profile =
            PlacedResource { name, noun, create: endpoint, item_path, keys: Vec::new(), sample: sample.fields };
        for write in writes {
            if let (None, Ok(proposed)) =
                (&session.api.resources[index].dropped, for_profile(&session.api, map, &profile, write))
            {
                operations::learn(session, proposed).await?;
                used.insert(title(write));
            }
        }
    }
    Ok(())
}

async fn learn_one<'a>(
    session: &mut ApiSession,
    map: &mut PathMap<'a>,
    creation: &Creation<'a>,
    requests: &[RequestTemplate],
    draft: &mut ApiResource,
) -> Sent<()> {
    let (samples, mut resource, keys) = create_and_find(session, map, creation, requests, draft).await?;
    let maker = BodyMaker::new(&session.api, map);
    let on_item =
        |method| maker.request(map.find(method, creation.item_path).filter(|_| !keys.is_empty())?, &keys, None).ok();
    resource.read = on_item("GET");
    resource.delete = on_item("DELETE");
    let put = map.find("PUT", creation.item_path).and_then(|put| maker.requests(put, &keys).ok()?.into_iter().next());
    session.api.resources.push(resource);
    let index = session.api.resources.len() - 1;
    drop(attempt(answers::learn(session, index, &samples[0]).await)?);
    session.api.resources[index].masks = attempt(unstable_fields(session, index, &samples).await)?.unwrap_or_default();
    session.api.resources[index].recreate =
        attempt(find_recreate(session, index, put, &samples[1]).await)?.ok().flatten();
    session.channel.count_comparison();
    if keys.is_empty() {
        return Ok(());
    }
    drop(attempt(confirm_delete(session, index, &samples[0]).await)?);
    add_copy(session, index, creation).await?;
    let Creation { endpoint: create, item_path } = *creation;
    let sample = samples[0].1.fields.clone();
    map.resources.push(PlacedResource {
        name: draft.name.clone(),
        noun: noun(&create.path),
        create,
        item_path,
        keys,
        sample,
    });
    Ok(())
}

/// Tries the requests in turn, until two objects are created and read back. Returns them, the resource
/// with its list, and the keys of its path. The draft gets the request that has come furthest.
async fn create_and_find(
    session: &mut ApiSession,
    map: &PathMap<'_>,
    creation: &Creation<'_>,
    requests: &[RequestTemplate],
    draft: &mut ApiResource,
) -> Sent<(Samples, ApiResource, Vec<String>)> {
    let mut first_failure = None;
    let mut always_crashes = true;
    for request in requests {
        let mut resource = ApiResource { name: draft.name.clone(), create: request.clone(), ..ApiResource::default() };
        let first = attempt(create_sample(session, &resource).await)?;
        let status = session.client.last_status;
        always_crashes &= first.is_err() && status >= 500;
        session.record.set_server_error(request, always_crashes.then_some(status));
        let first = match first {
            Ok(sample) => sample,
            Err(why) => {
                first_failure.get_or_insert(why);
                if matches!(status, 401 | 403 | 405) {
                    break;
                }
                continue;
            }
        };
        let samples = [first, create_sample(session, &resource).await?];
        if samples[1].1.was_accepted {
            session.channel.sleep(session.settings.settle / 2).await?;
        }
        resource.list = find_list(session, map, creation, &samples).await?;
        if let Some(keys) = find_keys(session, map, creation, &resource, &samples).await? {
            draft.create = request.clone();
            return Ok((samples, resource, keys));
        }
        // Two objects would have got different answers, so this was a refusal with the status 200.
        let answer = &samples[0].1.answer;
        if answer.is_object() && *answer == samples[1].1.answer && !is_listed(session, &resource, &samples[0]).await? {
            samples.iter().for_each(|(set, _)| session.objects.discard(*set, &resource.name));
            first_failure.get_or_insert(format!("`{}` creates nothing, and answers {answer}", request.endpoint()));
            continue;
        }
        draft.create = request.clone();
        return Err(format!("`{}` succeeds, but no read returns what it has created", request.endpoint()).into());
    }
    Err(first_failure.unwrap_or_default().into())
}

/// Without a list, it may be there.
async fn is_listed(session: &mut ApiSession, resource: &ApiResource, sample: &(SetId, ApiObject)) -> Sent<bool> {
    let (Some(list), Some(marker)) = (&resource.list, &sample.1.marker) else { return Ok(true) };
    Ok(read(session, list, sample).await?.is_none_or(|json| json.to_string().contains(marker)))
}

/// A `DELETE` that does not work is no operation to test.
async fn confirm_delete(session: &mut ApiSession, index: usize, (set, _): &(SetId, ApiObject)) -> Sent<()> {
    let resource = session.api.resources[index].clone();
    let Some(delete) = resource.delete.clone() else { return Ok(()) };
    let operation = resource.operation(format!("delete {}", resource.name), delete);
    let filled = objects::fill(session, *set, &operation, 0).await?;
    let response = objects::send(session, *set, &operation, &filled).await?;
    session.record.set_server_error(&operation.request, Some(response.meaning).filter(|status| *status >= 500));
    // The removal knows how to add `If-Match`.
    if !response.is_success() && !response.is_inconclusive() && response.meaning != objects::PRECONDITION_REQUIRED {
        session.api.resources[index].delete = None;
        session.api.operations.push(ApiOperation { dropped: Some(response.describe()), ..operation });
    }
    Ok(())
}

/// Adds a second object of the resource, for the requests that name two.
async fn add_copy(session: &mut ApiSession, index: usize, creation: &Creation<'_>) -> Sent<()> {
    let original = &session.api.resources[index];
    let copy = original.copy(session.api.unused_name(&format!("other_{}", original.name)));
    let with_supply = creations::with_large_supply(creation.endpoint, &copy.create);
    session.api.resources.push(copy.clone());
    if let Some(create) = with_supply
        && attempt(create_sample(session, &ApiResource { create: create.clone(), ..copy }).await)?.is_ok()
    {
        session.api.resources[index + 1].create = create;
    }
    Ok(())
}

pub(super) async fn create_sample(session: &mut ApiSession, resource: &ApiResource) -> Sent<(SetId, ApiObject)> {
    let set = objects::prepare(session, &[resource.operation(String::new(), resource.create.clone())]).await?;
    Ok((set, objects::create(session, set, resource).await?))
}

async fn read(
    session: &mut ApiSession,
    request: &RequestTemplate,
    (set, object): &(SetId, ApiObject),
) -> Sent<Option<Value>> {
    let Ok(request) = objects::fill_for(session, *set, Some(object), request) else { return Ok(None) };
    let response = session.client.send(&format!("look for the {}", object.resource), &request).await?;
    Ok(response.is_success().then_some(response.json))
}

async fn find_list(
    session: &mut ApiSession,
    map: &PathMap<'_>,
    creation: &Creation<'_>,
    samples: &Samples,
) -> Sent<Option<RequestTemplate>> {
    for list in creations::lists(&session.api, map, creation) {
        if read(session, &list, &samples[0]).await?.is_some_and(|json| entries(&json).is_some()) {
            return Ok(Some(list));
        }
    }
    Ok(None)
}

/// The placeholder for each parameter of the object's path.
async fn find_keys(
    session: &mut ApiSession,
    map: &PathMap<'_>,
    creation: &Creation<'_>,
    resource: &ApiResource,
    samples: &Samples,
) -> Sent<Option<Vec<String>>> {
    let endpoint = if creation.item_path.is_empty() { None } else { map.find("GET", creation.item_path) };
    for keys in creations::keys(map, creation.item_path, &resource.name, [0, 1].map(|index| &samples[index].1.fields)) {
        let maker = BodyMaker::new(&session.api, map);
        let request = match endpoint {
            Some(endpoint) => maker.request(endpoint, &keys, None).ok(),
            None => resource.list.clone(),
        };
        let Some(request) = request else { continue };
        let key = keys.last().and_then(|key| Some(placeholders(key).next()?.split_once('.')?.1)).unwrap_or_default();
        let mut is_right = true;
        for sample in samples {
            is_right = is_right
                && read(session, &request, sample).await?.is_some_and(|found| match endpoint {
                    Some(_) => is_the_object(&found, &sample.1, key),
                    None => entries(&found).into_iter().flatten().any(|entry| is_its_entry(entry, &sample.1, key)),
                });
        }
        if is_right {
            return Ok(Some(keys));
        }
    }
    Ok(None)
}

fn is_the_object(found: &Value, object: &ApiObject, key: &str) -> bool {
    let value = field_at(&object.fields, key);
    match &object.marker {
        Some(marker) => {
            [Some(found), value].into_iter().flatten().any(|it| it.to_string().to_lowercase().contains(marker))
        }
        None => is_id(key) && !key.starts_with("sent.") && field_at(found, key) == value,
    }
}

/// No read can confirm the path, so the key must be an id that the entry has too.
fn is_its_entry(entry: &Value, object: &ApiObject, key: &str) -> bool {
    let has_marker = object.marker.as_ref().is_some_and(|marker| entry.to_string().contains(marker));
    let listed = key.rsplit('.').next().and_then(|name| entry.get(name));
    has_marker && (key.is_empty() || (listed.is_some() && listed == field_at(&object.fields, key)))
}

/// What differs between two fresh objects, or between two reads of one.
async fn unstable_fields(session: &mut ApiSession, index: usize, samples: &Samples) -> Sent<Vec<String>> {
    let view = Vec::from_iter(StateView::item(&session.api.resources[index]));
    let first = views::observe(session, samples[0].0, &view).await?;
    if !first.has_status(&view[0].name, FOUND) {
        return Err(format!("`{}` does not return what was created", view[0].request.endpoint()).into());
    }
    let mut fields = BTreeSet::from_iter(session.api.resources[index].masks.clone());
    for (set, _) in samples {
        let other = views::observe(session, *set, &view).await?;
        fields.extend(
            first.differences(&other, &BTreeSet::new()).into_iter().map(|id| id.field).filter(|field| field != STATUS),
        );
    }
    Ok(Vec::from_iter(fields))
}

/// Deletes the object, and tries to create it again at its path.
async fn find_recreate(
    session: &mut ApiSession,
    index: usize,
    put: Option<RequestTemplate>,
    sample: &(SetId, ApiObject),
) -> Sent<Option<RequestTemplate>> {
    let resource = session.api.resources[index].clone();
    let (Some(item), Some(delete)) = (&resource.read, &resource.delete) else { return Ok(None) };
    let (set, object) = sample;
    let delete = objects::fill_for(session, *set, None, delete)?;
    let key = shape(delete.bare_path()).last().unwrap_or_default();
    let is_named = object.marker.as_ref().is_some_and(|marker| key.contains(marker));
    // A number may be given to somebody else's next object.
    if !is_named && key.parse::<u64>().is_ok() {
        return Ok(None);
    }
    let request = if is_named { Some(resource.create.clone()) } else { put };
    let Some(mut request) = request else { return Ok(None) };
    for text in [&mut request.path, &mut request.body] {
        *text = text
            .replace("{unique}", &format!("{{{}.unique}}", resource.name))
            .replace("{uuid}", &format!("{{{}.uuid}}", resource.name));
    }
    for request in [delete, objects::fill_for(session, *set, None, &request)?] {
        session.client.send(&format!("recreate {}", resource.name), &request).await?.success(&request)?;
    }
    Ok(read(session, item, sample).await?.map(|_| request))
}

/// Tries a resource of an API file, and adds to its masks.
pub(super) async fn verify(session: &mut ApiSession, index: usize) -> Sent<()> {
    let resource = session.api.resources[index].clone();
    let samples = [create_sample(session, &resource).await?, create_sample(session, &resource).await?];
    if let Some(request) = &resource.read {
        let key = placeholders(&request.path).last().and_then(|key| key.split_once('.')).map_or("", |(_, key)| key);
        for sample in samples.iter().filter(|(_, object)| object.marker.is_some()) {
            let fields = Vec::from_iter(
                scalar_fields(&sample.1.fields).into_iter().map(|(name, _)| name).take(MAX_SHOWN_FIELDS),
            );
            objects::fill_for(session, sample.0, None, request)
                .map_err(|why| format!("{why}; there are `{}`", fields.join("`, `")))?;
            if !read(session, request, sample).await?.is_some_and(|found| is_the_object(&found, &sample.1, key)) {
                samples.iter().for_each(|(set, _)| session.objects.give_up(*set, &resource.name));
                return Err(format!("`{}` does not return the `{{unique}}` that was sent", request.endpoint()).into());
            }
        }
    }
    drop(attempt(answers::learn(session, index, &samples[0]).await)?);
    session.api.resources[index].masks = unstable_fields(session, index, &samples).await?;
    session.channel.count_comparison();
    Ok(())
}
