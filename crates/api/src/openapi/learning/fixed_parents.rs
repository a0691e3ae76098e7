//! Finds the parents that the run does not create: those of `api.ids`, the logged-in user, and the
//! entries of lists, like `/servers/localhost`. The run creates below them, and leaves them alone.

use base::names::is_id;
use import::openapi::Endpoint;
use import::openapi::paths::{ends_in_parameter, parameters};
use serde_json::Value;

use crate::engine::abort::ApiResult;
use crate::engine::file::ExistingParent;
use crate::engine::file::template::{EXISTING, LOGIN_ID, RequestTemplate, scalar_fields};
use crate::engine::judging::lists::entries;
use crate::openapi::proposing::bodies::BodyMaker;
use crate::openapi::proposing::creations::parent_lists;
use crate::openapi::proposing::paths::{FixedParent, GENERIC_NAMES, PathMap, USER_WORDS};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects;

/// A further segment that would be a parameter.
const ITEM: &str = "/{}";

/// Adds them to the map. Returns those of collections that have a creation, for when that does not work.
pub(super) async fn learn(app: &mut TestedApp, map: &mut PathMap<'_>) -> ApiResult<Vec<FixedParent>> {
    for (name, id) in app.client.settings.ids.clone() {
        let noun = map.vocabulary.referred_noun(&name);
        let id = add_to_file(app, &noun, ExistingParent::Given(id));
        map.fixed_parents.push(FixedParent { item_path: String::new(), noun, id });
    }
    let users = own_user(app, map).await?;
    map.fixed_parents.extend(users);
    let mut fallbacks = Vec::new();
    for list in parent_lists(map) {
        let noun = &map.topic(list).noun;
        if map.fixed_parents.iter().any(|parent| parent.noun == *noun) {
            continue;
        }
        let parent = from_list(app, map, list).await?;
        if map.find("POST", &list.path).is_some() { fallbacks.extend(parent) } else { map.fixed_parents.extend(parent) }
    }
    Ok(fallbacks)
}

/// Returns its placeholder.
fn add_to_file(app: &mut TestedApp, noun: &str, parent: ExistingParent) -> String {
    let mut name = noun.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    while app.api.existing.contains_key(&name) {
        name.push('_');
    }
    app.api.existing.insert(name.clone(), parent);
    format!("{{{EXISTING}{name}}}")
}

/// Each path that returns the user for their name or id, and the fields like `user_id`.
async fn own_user(app: &mut TestedApp, map: &PathMap<'_>) -> ApiResult<Vec<FixedParent>> {
    let Some(name) = app.client.user_name("").map(String::from) else { return Ok(Vec::new()) };
    let own_id = app.client.own_id("").map(|_| format!("{{{LOGIN_ID}}}"));
    let by_noun =
        |noun: &&str| Some(FixedParent { item_path: String::new(), noun: noun.to_string(), id: own_id.clone()? });
    let mut parents = Vec::from_iter(["user", "owner", "author", "assignee"].iter().filter_map(by_noun));
    let sign_up = app.api.login.sign_up.as_ref().and_then(|it| map.find("POST", it.bare_path()));
    let is_of_users = |it: &&Endpoint| {
        let noun = &map.topic(it).noun;
        let has_noun = USER_WORDS.contains(&noun.as_str()) || sign_up.is_some_and(|it| map.topic(it).noun == *noun);
        it.method == "GET" && has_noun && ends_in_parameter(&it.path) && parameters(&it.path).len() == 1
    };
    for read in map.endpoints.iter().filter(is_of_users) {
        for id in own_id.iter().cloned().chain(["{login}".to_string()]) {
            let Ok(request) = BodyMaker::new(&app.api, map).request(read, std::slice::from_ref(&id), None) else {
                break;
            };
            let found = send(app, &request).await?.unwrap_or_default();
            if scalar_fields(&found).iter().any(|(_, value)| *value == name) {
                parents.push(FixedParent { item_path: read.path.clone(), noun: map.topic(read).noun.clone(), id });
                break;
            }
        }
    }
    Ok(parents)
}

async fn from_list(app: &mut TestedApp, map: &PathMap<'_>, endpoint: &Endpoint) -> ApiResult<Option<FixedParent>> {
    let Ok(list) = BodyMaker::new(&app.api, map).request(endpoint, &[], None) else { return Ok(None) };
    let found = send(app, &list).await?.unwrap_or_default();
    let entry = match entries(&found).map(Vec::as_slice) {
        Some([only]) => only,
        // On a shared system, one of several would be somebody's.
        Some([first, ..]) if map.policy.is_disposable() => first,
        _ => return Ok(None),
    };
    let item_path = endpoint.path.trim_end_matches(".json").to_string() + ITEM;
    let below = map.endpoints.iter().find(|it| import::openapi::paths::is_prefix(&item_path, &it.path));
    let parameter = below.map_or("id", |it| parameters(&it.path)[0]);
    let last_word = base::names::words(parameter).pop().unwrap_or_default();
    let usual = [parameter, &last_word].into_iter().chain(GENERIC_NAMES).map(String::from);
    let ids = scalar_fields(entry).into_iter().map(|(field, _)| field).filter(|field| is_id(field));
    let Some(field) = usual.chain(ids).find(|field| entry.get(field).is_some()) else { return Ok(None) };
    let noun = map.topic(endpoint).noun.clone();
    let id = add_to_file(app, &noun, ExistingParent::Listed { list, field });
    Ok(Some(FixedParent { item_path, noun, id }))
}

async fn send(app: &mut TestedApp, read: &RequestTemplate) -> ApiResult<Option<Value>> {
    let Ok(read) = objects::fill_for(app, Default::default(), None, read) else { return Ok(None) };
    let response = app.client.send("look for a parent", &read).await?;
    Ok(response.is_success().then_some(response.json))
}
