//! Finds two new objects again: tries their values in other requests, until a read returns each.
//!
//! All later writes go to the addresses that are found here. So an address counts only if it returns
//! the text that was made up for the object, for both objects, and a made-up key does not.

use base::names::is_id;
use import::openapi::Endpoint;
use import::openapi::paths::{is_prefix, parameters};
use serde_json::Value;

use super::answers::absent_like;
use crate::engine::abort::ApiResult;
use crate::engine::file::template::{LISTED, RequestTemplate, field_at, plain_text, scalar_fields};
use crate::engine::file::{ApiFile, ApiResource};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::lists::entries;
use crate::engine::judging::model::SetId;
use crate::openapi::proposing::creations::Creation;
use crate::openapi::proposing::drafts::RequestDraft;
use crate::openapi::proposing::lookups::{self, Kinship, NewObjects};
use crate::openapi::proposing::paths::{ItemAddress, PathMap, common_segments, is_unique};
use crate::openapi::sending::TestedApp;
use crate::openapi::sending::objects::{self, ApiObject};
use crate::openapi::sending::rows;

const MAX_GUESSES: usize = 60;
const MAX_GUESSES_OF_ALIASES: usize = 10;

pub(super) type Sample = (SetId, ApiObject);

pub(super) struct ObjectSearch<'a, 'e> {
    pub map: &'a PathMap<'e>,
    pub creation: Creation<'e>,
    pub draft: RequestDraft<'e>,
    pub samples: [Sample; 2],
    /// It gets the reads that are found.
    pub resource: ApiResource,
}

struct GuessedRead<'e> {
    kinship: Kinship,
    address: ItemAddress<'e>,
    request: RequestTemplate,
}

impl<'e> ObjectSearch<'_, 'e> {
    /// How requests name the objects. Without that, they may still be in the resource's list or table.
    pub async fn find(&mut self, app: &mut TestedApp) -> ApiResult<Option<ItemAddress<'e>>> {
        let guesses = self.guesses(&app.api);
        if let Some(address) = self.first_confirmed(app, guesses).await? {
            self.resource.list = self.find_list(app, address.item_path()).await?;
            return Ok(Some(address));
        }
        self.resource.list = self.find_list(app, None).await?;
        for (set, object) in &mut self.samples {
            objects::find_in_list(app, *set, &self.resource).await?;
            *object = app.objects.prepared(*set, &object.resource).ok_or("its object is gone")?.clone();
        }
        let mut entries = Vec::from_iter(self.samples.iter().filter_map(|(_, it)| it.fields.get(LISTED).cloned()));
        if entries.len() == self.samples.len() {
            // The creation may have returned no id.
            let mut guesses = self.guesses(&app.api);
            guesses.retain(|guess| guess.address.key.split('.').any(|part| part == LISTED));
            if let Some(address) = self.first_confirmed(app, guesses).await? {
                return Ok(Some(address));
            }
        } else {
            entries = self.find_rows(app).await?;
        }
        Ok(self.unread_address(&app.api, &entries))
    }

    pub fn is_listed(&self) -> bool {
        self.samples.iter().all(|(_, object)| object.fields.get(LISTED).is_some())
    }

    /// The further paths of the objects, like `/notes/by-name/{name}`, each with its read.
    pub async fn find_aliases(
        &self,
        app: &mut TestedApp,
        main: &ItemAddress<'e>,
    ) -> ApiResult<Vec<(ItemAddress<'e>, RequestTemplate)>> {
        let objects = self.objects(&app.api);
        let depth = import::openapi::paths::shape(&main.endpoint.path).count();
        let mut guesses = self.guesses(&app.api);
        guesses.retain(|GuessedRead { kinship, address, .. }| {
            let Some(path) = address.item_path() else { return false };
            let is_near =
                *kinship < Kinship::None || (depth > 2 && common_segments(path, &main.endpoint.path) + 2 >= depth);
            let has_writes = || self.map.endpoints.iter().any(|it| it.method != "GET" && is_prefix(path, &it.path));
            let is_new = !is_prefix(&main.endpoint.path, path) && self.owner(address.endpoint).is_none();
            // Another table may have the same numbers so far.
            let is_safe =
                objects.has_unique_key(address) || (self.map.policy.is_disposable() && *kinship < Kinship::None);
            is_near && is_new && is_safe && has_writes()
        });
        let mut found: Vec<(ItemAddress<'e>, RequestTemplate)> = Vec::new();
        for guess in guesses.into_iter().take(MAX_GUESSES_OF_ALIASES) {
            let is_new = found.iter().all(|(known, _)| !known.is_at(&guess.address.endpoint.path));
            if is_new && self.is_confirmed(app, &guess).await? {
                found.push((guess.address, guess.request));
            }
        }
        Ok(found)
    }

    pub fn objects<'s>(&'s self, api: &'s ApiFile) -> NewObjects<'s, 'e> {
        let samples = [0, 1].map(|index| &self.samples[index].1.fields);
        NewObjects { api, map: self.map, creation: &self.draft, resource: &self.resource.name, samples }
    }

    /// The known resource whose objects an endpoint reads.
    pub fn owner(&self, read: &Endpoint) -> Option<&str> {
        self.map.resources.iter().find(|it| std::ptr::eq(it.address.endpoint, read)).map(|it| it.name.as_str())
    }

    fn guesses(&self, api: &ApiFile) -> Vec<GuessedRead<'e>> {
        let objects = self.objects(api);
        let mut all = Vec::new();
        for (kinship, read) in lookups::reads(self.map, self.creation.endpoint) {
            // A parent may show the text of its child.
            let is_taken = |owner| kinship == Kinship::None || api.needs_resource(&self.resource.create, owner);
            let lacks_evidence = kinship > Kinship::SameNoun && self.samples[0].1.marker.is_none();
            if all.len() >= MAX_GUESSES || lacks_evidence || self.owner(read).is_some_and(is_taken) {
                continue;
            }
            let with_request = |address| Some(GuessedRead { kinship, request: objects.request(&address)?, address });
            all.extend(objects.addresses(kinship, read).into_iter().filter_map(with_request));
        }
        all
    }

    async fn first_confirmed(
        &mut self,
        app: &mut TestedApp,
        guesses: Vec<GuessedRead<'e>>,
    ) -> ApiResult<Option<ItemAddress<'e>>> {
        for guess in guesses {
            if self.is_confirmed(app, &guess).await? {
                self.resource.read = Some(guess.request);
                return Ok(Some(guess.address));
            }
        }
        Ok(None)
    }

    async fn is_confirmed(&self, app: &mut TestedApp, guess: &GuessedRead<'_>) -> ApiResult<bool> {
        let key = &guess.address.key;
        let mut found = ApiResponse::default();
        for sample in self.samples.iter().rev() {
            found = read(app, &guess.request, sample).await?;
            // A search or a log of anything has it in a list.
            let is_in_list = || {
                let marker = sample.1.marker.as_deref().unwrap_or_default();
                !scalar_fields(&found.json).iter().any(|(_, it)| plain_text(it).to_lowercase().contains(marker))
                    && found.text.contains(marker)
            };
            if !is_the_object(&found, &sample.1, key) || (guess.kinship == Kinship::None && is_in_list()) {
                return Ok(false);
            }
        }
        let (set, object) = &self.samples[0];
        let Some(absent) = absent_like(object, key) else { return Ok(false) };
        let missing = read(app, &guess.request, &(*set, absent)).await?;
        let is_told_apart = if has_marker_in_key(object, key) {
            missing.outline() != found.outline()
        } else {
            !is_the_object(&missing, object, key)
        };
        Ok(is_told_apart && missing.status != 0)
    }

    async fn find_list(&self, app: &mut TestedApp, item_path: Option<&str>) -> ApiResult<Option<RequestTemplate>> {
        let marker = self.samples[0].1.marker.as_deref().unwrap_or_default();
        let lists = self.objects(&app.api).lists(item_path);
        let mut fallback = None;
        for list in lists {
            let found = read(app, &list, &self.samples[0]).await?;
            if !found.is_success() {
                continue;
            }
            let Some(entries) = entries(&found.json) else { continue };
            if entries.iter().any(|entry| entry.to_string().contains(marker)) {
                return Ok(Some(list));
            }
            // It may be on a later page, or the list may be stale.
            if entries.iter().all(Value::is_object) && list.method == "GET" {
                fallback.get_or_insert(list);
            }
        }
        Ok(fallback)
    }

    /// Creates the objects again while the database is watched, and returns the row of each.
    async fn find_rows(&mut self, app: &mut TestedApp) -> ApiResult<Vec<Value>> {
        let may_be_action = !self.resource.create.resource_names().is_empty() && self.creation.unread_item.is_none();
        let mut found = Vec::new();
        if may_be_action || self.samples[0].1.marker.is_none() || !rows::watch(app).await? {
            return Ok(found);
        }
        for sample in &mut self.samples {
            *sample = super::resources::create_sample(app, &self.resource).await?;
            let marker = sample.1.marker.clone().unwrap_or_default();
            let Some((table, row)) = rows::with_text(app, &marker).await? else { return Ok(Vec::new()) };
            self.resource.tables = vec![table];
            found.push(row);
        }
        Ok(found)
    }

    /// No read can confirm it, so the key must be an id that their entries or rows have too.
    fn unread_address(&self, api: &ApiFile, entries: &[Value]) -> Option<ItemAddress<'e>> {
        let objects = self.objects(api);
        let addresses = match self.creation.unread_item {
            Some(item) => objects.addresses(Kinship::Below, item),
            None => objects.addresses_without_item(),
        };
        addresses.into_iter().find(|ItemAddress { key, endpoint, .. }| {
            let name = key.rsplit('.').next().unwrap_or_default();
            let is_own = |(entry, (_, object)): (&Value, &Sample)| {
                let value = field_at(&object.fields, key);
                let is_key = is_id(name) || parameters(&endpoint.path).contains(&name) || value.is_some_and(is_unique);
                is_key && value.is_some() && entry.get(name).map(plain_text) == value.map(plain_text)
            };
            !entries.is_empty() && entries.iter().zip(&self.samples).all(is_own)
        })
    }
}

/// Has the status 0 if the object lacks a value for the request.
pub(super) async fn read(
    app: &mut TestedApp,
    request: &RequestTemplate,
    (set, object): &Sample,
) -> ApiResult<ApiResponse> {
    let Ok(request) = objects::fill_for(app, *set, Some(object), request) else {
        return Ok(ApiResponse::default());
    };
    app.client.send(&format!("look for the {}", object.resource), &request).await
}

pub(super) fn is_the_object(found: &ApiResponse, object: &ApiObject, key: &str) -> bool {
    let has_key = |(field, value): &(String, Value)| {
        let is_namesake = field.matches('.').count() <= 1 && field.rsplit('.').next() == key.rsplit('.').next();
        is_namesake && Some(value) == field_at(&object.fields, key)
    };
    found.is_success()
        && match &object.marker {
            Some(marker) => found.text.to_lowercase().contains(marker) || has_marker_in_key(object, key),
            None => is_id(key) && !key.starts_with("sent.") && scalar_fields(&found.json).iter().any(has_key),
        }
}

pub(super) fn has_marker_in_key(object: &ApiObject, key: &str) -> bool {
    let both = field_at(&object.fields, key).zip(object.marker.as_ref());
    both.is_some_and(|(value, marker)| plain_text(value).to_lowercase().contains(marker))
}
