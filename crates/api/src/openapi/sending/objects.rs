//! Creates fresh objects for each trial, and fills requests with their ids.
//!
//! The objects of one trial are a *set*. All texts made up for a set begin with its *tag*: `az`, five
//! letters of the run and three of the set. So an object can be told from anybody else's, and the
//! states of two sets can be compared once their tags are taken out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Fingerprint, Seed};
use serde_json::{Value, json};

use super::TestedApp;
use crate::engine::abort::ApiResult;
use crate::engine::file::template::{
    ETAG, EXISTING, LAST_SEGMENT, LISTED, LOGIN_ID, RequestTemplate, field_at, last_segments, placeholders, plain_text,
    scalar_fields,
};
use crate::engine::file::{ApiFile, ApiOperation, ApiResource, ExistingParent, OperationKind};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::lists::entries;
use crate::engine::judging::model::SetId;
use crate::engine::judging::observation::{Observation, OwnObject};
use crate::engine::judging::state::TAG;
use crate::openapi::proposing::repairs::Refusal;

/// The time for a request that was accepted for later (202).
pub(crate) const ACCEPTED_WAIT: Duration = Duration::from_secs(1);
pub(crate) const PRECONDITION_REQUIRED: u16 = 428;

#[derive(Clone, Default)]
pub(crate) struct ApiObject {
    pub resource: String,
    /// The response to its creation. Beside its fields are `sent`, `location`, `unique`, `uuid`,
    /// `last_segment` and `listed`.
    pub fields: Value,
    /// That response alone.
    pub answer: Value,
    /// The text that only this object has, if its creation had one.
    pub marker: Option<String>,
    /// Its path, if its resource has one. A key in the body follows it.
    pub path: Option<String>,
    /// Whether an operation under test has created it, and not the preparation.
    pub is_result: bool,
    /// Whether its creation got 202, so that it may not exist yet.
    pub was_accepted: bool,
    /// Whether it was created below the path of another object.
    pub has_parent: bool,
    /// Whether a trial has deleted it.
    pub was_deleted: bool,
}

pub(crate) struct CreatedObjects {
    run_tag: String,
    count: u64,
    sets: BTreeMap<SetId, Vec<ApiObject>>,
    /// The set that has last created an object at each path. Some databases reuse ids.
    owners: BTreeMap<String, SetId>,
    left_behind: BTreeSet<String>,
    /// The resources of which an object could not be removed.
    unremovable: BTreeSet<String>,
    /// The sets in which a creation has returned no object.
    incomplete: BTreeSet<SetId>,
    /// The ids of the existing parents that were looked up in their lists.
    existing: BTreeMap<String, Value>,
    /// For each list of all objects, the most entries that a response has had.
    pub longest_lists: BTreeMap<String, usize>,
}

/// A request of an operation, ready to be sent.
pub(crate) struct FilledRequest {
    pub request: RequestTemplate,
    unique: String,
}

impl FilledRequest {
    /// The text that only this request has.
    pub fn marker(&self) -> Option<String> {
        let is_sent = |marker: &String| self.request.body.contains(marker) || self.request.path.contains(marker);
        [self.unique.clone(), uuid(&self.unique)].into_iter().find(is_sent)
    }
}

impl CreatedObjects {
    pub fn new(random: u64) -> CreatedObjects {
        CreatedObjects {
            run_tag: format!("az{}", letters(random, 5)),
            count: 0,
            sets: BTreeMap::new(),
            owners: BTreeMap::new(),
            left_behind: BTreeSet::new(),
            unremovable: BTreeSet::new(),
            incomplete: BTreeSet::new(),
            existing: BTreeMap::new(),
            longest_lists: BTreeMap::new(),
        }
    }

    pub fn new_set(&mut self) -> SetId {
        self.count += 1;
        SetId(self.count)
    }

    pub fn tag(&self, set: SetId) -> String {
        format!("{}{}", self.run_tag, letters(set.0, 3))
    }

    /// The sets that have not been removed, the oldest first.
    pub fn sets(&self) -> Vec<SetId> {
        self.sets.keys().copied().collect()
    }

    pub fn forget(&mut self, set: SetId) {
        self.sets.remove(&set);
        self.incomplete.remove(&set);
    }

    /// An observation of the set, still without readings.
    pub fn observation(&self, api: &ApiFile, set: SetId) -> Observation {
        let tag = self.tag(set);
        let objects = self.in_set(set).iter().filter_map(|object| object.for_observation(api, &tag)).collect();
        Observation { objects, may_have_more_objects: self.incomplete.contains(&set), tag, ..Observation::default() }
    }

    pub fn in_set(&self, set: SetId) -> &[ApiObject] {
        self.sets.get(&set).map_or(&[], Vec::as_slice)
    }

    pub fn prepared(&self, set: SetId, resource: &str) -> Option<&ApiObject> {
        self.in_set(set).iter().find(|object| object.resource == resource && !object.is_result)
    }

    /// Whether a text has values of this run, but none of this set.
    pub fn is_of_other_set(&self, set: SetId, text: &str) -> bool {
        text.contains(&self.run_tag) && !text.contains(&self.tag(set))
    }

    /// Whether a later object has got its path.
    pub fn is_replaced(&self, set: SetId, object: &ApiObject) -> bool {
        object.path.as_ref().and_then(|path| self.owners.get(path)).is_some_and(|owner| *owner != set)
    }

    pub fn leave_behind(&mut self, what: String) {
        self.left_behind.insert(what);
    }

    /// Records that an object could not be removed.
    pub fn leave(&mut self, object: &ApiObject) {
        self.left_behind.insert(object.describe());
        self.unremovable.insert(object.resource.clone());
    }

    pub fn is_unremovable(&self, resource: &str) -> bool {
        self.unremovable.contains(resource)
    }

    /// Forgets the objects of a resource that turn out not to exist.
    pub fn discard(&mut self, set: SetId, resource: &str) {
        self.sets.entry(set).or_default().retain(|object| object.resource != resource);
    }

    /// For an object that has just lost its text, so that it is still removed.
    pub fn forget_marker(&mut self, set: SetId, resource: &str) {
        self.sets
            .entry(set)
            .or_default()
            .iter_mut()
            .filter(|it| it.resource == resource)
            .for_each(|it| it.marker = None);
    }

    /// Forgets the objects of a resource whose paths are wrong, so that nothing is deleted there.
    pub fn give_up(&mut self, set: SetId, resource: &str) {
        let lost = self.sets.entry(set).or_default().extract_if(.., |object| object.resource == resource);
        self.left_behind.extend(lost.map(|object| ApiObject { path: None, ..object }.describe()));
    }

    /// What would stay on the server if the run were killed now.
    pub fn remaining(&self) -> BTreeSet<String> {
        self.sets.values().flatten().map(ApiObject::describe).chain(self.left_behind.iter().cloned()).collect()
    }
}

impl ApiObject {
    /// One whose creation has returned nothing.
    pub fn with_marker(marker: &str) -> ApiObject {
        ApiObject { marker: Some(marker.into()), ..ApiObject::default() }
    }

    /// `None` if it has no id. A name that the run has made up needs no label.
    fn for_observation(&self, api: &ApiFile, tag: &str) -> Option<OwnObject> {
        let key = api.resource(&self.resource)?.key_field().filter(|key| base::names::is_id(key));
        let id = key.and_then(|key| field_at(&self.fields, key)).or(self.fields.get("id"))?;
        let original = api.original_name(&self.resource);
        let label = match &self.marker {
            _ if !self.is_result => self.resource.clone(),
            Some(marker) if marker.starts_with(tag) => format!("new {} {}", self.resource, marker.replace(tag, TAG)),
            _ => format!("new {}", self.resource),
        };
        let names_such_object = |value: &Value| {
            let mut names = placeholders(value.as_str().unwrap_or_default()).filter_map(|name| name.split_once('.'));
            names.any(|(resource, field)| api.original_name(resource) == original && base::names::is_id(field))
        };
        let requests = api.resources.iter().map(|it| &it.create).chain(api.operations.iter().map(|it| &it.request));
        let bodies = requests.filter(|request| request.body.contains(original));
        let fields = bodies.flat_map(|request| scalar_fields(&serde_json::from_str(&request.body).unwrap_or_default()));
        let references = fields.filter(|(_, value)| names_such_object(value));
        let mut sent_as =
            BTreeSet::from_iter(references.filter_map(|(path, _)| Some(path.rsplit('.').next()?.to_string())));
        // Every object has an `id`, and it is that of its own table.
        sent_as.retain(|field| base::names::words(field).len() > 1 || !base::names::is_id(field));
        Some(OwnObject {
            label,
            id: plain_text(id),
            noun: base::names::words(original.trim_end_matches(|it: char| it.is_ascii_digit())).pop()?,
            sent_as: Vec::from_iter(sent_as),
            is_result: self.is_result,
        })
    }

    fn describe(&self) -> String {
        let place = self.path.as_ref().or(self.marker.as_ref()).map(|it| format!(" `{it}`")).unwrap_or_default();
        format!("the {}{place}", self.resource)
    }
}

pub(crate) fn letters(number: u64, count: u32) -> String {
    (0..count).map(|place| char::from(b'a' + (number / 26u64.pow(place) % 26) as u8)).collect()
}

fn uuid(unique: &str) -> String {
    let [high, low] = ["high", "low"].map(|half| format!("{:016x}", Seed(Fingerprint::of(&unique)).derive(half).0));
    format!("{}-{}-4{}-8{}-{}", &high[..8], &high[8..12], &high[13..], &low[..3], &low[4..])
}

/// Creates what the operations need, and sends their preconditions.
pub(crate) async fn prepare(app: &mut TestedApp, operations: &[ApiOperation]) -> ApiResult<SetId> {
    let set = app.objects.new_set();
    let steps = preparation(&app.api, operations);
    for resource in &steps.resources {
        create(app, set, resource).await?;
    }
    for operation in &steps.preconditions {
        let filled = fill(app, set, operation, 0).await?;
        send(app, set, operation, &filled).await?.success(&operation.request)?;
    }
    Ok(set)
}

/// What must happen before some operations, in this order.
pub(crate) struct Preparation {
    pub resources: Vec<ApiResource>,
    pub preconditions: Vec<ApiOperation>,
}

pub(crate) fn preparation(api: &ApiFile, operations: &[ApiOperation]) -> Preparation {
    fn add_preconditions(api: &ApiFile, operation: &ApiOperation, all: &mut Vec<ApiOperation>) {
        for earlier in operation.before.iter().filter_map(|name| api.operation(name)) {
            if !all.contains(&earlier) {
                add_preconditions(api, &earlier, all);
                all.push(earlier);
            }
        }
    }
    let mut preconditions = Vec::new();
    operations.iter().for_each(|operation| add_preconditions(api, operation, &mut preconditions));
    let requests = operations.iter().chain(&preconditions).flat_map(|it| it.reads.iter().chain([&it.request]));
    let needed = BTreeSet::from_iter(requests.flat_map(|request| api.needs(request)).map(|it| &it.name));
    let resources = api.resources.iter().filter(|it| needed.contains(&it.name)).cloned().collect();
    Preparation { resources, preconditions }
}

/// Adds an object to a set that has its parents.
pub(crate) async fn create(app: &mut TestedApp, set: SetId, resource: &ApiResource) -> ApiResult<ApiObject> {
    let created = try_create(app, set, resource).await?;
    created.map_err(|refusal| format!("`{}` got {}", resource.create.endpoint(), refusal.description).into())
}

pub(crate) async fn try_create(
    app: &mut TestedApp,
    set: SetId,
    resource: &ApiResource,
) -> ApiResult<Result<ApiObject, Refusal>> {
    let operation = resource.operation(format!("prepare {}", resource.name), resource.create.clone());
    let filled = fill(app, set, &operation, 0).await?;
    if resource.is_profile() {
        app.client.add_user(&filled.request.user);
    }
    let response = app.client.send(&operation.name, &filled.request).await?;
    let object = add_created(app, set, &operation, &filled, &response, false);
    let Some(mut object) = object else { return Ok(Err(Refusal::new(&response, &filled.request))) };
    if resource.has_listed_key() {
        find_in_list(app, set, resource).await?;
        let listed = app.objects.prepared(set, &resource.name).filter(|it| it.fields.get(LISTED).is_some());
        object = listed.ok_or(format!("the new {} is not in its list", resource.name))?.clone();
    }
    let read = app.api.resource(&resource.name).and_then(|known| known.read.clone());
    if object.was_accepted
        && let Some(read) = read
    {
        let read = fill_for(app, set, Some(&object), &read)?;
        wait_until_readable(app, &read, &resource.missing).await?;
    }
    Ok(Ok(object))
}

/// Gives the objects of a set the keys that their creations have not returned.
pub(crate) async fn find_listed_keys(app: &mut TestedApp, set: SetId) -> ApiResult<()> {
    for resource in Vec::from_iter(app.api.resources.iter().filter(|it| it.has_listed_key()).cloned()) {
        find_in_list(app, set, &resource).await?;
    }
    Ok(())
}

/// Adds its entry to each object of a resource that has none yet. Waits once for those that are queued.
pub(crate) async fn find_in_list(app: &mut TestedApp, set: SetId, resource: &ApiResource) -> ApiResult<()> {
    let Some(list) = &resource.list else { return Ok(()) };
    let deadline = app.channel.now() + app.client.settings.settle;
    for index in 0..app.objects.in_set(set).len() {
        let mut object = app.objects.in_set(set)[index].clone();
        let Some(marker) = object.marker.clone() else { continue };
        while object.resource == resource.name && object.fields.get(LISTED).is_none() {
            let read = fill_for(app, set, None, list)?;
            let response = app.client.send(&format!("list {}", resource.name), &read).await?;
            // The same request twice may have made two.
            let is_free = |entry: &&Value| app.objects.in_set(set).iter().all(|it| it.fields[LISTED] != **entry);
            let own = entries(&response.json)
                .into_iter()
                .flatten()
                .filter(|it| it.to_string().contains(&marker))
                .find(is_free);
            if let Some(entry) = own {
                object.fields[LISTED] = entry.clone();
                object.fields[LAST_SEGMENT] = last_segments(&object.fields).into();
                object.path = path_of(app, set, &object);
                app.objects.owners.extend(object.path.clone().map(|path| (path, set)));
            } else if object.was_accepted && app.channel.now() < deadline {
                app.channel.sleep(ACCEPTED_WAIT / 4).await?;
            } else {
                object.was_accepted = false;
                break;
            }
        }
        app.objects.sets.entry(set).or_default()[index] = object;
    }
    Ok(())
}

/// Looks up the ids of the existing parents, if a request needs one for the first time.
pub(crate) async fn find_existing(app: &mut TestedApp, request: &RequestTemplate) -> ApiResult<()> {
    for name in Vec::from_iter(request.placeholders().filter_map(|name| name.strip_prefix(EXISTING))) {
        let Some(ExistingParent::Listed { list, field }) = app.api.existing.get(name).cloned() else { continue };
        if app.objects.existing.contains_key(name) {
            continue;
        }
        let read = fill_for(app, SetId::default(), None, &list)?;
        let response = app.client.send("look for a parent", &read).await?.success(&list)?;
        let is_older = |entry: &&Value| !entry.to_string().contains(&app.objects.run_tag);
        let id = entries(&response.json).into_iter().flatten().find(is_older).and_then(|entry| field_at(entry, &field));
        let id = id.ok_or(format!("`{}` has no entry with `{field}`", list.endpoint()))?;
        app.objects.existing.insert(name.into(), id.clone());
    }
    Ok(())
}

async fn wait_until_readable(app: &mut TestedApp, read: &RequestTemplate, missing: &str) -> ApiResult<()> {
    let deadline = app.channel.now() + app.client.settings.settle;
    loop {
        let response = app.client.send("wait for the object", read).await?;
        if (response.is_success() && !response.is_missing(missing)) || app.channel.now() >= deadline {
            return response.success(read).map(drop);
        }
        app.channel.sleep(ACCEPTED_WAIT / 10).await?;
    }
}

/// Requests with the same operation and `variant` get the same `{unique}`.
pub(crate) async fn fill(
    app: &mut TestedApp,
    set: SetId,
    operation: &ApiOperation,
    variant: u64,
) -> ApiResult<FilledRequest> {
    for user in Vec::from_iter(operation.request.placeholders().filter_map(|name| name.strip_prefix("login."))) {
        app.client.log_in(user).await?;
    }
    if operation.request.has(LOGIN_ID) {
        app.client.log_in("").await?;
    }
    find_existing(app, &operation.request).await?;
    let mut etag = None;
    if operation.request.has(ETAG) {
        let read = app.api.resource(&operation.resource).and_then(|it| it.read.clone());
        let read = fill_for(app, set, None, &read.ok_or("`{etag}` needs the resource's `read`")?)?;
        etag = app
            .client
            .send(&format!("read {}", operation.resource), &read)
            .await?
            .headers(ETAG)
            .next()
            .map(String::from);
    }
    let unique = app.objects.tag(set) + &unique_suffix(operation, variant);
    let request = operation.request.fill(&|name| match name {
        "unique" => Some(unique.as_str().into()),
        "uuid" => Some(uuid(&unique).into()),
        ETAG => etag.as_deref().map(Value::from),
        _ => lookup(app, set, None, name),
    })?;
    Ok(FilledRequest { request, unique })
}

pub(crate) fn unique_suffix(operation: &ApiOperation, variant: u64) -> String {
    letters(Fingerprint::of(&operation.name).wrapping_add(variant), 2)
}

/// Fills a request that makes up no value. `object` stands for its resource.
pub(crate) fn fill_for(
    app: &TestedApp,
    set: SetId,
    object: Option<&ApiObject>,
    request: &RequestTemplate,
) -> Result<RequestTemplate, String> {
    request.fill(&|name| lookup(app, set, object, name))
}

pub(crate) fn lookup(app: &TestedApp, set: SetId, object: Option<&ApiObject>, placeholder: &str) -> Option<Value> {
    match placeholder.split_once('.').unwrap_or((placeholder, "")) {
        ("login", user) => app.client.user_name(user).map(Value::from),
        ("word" | "unique", "") => Some(app.objects.tag(set).into()),
        ("uuid", "") => Some(uuid(&app.objects.tag(set)).into()),
        (LOGIN_ID, "") => app.client.own_id(""),
        (name, "") => {
            let name = name.strip_prefix(EXISTING)?;
            match app.api.existing.get(name)? {
                ExistingParent::Given(id) => {
                    Some(id.parse::<serde_json::Number>().map_or_else(|_| id.as_str().into(), Value::from))
                }
                ExistingParent::Listed { .. } => app.objects.existing.get(name).cloned(),
            }
        }
        (resource, field) => {
            let object = object.filter(|it| it.resource == resource).or(app.objects.prepared(set, resource))?;
            field_at(&object.fields, field).cloned()
        }
    }
}

pub(crate) async fn send(
    app: &mut TestedApp,
    set: SetId,
    operation: &ApiOperation,
    filled: &FilledRequest,
) -> ApiResult<ApiResponse> {
    let response = app.client.send(&operation.name, &filled.request).await?;
    note_response(app, set, operation, filled, &response);
    Ok(response)
}

/// Remembers what an operation has created or deleted.
pub(crate) fn note_response(
    app: &mut TestedApp,
    set: SetId,
    operation: &ApiOperation,
    filled: &FilledRequest,
    response: &ApiResponse,
) {
    match operation.kind {
        OperationKind::Create => drop(add_created(app, set, operation, filled, response, true)),
        OperationKind::Update if app.api.is_rename(operation) => {
            add_renamed(app, set, &operation.resource, &filled.unique);
        }
        OperationKind::Delete if response.is_success() => {
            let all = app.objects.sets.entry(set).or_default();
            all.iter_mut()
                .filter(|it| it.resource == operation.resource && !it.is_result)
                .for_each(|it| it.was_deleted = true);
        }
        OperationKind::Action if response.status == 201 && !is_below_object(&operation.request) => {
            app.objects.leave_behind(format!("perhaps what each `{}` has created", operation.request.endpoint()));
        }
        _ => {}
    }
}

pub(crate) fn is_below_object(request: &RequestTemplate) -> bool {
    placeholders(&request.path).any(|name| name.contains('.'))
}

fn add_created(
    app: &mut TestedApp,
    set: SetId,
    operation: &ApiOperation,
    filled: &FilledRequest,
    response: &ApiResponse,
    is_result: bool,
) -> Option<ApiObject> {
    let FilledRequest { request, unique } = filled;
    let has_parent = is_below_object(&operation.request);
    if !response.is_success() && response.status != 303 {
        app.objects.incomplete.insert(set);
        if response.is_uncertain && !has_parent && response.meaning != 500 {
            app.objects
                .leave_behind(format!("perhaps the {} `{unique}`, whose creation got no answer", operation.resource));
        }
        return None;
    }
    let location = response.headers("location").next().and_then(|url| url.trim_end_matches('/').rsplit('/').next());
    let sent: Value = serde_json::from_str(&request.body).unwrap_or_default();
    let mut fields = json!({ "sent": sent, "location": location, "unique": unique, "uuid": uuid(unique) });
    match &response.json {
        Value::Object(own) => own.iter().for_each(|(name, value)| fields[name] = value.clone()),
        Value::Null => fields["body"] = response.text.trim().into(),
        other => fields["body"] = other.clone(),
    }
    // A creation may return its object in a list.
    if let Some([Value::Object(own)]) = response.json.as_array().map(Vec::as_slice) {
        own.iter().for_each(|(name, value)| fields[name] = value.clone());
    }
    fields[LAST_SEGMENT] = last_segments(&fields).into();
    let object = ApiObject {
        resource: operation.resource.clone(),
        fields,
        answer: response.json.clone(),
        marker: filled.marker(),
        path: None,
        is_result,
        was_accepted: response.status == 202,
        has_parent,
        was_deleted: false,
    };
    // An upsert that meets the object of the other request may return nothing.
    let lacks_path =
        |it: &ApiResource| it.item().is_some() && !it.has_listed_key() && path_of(app, set, &object).is_none();
    if is_result && response.status == 204 && app.api.resource(&object.resource).is_some_and(lacks_path) {
        app.objects.incomplete.insert(set);
        return None;
    }
    Some(add_object(app, set, object))
}

/// Adds the object under its new name, whether it has got there or not. Reads show which.
fn add_renamed(app: &mut TestedApp, set: SetId, resource: &str, name: &str) -> Option<ApiObject> {
    let mut object = app.objects.prepared(set, resource)?.clone();
    let key = app.api.resource(resource)?.key_field()?;
    *object.fields.pointer_mut(&format!("/{}", key.replace('.', "/")))? = name.into();
    Some(add_object(app, set, ApiObject { marker: Some(name.into()), is_result: true, ..object }))
}

fn path_of(app: &TestedApp, set: SetId, object: &ApiObject) -> Option<String> {
    // The profiles of all users have one path.
    let item = app.api.resource(&object.resource).filter(|it| !it.is_profile())?.item()?;
    let item = fill_for(app, set, Some(object), &RequestTemplate { headers: Vec::new(), ..item.clone() }).ok()?;
    Some(format!("{} {}", item.path, item.body).trim_end().into())
}

fn add_object(app: &mut TestedApp, set: SetId, mut object: ApiObject) -> ApiObject {
    object.path = path_of(app, set, &object);
    // The same request twice may return one object twice.
    let is_known = object.path.clone().and_then(|path| app.objects.owners.insert(path, set)) == Some(set);
    if !is_known || !app.objects.in_set(set).iter().any(|it| it.is_result && it.path == object.path) {
        app.objects.sets.entry(set).or_default().push(object.clone());
    }
    app.save_left_behind();
    object
}

/// Follows an object whose path an update has changed, so that it can be removed.
pub(crate) fn follow_move(app: &mut TestedApp, set: SetId, resource: &str, response: &ApiResponse) {
    let moved = app.objects.sets.entry(set).or_default().iter_mut().filter(|object| object.resource == resource);
    for object in moved {
        response.json.as_object().into_iter().flatten().for_each(|(name, value)| object.fields[name] = value.clone());
    }
}
