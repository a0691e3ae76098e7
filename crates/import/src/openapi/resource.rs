//! Finds the resources that can be created and then read, and ranks them by how little is left to the user.

use std::collections::{BTreeMap, BTreeSet};

use crate::openapi::creations::RouteMap;
use crate::openapi::document::{ApiDocument, text};
use crate::openapi::login::ApiLogin;
use crate::openapi::lookup::{self, Expectation, IdSource};
use crate::openapi::names::has_word;
use crate::openapi::operation::{ACCEPTED, ApiOperation};
use crate::openapi::paths::collection;
use crate::openapi::request::RequestDraft;
use crate::openapi::sample::{RequestSampler, SampleValue, Varied};

pub(crate) struct ApiResource<'d> {
    pub create: RequestDraft<'d>,
    pub read: RequestDraft<'d>,
    /// Beside a read by id: a request that would show duplicates, and the pointer to its list.
    pub list: Option<(RequestDraft<'d>, String)>,
    /// `None` if the read is a list.
    pub id: Option<IdSource>,
    pub expectation: Expectation,
    pub login: ApiLogin,
    /// The fields whose values the user must check.
    pub unknown: BTreeSet<&'d str>,
    value_count: usize,
}

#[derive(Default)]
pub(crate) struct ResourceSearch<'d> {
    /// The best first.
    pub found: Vec<ApiResource<'d>>,
    /// The other operations that may create something, each with the reason.
    pub rejected: Vec<String>,
}

/// Searches all paths, or only the `wanted` one.
pub(crate) fn search<'d>(document: &'d ApiDocument, wanted: Option<&str>) -> ResourceSearch<'d> {
    let reads = BTreeMap::from_iter(ApiOperation::all(document, "GET").into_iter().map(|read| (read.path, read)));
    let routes = RouteMap::new(reads.keys().map(|path| ("GET", *path)));
    let posts = ApiOperation::all(document, "POST").into_iter().filter(|it| it.id_parameter().is_none());
    let puts = ApiOperation::all(document, "PUT");
    let is_wanted = |path: &str| wanted.is_none_or(|wanted| wanted.trim_matches('/') == path.trim_matches('/'));
    let mut search = ResourceSearch::default();
    for create in posts.chain(puts).filter(|create| is_wanted(create.path) && !document.is_exhausted()) {
        match proposed_reads(&create, &routes, &reads).and_then(|reads| best_pair(create, &reads)) {
            Ok(resource) => search.found.push(resource),
            Err(reason) => search.rejected.push(format!("{}: {reason}", create.title())),
        }
    }
    search.found.sort_by_cached_key(|it| (it.cost(), it.value_count, it.create.operation.path));
    search
}

/// A draft is not tried first, so it takes only the reads of the creation's own collection.
fn proposed_reads<'d>(
    create: &ApiOperation<'d>,
    routes: &RouteMap<'d>,
    reads: &BTreeMap<&str, ApiOperation<'d>>,
) -> Result<Vec<ApiOperation<'d>>, &'static str> {
    let description = create.description() + text(&create.node["operationId"]);
    let answers_created = create.success_statuses().contains(&201);
    let proposed = routes.propose_creation((create.method, create.path), &description, answers_created)?;
    if create.method == "PUT" && !proposed.says_it_creates {
        return Err("it seems only to update");
    }
    let items = proposed.items.iter().filter(|item| item.is_in_collection).map(|item| item.path);
    Ok(items.chain(proposed.lists).filter_map(|path| reads.get(path).copied()).collect())
}

fn best_pair<'d>(create: ApiOperation<'d>, reads: &[ApiOperation<'d>]) -> Result<ApiResource<'d>, &'static str> {
    let mut first_reason = None;
    for &read in reads {
        for varied in [Varied::FreeTexts, Varied::Texts, Varied::TextsAndNumbers] {
            match ApiResource::new(create, read, varied) {
                Ok(resource) => return Ok(resource.with_list(reads)),
                Err(reason) => first_reason = first_reason.or(Some(reason)),
            }
        }
    }
    Err(first_reason.unwrap_or("no `GET` reads it back"))
}

impl<'d> ApiResource<'d> {
    fn new(create: ApiOperation<'d>, read: ApiOperation<'d>, varied: Varied) -> Result<Self, &'static str> {
        let id_name = read.id_parameter().unwrap_or_default();
        let mut sampler = RequestSampler { varied, id_name, ..RequestSampler::default() };
        let chosen_id = create.id_parameter().map(|name| choose_id(&create, name)).transpose()?;
        let request = RequestDraft::new(create, chosen_id.as_deref().unwrap_or_default(), &mut sampler);
        let request = request.with_body(&mut sampler)?;
        let sent = &sampler.unique;
        let (id, expectation) = if read.id_parameter().is_some() {
            let id = chosen_id.map_or_else(|| lookup::id_source(&create, &read, sent), IdSource::Request);
            (Some(id), lookup::in_object(&read.response(), sent)?)
        } else {
            (None, lookup::in_list(&read, sent)?)
        };
        let id_template = if let Some(IdSource::Request(template)) = &id { template.as_str() } else { "{add.id}" };
        let mut logins = [create, read].into_iter().map(|operation| ApiLogin::from_operation(&operation));
        sampler.varied = Varied::Nothing;
        Ok(ApiResource {
            create: request,
            read: RequestDraft::new(read, id_template, &mut sampler),
            list: None,
            id,
            expectation,
            login: logins.find(|login| login.credential.is_some()).unwrap_or_default(),
            unknown: sampler.unknown,
            value_count: sampler.value_count,
        })
    }

    /// Adds a list that leaves nothing more to the user. With an id of the client, there are no duplicates.
    fn with_list(mut self, reads: &[ApiOperation<'d>]) -> Self {
        if matches!(self.id, None | Some(IdSource::Request(_)))
            || self.expectation.template == crate::openapi::scalar::VALUE
        {
            return self;
        }
        self.list = reads.iter().filter(|read| read.id_parameter().is_none()).find_map(|read| {
            let (pointer, _) = lookup::find_list(&read.response())?;
            let mut sampler = RequestSampler::default();
            let request = RequestDraft::new(*read, "", &mut sampler);
            sampler.unknown.is_subset(&self.unknown).then_some((request, pointer))
        });
        self
    }

    /// Whether the server only promises to create it later.
    pub fn is_asynchronous(&self) -> bool {
        self.create.operation.success_statuses() == [ACCEPTED]
    }

    /// An estimate of the work that is left to the user.
    fn cost(&self) -> usize {
        const PER_UNKNOWN_FIELD: usize = 10;
        const PER_PATH_SEGMENT: usize = 2;
        let create = &self.create.operation;
        let body = self.create.body.as_deref().unwrap_or_default();
        let drawbacks = [
            (create.node["deprecated"] == true, 30),
            // These may expire, or need special rights or values.
            (has_word(&collection(create.path), &["admin", "auth", "hook", "key", "session", "token", "webhook"]), 8),
            (self.id.is_none(), 25),
            (self.is_asynchronous(), 12),
            (create.method == "PUT", 6),
            // Hashing a password is slow.
            (has_word(body, &["password"]), 4),
            (self.expectation.template == crate::openapi::scalar::VALUE, 4),
            (self.login.credential.is_some(), 3),
            (matches!(self.id, Some(IdSource::Guess(_))), 2),
        ];
        let fixed: usize = drawbacks.iter().filter(|(applies, _)| *applies).map(|(_, cost)| cost).sum();
        fixed + PER_UNKNOWN_FIELD * self.unknown.len() + PER_PATH_SEGMENT * collection(create.path).matches('/').count()
    }
}

/// The template of a new id in the path of a `PUT`.
fn choose_id<'d>(create: &ApiOperation<'d>, id_name: &'d str) -> Result<String, &'static str> {
    let mut sampler = RequestSampler { varied: Varied::Texts, id_name, ..RequestSampler::default() };
    let parameter = create.parameters("path").into_iter().find(|it| it.name == id_name);
    match sampler.all(parameter.as_slice(), 0).pop() {
        Some((_, id @ (SampleValue::Text(_) | SampleValue::Number))) => Ok(id.to_url_text()),
        _ => Err("no unique id fits its path"),
    }
}
