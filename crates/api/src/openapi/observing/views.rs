//! The reads that show what some operations have done: their objects, the parents, and the lists.

use serde_json::Value;

use crate::engine::abort::ApiResult;
use crate::engine::file::template::{LISTED, RequestTemplate, field_at, plain_text, whole_field};
use crate::engine::file::{ApiFile, ApiOperation, ApiResource, OperationKind};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::lists::entries;
use crate::engine::judging::model::SetId;
use crate::engine::judging::observation::{Observation, Reading};
use crate::engine::judging::state::ApiState;
use crate::engine::judging::view::{View, ViewKind};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::{self, ApiObject, FilledRequest};
use crate::openapi::sending::rows;

#[derive(Clone, Debug)]
pub(crate) struct StateView {
    pub name: View,
    pub request: RequestTemplate,
    /// The resource whose objects it reads; empty for any other read.
    pub resource: String,
    /// Whether those are the objects that the operations have created.
    pub of_results: bool,
    /// Whether the response is a list, of which only their entries count.
    pub is_entry: bool,
}

impl StateView {
    /// One without a request, which shows the trial's rows in a table or its keys of a pattern.
    pub fn of_store(name: View) -> StateView {
        StateView { name, ..StateView::plain(&RequestTemplate::default()) }
    }

    pub fn is_of_store(&self) -> bool {
        matches!(self.name.kind, ViewKind::OwnRows | ViewKind::Keys)
    }

    pub fn plain(request: &RequestTemplate) -> StateView {
        StateView {
            name: ViewKind::Read.of(&request.endpoint()),
            request: request.clone(),
            resource: String::new(),
            of_results: false,
            is_entry: false,
        }
    }

    pub fn item(resource: &ApiResource) -> Option<StateView> {
        let view = resource.read.as_ref().map(StateView::plain).or_else(|| StateView::entry(resource))?;
        Some(StateView { name: ViewKind::Read.of(&resource.name), resource: resource.name.clone(), ..view })
    }

    pub fn entry(resource: &ApiResource) -> Option<StateView> {
        let name = ViewKind::Listed.of(&resource.name);
        Some(StateView {
            name,
            resource: resource.name.clone(),
            is_entry: true,
            ..StateView::plain(resource.list.as_ref()?)
        })
    }

    pub fn for_results(self) -> StateView {
        StateView { name: self.name.of_results(), of_results: true, ..self }
    }
}

/// Parents come first.
pub(crate) fn for_operations(api: &ApiFile, operations: &[ApiOperation]) -> Vec<StateView> {
    let prepared = objects::preparation(api, operations).resources;
    let mut views = Vec::from_iter(prepared.iter().filter_map(StateView::item));
    views.extend(prepared.iter().flat_map(|resource| &resource.reads).map(StateView::plain));
    for operation in operations {
        let Some(resource) = api.resource(&operation.resource) else { continue };
        let creates = operation.kind == OperationKind::Create;
        if creates || resource.is_renamed_by(operation) {
            let of_object = |read| StateView { resource: resource.name.clone(), ..StateView::plain(read) };
            let own = StateView::item(resource).into_iter().chain(resource.reads.iter().map(of_object));
            views.extend(own.map(StateView::for_results));
        }
        match &resource.list {
            Some(list) if !list.resource_names().is_empty() => views.push(StateView::plain(list)),
            Some(_) if creates => views.extend(StateView::entry(resource).map(StateView::for_results)),
            Some(_) if prepared.contains(resource) => views.extend(StateView::entry(resource)),
            _ => {}
        }
        views.extend(operation.reads.iter().map(StateView::plain));
        let tables = resource.tables.iter().chain(&operation.tables).map(|table| ViewKind::OwnRows.of(table));
        let keys = operation.keys.iter().map(|pattern| ViewKind::Keys.of(pattern));
        views.extend(tables.chain(keys).map(StateView::of_store));
    }
    let mut names = std::collections::BTreeSet::new();
    views.retain(|view| names.insert(view.name.clone()));
    views
}

/// Creates the objects of a trial that will be observed with these views.
pub(crate) async fn prepare(app: &mut TestedApp, operations: &[ApiOperation], views: &[StateView]) -> ApiResult<SetId> {
    let needed = Vec::from_iter(views.iter().filter(|view| view.is_of_store()).map(|view| &view.name));
    if !needed.is_empty() {
        rows::require(app, &needed).await?;
    }
    objects::prepare(app, operations).await
}

pub(crate) async fn observe(app: &mut TestedApp, set: SetId, views: &[StateView]) -> ApiResult<ApiState> {
    objects::find_listed_keys(app, set).await?;
    let mut observation = app.objects.observation(&app.api, set);
    let has_rows = views.iter().any(StateView::is_of_store);
    let mut rows = if has_rows { rows::of_trial(app, &observation).await? } else { Default::default() };
    for view in views {
        let reading = if view.is_of_store() {
            Some(Reading { view: view.name.clone(), error: None, found: rows.remove(&view.name).unwrap_or_default() })
        } else {
            read_view(app, set, view, &mut observation).await?
        };
        observation.readings.extend(reading);
    }
    Ok(observation.into())
}

/// The same, but an object that may be on another page of a list counts as missing there.
pub(crate) async fn observe_whole_lists(app: &mut TestedApp, set: SetId, views: &[StateView]) -> ApiResult<ApiState> {
    let mut observation = Observation::from(observe(app, set, views).await?);
    let unread = views.iter().filter(|view| observation.readings.iter().all(|reading| reading.view != view.name));
    let unread = Vec::from_iter(unread.map(|view| Reading { view: view.name.clone(), ..Reading::default() }));
    observation.readings.extend(unread);
    Ok(observation.into())
}

/// Also sets the clock of the observation.
async fn read_view(
    app: &mut TestedApp,
    set: SetId,
    view: &StateView,
    observation: &mut Observation,
) -> ApiResult<Option<Reading>> {
    let all = app.objects.in_set(set);
    let is_replaced = |object: &&ApiObject| app.objects.is_replaced(set, object);
    let parents = view.request.resource_names();
    if all.iter().filter(is_replaced).any(|it| it.resource != view.resource && parents.contains(it.resource.as_str())) {
        return Ok(None);
    }
    let own =
        all.iter().filter(|it| it.resource == view.resource && it.is_result == view.of_results && !is_replaced(it));
    let own = Vec::from_iter(own.cloned());
    let is_one_read = view.resource.is_empty() || view.is_entry;
    let targets = if is_one_read { vec![None] } else { own.iter().map(Some).collect() };
    let of_item = app.api.resource(&view.resource).filter(|it| it.read.as_ref() == Some(&view.request));
    let missing = of_item.map(|resource| resource.missing.clone()).unwrap_or_default();
    let has_listed_key = of_item.is_some_and(ApiResource::has_listed_key);
    objects::find_existing(app, &view.request).await?;
    let mut found = Vec::new();
    for object in targets {
        if has_listed_key && object.is_some_and(|object| object.fields.get(LISTED).is_none()) {
            continue;
        }
        let request = objects::fill_for(app, set, object, &view.request)?;
        let response = app.client.send(&format!("read {}", view.resource), &request).await?;
        if response.is_inconclusive() {
            return Err(response.failure(&view.request));
        }
        observation.clock =
            response.headers("date").find_map(drivers::http::cookies::unix_seconds).or(observation.clock);
        // Some applications answer 403, so as not to say whether an object exists.
        if response.meaning == 403 || response.is_missing(&missing) {
            continue;
        }
        if !response.is_success() {
            return Ok(Some(Reading { view: view.name.clone(), error: Some(response.meaning), found: Vec::new() }));
        }
        if view.is_entry {
            let Some(entries) = own_entries(app, view, &own, &response) else { return Ok(None) };
            found = entries;
        } else {
            found.push(if response.json.is_null() { response.text.trim().into() } else { response.json });
        }
    }
    if !view.resource.is_empty() {
        found.retain(|value| !app.objects.is_of_other_set(set, &value.to_string()));
    }
    Ok(Some(Reading { view: view.name.clone(), error: None, found }))
}

/// `None` if one of the objects may be on another page.
fn own_entries(app: &mut TestedApp, view: &StateView, own: &[ApiObject], response: &ApiResponse) -> Option<Vec<Value>> {
    let entries = entries(&response.json)?;
    let key = app.api.resource(&view.resource).and_then(ApiResource::key_field);
    let has_key = |entry: &Value, object: &ApiObject| {
        let key = whole_field(key?);
        let listed = field_at(entry, key).or_else(|| field_at(entry, key.split_once('.')?.1))?;
        Some(plain_text(listed) == plain_text(field_at(&object.fields, key)?))
    };
    // A duplicate has the marker, but another id.
    let has_marker =
        |entry: &Value, object: &ApiObject| object.marker.as_ref().is_some_and(|it| entry.to_string().contains(it));
    let is_own =
        |entry: &&Value| own.iter().any(|object| has_key(entry, object) == Some(true) || has_marker(entry, object));
    let found = Vec::from_iter(entries.iter().filter(is_own).cloned());
    let longest = app.objects.longest_lists.entry(view.request.path.clone()).or_default();
    // Only a page that is shorter than another is known to be the last.
    let is_whole = entries.is_empty() || entries.len() < *longest;
    *longest = entries.len().max(*longest);
    (is_whole || found.len() >= own.len()).then_some(found)
}

/// Looks in its list for the object of a creation that has returned none, and adds it to the set.
pub(crate) async fn find_created(
    app: &mut TestedApp,
    set: SetId,
    creation: &ApiOperation,
    request: &FilledRequest,
) -> ApiResult<bool> {
    let resource = app.api.resource(&creation.resource).cloned().unwrap_or_default();
    let (Some(list), Some(marker)) = (&resource.list, request.marker()) else { return Ok(false) };
    let read = objects::fill_for(app, set, None, list)?;
    let response = app.client.send(&format!("list {}", resource.name), &read).await?;
    let own = entries(&response.json).into_iter().flatten().find(|entry| entry.to_string().contains(&marker));
    let Some(entry) = own.filter(|entry| entry.is_object()) else { return Ok(false) };
    // The response to a creation may have the object in an envelope.
    let mut json = entry.clone();
    if let Some((envelope, _)) = resource.key_field().and_then(|key| key.split_once('.'))
        && json.get(envelope).is_none()
    {
        json[envelope] = entry.clone();
    }
    let created = ApiResponse { status: 201, meaning: 201, json, ..ApiResponse::default() };
    objects::note_response(app, set, creation, request, &created);
    let mut created = app.objects.in_set(set).iter().filter(|it| it.is_result && it.resource == resource.name);
    Ok(resource.item().is_none() || created.all(|object| object.path.is_some()))
}

/// Whether the list of a view lacks this text, and has no further page.
pub(crate) async fn is_unlisted(app: &mut TestedApp, set: SetId, view: &StateView, marker: &str) -> ApiResult<bool> {
    let read = objects::fill_for(app, set, None, &view.request)?;
    let response = app.client.send(&format!("list {}", view.resource), &read).await?;
    let wanted = [ApiObject::with_marker(marker)];
    Ok(response.is_success() && own_entries(app, view, &wanted, &response).is_some_and(|own| own.is_empty()))
}
