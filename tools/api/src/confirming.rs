//! Confirms proposals by trying them: a description only suggests requests, and the running application
//! decides which of them work.
//!
//! - `source`: reads the OpenAPI file, and the files that it refers to.
//! - `login`: finds out how credentials become a session.
//! - `fixed_parents`: fills in the id of a parent that nobody can create.
//! - `resources`: finds what can be created, and the paths of what was created.
//! - `answers`: finds out what a refusal and a missing object look like.
//! - `operations` keeps the updates and actions that change a read; `versions` adds their preconditions.
//! - `guard`: stops at a write that has changed what was there.
//! - `progress`: saves and tests what is learnt so far.

pub(crate) mod answers;
mod fixed_parents;
mod guard;
mod login;
mod operations;
pub(crate) mod progress;
mod resources;
pub(crate) mod source;
mod versions;

use std::collections::BTreeSet;

use self::guard::ExistingObjects;
pub(crate) use self::operations::{NO_CHANGE, try_variants};
use crate::file::LEARNT_FILE;
use crate::proposing::paths::{self, PathMap};
use crate::proposing::safety::SafetyPolicy;
use crate::proposing::{self, creations};
use crate::sending::channel::{Sent, attempt};
use crate::session::ApiSession;

pub(crate) async fn from_openapi(session: &mut ApiSession, text: &str) -> Sent<()> {
    let mut description = openapi::describe(text).map_err(|why| format!("`api.openapi` is no OpenAPI file: {why}"))?;
    let base_path = &session.settings.base_path;
    for endpoint in description.endpoints.iter_mut().filter(|endpoint| !endpoint.path.starts_with(base_path)) {
        endpoint.path.insert_str(0, base_path);
    }
    let notes = login::learn(&mut session.client, &description).await?;
    notes.into_iter().for_each(|note| session.record.note(note));
    session.api.login = session.client.login.clone();
    fixed_parents::fill_in(&mut session.client, &mut description.endpoints).await?;
    let writes = Vec::from_iter(description.endpoints.iter().filter(|endpoint| endpoint.method != "GET"));
    session.api.writes = writes.len() as u64;

    let (level, is_attached) = (session.settings.safety, session.settings.is_attached);
    let mut map = PathMap::new(&description.endpoints, SafetyPolicy { level, is_attached, existing: Vec::new() });
    let lists = if map.policy.is_disposable() { Vec::new() } else { creations::existing_lists(&map) };
    let existing = ExistingObjects::read(&mut session.client, lists).await?;
    map.policy.existing = existing.pages();

    let mut used = BTreeSet::new();
    if resources::learn(session, &mut map, &existing, &mut used).await?.is_break() {
        return Ok(());
    }
    resources::learn_profiles(session, &map, &mut used).await?;
    for (index, endpoint) in writes.iter().filter(|endpoint| !used.contains(&paths::title(endpoint))).enumerate() {
        match proposing::operations::for_endpoint(&session.api, &map, endpoint) {
            Ok(proposed) => {
                let known = session.api.operations.len();
                operations::learn(session, proposed).await?;
                let forget = |session: &mut ApiSession| session.api.operations.truncate(known);
                stop_at_harm(session, &existing, &paths::title(endpoint), forget).await?;
                if progress::step_done(session, used.len() + index + 1, writes.len()).await?.is_break() {
                    return Ok(());
                }
            }
            Err(why) => session.api.skipped.push((paths::title(endpoint), why)),
        }
    }
    let confirmed = session.api.operations.clone();
    operations::learn(session, proposing::operations::linked_creations(&session.api, &map)).await?;
    operations::retry_with_preconditions(session).await?;
    operations::learn(session, proposing::operations::reversed(&session.api)).await?;
    versions::add_conditional_updates(session, &map).await?;
    session.remove_objects().await;
    let forget = |session: &mut ApiSession| session.api.operations = confirmed;
    stop_at_harm(session, &existing, "a write with a link or a precondition", forget).await?;
    session.api.remove_unused_copies();
    Ok(())
}

/// Ends the run if an object that was there has changed. `forget` takes the write out of the API file.
async fn stop_at_harm(
    session: &mut ApiSession,
    existing: &ExistingObjects,
    write: &str,
    forget: impl FnOnce(&mut ApiSession),
) -> Sent<()> {
    let Some(change) = existing.first_change(&mut session.client).await? else { return Ok(()) };
    forget(session);
    session.api.skipped.push((write.into(), format!("afterwards {change}")));
    session.api.remove_unused_copies();
    session.write(LEARNT_FILE, &session.api.to_toml());
    let file = runner::folder::short_path(&session.folder.file(LEARNT_FILE));
    Err(format!(
        "stopped, because data that was there has changed: after `{write}`, {change}\n\
         Unless somebody else has changed it meanwhile, that write did. {file} has what was learnt before it; \
         you can give it to `--openapi`"
    )
    .into())
}

/// Tries each resource of an API file, and the operations that are not known to change anything.
/// A trial tries all operations.
pub(crate) async fn from_file(session: &mut ApiSession) -> Sent<()> {
    for index in 0..session.api.resources.len() {
        session.api.resources[index].dropped = attempt(resources::verify(session, index).await)?.err();
        session.remove_objects().await;
    }
    for index in 0..session.api.operations.len() {
        let operation = session.api.operations[index].clone();
        if session.is_trial || operation.dropped.is_some() || operation.changes.is_empty() {
            session.api.operations[index] = try_variants(session, vec![operation], &mut None).await?;
            session.remove_objects().await;
        }
    }
    Ok(())
}

pub(crate) fn why_nothing_works(session: &ApiSession) -> String {
    const MAX_REASONS: usize = 5;
    let dropped = session.api.resources.iter().filter_map(|resource| resource.dropped.clone());
    let skipped = session.api.skipped.iter().map(|(endpoint, why)| format!("`{endpoint}` was skipped: {why}"));
    let reasons = String::from_iter(dropped.chain(skipped).take(MAX_REASONS).map(|reason| format!("\n  {reason}")));
    let hint =
        if matches!(session.client.last_status, 401 | 403) { format!("\n{}", login::HINT) } else { String::new() };
    let file = runner::folder::short_path(&session.folder.file(LEARNT_FILE));
    format!(
        "no object could be created and read back{reasons}{hint}\n{file} has what was tried; you can correct it, and give it to `--openapi`"
    )
}
