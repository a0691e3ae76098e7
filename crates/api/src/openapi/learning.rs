//! Confirms proposals by trying them: a description only suggests requests, and the running application
//! decides which of them work.
//!
//! - `source`: reads the OpenAPI file, and the files that it refers to.
//! - `login`: finds out how credentials become a session.
//! - `fixed_parents`: finds the parents that the run does not create.
//! - `creations` finds what can be created, `lookups` where that is read, and `resources` how it is deleted.
//! - `answers`: finds out what a refusal and a missing object look like.
//! - `operations` keeps the updates and actions that have `effects`; `versions` adds their preconditions.
//! - `stored_effects`: the tables and keys of an effect that no read shows.
//! - `links`: which resource a field refers to, if its name does not say it.
//! - `guard`: stops at a write that has changed what was there.
//! - `progress`: saves and tests what is learnt so far.
//! - `outcomes`: what has become of each write.

pub(crate) mod answers;
mod creations;
mod effects;
mod fixed_parents;
mod guard;
mod links;
mod login;
mod lookups;
mod operations;
mod outcomes;
pub(crate) mod progress;
mod resources;
pub(crate) mod source;
mod stored_effects;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use import::openapi::Endpoint;
use import::openapi::paths::ends_in_parameter;

pub(crate) use self::effects::verified;
use self::guard::ExistingObjects;
use self::outcomes::{WriteOutcome, WriteOutcomes};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::{ApiFile, ApiResource, LEARNT_FILE};
use crate::openapi::proposing;
use crate::openapi::proposing::drafts::RequestDraft;
use crate::openapi::proposing::operations::ProposedOperation;
use crate::openapi::proposing::paths::{PathMap, title};
use crate::openapi::proposing::safety::SafetyPolicy;
use crate::openapi::sending::TestedApp;
use crate::script::session::ApiSession;

/// What is known about an OpenAPI file while it is learnt, beside the API file.
struct Learner<'e> {
    map: PathMap<'e>,
    existing: ExistingObjects,
    outcomes: WriteOutcomes,
    /// The titles of the writes that get no further operations.
    settled: BTreeSet<String>,
    /// The operations that have had their turns.
    proposed: BTreeSet<String>,
    /// The further fields of the updates that work.
    postponed: Vec<(&'e Endpoint, Vec<ProposedOperation<'e>>)>,
    /// The endpoint of each operation, by its name.
    sources: BTreeMap<String, &'e Endpoint>,
    /// The creation of each resource in the map.
    creations: Vec<(String, RequestDraft<'e>)>,
    /// Whether the time for learning is over.
    is_stopped: bool,
}

pub(crate) async fn from_openapi(session: &mut ApiSession, text: &str) -> ApiResult<()> {
    let mut description =
        import::openapi::describe(text).map_err(|why| format!("`api.openapi` is no OpenAPI file: {why}"))?;
    proposing::spellings::normalize(&mut description.endpoints, &session.settings.base_path);
    let notes = login::learn(&mut session.app.client, &description).await?;
    notes.into_iter().for_each(|note| session.record.note(note));
    session.app.api.login = session.app.client.login.clone();
    let learner = &mut Learner::new(&mut session.app, &description.endpoints).await?;
    let fallbacks = fixed_parents::learn(&mut session.app, &mut learner.map).await?;
    creations::learn(session, learner, fallbacks).await?;
    if !learner.is_stopped {
        resources::learn_profiles(session, learner).await?;
    }
    operations::learn_links(session, learner).await?;
    for write in description.endpoints.iter().filter(|endpoint| endpoint.method != "GET") {
        if !learner.is_stopped && operations::learn_write(session, learner, write).await? {
            learner.end_step(session).await?;
        }
    }
    operations::learn_postponed(session, learner).await?;
    if !learner.is_stopped {
        add_variants(session, learner).await?;
    }
    learner.report(session);
    session.app.api.remove_unused_objects();
    Ok(())
}

/// Tries known operations after others, in the other direction, and with versions.
async fn add_variants(session: &mut ApiSession, learner: &mut Learner<'_>) -> ApiResult<()> {
    let confirmed = session.app.api.operations.clone();
    operations::retry_with_preconditions(&mut session.app, learner).await?;
    for reversed in proposing::operations::reversed(&session.app.api) {
        let reversed = verified(&mut session.app, reversed).await?;
        session.app.api.add_operation(reversed);
    }
    versions::add_conditional_updates(&mut session.app, learner).await?;
    session.app.remove_objects().await;
    learner.stop_at_harm(session, "a write with a precondition", |api| api.operations = confirmed).await
}

impl<'e> Learner<'e> {
    async fn new(app: &mut TestedApp, endpoints: &'e [Endpoint]) -> ApiResult<Learner<'e>> {
        let level = app.client.settings.safety;
        let is_attached = app.client.settings.is_attached;
        let mut map = PathMap::new(endpoints, SafetyPolicy { level, is_attached, existing: Vec::new() });
        let lists = if map.policy.is_disposable() { Vec::new() } else { proposing::creations::existing_lists(&map) };
        let existing = ExistingObjects::read(&mut app.client, lists).await?;
        map.policy.existing = existing.pages();
        Ok(Learner {
            map,
            existing,
            outcomes: WriteOutcomes::new(endpoints),
            settled: BTreeSet::new(),
            proposed: BTreeSet::new(),
            postponed: Vec::new(),
            sources: BTreeMap::new(),
            creations: Vec::new(),
            is_stopped: false,
        })
    }

    /// Notes the endpoints that a new resource uses.
    fn count_resource(&mut self, resource: &ApiResource, creation: &Endpoint) {
        self.outcomes.set(creation, WriteOutcome::Learnt);
        // A write to a name also updates.
        if !ends_in_parameter(&creation.path) {
            self.settled.insert(title(creation));
        }
        let reads =
            resource.read.iter().chain(&resource.list).filter_map(|it| self.map.find(&it.method, it.bare_path()));
        let deletion = resource.delete.as_ref().and(self.sources.get(&format!("delete {}", resource.name)));
        for (endpoint, outcome) in
            reads.map(|it| (it, WriteOutcome::Read)).chain(deletion.map(|it| (*it, WriteOutcome::Learnt)))
        {
            self.outcomes.set(endpoint, outcome);
            self.settled.insert(title(endpoint));
        }
    }

    /// Keeps only the first resources of the API file.
    fn forget(&mut self, app: &mut TestedApp, kept: usize) {
        app.api.resources.truncate(kept);
        self.map.resources.retain(|placed| app.api.resource(&placed.name).is_some());
        self.creations.retain(|(name, _)| app.api.resource(name).is_some());
    }

    /// Call it when the run's objects are removed.
    async fn end_step(&mut self, session: &mut ApiSession) -> ApiResult<()> {
        self.report(session);
        self.is_stopped =
            progress::step_done(session, self.outcomes.count_tried(), self.outcomes.count()).await?.is_break();
        Ok(())
    }

    fn report(&self, session: &mut ApiSession) {
        session.app.api.writes = self.outcomes.count() as u64;
        session.app.api.skipped = self.outcomes.skipped();
        session.record.reach = Some(self.outcomes.reach());
        let login = &session.app.api.login;
        let of_login = Vec::from_iter(login.log_in.iter().chain(&login.sign_up).map(|request| request.endpoint()));
        let mut unlearnt = self.outcomes.unlearnt();
        // A plan that names its operations asks for no others.
        unlearnt.retain(|write, _| !of_login.contains(write) && !session.settings.names_operations());
        session.record.learning.unlearnt = unlearnt;
        session.record.learning.untried = self.outcomes.untried();
    }

    /// Ends the run if an object that was there has changed. `forget` takes the write out of the API file.
    async fn stop_at_harm(
        &self,
        session: &mut ApiSession,
        write: &str,
        forget: impl FnOnce(&mut ApiFile),
    ) -> ApiResult<()> {
        let Some(change) = self.existing.first_change(&mut session.app.client).await? else { return Ok(()) };
        forget(&mut session.app.api);
        self.report(session);
        session.app.api.skipped.retain(|(other, _)| other != write);
        session.app.api.skipped.push((write.into(), format!("afterwards {change}")));
        session.app.api.remove_unused_objects();
        session.files.write(LEARNT_FILE, &session.app.api.to_toml());
        let file = runner::folder::short_path(&session.files.folder.file(LEARNT_FILE));
        Err(format!(
            "stopped, because data that was there has changed: after `{write}`, {change}\n\
             Unless somebody else has changed it meanwhile, that write did. {file} has what was learnt before it; \
             you can give it to `--openapi`"
        )
        .into())
    }
}

/// Tries each resource of an API file, and the operations that are not known to change anything.
/// A trial tries all operations.
pub(crate) async fn from_file(session: &mut ApiSession) -> ApiResult<()> {
    for index in 0..session.app.api.resources.len() {
        session.app.api.resources[index].dropped = attempt(resources::verify(session, index).await)?.err();
        session.app.remove_objects().await;
    }
    for index in 0..session.app.api.operations.len() {
        let operation = session.app.api.operations[index].clone();
        if session.is_trial || operation.dropped.is_some() || operation.changes.is_empty() {
            session.app.api.operations[index] = verified(&mut session.app, operation).await?;
            session.app.remove_objects().await;
        }
    }
    Ok(())
}

pub(crate) fn why_nothing_works(session: &ApiSession) -> String {
    const MAX_REASONS: usize = 5;
    let dropped = session.app.api.resources.iter().filter_map(|resource| resource.dropped.clone());
    let skipped = session.app.api.skipped.iter().map(|(endpoint, why)| format!("`{endpoint}` was skipped: {why}"));
    let reasons = String::from_iter(dropped.chain(skipped).take(MAX_REASONS).map(|reason| format!("\n  {reason}")));
    let hint =
        if matches!(session.app.client.last_status, 401 | 403) { format!("\n{}", login::HINT) } else { String::new() };
    let file = runner::folder::short_path(&session.files.folder.file(LEARNT_FILE));
    format!(
        "no object could be created and read back{reasons}{hint}\n{file} has what was tried; you can correct it, and give it to `--openapi`"
    )
}
